/* SPDX-License-Identifier: Apache-2.0 */
#include "cluster.h"

#include <stdio.h>

#include "core/components.h"
#include "node/node.h"
#include "auth/password.h"
#include "backend/internal.h"
#include "base/array.h"
#include "base/bytes.h"
#include "base/limits.h"
#include "base/prng.h"
#include "bolt/whole_file.h"
#include "driver/resync_marker.h"

enum { KEY_BYTES = 16 };

/* ---- members ---- */

static void ignore(void *arg)
{
    (void)arg;
}

static void on_fatal(void *arg, int err, const char *text)
{
    (void)err;
    (void)snprintf(((struct test_node *)arg)->fatal, DRIVER_TEXT_BYTES, "%s", text);
}

static const struct node_events events = {
    .on_serving = ignore, .on_ended = ignore, .on_fatal = on_fatal};

static struct node_config config_of(const struct cluster *c, struct test_node *n)
{
    return (struct node_config){
        .env = sim_host_env(n->host),
        .driver = {.name = n->name,
                   .data_dir = "d",
                   .wal_dir = "",
                   .initial_cluster = c->initial,
                   .initial_cluster_token = "t",
                   .advertise_peer_urls = n->peer_url,
                   .advertise_client_urls = n->client_url,
                   .heartbeat_ms = 100,
                   .election_ms = 1000,
                   .request_bytes_max = 4 << 20,
                   .txn_ops_max = LIMIT_TXN_OPS_DEFAULT,
                   .wal_segment_bytes = 1 << 20,
                   .max_wals = 2,
                   .max_snapshots = 2,
                   .page_cache_bytes = 256 << 10,
                   .pre_vote = true},
        .allows_insecure_extensions = true,
        .service = {.request_timeout_ms = 7000, .bcrypt_cost = AUTH_BCRYPT_COST_MIN},
        .tokens = {.spec = "simple"},
        .client_urls = {{"http://0.0.0.0:2379"}, 1},
        .peer_urls = {{"http://0.0.0.0:2380"}, 1},
        .events = &events,
        .arg = n,
    };
}

struct cluster *cluster_create(size_t count, uint64_t seed)
{
    struct cluster *c = mem_zalloc(sizeof(*c));
    *c = (struct cluster){.sim = sim_create(seed), .count = count, .rev = 1};
    for (size_t i = 0; i < count; i++) {
        struct test_node *n = &c->nodes[i];
        size_t len = strlen(c->initial);
        char name[] = {'m', (char)('1' + i), 0};
        memcpy(n->name, name, sizeof(name));
        (void)snprintf(n->peer_url, sizeof(n->peer_url), "http://%s:2380", name);
        (void)snprintf(n->client_url, sizeof(n->client_url), "http://%s:2379", name);
        (void)snprintf(c->initial + len, sizeof(c->initial) - len, "%s%s=http://%s:2380",
                       i > 0 ? "," : "", name, name);
        n->host = sim_host_add(c->sim, n->name);
        n->config = config_of(c, n);
    }
    return c;
}

struct core *node_core(const struct test_node *n)
{
    return driver_core(node_parts(n->member)->driver);
}

bool node_serves(const struct test_node *n)
{
    return n->member != NULL && node_stage(n->member) == NODE_SERVING;
}

int test_node_open(struct test_node *n)
{
    struct buf error = BUF_INIT;
    n->fatal[0] = 0;
    int err = node_open(&n->config, &n->member, &error);
    if (err == 0) {
        assert_int_equal(node_listen(n->member, &error), 0);
        node_start(n->member);
    }
    buf_deinit(&error);
    return err;
}

static void on_resynced(void *arg, int err, const char *text)
{
    if (err != 0) {
        fail_msg("resync: %s", text);
    }
    *(bool *)arg = true;
}

static bool is_set(void *arg)
{
    return *(const bool *)arg;
}

void test_node_start(struct cluster *c, struct test_node *n)
{
    struct buf error = BUF_INIT;
    bool is_done = false;
    bool is_noted = resync_marker_get(n->config.env->disk, "d") != RESYNC_MARKER_NONE;
    int err = is_noted ? ERR_DATABASE : test_node_open(n);
    if (err == ERR_DATABASE) {
        assert_int_equal(node_resync_start(&n->config, on_resynced, &is_done, &error), 0);
        assert_true(sim_run_until(c->sim, is_set, &is_done, CLUSTER_WAIT_MS));
        sim_advance_ms(c->sim, 1); /* the listeners close */
        n->resyncs++;
        err = test_node_open(n);
    }
    assert_int_equal(err, 0);
}

static bool has_ended(void *arg)
{
    return node_stage(((const struct test_node *)arg)->member) == NODE_ENDED;
}

void test_node_stop(struct cluster *c, struct test_node *n)
{
    node_stop(n->member);
    assert_true(sim_run_until(c->sim, has_ended, n, CLUSTER_WAIT_MS));
    node_close(n->member);
    n->member = NULL;
    (void)sim_run_ready(c->sim);
}

void cluster_start(struct cluster *c)
{
    for (size_t i = 0; i < c->count; i++) {
        assert_int_equal(test_node_open(&c->nodes[i]), 0);
    }
    cluster_settle(c);
}

void cluster_destroy(struct cluster *c)
{
    for (size_t i = 0; i < c->count; i++) {
        if (c->nodes[i].member != NULL) {
            test_node_stop(c, &c->nodes[i]);
        }
    }
    sim_destroy(c->sim);
    mem_free(c->writes);
    mem_free(c);
}

static struct test_node *find_leader(struct cluster *c)
{
    struct test_node *leader = NULL;
    for (struct test_node *n = c->nodes; n < c->nodes + c->count; n++) {
        if (node_serves(n) && core_is_leader(node_core(n)) &&
            (leader == NULL || core_term(node_core(n)) > core_term(node_core(leader)))) {
            leader = n;
        }
    }
    return leader;
}

static bool has_leader(void *arg)
{
    return find_leader(arg) != NULL;
}

struct test_node *cluster_leader(struct cluster *c)
{
    assert_true(sim_run_until(c->sim, has_leader, c, CLUSTER_WAIT_MS));
    return find_leader(c);
}

struct test_node *cluster_follower(struct cluster *c, size_t nth)
{
    return &c->nodes[((size_t)(cluster_leader(c) - c->nodes) + 1 + nth) % c->count];
}

static bool is_settled(void *arg)
{
    struct cluster *c = arg;
    for (const struct test_node *n = c->nodes; n < c->nodes + c->count; n++) {
        if (n->member == NULL) {
            continue;
        }
        struct core *core = node_core(n);
        if (!node_serves(n) || core_rev(core) != c->rev ||
            core_backend(core)->write_buffer.bytes > 0) {
            return false;
        }
    }
    return has_leader(c);
}

void cluster_settle(struct cluster *c)
{
    for (int ms = 0; ms < CLUSTER_WAIT_MS && !is_settled(c); ms += 100) {
        sim_advance_ms(c->sim, 100);
    }
    for (const struct test_node *n = c->nodes; n < c->nodes + c->count && !is_settled(c); n++) {
        if (n->member != NULL) {
            const struct bolt_corruption d = backend_corruption(core_backend(node_core(n)));
            print_message(
                "%s: stage %d, revision %lld of %lld, %u corrupt pages, %u unrepaired; %s\n",
                n->name, (int)node_stage(n->member), (long long)core_rev(node_core(n)),
                (long long)c->rev, (unsigned)d.detected, (unsigned)d.missing, n->fatal);
        }
    }
    assert_true(is_settled(c));
}

/* ---- requests ---- */

static void on_reply(struct core_request *r)
{
    *(bool *)r->user = true;
}

static int submit(struct cluster *c, struct test_node *n, struct core_request *r)
{
    bool is_done = false;
    r->on_reply = on_reply;
    r->user = &is_done;
    driver_submit(node_parts(n->member)->driver, r);
    assert_true(sim_run_until(c->sim, is_set, &is_done, CLUSTER_WAIT_MS));
    r->user = NULL;
    return r->err;
}

void cluster_move_leader(struct cluster *c, struct test_node *to)
{
    struct core_transfer t;
    core_request_init(&t.req, CORE_TRANSFER_LEADER);
    t.member_id = core_member_id(node_core(to));
    if (cluster_leader(c) != to) {
        assert_int_equal(submit(c, cluster_leader(c), &t.req), 0);
    }
}

static int64_t propose(struct cluster *c, uint32_t which, struct buf *body)
{
    struct core_proposal p;
    core_request_init(&p.req, CORE_PROPOSE);
    p.which = which;
    p.body = buf_slice(body);
    int err = submit(c, cluster_leader(c), &p.req);
    assert_true(err == 0 || err == ERR_RPC_COMPACTED);
    buf_deinit(body);
    return p.req.header_rev;
}

static struct slice key_of(unsigned key, char text[KEY_BYTES])
{
    return slice_make(text, (size_t)snprintf(text, KEY_BYTES, "key-%05u", key));
}

void cluster_value(struct write_info w, struct buf *out)
{
    struct prng p;
    prng_init(&p, (uint64_t)w.rev);
    buf_clear(out);
    uint8_t *bytes = buf_extend(out, w.len + 8);
    for (size_t at = 0; at < w.len; at += 8) {
        store_le64(bytes + at, prng_next(&p));
    }
    out->len = w.len;
}

struct write_info cluster_written(const struct cluster *c, unsigned key, int64_t rev)
{
    for (size_t i = c->write_count; i-- > 0;) {
        if (c->writes[i].key == key && c->writes[i].rev <= rev) {
            return c->writes[i];
        }
    }
    return (struct write_info){.key = key};
}

static void write_record(struct cluster *c, struct write_info w, uint32_t which, struct buf *body)
{
    assert_int_equal(propose(c, which, body), w.rev);
    ARRAY_RESERVE(c->writes, c->write_count, c->write_cap, 256);
    c->writes[c->write_count++] = w;
    c->rev = w.rev;
}

void cluster_write(struct cluster *c, unsigned key, size_t len)
{
    const struct write_info w = {c->rev + 1, key, len};
    struct buf body = BUF_INIT, value = BUF_INIT;
    char text[KEY_BYTES];
    if (len > 0) {
        cluster_value(w, &value);
        wire_put_req_encode(
            &body, &(struct wire_put_req){.key = key_of(key, text), .value = buf_slice(&value)});
        write_record(c, w, WIRE_INTERNAL_PUT, &body);
    } else if (cluster_written(c, key, c->rev).len > 0) {
        wire_delete_req_encode(&body, &(struct wire_delete_req){.key = key_of(key, text)});
        write_record(c, w, WIRE_INTERNAL_DELETE_RANGE, &body);
    }
    buf_deinit(&value);
}

void cluster_swap(struct cluster *c, unsigned key, size_t len)
{
    const struct write_info w = {c->rev + 1, key, len};
    struct buf body = BUF_INIT, old = BUF_INIT, value = BUF_INIT;
    char text[KEY_BYTES];
    cluster_value(cluster_written(c, key, c->rev), &old);
    cluster_value(w, &value);
    struct wire_compare compare = {.result = WIRE_EQUAL,
                                   .target = WIRE_COMPARE_VALUE,
                                   .key = key_of(key, text),
                                   .operand_field = 7,
                                   .value = buf_slice(&old)};
    struct wire_op put = {.kind = WIRE_OP_PUT,
                          .put = {.key = compare.key, .value = buf_slice(&value)}};
    wire_txn_req_encode(
        &body, &(struct wire_txn_req){
                   .compares = &compare, .compare_count = 1, .success = &put, .success_count = 1});
    write_record(c, w, WIRE_INTERNAL_TXN, &body);
    buf_deinit(&old);
    buf_deinit(&value);
}

void cluster_compact(struct cluster *c)
{
    struct buf body = BUF_INIT;
    wire_compaction_req_encode(&body, &(struct wire_compaction_req){.revision = c->rev});
    (void)propose(c, WIRE_INTERNAL_COMPACTION, &body);
}

/* Produces the response body as service/range_response does. */
static int plan_read(struct test_node *n, struct mvcc_plan *plan, struct buf *out)
{
    enum { PIECE_BYTES = 1 << 18 };
    int err = ERR_AGAIN;
    while (err == ERR_AGAIN) {
        buf_reserve(out, PIECE_BYTES);
        struct mvcc_sink sink = {out->data, out->len, out->len + PIECE_BYTES};
        err = mvcc_plan_next(plan, &sink);
        out->len = sink.len;
        if (err == ERR_COLD) {
            struct mvcc_fragment *slice = NULL;
            struct backend_view *v = backend_view_acquire(core_backend(node_core(n)));
            assert_int_equal(mvcc_plan_fragment(plan, PIECE_BYTES, &slice), 0);
            err = mvcc_fragment_read(slice, v);
            if (err == 0) {
                buf_append_slice(out, mvcc_fragment_bytes(slice));
                err = ERR_AGAIN;
            }
            mvcc_fragment_destroy(slice);
            backend_view_release(v);
        }
    }
    return err;
}

static void expect_response(struct slice body, struct write_info w)
{
    struct wire_kv kv = {.mod_revision = 0};
    struct wire_scan s;
    struct buf want = BUF_INIT;
    for (wire_scan_init(&s, body); wire_scan_next(&s);) {
        if (s.field == 2 && s.type == WIRE_LEN) {
            assert_int_equal(wire_kv_decode(s.bytes, &kv), 0);
        }
    }
    cluster_value(w, &want);
    if (s.err != 0 || kv.mod_revision != (w.len > 0 ? w.rev : 0) ||
        !slice_equal(kv.value, buf_slice(&want))) {
        fail_msg("wrong data was served for key %u of revision %lld", w.key, (long long)w.rev);
    }
    buf_deinit(&want);
}

bool test_node_read(struct cluster *c, struct test_node *n, unsigned key)
{
    char text[KEY_BYTES];
    const struct wire_range_req range = {.key = key_of(key, text), .serializable = true};
    struct mvcc_plan plan;
    struct core_read q;
    core_request_init(&q.req, CORE_RANGE);
    q.is_serializable = true;
    q.range = &range;
    q.plan = &plan;
    if (!node_serves(n) || submit(c, n, &q.req) != 0) {
        return false;
    }
    struct buf body = BUF_INIT;
    int err = plan_read(n, &plan, &body);
    mvcc_plan_end(&plan);
    if (err == 0) {
        expect_response(buf_slice(&body), cluster_written(c, key, q.req.header_rev));
    }
    buf_deinit(&body);
    return err == 0;
}

/* ---- disks ---- */

void node_evict(struct test_node *n)
{
    for (int i = 0; i < 3; i++) { /* recently used pages survive two rounds */
        backend_shrink_cache(core_backend(node_core(n)));
    }
}

void node_scrub(struct test_node *n)
{
    struct backend_view *v = backend_view_acquire(core_backend(node_core(n)));
    struct bolt_scrub s;
    bolt_scrub_init(&s);
    (void)!bolt_scrub_step(backend_view_tx(v), &s, UINT64_MAX);
    bolt_scrub_deinit(&s);
    backend_view_release(v);
}

void node_file_read(struct test_node *n, const char *path, struct buf *out)
{
    buf_clear(out);
    assert_int_equal(env_read_file(sim_disk_env(sim_host_disk(n->host)), path, SIZE_MAX, out), 0);
}

void node_file_write(struct test_node *n, const char *path, uint64_t offset, struct slice bytes)
{
    struct env_disk *disk = sim_disk_env(sim_host_disk(n->host));
    struct env_file *f;
    assert_int_equal(disk->ops->open(disk, path, ENV_OPEN_READ | ENV_OPEN_WRITE, 0, &f), 0);
    assert_int_equal(f->ops->write_at(f, &bytes, 1, offset), 0);
    f->ops->close(f);
}

void forge_keeping_crc(uint8_t *bytes)
{
    static const uint8_t polynomial[] = {0xf1, 0x76, 0xec, 0x05, 0x01};
    for (size_t i = 0; i < sizeof(polynomial); i++) {
        bytes[i] ^= polynomial[i];
    }
}
