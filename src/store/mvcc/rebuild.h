/* SPDX-License-Identifier: Apache-2.0
 *
 * mvcc/rebuild: records of a file, in order, into an index (storage-formats 6.3).
 *
 * Problem     Records lie in the order of their writing, so each key is somewhere else in the index: a
 *             start that takes one after the other waits for memory most of its time.
 * Design      A few of them wait, with a copy of their names, and are looked up together (mvcc/prefetch).
 * Thread      one at a time.
 * See         mvcc/store.c, mvcc/db_read.c; test/unit/mvcc/store_test.c, test/fuzz/mvcc_restore_fuzz.c
 */
#ifndef MVCC_REBUILD_H
#define MVCC_REBUILD_H

#include "mvcc/keyindex.h"
#include "mvcc/mvcc.h"

struct rebuild_record {
    struct keystate state;
    int64_t lease;
    size_t key_len;
    bool is_tombstone;
};

struct rebuild {
    struct keyindex *index; /* borrowed */
    int64_t last_main;      /* of the last record, or what it began with */
    bool skips_known;
    int err;
    size_t count;
    struct rebuild_record batch[MVCC_PREFETCH_KEYS_MAX];
    struct buf keys; /* of those, one behind the other */
};

/* min_main: no record may be older.  skips_known: the index may have some of them already. */
void rebuild_init(struct rebuild *r, struct keyindex *x, int64_t min_main, bool skips_known);
/* Key and value are needed only during the call.  Behind an error it does nothing. */
void rebuild_add(struct rebuild *r, struct slice key, struct slice value);
/* Something that is no record. */
void rebuild_fail(struct rebuild *r);
/* Only now the index has them all.  ERR_CORRUPT, ERR_MALFORMED: it is of no use. */
MUST_USE int rebuild_finish(struct rebuild *r);
void rebuild_deinit(struct rebuild *r);

/* All of that, over a source; *last_main: in the least it may be, out the last. */
MUST_USE int rebuild_from(struct keyindex *x, const struct mvcc_source *records, bool skips_known,
                          int64_t *last_main);

#endif
