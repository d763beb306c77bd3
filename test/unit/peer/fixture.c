/* SPDX-License-Identifier: Apache-2.0 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "test/unit/peer/fixture.h"

/* ---- transport callbacks and HTTP handlers ---- */

static int on_message(void *arg, const struct raft_message *m)
{
    struct peer_fixture *b = arg;
    buf_printf(&b->messages, "%d %llu %llu;", (int)m->type, (unsigned long long)m->from,
               (unsigned long long)m->index);
    return b->message_result;
}

static int on_snapshot(void *arg, const struct peer_snapshot_in *in)
{
    struct peer_fixture *b = arg;
    b->snapshots_in++;
    assert_true(env_exists(b->local_env->disk, in->path));
    return b->snapshot_result;
}

static bool is_removed(void *arg, uint64_t id)
{
    return ((struct peer_fixture *)arg)->removed == id;
}

static void on_unreachable(void *arg, uint64_t id)
{
    (void)id;
    ((struct peer_fixture *)arg)->unreachables++;
}

static void on_snapshot_status(void *arg, uint64_t id, bool has_failed)
{
    struct peer_fixture *b = arg;
    (void)id;
    b->snapshots_ok += has_failed ? 0 : 1;
    b->snapshots_failed += has_failed ? 1 : 0;
}

static void on_active(void *arg, uint64_t id, bool is_active)
{
    struct peer_fixture *b = arg;
    (void)id;
    b->actives += is_active ? 1 : 0;
    b->inactives += is_active ? 0 : 1;
}

static void on_peer_down(void *arg, uint64_t id)
{
    (void)id;
    ((struct peer_fixture *)arg)->peer_down_events++;
}

static void on_removed(void *arg)
{
    ((struct peer_fixture *)arg)->removed_events++;
}

static const struct peer_events events = {
    .on_message = on_message,
    .on_snapshot = on_snapshot,
    .is_removed = is_removed,
    .on_unreachable = on_unreachable,
    .on_snapshot_status = on_snapshot_status,
    .on_active = on_active,
    .on_peer_down = on_peer_down,
    .on_removed = on_removed,
};

static void handle_members(void *arg, struct buf *out)
{
    (void)arg;
    buf_append_cstr(out, "[{\"id\":1}]");
}

static void handle_version(void *arg, struct buf *out)
{
    (void)arg;
    buf_append_cstr(out, "{\"etcdserver\":\"3.6.14\"}");
}

static void request_note(struct peer_fixture *b, int64_t number, bool flag, struct peer_request *r)
{
    b->request_number = number;
    b->request_flag = flag;
    b->request = r;
}

static void handle_promote(void *arg, uint64_t id, struct slice token, bool is_from_member,
                           struct peer_request *r)
{
    (void)is_from_member;
    struct peer_fixture *b = arg;
    buf_append_slice(&b->request_token, token);
    request_note(b, (int64_t)id, false, r);
}

static void handle_hash_kv(void *arg, int64_t rev, struct peer_request *r)
{
    request_note(arg, rev, false, r);
}

static void handle_lease_renew(void *arg, int64_t id, struct peer_request *r)
{
    request_note(arg, id, false, r);
}

static void handle_lease_ttl(void *arg, int64_t id, bool wants_keys, struct peer_request *r)
{
    request_note(arg, id, wants_keys, r);
}

static void handle_downgrade(void *arg, struct peer_request *r)
{
    request_note(arg, 0, false, r);
}

static const struct peer_endpoints handlers = {
    .members = handle_members,
    .version = handle_version,
    .promote = handle_promote,
    .hash_kv = handle_hash_kv,
    .lease_renew = handle_lease_renew,
    .lease_ttl = handle_lease_ttl,
    .downgrade_enabled = handle_downgrade,
};

/* ---- raw connections ---- */

void fixture_slow_link(struct peer_fixture *b)
{
    const struct sim_net_options o = {
        .latency_min_ns = 250000000, .latency_max_ns = 250000000, .window_bytes = 2048};
    sim_net_options_set(b->sim, &o);
}

static void raw_on_data(void *arg, struct slice bytes)
{
    buf_append_slice(&((struct raw_conn *)arg)->got, bytes);
}

static void raw_on_eof(void *arg)
{
    ((struct raw_conn *)arg)->is_eof = true;
}

static void raw_on_drain(void *arg)
{
    (void)arg;
}

static void raw_on_close(void *arg, int err)
{
    struct raw_conn *r = arg;
    (void)err;
    r->is_closed = true;
    r->conn = NULL;
}

static const struct env_conn_events raw_events = {raw_on_data, raw_on_eof, raw_on_drain,
                                                  raw_on_close};

static void on_accept(void *arg, struct env_conn *conn)
{
    struct peer_fixture *b = arg;
    assert_true(b->accepted_count < RAW_MAX);
    struct raw_conn *r = &b->accepted[b->accepted_count++];
    *r = (struct raw_conn){.conn = conn};
    conn->events = &raw_events;
    conn->arg = r;
    if (b->auto_response != NULL) { /* sent before the request arrives */
        struct slice s = slice_cstr(b->auto_response);
        conn->ops->write(conn, &s, 1);
    }
}

void raw_open(struct peer_fixture *b, struct raw_conn *r)
{
    *r = (struct raw_conn){.conn = NULL};
    assert_int_equal(b->remote_env->net->ops->connect(b->remote_env->net, "us:2380", 1000,
                                                      &raw_events, r, &r->conn),
                     0);
    sim_advance_ms(b->sim, 10);
}

void raw_send_bytes(struct peer_fixture *b, struct raw_conn *r, struct slice bytes)
{
    if (r->conn != NULL) {
        r->conn->ops->write(r->conn, &bytes, 1);
    }
    sim_advance_ms(b->sim, 10);
}

void raw_send(struct peer_fixture *b, struct raw_conn *r, const char *text)
{
    raw_send_bytes(b, r, slice_cstr(text));
}

void raw_close(struct raw_conn *r)
{
    static struct raw_conn discard; /* the caller's struct may be freed before on_close */
    if (r->conn != NULL) {
        r->conn->arg = &discard;
        r->conn->ops->close(r->conn, 0);
        r->conn = NULL;
    }
    buf_deinit(&r->got);
    buf_init(&r->got);
}

void raw_request(struct peer_fixture *b, struct raw_conn *r, const char *text)
{
    raw_open(b, r);
    raw_send(b, r, text);
}

bool raw_has(const struct raw_conn *r, const char *text)
{
    return r->got.len > 0 && memmem(r->got.data, r->got.len, text, strlen(text)) != NULL;
}

void peer_request_text(struct buf *out, const char *method, const char *path, const char *more)
{
    buf_printf(out,
               "%s %s HTTP/1.1\r\nHost: us\r\nX-Etcd-Cluster-ID: c1\r\nX-Server-Version: 3.6.14\r\n"
               "X-Min-Cluster-Version: 3.0.0\r\nX-Server-From: 2\r\nX-Raft-To: 1\r\n%s\r\n",
               method, path, more);
}

void stream_open(struct peer_fixture *b, struct raw_conn *r, const char *kind)
{
    struct buf text = BUF_INIT, path = BUF_INIT;
    buf_printf(&path, "/raft/stream/%s/2", kind);
    peer_request_text(&text, "GET", buf_cstr(&path), "");
    raw_request(b, r, buf_cstr(&text));
    assert_true(raw_has(r, "HTTP/1.1 200 OK\r\n"));
    buf_deinit(&text);
    buf_deinit(&path);
}

struct raft_message message_to_2(enum raft_message_type type)
{
    return (struct raft_message){.type = type, .to = 2, .from = 1, .term = 1};
}

struct buf raw_chunks(const struct raw_conn *r)
{
    struct buf out = BUF_INIT;
    const uint8_t *at = r->got.data == NULL ? NULL : memmem(r->got.data, r->got.len, "\r\n\r\n", 4);
    if (at == NULL) {
        return out;
    }
    struct slice s = slice_skip(buf_slice(&r->got), (size_t)(at + 4 - r->got.data));
    while (s.data != NULL && s.len > 0) {
        const uint8_t *eol = memmem(s.data, s.len, "\r\n", 2);
        if (eol == NULL) {
            break;
        }
        size_t n = strtoull((const char *)s.data, NULL, 16);
        s = slice_skip(s, (size_t)(eol + 2 - s.data));
        if (n == 0 || n > s.len) {
            break;
        }
        buf_append(&out, s.data, n);
        if (n + 2 > s.len) {
            break;
        }
        s = slice_skip(s, n + 2);
    }
    return out;
}

size_t raw_count_requests(const struct peer_fixture *b, const char *text)
{
    size_t n = 0;
    for (size_t i = 0; i < b->accepted_count; i++) {
        n += raw_has(&b->accepted[i], text) ? 1 : 0;
    }
    return n;
}

/* ---- lifecycle ---- */

void fixture_peer_add(struct peer_fixture *b)
{
    struct strv urls = {NULL, 0};
    strv_add(&urls, SLICE_LIT("http://them:2380"));
    peer_add(b->t, 2, &urls);
    strv_deinit(&urls);
}

static void transport_make(struct peer_fixture *b)
{
    struct strv urls = {NULL, 0};
    strv_add(&urls, SLICE_LIT("http://us:2380"));
    struct peer_config config = {
        .env = b->local_env,
        .local_id = 1,
        .cluster_id = 0xc1,
        .compat = compat_fixed(COMPAT_3_6),
        .urls = &urls,
        .snap_dir = "/snap",
        .election_ms = 1000,
        .events = &events,
        .endpoints = &handlers,
        .arg = b,
    };
    b->t = peer_transport_create(&config);
    strv_deinit(&urls);
}

void fixture_make(struct peer_fixture *b)
{
    *b = (struct peer_fixture){.sim = sim_create(1)};
    sim_order_set(b->sim, SIM_ORDER_FIFO);
    b->local_env = sim_host_env(sim_host_add(b->sim, "us"));
    b->remote_env = sim_host_env(sim_host_add(b->sim, "them"));
    assert_int_equal(env_mkdir_all(b->local_env->disk, "/snap", 0700), 0);
    transport_make(b);
    struct net_server_options so = {.env = b->local_env};
    struct net_listen_options lo = {.accept = NET_ACCEPT_HTTP, .has_plain = true};
    b->net = net_server_create(&so);
    lo.handlers = peer_handlers(b->t, &lo.handler_count);
    assert_int_equal(net_server_listen(b->net, "us:2380", &lo, &b->listener), 0);
    struct env_listen_options no = {.reuse_port = false};
    assert_int_equal(b->remote_env->net->ops->listen(b->remote_env->net, "them:2380", &no,
                                                     on_accept, b, &b->remote_listener),
                     0);
}

static void on_stopped(void *arg)
{
    ((struct peer_fixture *)arg)->net_stopped = true;
}

void fixture_stop(struct peer_fixture *b)
{
    if (b->net_stopped) {
        return;
    }
    peer_transport_check(b->t);
    peer_transport_stop(b->t);
    net_server_stop(b->net, 1000, on_stopped, b);
    sim_advance_ms(b->sim, 12000);
    assert_true(b->net_stopped);
}

void fixture_free(struct peer_fixture *b)
{
    fixture_stop(b);
    peer_transport_destroy(b->t);
    net_server_destroy(b->net);
    if (b->remote_listener != NULL) {
        b->remote_listener->ops->close(b->remote_listener);
    }
    for (size_t i = 0; i < b->accepted_count; i++) {
        raw_close(&b->accepted[i]);
    }
    sim_advance_ms(b->sim, 1000);
    buf_deinit(&b->messages);
    buf_deinit(&b->request_token);
    sim_destroy(b->sim);
}

int fixture_setup(void **state)
{
    static struct peer_fixture bed;
    *state = &bed;
    fixture_make(&bed);
    return 0;
}

int fixture_teardown(void **state)
{
    fixture_free(*state);
    return 0;
}
