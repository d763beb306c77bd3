/* SPDX-License-Identifier: Apache-2.0
 *
 * Moves extents from the end of the file into free pages, a few per commit, so that the file can be
 * truncated.
 *
 * A page does not know its parent, so a pass iterates over the keys of each bucket. Leaves that a
 * branch places beyond the target are turned into nodes. The current commit then writes them, and
 * the branches above them, to the lowest free pages. Once the old pages are free, a commit lowers
 * the high-water mark (tx.c) and truncates the file (commit.c).
 *
 * Invariants:
 * - V1: A step changes no item.
 * - V2: A step moves no more pages than are free below the target, and no extent for which there is
 *   no lower free space. Shrinking therefore does not grow the file.
 *
 * A step is limited by the caller's page count and by BRANCHES_MAX branches. A read error ends the
 * step, and the tx can still be committed.
 *
 * Thread: the write tx's. See test/unit/bolt/relocate_test.c.
 */
#include "bolt/pager.h"
#include "bolt/bucket_iter.h"
#include "bolt/tree.h"

enum { BRANCHES_MAX = 64 };

struct step {
    struct bolt_tx *tx;
    struct bolt_relocation *relocation;
    struct bolt_bucket *bucket;
    struct buf next;      /* first key after the current branch; empty: end of the bucket */
    bool path_needs_move; /* a branch on the path is beyond the target or corrupt */
    bool is_path_corrupt;
    uint64_t pages; /* pages moved in this step */
    uint64_t pages_max;
    uint64_t free_budget; /* free pages below the target that are not reserved yet */
};

void bolt_relocation_init(struct bolt_relocation *s, uint64_t target)
{
    *s = (struct bolt_relocation){.target = target};
    bucket_iter_init(&s->iter);
}

void bolt_relocation_deinit(struct bolt_relocation *s)
{
    bucket_iter_deinit(&s->iter);
}

/* A corrupt extent with known contents is rewritten wherever it is. */
static bool is_repairable(const struct step *s, uint64_t id)
{
    return corrupt_pages_is_repairable(&s->tx->db->corrupt_pages, id);
}

/* Returns true if there is free space for the extent. A multi-page extent may also move to any
 * lower position beyond the target; otherwise one 1 MiB value could block the end of the file
 * forever. That ends the step, so that two extents do not count on the same space. */
static bool reserve_destination(struct step *s, const struct bolt_frame *f)
{
    struct freelist *fl = &s->tx->db->freelist;
    if (f->page_count <= s->free_budget &&
        freelist_has_run(fl, f->page_count, s->relocation->target)) {
        s->free_budget -= f->page_count;
        return true;
    }
    if (f->page_count == 1 || f->id < s->relocation->target ||
        !freelist_has_run(fl, f->page_count, f->id)) {
        return false;
    }
    s->pages = s->pages_max;
    return true;
}

/* Makes the commit rewrite the extent `f`, if it is corrupt or there is free space for it. */
static int relocate_extent(struct step *s, const struct bolt_frame *f, struct slice separator)
{
    struct bolt_node *n;
    struct slice key = page_count(f->data) > 0 ? page_key(f->data, 0) : separator;
    if (!s->is_path_corrupt && !is_repairable(s, f->id) && !reserve_destination(s, f)) {
        return 0;
    }
    int err = bucket_leaf_node(s->bucket, key, &n);
    if (err == 0) {
        s->pages += f->page_count;
        s->relocation->moved += f->page_count;
    }
    return err;
}

/* Returns the reference to child `i`, or id 0 if the child is a node, which the commit writes
 * anyway. */
static struct page_ref child_page(const struct page_node *branch, uint32_t i)
{
    if (branch->node == NULL) {
        return page_branch_child(branch->page, i);
    }
    const struct element *e = &branch->node->elements[i];
    return e->child.node == NULL ? element_ref(e) : (struct page_ref){0};
}

/* Relocates the leaves of a bottom-level branch, starting with child `i`. */
static int relocate_leaves(struct step *s, const struct page_node *branch, uint32_t i)
{
    int err = 0;
    uint32_t count = page_node_count(branch);
    uint64_t before = s->pages;
    for (; err == 0 && i < count; i++) {
        struct page_ref ref = child_page(branch, i);
        /* Rewriting any leaf also rewrites its path. If only the path must move, use the last
         * leaf. */
        bool is_wanted =
            ref.id >= s->relocation->target || is_repairable(s, ref.id) ||
            (s->path_needs_move && s->pages == before && i + 1 == count && ref.id != 0);
        if (!is_wanted) {
            continue;
        }
        if (s->pages >= s->pages_max) {
            bucket_iter_save_key(&s->next, page_node_key(branch, i));
            return 0;
        }
        struct bolt_frame *f;
        err = pager_get(s->tx, ref, BOLT_READ_SCAN, &f);
        if (err == 0) {
            err = relocate_extent(s, f, page_node_key(branch, i));
            frame_unref(f);
        } else if (err == ERR_CORRUPT) {
            err = 0; /* the contents are missing; the leaf stays until it is repaired */
        }
    }
    return err;
}

static bool needs_move(const struct step *s, const struct page_node *p)
{
    return p->node == NULL && p->frame != NULL &&
           (p->frame->id >= s->relocation->target || is_repairable(s, p->frame->id));
}

/* Descends to the bottom-level branch that covers the pass's key, and sets *out_i to the child
 * index. If the bucket is a single leaf, returns that leaf. */
static int find_branch(struct step *s, struct page_node *out, uint32_t *out_i)
{
    struct page_node at;
    struct slice key = buf_slice(&s->relocation->iter.key);
    int err = page_node_root(s->bucket, BOLT_READ_SCAN, &at);
    *out_i = 0;
    s->path_needs_move = false;
    s->is_path_corrupt = false;
    for (unsigned depth = 1; err == 0 && !page_node_is_leaf(&at); depth++) {
        struct page_node child;
        uint32_t i = key.len == 0 ? 0 : page_node_branch_search(&at, key);
        err = depth < BOLT_DEPTH_MAX ? page_node_child(s->bucket, &at, i, BOLT_READ_SCAN, &child)
                                     : tree_report_depth(s->bucket);
        if (err != 0) {
            page_node_release(&at);
            return err;
        }
        s->path_needs_move = s->path_needs_move || needs_move(s, &at);
        s->is_path_corrupt =
            s->is_path_corrupt || (at.frame != NULL && is_repairable(s, at.frame->id));
        if (page_node_is_leaf(&child)) {
            page_node_release(&child);
            *out_i = i;
            break;
        }
        if (i + 1 < page_node_count(&at)) {
            bucket_iter_save_key(&s->next, page_node_key(&at, i + 1));
        }
        page_node_release(&at);
        at = child;
    }
    *out = at;
    return err;
}

static int relocate_branch(struct step *s)
{
    struct page_node at;
    uint32_t i;
    int err = find_branch(s, &at, &i);
    if (err != 0) {
        return err;
    }
    if (!page_node_is_leaf(&at)) {
        err = relocate_leaves(s, &at, i);
    } else if (needs_move(s, &at)) {
        err = relocate_extent(s, at.frame, SLICE_NULL);
    }
    page_node_release(&at);
    return err;
}

/* The root bucket is rewritten whenever another bucket moves. This handles the case in which none
 * did. */
static int relocate_root(struct step *s)
{
    s->bucket = &s->tx->root;
    buf_clear(&s->relocation->iter.key);
    int err = relocate_branch(s);
    if (err != 0) {
        return err;
    }
    return ERR_END;
}

int bolt_relocation_step(struct bolt_tx *tx, struct bolt_relocation *relocation, uint64_t pages_max)
{
    struct step s = {.tx = tx, .relocation = relocation, .next = BUF_INIT, .pages_max = pages_max};
    int err = 0;
    ensure(tx->is_writable);
    s.free_budget = freelist_count_below(&tx->db->freelist, relocation->target);
    for (unsigned i = 0; err == 0 && i < BRANCHES_MAX && s.pages < pages_max; i++) {
        buf_clear(&s.next);
        err = bucket_iter_bucket(tx, &relocation->iter, &s.bucket);
        /* an inline bucket moves with the leaf that contains it */
        if (err == 0 && s.bucket->root != 0) {
            err = relocate_branch(&s);
        }
        if (err == 0) {
            bucket_iter_resume_at(&relocation->iter, buf_slice(&s.next));
        }
    }
    err = err == ERR_END ? relocate_root(&s) : err;
    buf_deinit(&s.next);
    return err;
}
