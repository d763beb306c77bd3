/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the freelist against a naive model that records the pages of every snapshot. An
 * allocated page must not belong to a snapshot that a reader holds, nor to the newest one, which
 * must survive a power failure.
 */
#include "fixture.h"

#include "bolt/freelist.h"

enum { PAGES_MAX = 3000, EXTENTS_MAX = 600, READERS_MAX = 6, STEPS = 4000 };

/* The extents of one committed state. They do not overlap. */
struct snapshot {
    uint64_t txid;
    uint64_t hwm;
    size_t count;
    struct page_extent extents[EXTENTS_MAX];
};

struct fixture {
    struct freelist fl;
    struct readers open;
    struct snapshot now;
    struct snapshot *readers[READERS_MAX];
    struct prng rng;
    uint64_t reused; /* allocations that did not raise hwm */
    uint64_t mapped; /* transactions that began with an old reader */
};

/* Does what the start of a write transaction does. `txid` is the last committed ID. */
static void begin(struct freelist *fl, const struct readers *open, uint64_t txid)
{
    freelist_readers_set(fl, open);
    freelist_release_pending(fl, txid);
}

static bool has_page(const struct snapshot *s, uint64_t id, uint64_t count)
{
    for (size_t i = 0; i < s->count; i++) {
        if (id < s->extents[i].id + s->extents[i].count && s->extents[i].id < id + count) {
            return true;
        }
    }
    return false;
}

static void check_unreachable(struct fixture *w, uint64_t id, uint64_t count)
{
    assert_false(has_page(&w->now, id, count));
    for (int i = 0; i < READERS_MAX; i++) {
        assert_false(w->readers[i] != NULL && has_page(w->readers[i], id, count));
    }
}

static void allocate(struct fixture *w, struct snapshot *next)
{
    uint64_t count = prng_chance(&w->rng, 1, 5) ? 1 + prng_below(&w->rng, 9) : 1;
    uint64_t id = freelist_allocate(&w->fl, count);
    if (id == 0) {
        if (next->hwm + count > PAGES_MAX) {
            return;
        }
        id = next->hwm;
        next->hwm += count;
        freelist_limit_set(&w->fl, next->hwm);
        freelist_allocated(&w->fl, id, count);
    } else {
        w->reused++;
    }
    check_unreachable(w, id, count);
    assert_false(has_page(next, id, count));
    assert_true(next->count < EXTENTS_MAX);
    next->extents[next->count++] = (struct page_extent){.id = id, .count = count};
}

static void release(struct fixture *w, struct snapshot *next)
{
    size_t old = w->now.count < next->count ? w->now.count : next->count;
    if (old == 0) {
        return;
    }
    size_t at = (size_t)prng_below(&w->rng, old);
    struct page_extent run = next->extents[at];
    if (!has_page(&w->now, run.id, run.count)) {
        return; /* allocated by this transaction, which never frees it */
    }
    assert_int_equal(freelist_free(&w->fl, next->txid, run.id, run.count), 0);
    assert_int_equal(freelist_free(&w->fl, next->txid, run.id, run.count), ERR_CORRUPT);
    next->extents[at] = next->extents[--next->count];
}

static void run_tx(struct fixture *w)
{
    struct snapshot *next = malloc(sizeof(*next));
    *next = w->now;
    next->txid++;
    begin(&w->fl, &w->open, w->now.txid);
    w->mapped += w->fl.readers_len > 0 && w->fl.readers[0].unreachable_from != 0;
    for (uint64_t n = prng_below(&w->rng, 40); n > 0; n--) {
        if (next->count < EXTENTS_MAX / 2 ? !prng_chance(&w->rng, 1, 3)
                                          : prng_chance(&w->rng, 1, 3)) {
            allocate(w, next);
        } else {
            release(w, next);
        }
    }
    if (prng_chance(&w->rng, 1, 10)) {
        freelist_rollback(&w->fl, w->now.hwm);
    } else {
        next->hwm = freelist_trim(&w->fl);
        w->now = *next;
    }
    free(next);
    freelist_check(&w->fl);
}

static void reader_step(struct fixture *w)
{
    struct snapshot **r = &w->readers[prng_below(&w->rng, READERS_MAX)];
    if (*r != NULL) {
        readers_remove(&w->open, (*r)->txid);
        free(*r);
        *r = NULL;
    } else {
        *r = malloc(sizeof(**r));
        **r = w->now;
        readers_add(&w->open, w->now.txid, w->now.hwm);
    }
}

/* Without readers, every page outside the current state must be free two transactions later. */
static void check_all_reclaimed(struct fixture *w)
{
    for (int i = 0; i < READERS_MAX; i++) {
        if (w->readers[i] != NULL) {
            readers_remove(&w->open, w->readers[i]->txid);
            free(w->readers[i]);
        }
    }
    begin(&w->fl, &w->open, w->now.txid);
    assert_int_equal(readers_open(&w->open), 0);
    assert_int_equal(w->fl.pending_count, 0);
    for (uint64_t id = 4; id < w->now.hwm; id++) {
        assert_int_equal(freelist_is_freed(&w->fl, id), !has_page(&w->now, id, 1));
    }
}

static void random_txs_match_model(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 6; seed++) {
        struct fixture *w = calloc(1, sizeof(*w));
        prng_init(&w->rng, seed);
        freelist_init(&w->fl);
        freelist_limit_set(&w->fl, 4);
        w->now.txid = 1;
        w->now.hwm = 4;
        for (int i = 0; i < STEPS / 6; i++) {
            if (prng_chance(&w->rng, 1, 3)) {
                reader_step(w);
            } else {
                run_tx(w);
            }
        }
        check_all_reclaimed(w);
        assert_true(w->reused > 100);
        assert_true(w->mapped > 100);
        freelist_deinit(&w->fl);
        readers_deinit(&w->open);
        free(w);
    }
}

/* An old reader does not keep pages that were both allocated and freed after it began. */
static void pages_unseen_by_readers_are_reused(void **state)
{
    (void)state;
    struct freelist fl;
    struct readers open = {0};
    freelist_init(&fl);
    freelist_limit_set(&fl, 10);
    freelist_add(&fl, 5);
    freelist_add(&fl, 6);
    readers_add(&open, 10, 0);
    begin(&fl, &open, 10);
    assert_int_equal(freelist_allocate(&fl, 1), 5);
    assert_int_equal(freelist_free(&fl, 11, 3, 1), 0); /* 3 is older than the reader */
    begin(&fl, &open, 11);
    assert_int_equal(freelist_allocate(&fl, 1), 6);
    assert_int_equal(freelist_free(&fl, 12, 5, 1), 0); /* 5: allocated by 11, freed by 12 */
    readers_add(&open, 11, 0);
    begin(&fl, &open, 12);
    assert_int_equal(freelist_allocate(&fl, 1), 0); /* reader 11 still sees 5 */
    readers_remove(&open, 11);
    begin(&fl, &open, 12);
    assert_int_equal(freelist_allocate(&fl, 1), 5);
    assert_int_equal(freelist_allocate(&fl, 1), 0); /* reader 10 still sees 3 */
    readers_remove(&open, 10);
    begin(&fl, &open, 13);
    assert_int_equal(freelist_allocate(&fl, 1), 3);
    freelist_check(&fl);
    freelist_deinit(&fl);
    readers_deinit(&open);
}

/* Transaction `txid` allocates `count` pages and frees those at `was`. Returns the first new
 * page. */
static uint64_t rewrite(struct freelist *fl, const struct readers *open, uint64_t txid,
                        uint64_t was, uint64_t count)
{
    begin(fl, open, txid - 1);
    uint64_t id = freelist_allocate(fl, count);
    if (id == 0) {
        id = fl->free.limit;
        freelist_limit_set(fl, id + count);
        freelist_allocated(fl, id, count);
    }
    assert_int_equal(freelist_free(fl, txid, was, count), 0);
    return id;
}

/* An old reader keeps neither pages that were allocated and freed during its lifetime nor pages
 * that were free when it began. Tracking this must not use a growing amount of memory. */
static void old_reader_pins_only_its_pages(void **state)
{
    (void)state;
    enum { COUNT = 3, TXS = 5000 };
    struct freelist fl;
    struct readers open = {0};
    freelist_init(&fl);
    freelist_limit_set(&fl, 2 + COUNT);
    readers_add(&open, 10, 0);
    uint64_t at = 2;
    for (uint64_t txid = 11; txid < 11 + TXS; txid++) {
        readers_add(&open, txid - 1, 0); /* the backend always holds the newest view */
        at = rewrite(&fl, &open, txid, at, COUNT);
        readers_remove(&open, txid - 1);
    }
    begin(&fl, &open, 10 + TXS);
    /* The reader's pages, the newest state, the previous state and one spare. */
    assert_in_range(fl.free.limit, 2, 2 + 4 * COUNT);
    assert_true(freelist_is_freed(&fl, 2));
    assert_false(free_extents_has(&fl.free, 2));
    freelist_check(&fl);
    assert_int_equal(fl.readers_len, 1);
    assert_int_equal(fl.readers[0].extents.len, 1);
    readers_remove(&open, 10);
    begin(&fl, &open, 10 + TXS);
    assert_int_equal(fl.pending_count, 0);
    assert_true(free_extents_has(&fl.free, 2));
    freelist_check(&fl);
    freelist_deinit(&fl);
    readers_deinit(&open);
}

/* Pages that a closed reader had kept are released in batches, even while a newer reader is
 * open. */
static void release_is_incremental(void **state)
{
    (void)state;
    enum { PAGES = 3 * FREELIST_RELEASE_PAGES };
    struct freelist fl;
    struct readers open = {0};
    freelist_init(&fl);
    freelist_limit_set(&fl, 2 + PAGES);
    readers_add(&open, 5, 0);
    begin(&fl, &open, 5);
    for (uint64_t id = 2; id < 2 + PAGES; id++) {
        assert_int_equal(freelist_free(&fl, 6, id, 1), 0);
    }
    readers_add(&open, 6, 0); /* sees none of them */
    begin(&fl, &open, 6);
    assert_int_equal(fl.pending_count, PAGES);
    readers_remove(&open, 5);
    for (uint64_t i = 1; i <= 3; i++) {
        begin(&fl, &open, 6);
        assert_int_equal(fl.free.count, i * FREELIST_RELEASE_PAGES);
        freelist_check(&fl);
    }
    readers_remove(&open, 6);
    freelist_deinit(&fl);
    readers_deinit(&open);
}

static void invalid_frees_are_rejected(void **state)
{
    (void)state;
    struct freelist fl;
    freelist_init(&fl);
    freelist_limit_set(&fl, 10);
    freelist_add(&fl, 5);
    assert_int_equal(freelist_free(&fl, 2, 1, 1), ERR_CORRUPT);
    assert_int_equal(freelist_free(&fl, 2, 4, 2), ERR_CORRUPT); /* 5 is free */
    assert_int_equal(freelist_free(&fl, 2, 9, 2), ERR_CORRUPT);
    assert_int_equal(freelist_free(&fl, 2, UINT64_MAX, 1), ERR_CORRUPT);
    assert_int_equal(freelist_free(&fl, 2, 6, UINT64_MAX), ERR_CORRUPT);
    assert_int_equal(freelist_allocate(&fl, 1), 5);
    assert_int_equal(freelist_free(&fl, 2, 5, 1), ERR_CORRUPT); /* allocated by this tx */
    freelist_check(&fl);
    assert_int_equal(fl.pending_count, 0);
    freelist_deinit(&fl);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(random_txs_match_model),
        cmocka_unit_test(pages_unseen_by_readers_are_reused),
        cmocka_unit_test(old_reader_pins_only_its_pages),
        cmocka_unit_test(release_is_incremental),
        cmocka_unit_test(invalid_frees_are_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
