/* SPDX-License-Identifier: Apache-2.0
 *
 * Crash test of a standby's directory switch (standby/switch.h).
 *
 * The power is cut after every disk operation of a promotion or a reseed. The next start must find
 * the old standby or the new member, complete in either case. A committed switch must complete, and
 * must keep the old data.
 *
 * Usage: standby_switch_crash planned | forced | reseed | cut | double
 */
#include <stdio.h>
#include <string.h>

#include "crash.h"
#include "member_fixture.h"
#include "standby/switch.h"

enum { FILE_BYTES_MAX = 1 << 24, OLD_REV = 2, START_REV = 2000000000 };

static struct buf snapshot; /* of the source, with one more revision */
static bool is_reseed, is_forced;

struct ctx {
    bool is_commit_started, is_committed;
};

static void *ctx_create(void)
{
    return mem_zalloc(sizeof(struct ctx));
}

static void ctx_destroy(void *ctx)
{
    mem_free(ctx);
}

static int member_create(struct env_disk *disk, bool is_newer)
{
    struct member_fixture m;
    member_fixture_init(&m, disk);
    int err = mf_start(&m);
    if (err != 0) {
        goto out;
    }
    err = mf_put(&m, "key", "old");
    if (err != 0) {
        goto out;
    }
    if (is_newer) {
        err = mf_put(&m, "key", "new");
    }
    if (err != 0) {
        goto out;
    }
    err = mf_stop(&m);
out:
    member_fixture_deinit(&m);
    return err;
}

static int prepare(void *ctx, struct env_disk *disk)
{
    (void)ctx;
    int err = member_create(disk, false);
    if (err != 0) {
        return err;
    }
    return standby_state_save(disk, "d", &(struct standby_state){.cluster_id = 1});
}

static int build(struct standby_switch *w, struct buf *error)
{
    struct env_disk *disk = w->staging.disk;
    if (is_reseed) {
        w->conf.file = "d/member/snap/tmp.source";
        int err = env_write_file(disk, w->conf.file, buf_slice(&snapshot), 0600);
        if (err != 0) {
            return err;
        }
        return standby_switch_build(w, error);
    }
    w->state.last_rev = OLD_REV;
    w->state.start_rev = is_forced ? START_REV : 0;
    int err = bolt_open_readonly(disk, "d/member/snap/db", NULL, &w->tx);
    if (err == 0) {
        err = standby_switch_build(w, error);
        bolt_close_readonly(w->tx);
    }
    return err;
}

static int workload(void *arg, struct env_disk *disk)
{
    struct ctx *c = arg;
    struct buf error = BUF_INIT;
    struct standby_switch w = {.staging = {disk, NULL, "d", "", true},
                               .conf = restore_conf_make(disk, NULL, NULL, "m1"),
                               .state.cluster_id = 1,
                               .old_rev = OLD_REV,
                               .parent = {1, 1}};
    bool has_switched;
    w.conf.initial_cluster = "m1=http://127.0.0.1:2380";
    w.conf.initial_advertise_peer_urls = "http://127.0.0.1:2380";
    int err = build(&w, &error);
    c->is_commit_started = err == 0;
    if (err == 0) {
        err = standby_switch_commit(&w, &error);
    }
    c->is_committed = err == 0;
    if (err == 0) {
        err = standby_switch_finish(&w.staging, &has_switched, &error);
    }
    buf_deinit(&error);
    return err;
}

static int member_dump(struct env_disk *disk, struct buf *out)
{
    struct member_fixture m;
    int64_t rev = 0;
    member_fixture_init(&m, disk);
    int err = mf_start(&m);
    if (err == 0) {
        err = mf_dump(&m, out, &rev);
    }
    buf_printf(out, "%lld%s", (long long)rev, m.text);
    member_fixture_deinit(&m);
    return err;
}

static int check(void *arg, struct env_disk *disk, struct buf *out)
{
    const struct ctx *c = arg;
    const struct restore_staging staging = {disk, NULL, "d", "", false, NULL};
    struct buf found = BUF_INIT;
    bool has_switched;
    int err = standby_switch_finish(&staging, &has_switched, out);
    if (err != 0) {
        return err;
    }
    err = restore_staging_clear(&staging, out);
    if (err != 0) {
        return err;
    }
    bool is_new = env_exists(disk, "d/" STANDBY_OLD_PREFIX "2/snap/db");
    bool is_promoted = is_new && !is_reseed;
    const char *expected = !is_new     ? "key=old\n2"
                           : is_reseed ? "key=new\n3"
                           : is_forced ? "key=old\n2000000000"
                                       : "key=old\n2";
    if (is_new ? !c->is_commit_started : c->is_committed) {
        buf_printf(out, "the switch was %s", is_new ? "made without a commit" : "lost");
    } else if (standby_state_exists(disk, "d", DATA_DIR_PROMOTED) != is_promoted ||
               standby_state_exists(disk, "d", DATA_DIR_STANDBY) == is_promoted ||
               standby_state_exists(disk, "d", DATA_DIR_ORIGIN) != is_new) {
        buf_append_cstr(out, "the member has the wrong state files");
    } else if (member_dump(disk, &found) != 0 || !slice_equal_cstr(buf_slice(&found), expected)) {
        buf_printf(out, "the member has %s", buf_cstr(&found));
    }
    buf_deinit(&found);
    return out->len == 0 ? 0 : ERR_CORRUPT;
}

int main(int argc, char **argv)
{
    const char *which = argc > 1 ? argv[1] : "";
    const struct crash_case c = {.name = which,
                                 .ctx_create = ctx_create,
                                 .ctx_destroy = ctx_destroy,
                                 .prepare = prepare,
                                 .workload = workload,
                                 .check = check,
                                 .seeds = strcmp(which, "double") == 0 ? 1 : 0,
                                 .stride = strcmp(which, "double") == 0 ? 5 : 0,
                                 .is_cut_mode = strcmp(which, "cut") == 0,
                                 .is_double = strcmp(which, "double") == 0};
    struct crash_report r;
    is_reseed = strcmp(which, "reseed") == 0;
    is_forced = strcmp(which, "forced") == 0;
    if (!is_reseed && !is_forced && !c.is_cut_mode && !c.is_double &&
        strcmp(which, "planned") != 0) {
        (void)fprintf(stderr, "unknown mode '%s'\n", which);
        return 1;
    }
    struct sim_disk *source = sim_disk_create();
    ensure(member_create(sim_disk_env(source), true) == 0);
    ensure(env_read_file(sim_disk_env(source), "d/member/snap/db", FILE_BYTES_MAX, &snapshot) == 0);
    sim_disk_destroy(source);
    int err = crash_run(&c, &r);
    printf("%s %s: %llu operations, %llu crashes, %llu failures\n", err == 0 ? "ok" : "FAILED",
           which, (unsigned long long)r.ops, (unsigned long long)r.crashes,
           (unsigned long long)r.failures);
    buf_deinit(&snapshot);
    return err == 0 ? 0 : 1;
}
