/* SPDX-License-Identifier: Apache-2.0
 *
 * Requests that work on the whole database file: hashes, snapshot views, defragmentation
 * and physical compactions.
 *
 * The newest state is partly in the write buffer, but workers read only the file. A request
 * therefore forces a commit and waits until the file holds everything that was applied when it
 * started. It then acquires the newest view, which a worker reads while the member continues. A
 * hash visits every key on the main thread and on a shared worker, so only one runs at a time.
 *
 * Invariants:
 * - K1 A request stays in its list until it completes, even while its job runs.
 * - K2 Its file position refers to the current database.
 */
#include "core/conditions.h"
#include "core/internal.h"

void core_maintenance_init(struct core *c)
{
    list_init(&c->maintenance.waiting);
    list_init(&c->maintenance.hashes);
    list_init(&c->maintenance.physical);
}

/* ---- hashes ---- */

static bool is_hash(const struct core_request *r)
{
    return r->kind == CORE_HASH || r->kind == CORE_HASH_KV;
}

static void finish_request(struct core *c, struct core_request *r, int err);

/* Clients get the hash that a compaction cached, as from etcd. Comparisons between members and the
 * backup's quorum hashes need the hash of the currently stored records, unless CompactHashCheck is
 * set. */
static void start_hash_kv(struct core *c, struct core_hash *h)
{
    ensure(h->run == NULL);
    bool uses_cache = h->compact_rev == 0 && (h->is_for_client || c->config.compact_hash_check);
    int err = mvcc_hash_begin(state_machine_store(c->machine), h->rev, uses_cache ? &h->hash : NULL,
                              &h->run);
    if (err == 0) {
        mvcc_hash_assume_compaction(h->run, h->compact_rev);
        list_push_back(&c->maintenance.waiting, &h->req.node);
    } else {
        finish_request(c, &h->req, err == 1 ? 0 : err); /* 1: a compaction's hash, from the cache */
    }
}

static void begin(struct core *c, struct core_request *r)
{
    r->header_rev = state_machine_rev(c->machine);
    r->wait = state_machine_position(c->machine);
    if (r->kind == CORE_HASH_KV) {
        start_hash_kv(c, core_hash_of(r));
    } else {
        list_push_back(&c->maintenance.waiting, &r->node);
    }
}

static void run_hash_kv(struct core *c, struct core_hash *h)
{
    ensure(h->run != NULL);
    if (mvcc_hash_collect(h->run, MVCC_HASH_STEP_KEYS) == ERR_AGAIN) {
        c->maintenance.has_more = true;
    } else if (state_machine_poll_durable(c->machine, h->req.wait)) {
        struct core_job *job = core_job_push(c, CORE_JOB_HASH, &h->req);
        mvcc_hash_attach(h->run);
        job->hash = h->run;
    }
}

static void hash_end(struct core_hash *h, bool is_ok)
{
    if (h->run != NULL) {
        mvcc_hash_end(h->run, is_ok);
        h->run = NULL;
    }
}

static void finish_request(struct core *c, struct core_request *r, int err)
{
    c->maintenance.hashing = c->maintenance.hashing == r ? NULL : c->maintenance.hashing;
    core_reply(c, r, err);
}

/* A request right after a compaction waits for that compaction's hash. After half of the request
 * timeout it gets the hash of the stored records, as from an etcd that is still compacting. */
static bool waits_for_compaction(const struct core *c, struct core_request *r)
{
    const struct core_hash *h = core_hash_of(r);
    return h->is_for_client && c->now_ms + core_request_timeout_ms(c) / 2 < r->deadline_ms &&
           mvcc_compact_hash_is_pending(state_machine_store(c->machine), h->rev);
}

/* The request to start now, or NULL. */
static struct core_request *next_hash(const struct core *c)
{
    if (c->maintenance.hashing != NULL || list_is_empty(&c->maintenance.hashes)) {
        return NULL;
    }
    struct core_request *r =
        LIST_ENTRY(list_first(&c->maintenance.hashes), struct core_request, node);
    return waits_for_compaction(c, r) ? NULL : r;
}

static void hashes_next(struct core *c)
{
    for (struct core_request *r; (r = next_hash(c)) != NULL;) {
        list_remove(&r->node);
        c->maintenance.hashing = r;
        begin(c, r);
    }
}

/* ---- all request kinds ---- */

void core_maintenance_start(struct core *c, struct core_request *r)
{
    ensure(!list_node_is_linked(&r->node));
    r->stage = CORE_STAGE_MAINTENANCE;
    if (is_hash(r)) {
        list_push_back(&c->maintenance.hashes, &r->node);
        hashes_next(c);
    } else {
        begin(c, r);
    }
}

/* Ordinary commits perform the defragmentation. A cancellation ends only the wait. */
static void run_defrag(struct core *c, struct core_defrag *d)
{
    if (d->ticket == 0) {
        d->ticket = state_machine_poll_durable(c->machine, d->req.wait)
                        ? state_machine_defrag_request(c->machine)
                        : 0;
        return;
    }
    int err = state_machine_defrag_result(c->machine, d->ticket);
    if (err != ERR_AGAIN) {
        core_reply(c, &d->req, err);
    }
}

/* It would wait for a commit that cannot succeed until another program frees disk space. */
static bool is_blocked(struct core *c, const struct core_request *r)
{
    return core_is_commit_blocked(c) &&
           (r->kind == CORE_DEFRAG || !state_machine_poll_durable(c->machine, r->wait));
}

static void run(struct core *c, struct core_request *r)
{
    if (is_blocked(c, r)) {
        core_maintenance_cancel(c, r, ERR_RPC_DISK_FULL);
    } else if (r->kind == CORE_HASH_KV) {
        run_hash_kv(c, core_hash_of(r));
    } else if (r->kind == CORE_DEFRAG) {
        run_defrag(c, core_defrag_of(r));
    } else if (state_machine_poll_durable(c->machine, r->wait)) {
        if (r->kind == CORE_HASH) {
            (void)core_job_push(c, CORE_JOB_HASH_ALL, r);
        } else {
            ensure(r->kind == CORE_VIEW);
            core_view_of(r)->view = state_machine_view(c->machine);
            core_reply(c, r, 0);
        }
    }
}

void core_maintenance_cancel(struct core *c, struct core_request *r, int err)
{
    ensure(r->stage == CORE_STAGE_MAINTENANCE);
    if (r->has_job) {
        r->is_canceled = true;
        if (r->kind == CORE_HASH_KV) {
            mvcc_hash_cancel(core_hash_of(r)->run);
        }
        return;
    }
    if (r->kind == CORE_HASH_KV) {
        hash_end(core_hash_of(r), false);
    }
    finish_request(c, r, err);
}

void core_maintenance_stop(struct core *c)
{
    ensure(c->is_stopping);
    core_abort_all(c, &c->maintenance.hashes, ERR_RPC_STOPPED);
    LIST_FOREACH (&c->maintenance.waiting, n) {
        core_maintenance_cancel(c, LIST_ENTRY(n, struct core_request, node), ERR_RPC_STOPPED);
    }
    core_abort_all(c, &c->maintenance.physical, ERR_RPC_STOPPED);
    ensure(list_is_empty(&c->maintenance.physical));
}

void core_maintenance_restart(struct core *c)
{
    ensure(!state_machine_is_frozen(c->machine));
    struct list restarting;
    list_init(&restarting);
    list_splice_back(&restarting, &c->maintenance.waiting);
    LIST_FOREACH (&restarting, n) {
        struct core_request *r = LIST_ENTRY(n, struct core_request, node);
        list_remove(n);
        r->wait = state_machine_position(c->machine);
        if (r->kind == CORE_HASH_KV && !r->has_job) {
            hash_end(core_hash_of(r), false);
            start_hash_kv(c, core_hash_of(r));
            continue;
        }
        if (r->kind == CORE_DEFRAG) {
            core_defrag_of(r)->ticket = 0;
        }
        list_push_back(&c->maintenance.waiting, n);
    }
    LIST_FOREACH (&c->maintenance.physical, n) {
        struct core_proposal *p = core_proposal_of(LIST_ENTRY(n, struct core_request, node));
        p->req.wait = p->is_finished ? state_machine_position(c->machine) : p->req.wait;
    }
}

/* ---- compaction ---- */

static void compaction_run(struct core *c)
{
    struct mvcc_hash *hash;
    if (c->is_short_of_space) {
        state_machine_compact_skip_hash(
            c->machine); /* it needs a commit, and its view blocks free pages */
    }
    bool has_more = state_machine_compact_step(c->machine, &hash);
    c->maintenance.has_more = c->maintenance.has_more || has_more;
    if (hash != NULL) {
        struct core_job *job = core_job_push(c, CORE_JOB_HASH, NULL);
        mvcc_hash_attach(hash);
        job->hash = hash;
    }
    struct state_machine_index_job *index = state_machine_index_step(c->machine);
    if (index != NULL) {
        core_job_push(c, CORE_JOB_INDEX_FILE, NULL)->index = index;
    }
}

bool core_is_compaction_awaited(const struct core *c)
{
    return !list_is_empty(&c->maintenance.physical) || !list_is_empty(&c->maintenance.hashes);
}

void core_wait_physical(struct core *c, struct core_proposal *p, int err)
{
    ensure(p->wants_physical);
    ensure(!list_node_is_linked(&p->req.node));
    p->req.err = err;
    p->req.stage = CORE_STAGE_PHYSICAL;
    p->req.wait = (uint64_t)mvcc_compact_rev(state_machine_store(c->machine));
    list_push_back(&c->maintenance.physical, &p->req.node);
}

/* Completes compactions with physical=true whose removals are committed to the file. */
static void finish_physical_compactions(struct core *c)
{
    if (core_is_commit_blocked(c)) {
        core_abort_all(c, &c->maintenance.physical, ERR_RPC_DISK_FULL);
    }
    LIST_FOREACH (&c->maintenance.physical, n) {
        struct core_proposal *p = core_proposal_of(LIST_ENTRY(n, struct core_request, node));
        ensure(p->req.stage == CORE_STAGE_PHYSICAL);
        if (!p->is_finished) {
            if (mvcc_compact_finished_rev(state_machine_store(c->machine)) < (int64_t)p->req.wait) {
                continue;
            }
            p->is_finished = true;
            p->req.wait = state_machine_position(c->machine);
        }
        if (state_machine_poll_durable(c->machine, p->req.wait) &&
            !backend_has_deferred_removals(state_machine_backend(c->machine))) {
            core_reply(c, &p->req, p->req.err);
        }
    }
}

bool core_maintenance_run(struct core *c)
{
    c->maintenance.has_more = false;
    hashes_next(c);
    LIST_FOREACH (&c->maintenance.waiting, n) {
        struct core_request *r = LIST_ENTRY(n, struct core_request, node);
        ensure(r->stage == CORE_STAGE_MAINTENANCE);
        if (!r->has_job) {
            run(c, r);
        }
    }
    compaction_run(c);
    finish_physical_compactions(c);
    return c->maintenance.has_more || next_hash(c) != NULL;
}

/* ---- job completion ---- */

void core_maintenance_job_done(struct core *c, struct core_job *job)
{
    struct core_request *r = job->request;
    int err = job->err;
    ensure(r == NULL || r->stage == CORE_STAGE_MAINTENANCE);
    ensure(r != NULL || job->kind == CORE_JOB_HASH || job->kind == CORE_JOB_INDEX_FILE);
    if (job->kind == CORE_JOB_INDEX_FILE) {
        state_machine_index_done(c->machine, err);
        return;
    }
    if (r == NULL) {
        state_machine_compact_hash_done(c->machine, err);
        return;
    } else if (job->kind == CORE_JOB_HASH) {
        struct core_hash *h = core_hash_of(r);
        h->hash = mvcc_hash_result(h->run);
        hash_end(h, err == 0);
        if (err == ERR_CLOSED) { /* from mvcc_hash_cancel */
            err = c->is_stopping ? ERR_RPC_STOPPED : ERR_RPC_CONTEXT_CANCELED;
        }
    } else if (job->kind == CORE_JOB_HASH_ALL) {
        core_hash_of(r)->hash.hash = job->hash_all;
    }
    finish_request(c, r, err);
}
