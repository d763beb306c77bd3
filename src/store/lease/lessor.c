/* SPDX-License-Identifier: Apache-2.0
 *
 * The lessor's implementation. Two heaps order the leases by expiry and by next checkpoint. Ties
 * are broken by ID, so runs are deterministic.
 */
#include "lease/lessor.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/err.h"
#include "base/heap.h"
#include "base/thread_role.h"
#include "base/limits.h"
#include "base/list.h"
#include "base/map.h"
#include "lease/lease_keys.h"
#include "schema/schema.h"

#define NEVER UINT64_MAX

enum { MS_PER_S = 1000, PROMOTE_BATCH = 5000 };

struct lease {
    struct list_node node;
    int64_t id;
    int64_t ttl_s;
    int64_t remaining_ttl_s;
    uint64_t last_checkpoint_seq; /* newest checkpoint issued, possibly in flight; 0 = none */
    uint64_t expiry_ms;           /* NEVER if there is none */
    size_t times_index;           /* position in lessor.times */
    struct heap_node in_expiry;
    struct heap_node in_checkpoint;
    struct lease_keys keys;
};

struct lessor {
    struct lease_ttls ttls;
    struct lessor_options opts;
    struct map by_id;
    struct list all; /* in order of creation */
    size_t count;
    size_t key_total;         /* attached to any lease */
    struct lease_time *times; /* `count` elements; a dense array for lessor_times() */
    size_t times_cap;
    struct heap by_expiry; /* keyed by expiry, or by the next revocation retry */
    struct heap by_checkpoint;
    uint64_t checkpoint_seq; /* number of checkpoints issued, plus 1 */
    bool is_primary;
    uint64_t credit_ms; /* all times in here are behind the caller's clock by this much */

    /* State of a promotion until all leases have been restarted. */
    struct lease *next_to_restart; /* NULL = done */
    uint64_t promoted_ms;
    uint64_t extend_ms;
    struct map expiries_per_second;
};

static struct lease *next_lease(const struct lessor *l, const struct lease *lease)
{
    struct list_node *next = lease->node.next;
    return next == &l->all.head ? NULL : LIST_ENTRY(next, struct lease, node);
}

/* ---- heaps ---- */

/* Inserts or moves a heap node. NEVER removes it. */
static void schedule(struct heap *h, struct heap_node *n, const struct lease *l, uint64_t due_ms)
{
    if (due_ms == NEVER) {
        heap_remove(h, n);
    } else {
        heap_put(h, n, due_ms, (uint64_t)l->id ^ (uint64_t)INT64_MIN);
    }
}

static void expiry_set(struct lessor *l, struct lease *lease, uint64_t expiry_ms)
{
    lease->expiry_ms = expiry_ms;
    l->times[lease->times_index].expiry_ms = expiry_ms;
}

static void expiry_schedule(struct lessor *l, struct lease *lease, uint64_t due_ms)
{
    schedule(&l->by_expiry, &lease->in_expiry, lease, due_ms);
}

/* ---- lifecycle ---- */

struct lessor *lessor_create(const struct lessor_options *opts)
{
    struct lessor *l = mem_zalloc(sizeof(*l));
    l->opts = *opts;
    l->checkpoint_seq = 1;
    if (l->opts.checkpoint_ms == 0) {
        l->opts.checkpoint_ms = LEASE_CHECKPOINT_MS;
    }
    map_init(&l->by_id);
    map_init(&l->expiries_per_second);
    list_init(&l->all);
    return l;
}

void lessor_reset(struct lessor *l)
{
    heap_clear(&l->by_expiry);
    heap_clear(&l->by_checkpoint);
    LIST_FOREACH (&l->all, n) {
        struct lease *lease = LIST_ENTRY(n, struct lease, node);
        lease_keys_deinit(&lease->keys);
        mem_free(lease);
    }
    list_init(&l->all);
    map_deinit(&l->by_id);
    map_init(&l->by_id);
    l->next_to_restart = NULL;
    l->count = 0;
}

void lessor_destroy(struct lessor *l)
{
    if (l == NULL) {
        return;
    }
    lessor_reset(l);
    mem_free(l->times);
    map_deinit(&l->expiries_per_second);
    map_deinit(&l->by_id);
    heap_deinit(&l->by_expiry);
    heap_deinit(&l->by_checkpoint);
    mem_free(l);
}

static struct lease *lease_find(const struct lessor *l, int64_t id)
{
    return map_get(&l->by_id, (uint64_t)id);
}

static struct lease *lease_add(struct lessor *l, int64_t id, int64_t ttl_s, int64_t remaining_s)
{
    struct lease *lease = mem_zalloc(sizeof(*lease));
    lease->id = id;
    lease->ttl_s = ttl_s < l->opts.min_ttl_s ? l->opts.min_ttl_s : ttl_s;
    lease->remaining_ttl_s = remaining_s;
    ARRAY_RESERVE(l->times, l->count, l->times_cap, 16);
    lease->times_index = l->count;
    l->times[l->count].id = id;
    expiry_set(l, lease, NEVER);
    lease_keys_init(&lease->keys);
    list_push_back(&l->all, &lease->node);
    (void)map_put(&l->by_id, (uint64_t)id, lease);
    l->count++;
    return lease;
}

int lessor_load(struct lessor *l, struct slice key, struct slice value)
{
    struct schema_lease row;
    int err = schema_lease_decode(value, &row);
    if (err != 0) {
        return err;
    }
    if (key.len != SCHEMA_LEASE_KEY_BYTES || (int64_t)load_be64(key.data) != row.id ||
        row.ttl_s > LIMIT_LEASE_TTL_S || lease_find(l, row.id) != NULL) {
        return ERR_MALFORMED;
    }
    (void)lease_add(l, row.id, row.ttl_s, row.remaining_ttl_s);
    return 0;
}

static void row_key(int64_t id, uint8_t out[SCHEMA_LEASE_KEY_BYTES])
{
    store_be64(out, (uint64_t)id);
}

static void row_put(struct lessor *l, const struct lease *lease)
{
    uint8_t key[SCHEMA_LEASE_KEY_BYTES];
    row_key(lease->id, key);
    struct schema_lease row = {lease->id, lease->ttl_s, lease->remaining_ttl_s};
    struct buf value = BUF_INIT;
    schema_lease_encode(&value, &row);
    backend_put(l->opts.backend, l->opts.bucket_lease, slice_make(key, sizeof(key)),
                buf_slice(&value));
    buf_deinit(&value);
}

/* ---- timers ---- */

/* Returns the checkpointed remaining TTL if there is one, and otherwise the full TTL. */
static int64_t effective_ttl_s(const struct lease *lease)
{
    return lease->remaining_ttl_s > 0 ? lease->remaining_ttl_s : lease->ttl_s;
}

static void checkpoint_schedule(struct lessor *l, struct lease *lease, uint64_t now_ms)
{
    bool is_due = l->opts.is_checkpointing && l->is_primary &&
                  effective_ttl_s(lease) > l->opts.checkpoint_ms / MS_PER_S;
    schedule(&l->by_checkpoint, &lease->in_checkpoint, lease,
             is_due ? now_ms + l->opts.checkpoint_ms : NEVER);
}

static void lease_start(struct lessor *l, struct lease *lease, uint64_t now_ms)
{
    expiry_set(l, lease,
               l->is_primary ? now_ms + (uint64_t)effective_ttl_s(lease) * MS_PER_S : NEVER);
    expiry_schedule(l, lease, lease->expiry_ms);
}

static void clear_expiry_counts(struct lessor *l)
{
    if (l->expiries_per_second.cap > 0) {
        map_deinit(&l->expiries_per_second);
        map_init(&l->expiries_per_second);
    }
}

static void clear_all_timers(struct lessor *l)
{
    l->next_to_restart = NULL;
    clear_expiry_counts(l);
    heap_clear(&l->by_expiry);
    heap_clear(&l->by_checkpoint);
    LIST_FOREACH (&l->all, n) {
        struct lease *lease = LIST_ENTRY(n, struct lease, node);
        expiry_set(l, lease, NEVER);
        lease->last_checkpoint_seq = 0;
    }
}

/* ---- promotion ---- */

/* Assigns an expiry to the first second at or after `first` that has fewer than 3/4 of
 * LEASE_REVOKE_RATE, so that revocations do not pile up. For each second the map stores its number
 * of expiries or, above the limit, how many seconds to skip. */
static uint64_t reserve_expiry_second(struct lessor *l, uint64_t first)
{
    const uintptr_t limit = LEASE_REVOKE_RATE * 3 / 4;
    uint64_t second = first;
    uintptr_t stored;
    while ((stored = (uintptr_t)map_get(&l->expiries_per_second, second)) > limit) {
        second += stored - limit;
    }
    (void)map_put(&l->expiries_per_second, second, (void *)(stored + 1));
    if (second > first) {
        (void)map_put(&l->expiries_per_second, first, (void *)(limit + second - first));
    }
    return second;
}

static void restart_lease(struct lessor *l, struct lease *lease)
{
    uint64_t due_ms = l->promoted_ms + l->extend_ms + (uint64_t)effective_ttl_s(lease) * MS_PER_S;
    if (l->count >= LEASE_REVOKE_RATE) {
        due_ms = reserve_expiry_second(l, due_ms / MS_PER_S) * MS_PER_S + due_ms % MS_PER_S;
    }
    expiry_set(l, lease, due_ms);
    expiry_schedule(l, lease, due_ms);
    checkpoint_schedule(l, lease, l->promoted_ms);
}

bool lessor_promote_step(struct lessor *l)
{
    assert_thread(THREAD_MAIN);
    for (size_t i = 0; i < PROMOTE_BATCH && l->next_to_restart != NULL; i++) {
        struct lease *lease = l->next_to_restart;
        l->next_to_restart = next_lease(l, lease);
        /* otherwise it was granted or renewed since the promotion */
        if (lease->expiry_ms == NEVER) {
            restart_lease(l, lease);
        }
    }
    if (l->next_to_restart == NULL) {
        clear_expiry_counts(l);
    }
    return l->next_to_restart != NULL;
}

void lessor_promote(struct lessor *l, uint64_t now_ms, uint64_t extend_ms)
{
    assert_thread(THREAD_MAIN);
    clear_all_timers(l);
    l->is_primary = true;
    l->promoted_ms = now_ms - l->credit_ms;
    l->extend_ms = extend_ms;
    l->next_to_restart =
        list_is_empty(&l->all) ? NULL : LIST_ENTRY(list_first(&l->all), struct lease, node);
    (void)lessor_promote_step(l);
}

void lessor_demote(struct lessor *l)
{
    assert_thread(THREAD_MAIN);
    l->is_primary = false;
    clear_all_timers(l);
}

void lessor_credit(struct lessor *l, uint64_t ms)
{
    l->credit_ms += ms;
}

bool lessor_is_primary(const struct lessor *l)
{
    return l->is_primary;
}

int lessor_renew(struct lessor *l, int64_t id, uint64_t now_ms, int64_t *out_ttl_s,
                 uint64_t *checkpoint_seq)
{
    uint64_t cleared_seq = *checkpoint_seq;
    now_ms -= l->credit_ms;
    assert_thread(THREAD_MAIN);
    *checkpoint_seq = 0;
    if (!l->is_primary) {
        return ERR_RPC_NOT_PRIMARY_LESSOR;
    }
    struct lease *lease = lease_find(l, id);
    if (lease == NULL) {
        return ERR_RPC_LEASE_NOT_FOUND;
    }
    if (now_ms >= lease->expiry_ms) {
        return ERR_AGAIN;
    }
    *out_ttl_s = lease->ttl_s;
    /* A checkpoint that is applied or in flight would shorten this renewal after a leader
     * change. */
    if (l->opts.is_checkpointing &&
        (lease->remaining_ttl_s > 0 || lease->last_checkpoint_seq > cleared_seq)) {
        *checkpoint_seq = l->checkpoint_seq;
    } else {
        lease->last_checkpoint_seq = 0;
        lease_start(l, lease, now_ms);
    }
    return 0;
}

size_t lessor_expired(struct lessor *l, uint64_t now_ms, int64_t *out_ids, size_t max)
{
    struct heap *h = &l->by_expiry;
    size_t n = 0;
    ensure(h->len == 0 || l->is_primary);
    now_ms -= l->credit_ms;
    max = max < LEASE_EXPIRED_MAX ? max : LEASE_EXPIRED_MAX;
    while (n < max && h->len > 0 && h->slots[0].key <= now_ms) {
        struct lease *lease = container_of(h->slots[0].node, struct lease, in_expiry);
        out_ids[n++] = lease->id;
        expiry_schedule(l, lease, now_ms + LEASE_RETRY_MS);
    }
    return n;
}

uint64_t lessor_next_expiry_ms(const struct lessor *l)
{
    return l->by_expiry.len == 0 ? NEVER : l->by_expiry.slots[0].key + l->credit_ms;
}

size_t lessor_checkpoints(struct lessor *l, uint64_t now_ms, struct lease_checkpoint *out,
                          size_t max)
{
    struct heap *h = &l->by_checkpoint;
    size_t n = 0;
    ensure(h->len == 0 || l->is_primary);
    now_ms -= l->credit_ms;
    while (n < max && h->len > 0 && h->slots[0].key <= now_ms) {
        struct lease *lease = container_of(h->slots[0].node, struct lease, in_checkpoint);
        /* Always reschedule, because this checkpoint may be skipped or its proposal lost. */
        schedule(h, &lease->in_checkpoint, lease, now_ms + l->opts.checkpoint_ms);
        if (now_ms >= lease->expiry_ms) {
            continue;
        }
        int64_t expires_in_s = (int64_t)((lease->expiry_ms - now_ms + MS_PER_S - 1) / MS_PER_S);
        if (expires_in_s < lease->ttl_s) {
            out[n++] = (struct lease_checkpoint){lease->id, expires_in_s};
            lease->last_checkpoint_seq = ++l->checkpoint_seq;
        }
    }
    return n;
}

/* ---- changes made by applied entries ---- */

static void ttl_count(struct lessor *l, int64_t ttl_s)
{
    size_t i = 0;
    while (i < LEASE_TTL_BUCKETS && ttl_s > (int64_t)1 << i) {
        i++;
    }
    ensure(i <= LEASE_TTL_BUCKETS);
    l->ttls.counts[i]++;
    l->ttls.sum_s += (uint64_t)ttl_s;
}

const struct lease_ttls *lessor_ttls(const struct lessor *l)
{
    return &l->ttls;
}

int lessor_grant(struct lessor *l, int64_t id, int64_t ttl_s, uint64_t now_ms, int64_t *out_ttl_s)
{
    assert_thread(THREAD_MAIN);
    if (id == 0) {
        return ERR_RPC_LEASE_NOT_FOUND;
    }
    if (ttl_s > LIMIT_LEASE_TTL_S) {
        return ERR_RPC_LEASE_TTL_TOO_LARGE;
    }
    if (lease_find(l, id) != NULL) {
        return ERR_RPC_LEASE_EXISTS;
    }
    struct lease *lease = lease_add(l, id, ttl_s, 0);
    lease_start(l, lease, now_ms - l->credit_ms);
    checkpoint_schedule(l, lease, now_ms - l->credit_ms);
    row_put(l, lease);
    ttl_count(l, lease->ttl_s);
    *out_ttl_s = lease->ttl_s;
    return 0;
}

int lessor_remove(struct lessor *l, int64_t id)
{
    struct lease *lease = lease_find(l, id);
    assert_thread(THREAD_MAIN);
    if (lease == NULL) {
        return ERR_RPC_LEASE_NOT_FOUND;
    }
    heap_remove(&l->by_expiry, &lease->in_expiry);
    heap_remove(&l->by_checkpoint, &lease->in_checkpoint);
    (void)map_remove(&l->by_id, (uint64_t)id);
    l->next_to_restart = l->next_to_restart == lease ? next_lease(l, lease) : l->next_to_restart;
    list_remove(&lease->node);
    ensure(l->count > 0);
    l->count--;
    if (lease->times_index < l->count) { /* fill the gap with the last element */
        l->times[lease->times_index] = l->times[l->count];
        lease_find(l, l->times[lease->times_index].id)->times_index = lease->times_index;
    }
    uint8_t key[SCHEMA_LEASE_KEY_BYTES];
    row_key(id, key);
    backend_delete(l->opts.backend, l->opts.bucket_lease, slice_make(key, sizeof(key)));
    l->key_total -= lease->keys.count;
    lease_keys_deinit(&lease->keys);
    mem_free(lease);
    return 0;
}

void lessor_copy(struct lessor *l, int64_t id, int64_t ttl_s)
{
    struct lease *lease = lease_find(l, id);
    ensure(!l->is_primary);
    if (ttl_s == 0 && lease != NULL && lessor_key_count(l, id) == 0) {
        ensure(lessor_remove(l, id) == 0);
    } else if (id != 0 && ttl_s > 0 && ttl_s <= LIMIT_LEASE_TTL_S) {
        lease = lease != NULL ? lease : lease_add(l, id, ttl_s, 0);
        lease->ttl_s = ttl_s < l->opts.min_ttl_s ? l->opts.min_ttl_s : ttl_s;
        lease->remaining_ttl_s = 0;
        row_put(l, lease);
    }
}

void lessor_checkpoint(struct lessor *l, int64_t id, int64_t remaining_ttl_s, bool is_persisted,
                       uint64_t now_ms)
{
    struct lease *lease = lease_find(l, id);
    if (lease == NULL) {
        return;
    }
    lease->remaining_ttl_s = remaining_ttl_s;
    if (is_persisted) {
        row_put(l, lease);
    }
    checkpoint_schedule(l, lease, now_ms - l->credit_ms);
}

/* ---- keys ---- */

bool lessor_has(const struct lessor *l, int64_t id)
{
    return lease_find(l, id) != NULL;
}

bool lessor_attach(struct lessor *l, int64_t id, struct slice key)
{
    struct lease *lease = lease_find(l, id);
    assert_thread(THREAD_MAIN);
    if (lease == NULL) {
        return false;
    }
    size_t before = lease->keys.count;
    lease_keys_add(&lease->keys, key);
    l->key_total += lease->keys.count - before;
    return true;
}

void lessor_detach(struct lessor *l, int64_t id, struct slice key)
{
    struct lease *lease = lease_find(l, id);
    if (lease != NULL) {
        l->key_total -= lease_keys_remove(&lease->keys, key);
    }
}

size_t lessor_key_count(struct lessor *l, int64_t id)
{
    struct lease *lease = lease_find(l, id);
    return lease == NULL ? 0 : lease->keys.count;
}

uint64_t lessor_key_bytes(struct lessor *l, int64_t id)
{
    struct lease *lease = lease_find(l, id);
    return lease == NULL ? 0 : lease->keys.bytes;
}

struct slice lessor_key_at(struct lessor *l, int64_t id, size_t i)
{
    struct lease *lease = lease_find(l, id);
    ensure(lease != NULL);
    return lease_keys_at(&lease->keys, i);
}

void lessor_keys_copy(struct lessor *l, int64_t id, struct lease_copy *out)
{
    const struct lease *lease = lease_find(l, id);
    ensure(lease != NULL);
    lease_keys_copy(&lease->keys, out);
}

/* ---- queries ---- */

int lessor_info(const struct lessor *l, int64_t id, uint64_t now_ms, struct lease_info *out)
{
    const struct lease *lease = lease_find(l, id);
    if (lease == NULL) {
        return ERR_RPC_LEASE_NOT_FOUND;
    }
    int64_t expires_in_s = lease->ttl_s;
    if (lease->expiry_ms != NEVER) {
        expires_in_s = ((int64_t)(lease->expiry_ms + l->credit_ms) - (int64_t)now_ms) / MS_PER_S;
    }
    *out = (struct lease_info){id, lease->ttl_s, lease->remaining_ttl_s, expires_in_s};
    return 0;
}

size_t lessor_count(const struct lessor *l)
{
    return l->count;
}

size_t lessor_key_total(const struct lessor *l)
{
    return l->key_total;
}

void lessor_times(const struct lessor *l, struct lease_time *out)
{
    if (l->count > 0) {
        memcpy(out, l->times, l->count * sizeof(*out));
    }
}

static int by_time(const void *x, const void *y)
{
    const struct lease_time *a = x, *b = y;
    if (a->expiry_ms != b->expiry_ms) {
        return a->expiry_ms < b->expiry_ms ? -1 : 1;
    }
    if (a->id < b->id) {
        return -1;
    }
    return a->id > b->id ? 1 : 0;
}

void lease_times_sort(struct lease_time *times, size_t count)
{
    if (count > 0) {
        qsort(times, count, sizeof(times[0]), by_time);
    }
}

void lessor_check(const struct lessor *l)
{
    heap_check(&l->by_expiry);
    heap_check(&l->by_checkpoint);
    ensure(l->is_primary || (l->by_expiry.len == 0 && l->by_checkpoint.len == 0));
    size_t count = 0;
    LIST_FOREACH (&l->all, n) {
        const struct lease *lease = LIST_ENTRY(n, struct lease, node);
        ensure(lease_find(l, lease->id) == lease);
        ensure(l->times[lease->times_index].id == lease->id);
        ensure(l->times[lease->times_index].expiry_ms == lease->expiry_ms);
        ensure((lease->expiry_ms != NEVER) == heap_contains(&lease->in_expiry));
        lease_keys_check(&lease->keys);
        count++;
    }
    ensure(count == l->count);
    ensure(count == l->by_id.len);
}
