/* SPDX-License-Identifier: Apache-2.0
 *
 * Crash tests of a complete member: a power cut after every disk operation of many workloads.
 *
 * A workload is a function that uses a running member and may restart it. After each crash the
 * member must start, have every acknowledged request and none that was not sent, pass the
 * consistency check, accept a write and restart. The table lists the rules of storage-formats 8
 * that each workload covers.
 *
 * Usage: member_crash [GROUP | NAME ...]
 *
 * The groups are basic, files, compact, misc, double, mutants and cut. The last repeats some
 * workloads with a real power cut under the running member, to test its error paths.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "crash.h"
#include "member_model.h"

struct ctx {
    struct model md;
    const struct workload *w;
};

struct workload {
    const char *group;
    const char *name;
    int (*run)(struct model *md, struct member_fixture *m);
    void (*configure)(struct driver_config *c); /* may be NULL */
    unsigned seeds;
    unsigned stride;
    const char *covered_rules;
    bool is_double; /* cuts the power again during recovery */
};

#define TRY(expr)                                                                                  \
    do {                                                                                           \
        int try_err_ = (expr);                                                                     \
        if (try_err_ != 0) {                                                                       \
            return try_err_;                                                                       \
        }                                                                                          \
    } while (0)

static const char *key_of(char out[MODEL_KEY_BYTES], unsigned i)
{
    (void)snprintf(out, MODEL_KEY_BYTES, "k%02u", i);
    return out;
}

static int puts_of(struct model *md, struct member_fixture *m, unsigned count, unsigned keys,
                   uint32_t len)
{
    char key[MODEL_KEY_BYTES];
    for (unsigned i = 0; i < count; i++) {
        TRY(model_put(md, m, key_of(key, i % keys), len));
    }
    return 0;
}

/* Waits longer than the backend's batch interval. */
static void wait_for_commit(struct member_fixture *m)
{
    mf_wait_ms(m, 250);
}

static int restart(struct member_fixture *m)
{
    TRY(mf_stop(m));
    return mf_start(m);
}

/* ---- basic ---- */

static int first_start(struct model *md, struct member_fixture *m)
{
    (void)md;
    wait_for_commit(m);
    return 0;
}

static int put_sequence(struct model *md, struct member_fixture *m)
{
    TRY(puts_of(md, m, 20, 8, 20));
    wait_for_commit(m);
    return puts_of(md, m, 10, 8, 20);
}

static int put_bursts(struct model *md, struct member_fixture *m)
{
    for (int i = 0; i < 6; i++) {
        TRY(model_burst(md, m, "b", 20));
        mf_wait_ms(m, 60);
    }
    return 0;
}

static int overwrite_delete(struct model *md, struct member_fixture *m)
{
    char key[MODEL_KEY_BYTES];
    for (unsigned i = 0; i < 24; i++) {
        TRY(model_put(md, m, key_of(key, i % 5), 30));
        if (i % 3 == 2) {
            TRY(model_delete(md, m, key_of(key, i % 5)));
        }
        if (i % 8 == 7) {
            wait_for_commit(m);
        }
    }
    return 0;
}

static int delete_all(struct model *md, struct member_fixture *m)
{
    char key[MODEL_KEY_BYTES];
    TRY(puts_of(md, m, 12, 12, 40));
    wait_for_commit(m);
    for (unsigned i = 0; i < 12; i++) {
        TRY(model_delete(md, m, key_of(key, i)));
    }
    wait_for_commit(m);
    return model_put(md, m, "again", 10);
}

static int big_values(struct model *md, struct member_fixture *m)
{
    for (unsigned i = 0; i < 5; i++) {
        TRY(puts_of(md, m, 2, 3, 40000 + i * 1000));
        wait_for_commit(m);
    }
    return 0;
}

static int restarts(struct model *md, struct member_fixture *m)
{
    for (int i = 0; i < 4; i++) {
        TRY(puts_of(md, m, 5, 4, 20));
        TRY(restart(m));
    }
    return puts_of(md, m, 3, 4, 20);
}

static int empty_restarts(struct model *md, struct member_fixture *m)
{
    TRY(model_put(md, m, "a", 5));
    for (int i = 0; i < 4; i++) {
        TRY(restart(m));
    }
    return 0;
}

/* ---- files ---- */

static void small_segments(struct driver_config *c)
{
    c->wal_segment_bytes = 8192;
}

static int segment_cut(struct model *md, struct member_fixture *m)
{
    return puts_of(md, m, 40, 10, 900);
}

static int segment_cut_bursts(struct model *md, struct member_fixture *m)
{
    for (int i = 0; i < 5; i++) {
        TRY(model_burst(md, m, "c", 60));
        wait_for_commit(m);
    }
    return 0;
}

static int file_growth(struct model *md, struct member_fixture *m)
{
    for (unsigned i = 0; i < 8; i++) {
        TRY(puts_of(md, m, 3, 60, 30000));
        wait_for_commit(m);
    }
    return 0;
}

static void snapshots(struct driver_config *c)
{
    c->snapshot_count = 8;
    c->wal_segment_bytes = 8192;
}

static void snapshots_purged(struct driver_config *c)
{
    snapshots(c);
    c->max_wals = 1;
    c->max_snapshots = 1;
    c->snapshot_catchup = 1;
}

static void segments_reused(struct driver_config *c)
{
    c->snapshot_count = 2;
    c->wal_segment_bytes = 16384;
    c->max_wals = 2;
}

/* Records longer than a page, so that a torn write exposes a recycled segment's old contents. */
static int long_records(struct model *md, struct member_fixture *m)
{
    for (int i = 0; i < 8; i++) {
        TRY(puts_of(md, m, 2, 6, 5000));
        wait_for_commit(m);
    }
    return 0;
}

static int raft_snapshots(struct model *md, struct member_fixture *m)
{
    for (int i = 0; i < 5; i++) {
        TRY(puts_of(md, m, 9, 6, 300));
        wait_for_commit(m);
    }
    return 0;
}

static int snapshot_restart(struct model *md, struct member_fixture *m)
{
    for (int i = 0; i < 3; i++) {
        TRY(puts_of(md, m, 12, 6, 200));
        wait_for_commit(m);
        TRY(restart(m));
    }
    return puts_of(md, m, 4, 6, 200);
}

static void small_batches(struct driver_config *c)
{
    c->batch_ops = 3;
    c->batch_interval_ms = 1000;
}

static int many_commits(struct model *md, struct member_fixture *m)
{
    TRY(puts_of(md, m, 20, 5, 50));
    return model_burst(md, m, "x", 30);
}

/* The database commits while the WAL is stalled. It must not get ahead of the WAL. */
static int slow_wal(struct model *md, struct member_fixture *m)
{
    m->is_wal_slow = true;
    for (int i = 0; i < 3; i++) {
        TRY(puts_of(md, m, 4, 4, 30));
        TRY(model_burst(md, m, "s", 6));
    }
    return 0;
}

static int defrag(struct model *md, struct member_fixture *m)
{
    TRY(puts_of(md, m, 12, 4, 3000));
    wait_for_commit(m);
    TRY(mf_defrag(m));
    TRY(puts_of(md, m, 4, 4, 3000));
    wait_for_commit(m);
    return mf_defrag(m);
}

static int defrag_snapshot(struct model *md, struct member_fixture *m)
{
    TRY(puts_of(md, m, 10, 4, 500));
    TRY(mf_defrag(m));
    TRY(puts_of(md, m, 12, 4, 500));
    wait_for_commit(m);
    return mf_defrag(m);
}

/* ---- compaction ---- */

static void small_slices(struct driver_config *c)
{
    c->compaction_batch = 3;
}

static int compaction(struct model *md, struct member_fixture *m)
{
    TRY(puts_of(md, m, 20, 4, 30));
    TRY(model_compact(md, m, 10, false));
    wait_for_commit(m);
    TRY(puts_of(md, m, 6, 4, 30));
    TRY(model_compact(md, m, 22, true));
    return puts_of(md, m, 3, 4, 30);
}

static int compaction_tombstones(struct model *md, struct member_fixture *m)
{
    char key[MODEL_KEY_BYTES];
    for (unsigned i = 0; i < 8; i++) {
        TRY(model_put(md, m, key_of(key, i % 4), 30));
        TRY(model_delete(md, m, key_of(key, i % 4)));
    }
    TRY(model_compact(md, m, 9, true));
    TRY(model_compact(md, m, 17, true));
    return model_put(md, m, "k00", 10);
}

static int compaction_restart(struct model *md, struct member_fixture *m)
{
    TRY(puts_of(md, m, 24, 3, 20));
    TRY(model_compact(md, m, 20, false));
    TRY(restart(m));
    wait_for_commit(m);
    return puts_of(md, m, 3, 3, 20);
}

static void with_index(struct driver_config *c)
{
    c->compaction_batch = 3;
    c->index_bytes_min = 1;
}

/* Each start has its own index file. Keys compacted after it was written must stay deleted. */
static int index_files(struct model *md, struct member_fixture *m)
{
    TRY(compaction_restart(md, m));
    TRY(model_compact(md, m, 25, true));
    TRY(restart(m));
    wait_for_commit(m);
    return puts_of(md, m, 3, 3, 20);
}

static int compaction_defrag(struct model *md, struct member_fixture *m)
{
    TRY(puts_of(md, m, 20, 3, 1000));
    TRY(model_compact(md, m, 19, true));
    TRY(mf_defrag(m));
    return puts_of(md, m, 3, 3, 1000);
}

static void fast_shrinking(struct driver_config *c)
{
    c->space_memory_ms = 1200;
    c->space_spare_bytes = 4096;
}

/* The file shrinks automatically once the freed space stays unused, while writes continue. */
static int shrinks(struct model *md, struct member_fixture *m)
{
    char key[MODEL_KEY_BYTES];
    TRY(puts_of(md, m, 24, 24, 6000));
    for (unsigned i = 0; i < 20; i++) {
        TRY(model_delete(md, m, key_of(key, i)));
    }
    TRY(model_compact(md, m, 45, true));
    mf_wait_ms(m, 1500);
    TRY(puts_of(md, m, 3, 3, 600));
    mf_wait_ms(m, 1000);
    return puts_of(md, m, 3, 3, 600);
}

/* ---- misc ---- */

static int leases(struct model *md, struct member_fixture *m)
{
    TRY(mf_lease_grant(m, 7, 100));
    TRY(puts_of(md, m, 5, 3, 20));
    TRY(mf_lease_grant(m, 8, 200));
    wait_for_commit(m);
    TRY(restart(m));
    return puts_of(md, m, 3, 3, 20);
}

static int alarms(struct model *md, struct member_fixture *m)
{
    TRY(puts_of(md, m, 4, 3, 20));
    TRY(mf_alarm(m, 1, 77, SCHEMA_ALARM_NOSPACE));
    wait_for_commit(m);
    TRY(mf_alarm(m, 2, 77, SCHEMA_ALARM_NOSPACE));
    return puts_of(md, m, 4, 3, 20);
}

static void tiny_quota(struct driver_config *c)
{
    c->quota_bytes = 60000;
}

/* At the quota a put is rejected, or applied with an error. Both count as unacknowledged. */
static int quota(struct model *md, struct member_fixture *m)
{
    int err = 0;
    for (unsigned i = 0; err == 0 && i < 12; i++) {
        err = puts_of(md, m, 1, 6, 8000);
        wait_for_commit(m);
    }
    return err == ERR_RPC_NO_SPACE ? 0 : err;
}

static void tiny_cache(struct driver_config *c)
{
    c->page_cache_bytes = 8192;
}

static int uncached_pages(struct model *md, struct member_fixture *m)
{
    struct buf out = BUF_INIT;
    int err = puts_of(md, m, 12, 12, 2000);
    wait_for_commit(m);
    for (unsigned i = 0; err == 0 && i < 12; i++) {
        char key[MODEL_KEY_BYTES];
        err = mf_get(m, key_of(key, i), 0, &out);
    }
    buf_deinit(&out);
    if (err != 0) {
        return err;
    }
    return puts_of(md, m, 6, 12, 2000);
}

static int hashes(struct model *md, struct member_fixture *m)
{
    struct mvcc_hash_value h;
    TRY(puts_of(md, m, 8, 3, 30));
    TRY(mf_hash_kv(m, 0, &h));
    TRY(puts_of(md, m, 4, 3, 30));
    return mf_hash_kv(m, 5, &h);
}

static int everything(struct model *md, struct member_fixture *m)
{
    for (unsigned i = 0; i < 4; i++) {
        TRY(puts_of(md, m, 8, 5, 400));
        TRY(model_burst(md, m, "e", 10));
        TRY(model_delete(md, m, "k01"));
        wait_for_commit(m);
        TRY(model_compact(md, m, 10 + 15 * (int64_t)i, i % 2 == 0));
    }
    TRY(restart(m));
    return puts_of(md, m, 4, 5, 400);
}

static void all_small(struct driver_config *c)
{
    snapshots_purged(c);
    c->compaction_batch = 4;
}

static const struct workload workloads[] = {
    {"basic", "first_start", first_start, NULL, 8, 1, "B6 W1 W2"},
    {"basic", "put_sequence", put_sequence, NULL, 0, 1, "B1 B3 B4 R1 R2 R3 R4 R5"},
    {"basic", "put_bursts", put_bursts, NULL, 0, 1, "R3 R5"},
    {"basic", "overwrite_delete", overwrite_delete, NULL, 0, 1, "B1 B3 R1"},
    {"basic", "delete_all", delete_all, NULL, 0, 1, "B1 B3"},
    {"basic", "big_values", big_values, NULL, 0, 1, "R3 R5 B1"},
    {"basic", "restarts", restarts, NULL, 0, 1, "R2 R4"},
    {"basic", "empty_restarts", empty_restarts, NULL, 0, 1, "R2"},
    {"files", "segment_cut", segment_cut, small_segments, 0, 1, "W3 W4 W5 W6"},
    {"files", "segment_cut_bursts", segment_cut_bursts, small_segments, 0, 1, "W3 W4 W5 W6"},
    {"files", "file_growth", file_growth, NULL, 0, 1, "B2"},
    {"files", "raft_snapshots", raft_snapshots, snapshots, 0, 1, "S1 S2 S3 S4 S5"},
    {"files", "snapshots_purged", raft_snapshots, snapshots_purged, 0, 1, "S5 S6"},
    {"files", "segments_reused", long_records, segments_reused, 0, 1, "S6 W4"},
    {"files", "snapshot_restart", snapshot_restart, snapshots, 0, 1, "S1 S4"},
    {"files", "many_commits", many_commits, small_batches, 0, 1, "B1 B3 B4"},
    {"files", "slow_wal", slow_wal, NULL, 0, 1, "R1 R3"},
    {"files", "defrag", defrag, NULL, 0, 1, "D1 D2 D3"},
    {"files", "defrag_snapshot", defrag_snapshot, snapshots, 0, 1, "D3"},
    {"compact", "compaction", compaction, NULL, 0, 1, "C1 C2"},
    {"compact", "compaction_slices", compaction, small_slices, 0, 1, "C1 C2 C3"},
    {"compact", "compaction_tombstones", compaction_tombstones, small_slices, 0, 1, "C2 C4"},
    {"compact", "compaction_restart", compaction_restart, small_slices, 0, 1, "C2"},
    {"compact", "index_files", index_files, with_index, 0, 1, "C2"},
    {"compact", "compaction_defrag", compaction_defrag, NULL, 0, 1, "C2 D2"},
    {"compact", "shrinks", shrinks, fast_shrinking, 0, 1, "B1 B2 B3"},
    {"misc", "leases", leases, NULL, 0, 1, "R1"},
    {"misc", "alarms", alarms, NULL, 0, 1, "R1"},
    {"misc", "quota", quota, tiny_quota, 0, 1, "R1"},
    {"misc", "uncached_pages", uncached_pages, tiny_cache, 0, 1, "B1"},
    {"misc", "hashes", hashes, NULL, 0, 1, "B4"},
    {"misc", "everything", everything, all_small, 0, 1, "all", false},
    {"double", "torn_tail", put_sequence, NULL, 2, 3, "W7 R5", true},
    {"double", "segments_torn", segment_cut, small_segments, 1, 7, "W4 W7", true},
};

/* ---- the crash case ---- */

static const struct workload *current;

static void *ctx_create(void)
{
    struct ctx *c = mem_zalloc(sizeof(*c));
    c->w = current;
    return c;
}

static void ctx_destroy(void *ctx)
{
    mem_free(ctx);
}

static void configure(const struct ctx *c, struct member_fixture *m, struct env_disk *disk)
{
    member_fixture_init(m, disk);
    m->config.wal_segment_bytes = 128 << 10; /* each recovery reads a whole segment */
    if (c->w->configure != NULL) {
        c->w->configure(&m->config);
    }
}

static int run(void *ctx, struct env_disk *disk)
{
    struct ctx *c = ctx;
    struct member_fixture m;
    configure(c, &m, disk);
    int err = mf_start(&m);
    if (err == 0) {
        err = c->w->run(&c->md, &m);
    }
    if (err == 0 && m.driver != NULL) {
        err = mf_stop(&m);
    }
    member_fixture_deinit(&m);
    /* Not every failed write is fatal (a segment can be preallocated later), so probe whether the
     * power was cut. */
    if (err != 0) {
        return err;
    }
    return disk->ops->mkdir(disk, "end", 0700);
}

static int start_and_verify(const struct ctx *c, struct member_fixture *m, struct buf *out)
{
    int err = mf_start(m);
    if (err != 0) {
        buf_printf(out, "does not start: %s", m->text);
        return err;
    }
    err = model_check(&c->md, m, out);
    if (err != 0) {
        return err;
    }
    return mf_verify(m, out);
}

/* The member must start with the right state, accept a write and still have it after a restart. */
static int check(void *ctx, struct env_disk *disk, struct buf *out)
{
    const struct ctx *c = ctx;
    struct member_fixture m;
    configure(c, &m, disk);
    m.config.quota_bytes = -1;
    int err = start_and_verify(c, &m, out);
    if (c->w->is_double) {
        /* the second crash interrupts this call, so it must not add writes */
        member_fixture_deinit(&m);
        return err;
    }
    (void)(err == 0 &&
           mf_alarm(&m, 2, core_member_id(driver_core(m.driver)), SCHEMA_ALARM_NOSPACE));
    (void)(err == 0 && mf_alarm(&m, 2, 77, SCHEMA_ALARM_NOSPACE));
    if (err == 0) {
        err = mf_put(&m, "after", "crash");
        if (err != 0) {
            buf_printf(out, "a put after the crash: %s", err_text(err));
        }
    }
    if (err == 0 && (err = restart(&m)) != 0) {
        buf_printf(out, "does not start a second time: %s", m.text);
    }
    if (err == 0) {
        struct buf value = BUF_INIT;
        err = mf_get(&m, "after", 0, &value);
        if (err != 0 || !slice_equal_cstr(buf_slice(&value), "crash")) {
            buf_append_cstr(out, "the put after the crash was lost");
            err = ERR_MISMATCH;
        }
        buf_deinit(&value);
    }
    if (err == 0) {
        err = mf_verify(&m, out);
    }
    member_fixture_deinit(&m);
    return err;
}

static struct crash_case case_of(const struct workload *w, bool is_cut)
{
    current = w;
    return (struct crash_case){
        .name = w->name,
        .ctx_create = ctx_create,
        .ctx_destroy = ctx_destroy,
        .workload = run,
        .check = check,
        .seeds = w->seeds == 0 ? 3 : w->seeds,
        .stride = w->stride,
        .is_cut_mode = is_cut,
        .is_double = w->is_double,
    };
}

/* ---- mutants: deliberately broken builds must be detected ---- */

#if !defined(CAIRN_MUTANT_SEAL_PAST_DURABLE) && !defined(CAIRN_MUTANT_META_FIRST)
static void wal_without_sync(struct sim_disk *d)
{
    sim_disk_ignore_sync(d, "*/wal/*.wal");
}

static void db_without_sync(struct sim_disk *d)
{
    sim_disk_ignore_sync(d, "*/snap/db");
}
#endif

static bool mutant_is_found(const char *what, void (*on_disk)(struct sim_disk *d), const char *name)
{
    for (size_t i = 0; i < ARRAY_LEN(workloads); i++) {
        if (strcmp(workloads[i].name, name) != 0) {
            continue;
        }
        struct crash_case c = case_of(&workloads[i], false);
        struct crash_report r;
        c.on_disk = on_disk;
        c.is_quiet = true;
        bool is_found = crash_finds_bug(&c, &r);
        printf("mutant %s: %s by %s after %llu crashes: %s\n", what,
               is_found ? "found" : "NOT FOUND", name, (unsigned long long)r.crashes, r.first_text);
        return is_found;
    }
    return false;
}

static int run_mutants(unsigned *passed)
{
#if defined(CAIRN_MUTANT_SEAL_PAST_DURABLE)
    bool is_found = mutant_is_found("seals past the durable index", NULL, "slow_wal");
    *passed += is_found;
    return is_found ? 0 : 1;
#elif defined(CAIRN_MUTANT_META_FIRST)
    bool is_found = mutant_is_found("writes the meta page first", NULL, "put_sequence");
    *passed += is_found;
    return is_found ? 0 : 1;
#else
    unsigned failed = 0;
    failed += !mutant_is_found("no WAL sync", wal_without_sync, "put_sequence");
    failed += !mutant_is_found("no sync of the database", db_without_sync, "many_commits");
    *passed += 2 - failed;
    return (int)failed;
#endif
}

/* After a disk failure the member must shut down without a hang, abort or leak. */
static const char *const cut_names[] = {"put_bursts", "segment_cut_bursts", "defrag_snapshot",
                                        "compaction_slices", "everything"};

static bool is_cut(const struct workload *w)
{
    for (size_t i = 0; i < ARRAY_LEN(cut_names); i++) {
        if (strcmp(w->name, cut_names[i]) == 0) {
            return true;
        }
    }
    return false;
}

static bool is_chosen(const struct workload *w, int argc, char **argv)
{
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], w->group) == 0 || strcmp(argv[i], w->name) == 0) {
            return true;
        }
    }
    return argc == 1;
}

int main(int argc, char **argv)
{
    unsigned passed = 0, failed = 0;
    uint64_t points = 0, crashes = 0;
    bool wants_cut = argc == 2 && strcmp(argv[1], "cut") == 0;
    for (size_t i = 0; i < ARRAY_LEN(workloads); i++) {
        if (wants_cut ? !is_cut(&workloads[i]) : !is_chosen(&workloads[i], argc, argv)) {
            continue;
        }
        struct crash_case c = case_of(&workloads[i], wants_cut);
        struct crash_report r;
        int err = crash_run(&c, &r);
        points += r.ops;
        crashes += r.crashes;
        printf("%s %s (%s): %llu operations, %llu crashes\n", err == 0 ? "ok" : "FAILED", c.name,
               workloads[i].covered_rules, (unsigned long long)r.ops,
               (unsigned long long)r.crashes);
        (void)fflush(stdout);
        passed += err == 0;
        failed += err != 0;
    }
    if (argc == 2 && strcmp(argv[1], "mutants") == 0) {
        failed += (unsigned)run_mutants(&passed);
    }
    printf("%llu disk operations, %llu crashed disks\n", (unsigned long long)points,
           (unsigned long long)crashes);
    printf("%u passed, %u failed\n", passed, failed);
    if (passed + failed == 0) {
        (void)fprintf(stderr, "no group or workload matches the arguments\n");
        return 1;
    }
    return failed == 0 ? 0 : 1;
}
