/* SPDX-License-Identifier: Apache-2.0
 *
 * Crash test of the automatic restore's staging directory.
 *
 * The power is cut after every disk operation while a member is staged and then moved into place.
 * The next start must resume or begin again. A plan that peers have seen must survive, and the
 * result must be a complete member with its WAL in the configured directory.
 *
 * Usage: staging_crash [inside | outside | cut]
 */
#include <stdio.h>
#include <string.h>

#include "crash.h"
#include "member_fixture.h"
#include "backup/datadir/staging.h"
#include "wal/wal.h"

enum { FILE_BYTES_MAX = 1 << 24 };

static struct buf database;
static const char *wal_dir = "";

static void database_make(void)
{
    struct sim_disk *disk = sim_disk_create();
    struct member_fixture m;
    member_fixture_init(&m, sim_disk_env(disk));
    int err = mf_start(&m);
    if (err != 0) {
        goto out;
    }
    err = mf_put(&m, "key", "value");
    if (err != 0) {
        goto out;
    }
    err = mf_stop(&m);
out:
    ensure(err == 0);
    member_fixture_deinit(&m);
    err = env_read_file(sim_disk_env(disk), "d/member/snap/db", FILE_BYTES_MAX, &database);
    ensure(err == 0);
    sim_disk_destroy(disk);
}

struct ctx {
    bool is_plan_published; /* peers may have seen the plan */
    bool is_member;
};

static void *ctx_create(void)
{
    return mem_zalloc(sizeof(struct ctx));
}

static void ctx_destroy(void *ctx)
{
    mem_free(ctx);
}

static int stage(const struct restore_staging *b, struct buf *error)
{
    char *file = NULL;
    struct restore_conf conf = {
        .name = "m1",
        .initial_cluster = "m1=http://127.0.0.1:2380",
        .initial_cluster_token = "t",
        .initial_advertise_peer_urls = "http://127.0.0.1:2380",
        .is_skip_hash_check = true,
        .moves_file = true,
    };
    int err = restore_staging_begin(b, &file, error);
    if (err != 0) {
        return err;
    }
    conf.file = file;
    err = env_write_file(b->disk, file, buf_slice(&database), 0600);
    if (err != 0) {
        goto out;
    }
    err = restore_staging_build(b, &conf, error);
    if (err != 0) {
        goto out;
    }
    err = restore_staging_write_plan(b, SLICE_LIT("plan"), error);
out:
    mem_free(file);
    return err;
}

static struct restore_staging staging_of(struct env_disk *disk)
{
    return (struct restore_staging){.disk = disk, .data_dir = "d", .wal_dir = wal_dir};
}

static int workload(void *arg, struct env_disk *disk)
{
    struct ctx *c = arg;
    struct buf reason = BUF_INIT;
    const struct restore_staging b = staging_of(disk);
    int err = stage(&b, &reason);
    c->is_plan_published = err == 0;
    if (err == 0) {
        err = restore_staging_install(&b, &reason);
    }
    c->is_member = err == 0;
    buf_deinit(&reason);
    return err;
}

/* Does what the server does at its next start. */
static int restart(const struct ctx *c, struct env_disk *disk, struct buf *out)
{
    const struct restore_staging b = staging_of(disk);
    struct buf plan = BUF_INIT;
    bool has_data = env_exists(disk, "d/member/snap/db");
    bool is_staged = !has_data && restore_staging_is_ready(&b, &plan);
    int err = 0;
    if (has_data) {
        err = restore_staging_clear(&b, out);
    } else if ((c->is_plan_published && !is_staged) || c->is_member) {
        buf_append_cstr(out, "a published plan was lost");
        err = ERR_CORRUPT;
    } else {
        err = is_staged ? 0 : stage(&b, out);
        if (err == 0) {
            err = restore_staging_install(&b, out);
        }
    }
    if (is_staged && !slice_equal_cstr(buf_slice(&plan), "plan")) {
        buf_append_cstr(out, "the plan is incomplete");
        err = ERR_CORRUPT;
    }
    buf_deinit(&plan);
    return err;
}

static int check(void *arg, struct env_disk *disk, struct buf *out)
{
    struct member_fixture m;
    struct buf value = BUF_INIT;
    int err = restart(arg, disk, out);
    if (err != 0) {
        return err;
    }
    if (env_exists(disk, "d/" RESTORE_STAGING_DIR)) {
        buf_append_cstr(out, "the staging directory was not removed");
        return ERR_CORRUPT;
    }
    if (wal_dir[0] != '\0' && wal_exists(disk, "d/member/wal")) {
        buf_append_cstr(out, "a stale WAL remains in the data directory");
        return ERR_CORRUPT;
    }
    member_fixture_init(&m, disk);
    m.config.wal_dir = wal_dir;
    err = mf_start(&m);
    if (err == 0) {
        err = mf_get(&m, "key", 0, &value);
    }
    if (err != 0 || !slice_equal_cstr(buf_slice(&value), "value")) {
        buf_printf(out, "the restored member fails: %s %s", err_text(err), m.text);
        err = ERR_CORRUPT;
    }
    buf_deinit(&value);
    member_fixture_deinit(&m);
    return err;
}

int main(int argc, char **argv)
{
    const char *which = argc > 1 ? argv[1] : "inside";
    if (strcmp(which, "inside") != 0 && strcmp(which, "outside") != 0 &&
        strcmp(which, "cut") != 0) {
        (void)fprintf(stderr, "unknown mode '%s'; expected inside, outside or cut\n", which);
        return 1;
    }
    const struct crash_case c = {
        .name = which,
        .ctx_create = ctx_create,
        .ctx_destroy = ctx_destroy,
        .workload = workload,
        .check = check,
        .is_cut_mode = strcmp(which, "cut") == 0,
    };
    struct crash_report r;
    wal_dir = strcmp(which, "outside") == 0 ? "w" : "";
    database_make();
    int err = crash_run(&c, &r);
    printf("%s %s: %llu operations, %llu crashes\n", err == 0 ? "ok" : "FAILED", which,
           (unsigned long long)r.ops, (unsigned long long)r.crashes);
    buf_deinit(&database);
    return err == 0 ? 0 : 1;
}
