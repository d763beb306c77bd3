/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of a member's startup, shutdown and page repair in the simulator. The server, the simulator
 * and the crash tests all use these same stages.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "apply/apply.h"
#include "core/components.h"
#include "node/node.h"
#include "auth/password.h"
#include "base/limits.h"
#include "base/log.h"
#include "base/prng.h"
#include "bolt/page.h"
#include "bolt/walk.h"
#include "bolt/whole_file.h"
#include "sim/world/disk.h"
#include "sim/world/sim.h"

enum { MEMBERS = 3, RUN_MS = 60000, ELECTION_MS = 1000, PUTS = 20 };

struct test_node {
    struct sim_host *host;
    struct node *member; /* NULL: not running */
    struct driver *driver;
    char name[8];
    char peer_url[32];
    char client_url[32];
    unsigned served, ended, failed, removed;
    bool is_event_in_order; /* on_serving or on_ended ran once, in the right stage */
};

struct world {
    struct sim *sim;
    struct test_node nodes[MEMBERS];
    size_t count;
    char initial[128];
    bool has_initial_check;
    bool has_scrub;
};

/* ---- members ---- */

static void on_serving(void *arg)
{
    struct test_node *n = arg;
    n->served++;
    n->is_event_in_order = n->served == 1 && node_stage(n->member) == NODE_SERVING;
}

static void on_ended(void *arg)
{
    struct test_node *n = arg;
    n->ended++;
    n->is_event_in_order = n->ended == 1 && node_stage(n->member) == NODE_ENDED;
}

static void on_fatal(void *arg, int err, const char *text)
{
    (void)text;
    assert_int_not_equal(err, 0);
    ((struct test_node *)arg)->failed++;
}

static void on_removed(void *arg)
{
    ((struct test_node *)arg)->removed++;
}

static const struct node_events events = {
    .on_serving = on_serving, .on_ended = on_ended, .on_fatal = on_fatal, .on_removed = on_removed};

static void world_make(struct world *w, size_t count)
{
    *w = (struct world){.sim = sim_create(1), .count = count};
    for (size_t i = 0; i < count; i++) {
        struct test_node *n = &w->nodes[i];
        size_t len = strlen(w->initial);
        (void)snprintf(n->name, sizeof(n->name), "m%zu", i + 1);
        (void)snprintf(n->peer_url, sizeof(n->peer_url), "http://%s:2380", n->name);
        (void)snprintf(n->client_url, sizeof(n->client_url), "http://%s:2379", n->name);
        (void)snprintf(w->initial + len, sizeof(w->initial) - len, "%s%s=%s", i > 0 ? "," : "",
                       n->name, n->peer_url);
        n->host = sim_host_add(w->sim, n->name);
    }
}

static struct node_config config_of(const struct world *w, struct test_node *n)
{
    return (struct node_config){
        .env = sim_host_env(n->host),
        .driver = {.name = n->name,
                   .data_dir = "d",
                   .wal_dir = "",
                   .initial_cluster = w->initial,
                   .initial_cluster_token = "t",
                   .advertise_peer_urls = n->peer_url,
                   .advertise_client_urls = n->client_url,
                   .heartbeat_ms = 100,
                   .election_ms = ELECTION_MS,
                   .request_bytes_max = LIMIT_REQUEST_BYTES_DEFAULT,
                   .txn_ops_max = LIMIT_TXN_OPS_DEFAULT,
                   .wal_segment_bytes = 1 << 20,
                   .scrub_ms = w->has_scrub ? 5000 : 0,
                   .page_cache_bytes = w->has_scrub ? 64 << 10 : 0,
                   .pre_vote = true},
        .allows_insecure_extensions = true,
        .service = {.request_timeout_ms = 7000, .bcrypt_cost = AUTH_BCRYPT_COST_MIN},
        .tokens = {.spec = "simple"},
        .client_urls = {{"http://0.0.0.0:2379"}, 1},
        .peer_urls = {{"http://0.0.0.0:2380"}, 1},
        .has_initial_corrupt_check = w->has_initial_check,
        .events = &events,
        .arg = n,
    };
}

/* Opens the member up to NODE_LISTENING. */
static void open_node(struct world *w, size_t i)
{
    struct test_node *n = &w->nodes[i];
    struct node_config c = config_of(w, n);
    struct buf error = BUF_INIT;
    n->served = n->ended = n->failed = n->removed = 0;
    if (node_open(&c, &n->member, &error) != 0) {
        fail_msg("%s", buf_cstr(&error));
    }
    n->driver = node_parts(n->member)->driver;
    assert_int_equal(node_stage(n->member), NODE_OPEN);
    assert_int_equal(node_listen(n->member, &error), 0);
    assert_int_equal(node_stage(n->member), NODE_LISTENING);
}

static void destroy_node(struct test_node *n)
{
    node_close(n->member);
    n->member = NULL;
}

static bool all_serve(void *arg)
{
    const struct world *w = arg;
    for (size_t i = 0; i < w->count; i++) {
        if (w->nodes[i].member != NULL && node_stage(w->nodes[i].member) != NODE_SERVING) {
            return false;
        }
    }
    return true;
}

static bool has_ended(void *arg)
{
    return ((const struct test_node *)arg)->ended > 0;
}

static void start_all(struct world *w)
{
    for (size_t i = 0; i < w->count; i++) {
        open_node(w, i);
        node_start(w->nodes[i].member);
        assert_int_equal(node_stage(w->nodes[i].member), NODE_STARTING);
    }
    assert_true(sim_run_until(w->sim, all_serve, w, RUN_MS));
}

static void stop_node(struct world *w, struct test_node *n)
{
    node_stop(n->member);
    assert_true(node_stage(n->member) >= NODE_DRAINING);
    node_stop(n->member); /* a second stop has no effect */
    assert_true(sim_run_until(w->sim, has_ended, n, RUN_MS));
    assert_true(n->is_event_in_order);
    destroy_node(n);
}

static void world_free(struct world *w)
{
    for (size_t i = 0; i < w->count; i++) {
        if (w->nodes[i].member != NULL) {
            stop_node(w, &w->nodes[i]);
        }
    }
    /* objects destroyed inside their last callback are freed in the next loop iteration */
    (void)sim_run_ready(w->sim);
    sim_destroy(w->sim);
}

/* ---- requests ---- */

struct pending {
    union {
        struct core_request req;
        struct core_proposal proposal;
        struct core_member_change change;
    };
    unsigned replies;
};

static void on_reply(struct core_request *r)
{
    container_of(r, struct pending, req)->replies++;
}

static bool has_reply(void *arg)
{
    return ((const struct pending *)arg)->replies > 0;
}

static void put_begin(struct test_node *n, struct pending *a, const char *key)
{
    struct buf body = BUF_INIT;
    const struct wire_put_req put = {.key = slice_cstr(key), .value = SLICE_LIT("v")};
    wire_put_req_encode(&body, &put);
    core_request_init(&a->req, CORE_PROPOSE);
    a->proposal.which = WIRE_INTERNAL_PUT;
    a->proposal.body = buf_slice(&body);
    a->req.on_reply = on_reply;
    a->replies = 0;
    driver_submit(n->driver, &a->req);
    buf_deinit(&body);
}

static void put(struct world *w, struct test_node *n, const char *key)
{
    struct pending a;
    put_begin(n, &a, key);
    assert_true(sim_run_until(w->sim, has_reply, &a, RUN_MS));
    assert_int_equal(a.req.err, 0);
}

static struct test_node *leader_of(struct world *w)
{
    for (size_t i = 0; i < w->count; i++) {
        struct core_status st;
        if (w->nodes[i].member == NULL) {
            continue;
        }
        core_status(driver_core(w->nodes[i].driver), &st);
        if (st.raft.role == RAFT_LEADER) {
            return &w->nodes[i];
        }
    }
    return NULL;
}

/* ---- a client that connects during startup ---- */

struct client {
    struct env_conn *conn;
    const struct test_node *node;
    struct buf got;
    bool is_early; /* it received data before the member served */
    bool is_closed;
};

static void client_data(void *arg, struct slice bytes)
{
    struct client *c = arg;
    c->is_early |= node_stage(c->node->member) < NODE_SERVING;
    buf_append_slice(&c->got, bytes);
}

static void client_eof(void *arg)
{
    struct client *c = arg;
    c->conn->ops->close(c->conn, 0);
}

static void client_drain(void *arg)
{
    (void)arg;
}

static void client_close(void *arg, int err)
{
    (void)err;
    ((struct client *)arg)->is_closed = true;
}

static const struct env_conn_events client_events = {
    .on_data = client_data,
    .on_eof = client_eof,
    .on_drain = client_drain,
    .on_close = client_close,
};

static bool has_version(void *arg)
{
    const struct client *c = arg;
    return c->got.len > 0 && memmem(c->got.data, c->got.len, "etcdserver", 10) != NULL;
}

static bool is_closed(void *arg)
{
    return ((const struct client *)arg)->is_closed;
}

static void clients_wait_until_the_member_serves(void **state)
{
    (void)state;
    struct world w;
    world_make(&w, 1);
    struct env *env = sim_host_env(sim_host_add(w.sim, "c"));
    struct client c = {.node = &w.nodes[0], .got = BUF_INIT};
    static const struct slice request = SLICE_LIT("GET /version HTTP/1.1\r\nHost: m1\r\n\r\n");
    open_node(&w, 0);
    assert_int_equal(
        env->net->ops->connect(env->net, "m1:2379", RUN_MS, &client_events, &c, &c.conn), 0);
    c.conn->ops->write(c.conn, &request, 1);
    sim_advance_ms(w.sim, 100);
    assert_int_equal(c.got.len, 0);
    node_start(w.nodes[0].member);
    assert_true(sim_run_until(w.sim, has_version, &c, RUN_MS));
    assert_false(c.is_early);
    assert_int_equal(w.nodes[0].served, 1);
    /* The stop does not wait for an idle connection. */
    node_stop(w.nodes[0].member);
    assert_true(sim_run_until(w.sim, is_closed, &c, ELECTION_MS));
    buf_deinit(&c.got);
    world_free(&w);
}

/* ---- startup ---- */

static void fail_on_accept(void *arg, struct env_conn *conn)
{
    (void)arg;
    (void)conn;
    fail();
}

static void address_in_use_fails_the_start(void **state)
{
    (void)state;
    struct world w;
    struct buf error = BUF_INIT;
    world_make(&w, 1);
    struct test_node *n = &w.nodes[0];
    struct node_config c = config_of(&w, n);
    struct env_listener *other;
    assert_int_equal(
        c.env->net->ops->listen(c.env->net, "0.0.0.0:2379", &c.net, fail_on_accept, NULL, &other),
        0);
    uint64_t ops = sim_disk_op_count(sim_host_disk(n->host));
    assert_int_not_equal(node_probe_ports(&c, &error), 0);
    assert_memory_equal(buf_cstr(&error), "listen tcp 0.0.0.0:2379: bind: ", 31);
    buf_clear(&error);
    /* the disk is untouched */
    assert_int_equal(sim_disk_op_count(sim_host_disk(n->host)), ops);
    assert_int_equal(node_open(&c, &n->member, &error), 0);
    assert_int_not_equal(node_listen(n->member, &error), 0);
    assert_memory_equal(buf_cstr(&error), "listen tcp 0.0.0.0:2379: bind: ", 31);
    buf_clear(&error);
    destroy_node(n);
    other->ops->close(other);
    assert_int_equal(node_probe_ports(&c, &error), 0);
    start_all(&w);
    world_free(&w);
    buf_deinit(&error);
}

static void invalid_configuration_fails_the_start(void **state)
{
    (void)state;
    struct world w;
    struct buf error = BUF_INIT;
    world_make(&w, 1);
    struct node_config c = config_of(&w, &w.nodes[0]);
    c.tokens.spec = "none";
    assert_int_not_equal(node_open(&c, &w.nodes[0].member, &error), 0);
    assert_non_null(strstr(buf_cstr(&error), "auth"));
    buf_clear(&error);
    c = config_of(&w, &w.nodes[0]);
    c.driver.initial_cluster = "other=http://m1:2380";
    assert_int_not_equal(node_open(&c, &w.nodes[0].member, &error), 0);
    assert_string_not_equal(buf_cstr(&error), "");
    w.nodes[0].member = NULL;
    start_all(&w);
    world_free(&w);
    buf_deinit(&error);
}

static bool is_checking(void *arg)
{
    return node_stage(((const struct test_node *)arg)->member) == NODE_CHECKING;
}

static void initial_corruption_check_precedes_serving(void **state)
{
    (void)state;
    struct world w;
    world_make(&w, MEMBERS);
    start_all(&w);
    put(&w, &w.nodes[0], "a");
    stop_node(&w, &w.nodes[1]);
    w.has_initial_check = true;
    open_node(&w, 1);
    node_start(w.nodes[1].member);
    assert_true(sim_run_until(w.sim, is_checking, &w.nodes[1], RUN_MS));
    assert_int_equal(w.nodes[1].served, 0);
    assert_true(sim_run_until(w.sim, all_serve, &w, RUN_MS));
    assert_int_equal(w.nodes[1].served, 1);
    world_free(&w);
}

/* ---- shutdown ---- */

/* A stop at any step of the startup completes and leaves a data directory that starts again. */
static void stop_works_at_every_startup_step(void **state)
{
    (void)state;
    bool has_served = false;
    for (unsigned steps = 0; !has_served; steps++) {
        struct world w;
        world_make(&w, 1);
        open_node(&w, 0);
        node_start(w.nodes[0].member);
        for (unsigned i = 0; i < steps; i++) {
            if (!sim_step(w.sim)) {
                (void)sim_advance_next(w.sim, UINT64_MAX);
            }
        }
        has_served = w.nodes[0].served > 0;
        stop_node(&w, &w.nodes[0]);
        /* serving does not begin after the stop */
        assert_true(w.nodes[0].served == has_served);
        start_all(&w);
        put(&w, &w.nodes[0], "a");
        world_free(&w);
    }
}

/* The result of the check may arrive after the stop, in the same loop iteration. */
static void stop_works_at_every_step_of_the_initial_check(void **state)
{
    (void)state;
    bool has_served = false;
    for (unsigned steps = 0; !has_served; steps++) {
        struct world w;
        assert_true(steps < 1000);
        world_make(&w, 1);
        w.has_initial_check = true;
        open_node(&w, 0);
        node_start(w.nodes[0].member);
        assert_true(sim_run_until(w.sim, is_checking, &w.nodes[0], RUN_MS));
        for (unsigned i = 0; i < steps; i++) {
            if (!sim_step(w.sim)) {
                (void)sim_advance_next(w.sim, UINT64_MAX);
            }
        }
        has_served = w.nodes[0].served > 0;
        stop_node(&w, &w.nodes[0]);
        assert_int_equal(w.nodes[0].served, has_served);
        assert_int_equal(w.nodes[0].failed, 0);
        world_free(&w);
    }
}

static void stop_completes_accepted_writes(void **state)
{
    (void)state;
    struct world w;
    struct pending a[PUTS];
    char key[PUTS][8];
    unsigned done = 0;
    world_make(&w, 1);
    start_all(&w);
    for (size_t i = 0; i < PUTS; i++) {
        (void)snprintf(key[i], sizeof(key[i]), "k%02zu", i);
        put_begin(&w.nodes[0], &a[i], key[i]);
        if (i == PUTS / 2) {
            (void)sim_step(w.sim); /* one loop iteration moves these toward the WAL */
        }
    }
    stop_node(&w, &w.nodes[0]);
    for (size_t i = 0; i < PUTS; i++) {
        assert_int_equal(a[i].replies, 1);
        done += a[i].req.err == 0;
    }
    start_all(&w);
    int64_t keys = (int64_t)mvcc_key_count(core_store(driver_core(w.nodes[0].driver)));
    assert_true(keys >= done);
    world_free(&w);
}

static void leadership_is_transferred_before_connections_close(void **state)
{
    (void)state;
    struct world w;
    world_make(&w, MEMBERS);
    start_all(&w);
    sim_advance_ms(w.sim, 2 * ELECTION_MS); /* all peers connect */
    for (int i = 0; i < MEMBERS - 1; i++) {
        struct test_node *old = leader_of(&w);
        put(&w, old, "a");
        node_stop(old->member);
        while (node_stage(old->member) == NODE_DRAINING) {
            (void)(sim_step(w.sim) || sim_advance_next(w.sim, UINT64_MAX));
        }
        struct core_status st;
        core_status(driver_core(old->driver), &st);
        /* Leadership has moved before the member closes its connections. */
        assert_true(st.leader != 0 && st.raft.role != RAFT_LEADER);
        stop_node(&w, old);
        assert_non_null(leader_of(&w));
        open_node(&w, (size_t)(old - w.nodes));
        node_start(old->member);
        assert_true(sim_run_until(w.sim, all_serve, &w, RUN_MS));
        sim_advance_ms(w.sim, 2 * ELECTION_MS);
    }
    world_free(&w);
}

/* ---- self-initiated stops ---- */

static void removed_member_stops(void **state)
{
    (void)state;
    struct world w;
    world_make(&w, MEMBERS);
    start_all(&w);
    /* a change is rejected until all peers have been connected for a while */
    sim_advance_ms(w.sim, 6000);
    struct test_node *leader = leader_of(&w);
    struct test_node *removed_node = &w.nodes[leader == &w.nodes[0] ? 1 : 0];
    struct pending a = {.replies = 0};
    core_request_init(&a.req, CORE_CONF_CHANGE);
    a.change.op = CORE_MEMBER_REMOVE;
    a.change.member_id = core_member_id(driver_core(removed_node->driver));
    a.req.on_reply = on_reply;
    driver_submit(leader->driver, &a.req);
    assert_true(sim_run_until(w.sim, has_reply, &a, RUN_MS));
    assert_int_equal(a.req.err, 0);
    assert_true(sim_run_until(w.sim, has_ended, removed_node, RUN_MS));
    assert_int_equal(removed_node->removed, 1);
    assert_false(node_has_failed(removed_node->member));
    destroy_node(removed_node);
    put(&w, leader, "b");
    world_free(&w);
}

static void member_stops_after_a_wal_error(void **state)
{
    (void)state;
    struct world w;
    struct pending a;
    world_make(&w, 1);
    start_all(&w);
    put(&w, &w.nodes[0], "a");
    struct sim_disk *disk = sim_host_disk(w.nodes[0].host);
    sim_disk_fail_match(disk, SIM_OP_BIT(SIM_OP_SYNC_DATA), "*/wal/*.wal", 1, false, ERR_IO);
    put_begin(&w.nodes[0], &a, "b");
    assert_true(sim_run_until(w.sim, has_ended, &w.nodes[0], RUN_MS));
    assert_int_equal(w.nodes[0].failed, 1);
    assert_true(node_has_failed(w.nodes[0].member));
    assert_int_equal(a.replies, 1);
    assert_int_not_equal(a.req.err, 0);
    sim_disk_faults_clear(disk);
    destroy_node(&w.nodes[0]);
    start_all(&w);
    world_free(&w);
}

/* ---- zeroed pages ---- */

enum { LONG_KEYS = 300, LONG_KEY_BYTES = 1500 };

/* Returns ERR_END after reading all records. */
static int read_records(struct test_node *n, struct bolt_rolling_checksum *out)
{
    struct backend_view *v = backend_view_acquire(core_backend(driver_core(n->driver)));
    struct bolt_bucket *b;
    struct bolt_cursor c;
    struct bolt_item item;
    assert_int_equal(bolt_bucket_open(backend_view_tx(v), NULL, 0, SLICE_LIT("key"), &b), 0);
    bolt_cursor_init(&c, backend_view_tx(v), b, BOLT_READ_SCAN);
    int err = bolt_cursor_first(&c, &item);
    *out = (struct bolt_rolling_checksum){.is_known = true};
    for (; err == 0; err = bolt_cursor_next(&c, &item)) {
        bolt_rolling_checksum_add(out, item.key, item.value);
    }
    bolt_cursor_release(&c);
    backend_view_release(v);
    return err;
}

static struct bolt_rolling_checksum records_of(struct test_node *n)
{
    struct bolt_rolling_checksum r;
    assert_int_equal(read_records(n, &r), ERR_END);
    return r;
}

/* Zeroes every leaf page that holds key records. Returns their number. */
static unsigned zero_leaves(struct test_node *n)
{
    static const uint8_t zeros[BOLT_PAGE_SIZE_DEFAULT];
    const struct slice part = slice_make(zeros, sizeof(zeros));
    struct env_disk *disk = sim_disk_env(sim_host_disk(n->host));
    struct buf file = BUF_INIT;
    struct env_file *f;
    unsigned count = 0;
    assert_int_equal(env_read_file(disk, "d/member/snap/db", 1 << 28, &file), 0);
    assert_int_equal(
        disk->ops->open(disk, "d/member/snap/db", ENV_OPEN_READ | ENV_OPEN_WRITE, 0, &f), 0);
    for (size_t at = 2 * sizeof(zeros); at < file.len; at += sizeof(zeros)) {
        const uint8_t *p = file.data + at;
        if (page_id(p) == at / sizeof(zeros) && page_flags(p) == PAGE_LEAF && page_count(p) > 0 &&
            page_leaf_flags(p, 0) == 0 && page_leaf_key(p, 0).len == BACKEND_REV_BYTES) {
            assert_int_equal(f->ops->write_at(f, &part, 1, at), 0);
            count++;
        }
    }
    f->ops->close(f);
    buf_deinit(&file);
    return count;
}

static bool is_repaired(void *arg)
{
    const struct test_node *n = arg;
    const struct bolt_corruption d = backend_corruption(core_backend(driver_core(n->driver)));
    return d.detected > 0 && d.missing == 0 && d.repairable == 0 &&
           driver_stats(n->driver)->scrubbed_ms > 0;
}

/* Some pages are repaired from memory and the rest from peers. */
static void zeroed_pages_are_repaired(void **state)
{
    (void)state;
    struct world w;
    char key[LONG_KEY_BYTES + 1];
    world_make(&w, MEMBERS);
    w.has_scrub = true;
    start_all(&w);
    for (int i = 0; i < LONG_KEYS; i++) {
        (void)snprintf(key, sizeof(key), "%0*d", LONG_KEY_BYTES, i);
        put(&w, leader_of(&w), key);
    }
    sim_advance_ms(w.sim, 1000);
    struct test_node *n = &w.nodes[leader_of(&w) == &w.nodes[0] ? 1 : 0];
    struct bolt_rolling_checksum before = records_of(n);
    assert_int_equal(before.count, LONG_KEYS);
    unsigned lost = zero_leaves(n);
    assert_true(lost > 20);
    assert_true(sim_run_until(w.sim, is_repaired, n, 10 * RUN_MS));
    const struct bolt_corruption d = backend_corruption(core_backend(driver_core(n->driver)));
    print_message("%u leaves were lost, %u of them were in use\n", lost, (unsigned)d.detected);
    struct bolt_rolling_checksum after = records_of(n);
    assert_int_equal(after.count, before.count);
    assert_int_equal(after.sum, before.sum);
    stop_node(&w, n);
    open_node(&w, (size_t)(n - w.nodes)); /* reads the whole database */
    assert_int_equal(backend_corruption(core_backend(driver_core(n->driver))).detected, 0);
    node_start(n->member);
    assert_true(sim_run_until(w.sim, all_serve, &w, RUN_MS));
    world_free(&w);
}

/* ---- repeated bit flips and lost, torn or misdirected writes ---- */

enum { FLIPS = 1000, BAD_WRITES = 200, EXTENTS_MAX = 512, EXTENT_BYTES_MAX = 16384 };

struct used_extent {
    uint64_t id;
    size_t bytes;
    bool has_records;
};

struct used {
    struct used_extent extents[EXTENTS_MAX];
    size_t count;
};

static int on_extent(void *arg, const struct bolt_frame *f)
{
    struct used *u = arg;
    bool has_records = page_is_leaf(f->data) && page_count(f->data) > 0 &&
                       page_leaf_flags(f->data, 0) == 0 &&
                       page_leaf_key(f->data, 0).len == BACKEND_REV_BYTES;
    assert_true(u->count < EXTENTS_MAX);
    assert_true(f->len <= EXTENT_BYTES_MAX);
    u->extents[u->count++] = (struct used_extent){f->id, f->len, has_records};
    return 0;
}

static void find_used(struct test_node *n, struct used *out)
{
    struct backend_view *v = backend_view_acquire(core_backend(driver_core(n->driver)));
    struct bolt_tx *tx = backend_view_tx(v);
    const struct walk walk = {.tx = tx, .on_extent = on_extent, .arg = out};
    out->count = 0;
    assert_int_equal(walk_tree(&walk, bucket_root(&tx->root)), 0);
    backend_view_release(v);
}

static void extent_read(struct env_file *f, const struct used_extent *extent, uint8_t *out)
{
    size_t n;
    assert_int_equal(
        f->ops->read_at(f, out, extent->bytes, extent->id * BOLT_PAGE_SIZE_DEFAULT, &n), 0);
    assert_int_equal(n, extent->bytes);
}

/* Simulates a lost, torn or misdirected write. */
static void corrupt_write(struct env_file *f, const struct used_extent *extent,
                          const struct used_extent *other, unsigned how, uint8_t *bytes)
{
    static uint8_t others[EXTENT_BYTES_MAX];
    size_t same = extent->bytes < other->bytes ? extent->bytes : other->bytes;
    extent_read(f, other, others);
    switch (how % 3) {
    case 0: memset(bytes, 0, extent->bytes); break;
    case 1: memset(bytes + extent->bytes / 2, 0, extent->bytes / 2); break;
    default: memcpy(bytes, others, same); break;
    }
}

struct faults_left {
    unsigned flips;
    unsigned writes;
};

/* Corrupts about a third of the extents in use. Returns their number. */
static unsigned corrupt(struct test_node *n, struct prng *p, struct faults_left *left)
{
    static struct used used;
    static uint8_t bytes[EXTENT_BYTES_MAX];
    struct env_disk *disk = sim_disk_env(sim_host_disk(n->host));
    struct env_file *f;
    unsigned count = 0;
    find_used(n, &used);
    assert_int_equal(
        disk->ops->open(disk, "d/member/snap/db", ENV_OPEN_READ | ENV_OPEN_WRITE, 0, &f), 0);
    for (size_t i = 0; i < used.count; i++) {
        const struct used_extent *extent = &used.extents[i];
        bool is_write = extent->has_records && left->writes > 0 && prng_chance(p, 1, 5);
        if (!prng_chance(p, 1, 3) || (!is_write && left->flips == 0)) {
            continue;
        }
        extent_read(f, extent, bytes);
        if (is_write) {
            const struct used_extent *other = &used.extents[i == 0 ? 1 : prng_below(p, i)];
            corrupt_write(f, extent, other, left->writes--, bytes);
        } else {
            bytes[prng_below(p, extent->bytes)] ^= (uint8_t)(1 << prng_below(p, 8));
            left->flips--;
        }
        const struct slice part = slice_make(bytes, extent->bytes);
        assert_int_equal(f->ops->write_at(f, &part, 1, extent->id * BOLT_PAGE_SIZE_DEFAULT), 0);
        count++;
    }
    f->ops->close(f);
    return count;
}

static void scrub(struct test_node *n)
{
    struct backend_view *v = backend_view_acquire(core_backend(driver_core(n->driver)));
    struct bolt_scrub s;
    int err = 0;
    bolt_scrub_init(&s);
    while (err == 0) {
        err = bolt_scrub_step(backend_view_tx(v), &s, UINT64_MAX);
    }
    assert_int_equal(err, ERR_END);
    bolt_scrub_deinit(&s);
    backend_view_release(v);
}

/* Every corruption is detected and repaired, and none is served, while writes continue. */
static void bit_flips_and_bad_writes_are_repaired(void **state)
{
    (void)state;
    struct world w;
    char key[LONG_KEY_BYTES + 1];
    struct faults_left left = {FLIPS, BAD_WRITES};
    struct prng p;
    unsigned rounds = 0, failed_reads = 0;
    prng_init(&p, 3);
    world_make(&w, MEMBERS);
    w.has_scrub = true;
    start_all(&w);
    for (int i = 0; i < LONG_KEYS; i++) {
        (void)snprintf(key, sizeof(key), "%0*d", LONG_KEY_BYTES, i);
        put(&w, leader_of(&w), key);
    }
    struct test_node *n = &w.nodes[leader_of(&w) == &w.nodes[0] ? 1 : 0];
    for (; left.flips > 0 || left.writes > 0; rounds++) {
        put(&w, leader_of(&w), "between two rounds");
        sim_advance_ms(w.sim, 1000);
        struct backend *b = core_backend(driver_core(n->driver));
        struct bolt_rolling_checksum before = records_of(n), seen;
        uint64_t found = backend_corruption(b).detected;
        unsigned count = corrupt(n, &p, &left);
        int err = read_records(n, &seen);
        assert_true(err == ERR_CORRUPT || (err == ERR_END && seen.sum == before.sum));
        failed_reads += err == ERR_CORRUPT;
        scrub(n);
        assert_int_equal(backend_corruption(b).detected, found + count);
        assert_true(count == 0 || sim_run_until(w.sim, is_repaired, n, 10 * RUN_MS));
        struct bolt_rolling_checksum after = records_of(n);
        assert_int_equal(after.count, before.count);
        assert_int_equal(after.sum, before.sum);
    }
    print_message(
        "%d bits flipped, %d writes were lost, torn or misplaced, in %u rounds: each was found, "
        "none was served (%u reads failed), all were repaired\n",
        FLIPS, BAD_WRITES, rounds, failed_reads);
    world_free(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(zeroed_pages_are_repaired),
        cmocka_unit_test(bit_flips_and_bad_writes_are_repaired),
        cmocka_unit_test(clients_wait_until_the_member_serves),
        cmocka_unit_test(address_in_use_fails_the_start),
        cmocka_unit_test(invalid_configuration_fails_the_start),
        cmocka_unit_test(initial_corruption_check_precedes_serving),
        cmocka_unit_test(stop_works_at_every_startup_step),
        cmocka_unit_test(stop_works_at_every_step_of_the_initial_check),
        cmocka_unit_test(stop_completes_accepted_writes),
        cmocka_unit_test(leadership_is_transferred_before_connections_close),
        cmocka_unit_test(removed_member_stops),
        cmocka_unit_test(member_stops_after_a_wal_error),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
