/* SPDX-License-Identifier: Apache-2.0
 *
 * Admission and accounting of in-flight requests, and the replies and jobs of the next Ready.
 *
 * Every request enters through core_admit and leaves through core_reply, so its owner gets it back
 * exactly once. A worker may still use a request after the client has gone. In that case the
 * request is only marked as canceled, and completes when the job finishes.
 *
 * One client with many slow requests must not lock out the others. Above CORE_FAIR_SHARE_THRESHOLD,
 * only clients within their fair share are admitted. The caller determines that
 * (core_request.is_over_fair_share).
 *
 * Invariants:
 * - D1 A request is in the core at most once, and in at most one list.
 * - D2 A request with a running job is not completed.
 * - D3 `count` and `bytes` cover exactly the in-flight requests.
 */
#include <assert.h>
#include <stdio.h>

#include "base/thread_role.h"
#include "base/limits.h"
#include "core/internal.h"

static_assert(CORE_FAIR_SHARE_THRESHOLD < LIMIT_PENDING_REQUESTS, "some capacity remains");

void core_inflight_init(struct core *c)
{
    list_init(&c->inflight.replies);
    list_init(&c->inflight.jobs);
    /* Request IDs: 16 bits of the member ID, 40 bits of time and 8 counter bits (peer-protocol
     * 4.1). */
    c->inflight.next_id = (c->member_id & 0xffff) << 48 |
                          (c->config.request_id_seed_ms & ((UINT64_C(1) << 40) - 1)) << 8;
}

uint64_t core_new_id(struct core *c)
{
    assert_thread(THREAD_MAIN);
    uint64_t prefix = c->inflight.next_id & (UINT64_C(0xffff) << 48);
    uint64_t suffix = (c->inflight.next_id + 1) & ((UINT64_C(1) << 48) - 1);
    c->inflight.next_id = prefix | suffix;
    return c->inflight.next_id;
}

uint64_t core_request_timeout_ms(const struct core *c)
{
    return CORE_REQUEST_TIMEOUT_MS + 2 * replica_election_timeout_ms(c->replica);
}

void core_fail(struct core *c, int err, const char *what)
{
    ensure(err != 0);
    if (c->fatal == 0) {
        c->fatal = err;
        replica_stop(c->replica);
        state_machine_shutdown(c->machine);
        (void)snprintf(c->fatal_text, sizeof(c->fatal_text), "%s: %s", what, err_text(err));
    }
}

/* ---- requests ---- */

int core_admit(struct core *c, struct core_request *r)
{
    ensure(r->stage == CORE_STAGE_NONE); /* D1 */
    ensure(!list_node_is_linked(&r->node));
    c->inflight.count++;
    if (r->kind == CORE_PROPOSE) {
        struct core_proposal *p = core_proposal_of(r);
        p->counted_bytes = p->body.len;
        c->inflight.bytes += p->counted_bytes;
    }
    r->deadline_ms = c->now_ms + core_request_timeout_ms(c);
    if (c->is_stopping || c->fatal != 0) {
        return core_stop_admit(c, r);
    }
    bool has_capacity = r->is_liveness_probe || (c->inflight.count <= LIMIT_PENDING_REQUESTS &&
                                                 c->inflight.bytes <= LIMIT_PENDING_BYTES);
    return has_capacity && !r->is_over_fair_share ? 0 : ERR_RPC_TOO_MANY_REQUESTS;
}

bool core_is_overloaded(const struct core *c)
{
    return c->inflight.count >= CORE_FAIR_SHARE_THRESHOLD;
}

void core_internal_admit(struct core *c, struct core_internal *o)
{
    ensure(o->req.kind == CORE_INTERNAL);
    c->inflight.count++;
    o->req.deadline_ms = c->now_ms + core_request_timeout_ms(c);
}

void core_internal_free(struct core *c, struct core_internal *o)
{
    ensure(c->inflight.count > 0);
    ensure(!list_node_is_linked(&o->req.node));
    c->inflight.count--;
    core_entry_release(&o->req);
    mem_free(o);
}

void core_entry_release(struct core_request *r)
{
    rcbuf_unref(r->entry.owner);
    r->entry.owner = NULL;
}

static void release_resources(struct core *c, struct core_request *r)
{
    if (r->kind == CORE_PROPOSE) {
        ensure(c->inflight.bytes >= core_proposal_of(r)->counted_bytes);
        c->inflight.bytes -= core_proposal_of(r)->counted_bytes;
    } else if (r->kind == CORE_RANGE || r->kind == CORE_TXN_READ) {
        core_values_release(core_read_of(r));
    }
}

void core_reply(struct core *c, struct core_request *r, int err)
{
    ensure(c->inflight.count > 0);
    ensure(!r->has_job); /* D2 */
    ensure(r->kind != CORE_INTERNAL);
    ensure(r->kind != CORE_FORWARDED);
    list_remove(&r->node);
    r->err = err;
    r->stage = CORE_STAGE_NONE;
    c->inflight.count--;
    release_resources(c, r);
    core_entry_release(r);
    list_push_back(&c->inflight.replies, &r->node);
}

void core_reply_with_rev(struct core *c, struct core_request *r, int err)
{
    r->header_rev = state_machine_rev(c->machine);
    core_reply(c, r, err);
}

void core_values_release(struct core_read *q)
{
    mvcc_fetch_clear(&q->fetch);
    mvcc_txn_destroy(q->txn_read);
    q->txn_read = NULL;
}

/* ---- jobs ---- */

struct core_job *core_job_push(struct core *c, enum core_job_kind kind, struct core_request *r)
{
    ensure(r == NULL || !r->has_job);
    struct core_job *job = mem_zalloc(sizeof(*job));
    list_node_init(&job->node);
    job->kind = kind;
    job->request = r;
    job->view = kind == CORE_JOB_LOG_READ ? NULL : state_machine_view(c->machine);
    if (r != NULL) {
        r->has_job = true;
    }
    c->inflight.jobs_running++;
    list_push_back(&c->inflight.jobs, &job->node);
    return job;
}

void core_job_end(struct core *c, struct core_job *job)
{
    ensure(c->inflight.jobs_running > 0);
    ensure(job->request == NULL || job->request->has_job);
    c->inflight.jobs_running--;
    if (job->request != NULL) {
        job->request->has_job = false;
    }
}

bool core_has_jobs(const struct core *c)
{
    return c->inflight.jobs_running > 0;
}

uint64_t core_inflight_bytes(const struct core *c)
{
    return c->inflight.bytes;
}

bool core_has_requests(const struct core *c)
{
    ensure(c->inflight.count > 0 || c->inflight.bytes == 0);
    return c->inflight.count > 0;
}

void core_inflight_collect(struct core *c, struct core_ready *out)
{
    list_init(&out->replies);
    list_init(&out->jobs);
    list_splice_back(&out->replies, &c->inflight.replies);
    list_splice_back(&out->jobs, &c->inflight.jobs);
}
