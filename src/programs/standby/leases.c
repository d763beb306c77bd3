/* SPDX-License-Identifier: Apache-2.0
 *
 * Copies the source's leases and their granted TTLs.
 *
 * Every change comes from a lookup on the source, which its leader answers. Lookups run in rounds,
 * and each round becomes at most one entry. Two things request them: a put with a lease that may be
 * new, and a periodic comparison with the source's list of leases.
 */
#include "core/db_access.h"
#include "schema/schema.h"
#include "standby/internal.h"

enum { LIST_MS = 30000, COMPARE_STEP = 8192 /* IDs per tick */ };
enum { LIST_LEASES = 2, LEASE_ID = 1, TTL_GRANTED = 4, ENTRY_LEASE = 1 };

/* Returns the granted TTL, or 0 for an unknown lease. *out_is_copied is false if the lease is
 * unknown, a placeholder, or has a checkpoint from the seed, which the source may have renewed. */
static int64_t local_ttl(struct standby *s, int64_t id, bool *out_is_copied)
{
    struct lease_info info = {0};
    *out_is_copied = core_lease_info(driver_core(s->driver), id, 0, &info) == 0 &&
                     info.granted_ttl_s != MVCC_PLACEHOLDER_TTL_S && info.remaining_ttl_s == 0;
    return info.granted_ttl_s;
}

void leases_on_put(void *standby, const struct wire_kv *kv)
{
    struct standby *s = standby;
    struct leases *l = &s->leases;
    bool is_copied;
    (void)local_ttl(s, kv->lease, &is_copied);
    /* The lease of a new key may have been revoked and granted again with the same ID. */
    if (is_copied && kv->version > 1) {
        return;
    }
    for (size_t i = 0; i < l->used_count; i++) {
        if (l->used[i] == kv->lease) {
            return;
        }
    }
    uint64_t soon_ms = env_mono_ms(s->env) + STANDBY_RETRY_MS;
    if (l->used_count < ARRAY_LEN(l->used)) {
        l->used[l->used_count++] = kv->lease;
    } else if (soon_ms < l->copy.due_ms) {
        l->copy.due_ms = soon_ms;
    }
    if (l->used_count == ARRAY_LEN(l->used)) {
        standby_wake(s);
    }
}

/* ---- the list ---- */

static void comparison_end(struct standby *s, const char *problem)
{
    struct leases *l = &s->leases;
    l->stage = LEASES_IDLE;
    mem_free(l->ids);
    l->ids = NULL;
    copy_end(s, &l->copy, problem);
}

/* Adds the source's IDs to the local ones. */
static int ids_sort(struct standby *s, struct buf *error)
{
    struct leases *l = &s->leases;
    struct wire_scan list, lease;
    size_t count = l->id_count;
    for (wire_scan_init(&list, buf_slice(&l->list.response)); wire_scan_next(&list);) {
        count++;
    }
    l->ids = mem_realloc(l->ids, (count + 1) * sizeof(*l->ids));
    for (wire_scan_init(&list, buf_slice(&l->list.response)); wire_scan_next(&list);) {
        wire_scan_init(&lease, list.type == WIRE_LEN ? list.bytes : SLICE_NULL);
        if (list.field == LIST_LEASES && wire_scan_next(&lease) && lease.field == LEASE_ID) {
            l->ids[l->id_count++] = (struct lease_time){UINT64_MAX, (int64_t)lease.number};
        }
    }
    lease_times_sort(l->ids, l->id_count); /* by ID, because no lease of a standby expires */
    if (list.err != 0) {
        buf_append_cstr(error, "the source's list of leases is malformed");
    }
    return list.err;
}

static void list_continue(struct standby *s)
{
    struct leases *l = &s->leases;
    struct core *core = driver_core(s->driver);
    if (l->stage == LEASES_IDLE && copy_begin(s, &l->copy)) {
        l->stage = LEASES_LISTING;
        source_request(s, &l->list, SOURCE_LEASES, SLICE_NULL, LIST_MS);
    } else if (l->stage == LEASES_LISTING && l->list.call == NULL && l->list.failure[0] != '\0') {
        comparison_end(s, l->list.failure);
    } else if (l->stage == LEASES_LISTING && l->list.call == NULL) {
        l->stage = LEASES_SORTING;
        l->next = 0;
        l->id_count = core_lease_count(core);
        l->ids = mem_alloc((l->id_count + 1) * sizeof(*l->ids));
        core_lease_times(core, l->ids);
        standby_job_run(s, &l->job, ids_sort);
    } else if (l->stage == LEASES_SORTING && !l->job.is_busy) {
        l->stage = LEASES_COMPARING;
        source_request_end(&l->list);
        if (l->job.err != 0) {
            comparison_end(s, buf_cstr(&l->job.error));
        }
    } else if (l->stage == LEASES_COMPARING && l->next == l->id_count) {
        comparison_end(s, NULL);
    }
}

/* ---- lookups ---- */

static void lookup_start(struct standby *s, int64_t id)
{
    struct leases *l = &s->leases;
    struct buf body = BUF_INIT;
    wire_append_u64(&body, LEASE_ID, (uint64_t)id);
    l->lookup_ids[l->lookup_count] = id;
    source_request(s, &l->lookups[l->lookup_count++], SOURCE_LEASE_TTL, buf_slice(&body),
                   STANDBY_CALL_MS);
    buf_deinit(&body);
}

static void round_start(struct standby *s)
{
    struct leases *l = &s->leases;
    while (l->used_count > 0) {
        lookup_start(s, l->used[--l->used_count]);
    }
    for (size_t n = 0; l->stage == LEASES_COMPARING && l->next < l->id_count && n < COMPARE_STEP &&
                       l->lookup_count < STANDBY_LOOKUPS_MAX;
         n++) {
        int64_t id = l->ids[l->next++].id;
        bool is_common = l->next < l->id_count && l->ids[l->next].id == id, is_copied;
        l->next += is_common;
        (void)local_ttl(s, id, &is_copied);
        if (!is_common || !is_copied || l->copy.is_forced) {
            lookup_start(s, id);
        }
    }
    if (l->stage == LEASES_COMPARING && l->lookup_count == 0) {
        standby_wake(s);
    }
}

/* A comparison that has not begun its lookups yet will repeat the failed ones. */
static void round_failed(struct standby *s, const char *problem)
{
    struct leases *l = &s->leases;
    if (l->stage == LEASES_IDLE || (l->stage == LEASES_COMPARING && l->next > 0)) {
        comparison_end(s, problem);
    }
}

static void change_append(struct standby *s, int64_t id, int64_t ttl_s, struct buf *out)
{
    struct buf lease = BUF_INIT;
    bool is_copied;
    int64_t local_s = local_ttl(s, id, &is_copied);
    if (local_s != ttl_s || (!is_copied && ttl_s != 0 && ttl_s != MVCC_PLACEHOLDER_TTL_S)) {
        s->copies += ttl_s != 0 && (!is_copied || ttl_s > local_s);
        schema_lease_encode(&lease, &(struct schema_lease){id, ttl_s, 0});
        wire_append_message(out, ENTRY_LEASE, buf_slice(&lease));
    }
    buf_deinit(&lease);
}

static void round_store(struct standby *s)
{
    struct leases *l = &s->leases;
    struct buf changes = BUF_INIT;
    /* Without a verified history, the source may be a restored one (S3). */
    const char *failure = s->follow.is_verified ? NULL : "the connection to the source was lost";
    for (size_t i = 0; i < l->lookup_count; i++) {
        struct source_call *c = &l->lookups[i];
        if (c->failure[0] != '\0') {
            failure = c->failure;
        } else {
            change_append(s, l->lookup_ids[i], (int64_t)source_number(c, TTL_GRANTED), &changes);
        }
        source_request_end(c);
    }
    l->lookup_count = 0;
    if (changes.len > 0 && s->follow.is_verified) {
        standby_propose(s, &l->entry, &(struct wire_standby){.leases = buf_slice(&changes)});
    }
    if (failure != NULL) {
        round_failed(s, failure);
    }
    buf_deinit(&changes);
    standby_wake(s);
}

void leases_tick(struct standby *s)
{
    struct leases *l = &s->leases;
    bool is_waiting = l->entry.is_busy;
    for (size_t i = 0; i < l->lookup_count; i++) {
        is_waiting = is_waiting || l->lookups[i].call != NULL;
    }
    if (is_waiting) {
        return;
    }
    if (l->lookup_count > 0) {
        round_store(s);
        l->round_ms = env_mono_ms(s->env);
        return;
    }
    if (l->entry.as.req.err != 0) {
        round_failed(s, err_text(l->entry.as.req.err));
        l->entry.as.req.err = 0;
    }
    list_continue(s);
    /* The pause lets the puts of a busy lease share one lookup. */
    bool is_due = l->stage == LEASES_COMPARING || l->used_count == ARRAY_LEN(l->used) ||
                  env_mono_ms(s->env) - l->round_ms >= STANDBY_TICK_MS;
    if (is_due && s->follow.is_verified) {
        round_start(s);
    }
}

void leases_end(struct standby *s)
{
    struct leases *l = &s->leases;
    if (l->list.call != NULL) {
        client_call_cancel(l->list.call); /* otherwise a job may be reading its response */
    }
    for (size_t i = 0; i < l->lookup_count; i++) {
        source_request_end(&l->lookups[i]);
    }
}
