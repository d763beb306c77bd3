/* SPDX-License-Identifier: Apache-2.0
 *
 * Prober: requests /raft/probing every 4 s to measure round-trip time and clock drift, for logs and
 * metrics.
 */
#include <time.h>

#include "base/json.h"
#include "base/log.h"
#include "peer/internal.h"

/* etcd has a second prober for snapshot connections, and names the prober in its log. */
#define ROUND_TRIPPER LOG_STR("round-tripper-name", "ROUND_TRIPPER_RAFT_MESSAGE")

enum { PROBE_BODY_MAX = 4096 };

static void probe_failed(struct peer_probe *b, int err)
{
    b->sent_ns = 0;
    b->is_ok = false;
    if (!b->was_failure_logged && b->peer->active_since_ms != 0) {
        b->was_failure_logged = true;
        const char *reason =
            b->client != NULL ? peer_no_response_reason(b->peer, b->client, err) : err_text(err);
        log_warn("prober detected unhealthy status", ROUND_TRIPPER,
                 LOG_STR("remote-peer-id", b->peer->hex), LOG_NS("rtt", (int64_t)b->rtt_ns),
                 LOG_STR("error", reason));
    }
    net_http_client_destroy(b->client);
    b->client = NULL;
}

/* ---- responses ---- */

/* Parses `n` decimal digits at offset `at`. Returns false on any other character. */
static bool parse_digits(struct slice s, size_t at, size_t n, int *out)
{
    int v = 0;
    for (size_t i = at; i < at + n; i++) {
        if (i >= s.len || s.data[i] < '0' || s.data[i] > '9') {
            return false;
        }
        v = v * 10 + (s.data[i] - '0');
    }
    *out = v;
    return true;
}

/* Removes the trailing "Z", "+hh:mm" or "-hh:mm" from `s` and sets the zone's offset from UTC. */
static bool split_zone(struct slice *s, int *out_offset_s)
{
    int hours = 0, minutes = 0;
    if (s->len > 0 && s->data[s->len - 1] == 'Z') {
        s->len--;
        *out_offset_s = 0;
        return true;
    }
    if (s->len < strlen("+hh:mm")) {
        return false;
    }
    struct slice zone = slice_skip(*s, s->len - strlen("+hh:mm"));
    if ((zone.data[0] != '+' && zone.data[0] != '-') || !parse_digits(zone, 1, 2, &hours) ||
        zone.data[3] != ':' || !parse_digits(zone, 4, 2, &minutes)) {
        return false;
    }
    s->len -= zone.len;
    *out_offset_s = (zone.data[0] == '-' ? -60 : 60) * (hours * 60 + minutes);
    return true;
}

/* Parses an RFC 3339 time such as 2026-11-24T11:28:30.123456789+01:00; etcd sends its local time.
 * Accepts only 1970 to 2262, so that the result and its difference from the local clock fit. */
static int time_parse(struct slice s, int64_t *out_ns)
{
    struct tm tm = {.tm_isdst = 0};
    int offset_s = 0;
    if (!split_zone(&s, &offset_s) || !parse_digits(s, 0, 4, &tm.tm_year) ||
        !parse_digits(s, 5, 2, &tm.tm_mon) || !parse_digits(s, 8, 2, &tm.tm_mday) ||
        !parse_digits(s, 11, 2, &tm.tm_hour) || !parse_digits(s, 14, 2, &tm.tm_min) ||
        !parse_digits(s, 17, 2, &tm.tm_sec)) {
        return ERR_MALFORMED;
    }
    tm.tm_year -= 1900;
    tm.tm_mon -= 1;
    int64_t frac = 0, unit = 100000000;
    for (size_t i = 20; i < s.len && unit > 0; i++, unit /= 10) {
        int d = 0;
        if (!parse_digits(s, i, 1, &d)) {
            return ERR_MALFORMED;
        }
        frac += d * unit;
    }
    int64_t seconds = (int64_t)timegm(&tm) - offset_s;
    if (seconds < 0 || seconds >= INT64_MAX / 1000000000) {
        return ERR_MALFORMED;
    }
    *out_ns = seconds * 1000000000 + frac;
    return 0;
}

int peer_probe_parse(struct slice body, int64_t *out_wall_ns)
{
    struct json_reader r;
    struct buf key = BUF_INIT, now = BUF_INIT;
    bool is_ok = false;
    json_init(&r, body);
    if (json_object_begin(&r)) {
        while (json_object_next(&r, &key)) {
            if (json_key_is(&key, "OK")) {
                json_bool(&r, &is_ok);
            } else if (json_key_is(&key, "Now")) {
                json_string(&r, &now);
            } else {
                json_skip(&r);
            }
        }
    }
    int err = json_end(&r);
    if (err == 0) {
        err = is_ok ? time_parse(buf_slice(&now), out_wall_ns) : ERR_MALFORMED;
    }
    buf_deinit(&key);
    buf_deinit(&now);
    return err;
}

static void clock_compare(struct peer_probe *b, int64_t their_ns)
{
    /* The peer read its clock about half a round trip after the request was sent. */
    int64_t diff = their_ns - (b->sent_wall_ns + (int64_t)(b->rtt_ns / 2));
    bool has_drift =
        diff > PEER_CLOCK_DIFF_MS * 1000000LL || diff < -PEER_CLOCK_DIFF_MS * 1000000LL;
    if (has_drift && !b->was_drift_logged) {
        log_warn("prober found high clock drift", ROUND_TRIPPER,
                 LOG_STR("remote-peer-id", b->peer->hex), LOG_NS("clock-drift", diff),
                 LOG_NS("rtt", (int64_t)b->rtt_ns));
    }
    b->was_drift_logged = has_drift;
}

static void on_response(void *arg, const struct h1_head *head)
{
    struct peer_probe *b = arg;
    b->status = head->status;
    buf_clear(&b->body);
}

static void on_body(void *arg, struct slice bytes)
{
    struct peer_probe *b = arg;
    if (b->body.len + bytes.len <= PROBE_BODY_MAX) {
        buf_append_slice(&b->body, bytes);
    }
}

static void report_rtt(const struct peer_probe *b)
{
    const struct peer_transport *t = b->peer->transport;
    if (t->events->on_rtt != NULL) {
        t->events->on_rtt(t->arg, b->peer->id, b->rtt_ns);
    }
}

static void on_end(void *arg)
{
    struct peer_probe *b = arg;
    struct env_clock *clock = b->peer->transport->env->clock;
    int64_t their_ns = 0;
    int err = b->status == 200 ? peer_probe_parse(buf_slice(&b->body), &their_ns) : ERR_REJECTED;
    if (err != 0 || b->sent_ns == 0) {
        peer_url_failed(b->peer, b->url);
        probe_failed(b, err);
        return;
    }
    b->rtt_ns = clock->ops->mono_ns(clock) - b->sent_ns;
    b->sent_ns = 0;
    b->is_ok = true;
    b->was_failure_logged = false;
    report_rtt(b);
    clock_compare(b, their_ns);
}

static void on_down(void *arg, int err)
{
    struct peer_probe *b = arg;
    if (b->sent_ns != 0) {
        probe_failed(b, err);
        return;
    }
    net_http_client_destroy(b->client); /* closed while idle */
    b->client = NULL;
}

static const struct net_http_client_events events = {
    .on_response = on_response,
    .on_body = on_body,
    .on_end = on_end,
    .on_down = on_down,
};

/* ---- requests ---- */

static void probe_send(struct peer_probe *b)
{
    struct env_clock *clock = b->peer->transport->env->clock;
    if (b->client != NULL && !net_http_client_can_begin(b->client)) {
        net_http_client_destroy(b->client);
        b->client = NULL;
    }
    if (b->client == NULL) {
        int err = peer_client_open(b->peer, &events, b, &b->client, &b->url);
        if (err != 0) {
            b->client = NULL;
            probe_failed(b, err);
            return;
        }
    }
    b->sent_ns = clock->ops->mono_ns(clock);
    b->sent_wall_ns = clock->ops->wall_ns(clock);
    net_http_client_request(b->client, "GET", "/raft/probing", NULL, 0, SLICE_NULL);
}

void peer_probe_tick(struct peer_probe *b, uint64_t now_ms)
{
    if (b->peer->is_remote || now_ms < b->next_ms) {
        return;
    }
    if (b->sent_ns != 0) {
        probe_failed(b, net_http_client_timeout_err(b->client));
    }
    b->next_ms = now_ms + PEER_PROBE_MS;
    probe_send(b);
}

void peer_probe_init(struct peer_probe *b, struct peer *p)
{
    *b = (struct peer_probe){.peer = p};
    buf_init(&b->body);
}

void peer_probe_deinit(struct peer_probe *b)
{
    net_http_client_destroy(b->client);
    b->client = NULL;
    buf_deinit(&b->body);
}
