/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the priority of WAL writes over background I/O.
 *
 * A background thread waits for at most one WAL write, and does not wait if none is in progress.
 * The chunk size follows WAL fsync latency, and background reads respect it.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "env/env.h"

enum { JOBS = 20000, STEPS = 20000 };

static void *yield_repeatedly(void *arg)
{
    for (unsigned i = 0; i < STEPS; i++) {
        io_priority_yield(arg);
    }
    return NULL;
}

/* Hangs if a wakeup can be lost. */
static void no_wakeup_is_lost(void **state)
{
    (void)state;
    struct io_priority priority = {0};
    pthread_t others[2];
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(pthread_create(&others[i], NULL, yield_repeatedly, &priority), 0);
    }
    for (unsigned i = 0; i < JOBS; i++) {
        io_priority_wal_begin(&priority);
        io_priority_wal_end(&priority);
    }
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(pthread_join(others[i], NULL), 0);
    }
    assert_int_equal(priority.wal_seq, 2 * JOBS);
    assert_int_equal(priority.waiters, 0);
}

static void *yield_once(void *arg)
{
    io_priority_yield(arg);
    return NULL;
}

static void yield_waits_for_one_wal_write(void **state)
{
    (void)state;
    struct io_priority priority = {0};
    pthread_t other;
    io_priority_yield(&priority); /* no WAL write is in progress */
    io_priority_wal_begin(&priority);
    assert_int_equal(pthread_create(&other, NULL, yield_once, &priority), 0);
    while (priority.waiters == 0) {
    }
    io_priority_wal_end(&priority);
    io_priority_wal_begin(&priority); /* the other thread does not wait for this second write */
    assert_int_equal(pthread_join(other, NULL), 0);
    io_priority_wal_end(&priority);
}

enum { FAST_NS = 200000, SLOW_NS = 10000000, PUT_BYTES = 1000, ROUNDS = 100 };

static size_t chunk_size_after(struct io_priority *w, unsigned syncs, uint64_t bytes, uint64_t ns)
{
    for (unsigned i = 0; i < syncs; i++) {
        io_priority_on_wal_sync(w, bytes, ns);
    }
    return io_priority_chunk_size(w);
}

static void chunk_size_follows_wal_latency(void **state)
{
    (void)state;
    struct io_priority w = {0};
    assert_int_equal(io_priority_chunk_size(&w), IO_PRIORITY_CHUNK_MAX);
    assert_int_equal(chunk_size_after(&w, 1, PUT_BYTES, FAST_NS), IO_PRIORITY_CHUNK_MIN);
    /* a short latency spike */
    assert_int_equal(chunk_size_after(&w, 3, PUT_BYTES, UINT64_MAX), IO_PRIORITY_CHUNK_MIN);
    assert_int_equal(chunk_size_after(&w, ROUNDS, PUT_BYTES, SLOW_NS), IO_PRIORITY_CHUNK_MAX);
    assert_int_equal(chunk_size_after(&w, ROUNDS, PUT_BYTES, 1100000), 4 * IO_PRIORITY_CHUNK_MIN);
    /* Every fifth fsync is delayed by a chunk. That must not count as a slow disk. */
    for (unsigned i = 0; i < ROUNDS; i++) {
        (void)chunk_size_after(&w, 1, PUT_BYTES, SLOW_NS);
        (void)chunk_size_after(&w, 4, PUT_BYTES, FAST_NS);
    }
    assert_int_equal(io_priority_chunk_size(&w), IO_PRIORITY_CHUNK_MIN);
    io_priority_on_wal_idle(&w);
    assert_int_equal(io_priority_chunk_size(&w), IO_PRIORITY_CHUNK_MAX);
    assert_int_equal(chunk_size_after(&w, 1, PUT_BYTES, FAST_NS), IO_PRIORITY_CHUNK_MIN);
    assert_int_equal(chunk_size_after(&w, ROUNDS, 100 * (uint64_t)PUT_BYTES, FAST_NS),
                     IO_PRIORITY_CHUNK_MAX);
}

enum { FILE_BYTES = 10 * IO_PRIORITY_CHUNK_MIN };

/* A fake file that records how it is read. Byte i has the value i / 251. */
struct spy_file {
    struct env_file file;
    uint64_t expected_off;
    size_t expected_len;
    size_t largest;
    unsigned unannounced_reads; /* reads that differ from the announced range */
};

static void spy_prefetch(struct env_file *f, uint64_t off, size_t len)
{
    struct spy_file *w = container_of(f, struct spy_file, file);
    w->expected_off = off;
    w->expected_len = len;
}

static int spy_read(struct env_file *f, void *dst, size_t len, uint64_t off, size_t *out_n)
{
    struct spy_file *w = container_of(f, struct spy_file, file);
    w->unannounced_reads += off != w->expected_off || len != w->expected_len;
    w->largest = (size_t)u64_max(w->largest, len);
    *out_n = (size_t)u64_min(len, FILE_BYTES - off);
    for (size_t i = 0; i < *out_n; i++) {
        ((uint8_t *)dst)[i] = (uint8_t)((off + i) / 251);
    }
    return 0;
}

static struct spy_file read_in_background(uint64_t sync_ns, uint64_t off, size_t len)
{
    static const struct env_file_ops ops = {.read_at = spy_read, .prefetch = spy_prefetch};
    static uint8_t got[2 * FILE_BYTES];
    struct env_disk disk = {0};
    struct spy_file w = {.file = {&ops}};
    size_t n = 0;
    io_priority_on_wal_sync(&disk.io_priority, PUT_BYTES, sync_ns);
    assert_int_equal(env_read_background(&disk, &w.file, got, len, off, &n), 0);
    assert_int_equal(n, u64_min(len, FILE_BYTES - off));
    for (size_t i = 0; i < n; i++) {
        assert_int_equal(got[i], (uint8_t)((off + i) / 251));
    }
    return w;
}

static void background_reads_are_chunked(void **state)
{
    (void)state;
    /* end of file at a chunk boundary, then inside a chunk */
    for (uint64_t off = 0; off < 2; off++) {
        struct spy_file w = read_in_background(FAST_NS, off, 2 * (size_t)FILE_BYTES);
        assert_int_equal(w.largest, IO_PRIORITY_CHUNK_MIN);
        assert_int_equal(w.unannounced_reads, 0);
    }
    assert_int_equal(read_in_background(FAST_NS, 7, 100).largest, 100);
    struct spy_file slow = read_in_background(SLOW_NS, 0, FILE_BYTES);
    assert_int_equal(slow.largest, IO_PRIORITY_CHUNK_MAX);
    /* on a slow disk, readahead is left to the kernel */
    assert_int_equal(slow.expected_len, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_wakeup_is_lost),
        cmocka_unit_test(yield_waits_for_one_wal_write),
        cmocka_unit_test(chunk_size_follows_wal_latency),
        cmocka_unit_test(background_reads_are_chunked),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
