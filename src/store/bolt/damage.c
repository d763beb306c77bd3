/* SPDX-License-Identifier: Apache-2.0 */
#include "bolt/damage.h"

#include "base/buf.h"

struct damaged {
    struct list_node node;
    struct page_ref ref;
    struct bolt_frame *good; /* NULL: not known */
    bool is_written_anew;
};

void damage_init(struct damage *d)
{
    *d = (struct damage){.len = 0};
    ensure(pthread_mutex_init(&d->mutex, NULL) == 0);
    list_init(&d->items);
    map_init(&d->by_id);
}

static void count(struct damage *d, const struct damaged *x, int by)
{
    if (!x->is_written_anew) {
        atomic_fetch_add(x->good != NULL ? &d->mendable : &d->lost, (size_t)by);
    }
}

static void drop(struct damage *d, struct damaged *x)
{
    count(d, x, -1);
    ensure(map_remove(&d->by_id, x->ref.id) == x);
    list_remove(&x->node);
    atomic_fetch_sub(&d->len, 1);
    frame_unpin(x->good);
    mem_free(x);
}

void damage_deinit(struct damage *d)
{
    LIST_FOREACH (&d->items, n) {
        drop(d, LIST_ENTRY(n, struct damaged, node));
    }
    ensure(d->mendable == 0 && d->lost == 0);
    map_deinit(&d->by_id);
    (void)pthread_mutex_destroy(&d->mutex);
}

void damage_add(struct damage *d, struct page_ref ref, struct bolt_frame *good)
{
    (void)pthread_mutex_lock(&d->mutex);
    struct damaged *x = map_get(&d->by_id, ref.id);
    if (x != NULL && x->ref.sum == ref.sum && (x->good != NULL || good == NULL)) {
        (void)pthread_mutex_unlock(&d->mutex);
        frame_unpin(good);
        return;
    }
    bool is_new = x == NULL;
    if (x != NULL) {
        drop(d, x);
    }
    if (d->len < DAMAGE_MAX) {
        x = mem_zalloc(sizeof(*x));
        x->ref = ref;
        x->good = good;
        good = NULL;
        list_push_back(&d->items, &x->node);
        ensure(map_put(&d->by_id, ref.id, x) == NULL);
        atomic_fetch_add(&d->len, 1);
        count(d, x, 1);
        atomic_fetch_add(&d->found, is_new);
    }
    (void)pthread_mutex_unlock(&d->mutex);
    frame_unpin(good);
}

bool damage_find(struct damage *d, struct page_ref ref, struct bolt_frame **out)
{
    *out = NULL;
    if (damage_is_none(d)) {
        return false;
    }
    (void)pthread_mutex_lock(&d->mutex);
    const struct damaged *x = map_get(&d->by_id, ref.id);
    bool is_known = x != NULL && x->ref.sum == ref.sum;
    *out = is_known ? frame_pin(x->good) : NULL;
    (void)pthread_mutex_unlock(&d->mutex);
    return is_known;
}

/* One that no commit has written anew. */
static bool is_open(struct damage *d, uint64_t id, bool is_known)
{
    (void)pthread_mutex_lock(&d->mutex);
    const struct damaged *x = map_get(&d->by_id, id);
    bool is_one = x != NULL && (x->good != NULL) == is_known && !x->is_written_anew;
    (void)pthread_mutex_unlock(&d->mutex);
    return is_one;
}

bool damage_is_mendable(struct damage *d, uint64_t id)
{
    return atomic_load_explicit(&d->mendable, memory_order_relaxed) > 0 && is_open(d, id, true);
}

bool damage_is_lost(struct damage *d, uint64_t id)
{
    return atomic_load_explicit(&d->lost, memory_order_relaxed) > 0 && is_open(d, id, false);
}

void damage_forget(struct damage *d, uint64_t id)
{
    if (damage_is_none(d)) {
        return;
    }
    (void)pthread_mutex_lock(&d->mutex);
    struct damaged *x = map_get(&d->by_id, id);
    if (x != NULL && x->good == NULL) {
        drop(d, x);
    }
    (void)pthread_mutex_unlock(&d->mutex);
}

void damage_settle(struct damage *d, const struct freelist *f)
{
    if (damage_is_none(d)) {
        return;
    }
    (void)pthread_mutex_lock(&d->mutex);
    LIST_FOREACH (&d->items, n) {
        struct damaged *x = LIST_ENTRY(n, struct damaged, node);
        if (bits_get(&f->pending_bits, x->ref.id)) { /* for who reads an older state */
            count(d, x, -1);                         /* 0 from the second time on */
            x->is_written_anew = true;
        } else if (x->is_written_anew || freelist_is_freed(f, x->ref.id)) {
            drop(d, x);
        }
    }
    (void)pthread_mutex_unlock(&d->mutex);
}
