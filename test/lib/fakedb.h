/* SPDX-License-Identifier: Apache-2.0
 *
 * Fake of the backend and bolt functions that the schema, membership and auth modules call, built
 * on sorted in-memory arrays. Unit tests link it in place of those libraries.
 */
#ifndef TEST_FAKEDB_H
#define TEST_FAKEDB_H

#include "backend/backend.h"

struct fakedb;

/* Creates a database with the first `count` buckets of `names`. The array maps bucket numbers to
 * names and must outlive the database. */
struct fakedb *fakedb_create(const char *const *names, size_t count);
/* Frees the database. */
void fakedb_destroy(struct fakedb *db);
/* Returns the database as a bolt transaction. Writes through any of the three handles take effect
 * immediately. */
struct bolt_tx *fakedb_tx(struct fakedb *db);
/* Returns the database as a backend. */
struct backend *fakedb_backend(struct fakedb *db);
/* Returns the database as a backend batch. */
struct backend_batch *fakedb_batch(struct fakedb *db);
/* Returns the value of `key` (borrowed). Its `data` is NULL if the key does not exist. */
struct slice fakedb_get(struct fakedb *db, const char *bucket, struct slice key);
/* Stores a copy of the pair, creating the bucket if necessary. */
void fakedb_put(struct fakedb *db, const char *bucket, struct slice key, struct slice value);
/* Returns the number of keys in `bucket`, or 0 if it does not exist. */
size_t fakedb_count(struct fakedb *db, const char *bucket);

#endif
