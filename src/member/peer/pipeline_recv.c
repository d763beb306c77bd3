/* SPDX-License-Identifier: Apache-2.0
 *
 * Handler for POST /raft, whose body is one Raft message.
 */
#include "base/hex.h"
#include "base/log.h"
#include "peer/internal.h"

struct post_in {
    struct list_node node;
    struct peer_transport *transport;
    struct net_http_req *req;
    struct buf body;
};

static void post_free(struct post_in *in)
{
    list_remove(&in->node);
    in->transport->bodies_bytes -= in->body.len;
    buf_deinit(&in->body);
    mem_free(in);
}

/* Responds with 400 and `text`, or with etcd's truncated 500 if `text` is NULL. */
static void post_reject(struct post_in *in, const char *text)
{
    struct net_http_req *req = in->req;
    struct peer_transport *t = in->transport;
    post_free(in);
    if (text != NULL) {
        peer_respond_text(t, req, 400, text, true);
    } else {
        peer_respond_truncated(t, req, "error processing raft message");
    }
}

void peer_post_in_request(void *arg, struct net_http_req *req)
{
    struct peer_transport *t = arg;
    if (!peer_request_check(t, req, "POST")) {
        return;
    }
    peer_remote_from_headers(t, req);
    struct post_in *in = mem_zalloc(sizeof(*in));
    in->transport = t;
    in->req = req;
    list_push_back(&t->posts_in, &in->node);
    net_http_set_user(req, in);
}

void peer_post_in_body(void *arg, struct net_http_req *req, struct slice bytes)
{
    struct peer_transport *t = arg;
    struct post_in *in = net_http_user(req);
    if (in->body.len + bytes.len > LIMIT_PEER_POST_BYTES ||
        t->bodies_bytes + bytes.len > LIMIT_PEER_BODIES_BYTES ||
        buf_try_reserve(&in->body, bytes.len) != 0) {
        post_reject(in, "error reading raft message");
        return;
    }
    buf_append_slice(&in->body, bytes);
    t->bodies_bytes += bytes.len;
}

/* Decodes and delivers the body. Returns ERR_CORRUPT if it cannot be decoded. */
static int message_deliver(struct post_in *in)
{
    struct peer_decoded d;
    peer_decoded_init(&d);
    int err = peer_message_decode(buf_slice(&in->body), &d);
    if (err == ERR_UNSUPPORTED) { /* ignored, like the local message types in etcd */
        err = peer_is_for_us(in->transport, &d.m) ? 0 : ERR_MISMATCH;
    } else if (err != 0) {
        err = ERR_CORRUPT;
    } else if (d.m.type == RAFT_MSG_SNAP) {
        err = ERR_INVALID; /* a MsgSnap must arrive with its database */
    } else {
        err = peer_decoded_copy_data(&d, buf_slice(&in->body));
        if (err == 0) {
            err = peer_deliver(in->transport, &d.m);
        }
    }
    peer_decoded_deinit(&d);
    return err;
}

static void count_received(struct peer_transport *t, struct net_http_req *req, size_t bytes)
{
    uint64_t from = 0;
    struct peer *p = NULL;
    if (hex_parse(net_http_header(req, "X-Server-From"), &from) == 0) {
        p = peer_find(t, from);
    }
    if (p != NULL) {
        p->stats.received_messages++;
        p->stats.received_bytes += bytes;
    }
}

static void log_failure(struct peer_transport *t, const struct net_http_req *req,
                        const char *message, int err)
{
    if (peer_access_may_log(&t->access, req, message)) {
        log_warn(message, LOG_STR("local-member-id", t->local_hex),
                 LOG_STR("remote-addr", net_http_peer(req)), LOG_ERR(err));
    }
}

void peer_post_in_end(void *arg, struct net_http_req *req)
{
    struct peer_transport *t = arg;
    struct post_in *in = net_http_user(req);
    in->req = NULL; /* keeps a stop during the callback from freeing `in` */
    int err = message_deliver(in);
    in->req = req;
    if (err == ERR_CORRUPT) {
        log_failure(t, req, "failed to unmarshal Raft message", err);
        post_reject(in, "error unmarshalling raft message");
    } else if (err == ERR_CLOSED) {
        /* Not logged: peers keep sending to a fenced member, which would bury its recovery instruction. */
        post_reject(in, NULL);
    } else if (err == ERR_MISMATCH || err == ERR_MALFORMED || err == ERR_INVALID ||
               err == ERR_NOMEM) {
        log_failure(t, req, "failed to process Raft message", err);
        post_reject(in, NULL);
    } else {
        count_received(t, req, in->body.len);
        post_free(in);
        const struct net_http_header cluster = {"X-Etcd-Cluster-Id", slice_cstr(t->cluster_hex)};
        net_http_respond(req, 204, &cluster, 1, SLICE_NULL);
    }
}

void peer_post_in_gone(void *arg, struct net_http_req *req)
{
    (void)arg;
    post_free(net_http_user(req));
}

void peer_posts_in_stop(struct peer_transport *t)
{
    LIST_FOREACH (&t->posts_in, n) {
        struct post_in *in = LIST_ENTRY(n, struct post_in, node);
        if (in->req != NULL) {
            post_reject(in, NULL);
        }
    }
}
