/* SPDX-License-Identifier: Apache-2.0
 *
 * bolt/bucket_iter: a way over all buckets of the root, by name and key, that goes on in another transaction.
 *
 * Thread      as the tx.
 */
#ifndef BOLT_BUCKET_ITER_H
#define BOLT_BUCKET_ITER_H

#include "bolt/internal.h"

void bucket_iter_init(struct bolt_bucket_iter *t);
void bucket_iter_deinit(struct bolt_bucket_iter *t);
/* The bucket at or behind the place; ERR_END. */
MUST_USE int bucket_iter_bucket(struct bolt_tx *tx, struct bolt_bucket_iter *t,
                                struct bolt_bucket **out);
/* Goes on at this key; empty: behind the bucket. */
void bucket_iter_resume_at(struct bolt_bucket_iter *t, struct slice key);

static inline void bucket_iter_save_key(struct buf *b, struct slice key)
{
    buf_clear(b);
    buf_append_slice(b, key);
}

#endif
