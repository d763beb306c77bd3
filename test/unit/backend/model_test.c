/* SPDX-License-Identifier: Apache-2.0
 *
 * Model-based test of the backend. The model is the list of all changes. Under any interleaving of
 * segments, durable indexes, in-flight batches, views, page relocation and power failures, the
 * database must show a prefix of that list.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "backend/backend.h"
#include "base/prng.h"
#include "sim/world/disk.h"

enum { CHANGES_MAX = 20000, KEYS = 8, VIEWS = 3, STEPS = 700, VALUE_MAX = 900, BATCH_OPS = 40 };

static const char *const buckets[] = {"key", "other", "meta"};

enum kind { ADD, REMOVE, PUT, DELETE };

/* One change. Its value is derived from its position in the list. */
struct change {
    enum kind kind;
    int64_t rev;  /* ADD, REMOVE */
    unsigned key; /* PUT, DELETE */
    uint64_t index;
};

struct open_view {
    struct backend_view *view;
    size_t count; /* number of changes visible in it */
};

struct fixture {
    struct prng prng;
    struct sim_disk *disk;
    struct backend *b;
    struct change changes[CHANGES_MAX];
    size_t count;
    size_t sealed;    /* number of sealed changes */
    size_t in_file;   /* number of committed changes */
    size_t base;      /* in_file when the backend was opened */
    size_t in_batch;  /* in_file after the current batch */
    uint64_t index;   /* last sealed Raft index */
    uint64_t durable; /* durable index of the simulated WAL */
    uint64_t batch_index;
    int64_t rev;
    uint64_t now_ms;
    struct backend_batch *batch;
    bool is_written;
    uint64_t moved; /* bytes relocated */
    struct open_view views[VIEWS];
};

static void on_batch(void *arg, struct backend_batch *batch, uint64_t index, uint64_t term)
{
    struct fixture *w = arg;
    char text[32];
    (void)term;
    assert_true(index <= w->durable);
    w->batch_index = index;
    int n = snprintf(text, sizeof(text), "%llu", (unsigned long long)index);
    backend_batch_put(batch, 2, SLICE_LIT("index"), slice_make(text, (size_t)n));
}

static void open_backend(struct fixture *w)
{
    struct backend_options o = {
        .disk = sim_disk_env(w->disk),
        .path = "db",
        .bucket_names = buckets,
        .bucket_count = ARRAY_LEN(buckets),
        .batch_ops = BATCH_OPS,
        .defrag_window_ms = 1200,
        .defrag_spare_bytes = 4096,
        .page_cache_bytes = 64 * 1024,
        .on_batch = on_batch,
        .on_batch_arg = w,
    };
    assert_int_equal(backend_open(&o, &w->b), 0);
}

static size_t value_make(size_t n, uint8_t out[VALUE_MAX])
{
    size_t len = (n * 37) % VALUE_MAX;
    memset(out, (int)(n & 0xff), len);
    return len;
}

static bool is_value(struct slice s, size_t n)
{
    uint8_t want[VALUE_MAX];
    return slice_equal(s, slice_make(want, value_make(n, want)));
}

static struct backend_rev rev_of(int64_t main)
{
    return (struct backend_rev){main, 0, false};
}

/* ---- changes ---- */

static struct change *change_add(struct fixture *w, enum kind kind)
{
    assert_true(w->count < CHANGES_MAX);
    w->changes[w->count] = (struct change){.kind = kind};
    return &w->changes[w->count++];
}

static void add_record(struct fixture *w)
{
    uint8_t value[VALUE_MAX];
    size_t len = value_make(w->count, value);
    change_add(w, ADD)->rev = ++w->rev;
    memcpy(backend_record_add(w->b, rev_of(w->rev), len), value, len);
}

static void remove_record(struct fixture *w)
{
    if (w->rev == 0) {
        return;
    }
    int64_t rev = (int64_t)prng_below(&w->prng, (uint64_t)w->rev) + 1;
    change_add(w, REMOVE)->rev = rev;
    backend_record_remove(w->b, rev_of(rev), 0);
}

static struct slice key_of(unsigned key, char out[8])
{
    int n = snprintf(out, 8, "k%u", key);
    return slice_make(out, (size_t)n);
}

static void put_or_delete(struct fixture *w)
{
    char name[8];
    uint8_t value[VALUE_MAX];
    unsigned key = (unsigned)prng_below(&w->prng, KEYS);
    size_t len = value_make(w->count, value);
    if (prng_chance(&w->prng, 1, 3)) {
        change_add(w, DELETE)->key = key;
        backend_delete(w->b, 1, key_of(key, name));
    } else {
        change_add(w, PUT)->key = key;
        backend_put(w->b, 1, key_of(key, name), slice_make(value, len));
    }
}

static void segment(struct fixture *w)
{
    unsigned changes = (unsigned)prng_below(&w->prng, 8);
    for (unsigned i = 0; i < changes; i++) {
        uint64_t dice = prng_below(&w->prng, 10);
        if (dice < 6) {
            add_record(w);
        } else if (dice < 8) {
            remove_record(w);
        } else {
            put_or_delete(w);
        }
    }
    /* A segment may cover no entry (compaction) or several. */
    w->index += prng_below(&w->prng, 4);
    backend_seal(w->b, w->index, 1, w->now_ms);
    for (; w->sealed < w->count; w->sealed++) {
        w->changes[w->sealed].index = w->index;
    }
}

/* ---- assertions ---- */

static void expect_key(struct fixture *w, struct backend_view *v, unsigned key, size_t count)
{
    char name[8];
    struct backend_record r;
    size_t at = count; /* the last change of this key below count */
    while (at > 0 && (w->changes[at - 1].kind < PUT || w->changes[at - 1].key != key)) {
        at--;
    }
    int err = backend_view_get(v, 1, key_of(key, name), &r);
    if (at == 0 || w->changes[at - 1].kind == DELETE) {
        assert_int_equal(err, ERR_NOT_FOUND);
        return;
    }
    assert_int_equal(err, 0);
    assert_true(is_value(r.value, at - 1));
    backend_record_release(&r);
}

static void expect_view(struct fixture *w, struct backend_view *v, size_t count)
{
    /* by revision: list position + 1 */
    size_t *place = mem_zalloc(((size_t)w->rev + 1) * sizeof(*place));
    for (size_t i = 0; i < count; i++) {
        if (w->changes[i].kind == ADD) {
            place[w->changes[i].rev] = i + 1;
        } else if (w->changes[i].kind == REMOVE) {
            place[w->changes[i].rev] = 0;
        }
    }
    for (int64_t rev = 1; rev <= w->rev; rev++) {
        struct backend_record r;
        int err = backend_view_record_get(v, rev_of(rev), &r);
        assert_int_equal(err, place[rev] == 0 ? ERR_NOT_FOUND : 0);
        if (err == 0) {
            assert_true(is_value(r.value, place[rev] - 1));
            backend_record_release(&r);
        }
    }
    for (unsigned key = 0; key < KEYS; key++) {
        expect_key(w, v, key, count);
    }
    mem_free(place);
}

static void expect_newest(struct fixture *w)
{
    struct backend_view *v = backend_view_acquire(w->b);
    expect_view(w, v, w->in_file);
    backend_view_release(v);
}

/* Uncommitted records must be readable from the write buffer. */
static void expect_write_buffer(struct fixture *w)
{
    for (size_t i = w->in_file; i < w->count; i++) {
        struct backend_record r;
        if (w->changes[i].kind == ADD) {
            assert_int_equal(backend_record_get(w->b, rev_of(w->changes[i].rev), &r), 0);
            assert_true(is_value(r.value, i));
            backend_record_release(&r);
        }
    }
}

/* ---- steps ---- */

static void batch_take(struct fixture *w)
{
    if (w->batch != NULL) {
        assert_null(backend_batch_prepare(w->b, w->durable, w->now_ms, true));
        assert_null(backend_batch_prepare_maintenance(w->b, w->now_ms));
        return;
    }
    w->batch = backend_batch_prepare(w->b, w->durable, w->now_ms, true);
    w->is_written = false;
    size_t reach = w->in_file;
    for (size_t i = w->in_file; i < w->sealed && w->changes[i].index <= w->durable; i++) {
        reach = i + 1;
    }
    if (w->batch == NULL) {
        assert_int_equal(reach, w->in_file); /* no committable change was left out */
        w->batch = backend_batch_prepare_maintenance(w->b, w->now_ms);
        w->batch_index = backend_committed_index(w->b);
        w->in_batch = w->in_file;
        return;
    }
    w->in_batch = reach;
}

static void batch_advance(struct fixture *w)
{
    if (w->batch == NULL) {
        return;
    }
    if (!w->is_written) {
        assert_int_equal(backend_batch_commit(w->batch), 0);
        w->is_written = true;
        return;
    }
    assert_int_equal(backend_batch_finish(w->b, w->batch, 0), 0);
    w->batch = NULL;
    w->in_file = w->in_batch;
    assert_int_equal(backend_committed_position(w->b) + w->base, w->in_file);
    assert_int_equal(backend_committed_index(w->b), w->batch_index);
    expect_newest(w);
}

static void views_unpin(struct fixture *w)
{
    for (size_t i = 0; i < VIEWS; i++) {
        if (w->views[i].view != NULL) {
            backend_view_release(w->views[i].view);
            w->views[i].view = NULL;
        }
    }
}

static void view_toggle(struct fixture *w)
{
    struct open_view *p = &w->views[prng_below(&w->prng, VIEWS)];
    if (p->view == NULL) {
        *p = (struct open_view){backend_view_acquire(w->b), w->in_file};
        return;
    }
    expect_view(w, p->view, p->count);
    backend_view_release(p->view);
    p->view = NULL;
}

/* After a power failure the file must contain exactly the committed changes. */
static void power_cut(struct fixture *w)
{
    sim_disk_crash(w->disk, (enum sim_crash_policy)prng_below(&w->prng, SIM_CRASH_POLICIES_COUNT),
                   prng_next(&w->prng));
    uint64_t index = backend_committed_index(w->b);
    if (w->batch != NULL) {
        (void)backend_batch_finish(w->b, w->batch, ERR_IO);
        if (w->is_written) {
            w->in_file = w->in_batch;
            index = w->batch_index;
        }
        w->batch = NULL;
    }
    views_unpin(w);
    w->moved += backend_defrag_stats(w->b)->moved_bytes;
    backend_close(w->b);
    open_backend(w);
    backend_committed_index_init(w->b, index, 1);
    w->base = w->count = w->sealed = w->in_file;
    w->index = w->durable = index;
    expect_newest(w);
}

static void step(struct fixture *w)
{
    uint64_t dice = prng_below(&w->prng, 100);
    w->now_ms += prng_below(&w->prng, 100);
    if (dice < 40) {
        segment(w);
    } else if (dice < 55) {
        w->durable += prng_below(&w->prng, w->index - w->durable + 1);
    } else if (dice < 70) {
        batch_take(w);
    } else if (dice < 85) {
        batch_advance(w);
    } else if (dice < 93) {
        view_toggle(w);
    } else if (dice < 97) {
        expect_write_buffer(w);
    } else if (dice < 99) {
        (void)backend_defrag_request(w->b, false);
    } else {
        power_cut(w);
    }
    backend_check(w->b);
}

/* Returns the number of bytes relocated. */
static uint64_t run(uint64_t seed)
{
    struct fixture *w = mem_zalloc(sizeof(*w));
    prng_init(&w->prng, seed);
    w->disk = sim_disk_create();
    open_backend(w);
    for (int i = 0; i < STEPS; i++) {
        step(w);
    }
    while (w->batch != NULL) {
        batch_advance(w);
    }
    w->durable = w->index;
    batch_take(w);
    while (w->batch != NULL) {
        batch_advance(w);
    }
    w->moved += backend_defrag_stats(w->b)->moved_bytes;
    assert_int_equal(w->in_file, w->sealed);
    assert_false(backend_is_dirty(w->b));
    power_cut(w);
    backend_close(w->b);
    sim_disk_destroy(w->disk);
    uint64_t moved = w->moved;
    mem_free(w);
    return moved;
}

static void every_interleaving_shows_a_prefix(void **state)
{
    (void)state;
    uint64_t moved = 0;
    for (uint64_t seed = 1; seed <= 150; seed++) {
        moved += run(seed);
    }
    print_message("%llu KB of pages moved\n", (unsigned long long)moved / 1024);
    assert_true(moved > 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_interleaving_shows_a_prefix),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
