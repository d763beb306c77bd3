/* SPDX-License-Identifier: Apache-2.0
 *
 * The route table of the peer port, the common request checks (peer-protocol 2.4), and the stream
 * and probe handlers.
 */
#include <stdio.h>
#include <time.h>

#include "base/hex.h"
#include "base/log.h"
#include "base/url.h"
#include "peer/internal.h"

/* ---- responses ---- */

enum { TEXT_HEADERS_MAX = 4 };

static size_t text_headers(const struct peer_transport *t, const struct net_http_req *req,
                           bool has_cluster_id, struct net_http_header headers[TEXT_HEADERS_MAX])
{
    size_t n = 0;
    struct slice path = net_http_path(req);
    headers[n++] = (struct net_http_header){"Content-Type", SLICE_LIT("text/plain; charset=utf-8")};
    headers[n++] = (struct net_http_header){"X-Content-Type-Options", SLICE_LIT("nosniff")};
    if (has_cluster_id) {
        headers[n++] = (struct net_http_header){"X-Etcd-Cluster-Id", slice_cstr(t->cluster_hex)};
    }
    if (has_cluster_id && slice_has_prefix(path, SLICE_LIT("/raft/stream/"))) {
        headers[n++] = (struct net_http_header){"X-Server-Version",
                                                slice_cstr(t->compat->rules->server_version)};
    }
    return n;
}

void peer_respond_text(struct peer_transport *t, struct net_http_req *req, int status,
                       const char *text, bool has_cluster_id)
{
    struct net_http_header headers[TEXT_HEADERS_MAX];
    size_t n = text_headers(t, req, has_cluster_id, headers);
    struct buf body = BUF_INIT;
    buf_append_cstr(&body, text);
    buf_append_byte(&body, '\n');
    net_http_respond(req, status, headers, n, buf_slice(&body));
    buf_deinit(&body);
}

void peer_respond_truncated(struct peer_transport *t, struct net_http_req *req, const char *text)
{
    struct net_http_header headers[TEXT_HEADERS_MAX];
    size_t n = text_headers(t, req, true, headers);
    struct buf body = BUF_INIT;
    buf_append_cstr(&body, text);
    buf_append_byte(&body, '\n');
    net_http_begin(req, 500, headers, n);
    net_http_write(req, buf_slice(&body));
    net_http_truncate(req);
    buf_deinit(&body);
}

void peer_respond_bad_method(struct net_http_req *req, const char *allowed)
{
    const struct net_http_header headers[] = {
        {"Allow", slice_cstr(allowed)},
        {"Content-Type", SLICE_LIT("text/plain; charset=utf-8")},
        {"X-Content-Type-Options", SLICE_LIT("nosniff")},
    };
    net_http_respond(req, 405, headers, ARRAY_LEN(headers), SLICE_LIT("Method Not Allowed\n"));
}

/* ---- checks ---- */

/* Returns true for major.minor.patch, optionally followed by -prerelease or +build. */
static bool is_strict_version(struct slice s)
{
    unsigned dots = 0;
    bool has_digit = false;
    for (size_t i = 0; i < s.len; i++) {
        uint8_t c = s.data[i];
        if (c >= '0' && c <= '9') {
            has_digit = true;
        } else if (c == '.' && has_digit && dots < 2) {
            dots++;
            has_digit = false;
        } else {
            return (c == '-' || c == '+') && dots == 2 && has_digit && i + 1 < s.len;
        }
    }
    return dots == 2 && has_digit;
}

/* A missing header counts as 2.0.0. */
static int version_header(const struct net_http_req *req, const char *name, struct semver *out)
{
    struct slice text = net_http_header(req, name);
    if (text.len == 0) {
        *out = (struct semver){2, 0, 0};
        return 0;
    }
    return is_strict_version(text) ? semver_parse(text, out) : ERR_MALFORMED;
}

static bool is_lower(struct semver a, struct semver b)
{
    return a.major != b.major ? a.major < b.major : a.minor < b.minor;
}

/* Checks the version headers. Returns 0, ERR_VERSION or ERR_MALFORMED. */
static int version_check(const struct peer_transport *t, const struct net_http_req *req)
{
    struct semver theirs, their_min;
    const struct semver our_min = {3, 0, 0};
    int err = version_header(req, "X-Server-Version", &theirs);
    if (err == 0) {
        err = version_header(req, "X-Min-Cluster-Version", &their_min);
    }
    if (err == 0 && (is_lower(theirs, our_min) || is_lower(t->compat->rules->version, their_min))) {
        err = ERR_VERSION;
    }
    return err;
}

/* Returns the start of a header's value, so that a request cannot write long log lines. */
static struct slice logged_header(const struct net_http_req *req, const char *name)
{
    enum { LOGGED_BYTES_MAX = 64 };
    struct slice value = net_http_header(req, name);
    value.len = value.len < LOGGED_BYTES_MAX ? value.len : LOGGED_BYTES_MAX;
    return value;
}

/* Logs a request from a peer of another version or cluster. `last` is the field that differs. */
static void log_incompatible(struct peer_transport *t, const struct net_http_req *req,
                             const char *message, struct log_field last)
{
    if (!peer_access_may_log(&t->access, req, message)) {
        return;
    }
    log_warn(message, LOG_STR("local-member-id", t->local_hex),
             LOG_STR("local-member-cluster-id", t->cluster_hex),
             LOG_STR("local-member-server-version", t->compat->rules->server_version),
             LOG_STR("local-member-server-minimum-cluster-version", "3.0.0"),
             LOG_SLICE("remote-peer-server-name", logged_header(req, "X-Server-From")),
             LOG_SLICE("remote-peer-server-version", logged_header(req, "X-Server-Version")),
             LOG_SLICE("remote-peer-server-minimum-cluster-version",
                       logged_header(req, "X-Min-Cluster-Version")),
             last, LOG_STR("remote-addr", net_http_peer(req)));
}

void peer_other_cluster_record(struct peer_transport *t, struct slice cluster)
{
    if (hex_parse(cluster, &t->other_cluster_id) == 0) {
        t->other_cluster_end_ms = env_mono_ms(t->env) + PEER_OTHER_CLUSTER_MS;
    }
}

uint64_t peer_other_cluster(const struct peer_transport *t)
{
    return env_mono_ms(t->env) < t->other_cluster_end_ms ? t->other_cluster_id : 0;
}

bool peer_request_check(struct peer_transport *t, struct net_http_req *req, const char *method)
{
    if (!slice_equal_cstr(net_http_method(req), method)) {
        peer_respond_bad_method(req, method);
        return false;
    }
    int err = version_check(t, req);
    if (err != 0) {
        log_incompatible(t, req, "failed version compatibility check",
                         (struct log_field)LOG_ERR(err));
    }
    if (err == ERR_MALFORMED) { /* etcd's handler panics here, which drops the connection */
        net_http_abort(req);
        return false;
    }
    if (err != 0) {
        peer_respond_text(t, req, 412, "incompatible version", true);
        return false;
    }
    struct slice cluster = net_http_header(req, "X-Etcd-Cluster-Id");
    if (!slice_equal_cstr(cluster, t->cluster_hex)) {
        peer_other_cluster_record(t, cluster);
        log_incompatible(t, req, "request cluster ID mismatch",
                         (struct log_field)LOG_SLICE("remote-peer-cluster-id",
                                                     logged_header(req, "X-Etcd-Cluster-Id")));
        peer_respond_text(t, req, 412, "cluster ID mismatch", true);
        return false;
    }
    return true;
}

void peer_remote_from_headers(struct peer_transport *t, struct net_http_req *req)
{
    uint64_t id = 0;
    struct slice text = net_http_header(req, "X-PeerURLs");
    if (text.len == 0 || hex_parse(net_http_header(req, "X-Server-From"), &id) != 0 || id == 0) {
        return;
    }
    struct peer *p = peer_find(t, id);
    if (p != NULL) {
        peer_set_version(p, net_http_header(req, "X-Server-Version"));
        for (int c = 0; c < PEER_CHANNEL_COUNT; c++) {
            peer_reader_reset_backoff(&p->readers[c]);
        }
        return;
    }
    if (t->is_stopped || t->events->is_removed(t->arg, id)) {
        return; /* until the next election, we would forward client writes to a removed leader */
    }
    struct strv urls = {NULL, 0};
    char *list = mem_strndup(text.data, text.len);
    if (urls_parse_list(list, &urls, NULL) == 0) {
        peer_remote_add(t, id, &urls);
    }
    strv_deinit(&urls);
    mem_free(list);
}

/* ---- streams ---- */

static struct slice last_segment(struct slice path)
{
    const uint8_t *slash = memrchr(path.data, '/', path.len);
    return slash == NULL ? path : slice_skip(path, (size_t)(slash + 1 - path.data));
}

static bool stream_channel(struct slice path, enum peer_channel *out)
{
    static const struct slice names[PEER_CHANNEL_COUNT] = {SLICE_LIT("/raft/stream/message"),
                                                           SLICE_LIT("/raft/stream/msgapp")};
    path.len -= last_segment(path).len + 1;
    for (int c = 0; c < PEER_CHANNEL_COUNT; c++) {
        if (slice_equal(path, names[c])) {
            *out = (enum peer_channel)c;
            return true;
        }
    }
    return false;
}

static void log_rejected_stream(struct peer_transport *t, const struct net_http_req *req,
                                uint64_t from, const char *message)
{
    if (!peer_access_may_log(&t->access, req, message)) {
        return;
    }
    log_warn(message, LOG_STR("local-member-id", t->local_hex),
             LOG_STR("remote-peer-id-stream-handler", t->local_hex),
             LOG_SLICE("remote-peer-id-header", logged_header(req, "X-Raft-To")),
             LOG_HEX("remote-peer-id-from", from), LOG_STR("cluster-id", t->cluster_hex),
             LOG_STR("remote-addr", net_http_peer(req)));
}

/* Returns the peer that is dialing, or responds with an error and returns NULL. */
static struct peer *stream_sender(struct peer_transport *t, struct net_http_req *req)
{
    uint64_t from = 0;
    if (hex_parse(last_segment(net_http_path(req)), &from) != 0) {
        peer_respond_text(t, req, 404, "invalid from", true);
        return NULL;
    }
    if (!t->is_stopped && t->events->is_removed(t->arg, from)) {
        log_rejected_stream(t, req, from,
                            "rejected stream from remote peer because it was removed");
        peer_respond_text(t, req, 410, "removed member", true);
        return NULL;
    }
    struct peer *p = peer_find(t, from);
    if (p == NULL || p->is_remote) {
        peer_remote_from_headers(t, req);
        peer_respond_text(t, req, 404, "error sender not found", true);
        return NULL;
    }
    if (!slice_equal_cstr(net_http_header(req, "X-Raft-To"), t->local_hex)) {
        log_rejected_stream(t, req, from, "ignored streaming request; ID mismatch");
        peer_respond_text(t, req, 412, "to field mismatch", true);
        return NULL;
    }
    return p;
}

static void stream_request(void *arg, struct net_http_req *req)
{
    struct peer_transport *t = arg;
    if (!peer_request_check(t, req, "GET")) {
        return;
    }
    enum peer_channel channel;
    if (!stream_channel(net_http_path(req), &channel)) {
        peer_respond_text(t, req, 404, "invalid path", true);
        return;
    }
    struct peer *p = stream_sender(t, req);
    if (p == NULL) {
        return;
    }
    peer_set_version(p, net_http_header(req, "X-Server-Version"));
    peer_writer_attach(&p->writers[channel], req);
    for (int c = 0; c < PEER_CHANNEL_COUNT; c++) {
        peer_reader_reset_backoff(&p->readers[c]);
    }
}

static void stream_gone(void *arg, struct net_http_req *req)
{
    struct peer_writer *w = net_http_user(req);
    (void)arg;
    if (w != NULL && w->req == req) {
        peer_writer_detach(w, false);
        peer_deactivate(w->peer, "write", ERR_CLOSED);
        peer_detector_check(w->peer);
    }
}

static void stream_writable(void *arg, struct net_http_req *req)
{
    struct peer_writer *w = net_http_user(req);
    (void)arg;
    if (w != NULL && w->req == req) {
        peer_writer_flush(w);
    }
}

/* ---- probing ---- */

/* Responds with {"OK":true,"Now":"2026-11-24T11:28:30.123456789Z"}, omitting trailing zeros as Go
 * does. */
static void probing_request(void *arg, struct net_http_req *req)
{
    struct peer_transport *t = arg;
    int64_t wall = t->env->clock->ops->wall_ns(t->env->clock);
    time_t seconds = (time_t)(wall / 1000000000);
    struct tm tm;
    struct buf body = BUF_INIT;
    (void)gmtime_r(&seconds, &tm);
    buf_printf(&body, "{\"OK\":true,\"Now\":\"%04d-%02d-%02dT%02d:%02d:%02d", tm.tm_year + 1900,
               tm.tm_mon + 1, tm.tm_mday, tm.tm_hour, tm.tm_min, tm.tm_sec);
    if (wall % 1000000000 != 0) {
        buf_printf(&body, ".%09d", (int)(wall % 1000000000));
        while (body.data[body.len - 1] == '0') {
            body.len--;
        }
    }
    buf_append_cstr(&body, "Z\"}\n");
    const struct net_http_header type = {"Content-Type", SLICE_LIT("text/plain; charset=utf-8")};
    net_http_respond(req, 200, &type, 1, buf_slice(&body));
    buf_deinit(&body);
}

/* ---- route table ---- */

void peer_handlers_init(struct peer_transport *t)
{
    static const struct net_http_handler table[PEER_HANDLERS] = {
        {.prefix = "/raft",
         .on_request = peer_post_in_request,
         .on_body = peer_post_in_body,
         .on_end = peer_post_in_end,
         .on_disconnect = peer_post_in_gone},
        {.prefix = "/raft/stream/",
         .on_request = stream_request,
         .on_disconnect = stream_gone,
         .on_writable = stream_writable},
        {.prefix = "/raft/snapshot",
         .on_request = peer_snap_in_request,
         .on_body = peer_snap_in_body,
         .on_end = peer_snap_in_end,
         .on_disconnect = peer_snap_in_gone},
        {.prefix = "/raft/probing", .on_request = probing_request},
        {.prefix = "/members", .on_request = peer_endpoint_request},
        {.prefix = "/members/promote/", .on_request = peer_endpoint_request},
        {.prefix = "/members/hashkv", .on_request = peer_endpoint_request},
        {.prefix = PEER_DIGEST_PATH, .on_request = peer_endpoint_request},
        {.prefix = "/leases", .on_request = peer_endpoint_request},
        {.prefix = "/leases/internal", .on_request = peer_endpoint_request},
        {.prefix = "/version", .on_request = peer_endpoint_request},
        {.prefix = "/downgrade/enabled", .on_request = peer_endpoint_request},
        {.prefix = "/cairn/", .on_request = peer_endpoint_request},
    };
    for (size_t i = 0; i < PEER_HANDLERS; i++) {
        t->handlers[i] = table[i];
        t->handlers[i].arg = t;
        if (t->is_resyncing && table[i].on_request == peer_snap_in_request) {
            t->handlers[i].prefix = PEER_RESYNC_PATH;
        }
        if (table[i].on_request == peer_endpoint_request) {
            t->handlers[i].on_body = peer_endpoint_body;
            t->handlers[i].on_end = peer_endpoint_end;
            t->handlers[i].on_disconnect = peer_endpoint_gone;
        }
    }
}
