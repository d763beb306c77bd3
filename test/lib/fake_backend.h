/* SPDX-License-Identifier: Apache-2.0
 *
 * In-memory implementation of the part of backend/backend.h that mvcc and lease use.
 *
 * Records can be marked as uncached: reading one on the main thread returns ERR_COLD, but a view
 * can read it. Record references are counted so that tests can detect leaks.
 */
#ifndef TEST_FAKE_BACKEND_H
#define TEST_FAKE_BACKEND_H

#include "backend/backend.h"
#include "mvcc/mvcc.h"

enum { FAKE_META = 1, FAKE_LEASE = 2, FAKE_BUCKETS = 3 };

/* Creates an empty backend. */
struct backend *fake_backend_create(void);
/* Frees the backend with its records and rows. */
void fake_backend_destroy(struct backend *b);
/* Marks `percent` percent of the records with a main revision <= `main_max` as uncached. `seed`
 * selects them. */
void fake_backend_uncached_set(struct backend *b, unsigned percent, int64_t main_max,
                               uint64_t seed);
/* Sets how many revisions a leaf page spans (default 5), whether or not their records still
 * exist. */
void fake_backend_leaf_set(struct backend *b, int64_t revs);
/* Splits the history: records with a main revision <= `main_max` count as committed, later ones as
 * still in the write buffer. */
void fake_backend_view_set(struct backend *b, int64_t main_max);
/* Returns the number of records that have not been removed. */
size_t fake_backend_record_count(const struct backend *b);
/* Returns the number of unreleased record references. */
size_t fake_backend_refs(const struct backend *b);
/* Looks up a row in a bucket other than "key". Returns false if it does not exist. `out` is
 * borrowed. */
bool fake_backend_row(const struct backend *b, unsigned bucket, struct slice key,
                      struct slice *out);
/* Returns the number of rows in `bucket`. */
size_t fake_backend_row_count(const struct backend *b, unsigned bucket);
/* Returns row `i` of `bucket` in key order. The slices are borrowed. */
void fake_backend_row_at(const struct backend *b, unsigned bucket, size_t i, struct slice *key,
                         struct slice *value);

/* Iterator over the records in revision order. */
struct fake_source {
    const struct backend *b;
    size_t at;
    uint8_t key[BACKEND_TOMBSTONE_BYTES];
};
/* Initializes `f` and returns a source that reads through it. `f` must outlive the source. */
struct mvcc_source fake_source_of(struct fake_source *f, const struct backend *b);

#endif
