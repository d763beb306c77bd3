/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of watches against the naive model. Every watcher must receive exactly the changes to its
 * keys, in order and in whole revisions, despite backpressure, compactions, uncached pages and
 * restarts.
 */
#include "store_model.h"

#include "mvcc/watch_internal.h"
#include "wire/watch.h"

enum { STREAMS = 4, WATCHERS = 24, STEPS = 1500, ITERATIONS_MAX = 10000 };

struct test_stream {
    struct watch_stream s;
    bool is_full;
};

struct test_watcher {
    struct watcher w;
    struct world *world;
    int from, to; /* key range in the model */
    int64_t start;
    size_t at; /* index of the next model change to check */
    int64_t last_rev;
    int64_t compacted; /* reported compact revision, or 0 */
    bool is_registered;
};

struct test_hub {
    struct world world;
    struct test_stream streams[STREAMS];
    struct test_watcher watchers[WATCHERS];
    struct watch_job *job; /* has run, but is not yet completed */
    size_t delivered;
    size_t largest_delivery; /* in events */
    size_t unsynced_seen;
    size_t prevs;
    size_t compacted;
    struct arena arena;
};

static struct test_hub *t;

static bool is_wanted(const struct test_watcher *w, const struct change *c)
{
    return c->main >= w->start && c->key >= w->from && c->key < w->to &&
           (c->is_delete ? !w->w.no_delete : !w->w.no_put);
}

static const struct change *next_of(struct test_watcher *w)
{
    for (; w->at < t->world.changes_len; w->at++) {
        if (is_wanted(w, &t->world.changes[w->at])) {
            return &t->world.changes[w->at];
        }
    }
    return NULL;
}

static void expect_prev(const struct test_watcher *w, const struct change *c,
                        const struct wire_event *e)
{
    const struct change *old = model_at(&t->world, c->key, c->main - 1);
    if (!w->w.wants_prev || old == NULL) {
        assert_false(e->has_prev_kv);
        return;
    }
    assert_true(e->has_prev_kv || c->main - 1 < t->world.compacted);
    if (e->has_prev_kv) {
        assert_true(kv_equals_change(&e->prev_kv, old));
        t->prevs++;
    }
}

static void expect_event(struct test_watcher *w, const struct wire_event *e)
{
    const struct change *c = next_of(w);
    assert_non_null(c);
    assert_true(e->has_kv);
    assert_int_equal(e->type, c->is_delete ? WIRE_EVENT_DELETE : WIRE_EVENT_PUT);
    if (c->is_delete) {
        assert_true(slice_equal(e->kv.key, world_key(c->key)));
        assert_int_equal(e->kv.mod_revision, c->main);
        assert_int_equal(e->kv.version, 0);
    } else {
        assert_true(kv_equals_change(&e->kv, c));
    }
    expect_prev(w, c, e);
    w->at++;
}

static bool on_deliver(struct watcher *base, const struct watch_delivery *d)
{
    struct test_watcher *w = container_of(base, struct test_watcher, w);
    if (container_of(base->stream, struct test_stream, s)->is_full) {
        return false;
    }
    struct buf all = BUF_INIT;
    for (size_t i = 0; i < d->count; i++) {
        buf_append_slice(&all, rcbuf_slice(d->events[i]));
    }
    assert_int_equal(all.len, d->bytes);
    struct wire_watch_resp r;
    arena_reset(&t->arena);
    assert_int_equal(wire_watch_resp_decode(buf_slice(&all), &t->arena, &r), 0);
    assert_true(r.event_count == d->event_count && d->count > 0);
    assert_true(w->compacted == 0 && r.events[0].kv.mod_revision > w->last_rev);
    for (size_t i = 0; i < r.event_count; i++) {
        expect_event(w, &r.events[i]);
        w->last_rev = r.events[i].kv.mod_revision;
    }
    /* A revision is never split across deliveries. */
    const struct change *c = next_of(w);
    assert_true(c == NULL || c->main > w->last_rev);
    assert_true(d->header_rev >= w->last_rev && d->header_rev <= t->world.rev);
    assert_true(c == NULL || c->main > d->header_rev); /* I5 */
    t->delivered += d->event_count;
    t->largest_delivery =
        d->event_count > t->largest_delivery ? d->event_count : t->largest_delivery;
    buf_deinit(&all);
    return true;
}

static void on_canceled(struct watcher *base, int64_t resume_rev, int cause)
{
    struct test_watcher *w = container_of(base, struct test_watcher, w);
    if (t->world.store->opts.request_memory_max == UINT64_MAX) {
        assert_int_equal(cause, ERR_RPC_COMPACTED);
        assert_int_equal(resume_rev, t->world.compacted);
    } else {
        assert_int_equal(cause, ERR_RPC_EVENTS_NEED_MEMORY);
        assert_int_equal(resume_rev, next_of(w)->main + 1);
    }
    w->compacted = resume_rev;
    t->compacted++;
}

static const struct watch_stream_ops ops = {on_deliver, on_canceled};

static void setup(struct test_hub *th, uint64_t seed)
{
    t = th;
    memset(th, 0, sizeof(*th));
    world_init(&th->world, seed);
    arena_init(&th->arena, 0);
    th->world.hub = watchable_create();
    watchable_attach(th->world.hub, th->world.store);
    for (int i = 0; i < STREAMS; i++) {
        watch_stream_init(&th->streams[i].s, &ops);
    }
}

static void watcher_close(struct test_watcher *w)
{
    watcher_remove(t->world.hub, &w->w);
    w->is_registered = false;
}

static void teardown(void)
{
    for (int i = 0; i < WATCHERS; i++) {
        if (t->watchers[i].is_registered) {
            watcher_close(&t->watchers[i]);
        }
    }
    watchable_check(t->world.hub);
    watchable_destroy(t->world.hub);
    world_deinit(&t->world);
    arena_deinit(&t->arena);
}

static void watcher_open(struct test_watcher *w, struct test_stream *s, int from, int to,
                         int64_t start)
{
    const struct watcher as = w->w;
    *w = (struct test_watcher){.from = from, .to = to, .is_registered = true};
    w->w.wants_prev = as.wants_prev;
    w->w.no_put = as.no_put;
    w->w.no_delete = as.no_delete;
    w->w.accepts_blocks = as.accepts_blocks;
    w->start = start == 0 ? t->world.rev + 1 : start;
    struct slice key = world_key(from);
    struct slice end = to == from + 1     ? SLICE_NULL
                       : to == WORLD_KEYS ? SLICE_LIT("\0")
                                          : world_key(to);
    watcher_add(t->world.hub, &s->s, &w->w, key, end, start);
}

static void job_end(void)
{
    if (t->job != NULL) {
        watchable_job_done(t->world.hub, t->job);
        t->job = NULL;
    }
}

static void run_iteration(void)
{
    watchable_flush(t->world.hub);
    int err = watchable_catch_up(t->world.hub);
    assert_true(err == 0 || err == ERR_AGAIN);
    struct watch_job *j = watchable_start_job(t->world.hub);
    if (j != NULL) {
        watch_job_run(j);
        t->job = j;
    }
    t->unsynced_seen += watchable_unsynced_count(t->world.hub);
}

static void drain(void)
{
    for (int i = 0; i < STREAMS; i++) {
        t->streams[i].is_full = false;
        watch_stream_unblock(t->world.hub, &t->streams[i].s);
    }
    /* large revisions are read from the file */
    fake_backend_view_set(t->world.backend, t->world.rev);
    for (int i = 0; i < ITERATIONS_MAX && (i == 0 || watchable_unsynced_count(t->world.hub) > 0);
         i++) {
        run_iteration();
        job_end();
    }
    assert_int_equal(watchable_unsynced_count(t->world.hub), 0);
    for (int i = 0; i < WATCHERS; i++) {
        struct test_watcher *w = &t->watchers[i];
        if (w->is_registered && w->compacted == 0) {
            assert_null(next_of(w));
        }
    }
}

/* ---- random ---- */

static uint64_t pick(uint64_t below)
{
    return prng_below(&t->world.prng, below);
}

static void random_watcher(void)
{
    struct test_watcher *w = &t->watchers[pick(WATCHERS)];
    if (w->is_registered) {
        if (pick(4) == 0) {
            watcher_close(w);
        }
        return;
    }
    int from = (int)pick(WORLD_KEYS);
    int to = pick(2) == 0 ? from + 1 : from + 1 + (int)pick((uint64_t)(WORLD_KEYS - from));
    w->w.wants_prev = pick(2) == 0;
    w->w.no_put = pick(8) == 0;
    w->w.no_delete = pick(8) == 0;
    w->w.accepts_blocks = pick(2) == 0;
    int64_t start = pick(3) == 0 ? 0 : 1 + (int64_t)pick((uint64_t)t->world.rev + 20);
    watcher_open(w, &t->streams[pick(STREAMS)], from, to, start);
}

static void random_stream(void)
{
    struct test_stream *s = &t->streams[pick(STREAMS)];
    s->is_full = !s->is_full;
    if (!s->is_full) {
        watch_stream_unblock(t->world.hub, &s->s);
    }
}

/* Adds, removes and serves watchers while a write is partially applied. */
static void on_write_step(struct world *w)
{
    assert_ptr_equal(w, &t->world);
    switch (pick(4)) {
    case 0: random_watcher(); break;
    case 1: random_stream(); break;
    case 2: job_end(); break;
    default: run_iteration(); break;
    }
}

static void random_file(void)
{
    int64_t to = t->world.rev - (int64_t)pick(10);
    fake_backend_view_set(t->world.backend, to);
    fake_backend_uncached_set(t->world.backend, (unsigned)pick(100), to, pick(1000));
}

static void random_step(void)
{
    uint64_t r = pick(100);
    if (r < 50) {
        world_random_step(&t->world);
    } else if (r < 60) {
        random_watcher();
    } else if (r < 66) {
        random_stream();
    } else if (r < 70) {
        run_iteration();
        random_file();
    } else if (r < 71 && t->world.rev > t->world.compacted + 60) {
        job_end();
        world_compact(&t->world, t->world.rev - 20 - (int64_t)pick(40));
    } else if (r < 72) {
        watchable_check(t->world.hub);
    } else if (r < 85) {
        job_end();
    } else {
        run_iteration();
    }
}

static void test_random_matches_model(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct test_hub th;
        setup(&th, seed);
        th.world.on_write_step = on_write_step;
        th.world.hub->blocks_min_events = 1 + pick(3);
        th.world.hub->prev_bytes_max = pick(2) == 0 ? 100 : WATCH_PREV_BYTES;
        if (seed % 2 == 0) { /* low limits, which are usually exceeded */
            th.world.hub->visits_max = 1 + pick(40);
            th.world.hub->active_max = 1 + pick(8);
        }
        for (int i = 0; i < STEPS; i++) {
            random_step();
            if (i % 500 == 499) {
                drain();
            }
            if (i % 700 == 699) {
                /* Replace the store, as installing a snapshot does. */
                world_restart(&th.world);
                watchable_attach(th.world.hub, th.world.store);
            }
        }
        job_end();
        drain();
        assert_true(th.delivered > 0 && th.unsynced_seen > 0 && th.prevs > 0);
        assert_true(th.world.partial_writes > 0);
        teardown();
    }
}

/* ---- scenarios ---- */

static void put(const char *key, const char *value)
{
    struct wire_put_req req = {.key = slice_cstr(key), .value = slice_cstr(value)};
    int64_t sub = 0;
    int k = 0;
    while (!slice_equal_cstr(world_key(k), key)) {
        k++;
    }
    assert_int_equal(world_put(&t->world, &req), 0);
    model_add(&t->world, ++t->world.rev, &sub, k, false, value, 0);
}

static void test_synced_watchers(void **state)
{
    (void)state;
    struct test_hub th;
    setup(&th, 1);
    watcher_open(&th.watchers[0], &th.streams[0], 0, 1, 0);
    watcher_open(&th.watchers[1], &th.streams[0], 0, WORLD_KEYS, th.world.rev + 2);
    assert_true(watcher_is_synced(th.world.hub, &th.watchers[0].w));
    assert_false(watcher_is_synced(th.world.hub, &th.watchers[1].w));
    put("k00", "a");
    run_iteration();
    assert_int_equal(th.delivered, 1);
    put("k00", "b");
    put("k04", "c");
    run_iteration();
    assert_int_equal(th.delivered, 1 + 1 + 2);
    assert_true(watcher_is_synced(th.world.hub, &th.watchers[1].w));
    assert_int_equal(watchable_rev(th.world.hub), th.world.rev);
    drain();
    teardown();
}

static void test_slow_watcher_catches_up(void **state)
{
    (void)state;
    struct test_hub th;
    setup(&th, 1);
    th.watchers[0].w.wants_prev = true;
    watcher_open(&th.watchers[0], &th.streams[0], 0, WORLD_KEYS, 0);
    th.streams[0].is_full = true;
    for (int i = 0; i < 2500; i++) {
        put("k00", i % 2 == 0 ? "x" : "y");
        if (i % 100 == 0) {
            run_iteration();
        }
    }
    run_iteration();
    assert_int_equal(th.delivered, 0);
    assert_int_equal(watchable_unsynced_count(th.world.hub), 1);
    /* Most events are in the file and uncached, so they are read in several chunks. */
    fake_backend_view_set(th.world.backend, 2400);
    fake_backend_uncached_set(th.world.backend, 100, 2400, 0);
    drain();
    assert_int_equal(th.delivered, 2500);
    assert_int_equal(th.prevs, 2499);
    teardown();
}

static void test_previous_values_limit_a_chunk(void **state)
{
    (void)state;
    struct test_hub th;
    setup(&th, 1);
    th.world.hub->prev_bytes_max = 100; /* a record has more than 10 bytes */
    for (int i = 0; i < 200; i++) {
        put("k00", i % 2 == 0 ? "x" : "y");
    }
    th.watchers[0].w.wants_prev = true;
    watcher_open(&th.watchers[0], &th.streams[0], 0, WORLD_KEYS, 1);
    drain();
    assert_int_equal(th.prevs, 199);
    assert_in_range(th.largest_delivery, 2, 11);
    teardown();
}

/* One delete, whose previous values fit in memory only for half of the keys. */
static void test_previous_values_of_one_revision_are_bounded(void **state)
{
    (void)state;
    enum { PARTS = 4, PART_KEYS = WORLD_KEYS / PARTS };
    struct test_hub th;
    setup(&th, 1);
    th.world.hub->prev_bytes_max = 100;
    th.world.store->opts.request_memory_max = 1000;
    for (int k = 0; k < WORLD_KEYS; k++) {
        put((const char *)world_key(k).data, "a value of more than thirty bytes");
    }
    for (int i = 0; i <= PARTS; i++) {
        th.watchers[i].w.wants_prev = true;
        watcher_open(&th.watchers[i], &th.streams[0], i % PARTS * PART_KEYS,
                     i == PARTS ? WORLD_KEYS : (i + 1) * PART_KEYS, 0);
    }
    watcher_open(&th.watchers[PARTS + 1], &th.streams[0], 0, WORLD_KEYS, 0);
    put("k00", "x");
    assert_int_equal(
        world_delete(&th.world, &(struct wire_delete_req){SLICE_LIT("k"), SLICE_LIT("l")}), 0);
    int64_t rev = ++th.world.rev, sub = 0;
    for (int k = 0; k < WORLD_KEYS; k++) {
        model_add(&th.world, rev, &sub, k, true, "", 0);
    }
    drain();
    assert_int_equal(th.compacted, 1);
    assert_int_equal(th.watchers[PARTS].last_rev, rev - 1);
    assert_int_equal(th.watchers[PARTS].compacted, rev + 1);
    assert_int_equal(th.prevs, 2 + WORLD_KEYS);
    teardown();
}

static void test_compacted_watcher_is_canceled(void **state)
{
    (void)state;
    struct test_hub th;
    setup(&th, 1);
    for (int i = 0; i < 10; i++) {
        put("k00", "x");
    }
    world_compact(&th.world, 6);
    watcher_open(&th.watchers[0], &th.streams[0], 0, 1, 5);
    watcher_open(&th.watchers[1], &th.streams[0], 0, 1, 6);
    run_iteration();
    assert_int_equal(th.compacted, 1);
    assert_int_equal(th.watchers[0].compacted, 6);
    drain();
    assert_int_equal(th.delivered, 6);
    assert_int_equal(watchable_watcher_count(th.world.hub), 1);
    teardown();
}

/* A flush visits a bounded number of watchers, however many match. Each still receives its events
 * exactly once. */
static void test_flush_work_is_bounded(void **state)
{
    (void)state;
    enum { WATCHER_COUNT = 20000, VISITS = 500 };
    struct test_hub th;
    setup(&th, 1);
    struct test_watcher *many = mem_alloc_array(WATCHER_COUNT, sizeof(*many));
    memset(many, 0, WATCHER_COUNT * sizeof(*many));
    th.world.hub->visits_max = VISITS;
    for (int i = 0; i < WATCHER_COUNT; i++) {
        watcher_open(&many[i], &th.streams[0], 0, 1, 0);
    }
    watcher_open(&th.watchers[0], &th.streams[1], 0, 1, 0);
    put("k00", "a");
    run_iteration();
    assert_true(th.world.hub->visits <= VISITS + 2);
    assert_true(watchable_unsynced_count(th.world.hub) >= WATCHER_COUNT + 1 - th.delivered);
    for (int i = 0; i < 3; i++) {
        run_iteration(); /* a stream with few watchers is served early */
    }
    assert_int_equal(th.watchers[0].last_rev, th.world.rev);
    assert_true(th.delivered < WATCHER_COUNT / 2);
    put("k00", "b");
    for (int i = 0; i < ITERATIONS_MAX && watchable_unsynced_count(th.world.hub) > 0; i++) {
        run_iteration();
        job_end();
        assert_true(th.world.hub->visits <= VISITS + 2);
    }
    assert_int_equal(th.delivered, 2 * (WATCHER_COUNT + 1));
    for (int i = 0; i < WATCHER_COUNT; i++) {
        watcher_close(&many[i]);
    }
    mem_free(many);
    teardown();
}

/* A client that has many watchers and reads nothing does not make writes more expensive. */
static void test_unsynced_watchers_do_not_slow_writes(void **state)
{
    (void)state;
    struct test_hub th;
    setup(&th, 1);
    th.streams[0].is_full = true;
    for (int i = 1; i < WATCHERS; i++) {
        watcher_open(&th.watchers[i], &th.streams[0], 0, 1 + i % WORLD_KEYS, 0);
    }
    put("k00", "a");
    run_iteration();
    assert_int_equal(watchable_unsynced_count(th.world.hub), WATCHERS - 1);
    watcher_open(&th.watchers[0], &th.streams[1], 0, 1, 0);
    put("k00", "b");
    watchable_flush(th.world.hub);
    assert_int_equal(th.world.hub->visits, 1);
    assert_int_equal(th.delivered, 1);
    drain();
    teardown();
}

/* A slightly lagging watcher does not wait for watchers that start at the first revision. */
static void test_short_catch_up_is_not_starved(void **state)
{
    (void)state;
    struct test_hub th;
    setup(&th, 1);
    for (int i = 0; i < 20 * WATCH_RESPONSE_REVS; i++) {
        put("k00", i % 2 == 0 ? "x" : "y");
    }
    watcher_open(&th.watchers[0], &th.streams[0], 0, 1, th.world.rev - 1);
    int next = 1;
    for (int i = 0; i < 4 && th.watchers[0].last_rev == 0; i++) {
        /* new ones keep arriving */
        watcher_open(&th.watchers[next++], &th.streams[1], 0, 1, 1);
        run_iteration();
        job_end();
    }
    assert_int_equal(th.watchers[0].last_rev, th.world.rev);
    assert_true(th.watchers[1].last_rev < th.world.rev);
    drain();
    teardown();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_synced_watchers),
        cmocka_unit_test(test_slow_watcher_catches_up),
        cmocka_unit_test(test_previous_values_limit_a_chunk),
        cmocka_unit_test(test_previous_values_of_one_revision_are_bounded),
        cmocka_unit_test(test_compacted_watcher_is_canceled),
        cmocka_unit_test(test_flush_work_is_bounded),
        cmocka_unit_test(test_unsynced_watchers_do_not_slow_writes),
        cmocka_unit_test(test_short_catch_up_is_not_starved),
        cmocka_unit_test(test_random_matches_model),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
