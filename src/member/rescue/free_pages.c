/* SPDX-License-Identifier: Apache-2.0
 *
 * Uses all pages of the member's file as evidence. A record never changes, so even an old copy of a
 * page shows what was written at a revision. No data is taken from them, because deleted keys would
 * return.
 */
#include "rescue/internal.h"

#define STEP "comparing with all pages"

/* ---- is a tree only the end of a larger one? ---- */

struct parent_search {
    struct rescue *r;
    uint64_t page;
    const struct record *first;
    bool has_branches; /* the current page's first child is one */
    bool is_found;
};

/* After a compaction, the first record is often one that had started a leaf. */
static void on_parent_element(void *arg, const struct bolt_element *e)
{
    struct parent_search *s = arg;
    struct backend_rev rev;
    rescue_progress(s->r, STEP, e->page, s->r->db.pages);
    if (e->child == 0 || backend_rev_decode(e->key, &rev) != 0) {
        return;
    }
    if (e->position == 0) {
        s->has_branches = bolt_salvage_is_branch(&s->r->db, e->child);
    } else if (rev.main == s->first->revision && (uint16_t)rev.sub == s->first->sub) {
        s->is_found = s->is_found || s->has_branches || e->child == s->page;
    }
}

bool free_pages_show_parent(struct rescue *r, uint64_t page, const struct record *first)
{
    struct parent_search s = {.r = r, .page = page, .first = first};
    bolt_salvage_scan(&r->db, on_parent_element, &s);
    return s.is_found;
}

struct lost_key_search {
    struct rescue *r;
    int64_t before;
    struct map explained, lost; /* sets of key hashes */
};

static void on_older_element(void *arg, const struct bolt_element *e)
{
    struct lost_key_search *s = arg;
    struct backend_rev rev;
    struct wire_scan scan;
    struct record record = {.is_tombstone = true};
    rescue_progress(s->r, STEP, e->page, s->r->db.pages);
    wire_scan_init(&scan, e->value_start);
    if (backend_rev_decode(e->key, &rev) != 0 || (rev.main >= s->before && !rev.is_tombstone) ||
        !wire_scan_next(&scan) || scan.type != WIRE_LEN) {
        return;
    }
    struct wire_kv kv = {.key = scan.bytes};
    record_hash(&record, &kv);
    if (map_get(&s->explained, record.key_hash) != NULL) {
        return;
    }
    bool has_lease = wire_kv_decode(e->value_start, &kv) == 0 && kv.lease != 0;
    if (rev.is_tombstone || has_lease || log_summary_deletes(&s->r->log, scan.bytes)) {
        (void)map_put(&s->explained, record.key_hash, s);
        (void)map_remove(&s->lost, record.key_hash);
    } else {
        (void)map_put(&s->lost, record.key_hash, s);
    }
}

bool free_pages_show_lost_key(struct rescue *r, const struct records *records)
{
    ensure(records->count > 0);
    struct lost_key_search s = {.r = r, .before = records->items[0].revision};
    for (size_t i = 0; i < records->count; i++) {
        (void)map_put(&s.explained, records->items[i].key_hash, &s);
    }
    bolt_salvage_scan(&r->db, on_older_element, &s);
    bool is_lost = s.lost.len > 0;
    map_deinit(&s.explained);
    map_deinit(&s.lost);
    return is_lost;
}

/* ---- does a result contradict the file? ---- */

struct result_search {
    struct rescue *r;
    struct bolt_bucket *keys;
    int64_t base_revision, revision;
    struct cross_check out;
};

static void on_record_element(void *arg, const struct bolt_element *e)
{
    struct result_search *s = arg;
    struct backend_rev rev;
    struct bolt_value found;
    rescue_progress(s->r, STEP, e->page, s->r->db.pages);
    if (e->child != 0 || backend_rev_decode(e->key, &rev) != 0) {
        return;
    }
    s->out.has_newer = s->out.has_newer || rev.main > s->revision;
    if (bolt_bucket_get(s->keys, BOLT_READ_SCAN, e->key, &found) != 0) {
        return; /* it is compacted */
    }
    struct comparison *c = rev.main <= s->base_revision ? &s->out.base : &s->out.replayed;
    if (found.value.len == e->value_len && slice_has_prefix(found.value, e->value_start)) {
        c->equal++;
    } else {
        c->different++;
    }
    bolt_value_release(&found);
}

struct cross_check free_pages_compare(struct rescue *r, struct bolt_bucket *keys,
                                      int64_t base_revision, int64_t revision)
{
    struct result_search s = {
        .r = r, .keys = keys, .base_revision = base_revision, .revision = revision};
    bolt_salvage_scan(&r->db, on_record_element, &s);
    return s.out;
}
