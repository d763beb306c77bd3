/* SPDX-License-Identifier: Apache-2.0
 *
 * Follows the links between segments. The header describes the design.
 *
 * Invariants: entries are in name order. Every walk ends with a final status, even if the links
 * form a cycle. A recovery point is never above the revision that valid segments cover.
 */
#include "backup/repository/chain.h"

#include <inttypes.h>

#include "base/array.h"
#include "base/err.h"

void backup_chain_init(struct backup_chain *c, const struct backup_base *base, uint64_t base_index)
{
    *c = (struct backup_chain){.base = *base, .base_index = base_index, .revision = base->revision};
}

void backup_chain_deinit(struct backup_chain *c)
{
    mem_free(c->entries);
    *c = (struct backup_chain){0};
}

struct backup_chain_entry backup_chain_entry_of(const struct backup_segment *name,
                                                const struct backup_seal *seal)
{
    struct backup_timeline timeline;
    struct backup_chain_entry e = {.name = *name};
    if (seal != NULL) {
        e.has_previous = seal->previous.name[0] != '\0';
        e.is_valid =
            !e.has_previous || (backup_segment_parse(seal->previous.name, &timeline, &e.previous) &&
                                e.previous.to == name->from);
        e.previous_hash = seal->previous.hash;
        e.previous_index = seal->previous.raft_index;
        e.hash = seal->hash;
        e.raft_index = seal->raft_index;
    }
    return e;
}

void backup_chain_add(struct backup_chain *c, const struct backup_chain_entry *entry)
{
    ensure(c->count == 0 ||
           backup_segment_compare(&c->entries[c->count - 1].name, &entry->name) < 0);
    ARRAY_RESERVE(c->entries, c->count, c->cap, 64);
    c->entries[c->count++] = *entry;
    if (entry->is_valid && entry->name.from <= c->revision && entry->name.to > c->revision) {
        c->revision = entry->name.to;
    }
}

struct backup_chain_entry *backup_chain_find(const struct backup_chain *c,
                                             const struct backup_segment *name)
{
    size_t lo = 0;
    size_t hi = c->count;
    while (lo < hi) {
        size_t mid = lo + (hi - lo) / 2;
        int order = backup_segment_compare(&c->entries[mid].name, name);
        if (order == 0) {
            return &c->entries[mid];
        }
        lo = order < 0 ? mid + 1 : lo;
        hi = order < 0 ? hi : mid;
    }
    return NULL;
}

/* ---- following the links ---- */

enum status { UNVISITED, VISITING, BROKEN, CHAINED };

struct walk {
    struct backup_chain *chain;
    uint8_t *status; /* enum status, per entry */
    size_t *path;
};

/* Returns true if the base backup already contains everything in this segment. */
static bool is_in_base(const struct backup_chain *c, int64_t to, uint64_t raft_index)
{
    return to < c->base.revision ||
           (to == c->base.revision && (c->base_index == 0 || raft_index <= c->base_index));
}

/* Returns the predecessor to visit next, or NULL with *out_status set if the walk ends here. */
static const struct backup_chain_entry *
step(const struct backup_chain *c, const struct backup_chain_entry *e, enum status *out_status)
{
    bool touches_base = e->name.from <= c->base.revision;
    *out_status = BROKEN;
    if (!e->is_valid) {
        return NULL;
    }
    if (e->has_previous ? is_in_base(c, e->previous.to, e->previous_index) : touches_base) {
        *out_status = CHAINED;
        return NULL;
    }
    if (!e->has_previous) {
        return NULL;
    }
    const struct backup_chain_entry *p = backup_chain_find(c, &e->previous);
    return p != NULL && p->hash == e->previous_hash ? p : NULL;
}

/* Follows the links from `e`. Results are memoized, so all walks together take linear time. */
static enum status status_of(struct walk *w, const struct backup_chain_entry *e)
{
    const struct backup_chain_entry *first = w->chain->entries;
    enum status status = BROKEN;
    size_t length = 0;
    while (e != NULL && w->status[e - first] == UNVISITED) {
        w->status[e - first] = VISITING;
        w->path[length++] = (size_t)(e - first);
        e = step(w->chain, e, &status);
    }
    if (e != NULL) {
        status = w->status[e - first] == VISITING ? BROKEN : w->status[e - first]; /* a cycle */
    }
    ensure(length <= w->chain->count);
    ensure(status == BROKEN || status == CHAINED);
    while (length > 0) {
        w->status[w->path[--length]] = (uint8_t)status;
    }
    return status;
}

static void successors_mark(struct backup_chain *c)
{
    for (size_t i = 0; i < c->count; i++) {
        c->entries[i].has_successor = false;
    }
    for (size_t i = 0; i < c->count; i++) {
        const struct backup_chain_entry *e = &c->entries[i];
        struct backup_chain_entry *p =
            e->is_valid && e->has_previous ? backup_chain_find(c, &e->previous) : NULL;
        if (p != NULL) {
            p->has_successor = true;
        }
    }
}

/* Clocks only break ties. The links and the Raft index decide first. */
static bool is_newer(const struct backup_chain_entry *a, const struct backup_chain_entry *b)
{
    if (b == NULL || a->name.to != b->name.to) {
        return b == NULL || a->name.to > b->name.to;
    }
    if (a->has_successor != b->has_successor) {
        return b->has_successor;
    }
    if (a->raft_index != b->raft_index) {
        return a->raft_index > b->raft_index;
    }
    return a->name.time_s >= b->name.time_s;
}

/* Returns the newest segment with a complete chain, or NULL. */
static const struct backup_chain_entry *tip_find(struct walk *w)
{
    const struct backup_chain_entry *tip = NULL;
    for (size_t i = 0; i < w->chain->count; i++) {
        const struct backup_chain_entry *e = &w->chain->entries[i];
        if (status_of(w, e) != BROKEN && e->name.to <= w->chain->revision && is_newer(e, tip)) {
            tip = e;
        }
    }
    return tip;
}

/* Returns true if this unusable segment may hold something newer than the point. A segment at the
 * same revision may hold changes to users or roles. */
static bool is_after(const struct backup_chain *c, const struct backup_chain_entry *e,
                     const struct backup_chain_entry *tip, const struct backup_chain_point *point)
{
    if (e->name.to != point->revision) {
        return e->name.to > point->revision;
    }
    if (!e->is_valid) {
        return e->name.time_s > point->time_s;
    }
    return e->raft_index > c->base_index && (tip == NULL || e->raft_index > tip->raft_index);
}

static void gap_describe(const struct backup_chain *c, const struct backup_plan *p,
                         const struct backup_chain_entry *e, struct buf *error)
{
    char name[BACKUP_NAME_BYTES];
    const struct backup_chain_entry *previous =
        e->has_previous ? backup_chain_find(c, &e->previous) : NULL;
    if (!e->is_valid || (previous != NULL && !previous->is_valid)) {
        backup_segment_name(&p->timeline, e->is_valid ? &e->previous : &e->name, name);
        buf_printf(error, "the change log object %s is invalid", name);
    } else if (e->has_previous) {
        backup_segment_name(&p->timeline, &e->previous, name);
        buf_printf(error, "the change log has a gap: %s is missing or was replaced", name);
    } else {
        buf_printf(error, "the change log has a gap before revision %" PRId64, e->name.from + 1);
    }
}

/* Returns the first unusable segment between the point and the target, or NULL. */
static const struct backup_chain_entry *obstacle_find(struct walk *w, const struct backup_plan *p,
                                                      const struct backup_chain_entry *tip,
                                                      const struct backup_chain_point *point)
{
    if (p->kind == BACKUP_TO_REVISION && point->revision >= p->revision) {
        return NULL;
    }
    if (p->has_mark_object) {
        const struct backup_chain_entry *e = backup_chain_find(w->chain, &p->mark_object);
        if (e != NULL && status_of(w, e) != BROKEN) {
            return NULL;
        }
    }
    for (size_t i = 0; i < w->chain->count; i++) {
        const struct backup_chain_entry *e = &w->chain->entries[i];
        if (status_of(w, e) == BROKEN && is_after(w->chain, e, tip, point)) {
            return e;
        }
    }
    return NULL;
}

int backup_chain_verify(struct backup_chain *c, const struct backup_plan *p,
                        struct backup_chain_point *out, struct buf *error)
{
    struct walk w = {c, mem_zalloc(c->count + 1), mem_alloc_array(c->count + 1, sizeof(size_t))};
    successors_mark(c);
    const struct backup_chain_entry *tip = tip_find(&w);
    *out = (struct backup_chain_point){c->base.revision, c->base.time_s};
    if (tip != NULL && (tip->name.to > out->revision || tip->name.time_s > out->time_s)) {
        *out = (struct backup_chain_point){tip->name.to, tip->name.time_s};
    }
    ensure(out->revision <= c->revision);
    const struct backup_chain_entry *obstacle = obstacle_find(&w, p, tip, out);
    if (obstacle != NULL) {
        gap_describe(c, p, obstacle, error);
    } else if (out->revision < p->revision) {
        buf_printf(error, "the change log has a gap after revision %" PRId64, out->revision);
    }
    mem_free(w.status);
    mem_free(w.path);
    return obstacle != NULL || out->revision < p->revision ? ERR_NOT_FOUND : 0;
}
