/* SPDX-License-Identifier: Apache-2.0 */
#include "member_fixture.h"

#include <stdio.h>
#include <string.h>

#include "auth/password.h"
#include "base/limits.h"
#include "bolt/whole_file.h"
#include "core/components.h"
#include "lease/lessor.h"
#include "wire/response.h"

enum { REQUEST_TIMEOUT_MS = 7000, RUN_MS = 60000, STEP_MS = 10, VERIFY_TRIES = 1000 };

static void on_serving(void *arg)
{
    ((struct member_fixture *)arg)->is_ready = true;
}

static void on_fatal(void *arg, int err, const char *text)
{
    struct member_fixture *m = arg;
    m->is_failed = true;
    m->fatal = err;
    (void)snprintf(m->text, sizeof(m->text), "%s", text);
}

static void on_ended(void *arg)
{
    ((struct member_fixture *)arg)->is_stopped = true;
}

static const struct node_events events = {
    .on_serving = on_serving, .on_fatal = on_fatal, .on_ended = on_ended};

void member_fixture_init(struct member_fixture *m, struct env_disk *disk)
{
    *m = (struct member_fixture){.sim = sim_env_create(1)};
    m->env = *m->sim;
    m->env.disk = disk;
    m->config = (struct driver_config){
        .name = "m1",
        .data_dir = "d",
        .wal_dir = "",
        .initial_cluster = "m1=http://127.0.0.1:2380",
        .initial_cluster_token = "t",
        .advertise_peer_urls = "http://127.0.0.1:2380",
        .advertise_client_urls = "http://127.0.0.1:2379",
        .heartbeat_ms = 100,
        .election_ms = 1000,
        .request_bytes_max = LIMIT_REQUEST_BYTES_DEFAULT,
        .txn_ops_max = LIMIT_TXN_OPS_DEFAULT,
        .snapshot_count = 10000,
        .snapshot_catchup = 5,
        .max_snapshots = 5,
        .max_wals = 5,
        .wal_segment_bytes = 1 << 20,
        .compaction_sleep_ms = 10,
        .compact_hash_check = true,
        .pre_vote = true,
    };
}

void member_fixture_deinit(struct member_fixture *m)
{
    if (m->assembly != NULL) {
        mf_die(m);
    }
    sim_env_destroy(m->sim);
}

static bool is_up(void *arg)
{
    const struct member_fixture *m = arg;
    return m->is_ready || m->is_failed;
}

int mf_load(struct member_fixture *m)
{
    const struct node_config ac = {
        .env = &m->env,
        .driver = m->config,
        .service = {.request_timeout_ms = REQUEST_TIMEOUT_MS, .bcrypt_cost = AUTH_BCRYPT_COST_MIN},
        .tokens = {.spec = "simple"},
        .client_urls = {{"http://127.0.0.1:2379"}, 1},
        .peer_urls = {{"http://127.0.0.1:2380"}, 1},
        .events = &events,
        .arg = m,
    };
    m->is_ready = m->is_failed = m->is_stopped = false;
    struct buf error = BUF_INIT;
    int err = node_open(&ac, &m->assembly, &error);
    (void)snprintf(m->text, sizeof(m->text), "%s", buf_cstr(&error));
    buf_deinit(&error);
    if (err != 0) {
        m->assembly = NULL;
        return err;
    }
    err = node_listen(m->assembly, &error);
    (void)snprintf(m->text, sizeof(m->text), "%s", buf_cstr(&error));
    buf_deinit(&error);
    ensure(err == 0); /* no other process on the host uses the ports */
    m->driver = node_parts(m->assembly)->driver;
    return 0;
}

int mf_open(struct member_fixture *m)
{
    int err = mf_load(m);
    if (err == 0) {
        node_start(m->assembly);
    }
    return err;
}

int mf_start(struct member_fixture *m)
{
    int err = mf_open(m);
    if (err != 0) {
        return err;
    }
    (void)sim_run_until(sim_of(m->sim), is_up, m, RUN_MS);
    if (m->is_ready && !m->is_failed) {
        return 0;
    }
    if (!m->is_failed) {
        (void)snprintf(m->text, sizeof(m->text), "not ready in time");
    }
    mf_die(m);
    return ERR_CLOSED;
}

static bool is_down(void *arg)
{
    return ((struct member_fixture *)arg)->is_stopped;
}

static bool stop_and_wait(struct member_fixture *m)
{
    node_stop(m->assembly);
    return sim_run_until(sim_of(m->sim), is_down, m, RUN_MS);
}

int mf_stop(struct member_fixture *m)
{
    mf_die(m);
    return m->is_failed ? ERR_CLOSED : 0;
}

void mf_die(struct member_fixture *m)
{
    bool is_down_now = stop_and_wait(m);
    ensure(is_down_now);
    node_close(m->assembly);
    m->assembly = NULL;
    m->driver = NULL;
}

void mf_wait_ms(struct member_fixture *m, uint64_t ms)
{
    sim_advance_ms(sim_of(m->sim), ms);
}

/* ---- requests ---- */

struct pending_request {
    union {
        struct core_request req;
        union core_any_request as;
    };
    struct member_fixture *m;
    bool is_done;
};

static void on_reply(struct core_request *r)
{
    container_of(r, struct pending_request, req)->is_done = true;
}

static bool has_reply(void *arg)
{
    return ((struct pending_request *)arg)->is_done;
}

static void pending_request_init(struct pending_request *a, struct member_fixture *m,
                                 enum core_kind kind)
{
    core_request_init(&a->req, kind);
    a->req.on_reply = on_reply;
    a->m = m;
    a->is_done = false;
}

/* A failed member replies to its pending requests only when it is stopped. */
static int submit_and_wait(struct pending_request *a)
{
    struct member_fixture *m = a->m;
    driver_submit(m->driver, &a->req);
    if (!sim_run_until(sim_of(m->sim), has_reply, a, RUN_MS)) {
        (void)stop_and_wait(m);
        ensure(a->is_done);
        return ERR_CLOSED;
    }
    return a->req.err;
}

int mf_propose(struct member_fixture *m, uint32_t which, struct slice body, struct buf *response)
{
    struct pending_request a;
    if (m->is_failed) {
        return ERR_CLOSED;
    }
    pending_request_init(&a, m, CORE_PROPOSE);
    a.as.proposal.which = which;
    a.as.proposal.body = body;
    a.as.proposal.quota_cost = which == WIRE_INTERNAL_PUT ? body.len : 0;
    a.as.proposal.response = response;
    return submit_and_wait(&a);
}

int mf_put_lease(struct member_fixture *m, const char *key, const char *value, int64_t lease)
{
    struct buf body = BUF_INIT;
    struct wire_put_req put = {.key = slice_cstr(key), .value = slice_cstr(value), .lease = lease};
    wire_put_req_encode(&body, &put);
    int err = mf_propose(m, WIRE_INTERNAL_PUT, buf_slice(&body), NULL);
    buf_deinit(&body);
    return err;
}

int mf_put(struct member_fixture *m, const char *key, const char *value)
{
    return mf_put_lease(m, key, value, 0);
}

int mf_delete(struct member_fixture *m, const char *key)
{
    struct buf body = BUF_INIT;
    struct wire_delete_req del = {.key = slice_cstr(key)};
    wire_delete_req_encode(&body, &del);
    int err = mf_propose(m, WIRE_INTERNAL_DELETE_RANGE, buf_slice(&body), NULL);
    buf_deinit(&body);
    return err;
}

int mf_compact(struct member_fixture *m, int64_t rev, bool is_physical)
{
    struct buf body = BUF_INIT;
    struct wire_compaction_req c = {.revision = rev, .physical = is_physical};
    wire_compaction_req_encode(&body, &c);
    struct pending_request a;
    pending_request_init(&a, m, CORE_PROPOSE);
    a.as.proposal.which = WIRE_INTERNAL_COMPACTION;
    a.as.proposal.body = buf_slice(&body);
    a.as.proposal.wants_physical = is_physical;
    int err = m->is_failed ? ERR_CLOSED : submit_and_wait(&a);
    buf_deinit(&body);
    return err;
}

int mf_lease_grant(struct member_fixture *m, int64_t id, int64_t ttl_s)
{
    struct buf body = BUF_INIT;
    wire_append_u64(&body, 1, (uint64_t)ttl_s);
    wire_append_u64(&body, 2, (uint64_t)id);
    int err = mf_propose(m, WIRE_INTERNAL_LEASE_GRANT, buf_slice(&body), NULL);
    buf_deinit(&body);
    return err;
}

int mf_alarm(struct member_fixture *m, int action, uint64_t member_id, int type)
{
    struct buf body = BUF_INIT;
    wire_append_u64(&body, 1, (uint64_t)action);
    wire_append_u64(&body, 2, member_id);
    wire_append_u64(&body, 3, (uint64_t)type);
    int err = mf_propose(m, WIRE_INTERNAL_ALARM, buf_slice(&body), NULL);
    buf_deinit(&body);
    return err;
}

int mf_defrag(struct member_fixture *m)
{
    struct pending_request a;
    pending_request_init(&a, m, CORE_DEFRAG);
    return m->is_failed ? ERR_CLOSED : submit_and_wait(&a);
}

int mf_member_add(struct member_fixture *m, const char *peer_url, uint64_t *out_id)
{
    struct pending_request a;
    struct strv urls = {0};
    strv_add(&urls, slice_cstr(peer_url));
    pending_request_init(&a, m, CORE_CONF_CHANGE);
    a.as.change.op = CORE_MEMBER_ADD;
    a.as.change.peer_urls = &urls;
    int err = m->is_failed ? ERR_CLOSED : submit_and_wait(&a);
    *out_id = a.as.change.member_id;
    strv_deinit(&urls);
    return err;
}

int mf_hash_kv(struct member_fixture *m, int64_t rev, struct mvcc_hash_value *out)
{
    struct pending_request a;
    pending_request_init(&a, m, CORE_HASH_KV);
    a.as.hash.rev = rev;
    int err = m->is_failed ? ERR_CLOSED : submit_and_wait(&a);
    if (err == 0) {
        *out = a.as.hash.hash;
    }
    return err;
}

/* Lets the first put become durable and be applied, while the WAL thread is stalled before it
 * writes the others. */
static void stall_wal(struct member_fixture *m, struct pending_request *first)
{
    uint64_t syncs = driver_stats(m->driver)->wal_syncs;
    while (driver_stats(m->driver)->wal_syncs == syncs && sim_step(sim_of(m->sim))) {
    }
    sim_worker_hold(m->sim, ENV_THREAD_WAL, true);
    (void)sim_run_until(sim_of(m->sim), has_reply, first, RUN_MS);
    mf_wait_ms(m, 250);
    sim_worker_hold(m->sim, ENV_THREAD_WAL, false);
}

static bool all_have_replies(void *arg)
{
    const struct pending_request *a = arg;
    for (; a->m != NULL; a++) {
        if (!a->is_done) {
            return false;
        }
    }
    return true;
}

int mf_put_burst(struct member_fixture *m, const char *prefix, const char *value, size_t count,
                 size_t *acked)
{
    ensure(count <= MEMBER_BURST_MAX);
    struct pending_request *a = mem_zalloc((count + 1) * sizeof(*a));
    int err = 0;
    *acked = 0;
    if (m->is_wal_slow) {
        (void)sim_run_ready(sim_of(m->sim)); /* let the WAL thread become idle */
    }
    for (size_t i = 0; i < count; i++) {
        char key[64];
        struct buf body = BUF_INIT;
        (void)snprintf(key, sizeof(key), "%s%zu", prefix, i);
        struct wire_put_req put = {.key = slice_cstr(key), .value = slice_cstr(value)};
        wire_put_req_encode(&body, &put);
        pending_request_init(&a[i], m, CORE_PROPOSE);
        a[i].as.proposal.which = WIRE_INTERNAL_PUT;
        a[i].as.proposal.body = buf_slice(&body);
        driver_submit(m->driver, &a[i].req);
        buf_deinit(&body);
        /* Finish the loop iteration so that the first put goes to the WAL thread alone. */
        while (m->is_wal_slow && i == 0 && sim_worker_jobs(m->sim, ENV_THREAD_WAL) == 0 &&
               sim_step(sim_of(m->sim))) {
        }
    }
    if (m->is_wal_slow) {
        stall_wal(m, &a[0]);
    }
    if (!sim_run_until(sim_of(m->sim), all_have_replies, a, RUN_MS)) {
        (void)stop_and_wait(m);
    }
    for (size_t i = 0; i < count && err == 0; i++) {
        ensure(a[i].is_done);
        err = a[i].req.err;
        *acked += err == 0;
    }
    mem_free(a);
    return err;
}

/* ---- reading ---- */

static int read_plan(struct member_fixture *m, struct mvcc_plan *plan, struct buf *out)
{
    (void)m;
    int err = 0;
    while (err == 0 || err == ERR_AGAIN) {
        buf_reserve(out, 4096);
        struct mvcc_sink sink = {out->data, out->len, out->len + 4096};
        err = mvcc_plan_next(plan, &sink);
        out->len = sink.len;
        if (err == 0) {
            return 0;
        }
        if (err == ERR_COLD) {
            struct mvcc_fragment *slice;
            err = mvcc_plan_fragment(plan, 1 << 16, &slice);
            struct backend_view *v = backend_view_acquire(core_backend(driver_core(m->driver)));
            if (err == 0) {
                err = mvcc_fragment_read(slice, v);
            }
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

static int range(struct member_fixture *m, const struct wire_range_req *req, struct buf *body,
                 int64_t *rev)
{
    struct pending_request a;
    struct mvcc_plan plan;
    pending_request_init(&a, m, CORE_RANGE);
    a.as.read.range = req;
    a.as.read.plan = &plan;
    int err = m->is_failed ? ERR_CLOSED : submit_and_wait(&a);
    if (err != 0) {
        return err;
    }
    *rev = a.req.header_rev;
    err = read_plan(m, &plan, body);
    mvcc_plan_end(&plan);
    return err;
}

int mf_get(struct member_fixture *m, const char *key, int64_t rev, struct buf *out)
{
    struct wire_range_req req = {.key = slice_cstr(key), .revision = rev};
    struct buf body = BUF_INIT;
    int64_t now;
    int err = range(m, &req, &body, &now);
    struct wire_scan s;
    bool is_found = false;
    for (wire_scan_init(&s, buf_slice(&body)); err == 0 && wire_scan_next(&s);) {
        struct wire_kv kv;
        if (s.field == 2 && s.type == WIRE_LEN) {
            err = wire_kv_decode(s.bytes, &kv);
            buf_append_slice(out, kv.value);
            is_found = true;
        }
    }
    buf_deinit(&body);
    if (err == 0 && !is_found) {
        return ERR_NOT_FOUND;
    }
    return err;
}

int mf_dump(struct member_fixture *m, struct buf *out, int64_t *rev)
{
    struct wire_range_req req = {.key = SLICE_LIT("\0"), .range_end = SLICE_LIT("\0")};
    struct buf body = BUF_INIT;
    int err = range(m, &req, &body, rev);
    struct wire_scan s;
    for (wire_scan_init(&s, buf_slice(&body)); err == 0 && wire_scan_next(&s);) {
        struct wire_kv kv;
        if (s.field == 2 && s.type == WIRE_LEN) {
            err = wire_kv_decode(s.bytes, &kv);
            buf_append_slice(out, kv.key);
            buf_append_byte(out, '=');
            buf_append_slice(out, kv.value);
            buf_append_byte(out, '\n');
        }
    }
    buf_deinit(&body);
    if (err != 0) {
        return err;
    }
    return s.err;
}

/* ---- checking ---- */

static void on_problem(void *arg, const char *text)
{
    struct buf *error = arg;
    buf_printf(error, "%s; ", text);
}

struct records {
    struct bolt_cursor cursor;
    bool is_started;
};

static int next_record(void *arg, struct slice *key, struct slice *value)
{
    struct records *r = arg;
    struct bolt_item item;
    int err =
        r->is_started ? bolt_cursor_next(&r->cursor, &item) : bolt_cursor_first(&r->cursor, &item);
    r->is_started = true;
    if (err == 0) {
        *key = item.key;
        *value = item.value;
    }
    return err;
}

static int verify_view(struct member_fixture *m, struct backend_view *v, struct buf *error)
{
    struct bolt_tx *tx = backend_view_tx(v);
    struct core *core = driver_core(m->driver);
    struct bolt_bucket *bucket;
    int err = bolt_check(tx, on_problem, error);
    if (err == 0) {
        err = bolt_bucket_open(tx, NULL, 0, slice_cstr("key"), &bucket);
    }
    if (err != 0) {
        return err;
    }
    struct records r = {.is_started = false};
    bolt_cursor_init(&r.cursor, tx, bucket, 0);
    struct mvcc_source source = {next_record, &r};
    bool is_equal = mvcc_check_records(core_store(core), &source);
    bolt_cursor_release(&r.cursor);
    if (!is_equal) {
        buf_append_cstr(error, "the index differs from one rebuilt from the file");
        return ERR_MISMATCH;
    }
    return 0;
}

/* Pins a view that matches the key index: no compaction is running and all changes are
 * committed. */
static int pin_quiescent_view(struct member_fixture *m, struct pending_request *a)
{
    for (int i = 0; i < VERIFY_TRIES && !m->is_failed; i++) {
        pending_request_init(a, m, CORE_VIEW);
        int err = submit_and_wait(a);
        if (err != 0) {
            return err;
        }
        struct core *core = driver_core(m->driver);
        struct backend *b = core_backend(core);
        if (mvcc_compact_state(core_store(core)) == MVCC_COMPACT_IDLE &&
            backend_position(b) == backend_committed_position(b)) {
            return 0;
        }
        backend_view_release(a->as.view.view);
        mf_wait_ms(m, STEP_MS);
    }
    return m->is_failed ? ERR_CLOSED : ERR_TIMED_OUT;
}

int mf_verify(struct member_fixture *m, struct buf *error)
{
    struct pending_request a;
    int err = pin_quiescent_view(m, &a);
    if (err != 0) {
        buf_printf(error, "no view: %s", err_text(err));
        return err;
    }
    err = verify_view(m, a.as.view.view, error);
    backend_view_release(a.as.view.view);
    struct core *core = driver_core(m->driver);
    core_check(core);
    mvcc_check(core_store(core));
    lessor_check(core_lessor(core));
    return err;
}
