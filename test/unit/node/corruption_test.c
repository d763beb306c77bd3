/* SPDX-License-Identifier: Apache-2.0
 *
 * Random corruption of a member's database while peers lag and compact. No wrong byte may be
 * served, and members must not diverge.
 *
 *     corruption_test [corruptions [first seed]]        `make corruption` runs 5,000
 *
 * Each round corrupts one member in up to 8 places, reads all keys from it, lets it repair itself
 * or restarts it, and then compares all members with the record of writes. Each seed is a new
 * cluster of three or five members.
 */
#include "cluster.h"

#include <stdio.h>
#include <stdlib.h>

#include "core/components.h"
#include "integrity/divergence_check.h"
#include "base/bytes.h"
#include "base/prng.h"
#include "bolt/walk.h"

enum {
    KEYS = 120,
    LARGE_KEYS = 2, /* the first ones */
    LARGE_BYTES = 1500000,
    SECTOR = 512,
    EXTENTS_MAX = 2048,
    PER_ROUND_MAX = 8,
    PER_SEED = 250,
    REPAIR_MS = 2500,
};

enum kind { GARBAGE, ZEROED, STALE, BIT_FLIP, FAKE_BIT_FLIP, KINDS };

static struct {
    unsigned wanted, first_seed;
    unsigned corruptions, by_kind[KINDS], rounds, resyncs, reads, failed_reads;
} totals = {.wanted = 120, .first_seed = 1};

struct soak {
    struct cluster *c;
    struct prng p;
    struct test_node *victim;
    struct buf old_file; /* an earlier state of a database: the contents of stale sectors */
    struct extent {
        uint64_t offset, len;
    } extents[EXTENTS_MAX];
    size_t extent_count;
};

static bool chance(struct soak *s, unsigned percent)
{
    return prng_chance(&s->p, percent, 100) != 0;
}

/* ---- writes ---- */

static size_t value_len(struct soak *s, unsigned key)
{
    return 1 + prng_below(&s->p, key < LARGE_KEYS ? LARGE_BYTES : chance(s, 5) ? 60000 : 2000);
}

static void write_some(struct soak *s)
{
    for (uint64_t left = prng_below(&s->p, 12); left > 0; left--) {
        unsigned key = (unsigned)prng_below(&s->p, KEYS);
        if (chance(s, 30) && cluster_written(s->c, key, s->c->rev).len > 0) {
            cluster_swap(s->c, key, value_len(s, key));
        } else {
            cluster_write(s->c, key, chance(s, 15) ? 0 : value_len(s, key));
        }
    }
    if (chance(s, 25)) {
        cluster_compact(s->c);
    }
    sim_advance_ms(s->c->sim, prng_below(&s->p, 400));
}

/* ---- corruption ---- */

static int extent_add(void *arg, const struct bolt_frame *f)
{
    struct soak *s = arg;
    if (s->extent_count < EXTENTS_MAX) {
        s->extents[s->extent_count++] = (struct extent){f->id * CLUSTER_PAGE, f->len};
    }
    return 0;
}

/* The meta pages, and all pages of the newest state. */
static void extents_find(struct soak *s)
{
    struct backend_view *v = backend_view_acquire(core_backend(node_core(s->victim)));
    struct bolt_tx *tx = backend_view_tx(v);
    const struct walk walk = {.tx = tx, .on_extent = extent_add, .arg = s};
    s->extents[0] = (struct extent){0, 2 * CLUSTER_PAGE};
    s->extent_count = 1;
    assert_int_equal(walk_tree(&walk, bucket_root(&tx->root)), 0);
    backend_view_release(v);
}

/* Picks a random extent. Half of the time it takes the largest of 12, so that large values are hit
 * too. */
static struct extent extent_draw(struct soak *s)
{
    struct extent best = {0, 0};
    for (int i = chance(s, 50) ? 1 : 12; i > 0; i--) {
        struct extent e = s->extents[prng_below(&s->p, s->extent_count)];
        best = e.len > best.len ? e : best;
    }
    return best;
}

static void corrupt_bytes(struct soak *s, enum kind kind, uint64_t offset, uint8_t *bytes,
                          size_t len)
{
    for (size_t i = 0; i < len; i++) {
        if (kind == GARBAGE) {
            bytes[i] = (uint8_t)prng_next(&s->p);
        } else if (kind == ZEROED || kind == STALE) {
            bytes[i] =
                kind == STALE && offset + i < s->old_file.len ? s->old_file.data[offset + i] : 0;
        } else if (kind == FAKE_BIT_FLIP && i + 8 <= len && chance(s, 25)) {
            forge_keeping_crc(bytes + i);
        }
    }
    if (kind == BIT_FLIP || kind == FAKE_BIT_FLIP) {
        bytes[prng_below(&s->p, len)] ^= (uint8_t)(1 << prng_below(&s->p, 8));
    }
}

/* Returns false, and counts nothing, if the file is unchanged. */
static bool corrupt_one(struct soak *s, enum kind kind, const struct buf *file)
{
    struct extent e = extent_draw(s);
    uint64_t offset = e.offset + SECTOR * prng_below(&s->p, e.len / SECTOR);
    /* A forged checksum stays inside one extent; the others may run on into the next. */
    uint64_t end = kind == FAKE_BIT_FLIP ? e.offset + e.len : file->len;
    size_t len = (size_t)u64_min((uint64_t)SECTOR << prng_below(&s->p, 8), end - offset);
    struct buf bytes = BUF_INIT;
    buf_append(&bytes, file->data + offset, len);
    corrupt_bytes(s, kind, offset, bytes.data, len);
    bool is_changed = memcmp(bytes.data, file->data + offset, len) != 0;
    if (is_changed) {
        node_file_write(s->victim, CLUSTER_DB, offset, buf_slice(&bytes));
        totals.corruptions++;
        totals.by_kind[kind]++;
    }
    buf_deinit(&bytes);
    return is_changed;
}

static void corrupt(struct soak *s)
{
    struct buf file = BUF_INIT;
    extents_find(s);
    node_file_read(s->victim, CLUSTER_DB, &file);
    for (uint64_t left = 1 + prng_below(&s->p, PER_ROUND_MAX);
         left > 0 && totals.corruptions < totals.wanted; left--) {
        enum kind kind = (enum kind)prng_below(&s->p, KINDS);
        for (int tries = 0; tries < 50 && !corrupt_one(s, kind, &file); tries++) {
        }
    }
    buf_deinit(&file);
    if (chance(s, 80)) {
        node_evict(s->victim);
    }
}

/* ---- a round ---- */

/* A member with a blocked WAL thread lags, but still responds to requests for records. */
static void lag_some(struct soak *s, size_t max)
{
    struct cluster *c = s->c;
    for (size_t i = 0; i < max; i++) {
        struct test_node *n = cluster_follower(c, prng_below(&s->p, c->count - 1));
        if (n != s->victim && chance(s, 70)) {
            sim_worker_hold(sim_host_env(n->host), ENV_THREAD_WAL, true);
        }
        write_some(s);
    }
}

static void release_all(struct cluster *c)
{
    for (const struct test_node *n = c->nodes; n < c->nodes + c->count; n++) {
        sim_worker_hold(sim_host_env(n->host), ENV_THREAD_WAL, false);
    }
}

static void read_all(struct soak *s, struct test_node *n, bool must_succeed)
{
    for (unsigned key = 0; key < KEYS; key++) {
        bool is_read = test_node_read(s->c, n, key);
        assert_true(is_read || !must_succeed);
        totals.reads++;
        totals.failed_reads += !is_read;
    }
}

static bool is_intact(struct test_node *n)
{
    if (node_serves(n)) {
        node_scrub(n);
    }
    return node_serves(n) &&
           !bolt_corruption_is_on_disk(backend_corruption(core_backend(node_core(n))));
}

/* Restarts the victim if it has not repaired itself. A start with an index file may not read the
 * corrupt page. */
static void recover(struct soak *s)
{
    struct test_node *n = s->victim;
    for (int tries = 0; !is_intact(n); tries++) {
        assert_true(tries < 5);
        sim_advance_ms(s->c->sim, REPAIR_MS);
        if (!is_intact(n)) {
            test_node_stop(s->c, n);
            test_node_start(s->c, n);
            sim_advance_ms(s->c->sim, REPAIR_MS);
        }
    }
}

static void expect_equal_members(struct soak *s)
{
    cluster_settle(s->c);
    for (struct test_node *n = s->c->nodes; n < s->c->nodes + s->c->count; n++) {
        assert_false(core_is_diverged(node_core(n)) ||
                     node_parts(n->member)->divergence->is_disputed);
    }
    read_all(s, s->victim, true);
}

static void round_run(struct soak *s)
{
    struct cluster *c = s->c;
    bool writes_meanwhile = chance(s, 50); /* the victim then counts against the quorum */
    s->victim = writes_meanwhile ? cluster_follower(c, prng_below(&s->p, c->count - 1))
                                 : &c->nodes[prng_below(&s->p, c->count)];
    if (s->old_file.len == 0 || chance(s, 20)) {
        node_file_read(s->victim, CLUSTER_DB, &s->old_file);
    }
    write_some(s);
    lag_some(s, c->count / 2 - writes_meanwhile);
    corrupt(s);
    if (writes_meanwhile) {
        sim_host_pause(s->victim->host, chance(s, 60));
        write_some(s);
        sim_host_pause(s->victim->host, false);
    }
    read_all(s, s->victim, false);
    sim_advance_ms(c->sim, 1200); /* it requests records from the lagging peers */
    read_all(s, s->victim, false);
    release_all(c);
    if (chance(s, 15)) {
        test_node_stop(c, s->victim);
        test_node_start(c, s->victim);
        sim_advance_ms(c->sim, REPAIR_MS);
        read_all(s, s->victim, false);
    }
    recover(s);
    expect_equal_members(s);
    totals.rounds++;
}

static void seed_run(unsigned seed)
{
    struct soak *s = mem_zalloc(sizeof(*s));
    struct cluster *c = s->c = cluster_create(seed % 4 == 0 ? 5 : 3, seed);
    prng_init(&s->p, seed);
    for (struct test_node *n = c->nodes; n < c->nodes + c->count; n++) {
        n->config.driver.snapshot_count = 60;
        n->config.driver.snapshot_catchup = 40;
        n->config.driver.index_bytes_min = seed % 3 == 0 ? 4096 : 0;
    }
    cluster_start(c);
    for (unsigned key = 0; key < KEYS; key++) {
        cluster_write(c, key, key == 0 ? LARGE_BYTES : value_len(s, key));
    }
    cluster_settle(c);
    uint64_t end = u64_min(totals.corruptions + PER_SEED, totals.wanted);
    while (totals.corruptions < end) {
        round_run(s);
    }
    /* A start rebuilds the index from the records, which reveals lost or resurrected keys. */
    for (struct test_node *n = c->nodes; n < c->nodes + c->count; n++) {
        test_node_stop(c, n);
        test_node_start(c, n);
        cluster_settle(c);
        read_all(s, n, true);
        totals.resyncs += n->resyncs;
    }
    cluster_destroy(c);
    buf_deinit(&s->old_file);
    mem_free(s);
}

static void no_wrong_byte_and_no_divergence(void **state)
{
    (void)state;
    for (unsigned seed = totals.first_seed; totals.corruptions < totals.wanted; seed++) {
        print_message("seed %u\n", seed);
        seed_run(seed);
    }
    const unsigned *k = totals.by_kind;
    print_message(
        "%u corruptions (%u garbage, %u zeroed, %u stale, %u bit flips, %u fake bit flips) in %u "
        "rounds; "
        "%u whole-database resyncs; %u reads, %u of them failed; no wrong byte, no divergence\n",
        totals.corruptions, k[GARBAGE], k[ZEROED], k[STALE], k[BIT_FLIP], k[FAKE_BIT_FLIP],
        totals.rounds, totals.resyncs, totals.reads, totals.failed_reads);
    assert_true(totals.failed_reads > 0 && totals.resyncs > 0);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(no_wrong_byte_and_no_divergence)};
    totals.wanted = argc > 1 ? (unsigned)strtoul(argv[1], NULL, 10) : totals.wanted;
    totals.first_seed = argc > 2 ? (unsigned)strtoul(argv[2], NULL, 10) : totals.first_seed;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
