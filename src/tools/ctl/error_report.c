/* SPDX-License-Identifier: Apache-2.0
 *
 * Reports a failed call. As etcdctl, it logs the same line as etcdctl. As cairnctl, it gathers the
 * facts from which ctl/error_hints.h produces a cause and advice.
 */
#include <string.h>

#include "ctl/ctl.h"
#include "ctl/error_hints.h"
#include "ctl/peer_port.h"

#define STATUS "/etcdserverpb.Maintenance/Status"
#define CAIRN_PREFIX "cairn: "

enum { LEADER_TIMEOUT_MS = 1000 };

/* Returns true only if a member responds and reports no leader. */
static bool has_no_leader(struct ctl *c, struct client *client)
{
    struct client_error error;
    struct buf reply = BUF_INIT;
    Etcdserverpb__StatusResponse st;
    struct client_request req = {
        .method = STATUS, .is_read = true, .no_wait = true, .timeout_ms = LEADER_TIMEOUT_MS};
    client_error_init(&error);
    bool is_leaderless = client_sync_call(client, &c->runner, &req, &reply, &error) == 0 &&
                         wire_pb_unpack(&etcdserverpb__status_response__descriptor,
                                        buf_slice(&reply), &c->cli->arena, &st.base) == 0 &&
                         st.leader == 0;
    client_error_deinit(&error);
    buf_deinit(&reply);
    return is_leaderless;
}

/* Leaves `text` empty if the original error should be kept. `may_block` allows probing for peer
 * ports, which runs the event loop. */
static void explain(struct ctl *c, const struct client *client, struct slice server_text,
                    bool may_block, struct error_hint_input *t, struct buf *text)
{
    t->err = err_rpc_from_text((const char *)server_text.data, server_text.len);
    t->targets_one_member = c->targets_one_member;
    t->count = client_endpoint_count(client);
    struct error_hint_endpoint *list = arena_alloc(&c->cli->arena, t->count * sizeof(*list));
    for (size_t i = 0; i < t->count; i++) {
        struct client_endpoint_state s = client_endpoint_at(client, i);
        /* A copy, because the client keeps reconnecting during a probe. */
        list[i] = (struct error_hint_endpoint){s.addr, s.cause != 0 ? s.cause : s.timeout_err,
                                               ctl_cstr(c, s.reason), s.is_up};
        may_block = may_block && !s.is_up;
    }
    for (size_t i = 0; i < t->count && may_block; i++) {
        if (error_hint_may_be_peer_port(list[i].cause)) {
            list[i].client_urls =
                ctl_peer_port_probe(c, list[i].addr, client_endpoint_at(client, i).tls);
        }
    }
    t->endpoints = list;
    c->connect_cause = t->count > 0 && !list[0].is_up ? list[0].cause : 0;
    error_hint_explain(t, text, &c->advice);
    /* Cairn's own errors are already readable, so print them without the gRPC prefix. */
    if (text->len == 0 && slice_has_prefix(server_text, SLICE_LIT(CAIRN_PREFIX))) {
        buf_append_slice(text, slice_skip(server_text, strlen(CAIRN_PREFIX)));
    }
    if (slice_has_prefix(server_text, SLICE_LIT("unknown service cairnpb."))) {
        buf_append_cstr(
            &c->advice,
            "  This endpoint is etcd or a proxy; only a Cairn member has this feature.\n"
            "  With a URL, `cairnctl backup ls` and `get` need no running member.\n");
    }
}

void ctl_explain_error(struct ctl *c, struct client *client, const char *method)
{
    struct client_error *e = &c->error;
    struct buf text = BUF_INIT;
    /* The server's deadline may expire before the client's. */
    bool is_timeout = e->is_deadline || e->code == GRPC_DEADLINE_EXCEEDED;
    if (!c->is_etcd_name) {
        struct error_hint_input t = {.is_deadline = is_timeout,
                                     .has_no_leader = is_timeout && has_no_leader(c, client)};
        explain(c, client, buf_slice(&e->desc), true, &t, &text);
    } else if (e->is_deadline) {
        client_log_failure(client, method);
    }
    if (text.len > 0) {
        buf_clear(&e->text);
        buf_append_slice(&e->text, buf_slice(&text));
    }
    buf_deinit(&text);
}

void ctl_explain_status(struct ctl *c, const struct client *client, const char *method,
                        const struct client_status *status, struct buf *out)
{
    struct buf text = BUF_INIT;
    if (!c->is_etcd_name) {
        struct error_hint_input t = {.is_deadline = status->is_deadline ||
                                                    status->code == GRPC_DEADLINE_EXCEEDED};
        explain(c, client, status->text, false, &t, &text);
    } else if (status->is_deadline) {
        client_log_failure(client, method);
    }
    if (text.len > 0) {
        buf_append_slice(out, buf_slice(&text));
    } else {
        client_status_text(status, out);
    }
    buf_deinit(&text);
}

void ctl_explain_unreachable(struct ctl *c, const struct client *client, struct buf *text)
{
    struct client_endpoint_state s = client_endpoint_at(client, 0);
    if (!c->is_etcd_name && !s.is_up && s.cause != 0 && error_hint_may_be_peer_port(s.cause)) {
        struct buf cause = BUF_INIT;
        explain(c, client, SLICE_LIT(""), true, &(struct error_hint_input){0}, &cause);
        if (cause.len > 0) {
            buf_clear(text);
            buf_append_slice(text, buf_slice(&cause));
        }
        buf_deinit(&cause);
    }
}

int ctl_check_reachable(struct ctl *c, struct client *client)
{
    struct buf reply = BUF_INIT;
    bool is_up =
        c->is_etcd_name || ctl_rpc(c, client, STATUS, CTL_RETRYABLE, SLICE_NULL, &reply) == 0;
    for (size_t i = 0; i < client_endpoint_count(client) && !is_up; i++) {
        /* other errors surface in the command itself */
        is_up = client_endpoint_at(client, i).is_up;
    }
    buf_deinit(&reply);
    return is_up ? 0 : c->fail.rc;
}
