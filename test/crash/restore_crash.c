/* SPDX-License-Identifier: Apache-2.0
 *
 * Crash test of `snapshot restore`.
 *
 * After a kill or power cut at any disk operation, the result must be nothing, the complete
 * database, or a directory that both the server and a second restore reject with instructions. It
 * must never be an empty cluster.
 *
 * The `errors` mode fails each operation once and expects a complete cleanup. The `alarms` mode
 * checks that alarms of the lost cluster are dropped.
 *
 * Usage: restore_crash [new | volumes | cut | errors | alarms]
 */
#include <stdio.h>
#include <string.h>

#include "backup/datadir/restore.h"
#include "crash.h"
#include "member_fixture.h"
#include "schema/schema.h"

#define SNAPSHOT "snapshot.db"
#define INCOMPLETE_TEXT "restore again"

enum { FILE_BYTES_MAX = 1 << 24 };

static struct buf snapshot;
static bool has_volumes; /* the directories exist as mount points, with lost+found */

static void snapshot_make(void)
{
    struct sim_disk *disk = sim_disk_create();
    struct member_fixture m;
    member_fixture_init(&m, sim_disk_env(disk));
    int err = mf_start(&m);
    if (err != 0) {
        goto out;
    }
    err = mf_put(&m, "key", "value");
    /* NOSPACE alarm of a member of the lost cluster */
    if (err != 0) {
        goto out;
    }
    err = mf_alarm(&m, 1, 77, 1);
    if (err != 0) {
        goto out;
    }
    err = mf_stop(&m);
out:
    ensure(err == 0);
    member_fixture_deinit(&m);
    err = env_read_file(sim_disk_env(disk), "d/member/snap/db", FILE_BYTES_MAX, &snapshot);
    ensure(err == 0);
    sim_disk_destroy(disk);
}

struct ctx {
    bool is_done;
};

static void *ctx_create(void)
{
    return mem_zalloc(sizeof(struct ctx));
}

static void ctx_destroy(void *ctx)
{
    mem_free(ctx);
}

static int prepare(void *ctx, struct env_disk *disk)
{
    (void)ctx;
    int err = env_write_file(disk, SNAPSHOT, buf_slice(&snapshot), 0600);
    if (has_volumes) {
        if (err != 0) {
            return err;
        }
        err = env_mkdir_all(disk, "d/lost+found", 0700);
        if (err != 0) {
            return err;
        }
        err = env_mkdir_all(disk, "d/member/wal/lost+found", 0700);
    }
    return err;
}

static int restore(struct env_disk *disk, struct buf *error)
{
    const struct restore_conf conf = {
        .disk = disk,
        .file = SNAPSHOT,
        .name = "m1",
        .initial_cluster = "m1=http://127.0.0.1:2380",
        .initial_cluster_token = "t",
        .initial_advertise_peer_urls = "http://127.0.0.1:2380",
        .data_dir = "d",
        .wal_dir = "",
        .is_skip_hash_check = true,
    };
    return restore_snapshot(&conf, error);
}

static int workload(void *arg, struct env_disk *disk)
{
    struct ctx *c = arg;
    struct buf reason = BUF_INIT;
    int err = restore(disk, &reason);
    buf_deinit(&reason);
    c->is_done = err == 0;
    return err;
}

/* The value must exist and be writable: no alarm of a lost member may block writes. */
static int check_content(struct member_fixture *m, struct buf *out)
{
    struct buf value = BUF_INIT;
    int err = mf_get(m, "key", 0, &value);
    if (err != 0 || !slice_equal_cstr(buf_slice(&value), "value")) {
        buf_printf(out, "the server starts, but the key is missing (%s)", err_text(err));
        err = ERR_CORRUPT;
    } else if ((err = mf_put(m, "key", "other")) != 0) {
        buf_printf(out, "the restored cluster rejects writes: %s", err_text(err));
    }
    buf_deinit(&value);
    return err;
}

static int check_rejected(struct env_disk *disk, const char *text, bool is_done, struct buf *out)
{
    struct buf reason = BUF_INIT;
    int err = restore(disk, &reason);
    bool is_explained =
        strstr(text, INCOMPLETE_TEXT) != NULL && strstr(buf_cstr(&reason), INCOMPLETE_TEXT) != NULL;
    if (err == 0 || !is_explained || is_done) {
        buf_printf(out, "%s; server error: %s; a second restore: %s", is_done ? "done" : "begun",
                   text, err == 0 ? "works" : buf_cstr(&reason));
        err = ERR_CORRUPT;
    } else {
        err = 0;
    }
    buf_deinit(&reason);
    return err;
}

static int check(void *arg, struct env_disk *disk, struct buf *out)
{
    const struct ctx *c = arg;
    if (!env_exists(disk, "d/member/snap")) {
        if (c->is_done) {
            buf_append_cstr(out, "the restore succeeded, but left no data");
        }
        /* repeating the command must work */
        return c->is_done ? ERR_CORRUPT : restore(disk, out);
    }
    struct member_fixture m;
    member_fixture_init(&m, disk);
    int err = mf_start(&m);
    err = err == 0 ? check_content(&m, out) : check_rejected(disk, m.text, c->is_done, out);
    member_fixture_deinit(&m);
    return err;
}

/* ---- each operation fails once ---- */

static int check_failed(struct sim_disk *d, struct buf *out)
{
    struct env_disk *disk = sim_disk_env(d);
    const struct ctx done = {true};
    if (env_exists(disk, "d/member/wal")) {
        return check((void *)(uintptr_t)&done, disk, out); /* only the very last step failed */
    }
    buf_clear(out);
    if (env_exists(disk, "d") || env_exists(disk, "d.restoring")) {
        buf_append_cstr(out, "files were left over");
        return ERR_CORRUPT;
    }
    return restore(disk, out);
}

static int errors(void)
{
    for (uint64_t op = 1;; op++) {
        struct sim_disk *d = sim_disk_create();
        struct buf text = BUF_INIT;
        int err = prepare(NULL, sim_disk_env(d));
        ensure(err == 0);
        uint64_t at = sim_disk_op_count(d) + op;
        sim_disk_fail_op(d, at, ERR_IO);
        bool is_hit = restore(sim_disk_env(d), &text) != 0;
        bool is_over = sim_disk_op_count(d) < at;
        buf_clear(&text);
        err = is_hit ? check_failed(d, &text) : 0;
        if (err != 0) {
            printf("FAILED errors: operation %llu: %s\n", (unsigned long long)op, buf_cstr(&text));
        }
        buf_deinit(&text);
        sim_disk_destroy(d);
        if (err != 0 || is_over) {
            printf("%s errors: %llu operations\n", err == 0 ? "ok" : "FAILED",
                   (unsigned long long)op - 1);
            return err;
        }
    }
}

/* ---- directories restored by etcdutl ---- */

/* Adds back the alarm record that Cairn's restore removes and etcdutl's keeps. */
static int put_alarm(struct env_disk *disk)
{
    const struct bolt_options o = {.disk = disk, .path = "d/member/snap/db"};
    struct bolt_db *db;
    struct bolt_tx *tx;
    struct buf key = BUF_INIT;
    int err = bolt_db_open(&o, &db);
    if (err != 0) {
        return err;
    }
    schema_alarm_encode(&key, (struct schema_alarm){77, SCHEMA_ALARM_NOSPACE});
    err = bolt_tx_begin(db, true, &tx);
    if (err != 0) {
        goto out;
    }
    err = schema_tx_put(tx, SCHEMA_ALARM, buf_slice(&key), SLICE_NULL);
    if (err != 0) {
        goto out;
    }
    err = bolt_tx_commit(tx);
out:
    buf_deinit(&key);
    bolt_db_close(db);
    return err;
}

static int alarms(void)
{
    struct sim_disk *disk = sim_disk_create();
    struct member_fixture m;
    struct buf text = BUF_INIT;
    int err = prepare(NULL, sim_disk_env(disk));
    if (err == 0) {
        err = restore(sim_disk_env(disk), &text);
    }
    if (err == 0) {
        err = put_alarm(sim_disk_env(disk));
    }
    member_fixture_init(&m, sim_disk_env(disk));
    if (err != 0) {
        goto out;
    }
    err = mf_start(&m);
    if (err != 0) {
        goto out;
    }
    err = check_content(&m, &text);
    /* An alarm raised in the restored cluster must survive a restart. */
    if (err != 0) {
        goto out;
    }
    err = mf_alarm(&m, 1, 78, SCHEMA_ALARM_NOSPACE);
    if (err != 0) {
        goto out;
    }
    err = mf_stop(&m);
    if (err != 0) {
        goto out;
    }
    err = mf_start(&m);
    if (err == 0 && mf_put(&m, "key", "third") == 0) {
        buf_append_cstr(&text, "an alarm of this cluster was disarmed");
        err = ERR_INVALID;
    }
out:
    printf("%s alarms %s\n", err == 0 ? "ok" : "FAILED", buf_cstr(&text));
    member_fixture_deinit(&m);
    buf_deinit(&text);
    sim_disk_destroy(disk);
    return err;
}

static int run(const char *name, bool is_cut)
{
    const struct crash_case c = {
        .name = name,
        .ctx_create = ctx_create,
        .ctx_destroy = ctx_destroy,
        .prepare = prepare,
        .workload = workload,
        .check = check,
        .is_cut_mode = is_cut,
    };
    struct crash_report r;
    int err = crash_run(&c, &r);
    printf("%s %s: %llu operations, %llu crashes\n", err == 0 ? "ok" : "FAILED", name,
           (unsigned long long)r.ops, (unsigned long long)r.crashes);
    return err;
}

int main(int argc, char **argv)
{
    const char *which = argc > 1 ? argv[1] : "new";
    int err = ERR_INVALID;
    snapshot_make();
    if (strcmp(which, "new") == 0) {
        err = run("restore", false);
    } else if (strcmp(which, "volumes") == 0) {
        has_volumes = true;
        err = run("restore_volumes", false);
    } else if (strcmp(which, "cut") == 0) {
        err = run("restore_cut", true);
    } else if (strcmp(which, "errors") == 0) {
        err = errors();
    } else if (strcmp(which, "alarms") == 0) {
        err = alarms();
    }
    buf_deinit(&snapshot);
    return err == 0 ? 0 : 1;
}
