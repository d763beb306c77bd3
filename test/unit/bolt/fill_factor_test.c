/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests the page fill factor of a packed bucket under the workload of etcd's "key" bucket: records
 * are appended in order, and a trailing compaction removes a random majority of them.
 */
#include "fixture.h"

enum { COMMITS = 150, PER_COMMIT = 40, KEPT_ONE_IN = 4, COMPACTION_LAG = 40 };

struct churn {
    struct bolt_db *db;
    struct prng rng;
    uint32_t len_min;
    uint32_t len_max;
    uint32_t lens[COMMITS * PER_COMMIT];
    uint64_t bytes; /* size of all live records, including element headers */
};

static struct slice key_of(unsigned i, char out[18])
{
    return slice_make(out, (size_t)snprintf(out, 18, "%016u_", i));
}

static uint64_t cost(uint32_t len)
{
    return 16 + 17 + len;
}

/* Half of the records in the lower eighth of the range. */
static uint32_t random_len(struct churn *c)
{
    uint32_t range = c->len_max - c->len_min + 1;
    range = prng_chance(&c->rng, 1, 2) ? range / 8 + 1 : range;
    return c->len_min + (uint32_t)prng_below(&c->rng, range);
}

static void commit(struct churn *c, unsigned number)
{
    static const uint8_t zeros[64 << 10];
    char key[18];
    struct bolt_tx *tx = fixture_begin(c->db, true);
    struct bolt_bucket *b = fixture_bucket(tx, "key", true);
    bolt_bucket_pack(b);
    for (unsigned i = number * PER_COMMIT; i < (number + 1) * PER_COMMIT; i++) {
        c->lens[i] = random_len(c);
        c->bytes += cost(c->lens[i]);
        assert_int_equal(bolt_bucket_put(b, key_of(i, key), slice_make(zeros, c->lens[i])), 0);
    }
    for (unsigned k = 0; number >= COMPACTION_LAG && k < PER_COMMIT; k++) {
        unsigned i = (number - COMPACTION_LAG) * PER_COMMIT + k;
        if (!prng_chance(&c->rng, 1, KEPT_ONE_IN)) {
            c->bytes -= cost(c->lens[i]);
            assert_int_equal(bolt_bucket_delete_key(b, key_of(i, key)), 0);
        }
    }
    assert_int_equal(bolt_tx_commit(tx), 0);
}

/* Returns the size of the used pages as a percentage of the size of the records. */
static unsigned churn(uint32_t len_min, uint32_t len_max)
{
    struct sim_disk *d = sim_disk_create();
    struct churn *c = calloc(1, sizeof(*c));
    struct bolt_stats n;
    prng_init(&c->rng, 7);
    c->len_min = len_min;
    c->len_max = len_max;
    c->db = fixture_db(d, 0);
    for (unsigned i = 0; i < COMMITS; i++) {
        commit(c, i);
    }
    fixture_check_clean(c->db);
    /* releases the pages freed by the last commit */
    struct bolt_tx *tx = fixture_begin(c->db, true);
    assert_int_equal(bolt_tx_commit(tx), 0);
    bolt_db_stats(c->db, &n);
    unsigned percent = (unsigned)(n.in_use_bytes * 100 / c->bytes);
    bolt_db_close(c->db);
    free(c);
    sim_disk_destroy(d);
    return percent;
}

static void pages_are_full(void **state)
{
    (void)state;
    static const struct {
        uint32_t min, max;
        unsigned percent_max;
    } rows[] = {
        {300, 300, 115}, {700, 700, 115}, {200, 8000, 115}, {5000, 5000, 120}, {200, 60000, 115}};
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        unsigned percent = churn(rows[i].min, rows[i].max);
        print_message("%u to %u bytes: pages take %u %% of the records\n", rows[i].min, rows[i].max,
                      percent);
        assert_in_range(percent, 100, rows[i].percent_max);
    }
}

/* ---- comparison with etcd ---- */

enum { RECORDS = 240, LEN_MAX = 49200 };

struct workload {
    unsigned per_commit;
    unsigned removed_percent; /* by one compaction at the end */
};

static struct bolt_bucket *records_of(struct bolt_tx *tx, bool is_packed)
{
    struct bolt_bucket *b = fixture_bucket(tx, "key", true);
    if (is_packed) {
        bolt_bucket_pack(b);
    }
    return b;
}

static uint64_t pages_after(const struct workload *w, uint32_t len, bool is_packed)
{
    static const uint8_t zeros[LEN_MAX];
    struct sim_disk *d = sim_disk_create();
    struct bolt_db *db = fixture_db(d, 0);
    struct bolt_tx *tx = fixture_begin(db, true);
    struct bolt_stats n;
    struct prng rng;
    char key[18];
    for (unsigned i = 1; i <= RECORDS; i++) {
        assert_int_equal(
            bolt_bucket_put(records_of(tx, is_packed), key_of(i, key), slice_make(zeros, len)), 0);
        if (i % w->per_commit == 0) {
            assert_int_equal(bolt_tx_commit(tx), 0);
            tx = fixture_begin(db, true);
        }
    }
    prng_init(&rng, 7);
    for (unsigned i = 1; i <= RECORDS; i++) {
        if (prng_chance(&rng, w->removed_percent, 100)) {
            assert_int_equal(bolt_bucket_delete_key(records_of(tx, is_packed), key_of(i, key)), 0);
        }
    }
    assert_int_equal(bolt_tx_commit(tx), 0);
    bolt_db_stats(db, &n);
    bolt_db_close(db);
    sim_disk_destroy(d);
    return n.hwm - n.free_pages - n.pending_pages;
}

static void expect_as_small_as_in_etcd(uint32_t len)
{
    static const struct workload workloads[] = {{1, 0}, {40, 0}, {40, 20}, {40, 70}};
    for (size_t i = 0; i < ARRAY_LEN(workloads); i++) {
        uint64_t ours = pages_after(&workloads[i], len, true);
        uint64_t etcd = pages_after(&workloads[i], len, false);
        if (ours * 100 > etcd * 105) {
            fail_msg("records of %u bytes, workload %zu: %u pages, but %u in etcd", len, i,
                     (unsigned)ours, (unsigned)etcd);
        }
    }
}

/* From 1.2 KB per record, a bucket that is not packed has the same leaves as in etcd: two records
 * after appends, and up to four after merges. */
static void no_size_needs_more_space_than_in_etcd(void **state)
{
    (void)state;
    /* Alone, these leave almost a page or half a page empty. */
    static const uint32_t worst[] = {2000,  4100,  6100,  8300,  10000,  12300,
                                     14200, 16400, 22400, 38800, LEN_MAX};
    for (size_t i = 0; i < ARRAY_LEN(worst); i++) {
        expect_as_small_as_in_etcd(worst[i]);
    }
    for (uint32_t len = 1200; len <= 12000; len += len / 8) {
        expect_as_small_as_in_etcd(len);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(pages_are_full),
                                       cmocka_unit_test(no_size_needs_more_space_than_in_etcd)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
