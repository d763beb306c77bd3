/* SPDX-License-Identifier: Apache-2.0
 *
 * Requests that the harness submits directly to a member's driver, bypassing gRPC: membership
 * changes, leadership transfers, defragmentation and writes.
 */
#include "auth/auth.h"
#include "core/components.h"
#include "sim/run.h"

static void on_reply(struct core_request *req)
{
    struct run_request *q = container_of(req, struct run_request, req);
    q->on_done(q);
    strv_deinit(&q->urls);
    buf_deinit(&q->body);
    buf_deinit(&q->response);
    mem_free(q);
}

struct run_request *admin_request_new(struct run_slot *s, enum core_kind kind,
                                      void (*on_done)(struct run_request *q))
{
    struct run_request *q = mem_zalloc(sizeof(*q));
    core_request_init(&q->req, kind);
    q->req.on_reply = on_reply;
    q->run = s->run;
    q->slot = s;
    q->member = s->member;
    q->on_done = on_done;
    return q;
}

void admin_request_submit(struct run_request *q)
{
    const struct auth_store *auth = core_auth(slot_core(q->slot));
    if (q->req.kind == CORE_CONF_CHANGE) {
        q->as.change.peer_urls = &q->urls;
    } else if (q->req.kind == CORE_PROPOSE) {
        q->as.proposal.body = buf_slice(&q->body);
        q->as.proposal.response = &q->response;
        if (auth_is_enabled(auth)) {
            q->as.proposal.username = SLICE_LIT(AUTH_ROOT);
            q->as.proposal.auth_revision = auth_revision(auth);
        }
    }
    driver_submit(q->slot->member->parts->driver, &q->req);
}

static void on_proposal_done(struct run_request *q)
{
    q->run->requests_in_flight--;
}

void admin_propose(struct run *r, uint32_t which, struct slice body)
{
    struct run_slot *s = slot_leader(r);
    if (r->requests_in_flight == 0 && s != NULL) {
        struct run_request *q = admin_request_new(s, CORE_PROPOSE, on_proposal_done);
        q->as.proposal.which = which;
        buf_append_slice(&q->body, body);
        r->requests_in_flight++;
        admin_request_submit(q);
    }
}

void admin_put(struct run *r, const char *value)
{
    struct buf body = BUF_INIT;
    const struct wire_put_req put = {.key = slice_cstr("k000"), .value = slice_cstr(value)};
    wire_put_req_encode(&body, &put);
    admin_propose(r, WIRE_INTERNAL_PUT, buf_slice(&body));
    buf_deinit(&body);
}

bool admin_is_idle(struct run *r)
{
    return r->requests_in_flight == 0;
}
