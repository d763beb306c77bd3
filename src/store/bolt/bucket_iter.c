/* SPDX-License-Identifier: Apache-2.0 */
#include "bolt/bucket_iter.h"

void bucket_iter_init(struct bolt_bucket_iter *t)
{
    *t = (struct bolt_bucket_iter){.bucket = BUF_INIT, .key = BUF_INIT};
}

void bucket_iter_deinit(struct bolt_bucket_iter *t)
{
    buf_deinit(&t->bucket);
    buf_deinit(&t->key);
}

int bucket_iter_bucket(struct bolt_tx *tx, struct bolt_bucket_iter *t, struct bolt_bucket **out)
{
    struct bolt_cursor c;
    struct bolt_item item;
    bolt_cursor_init(&c, tx, NULL, BOLT_READ_SCAN);
    int err = bolt_cursor_seek(&c, buf_slice(&t->bucket), &item);
    while (err == 0 && !item.is_bucket) {
        err = bolt_cursor_next(&c, &item);
    }
    if (err == 0 && !slice_equal(item.key, buf_slice(&t->bucket))) {
        bucket_iter_save_key(&t->bucket, item.key);
        buf_clear(&t->key);
    }
    bolt_cursor_release(&c);
    if (err != 0) {
        return err;
    }
    return bolt_bucket_open(tx, NULL, 0, buf_slice(&t->bucket), out);
}

void bucket_iter_resume_at(struct bolt_bucket_iter *t, struct slice key)
{
    bucket_iter_save_key(&t->key, key);
    if (key.len == 0) {
        buf_append_byte(&t->bucket, 0); /* the smallest name after the current one */
    }
}
