/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds a base in a damaged file. Between compactions etcd only appends records, so the start of any
 * copy of the key tree is a complete earlier state, if it extends past the last compaction.
 */
#include <inttypes.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/error_text.h"
#include "rescue/internal.h"

enum {
    FIRST_CAP = 64,
    /* The search ends when it has read the file so often, and so many more pages. */
    FILE_READS_MAX = 16,
    EXTRA_PAGES_MAX = 1 << 18,
};

/* A page that may be the top of a tree. Lower `first`, then higher `last`, is tried earlier. */
struct candidate {
    uint64_t page;
    int64_t first, last;
};

struct candidates {
    struct candidate *items;
    size_t count, cap;
};

struct search {
    struct rescue *r;
    struct candidates roots; /* `last` is the consistent index, or 0 if it is unreadable */
    struct candidates trees; /* `first` and `last` are the revisions of the page's keys */
    uint64_t pages_read_max;
    const char *obstacle; /* the reason of the candidate that came closest */
    unsigned obstacle_rank;
};

static bool reject(struct search *s, unsigned rank, const char *reason)
{
    if (rank >= s->obstacle_rank) {
        s->obstacle_rank = rank;
        s->obstacle = reason;
    }
    return false;
}

/* ---- candidates ---- */

static void candidate_add(struct candidates *c, uint64_t page, int64_t revision)
{
    if (c->count == 0 || c->items[c->count - 1].page != page) {
        ARRAY_RESERVE(c->items, c->count, c->cap, FIRST_CAP);
        c->items[c->count++] = (struct candidate){page, revision, revision};
    }
    c->items[c->count - 1].last = revision;
}

static void on_element(void *arg, const struct bolt_element *e)
{
    struct search *s = arg;
    struct backend_rev rev;
    rescue_progress(s->r, "searching all pages", e->page, s->r->db.pages);
    if (e->child != 0 && backend_rev_decode(e->key, &rev) == 0) {
        candidate_add(&s->trees, e->page, rev.main);
    } else if (e->position == 0 && (e->is_bucket || e->child != 0) &&
               slice_equal_cstr(e->key, SCHEMA_BUCKET_NAMES[SCHEMA_ALARM])) {
        candidate_add(&s->roots, e->page, 0); /* `alarm` is the first bucket */
    }
}

static int candidate_compare(const void *left, const void *right)
{
    const struct candidate *a = left, *b = right;
    if (a->first != b->first) {
        return a->first < b->first ? -1 : 1;
    }
    if (a->last != b->last) {
        return a->last > b->last ? -1 : 1;
    }
    return (a->page > b->page) - (a->page < b->page);
}

static void candidates_sort(struct candidates *c)
{
    if (c->count > 0) {
        qsort(c->items, c->count, sizeof(*c->items), candidate_compare);
    }
}

static bool has_budget(const struct search *s)
{
    return s->r->db.pages_read < s->pages_read_max;
}

/* The file of a restored member also has root pages of the old cluster. */
static bool has_member(const struct root *root, uint64_t id)
{
    char key[SCHEMA_ID_KEY_MAX];
    (void)schema_id_key(id, key);
    for (size_t i = 0; i < root->count; i++) {
        if (root->items[i].bucket == SCHEMA_MEMBERS && slice_equal_cstr(root->items[i].key, key)) {
            return true;
        }
    }
    return false;
}

static bool root_load(const struct search *s, uint64_t page, struct root *out)
{
    const struct log_summary *log = &s->r->log;
    root_deinit(out);
    return root_read(&s->r->db, (struct bolt_tree){.page = page}, log, out, NULL) == 0 &&
           out->index >= log->before && out->index <= log->last &&
           has_member(out, log->ids.node_id);
}

static void candidates_find(struct search *s)
{
    struct root root = {0};
    bolt_salvage_scan(&s->r->db, on_element, s);
    for (size_t i = 0; i < s->roots.count && has_budget(s); i++) {
        if (!root_load(s, s->roots.items[i].page, &root)) {
            continue;
        }
        s->roots.items[i].last = (int64_t)root.index;
        if (root.keys.page != 0 && !bolt_salvage_is_branch(&s->r->db, root.keys.page)) {
            candidate_add(&s->trees, root.keys.page, INT64_MAX); /* it may be a single leaf */
        }
    }
    root_deinit(&root);
    candidates_sort(&s->roots);
    candidates_sort(&s->trees);
}

/* ---- trying one ---- */

/* Returns the compaction after entry `index`. One above `revision_max` has failed. */
static int64_t compaction_at(const struct root *root, const struct log_summary *log,
                             raft_index index, uint64_t revision_max)
{
    int64_t revision = root->scheduled;
    for (size_t i = 0; i < log->change_count; i++) {
        const struct logged_change *c = &log->changes[i];
        if (c->kind == LOGGED_COMPACTION && c->index > root->index && c->index <= index &&
            c->number > revision && (uint64_t)c->number <= revision_max) {
            revision = c->number;
        }
    }
    return revision;
}

/* A tree can be newer than the root, so any compaction in the WAL may have removed records from it. */
static bool anchor_find(struct search *s, struct records *records, struct base *b)
{
    const struct log_summary *log = &s->r->log;
    uint64_t revision_max = (uint64_t)records_revision(records) + (log->last - log->before);
    int64_t compacted = compaction_at(&b->root, log, log->last, revision_max);
    (void)!records_check(records, compacted, b->root.finished, NULL);
    int err = records_align(records, &b->root, log, log->last, &b->alignment, NULL);
    if (err != 0) {
        err = records_align(records, &b->root, log, log->last, &b->alignment,
                            NULL); /* up to the fault */
    }
    b->index = b->alignment.anchor_index;
    b->revision = b->alignment.anchor_revision;
    if (records_revision(records) < compacted || (b->index != 0 && b->revision < compacted)) {
        return reject(s, 1, "its intact start ends before the last compaction");
    }
    if (err != 0 || b->index == 0 || !b->alignment.is_confirmed) {
        return reject(s, 2, "no record of its intact start identifies an entry of the WAL");
    }
    if (free_pages_show_lost_key(s->r, records)) {
        return reject(s, 0, "no copy of its key tree has the oldest keys");
    }
    return true;
}

/* Replaces b->root with the newest one that can be moved to the anchor. */
static bool root_choose(struct search *s, struct base *b)
{
    const struct log_summary *log = &s->r->log;
    raft_index barrier = log_summary_barrier(log, b->index);
    for (size_t i = 0; i < s->roots.count && s->roots.items[i].last > 0; i++) {
        if (log_summary_barrier(log, (raft_index)s->roots.items[i].last) == barrier &&
            root_load(s, s->roots.items[i].page, &b->root) && b->root.scheduled <= b->revision) {
            b->root.scheduled = compaction_at(&b->root, log, b->index, (uint64_t)b->revision);
            return true;
        }
    }
    return reject(s, 3, "users, members or alarms changed after its intact start");
}

static bool tree_try(struct search *s, struct bolt_tree tree, struct base *b)
{
    struct records records = {0};
    (void)!records_read(s->r, b->file, tree, &records, NULL);
    bool is_found = records.count > 0 && root_load(s, s->roots.items[0].page, &b->root) &&
                    anchor_find(s, &records, b) && root_choose(s, b);
    b->root.keys = tree;
    mem_free(records.items);
    return is_found;
}

int base_find_intact_start(struct rescue *r, struct base *out, struct buf *fault)
{
    struct search s = {.r = r,
                       .pages_read_max =
                           r->db.pages_read + FILE_READS_MAX * r->db.pages + EXTRA_PAGES_MAX};
    *out = (struct base){.file = &r->db};
    candidates_find(&s);
    bool has_root = s.roots.count > 0 && s.roots.items[0].last > 0, is_found = false;
    s.obstacle = has_root ? "its key tree has no intact start"
                          : "it has no readable copy of its leases and users from the WAL's period";
    for (size_t i = 0; has_root && !is_found && i < s.trees.count && has_budget(&s); i++) {
        is_found = tree_try(&s, (struct bolt_tree){.page = s.trees.items[i].page}, out);
    }
    mem_free(s.roots.items);
    mem_free(s.trees.items);
    return is_found ? 0 : error_append(fault, ERR_CORRUPT, "%s", s.obstacle);
}
