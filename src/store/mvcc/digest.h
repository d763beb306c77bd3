/* SPDX-License-Identifier: Apache-2.0
 *
 * Hash of one chunk of stored records, for comparing members incrementally.
 *
 * HashKV reads the whole database at one revision, and its value depends on the etcd version. A
 * digest reads about MVCC_DIGEST_BYTES and needs no state between chunks. It ignores compacted
 * tombstones, which etcd versions retain differently. Members compare digests, so this definition
 * must never change.
 */
#ifndef MVCC_DIGEST_H
#define MVCC_DIGEST_H

#include "backend/backend.h"

enum {
    MVCC_DIGEST_BYTES = 1 << 20, /* a chunk ends with the record that reaches this size */
    MVCC_DIGEST_COMPACTING = -1,
};

struct mvcc_digest {
    uint64_t hash; /* independent of the page checksums */
    int64_t rev;   /* the newest revision in the file */
    /* The finished compaction that has removed records from the chunk; 0 if the chunk lies above all
     * compactions; MVCC_DIGEST_COMPACTING while records are being removed. */
    int64_t compaction;
    struct backend_rev next; /* the start of the next chunk; main is 0 after the last one */
};

/* Hashes the chunk that starts at `from` and has no revision above `last_rev`.
 * The hash is GMAC (base/hash.h).
 *
 * Returns ERR_CORRUPT, ERR_MALFORMED or ERR_IO if it cannot be read. Thread: any that may block. */
MUST_USE int mvcc_digest_read(struct bolt_tx *tx, struct backend_rev from, int64_t last_rev,
                              struct mvcc_digest *out);

#endif
