/* SPDX-License-Identifier: Apache-2.0
 *
 * One peer: its URLs, its active state and the choice of channel for each message.
 */
#include "base/log.h"
#include "base/url.h"
#include "peer/internal.h"

#include <stdio.h>

/* ---- lifecycle ---- */

struct peer *peer_create(struct peer_transport *t, uint64_t id, const struct strv *urls,
                         bool is_remote)
{
    struct peer *p = mem_zalloc(sizeof(*p));
    list_node_init(&p->node);
    p->transport = t;
    p->id = id;
    snprintf(p->hex, sizeof(p->hex), "%llx", (unsigned long long)id);
    strv_copy(&p->urls, urls);
    p->is_remote = is_remote;
    for (int c = 0; c < PEER_CHANNEL_COUNT; c++) {
        peer_writer_init(&p->writers[c], p, (enum peer_channel)c);
        peer_reader_init(&p->readers[c], p, (enum peer_channel)c);
    }
    peer_pipeline_init(p);
    peer_probe_init(&p->probe, p);
    return p;
}

void peer_stop(struct peer *p)
{
    p->is_stopped = true;
    for (int c = 0; c < PEER_CHANNEL_COUNT; c++) {
        peer_writer_detach(&p->writers[c], true);
        peer_reader_stop(&p->readers[c]);
    }
    peer_pipeline_deinit(p);
    peer_probe_deinit(&p->probe);
}

void peer_free(struct peer *p)
{
    ensure(p->is_stopped);
    for (int c = 0; c < PEER_CHANNEL_COUNT; c++) {
        peer_writer_deinit(&p->writers[c]);
        peer_reader_deinit(&p->readers[c]);
    }
    strv_deinit(&p->urls);
    mem_free(p->last_error);
    mem_free(p);
}

void peer_streams_start(struct peer *p)
{
    p->is_remote = false;
    for (int c = 0; c < PEER_CHANNEL_COUNT; c++) {
        peer_reader_start(&p->readers[c]);
    }
}

void peer_urls_replace(struct peer *p, const struct strv *urls)
{
    if (strv_equal(&p->urls, urls)) {
        return;
    }
    strv_deinit(&p->urls);
    strv_copy(&p->urls, urls);
    p->url = 0;
}

void peer_tick(struct peer *p, uint64_t now_ms)
{
    bool has_all_streams = true;
    for (int c = 0; c < PEER_CHANNEL_COUNT; c++) {
        peer_writer_tick(&p->writers[c], now_ms);
        peer_reader_tick(&p->readers[c], now_ms);
        has_all_streams = has_all_streams && p->writers[c].req != NULL && p->readers[c].is_open;
    }
    /* A POST to the peer's previous process can fail after all streams have opened again. No other
     * event would then mark the peer active. */
    if (has_all_streams) {
        peer_activate(p);
    }
    peer_pipeline_tick(p, now_ms);
    peer_probe_tick(&p->probe, now_ms);
}

/* ---- active state ---- */

void peer_activate(struct peer *p)
{
    if (p->active_since_ms != 0) {
        return;
    }
    uint64_t now = env_mono_ms(p->transport->env);
    p->active_since_ms = now == 0 ? 1 : now;
    p->was_inactive_logged = false;
    mem_free(p->last_error);
    p->last_error = NULL;
    peer_report_add(p->transport, p->id, PEER_REPORT_ACTIVE);
    log_info("peer became active", LOG_STR("peer-id", p->hex));
}

void peer_deactivate(struct peer *p, const char *action, int err)
{
    peer_deactivate_with_reason(p, action, err, "");
}

void peer_deactivate_with_reason(struct peer *p, const char *action, int err, const char *reason)
{
    const char *error_text = reason[0] != 0 ? reason : err_text(err);
    mem_free(p->last_error);
    p->last_error = mem_strdup(error_text);
    if (p->active_since_ms != 0) {
        p->active_since_ms = 0;
        p->stats.disconnects++;
        peer_report_add(p->transport, p->id, PEER_REPORT_INACTIVE);
    } else if (p->was_inactive_logged) {
        return;
    }
    p->was_inactive_logged = true;
    struct buf text = BUF_INIT;
    buf_printf(&text, "failed to %s %s on peer connection (%s)", action, p->hex, error_text);
    log_warn("peer became inactive (message send to peer failed)", LOG_STR("peer-id", p->hex),
             LOG_STR("error", buf_cstr(&text)));
    buf_deinit(&text);
}

/* A listener checks the address in a certificate after the handshake and closes the connection
 * without a TLS alert. */
const char *peer_no_response_reason(const struct peer *p, const struct net_http_client *client,
                                    int err)
{
    const char *tls_error = net_http_client_tls_error(client);
    if (tls_error[0] == 0 && err == ERR_TRUNCATED && p->urls.count > 0 &&
        url_is_secure(p->urls.items[p->url])) {
        return "closed without a response; it may have rejected the peer certificate (search its "
               "log for 'rejected connection')";
    }
    return tls_error[0] != 0 ? tls_error : err_text(err);
}

bool peer_is_cluster_mismatch(const struct peer *p, const struct h1_head *head)
{
    struct slice cluster = h1_head_get(head, "X-Etcd-Cluster-Id");
    return head->status == 412 && cluster.len > 0 &&
           !slice_equal_cstr(cluster, p->transport->cluster_hex);
}

const char *peer_rejection_reason(const struct peer *p, const struct h1_head *head)
{
    switch (head->status) {
    case 404: return "it does not know this member";
    case 412:
        return peer_is_cluster_mismatch(p, head) ? "cluster ID mismatch"
                                                 : "member ID mismatch or incompatible version";
    default: return "";
    }
}

void peer_set_version(struct peer *p, struct slice text)
{
    struct semver v;
    if (text.data != NULL && semver_parse(text, &v) == 0) {
        p->version = v;
    }
}

/* ---- addresses ---- */

void peer_url_failed(struct peer *p, size_t url)
{
    if (url == p->url && p->urls.count > 0) {
        p->url = (url + 1) % p->urls.count;
    }
}

int peer_client_open(struct peer *p, const struct net_http_client_events *events, void *arg,
                     struct net_http_client **out, size_t *out_url)
{
    const struct peer_transport *t = p->transport;
    *out_url = p->url;
    if (p->urls.count == 0) {
        return ERR_NOT_FOUND;
    }
    return net_http_client_dial(t->env, t->tls, p->urls.items[p->url], t->dial_timeout_ms, events,
                                arg, out);
}

size_t peer_request_headers(const struct peer *p, struct h1_header out[PEER_HEADERS_MAX])
{
    const struct peer_transport *t = p->transport;
    size_t n = 0;
    out[n++] = (struct h1_header){SLICE_LIT("X-Etcd-Cluster-Id"), slice_cstr(t->cluster_hex)};
    out[n++] = (struct h1_header){SLICE_LIT("X-Min-Cluster-Version"), SLICE_LIT("3.0.0")};
    out[n++] = (struct h1_header){SLICE_LIT("X-Peerurls"), buf_slice(&t->urls_text)};
    out[n++] = (struct h1_header){SLICE_LIT("X-Server-From"), slice_cstr(t->local_hex)};
    out[n++] = (struct h1_header){SLICE_LIT("X-Server-Version"),
                                  slice_cstr(t->compat->rules->server_version)};
    return n;
}

/* ---- routing (peer-protocol 2.10) ---- */

static bool route(struct peer *p, const struct raft_message *m)
{
    struct peer_writer *msgapp = &p->writers[PEER_CHANNEL_MSGAPP];
    struct peer_writer *message = &p->writers[PEER_CHANNEL_MESSAGE];
    if (m->type == RAFT_MSG_APP && msgapp->req != NULL) {
        return peer_writer_push(msgapp, m);
    }
    if (message->req != NULL) {
        return peer_writer_push(message, m);
    }
    return peer_pipeline_push(p, m);
}

void peer_route(struct peer *p, const struct raft_message *m)
{
    if (route(p, m)) {
        p->stats.sent_messages++;
        return;
    }
    p->stats.sent_failures++;
    peer_report_add(p->transport, p->id, PEER_REPORT_UNREACHABLE);
}

void peer_flush(struct peer *p)
{
    for (int c = 0; c < PEER_CHANNEL_COUNT; c++) {
        peer_writer_flush(&p->writers[c]);
    }
}
