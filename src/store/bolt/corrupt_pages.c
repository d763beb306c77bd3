/* SPDX-License-Identifier: Apache-2.0 */
#include "bolt/corrupt_pages.h"

#include "base/buf.h"

struct corrupt_entry {
    struct list_node node;
    struct page_ref ref;
    struct bolt_frame *contents; /* NULL: unknown */
    bool is_rewritten;
};

void corrupt_pages_init(struct corrupt_pages *d)
{
    *d = (struct corrupt_pages){.len = 0};
    ensure(pthread_mutex_init(&d->mutex, NULL) == 0);
    list_init(&d->items);
    map_init(&d->by_id);
}

static void adjust_counts(struct corrupt_pages *d, const struct corrupt_entry *entry, int delta)
{
    if (!entry->is_rewritten) {
        atomic_fetch_add(entry->contents != NULL ? &d->repairable : &d->missing, (size_t)delta);
    }
}

static void remove_entry(struct corrupt_pages *d, struct corrupt_entry *entry)
{
    adjust_counts(d, entry, -1);
    ensure(map_remove(&d->by_id, entry->ref.id) == entry);
    list_remove(&entry->node);
    atomic_fetch_sub(&d->len, 1);
    frame_unref(entry->contents);
    mem_free(entry);
}

static void unlock_after_change(struct corrupt_pages *d)
{
    uint64_t oldest = 0;
    LIST_FOREACH (&d->items, n) {
        const struct corrupt_entry *entry = LIST_ENTRY(n, struct corrupt_entry, node);
        if (entry->contents == NULL && !entry->is_rewritten) {
            oldest = entry->ref.id;
            break;
        }
    }
    atomic_store(&d->oldest_missing, oldest);
    (void)pthread_mutex_unlock(&d->mutex);
}

void corrupt_pages_deinit(struct corrupt_pages *d)
{
    LIST_FOREACH (&d->items, n) {
        remove_entry(d, LIST_ENTRY(n, struct corrupt_entry, node));
    }
    ensure(d->repairable == 0 && d->missing == 0);
    map_deinit(&d->by_id);
    (void)pthread_mutex_destroy(&d->mutex);
}

void corrupt_pages_add(struct corrupt_pages *d, struct page_ref ref, struct bolt_frame *contents)
{
    (void)pthread_mutex_lock(&d->mutex);
    struct corrupt_entry *entry = map_get(&d->by_id, ref.id);
    if (entry != NULL && entry->ref.checksum == ref.checksum &&
        (entry->contents != NULL || contents == NULL)) {
        (void)pthread_mutex_unlock(&d->mutex);
        frame_unref(contents);
        return;
    }
    bool is_new = entry == NULL;
    if (entry != NULL) {
        remove_entry(d, entry);
    }
    if (d->len < CORRUPT_PAGES_MAX) {
        entry = mem_zalloc(sizeof(*entry));
        entry->ref = ref;
        entry->contents = contents;
        contents = NULL;
        list_push_back(&d->items, &entry->node);
        ensure(map_put(&d->by_id, ref.id, entry) == NULL);
        atomic_fetch_add(&d->len, 1);
        adjust_counts(d, entry, 1);
        atomic_fetch_add(&d->detected, is_new);
    }
    unlock_after_change(d);
    frame_unref(contents);
}

bool corrupt_pages_find(struct corrupt_pages *d, struct page_ref ref, struct bolt_frame **out)
{
    *out = NULL;
    if (corrupt_pages_is_empty(d)) {
        return false;
    }
    (void)pthread_mutex_lock(&d->mutex);
    const struct corrupt_entry *entry = map_get(&d->by_id, ref.id);
    bool is_known = entry != NULL && entry->ref.checksum == ref.checksum;
    *out = is_known ? frame_ref(entry->contents) : NULL;
    (void)pthread_mutex_unlock(&d->mutex);
    return is_known;
}

/* Returns true if the extent has an entry, with or without contents as requested, that no commit
 * has rewritten. */
static bool is_unrepaired(struct corrupt_pages *d, uint64_t id, bool has_contents)
{
    (void)pthread_mutex_lock(&d->mutex);
    const struct corrupt_entry *entry = map_get(&d->by_id, id);
    bool is_match =
        entry != NULL && (entry->contents != NULL) == has_contents && !entry->is_rewritten;
    (void)pthread_mutex_unlock(&d->mutex);
    return is_match;
}

bool corrupt_pages_is_repairable(struct corrupt_pages *d, uint64_t id)
{
    return atomic_load_explicit(&d->repairable, memory_order_relaxed) > 0 &&
           is_unrepaired(d, id, true);
}

bool corrupt_pages_is_missing(struct corrupt_pages *d, uint64_t id)
{
    return atomic_load_explicit(&d->missing, memory_order_relaxed) > 0 &&
           is_unrepaired(d, id, false);
}

void corrupt_pages_forget(struct corrupt_pages *d, uint64_t id)
{
    if (corrupt_pages_is_empty(d)) {
        return;
    }
    (void)pthread_mutex_lock(&d->mutex);
    struct corrupt_entry *entry = map_get(&d->by_id, id);
    if (entry != NULL && entry->contents == NULL) {
        remove_entry(d, entry);
    }
    unlock_after_change(d);
}

void corrupt_pages_on_commit(struct corrupt_pages *d, const struct freelist *f)
{
    if (corrupt_pages_is_empty(d)) {
        return;
    }
    (void)pthread_mutex_lock(&d->mutex);
    LIST_FOREACH (&d->items, n) {
        struct corrupt_entry *entry = LIST_ENTRY(n, struct corrupt_entry, node);
        /* keep the entry for readers of older states */
        if (bitmap_get(&f->pending_bits, entry->ref.id)) {
            adjust_counts(d, entry, -1); /* does nothing once is_rewritten is set */
            entry->is_rewritten = true;
        } else if (entry->is_rewritten || freelist_is_freed(f, entry->ref.id)) {
            remove_entry(d, entry);
        }
    }
    unlock_after_change(d);
}
