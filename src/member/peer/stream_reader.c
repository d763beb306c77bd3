/* SPDX-License-Identifier: Apache-2.0
 *
 * Incoming stream: dials GET /raft/stream/<kind>/<local ID> and decodes the peer's messages from
 * the response.
 *
 *   waiting --timer--> dialing --200--> open --end, error or timeout--> waiting
 *
 * Attempts are at least PEER_REDIAL_MIN_MS apart. The interval doubles after consecutive failures
 * and is reset when the peer contacts this member.
 */
#include <stdio.h>

#include "base/failpoint.h"
#include "base/log.h"
#include "peer/internal.h"

static const char *const PATHS[PEER_CHANNEL_COUNT] = {"/raft/stream/message/",
                                                      "/raft/stream/msgapp/"};
static const char *const CHANNEL_NAMES[PEER_CHANNEL_COUNT] = {"stream Message", "stream MsgApp v2"};

static struct env_exec *exec_of(const struct peer_reader *r)
{
    return r->peer->transport->env->exec;
}

static uint64_t now_of(const struct peer_reader *r)
{
    return env_mono_ms(r->peer->transport->env);
}

/* ---- redialing ---- */

static uint64_t redial_delay_ms(const struct peer_reader *r)
{
    uint64_t ms = PEER_REDIAL_MIN_MS;
    for (unsigned i = 1; i < r->failures && ms < PEER_REDIAL_MAX_MS; i++) {
        ms *= 2;
    }
    return ms;
}

/* Schedules the next attempt `delay_ms` after the last one started. */
static void dial_later(struct peer_reader *r, uint64_t delay_ms)
{
    uint64_t at = r->dial_ms == 0 ? 0 : r->dial_ms + delay_ms;
    uint64_t now = now_of(r);
    exec_of(r)->ops->timer_start(exec_of(r), &r->timer, at > now ? at - now : 0);
}

static void disconnect(struct peer_reader *r)
{
    net_http_client_destroy(r->client);
    r->client = NULL;
    r->is_open = false;
}

/* Closes the connection and schedules the next attempt. */
static void end_and_redial(struct peer_reader *r, bool has_failed)
{
    disconnect(r);
    if (r->peer->is_stopped) {
        return;
    }
    r->failures = has_failed ? r->failures + 1 : 0;
    dial_later(r, redial_delay_ms(r));
}

/* ---- connection events ---- */

static void log_rejection(const struct peer_reader *r, const struct h1_head *head)
{
    const struct peer *p = r->peer;
    struct slice cluster = h1_head_get(head, "X-Etcd-Cluster-Id");
    if (peer_is_cluster_mismatch(p, head)) {
        /* Start scripts search for the error field (docs/reference/log.md). */
        log_warn("request sent was ignored by remote peer due to cluster ID mismatch",
                 LOG_STR("remote-peer-id", p->hex), LOG_SLICE("remote-peer-cluster-id", cluster),
                 LOG_STR("local-member-id", p->transport->local_hex),
                 LOG_STR("local-member-cluster-id", p->transport->cluster_hex),
                 LOG_STR("error", "cluster ID mismatch"));
    } else {
        log_warn("peer rejected a stream", LOG_STR("peer-id", p->hex),
                 LOG_STR("stream-reader-type", CHANNEL_NAMES[r->channel]),
                 LOG_I64("status", head->status));
    }
}

static void on_rejected(struct peer_reader *r, const struct h1_head *head)
{
    struct peer *p = r->peer;
    if (head->status == 410) {
        log_error("a peer reports that this member was removed from the cluster",
                  LOG_STR("peer-id", p->hex));
        peer_report_add(p->transport, p->id, PEER_REPORT_REMOVED);
    } else if (head->status != r->last_status) {
        log_rejection(r, head);
    }
    if (peer_is_cluster_mismatch(p, head)) {
        peer_other_cluster_record(p->transport, h1_head_get(head, "X-Etcd-Cluster-Id"));
    }
    r->last_status = head->status;
    /* A member that is still joining rejects streams but accepts posts, so it stays active. */
    if (p->active_since_ms == 0) {
        peer_deactivate_with_reason(p, "dial", ERR_REJECTED, peer_rejection_reason(p, head));
    }
    peer_url_failed(p, r->url);
    end_and_redial(r, true);
}

static void on_response(void *arg, const struct h1_head *head)
{
    struct peer_reader *r = arg;
    peer_set_version(r->peer, h1_head_get(head, "X-Server-Version"));
    r->last_read_ms = now_of(r);
    if (head->status != 200) {
        on_rejected(r, head);
        return;
    }
    r->is_open = true;
    r->last_status = head->status;
    r->failures = 0;
    peer_detector_on_open(r->peer, r->channel);
    peer_activate(r->peer);
    log_info("established TCP streaming connection with remote peer",
             LOG_STR("stream-reader-type", CHANNEL_NAMES[r->channel]),
             LOG_STR("local-member-id", r->peer->transport->local_hex),
             LOG_STR("remote-peer-id", r->peer->hex));
}

static int on_message(void *arg, const struct raft_message *m)
{
    struct peer_reader *r = arg;
    if (FAILPOINT_FIRES(raftDropHeartbeat)) {
        return 0; /* drops every message type, like etcd's failpoint */
    }
    r->peer->stats.received_messages++;
    int err = peer_deliver(r->peer->transport, m);
    if (r->peer->is_stopped || r->client == NULL) {
        return ERR_CLOSED; /* the message caused this peer's removal */
    }
    return err == ERR_MALFORMED ? err : 0;
}

static void on_body(void *arg, struct slice bytes)
{
    struct peer_reader *r = arg;
    r->last_read_ms = now_of(r);
    r->peer->stats.received_bytes += bytes.len;
    int err = peer_decoder_feed(&r->decoder, bytes);
    if (err == 0 || r->client == NULL) {
        return;
    }
    log_warn("peer sent an invalid Raft stream", LOG_STR("peer-id", r->peer->hex),
             LOG_STR("stream-reader-type", CHANNEL_NAMES[r->channel]), LOG_ERR(err));
    peer_deactivate(r->peer, "read", err);
    end_and_redial(r, true);
    peer_detector_on_close(r->peer, r->channel, false);
}

/* Handles a clean end: the peer has a newer stream or is stopping. */
static void on_end(void *arg)
{
    struct peer_reader *r = arg;
    if (r->client != NULL) {
        bool was_open = r->is_open;
        end_and_redial(r, false);
        peer_detector_on_close(r->peer, r->channel, was_open);
    }
}

static void on_down(void *arg, int err)
{
    struct peer_reader *r = arg;
    bool was_open = r->is_open, is_end = err == ERR_CLOSED || err == ERR_TRUNCATED;
    if (!was_open) {
        peer_deactivate_with_reason(r->peer, "dial", err,
                                    peer_no_response_reason(r->peer, r->client, err));
        peer_url_failed(r->peer, r->url);
    } else if (!is_end) {
        peer_deactivate_with_reason(r->peer, "read", err, net_http_client_tls_error(r->client));
    }
    end_and_redial(r, !was_open);
    if (was_open) {
        peer_detector_on_close(r->peer, r->channel, is_end || err_is_network(err));
    } else if (err == ERR_REFUSED) {
        peer_detector_on_refused(r->peer, r->url);
    }
}

static const struct net_http_client_events events = {
    .on_response = on_response,
    .on_body = on_body,
    .on_end = on_end,
    .on_down = on_down,
};

/* ---- dialing ---- */

static void send_request(struct peer_reader *r)
{
    struct peer *p = r->peer;
    char target[64];
    snprintf(target, sizeof(target), "%s%s", PATHS[r->channel], p->transport->local_hex);
    struct h1_header headers[PEER_HEADERS_MAX];
    size_t n = peer_request_headers(p, headers);
    headers[n++] = (struct h1_header){SLICE_LIT("X-Raft-To"), slice_cstr(p->hex)};
    net_http_client_request(r->client, "GET", target, headers, n, SLICE_NULL);
}

static void dial(struct env_timer *timer)
{
    struct peer_reader *r = container_of(timer, struct peer_reader, timer);
    ensure(r->client == NULL && !r->peer->is_stopped);
    r->dial_ms = r->last_read_ms = now_of(r);
    peer_decoder_deinit(&r->decoder);
    peer_decoder_init(&r->decoder, r->channel);
    r->decoder.from = r->peer->id;
    r->decoder.to = r->peer->transport->local_id;
    r->decoder.on_message = on_message;
    r->decoder.arg = r;
    int err = peer_client_open(r->peer, &events, r, &r->client, &r->url);
    if (err != 0) {
        r->client = NULL;
        peer_url_failed(r->peer, r->url);
        peer_deactivate(r->peer, "dial", err);
        end_and_redial(r, true);
        return;
    }
    send_request(r);
}

/* ---- lifecycle ---- */

void peer_reader_init(struct peer_reader *r, struct peer *p, enum peer_channel channel)
{
    *r = (struct peer_reader){.peer = p, .channel = channel};
    r->timer.fire = dial;
    peer_decoder_init(&r->decoder, channel);
}

void peer_reader_stop(struct peer_reader *r)
{
    if (r->timer.is_active) {
        exec_of(r)->ops->timer_stop(exec_of(r), &r->timer);
    }
    disconnect(r);
}

void peer_reader_deinit(struct peer_reader *r)
{
    ensure(r->client == NULL && !r->timer.is_active);
    peer_decoder_deinit(&r->decoder);
}

void peer_reader_start(struct peer_reader *r)
{
    if (r->client == NULL && !r->timer.is_active) {
        dial_later(r, PEER_REDIAL_MIN_MS);
    }
}

void peer_reader_reset_backoff(struct peer_reader *r)
{
    if (r->timer.is_active && r->failures > 1) {
        r->failures = 1;
        dial_later(r, PEER_REDIAL_MIN_MS);
    }
}

void peer_reader_tick(struct peer_reader *r, uint64_t now_ms)
{
    /* Link heartbeats come every third of read_ms. Another URL is worth a try after one is lost. */
    uint64_t read_ms = r->peer->transport->read_ms;
    bool has_choice = r->is_open && r->peer->urls.count > 1;
    if (r->client == NULL ||
        now_ms - r->last_read_ms < (has_choice ? read_ms * 3 / 5 : read_ms + PEER_READ_GRACE_MS)) {
        return;
    }
    peer_deactivate(r->peer, r->is_open ? "read" : "dial", net_http_client_timeout_err(r->client));
    peer_url_failed(r->peer, r->url);
    end_and_redial(r, true);
    peer_detector_on_close(r->peer, r->channel, false);
}
