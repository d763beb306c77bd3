/* SPDX-License-Identifier: Apache-2.0
 *
 * Scrubber: reads the whole file in the background to find corruption while it can still be
 * repaired.
 *
 * Latent errors hide in data that is rarely read or is served from the cache. Scanning in one tx
 * would keep freed pages from being reused for a long time, so the scrub proceeds by key, like
 * relocate.c. Each step descends in the current state to where the last step ended, and reads
 * leaves from there. The few branches on the path are read again by every step. Extents are
 * verified against their parent's checksum (bolt.h I6) if there is one, and validated structurally.
 *
 * If the free pages are unknown, the first scrub also finds them (freelist_rebuild.h).
 *
 * Corrupt extents are recorded (corrupt_pages.h) and skipped. Other errors end the step.
 */
#include "base/thread_role.h"
#include "bolt/freelist_rebuild.h"
#include "bolt/pager.h"
#include "bolt/bucket_iter.h"

struct scrub_step {
    struct bolt_tx *tx;
    struct bolt_scrub *scrub;
    uint64_t bytes_max;
    uint64_t bytes;        /* leaf bytes read in this step */
    struct buf next;       /* key at which to resume; empty: the bucket is complete */
    bool is_record_bucket; /* of the current bucket */
    bool is_root;          /* scanning the root bucket, whose child buckets are already done */
};

void bolt_scrub_init(struct bolt_scrub *s)
{
    *s = (struct bolt_scrub){.bytes = 0};
    bucket_iter_init(&s->iter);
}

void bolt_scrub_deinit(struct bolt_scrub *s)
{
    bucket_iter_deinit(&s->iter);
}

static int scrub_extent(struct scrub_step *step, struct page_ref ref, struct slice from,
                        unsigned depth);

static int scrub_children(struct scrub_step *step, const uint8_t *p, struct slice from,
                          unsigned depth)
{
    uint32_t count = page_count(p);
    uint32_t first = from.len == 0 ? 0 : page_branch_search(p, from);
    int err = 0;
    for (uint32_t i = first; err == 0 && i < count; i++) {
        if (step->bytes >= step->bytes_max) {
            bucket_iter_save_key(&step->next, page_branch_key(p, i));
            return ERR_AGAIN;
        }
        err =
            scrub_extent(step, page_branch_child(p, i), i == first ? from : SLICE_NULL, depth + 1);
    }
    return err;
}

static int scrub_extent(struct scrub_step *step, struct page_ref ref, struct slice from,
                        unsigned depth)
{
    struct bolt_frame *f;
    if (depth > BOLT_DEPTH_MAX) {
        return db_report_page(step->tx, ref.id, "its tree is too deep or contains a cycle");
    }
    thread_yield();
    bool rebuilds_freelist = step->scrub->rebuilds_freelist;
    int err;
    if (rebuilds_freelist) {
        err = pager_get(step->tx, ref, BOLT_READ_SCAN, &f);
    } else if (step->scrub->uses_page_cache) {
        err = pager_verify(step->tx, ref, &f);
    } else {
        err = pager_read_direct(step->tx, ref, &f);
    }
    if ((err == ERR_CORRUPT || err == ERR_IO) && !step->scrub->is_for_copy) {
        step->scrub->corrupt_count++;
        if (rebuilds_freelist) {
            freelist_scan_mark_missing(step->tx, ref);
        }
        step->bytes += step->tx->db->page_size;
        return 0;
    }
    if (err != 0) {
        return err;
    }
    step->scrub->bytes += f->len;
    if (rebuilds_freelist && freelist_scan_mark(step->tx, f, !step->is_root) != 0) {
        step->scrub->corrupt_count++;
    }
    if (rebuilds_freelist && db_keeps_resident(step->tx->db, f->data, step->is_record_bucket)) {
        cache_set_resident(&step->tx->db->cache, f); /* as the walk at open would have done */
    }
    if (page_is_leaf(f->data)) {
        step->bytes += f->len;
    } else {
        err = scrub_children(step, f->data, from, depth);
    }
    frame_unref(f);
    return err;
}

static bool is_at_beginning(const struct bolt_scrub *s)
{
    return s->iter.bucket.len == 0 && s->iter.key.len == 0;
}

int bolt_scrub_step(struct bolt_tx *tx, struct bolt_scrub *s, uint64_t bytes_max)
{
    assert_thread(THREAD_WORKER);
    s->rebuilds_freelist = is_at_beginning(s) ? !s->is_for_copy && freelist_scan_begin(tx)
                                              : s->rebuilds_freelist && freelist_scan_resume(tx);
    struct scrub_step step = {.tx = tx, .scrub = s, .bytes_max = bytes_max, .next = BUF_INIT};
    int err = 0;
    while (err == 0 && step.bytes < bytes_max) {
        struct bolt_bucket *b;
        buf_clear(&step.next);
        err = bucket_iter_bucket(tx, &s->iter, &b);
        if (err == 0 && b->root != 0) {
            step.is_record_bucket = b->is_record_bucket;
            err = scrub_extent(&step, bucket_root(b), buf_slice(&s->iter.key), 1);
        }
        if (err == 0 || err == ERR_AGAIN) {
            bucket_iter_resume_at(&s->iter, buf_slice(&step.next));
            err = 0;
        }
    }
    if (err == ERR_END) { /* scrub the root bucket last */
        step.is_root = true;
        step.is_record_bucket = false;
        step.bytes_max = UINT64_MAX;
        err = scrub_extent(&step, bucket_root(&tx->root), SLICE_NULL, 1);
        if (err == 0) {
            err = ERR_END;
        }
    }
    if (err == ERR_END && s->rebuilds_freelist) {
        freelist_scan_finish(tx->db, s->corrupt_count > 0);
    } else if (err != 0 && s->rebuilds_freelist) {
        freelist_scan_abort(tx->db);
    }
    buf_deinit(&step.next);
    return err;
}

int bolt_scrub_all(struct bolt_tx *tx)
{
    struct bolt_scrub s;
    int err = 0;
    bolt_scrub_init(&s);
    s.uses_page_cache = true;
    while (err == 0) {
        err = bolt_scrub_step(tx, &s, UINT64_MAX);
    }
    err = err == ERR_END && s.corrupt_count > 0 ? ERR_CORRUPT : err;
    bolt_scrub_deinit(&s);
    return err == ERR_END ? 0 : err;
}
