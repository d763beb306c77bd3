/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of online defragmentation. The file shrinks automatically to the peak usage of the last
 * hour, or immediately on request. Open views keep their snapshot, and nothing is written if no
 * space can be reclaimed.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "backend/backend.h"
#include "backend/internal.h"
#include "base/limits.h"
#include "base/rate_limiter.h"
#include "bolt/shrink.h"
#include "bolt/whole_file.h"
#include "sim/world/disk.h"

enum {
    RECORDS = 4000,
    RECORD_BYTES = 3000,
    SPARE_BYTES = 256 << 10,
    MINUTE_MS = 60000,
    HOUR_MS = LIMIT_DEFRAG_WINDOW_MS,
    TICK_MS = 100,
};

static const char *const buckets[] = {"key", "meta"};

struct fixture {
    struct sim_disk *disk;
    struct backend *b;
    uint64_t now_ms;
    uint64_t index;
    struct rate_limiter limiter;
    unsigned moves; /* number of relocation-only batches */
};

static int setup(void **state)
{
    struct fixture *f = mem_zalloc(sizeof(*f));
    f->disk = sim_disk_create();
    f->now_ms = 123 * (uint64_t)HOUR_MS;
    const struct backend_options o = {
        .disk = sim_disk_env(f->disk),
        .path = "db",
        .bucket_names = buckets,
        .bucket_count = 2,
        .defrag_spare_bytes = SPARE_BYTES,
        .batch_interval_ms = MINUTE_MS, /* for client writes; background I/O ignores it */
        .page_cache_bytes = 256 << 10,
        .rate_limiter = &f->limiter,
    };
    rate_limiter_init(&f->limiter, RATE_LIMITER_MAX_BYTES);
    assert_int_equal(backend_open(&o, &f->b), 0);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    backend_close(f->b);
    sim_disk_destroy(f->disk);
    mem_free(f);
    return 0;
}

static struct backend_rev rev(int64_t main)
{
    return (struct backend_rev){main, 0, false};
}

static void commit(struct fixture *f)
{
    backend_seal(f->b, ++f->index, 1, f->now_ms);
    struct backend_batch *batch = backend_batch_prepare(f->b, f->index, f->now_ms, true);
    assert_non_null(batch);
    assert_int_equal(backend_batch_finish(f->b, batch, backend_batch_commit(batch)), 0);
}

static void fill(struct fixture *f, int64_t from, int64_t count)
{
    for (int64_t i = from; i < from + count; i++) {
        memset(backend_record_add(f->b, rev(i), RECORD_BYTES), (int)i, RECORD_BYTES);
        if (i % 500 == 0) {
            commit(f);
        }
    }
    commit(f);
}

/* Removes all records except every tenth one and the newest 20. */
static void remove_most(struct fixture *f, int64_t from, int64_t count)
{
    for (int64_t i = from; i < from + count - 20; i++) {
        if (i % 10 != 0) {
            backend_record_remove(f->b, rev(i), 0);
        }
    }
    commit(f);
}

/* Advances time without client writes. */
static void idle(struct fixture *f, uint64_t ms)
{
    for (uint64_t end = f->now_ms + ms; f->now_ms < end; f->now_ms += TICK_MS) {
        assert_null(backend_batch_prepare(f->b, f->index, f->now_ms, false));
        struct backend_batch *batch = backend_batch_prepare_maintenance(f->b, f->now_ms);
        if (batch != NULL) {
            f->moves++;
            assert_int_equal(backend_batch_finish(f->b, batch, backend_batch_commit(batch)), 0);
        }
    }
}

static void on_problem(void *arg, const char *text)
{
    (void)arg;
    print_error("%s\n", text);
}

static void expect_remaining(struct fixture *f, struct backend_view *v, int64_t from, int64_t count)
{
    assert_int_equal(bolt_check(backend_view_tx(v), on_problem, NULL), 0);
    for (int64_t i = from; i < from + count; i++) {
        struct backend_record r;
        int err = backend_view_record_get(v, rev(i), &r);
        bool is_left = i % 10 == 0 || i >= from + count - 20;
        assert_int_equal(err, is_left ? 0 : ERR_NOT_FOUND);
        if (err == 0) {
            assert_int_equal(r.value.len, RECORD_BYTES);
            assert_int_equal(r.value.data[RECORD_BYTES - 1], (uint8_t)i);
            backend_record_release(&r);
        }
    }
    assert_true(f->b->write_buffer.bytes == 0);
}

static void expect_newest(struct fixture *f, int64_t from, int64_t count)
{
    struct backend_view *v = backend_view_acquire(f->b);
    expect_remaining(f, v, from, count);
    backend_view_release(v);
}

static uint64_t file_bytes(struct fixture *f)
{
    struct env_stat st;
    struct env_disk *d = sim_disk_env(f->disk);
    assert_int_equal(d->ops->stat(d, "db", &st), 0);
    return st.size;
}

static void shrinks_an_hour_after_mass_deletion(void **state)
{
    struct fixture *f = *state;
    fill(f, 1, RECORDS);
    idle(f, 10 * MINUTE_MS);
    assert_int_equal(f->moves, 0);
    remove_most(f, 1, RECORDS);
    uint64_t before = backend_size_bytes(f->b), file_before = file_bytes(f);
    assert_true(before > RECORDS * RECORD_BYTES);
    idle(f, 30 * MINUTE_MS);
    assert_int_equal(f->moves, 0); /* the space may be needed again */
    idle(f, 40 * MINUTE_MS);
    assert_true(f->moves > 0);
    uint64_t after = backend_size_bytes(f->b), in_use = backend_size_in_use_bytes(f->b);
    print_message("%llu KB, %llu in use: %llu, file %llu -> %llu, in %u commits\n",
                  (unsigned long long)before / 1024, (unsigned long long)in_use / 1024,
                  (unsigned long long)after / 1024, (unsigned long long)file_before / 1024,
                  (unsigned long long)file_bytes(f) / 1024, f->moves);
    assert_true(after <= in_use * 13 / 10 + SPARE_BYTES);
    assert_true(file_bytes(f) <= 2 * after);
    expect_newest(f, 1, RECORDS);
    const struct backend_defrag_stats *t = backend_defrag_stats(f->b);
    assert_int_equal(t->count, 1);
    assert_int_equal(t->err, 0);
    assert_false(t->was_requested);
    assert_int_equal(t->from_bytes, before);
    assert_int_equal(t->to_bytes, after);
    assert_true(t->moved_bytes > 0);
    unsigned moves = f->moves;
    idle(f, 3 * (uint64_t)HOUR_MS);
    assert_int_equal(f->moves, moves); /* no further work */
}

/* Each period refills the space that the last compaction freed, so nothing is relocated or
 * truncated. */
static void reused_space_is_not_released(void **state)
{
    struct fixture *f = *state;
    uint64_t file = 0;
    for (int64_t round = 0; round < 12; round++) {
        fill(f, 1 + round * RECORDS, RECORDS);
        idle(f, 10 * MINUTE_MS);
        remove_most(f, 1 + round * RECORDS, RECORDS);
        idle(f, 10 * MINUTE_MS);
        assert_true(file_bytes(f) >= file);
        file = file_bytes(f);
    }
    assert_int_equal(f->moves, 0);
}

/* Defragments as during startup: without advancing the clock, and without a rate limit. */
static int defragment(struct fixture *f, unsigned *out_commits)
{
    uint64_t number = backend_defrag_request(f->b, true);
    int err = ERR_AGAIN;
    for (*out_commits = 0; err == ERR_AGAIN; ++*out_commits) {
        assert_true(backend_is_defragmenting(f->b));
        assert_true(*out_commits < 100);
        struct backend_batch *batch = backend_batch_prepare_maintenance(f->b, f->now_ms);
        assert_non_null(batch);
        assert_null(backend_batch_prepare_maintenance(f->b, f->now_ms)); /* one batch at a time */
        assert_int_equal(backend_batch_finish(f->b, batch, backend_batch_commit(batch)), 0);
        err = backend_defrag_result(f->b, number);
    }
    assert_false(backend_is_defragmenting(f->b));
    return err;
}

static void shrinks_immediately_on_request(void **state)
{
    struct fixture *f = *state;
    unsigned commits;
    fill(f, 1, RECORDS);
    remove_most(f, 1, RECORDS);
    uint64_t before = backend_size_bytes(f->b);
    assert_int_equal(defragment(f, &commits), 0);
    uint64_t after = backend_size_bytes(f->b), in_use = backend_size_in_use_bytes(f->b);
    print_message("%llu -> %llu KB, %llu in use, in %u commits\n",
                  (unsigned long long)before / 1024, (unsigned long long)after / 1024,
                  (unsigned long long)in_use / 1024, commits);
    assert_true(after <= in_use * 11 / 10 + (1 << 20));
    assert_true(after < before / 4);
    assert_true(file_bytes(f) <= 2 * after);
    expect_newest(f, 1, RECORDS);
    assert_int_equal(defragment(f, &commits), 0); /* nothing left to do */
    assert_true(commits < 10);
    assert_int_equal(backend_size_bytes(f->b), after);
}

static void move_all_that_is_due(struct fixture *f)
{
    struct backend_batch *batch;
    while ((batch = backend_batch_prepare_maintenance(f->b, f->now_ms)) != NULL) {
        assert_int_equal(backend_batch_finish(f->b, batch, backend_batch_commit(batch)), 0);
    }
}

static void an_automatic_run_does_not_pause_without_clients(void **state)
{
    struct fixture *f = *state;
    fill(f, 1, RECORDS);
    remove_most(f, 1, RECORDS);
    uint64_t before = file_bytes(f);
    rate_limiter_init(&f->limiter, 0);
    for (unsigned minutes = 0; minutes < 90; minutes++, f->now_ms += MINUTE_MS) {
        move_all_that_is_due(f);
    }
    assert_int_equal(backend_defrag_stats(f->b)->count, 1);
    assert_int_equal(backend_defrag_stats(f->b)->duration_ms, 0);
    assert_true(file_bytes(f) < before / 2);
    expect_newest(f, 1, RECORDS);
}

/* Discarding blocks costs a disk as much as writing them. The request does not wait for it. */
static void truncation_is_rate_limited(void **state)
{
    struct fixture *f = *state;
    enum { RATE_BYTES = 10 << 20, BYTES_PER_TICK = RATE_BYTES / (1000 / TICK_MS) };
    fill(f, 1, RECORDS);
    remove_most(f, 1, RECORDS);
    rate_limiter_init(&f->limiter, RATE_BYTES);
    uint64_t number = backend_defrag_request(f->b, false), first = file_bytes(f);
    for (unsigned ticks = 0; backend_is_defragmenting(f->b); ticks++, f->now_ms += TICK_MS) {
        assert_true(ticks < 100);
        commit(f);
    }
    assert_int_equal(backend_defrag_result(f->b, number), 0);
    assert_true(backend_size_bytes(f->b) <= first / 8);
    assert_true(file_bytes(f) > first / 2);
    for (unsigned ticks = 0; f->b->defrag.stage != DEFRAG_IDLE; ticks++, f->now_ms += TICK_MS) {
        uint64_t before = file_bytes(f);
        assert_true(ticks < 100);
        fill(f, RECORDS + 1 + ticks, 1); /* a client writes */
        move_all_that_is_due(f);
        assert_true(f->b->defrag.stage == DEFRAG_IDLE ||
                    backend_due_ms(f->b) == f->now_ms + TICK_MS);
        assert_true(file_bytes(f) + BYTES_PER_TICK + BOLT_TRUNCATE_STEP_BYTES >= before);
    }
    assert_true(file_bytes(f) <= first / 4);
    expect_newest(f, 1, RECORDS);
}

static void reported_size_is_final_before_the_truncation(void **state)
{
    struct fixture *f = *state;
    fill(f, 1, 5 * RECORDS);
    remove_most(f, 1, 5 * RECORDS);
    (void)backend_defrag_request(f->b, false);
    for (; backend_is_defragmenting(f->b); f->now_ms += TICK_MS) {
        commit(f);
    }
    uint64_t reported = backend_reported_size_bytes(f->b);
    assert_true(file_bytes(f) > reported + (32 << 20));
    idle(f, MINUTE_MS);
    assert_int_equal(backend_reported_size_bytes(f->b), reported);
    assert_true(file_bytes(f) < 3 * reported);
}

static void truncation_is_unthrottled_when_idle(void **state)
{
    struct fixture *f = *state;
    fill(f, 1, RECORDS);
    remove_most(f, 1, RECORDS);
    uint64_t first = file_bytes(f), largest_truncation = 0;
    rate_limiter_init(&f->limiter, RATE_LIMITER_MIN_BYTES);
    (void)backend_defrag_request(f->b, false);
    for (unsigned ticks = 0; backend_is_defragmenting(f->b); ticks++, f->now_ms += TICK_MS) {
        uint64_t before = file_bytes(f);
        assert_true(ticks < 100);
        move_all_that_is_due(f);
        largest_truncation = before > file_bytes(f) + largest_truncation ? before - file_bytes(f)
                                                                         : largest_truncation;
    }
    assert_true(largest_truncation > first / 2);
}

static void reader_keeps_its_snapshot(void **state)
{
    struct fixture *f = *state;
    unsigned commits;
    fill(f, 1, RECORDS);
    remove_most(f, 1, RECORDS);
    struct backend_view *v = backend_view_acquire(f->b);
    uint64_t size = bolt_tx_size_bytes(backend_view_tx(v));
    fill(f, RECORDS + 1, 100);
    assert_int_equal(defragment(f, &commits), 0);
    assert_true(backend_defrag_stats(f->b)->held_bytes > 0);
    assert_true(file_bytes(f) >= size); /* the reader may copy the whole file */
    expect_remaining(f, v, 1, RECORDS);
    backend_view_release(v);
    commit(f);
    commit(f);
    assert_int_equal(defragment(f, &commits), 0);
    assert_true(file_bytes(f) < size / 2);
    expect_newest(f, 1, RECORDS);
}

/* No client requested the unreadable page, so the member keeps serving. */
static void read_error_ends_only_the_defrag(void **state)
{
    struct fixture *f = *state;
    unsigned commits;
    fill(f, 1, RECORDS);
    remove_most(f, 1, RECORDS);
    sim_disk_fail_match(f->disk, SIM_OP_BIT(SIM_OP_READ), "db", 5, true, ERR_IO);
    assert_int_equal(defragment(f, &commits), ERR_IO);
    sim_disk_faults_clear(f->disk);
    expect_newest(f, 1, RECORDS);
    assert_int_equal(defragment(f, &commits), 0);
    expect_newest(f, 1, RECORDS);
}

/* Scrubs the whole file. Returns the total number of corrupt pages found so far. */
static uint64_t scrub(struct fixture *f)
{
    struct bolt_scrub s;
    struct backend_view *v = backend_view_acquire(f->b);
    bolt_scrub_init(&s);
    assert_int_equal(bolt_scrub_step(backend_view_tx(v), &s, UINT64_MAX), ERR_END);
    bolt_scrub_deinit(&s);
    backend_view_release(v);
    return backend_corruption(f->b).detected;
}

/* Repairs each corrupt leaf from its records, as a peer would supply them. */
static void repair_leaves(struct fixture *f, int64_t last)
{
    enum { LEAF_RECORDS_MAX = 16 };
    static uint8_t keys[LEAF_RECORDS_MAX][BACKEND_TOMBSTONE_BYTES],
        values[LEAF_RECORDS_MAX][RECORD_BYTES];
    struct backend_view *v = backend_view_acquire(f->b);
    struct bolt_missing_page l;
    while (bolt_missing_pages_find(backend_view_tx(v), &l, 1) == 1) {
        struct bolt_item items[LEAF_RECORDS_MAX];
        struct backend_rev from, to = rev(last + 1);
        assert_int_equal(backend_rev_decode(buf_slice(&l.from), &from), 0);
        assert_true(l.to.len == 0 || backend_rev_decode(buf_slice(&l.to), &to) == 0);
        size_t n = 0;
        for (int64_t i = from.main; i < to.main && n < LEAF_RECORDS_MAX; i++, n++) {
            memset(values[n], (uint8_t)i, RECORD_BYTES);
            items[n] =
                (struct bolt_item){.key = slice_make(keys[n], backend_rev_encode(rev(i), keys[n])),
                                   .value = slice_make(values[n], RECORD_BYTES)};
        }
        assert_int_equal(backend_page_repair(f->b, &l, items, n), 0);
        bolt_missing_page_deinit(&l);
    }
    backend_view_release(v);
}

/* Bits flip while the backend is open. The corruption is detected, never served, and repaired on
 * disk. */
static void bit_flips_are_repaired(void **state)
{
    struct fixture *f = *state;
    fill(f, 1, RECORDS / 4);
    for (uint64_t byte = 8192 + 777; byte < backend_size_bytes(f->b); byte += 9 * 16384) {
        assert_int_equal(sim_disk_flip_bit(f->disk, "db", byte * 8 + byte % 8), 0);
    }
    uint64_t found = scrub(f);
    assert_true(found > 10);
    assert_true(backend_corruption(f->b).missing > 0);
    repair_leaves(f, RECORDS / 4);
    assert_int_equal(backend_corruption(f->b).repairable, found);
    idle(f, MINUTE_MS);
    assert_true(f->moves > 0);
    assert_int_equal(backend_corruption(f->b).repairable, 0);
    assert_int_equal(scrub(f), found);
    struct backend_view *v = backend_view_acquire(f->b);
    for (int64_t i = 1; i <= RECORDS / 4; i++) {
        struct backend_record r;
        assert_int_equal(backend_view_record_get(v, rev(i), &r), 0);
        assert_int_equal(r.value.data[i % RECORD_BYTES], (uint8_t)i);
        backend_record_release(&r);
    }
    backend_view_release(v);
    f->moves = 0;
    idle(f, MINUTE_MS);
    assert_int_equal(f->moves, 0);
}

#define TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(shrinks_an_hour_after_mass_deletion),
        TEST(reused_space_is_not_released),
        TEST(shrinks_immediately_on_request),
        TEST(truncation_is_rate_limited),
        TEST(an_automatic_run_does_not_pause_without_clients),
        TEST(truncation_is_unthrottled_when_idle),
        TEST(reported_size_is_final_before_the_truncation),
        TEST(reader_keeps_its_snapshot),
        TEST(read_error_ends_only_the_defrag),
        TEST(bit_flips_are_repaired),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
