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

enum { COMPARE_STEP = 8192 /* IDs per tick */, ENTRY_LEASE = 1, LIST_ARENA_BYTES = 1 << 16 };

/* Returns the granted TTL, or 0 for an unknown lease. *out_is_copied is false if the lease is
 * unknown, a placeholder, or has a checkpoint from the seed, which the source may have renewed. */
static int64_t local_ttl(struct standby *s, int64_t id, bool *out_is_copied)
{
    struct lease_info info = {0};
    *out_is_copied = core_lease_info(driver_core(s->driver), id, 0, &info) == 0 &&
                     info.granted_ttl_s != MVCC_PLACEHOLDER_TTL_S && info.remaining_ttl_s == 0;
    return info.granted_ttl_s;
}

void standby_leases_on_put(void *standby, const struct wire_kv *kv)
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
    standby_copy_end(s, &l->copy, problem);
}

/* Adds the source's IDs to the local ones. */
static int ids_sort(struct standby *s, struct buf *error)
{
    struct leases *l = &s->leases;
    Etcdserverpb__LeaseLeasesResponse list;
    struct arena arena;
    arena_init(&arena, LIST_ARENA_BYTES);
    int err = wire_pb_unpack(&etcdserverpb__lease_leases_response__descriptor,
                             buf_slice(&l->list.response), &arena, &list.base);
    if (err == 0) {
        l->ids = mem_realloc(l->ids, (l->id_count + list.n_leases + 1) * sizeof(*l->ids));
        for (size_t i = 0; i < list.n_leases; i++) {
            l->ids[l->id_count++] = (struct lease_time){UINT64_MAX, list.leases[i]->id};
        }
        lease_times_sort(l->ids, l->id_count); /* by ID, because no lease of a standby expires */
    } else {
        buf_printf(error, "cannot read the source's list of leases: %s", err_text(err));
    }
    arena_deinit(&arena);
    return err;
}

static void list_continue(struct standby *s)
{
    struct leases *l = &s->leases;
    struct core *core = driver_core(s->driver);
    if (l->stage == LEASES_IDLE && s->follow.is_verified &&
        standby_copy_begin(s, &l->copy, STANDBY_POLL_MS)) {
        l->stage = LEASES_LISTING;
        standby_source_request(s, &l->list, SOURCE_LEASES, NULL);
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
        standby_source_request_end(&l->list);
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
    Etcdserverpb__LeaseTimeToLiveRequest request = ETCDSERVERPB__LEASE_TIME_TO_LIVE_REQUEST__INIT;
    l->lookup_ids[l->lookup_count] = request.id = id;
    standby_source_request(s, &l->lookups[l->lookup_count++], SOURCE_LEASE_TTL, &request.base);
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
            change_append(s, l->lookup_ids[i], c->as.lease.grantedttl, &changes);
        }
        standby_source_request_end(c);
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

void standby_leases_tick(struct standby *s)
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

void standby_leases_drop_unused(struct standby *s, struct standby_request *r)
{
    size_t count = core_lease_count(driver_core(s->driver));
    struct lease_time *ids = mem_alloc_array(count + 1, sizeof(*ids));
    struct buf changes = BUF_INIT;
    core_lease_times(driver_core(s->driver), ids);
    for (size_t i = 0; i < count; i++) {
        change_append(s, ids[i].id, 0, &changes); /* has no effect on a lease with keys */
    }
    if (changes.len > 0) {
        standby_propose(s, r, &(struct wire_standby){.leases = buf_slice(&changes)});
    }
    buf_deinit(&changes);
    mem_free(ids);
}

void standby_leases_end(struct standby *s)
{
    struct leases *l = &s->leases;
    if (l->list.call != NULL) {
        client_call_cancel(l->list.call); /* otherwise a job may be reading its response */
    }
    for (size_t i = 0; i < l->lookup_count; i++) {
        standby_source_request_end(&l->lookups[i]);
    }
}
