/* SPDX-License-Identifier: Apache-2.0
 *
 * Suspends a compaction's removals at a corrupt page and resumes them after the repair.
 *
 * A record on a corrupt page cannot be removed. If its removal were skipped and the key's later
 * tombstone removed, the key would exist again once the page is readable and the member restarts.
 *
 * The failed removal, all later ones and the put that marks the compaction as finished are
 * therefore kept in order, and every batch retries them. Meanwhile the file looks like one whose
 * compaction was interrupted, which the next start resumes. Other writes are not affected.
 *
 * The compaction requests no more removals while some are deferred (backend_compaction_must_wait),
 * so the list is bounded by its share of the write buffer.
 *
 * Thread: backend.
 */
#include "backend/internal.h"
#include "base/array.h"

static int remove_record(struct bolt_bucket *records, struct backend_rev rev)
{
    uint8_t key[BACKEND_TOMBSTONE_BYTES];
    return bolt_bucket_delete_key(records, slice_make(key, backend_rev_encode(rev, key)));
}

int deferred_remove(struct backend *b, struct bolt_bucket *records, struct backend_rev rev)
{
    struct deferred *d = &b->deferred;
    int err = d->count > 0 ? ERR_CORRUPT : remove_record(records, rev);
    if (err != ERR_CORRUPT) {
        return err;
    }
    ARRAY_RESERVE(d->revs, d->count, d->cap, 64);
    d->revs[d->count++] = rev;
    return 0;
}

bool deferred_hold_put(struct backend *b, const struct write_buffer_op *op)
{
    struct deferred *d = &b->deferred;
    if (d->count == 0 || b->compaction_end_key == NULL || op->bucket != b->compaction_end_bucket ||
        !slice_equal_cstr(op->key, b->compaction_end_key)) {
        return false;
    }
    buf_clear(&d->end_value);
    buf_append_slice(&d->end_value, op->value);
    return true;
}

int deferred_retry(struct backend *b, struct bolt_bucket *const *buckets)
{
    struct deferred *d = &b->deferred;
    size_t done = 0;
    int err = 0;
    if (d->count == 0) {
        return 0;
    }
    while (done < d->count &&
           (err = remove_record(buckets[BACKEND_BUCKET_KEY], d->revs[done])) == 0) {
        done++;
    }
    d->count -= done;
    memmove(d->revs, d->revs + done, d->count * sizeof(d->revs[0]));
    if (d->count == 0 && d->end_value.len > 0) {
        err = bolt_bucket_put(buckets[b->compaction_end_bucket], slice_cstr(b->compaction_end_key),
                              buf_slice(&d->end_value));
        buf_clear(&d->end_value);
        return err;
    }
    return err == ERR_CORRUPT ? 0 : err;
}

void deferred_deinit(struct deferred *d)
{
    mem_free(d->revs);
    buf_deinit(&d->end_value);
}
