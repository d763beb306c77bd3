/* SPDX-License-Identifier: Apache-2.0
 *
 * The member, the proxy, the client connection and the cost checks of cost fuzzing; see cost.h.
 */
#include "cost.h"

#include <inttypes.h>
#include <sanitizer/allocator_interface.h>
#include <stdio.h>
#include <stdlib.h>

#include "node/node.h"
#include "auth/password.h"
#include "base/bytes.h"
#include "base/limits.h"
#include "base/log.h"
#include "net/internal.h"
#include "proxy/proxy.h"
#include "sim/world/sim.h"

enum {
    INPUT_MAX = 256 << 10,
    VOLUME_MAX = 16 << 20, /* no more input is sent beyond this */
    PIECE_BYTES = 16 << 10,
    WORK_CONSTANT = 2000000,
    WORK_PER_BYTE = 2000, /* a Txn of tiny operations that is applied takes several hundred */
    HEAP_CONSTANT = 1 << 20,
    HEAP_PER_BYTE = 128,
    HEAP_PER_CHARGED_BYTE = 4, /* buffers double, and a request may exist in two forms */
    HEAP_PER_STREAM = 24 << 10,
    HEAP_PER_WATCH = 2 << 10,
    HEAP_OF_DISK = 4 << 20, /* the simulated disk is on the heap: WAL segments */
};

static const char *const ports[COST_PORTS] = {":2379", ":2479", ":2381", ":23790"};

static struct {
    struct env *env;
    struct node *member;
    struct proxy *proxy;
    const struct env_net_ops *sim_net;
    struct {
        void (*on_accept)(void *arg, struct env_conn *conn);
        struct net_listener *arg;
    } listeners[COST_PORTS];
    struct buf token; /* of the user "reader" */
} world;

static struct {
    struct env_conn conn;
    uint8_t options;
    bool is_closing, is_closed, is_paused;
    struct buf input;
    size_t sent;
    size_t unread;
    const struct client_quota_table *shares;
    struct cost_meter spent; /* spent by the server on this connection */
    size_t heap_before;
    uint64_t index_before;
    uint64_t streams_peak; /* finished calls stay in pools */
    uint64_t unsent_peak;
} client;

static struct core *core_of_member(void)
{
    return driver_core(node_parts(world.member)->driver);
}

/* ---- null TLS, so that the listener serves HTTP and gRPC on one HTTP/2 connection ---- */

static int tls_feed(struct net_tls *t, struct slice bytes, struct buf *in, struct buf *out)
{
    (void)t, (void)out;
    buf_append_slice(in, bytes);
    return 0;
}

static int tls_seal(struct net_tls *t, const struct slice *parts, size_t count, struct buf *out)
{
    (void)t;
    for (size_t i = 0; i < count; i++) {
        buf_append_slice(out, parts[i]);
    }
    return 0;
}

static void tls_shutdown(struct net_tls *t, struct buf *out)
{
    (void)t, (void)out;
}

static bool tls_is_ready(const struct net_tls *t)
{
    (void)t;
    return true;
}

static const char *tls_alpn(const struct net_tls *t)
{
    (void)t;
    return "h2";
}

static const char *tls_no_text(const struct net_tls *t)
{
    (void)t;
    return "";
}

static void tls_reject(struct net_tls *t, const char *why)
{
    (void)t, (void)why;
}

static void tls_destroy(struct net_tls *t)
{
    (void)t;
}

static struct net_tls *tls_create(void *arg, const char *peer)
{
    (void)arg, (void)peer;
    static const struct net_tls_ops ops = {.feed = tls_feed,
                                           .encrypt = tls_seal,
                                           .shutdown = tls_shutdown,
                                           .is_ready = tls_is_ready,
                                           .alpn = tls_alpn,
                                           .peer_common_name = tls_no_text,
                                           .error_text = tls_no_text,
                                           .reject = tls_reject,
                                           .destroy = tls_destroy};
    static struct net_tls tls = {&ops};
    return &tls;
}

/* ---- the member and the proxy ---- */

static int record_listener(struct env_net *n, const char *addr,
                           const struct env_listen_options *opts,
                           void (*on_accept)(void *arg, struct env_conn *conn), void *arg,
                           struct env_listener **out)
{
    for (size_t i = 0; i < COST_PORTS; i++) {
        if (strcmp(strrchr(addr, ':'), ports[i]) == 0) {
            world.listeners[i].on_accept = on_accept;
            world.listeners[i].arg = arg;
        }
    }
    return world.sim_net->listen(n, addr, opts, on_accept, arg, out);
}

static void ignore_event(void *arg)
{
    (void)arg;
}

static void on_applied(struct core_request *r)
{
    ensure(r->err == 0);
    r->user = r;
}

static void propose(uint32_t which, struct slice body, struct buf *response)
{
    struct core_proposal p;
    core_request_init(&p.req, CORE_PROPOSE);
    p.req.on_reply = on_applied;
    p.which = which;
    p.body = body;
    p.response = response;
    driver_submit(node_parts(world.member)->driver, &p.req);
    (void)sim_run_ready(sim_of(world.env));
    for (int i = 0; i < 1000 && p.req.user == NULL; i++) {
        sim_advance_ms(sim_of(world.env), 1);
    }
    ensure(p.req.user != NULL);
}

static void put_keys(char prefix, int first, int count)
{
    struct buf txn = BUF_INIT;
    for (int i = first; i < first + count; i++) {
        char key[16];
        size_t start = txn.len;
        (void)snprintf(key, sizeof(key), "%c%d", prefix, i);
        wire_append_bytes(&txn, 1, slice_cstr(key));
        wire_append_bytes(&txn, 2, SLICE_LIT("value"));
        wire_close_message(&txn, start, WIRE_OP_PUT);
        wire_close_message(&txn, start, 2);
    }
    propose(WIRE_INTERNAL_TXN, buf_slice(&txn), NULL);
    buf_deinit(&txn);
}

static void fill_member(void)
{
    struct buf response = BUF_INIT;
    put_keys('p', 0, 8);
    for (int i = 0; i < 4000; i += 100) {
        put_keys('s', i, 100);
    }
    propose(WIRE_INTERNAL_AUTH_USER_ADD, SLICE_LIT("\x0a\x04root\x1a\x02\x08\x01"), NULL);
    propose(WIRE_INTERNAL_AUTH_USER_GRANT_ROLE, SLICE_LIT("\x0a\x04root\x12\x04root"), NULL);
    propose(WIRE_INTERNAL_AUTH_USER_ADD, SLICE_LIT("\x0a\x06reader\x12\x08Zq7#kW2p"), NULL);
    propose(WIRE_INTERNAL_AUTH_ROLE_ADD, SLICE_LIT("\x0a\x01r"), NULL);
    propose(WIRE_INTERNAL_AUTH_ROLE_GRANT_PERMISSION,
            SLICE_LIT("\x0a\x01r\x12\x06\x12\x01p\x1a\x01q"), NULL);
    propose(WIRE_INTERNAL_AUTH_USER_GRANT_ROLE, SLICE_LIT("\x0a\x06reader\x12\x01r"), NULL);
    propose(WIRE_INTERNAL_AUTH_ENABLE, SLICE_LIT(""), NULL);
    propose(WIRE_INTERNAL_AUTHENTICATE, SLICE_LIT("\x0a\x06reader\x1a\x10kkkkkkkkkkkkkkkk"),
            &response);
    ensure(response.len > 2);
    buf_append_slice(&world.token, slice_skip(buf_slice(&response), 2));
    buf_deinit(&response);
}

static void start_member(void)
{
    static const struct node_events events = {.on_serving = ignore_event, .on_ended = ignore_event};
    static const struct net_tls_factory tls = {tls_create, NULL};
    static struct env_net_ops net_ops;
    struct buf error = BUF_INIT;
    log_level_set(LOG_ERROR);
    world.env = sim_host_env(sim_host_add(sim_create(1), "m"));
    world.sim_net = world.env->net->ops;
    net_ops = *world.sim_net;
    net_ops.listen = record_listener;
    world.env->net->ops = &net_ops;
    const struct node_config config = {
        .env = world.env,
        .driver = {.name = "m",
                   .data_dir = "d",
                   .wal_dir = "",
                   .initial_cluster = "m=http://m:2380",
                   .initial_cluster_token = "t",
                   .advertise_peer_urls = "http://m:2380",
                   .advertise_client_urls = "http://m:2379",
                   .heartbeat_ms = 100,
                   .election_ms = 1000,
                   .request_bytes_max = LIMIT_REQUEST_BYTES_DEFAULT,
                   .txn_ops_max = LIMIT_TXN_OPS_DEFAULT,
                   .snapshot_count = 1000,
                   .snapshot_catchup = 10,
                   .max_snapshots = 1,
                   .max_wals = 1,
                   .wal_segment_bytes = 1 << 20},
        .service = {.request_timeout_ms = 7000,
                    .bcrypt_cost = AUTH_BCRYPT_COST_MIN,
                    .watch_progress_ms = 600000},
        .tokens = {.spec = "simple"},
        .client_urls = {{"http://0.0.0.0:2379", "https://0.0.0.0:2479"}, 2},
        .metrics_urls = {{"http://0.0.0.0:2381"}, 1},
        .peer_urls = {{"http://0.0.0.0:2380"}, 1},
        .client_tls = &tls,
        .has_json_gateway = true,
        .events = &events,
    };
    ensure(node_open(&config, &world.member, &error) == 0);
    ensure(node_listen(world.member, &error) == 0);
    node_start(world.member);
    sim_advance_ms(sim_of(world.env), 10000);
    ensure(node_stage(world.member) == NODE_SERVING);
    fill_member();
    sim_advance_ms(sim_of(world.env), 10000);
}

static void start_proxy(void)
{
    static const struct slice endpoint = SLICE_LIT("m:2379");
    const char *failed_addr;
    const struct proxy_options options = {
        .env = world.env,
        .listen_addr = "0.0.0.0:23790",
        .cluster = {.env = world.env, .endpoints = &endpoint, .endpoint_count = 1},
        .prefix = SLICE_LIT("p"),
        .host = "m",
        .advertise = "",
        .resolver_prefix = "",
    };
    ensure(proxy_create(&options, &world.proxy, &failed_addr) == 0);
    sim_advance_ms(sim_of(world.env), 1000);
}

const struct grpc_server *cost_grpc_server(void)
{
    return node_parts(world.member)->grpc;
}

struct slice cost_token(void)
{
    const struct slice tokens[] = {SLICE_LIT(""), buf_slice(&world.token), SLICE_LIT("x.1"),
                                   SLICE_LIT("x.99999999999")};
    return tokens[client.options & COST_CALLER_MASK];
}

/* ---- the client's connection ---- */

static void conn_write(struct env_conn *c, const struct slice *parts, size_t count)
{
    (void)c;
    for (size_t i = 0; i < count; i++) {
        cost_meter.volume += parts[i].len;
        client.unread += (client.options & COST_NO_READ) != 0 ? parts[i].len : 0;
    }
}

static size_t conn_queued(struct env_conn *c)
{
    (void)c;
    return client.unread;
}

static void conn_pause(struct env_conn *c)
{
    (void)c;
    client.is_paused = true;
}

static void conn_resume(struct env_conn *c)
{
    (void)c;
    client.is_paused = false;
}

static void conn_close(struct env_conn *c, uint64_t flush_ms)
{
    (void)c, (void)flush_ms;
    client.is_closing = true;
}

static const char *conn_peer_name(struct env_conn *c)
{
    (void)c;
    return "10.0.0.9:1234";
}

static const struct env_conn_ops conn_ops = {.write = conn_write,
                                             .queued = conn_queued,
                                             .read_pause = conn_pause,
                                             .read_resume = conn_resume,
                                             .close = conn_close,
                                             .peer_name = conn_peer_name};

/* ---- cost checks ---- */

static void require(const char *what, uint64_t used, uint64_t allowed)
{
    if (used > allowed) {
        (void)fprintf(stderr,
                      "COST: %s: %" PRIu64 " > %" PRIu64 " (input %zu bytes, volume %" PRIu64 ")\n",
                      what, used, allowed, client.sent, client.spent.volume);
        abort();
    }
}

/* A proxy's requests are charged by the member, too. */
static uint64_t charged(enum client_quota_kind kind)
{
    const struct client_quota_table *member = world.listeners[COST_CLIENT].arg->server->quotas;
    return client_quota_table_used(client.shares, kind) +
           (client.shares != member ? client_quota_table_used(member, kind) : 0);
}

static void note_peaks(void)
{
    client.streams_peak = u64_max(client.streams_peak, charged(CLIENT_QUOTA_STREAMS));
    client.unsent_peak = u64_max(client.unsent_peak, charged(CLIENT_QUOTA_UNSENT_BYTES));
}

static void check(void)
{
    size_t heap = __sanitizer_get_current_allocated_bytes();
    uint64_t retained = heap > client.heap_before ? heap - client.heap_before : 0;
    uint64_t volume = client.spent.volume + client.unsent_peak;
    bool has_written = core_applied_index(core_of_member()) != client.index_before;
    uint64_t base = HEAP_CONSTANT + (has_written ? HEAP_OF_DISK + 8 * volume : 0);
    uint64_t bytes = charged(CLIENT_QUOTA_PARTIAL_BYTES) + charged(CLIENT_QUOTA_INFLIGHT_BYTES) +
                     charged(CLIENT_QUOTA_UNSENT_BYTES);
    require("work", client.spent.work, WORK_CONSTANT + WORK_PER_BYTE * volume);
    require("retained memory", retained, base + HEAP_PER_BYTE * volume);
    require("memory that is not charged to the client", retained,
            base + HEAP_PER_CHARGED_BYTE * bytes + HEAP_PER_STREAM * client.streams_peak +
                HEAP_PER_WATCH * charged(CLIENT_QUOTA_WATCHES));
}

/* Runs the server on `bytes` and checks the cost. Generating the input is not metered. */
static void run_server(struct slice bytes, bool is_closing)
{
    cost_meter = (struct cost_meter){.volume = bytes.len};
    if (bytes.len > 0 && !client.is_closing) {
        client.conn.events->on_data(client.conn.arg, bytes);
    }
    note_peaks();
    if ((is_closing || client.is_closing) && !client.is_closed) {
        client.is_closing = client.is_closed = true;
        client.conn.events->on_close(client.conn.arg, ERR_CLOSED);
    }
    sim_advance_ms(sim_of(world.env), 3);
    note_peaks();
    client.spent.work += cost_meter.work;
    client.spent.volume += cost_meter.volume;
    check();
}

void cost_begin(enum cost_port port, uint8_t options)
{
    if (world.member == NULL) {
        start_member();
    }
    if (port == COST_PROXY && world.proxy == NULL) {
        start_proxy();
    }
    struct buf input = client.input;
    memset(&client, 0, sizeof(client));
    client.input = input;
    buf_reserve(&client.input, PIECE_BYTES);
    client.options = options;
    client.conn.ops = &conn_ops;
    client.shares = world.listeners[port].arg->server->quotas;
    client.index_before = core_applied_index(core_of_member());
    client.heap_before = __sanitizer_get_current_allocated_bytes();
    world.listeners[port].on_accept(world.listeners[port].arg, &client.conn);
}

static bool is_open(void)
{
    return !client.is_closing && !client.is_paused && client.sent < INPUT_MAX &&
           client.spent.volume < VOLUME_MAX;
}

static void flush(void)
{
    client.sent += client.input.len;
    run_server(buf_slice(&client.input), false);
    buf_clear(&client.input);
}

bool cost_send(struct slice bytes)
{
    while (bytes.len > 0 && is_open()) {
        size_t len = (size_t)u64_min(bytes.len, PIECE_BYTES - client.input.len);
        buf_append(&client.input, bytes.data, len);
        bytes = slice_skip(bytes, len);
        if (client.input.len == PIECE_BYTES) {
            flush();
        }
    }
    return is_open();
}

void cost_end(void)
{
    flush();
    run_server(SLICE_NULL, true);
    if (getenv("COST_VERBOSE") != NULL) {
        (void)fprintf(stderr,
                      "input %zu, volume %" PRIu64 ", work %" PRIu64 ", streams %" PRIu64 "\n",
                      client.sent, client.spent.volume, client.spent.work, client.streams_peak);
    }
    for (enum client_quota_kind kind = CLIENT_QUOTA_STREAMS; kind < CLIENT_QUOTA_KINDS; kind++) {
        require("charge after the disconnect", client_quota_table_used(client.shares, kind), 0);
    }
}
