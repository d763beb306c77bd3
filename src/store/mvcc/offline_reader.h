/* SPDX-License-Identifier: Apache-2.0
 *
 * mvcc/offline_reader: the keys of a file that nobody serves, as they were at any revision that it has.
 *
 * Ownership   The tx outlives it; records are given back before it is closed.
 * Thread      one at a time; reads the disk.
 * Limits      An index of all keys in memory, as a member has it.
 * Failure     ERR_CORRUPT and others of reading.
 * See         test/unit/backup/db_builder_test.c
 */
#ifndef MVCC_OFFLINE_READER_H
#define MVCC_OFFLINE_READER_H

#include "bolt/bolt.h"
#include "wire/kv.h"

struct mvcc_offline_reader;

MUST_USE int mvcc_offline_open(struct bolt_tx *tx, struct mvcc_offline_reader **out);
void mvcc_offline_close(struct mvcc_offline_reader *p);
/* What was before it, nobody can tell: it has been compacted. */
int64_t mvcc_offline_compact_rev(const struct mvcc_offline_reader *p);

struct mvcc_offline_record {
    struct wire_kv kv; /* in the bytes */
    struct bolt_value bytes;
};

/* ERR_NOT_FOUND: it did not live then.  rev >= mvcc_offline_compact_rev. */
MUST_USE int mvcc_offline_get(const struct mvcc_offline_reader *p, struct slice key, int64_t rev,
                              struct mvcc_offline_record *out);
void mvcc_offline_release(struct mvcc_offline_record *r);
/* The keys with that prefix that lived then, in order, until each returns what is not 0, which is
 * returned. */
int mvcc_offline_scan(const struct mvcc_offline_reader *p, struct slice prefix, int64_t rev,
                      int (*on_key)(void *arg, struct slice key), void *arg);

#endif
