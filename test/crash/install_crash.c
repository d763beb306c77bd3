/* SPDX-License-Identifier: Apache-2.0
 *
 * Crash test of a follower that receives and installs a snapshot (storage-formats 8, F1-F7).
 *
 * One of three members is partitioned until the entries that it needs are compacted. At each of its
 * disk operations, all three lose power. They must restart and form a cluster with equal hashes.
 * The follower must have what it acknowledged to the leader, and every write acknowledged to a
 * client must exist.
 *
 * Usage: install_crash [once | again | cut]
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster_fixture.h"
#include "crash.h"
#include "backup/datadir/offline_member.h"

enum { KEYS = 40 };

struct ctx {
    struct cluster_fixture f;
    bool is_open;
    struct sim_disk *final_disks[3]; /* the other members' disks after the workload */
    unsigned acked;                  /* number of keys, from k0 on */
    raft_index acked_index;
};

static unsigned rounds; /* snapshots to receive in one run */

static void *ctx_create(void)
{
    return mem_zalloc(sizeof(struct ctx));
}

static void ctx_destroy(void *arg)
{
    struct ctx *c = arg;
    if (c->is_open) {
        cf_deinit(&c->f);
    }
    for (unsigned i = 0; i < 3; i++) {
        if (c->final_disks[i] != NULL) {
            sim_disk_destroy(c->final_disks[i]);
        }
    }
    mem_free(c);
}

static void configure(struct cluster_fixture *f, struct env_disk *disk)
{
    cf_init(f, 3, 1);
    f->members[0].test_disk = disk;
    for (unsigned i = 0; i < 3; i++) {
        f->members[i].config.snapshot_count = 8;
        f->members[i].config.snapshot_catchup = 2;
        f->members[i].config.wal_segment_bytes = 8192;
        f->members[i].config.max_wals = 1;
        f->members[i].config.max_snapshots = 1;
    }
}

static void key_of(char out[16], unsigned i)
{
    (void)snprintf(out, 16, "k%u", i);
}

static int put_some(struct ctx *c, unsigned count)
{
    char value[200];
    memset(value, 'x', sizeof(value) - 1);
    value[sizeof(value) - 1] = 0;
    for (unsigned i = 0; i < count; i++) {
        char key[16];
        key_of(key, c->acked);
        int err = cf_put(&c->f, 1 + i % 2, key, value);
        if (err != 0) {
            return err;
        }
        c->acked++;
    }
    return 0;
}

/* Moves leadership away from the member under test. */
static int ensure_other_leader(struct ctx *c)
{
    if (cf_wait_leader(&c->f) == 0) {
        return cf_transfer(&c->f, 0, c->f.members[1].id);
    }
    return 0;
}

static int make_follower_lag(struct ctx *c)
{
    int err = ensure_other_leader(c);
    cf_isolate(&c->f, 0, true);
    for (unsigned i = 0; err == 0 && i < 3; i++) {
        err = put_some(c, 5);
        cf_run(&c->f, 250);
    }
    return err;
}

static int prepare(void *arg, struct env_disk *disk)
{
    struct ctx *c = arg;
    configure(&c->f, disk);
    c->is_open = true;
    cf_start_all(&c->f);
    int err = put_some(c, 4);
    cf_run(&c->f, 500);
    if (err != 0) {
        return err;
    }
    return make_follower_lag(c);
}

static bool has_caught_up(struct cluster_fixture *f)
{
    if (f->members[0].is_failed) {
        return true;
    }
    struct core_status mine = cf_status(f, 0), theirs = cf_status(f, 1);
    return mine.applied == theirs.applied && theirs.applied == theirs.raft.last_index;
}

static int receive(struct ctx *c)
{
    unsigned before = c->f.members[0].snapshots_installed;
    cf_isolate(&c->f, 0, false);
    bool is_done = cf_run_until(&c->f, has_caught_up, 20000);
    if (c->f.members[0].is_failed || !is_done ||
        c->f.members[0].snapshots_installed != before + 1) {
        return ERR_IO;
    }
    int err = put_some(c, 3);
    cf_run(&c->f, 300);
    return c->f.members[0].is_failed ? ERR_IO : err;
}

static int workload(void *arg, struct env_disk *disk)
{
    struct ctx *c = arg;
    int err = receive(c);
    for (unsigned i = 1; err == 0 && i < rounds; i++) {
        err = make_follower_lag(c);
        cf_run(&c->f, 31000); /* the log is not compacted before then */
        if (err != 0) {
            goto out;
        }
        err = make_follower_lag(c);
        if (err != 0) {
            goto out;
        }
        err = receive(c);
    }
out:
    if (c->f.members[0].driver != NULL) {
        cf_stop(&c->f, 0);
    }
    c->acked_index = c->f.members[0].acked_index;
    for (unsigned i = 1; i < 3; i++) {
        c->final_disks[i] = sim_disk_clone(c->f.members[i].disk);
    }
    cf_deinit(&c->f);
    c->is_open = false;
    if (err != 0) {
        return err;
    }
    return disk->ops->mkdir(disk, "end", 0700);
}

static int start(struct cluster_fixture *f, unsigned i, struct buf *out)
{
    int err = cf_start(f, i);
    if (err != 0) {
        buf_printf(out, "member %u does not start: %s", i, f->members[i].text);
    }
    return err;
}

static int has_all_keys(struct cluster_fixture *f, unsigned count, struct buf *out)
{
    for (unsigned i = 0; i < count; i++) {
        char key[16];
        struct buf value = BUF_INIT;
        key_of(key, i);
        int err = cf_get(f, i % 3, key, true, &value);
        buf_deinit(&value);
        if (err != 0) {
            buf_printf(out, "acknowledged key %s was lost: %s", key, err_text(err));
            return err;
        }
    }
    return 0;
}

/* Starts the member and checks that offline inspection of its directory gave the same log
 * positions. */
static int start_and_compare_offline_view(struct cluster_fixture *f, struct buf *out)
{
    const struct offline_member_dirs place = {f->members[0].test_disk, "d", ""};
    struct offline_member s;
    int err = offline_member_open(&place, &s, out);
    struct raft_entry_id last = s.last;
    raft_index committed = s.committed;
    offline_member_close(&s);
    if (err != 0) {
        return err;
    }
    err = start(f, 0, out);
    if (err != 0) {
        return err;
    }
    struct core_status st = cf_status(f, 0);
    if (st.raft.last_index != last.index || st.raft.hard.commit != committed) {
        buf_printf(out, "offline: last %llu, committed %llu; after start: %llu and %llu",
                   (unsigned long long)last.index, (unsigned long long)committed,
                   (unsigned long long)st.raft.last_index, (unsigned long long)st.raft.hard.commit);
        return ERR_MISMATCH;
    }
    return 0;
}

static int check_cluster(const struct ctx *c, struct cluster_fixture *f, struct buf *out)
{
    raft_index acked_index = c->is_open ? c->f.members[0].acked_index : c->acked_index;
    int err = start_and_compare_offline_view(f, out);
    if (err == 0 && cf_status(f, 0).raft.last_index < acked_index) {
        buf_printf(out, "acknowledged %llu to the leader and has %llu",
                   (unsigned long long)acked_index,
                   (unsigned long long)cf_status(f, 0).raft.last_index);
        err = ERR_MISMATCH;
    }
    for (unsigned i = 1; err == 0 && i < 3; i++) {
        err = start(f, i, out);
    }
    if (err == 0 && !cf_wait_ready(f)) {
        buf_append_cstr(out, "the cluster does not become ready");
        err = ERR_TIMED_OUT;
    }
    if (err == 0) {
        err = cf_put(f, 0, "after", "crash");
    }
    if (err == 0) {
        err = cf_equal(f, out);
    }
    if (err != 0) {
        return err;
    }
    return has_all_keys(f, c->acked, out);
}

static int check(void *arg, struct env_disk *disk, struct buf *out)
{
    const struct ctx *c = arg;
    struct cluster_fixture *f = mem_alloc(sizeof(*f));
    struct sim_disk *others[3] = {NULL};
    configure(f, disk);
    for (unsigned i = 1; i < 3; i++) {
        others[i] = sim_disk_clone(c->is_open ? c->f.members[i].disk : c->final_disks[i]);
        sim_disk_crash(others[i], SIM_CRASH_LOSE_ALL, 1);
        f->members[i].disk = others[i];
    }
    int err = check_cluster(c, f, out);
    for (unsigned i = 0; i < 3; i++) {
        if (f->members[i].driver != NULL) {
            cf_stop(f, i);
        }
    }
    cf_deinit(f);
    for (unsigned i = 1; i < 3; i++) {
        sim_disk_destroy(others[i]);
    }
    mem_free(f);
    return err;
}

static int run(const char *name, unsigned count, unsigned stride, bool is_cut)
{
    const struct crash_case c = {
        .name = name,
        .ctx_create = ctx_create,
        .ctx_destroy = ctx_destroy,
        .prepare = prepare,
        .workload = workload,
        .check = check,
        .seeds = 3,
        .stride = stride,
        .is_cut_mode = is_cut,
    };
    struct crash_report r;
    rounds = count;
    int err = crash_run(&c, &r);
    printf("%s %s (F1 F2 F3 F4 F6 F7): %llu operations, %llu crashes\n", err == 0 ? "ok" : "FAILED",
           name, (unsigned long long)r.ops, (unsigned long long)r.crashes);
    return err;
}

int main(int argc, char **argv)
{
    const char *which = argc > 1 ? argv[1] : "once";
    int err = ERR_INVALID;
    if (strcmp(which, "once") == 0) {
        err = run("install", 1, 1, false);
    } else if (strcmp(which, "again") == 0) {
        err = run("install_again", 2, 1, false);
    } else if (strcmp(which, "cut") == 0) {
        err = run("install_cut", 1, 1, true);
    }
    return err == 0 ? 0 : 1;
}
