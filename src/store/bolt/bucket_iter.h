/* SPDX-License-Identifier: Apache-2.0
 *
 * Iterator over all top-level buckets. Its position is a bucket name and a key, so it can resume in
 * another transaction. Thread: the tx's.
 */
#ifndef BOLT_BUCKET_ITER_H
#define BOLT_BUCKET_ITER_H

#include "bolt/internal.h"

/* Positions the iterator before the first bucket. */
void bucket_iter_init(struct bolt_bucket_iter *t);
/* Frees the position. */
void bucket_iter_deinit(struct bolt_bucket_iter *t);
/* Opens the first bucket at or after the position. Returns ERR_END if there is none. */
MUST_USE int bucket_iter_bucket(struct bolt_tx *tx, struct bolt_bucket_iter *t,
                                struct bolt_bucket **out);
/* Sets the key at which to resume in the current bucket. An empty key advances to the next
 * bucket. */
void bucket_iter_resume_at(struct bolt_bucket_iter *t, struct slice key);

/* Replaces the contents of `b` with `key`. */
static inline void bucket_iter_save_key(struct buf *b, struct slice key)
{
    buf_clear(b);
    buf_append_slice(b, key);
}

#endif
