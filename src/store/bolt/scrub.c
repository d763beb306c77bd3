/* SPDX-License-Identifier: Apache-2.0
 *
 * bolt/scrub: reads what nobody reads, so that damage is found while it can be mended.
 *
 * Problem     Disks forget in places that are not asked for in years, and the cache hides what they have
 *             lost. To read all of a file holds a state, and so the pages that were freed since, for long.
 * Design      By key, like a sweep (move.c): a step goes down to where the last one ended, in the state of
 *             now, and reads leaves from there on. Branches on the way are read again by each step, which
 *             is little. What is vouched for from above (bolt.h I6) is compared, the rest validated.
 *             The first way over a file whose free pages are not known finds them, too (free_find.h).
 * Failure     What is damaged is remembered in damage.h; a step goes on behind it. Other errors end it.
 */
#include "base/lane.h"
#include "bolt/free_find.h"
#include "bolt/pager.h"
#include "bolt/tour.h"

struct look {
    struct bolt_tx *tx;
    struct bolt_scrub *scrub;
    uint64_t bytes_max;
    uint64_t bytes;  /* of leaves, in this step */
    struct buf next; /* key to go on with; empty: the bucket is through */
    bool is_counted; /* the bucket */
    bool is_root;    /* what names the buckets: they have had their turn */
};

void bolt_scrub_init(struct bolt_scrub *s)
{
    *s = (struct bolt_scrub){.bytes = 0};
    tour_init(&s->at);
}

void bolt_scrub_deinit(struct bolt_scrub *s)
{
    tour_deinit(&s->at);
}

static int look_at(struct look *l, struct page_ref ref, struct slice from, unsigned depth);

static int look_below(struct look *l, const uint8_t *p, struct slice from, unsigned depth)
{
    uint32_t count = page_count(p);
    uint32_t first = from.len == 0 ? 0 : page_branch_search(p, from);
    int err = 0;
    for (uint32_t i = first; err == 0 && i < count; i++) {
        if (l->bytes >= l->bytes_max) {
            tour_keep(&l->next, page_branch_key(p, i));
            return ERR_AGAIN;
        }
        err = look_at(l, page_branch_child(p, i), i == first ? from : SLICE_NULL, depth + 1);
    }
    return err;
}

static int look_at(struct look *l, struct page_ref ref, struct slice from, unsigned depth)
{
    struct bolt_frame *f;
    if (depth > BOLT_DEPTH_MAX) {
        return db_report_page(l->tx, ref.id, "its tree is too deep, or leads back to itself");
    }
    lane_give_way();
    bool finds_free = l->scrub->finds_free;
    int err = finds_free              ? pager_pin(l->tx, ref, BOLT_READ_SCAN | BOLT_READ_GENTLE, &f)
              : l->scrub->is_for_copy ? pager_verify(l->tx, ref, &f)
                                      : pager_look(l->tx, ref, &f);
    if ((err == ERR_CORRUPT || err == ERR_IO) && !l->scrub->is_for_copy) {
        l->scrub->damaged++;
        if (finds_free) {
            free_search_lost(l->tx, ref);
        }
        l->bytes += l->tx->db->page_size;
        return 0;
    }
    if (err != 0) {
        return err;
    }
    l->scrub->bytes += f->len;
    if (finds_free && free_search_reach(l->tx, f, !l->is_root) != 0) {
        l->scrub->damaged++;
    }
    if (finds_free && db_holds(l->tx->db, f->data, l->is_counted)) {
        cache_hold(&l->tx->db->cache, f); /* as the walk of a start does that reads everything */
    }
    if (page_is_leaf(f->data)) {
        l->bytes += f->len;
    } else {
        err = look_below(l, f->data, from, depth);
    }
    frame_unpin(f);
    return err;
}

static bool is_at_beginning(const struct bolt_scrub *s)
{
    return s->at.bucket.len == 0 && s->at.key.len == 0;
}

int bolt_scrub_step(struct bolt_tx *tx, struct bolt_scrub *s, uint64_t bytes_max)
{
    ensure_lane(LANE_WORK);
    s->finds_free = is_at_beginning(s) ? !s->is_for_copy && free_search_begin(tx)
                                       : s->finds_free && free_search_goes_on(tx);
    struct look l = {.tx = tx, .scrub = s, .bytes_max = bytes_max, .next = BUF_INIT};
    int err = 0;
    while (err == 0 && l.bytes < bytes_max) {
        struct bolt_bucket *b;
        buf_clear(&l.next);
        err = tour_bucket(tx, &s->at, &b);
        if (err == 0 && b->root != 0) {
            l.is_counted = b->is_counted;
            err = look_at(&l, bucket_root(b), buf_slice(&s->at.key), 1);
        }
        if (err == 0 || err == ERR_AGAIN) {
            tour_go_on(&s->at, buf_slice(&l.next));
            err = 0;
        }
    }
    if (err == ERR_END) { /* what names the buckets, last */
        l.is_root = true;
        l.is_counted = false;
        l.bytes_max = UINT64_MAX;
        err = look_at(&l, bucket_root(&tx->root), SLICE_NULL, 1);
        err = err == 0 ? ERR_END : err;
    }
    if (err == ERR_END && s->finds_free) {
        free_search_end(tx->db, s->damaged > 0);
    } else if (err != 0 && s->finds_free) {
        free_search_give_up(tx->db);
    }
    buf_deinit(&l.next);
    return err;
}

int bolt_scrub_all(struct bolt_tx *tx)
{
    struct bolt_scrub s;
    int err = 0;
    bolt_scrub_init(&s);
    while (err == 0) {
        err = bolt_scrub_step(tx, &s, UINT64_MAX);
    }
    err = err == ERR_END && s.damaged > 0 ? ERR_CORRUPT : err;
    bolt_scrub_deinit(&s);
    return err == ERR_END ? 0 : err;
}
