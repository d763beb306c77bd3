/* SPDX-License-Identifier: Apache-2.0
 *
 * core/desk: where requests come in and go out: how many there are, replies and jobs of the next
 * take.
 *
 * Problem     A request passes through many parts and waits in many places; its owner must get it
 *             back exactly once, and a work thread may still use it when the client has gone.
 * Design      Everything comes in by core_enter and goes out by core_reply, which count. A job
 *             holds its request: what ends it meanwhile marks it, and the job's end answers it.
 *             Whoever has very many that take long must not lock out the others: above CORE_CROWD
 *             only those are taken whose client has no more than his part, which the caller knows.
 * Invariants  D1 a request is in the core once, and in one list at most. D2 none is answered that
 *             has a job. D3 count and bytes are those of the requests that are inside.
 */
#include <assert.h>
#include <stdio.h>

#include "base/lane.h"
#include "base/limits.h"
#include "core/internal.h"
#include "mvcc/txn_read.h"

static_assert(CORE_CROWD < LIMIT_PENDING_REQUESTS, "some room is left");

void core_desk_init(struct core *c)
{
    list_init(&c->desk.replies);
    list_init(&c->desk.jobs);
    /* peer-protocol 4.1 */
    c->desk.next_id = (c->member_id & 0xffff) << 48 |
                      (c->config.request_id_seed_ms & ((UINT64_C(1) << 40) - 1)) << 8;
}

uint64_t core_new_id(struct core *c)
{
    ensure_lane(LANE_LOOP);
    uint64_t prefix = c->desk.next_id & (UINT64_C(0xffff) << 48);
    uint64_t suffix = (c->desk.next_id + 1) & ((UINT64_C(1) << 48) - 1);
    c->desk.next_id = prefix | suffix;
    return c->desk.next_id;
}

uint64_t core_request_timeout_ms(const struct core *c)
{
    return CORE_REQUEST_TIMEOUT_MS + 2 * replica_election_ms(c->replica);
}

void core_fail(struct core *c, int err, const char *what)
{
    ensure(err != 0);
    if (c->fatal == 0) {
        c->fatal = err;
        replica_end(c->replica);
        machine_end(c->machine);
        (void)snprintf(c->fatal_text, sizeof(c->fatal_text), "%s: %s", what, err_text(err));
    }
}

/* ---- requests ---- */

int core_enter(struct core *c, struct core_request *r)
{
    ensure(r->stage == CORE_STAGE_NONE); /* D1 */
    ensure(!list_node_is_linked(&r->node));
    c->desk.count++;
    if (r->kind == CORE_PROPOSE) {
        struct core_proposal *p = core_proposal_of(r);
        p->held_bytes = p->body.len;
        c->desk.bytes += p->held_bytes;
    }
    r->deadline_ms = c->now_ms + core_request_timeout_ms(c);
    if (c->is_stopping || c->fatal != 0) {
        return core_stop_admit(c, r);
    }
    bool has_room = c->desk.count <= LIMIT_PENDING_REQUESTS && c->desk.bytes <= LIMIT_PENDING_BYTES;
    return has_room && !r->has_most ? 0 : ERR_RPC_TOO_MANY_REQUESTS;
}

bool core_is_crowded(const struct core *c)
{
    return c->desk.count >= CORE_CROWD;
}

void core_own_enter(struct core *c, struct core_own *o)
{
    ensure(o->req.kind == CORE_OWN);
    c->desk.count++;
    o->req.deadline_ms = c->now_ms + core_request_timeout_ms(c);
}

void core_own_leave(struct core *c, struct core_own *o)
{
    ensure(c->desk.count > 0);
    ensure(!list_node_is_linked(&o->req.node));
    c->desk.count--;
    core_entry_drop(&o->req);
    mem_free(o);
}

void core_entry_drop(struct core_request *r)
{
    rcbuf_unref(r->entry.owner);
    r->entry.owner = NULL;
}

static void give_back(struct core *c, struct core_request *r)
{
    if (r->kind == CORE_PROPOSE) {
        ensure(c->desk.bytes >= core_proposal_of(r)->held_bytes);
        c->desk.bytes -= core_proposal_of(r)->held_bytes;
    } else if (r->kind == CORE_RANGE || r->kind == CORE_TXN_READ) {
        core_values_drop(core_read_of(r));
    }
}

void core_reply(struct core *c, struct core_request *r, int err)
{
    ensure(c->desk.count > 0);
    ensure(!r->has_job); /* D2 */
    ensure(r->kind != CORE_OWN);
    ensure(r->kind != CORE_FORWARDED);
    list_remove(&r->node);
    r->err = err;
    r->stage = CORE_STAGE_NONE;
    c->desk.count--;
    give_back(c, r);
    core_entry_drop(r);
    list_push_back(&c->desk.replies, &r->node);
}

void core_reply_now(struct core *c, struct core_request *r, int err)
{
    r->header_rev = machine_rev(c->machine);
    core_reply(c, r, err);
}

void core_values_drop(struct core_read *q)
{
    mvcc_values_destroy(q->values);
    mvcc_txn_read_end(q->txn_read);
    q->values = NULL;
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
    job->view = kind == CORE_JOB_LOG_READ ? NULL : machine_view(c->machine);
    if (r != NULL) {
        r->has_job = true;
    }
    c->desk.jobs_running++;
    list_push_back(&c->desk.jobs, &job->node);
    return job;
}

void core_job_end(struct core *c, struct core_job *job)
{
    ensure(c->desk.jobs_running > 0);
    ensure(job->request == NULL || job->request->has_job);
    c->desk.jobs_running--;
    if (job->request != NULL) {
        job->request->has_job = false;
    }
}

bool core_has_jobs(const struct core *c)
{
    return c->desk.jobs_running > 0;
}

uint64_t core_held_bytes(const struct core *c)
{
    return c->desk.bytes;
}

bool core_has_requests(const struct core *c)
{
    ensure(c->desk.count > 0 || c->desk.bytes == 0);
    return c->desk.count > 0;
}

void core_desk_take(struct core *c, struct core_update *out)
{
    list_init(&out->replies);
    list_init(&out->jobs);
    list_splice_back(&out->replies, &c->desk.replies);
    list_splice_back(&out->jobs, &c->desk.jobs);
}
