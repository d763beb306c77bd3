/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the apply pipeline with a real store and backend on a simulated disk: alarms, quota,
 * leases, cluster versions and member attributes (v2 and v3 requests). A rejected entry must have
 * no effect.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "apply/apply.h"
#include "sim/world/disk.h"

enum { SELF = 0xabc, NOW_MS = 1000, PUT_BASE_COST = 256 };

struct fixture {
    struct sim_disk *disk;
    struct backend *b;
    struct lessor *lessor;
    struct auth_store *auth;
    struct mvcc_store *store;
    struct membership members;
    struct apply *a;
    struct buf body;      /* body of the last response */
    struct buf first_key; /* apply_first_key of the last entry */
    struct apply_result res;
    uint64_t next_id;
    uint64_t index;
    uint64_t used_bytes;
    int64_t quota_bytes;
    uint64_t id; /* request ID returned by apply_begin */
};

static void add_member(struct fixture *f, uint64_t id)
{
    struct member m;
    member_init(&m);
    m.id = id;
    strv_add(&m.peer_urls, SLICE_LIT("http://h:1"));
    (void)membership_add(&f->members, &m);
}

static void make_apply(struct fixture *f, enum compat_version level)
{
    struct apply_options o = {
        .backend = f->b,
        .store = f->store,
        .lessor = f->lessor,
        .auth = f->auth,
        .members = &f->members,
        .member_id = SELF,
        .compat_version = compat_fixed(level),
    };
    f->a = apply_create(&o);
}

static int setup(void **state)
{
    struct fixture *f = mem_zalloc(sizeof(*f));
    f->disk = sim_disk_create();
    struct backend_options bo = {
        .disk = sim_disk_env(f->disk),
        .path = "db",
        .bucket_names = SCHEMA_BUCKET_NAMES,
        .bucket_count = SCHEMA_BUCKET_COUNT,
    };
    assert_int_equal(backend_open(&bo, &f->b), 0);
    struct lessor_options lo = {.backend = f->b, .bucket_lease = SCHEMA_LEASE, .min_ttl_s = 2};
    f->lessor = lessor_create(&lo);
    f->auth = auth_store_create(f->b, NULL);
    auth_store_activate(f->auth);
    struct mvcc_options mo = {.backend = f->b, .lessor = f->lessor, .bucket_meta = SCHEMA_META};
    f->store = mvcc_create(&mo);
    membership_init(&f->members);
    add_member(f, SELF);
    make_apply(f, COMPAT_3_7);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    apply_destroy(f->a);
    mvcc_destroy(f->store);
    lessor_destroy(f->lessor);
    auth_store_destroy(f->auth);
    membership_deinit(&f->members);
    backend_close(f->b);
    sim_disk_destroy(f->disk);
    buf_deinit(&f->body);
    buf_deinit(&f->first_key);
    mem_free(f);
    return 0;
}

static void recreate_apply(struct fixture *f, enum compat_version level)
{
    apply_destroy(f->a);
    make_apply(f, level);
}

/* ---- entries ---- */

/* Applies one entry. Returns a fatal error, or 0 with the client's error in f->res. */
static int run_data(struct fixture *f, struct slice data)
{
    buf_clear(&f->body);
    int err = apply_begin(f->a, data, &f->id);
    if (err == 0) {
        const struct apply_context now = {.index = f->index + 1,
                                          .now_ms = NOW_MS,
                                          .used_bytes = f->used_bytes,
                                          .quota_bytes = f->quota_bytes};
        err = apply_run(f->a, &now, &f->body, &f->res);
    }
    backend_seal(f->b, ++f->index, 1, NOW_MS);
    return err;
}

static int run_body(struct fixture *f, uint32_t which, struct slice body)
{
    struct wire_internal req = {.id = ++f->next_id, .which = which, .body = body};
    size_t n = wire_internal_size(&req);
    uint8_t *data = mem_alloc(n);
    wire_internal_encode(&req, data);
    int err = run_data(f, slice_make(data, n));
    buf_clear(&f->first_key);
    buf_append_slice(&f->first_key, apply_first_key(slice_make(data, n)));
    mem_free(data);
    if (err == 0) {
        assert_int_equal(f->id, req.id);
    }
    return err;
}

/* Applies a request, frees `body` and returns the client's error. */
static int run_buf(struct fixture *f, uint32_t which, struct buf *body)
{
    int err = run_body(f, which, buf_slice(body));
    buf_deinit(body);
    assert_int_equal(err, 0);
    return f->res.err;
}

static int put(struct fixture *f, const char *key, const char *value)
{
    struct buf body = BUF_INIT;
    struct wire_put_req req = {.key = slice_cstr(key), .value = slice_cstr(value)};
    wire_put_req_encode(&body, &req);
    return run_buf(f, WIRE_INTERNAL_PUT, &body);
}

static int delete_key(struct fixture *f, const char *key)
{
    struct buf body = BUF_INIT;
    struct wire_delete_req req = {.key = slice_cstr(key)};
    wire_delete_req_encode(&body, &req);
    return run_buf(f, WIRE_INTERNAL_DELETE_RANGE, &body);
}

static int txn(struct fixture *f, const struct wire_txn_req *req)
{
    struct buf body = BUF_INIT;
    wire_txn_req_encode(&body, req);
    return run_buf(f, WIRE_INTERNAL_TXN, &body);
}

static int compact(struct fixture *f, int64_t rev)
{
    struct buf body = BUF_INIT;
    struct wire_compaction_req req = {.revision = rev};
    wire_compaction_req_encode(&body, &req);
    return run_buf(f, WIRE_INTERNAL_COMPACTION, &body);
}

static int run_u64_fields(struct fixture *f, uint32_t which, uint64_t one, uint64_t two,
                          uint64_t three)
{
    struct buf body = BUF_INIT;
    wire_append_u64(&body, 1, one);
    wire_append_u64(&body, 2, two);
    wire_append_u64(&body, 3, three);
    return run_buf(f, which, &body);
}

static int run_alarm(struct fixture *f, int action, uint64_t member, int type)
{
    return run_u64_fields(f, WIRE_INTERNAL_ALARM, (uint64_t)action, member, (uint64_t)type);
}

static int grant(struct fixture *f, int64_t id, int64_t ttl)
{
    return run_u64_fields(f, WIRE_INTERNAL_LEASE_GRANT, (uint64_t)ttl, (uint64_t)id, 0);
}

/* ---- assertions ---- */

/* Commits the backend and checks one row. A NULL `want` means that the row must not exist. */
static void expect_row(struct fixture *f, unsigned bucket, const char *key, const char *want)
{
    struct backend_batch *batch = backend_batch_prepare(f->b, f->index, NOW_MS, true);
    if (batch != NULL) {
        assert_int_equal(backend_batch_finish(f->b, batch, backend_batch_commit(batch)), 0);
    }
    struct backend_record r;
    struct backend_view *v = backend_view_acquire(f->b);
    int err = backend_view_get(v, bucket, slice_cstr(key), &r);
    if (want == NULL) {
        assert_int_equal(err, ERR_NOT_FOUND);
    } else {
        assert_int_equal(err, 0);
        if (!slice_equal_cstr(r.value, want)) {
            fail_msg("%.*s is not %s", (int)r.value.len, (const char *)r.value.data, want);
        }
        backend_record_release(&r);
    }
    backend_view_release(v);
}

static void expect_get(struct fixture *f, const char *key, const char *want)
{
    struct wire_range_req req = {.key = slice_cstr(key)};
    struct mvcc_plan plan;
    uint8_t bytes[512];
    struct mvcc_sink sink = {bytes, 0, sizeof(bytes)};
    assert_int_equal(mvcc_plan_begin(f->store, &req, &plan), 0);
    assert_int_equal(plan.count, want != NULL);
    assert_int_equal(mvcc_plan_next(&plan, &sink), 0);
    mvcc_plan_end(&plan);
    struct wire_scan s;
    for (wire_scan_init(&s, slice_make(bytes, sink.len)); wire_scan_next(&s);) {
        struct wire_kv kv;
        if (s.field == 2 && s.type == WIRE_LEN) {
            assert_int_equal(wire_kv_decode(s.bytes, &kv), 0);
            assert_true(slice_equal_cstr(kv.value, want));
        }
    }
}

static unsigned rows_in_body(const struct fixture *f)
{
    unsigned n = 0;
    struct wire_scan s;
    for (wire_scan_init(&s, buf_slice(&f->body)); wire_scan_next(&s);) {
        n += s.field == 2 && s.type == WIRE_LEN;
    }
    assert_int_equal(s.err, 0);
    return n;
}

/* ---- tests: the store ---- */

static void each_write_advances_the_revision_once(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(put(f, "a", "1"), 0);
    assert_int_equal(f->res.rev, 2);
    assert_int_equal(put(f, "a", "2"), 0);
    assert_int_equal(delete_key(f, "none"), 0);
    assert_int_equal(f->res.rev, 3); /* nothing deleted, so no new revision */
    assert_int_equal(delete_key(f, "a"), 0);
    assert_int_equal(f->res.rev, 4);
    expect_get(f, "a", NULL);
    struct wire_op ops[2] = {
        {.kind = WIRE_OP_PUT, .put = {.key = SLICE_LIT("x"), .value = SLICE_LIT("1")}},
        {.kind = WIRE_OP_PUT, .put = {.key = SLICE_LIT("y"), .value = SLICE_LIT("2")}},
    };
    struct wire_txn_req t = {.success = ops, .success_count = 2};
    assert_int_equal(txn(f, &t), 0);
    assert_int_equal(f->res.rev, 5); /* one revision for the whole txn */
    expect_get(f, "x", "1");
    expect_get(f, "y", "2");
}

static void compaction_is_reported_in_the_result(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(put(f, "a", "1"), 0);
    assert_int_equal(put(f, "a", "2"), 0);
    assert_int_equal(compact(f, 9), ERR_RPC_FUTURE_REV);
    assert_false(f->res.is_compaction);
    assert_int_equal(compact(f, 2), 0);
    assert_true(f->res.is_compaction);
    assert_int_equal(f->res.compact_rev, 2);
    assert_int_equal(f->res.rev, 3);
    assert_int_equal(compact(f, 2), ERR_RPC_COMPACTED);
    assert_false(f->res.is_compaction);
}

static void client_error_has_no_effect(void **state)
{
    struct fixture *f = *state;
    struct buf body = BUF_INIT;
    struct wire_put_req req = {.key = SLICE_LIT("k"), .value = SLICE_LIT("v"), .lease = 77};
    wire_put_req_encode(&body, &req);
    uint64_t position = backend_position(f->b);
    assert_int_equal(run_buf(f, WIRE_INTERNAL_PUT, &body), ERR_RPC_LEASE_NOT_FOUND);
    assert_int_equal(f->res.rev, 1);
    assert_int_equal(backend_position(f->b), position);
    expect_get(f, "k", NULL);
}

static void malformed_entry_is_fatal(void **state)
{
    struct fixture *f = *state;
    assert_int_not_equal(run_data(f, SLICE_LIT("\xff\xff\xff")), 0);
    assert_int_not_equal(run_body(f, WIRE_INTERNAL_PUT, SLICE_LIT("\x0a\x7f")), 0);
    assert_int_not_equal(run_body(f, WIRE_INTERNAL_ALARM, SLICE_LIT("\x12\x7f")), 0);
    assert_int_not_equal(run_body(f, WIRE_INTERNAL_LEASE_GRANT, SLICE_LIT("\x08")), 0);
    assert_int_equal(mvcc_rev(f->store), 1);
}

/* ---- tests: alarms ---- */

static void alarms_are_persisted(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(run_alarm(f, 1, 5, SCHEMA_ALARM_NOSPACE), 0);
    assert_int_equal(rows_in_body(f), 1);
    uint64_t position = backend_position(f->b);
    /* a repeat is not written */
    assert_int_equal(run_alarm(f, 1, 5, SCHEMA_ALARM_NOSPACE), 0);
    assert_int_equal(rows_in_body(f), 1);
    assert_int_equal(backend_position(f->b), position);
    assert_int_equal(run_alarm(f, 1, 6, SCHEMA_ALARM_NOSPACE), 0);
    assert_int_equal(run_alarm(f, 1, 6, SCHEMA_ALARM_CORRUPT), 0);
    assert_int_equal(run_alarm(f, 1, 6, SCHEMA_ALARM_NONE), 0); /* ignored */
    assert_int_equal(rows_in_body(f), 0);
    assert_int_equal(apply_alarm_count(f->a), 3);
    assert_int_equal(run_alarm(f, 0, 0, SCHEMA_ALARM_NONE), 0);
    assert_int_equal(rows_in_body(f), 3);
    assert_int_equal(run_alarm(f, 0, 0, SCHEMA_ALARM_CORRUPT), 0);
    assert_int_equal(rows_in_body(f), 1);
    expect_row(f, SCHEMA_ALARM, "\x08\x06\x10\x02", "");
    assert_int_equal(run_alarm(f, 2, 6, SCHEMA_ALARM_CORRUPT), 0);
    assert_int_equal(rows_in_body(f), 1);
    assert_int_equal(run_alarm(f, 2, 6, SCHEMA_ALARM_CORRUPT), 0);
    assert_int_equal(rows_in_body(f), 0);
    expect_row(f, SCHEMA_ALARM, "\x08\x06\x10\x02", NULL);
    expect_row(f, SCHEMA_ALARM, "\x08\x05\x10\x01", "");
    assert_int_equal(apply_alarm_count(f->a), 2);
}

/* etcd has no limit, so a member that dropped an alarm would diverge. */
static void alarms_are_unlimited(void **state)
{
    struct fixture *f = *state;
    for (uint64_t member = 0; member < 2000; member++) {
        assert_int_equal(run_alarm(f, 1, member, 9), 0);
    }
    assert_int_equal(run_alarm(f, 1, 1, SCHEMA_ALARM_NOSPACE), 0);
    assert_true(apply_has_alarm(f->a, SCHEMA_ALARM_NOSPACE));
}

static void loaded_alarms_take_effect(void **state)
{
    struct fixture *f = *state;
    apply_alarm_load(f->a, (struct schema_alarm){9, SCHEMA_ALARM_NOSPACE});
    apply_alarm_load(f->a, (struct schema_alarm){9, SCHEMA_ALARM_NOSPACE});
    assert_int_equal(apply_alarm_count(f->a), 1);
    assert_true(apply_has_alarm(f->a, SCHEMA_ALARM_NOSPACE));
    assert_false(apply_has_alarm(f->a, SCHEMA_ALARM_CORRUPT));
    assert_int_equal(put(f, "a", "1"), ERR_RPC_NO_SPACE);
}

static void nospace_alarm_allows_freeing_space(void **state)
{
    struct fixture *f = *state;
    struct wire_op op_put = {.kind = WIRE_OP_PUT, .put = {.key = SLICE_LIT("n")}};
    struct wire_op op_delete = {.kind = WIRE_OP_DELETE, .del = {.key = SLICE_LIT("b")}};
    struct wire_txn_req inner = {.success = &op_put, .success_count = 1};
    struct wire_op nested = {.kind = WIRE_OP_TXN, .txn = &inner};
    struct wire_txn_req puts = {.failure = &op_put, .failure_count = 1};
    struct wire_txn_req nests = {.success = &nested, .success_count = 1};
    struct wire_txn_req deletes = {.success = &op_delete, .success_count = 1};
    assert_int_equal(put(f, "a", "1"), 0);
    assert_int_equal(put(f, "b", "1"), 0);
    assert_int_equal(grant(f, 3, 10), 0);
    assert_int_equal(run_alarm(f, 1, 5, SCHEMA_ALARM_NOSPACE), 0);
    assert_int_equal(put(f, "a", "2"), ERR_RPC_NO_SPACE);
    assert_int_equal(txn(f, &puts), ERR_RPC_NO_SPACE); /* the branch not taken counts too */
    assert_int_equal(txn(f, &nests), ERR_RPC_NO_SPACE);
    assert_int_equal(grant(f, 4, 10), ERR_RPC_NO_SPACE);
    assert_int_equal(mvcc_rev(f->store), 3);
    expect_get(f, "a", "1");
    assert_int_equal(delete_key(f, "a"), 0);
    assert_int_equal(txn(f, &deletes), 0);
    assert_int_equal(mvcc_rev(f->store), 5);
    assert_int_equal(run_u64_fields(f, WIRE_INTERNAL_LEASE_REVOKE, 3, 0, 0), 0);
    assert_int_equal(compact(f, 4), 0);
    assert_int_equal(run_alarm(f, 2, 5, SCHEMA_ALARM_NOSPACE), 0);
    assert_int_equal(put(f, "a", "3"), 0);
}

static void corrupt_alarm_rejects_store_requests(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(put(f, "a", "1"), 0);
    assert_int_equal(grant(f, 3, 10), 0);
    assert_int_equal(run_alarm(f, 1, 5, SCHEMA_ALARM_NOSPACE), 0);
    assert_int_equal(run_alarm(f, 1, 5, SCHEMA_ALARM_CORRUPT), 0);
    assert_int_equal(put(f, "a", "2"), ERR_RPC_CORRUPT); /* CORRUPT precedes NOSPACE */
    assert_int_equal(delete_key(f, "a"), ERR_RPC_CORRUPT);
    assert_int_equal(compact(f, 2), ERR_RPC_CORRUPT);
    assert_int_equal(grant(f, 4, 10), ERR_RPC_CORRUPT);
    assert_int_equal(run_u64_fields(f, WIRE_INTERNAL_LEASE_REVOKE, 3, 0, 0), ERR_RPC_CORRUPT);
    assert_int_equal(mvcc_rev(f->store), 2);
    assert_true(lessor_has(f->lessor, 3));
    assert_int_equal(run_alarm(f, 2, 5, SCHEMA_ALARM_CORRUPT), 0);
    assert_int_equal(delete_key(f, "a"), 0);
}

static int run_quota_alarm(struct fixture *f, bool is_on)
{
    struct buf b = BUF_INIT;
    apply_encode_quota_alarm(&b, SELF, is_on);
    return run_buf(f, WIRE_INTERNAL_ALARM, &b);
}

/* A member may disarm an alarm that its quota check raised, but not one that an operator raised. */
static void alarm_records_its_origin(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(run_quota_alarm(f, true), 0);
    assert_true(apply_alarm_at(f->a, 0).is_by_quota);
    assert_int_equal(put(f, "a", "1"), ERR_RPC_NO_SPACE); /* acts like any other alarm */
    assert_int_equal(run_quota_alarm(f, false), 0);
    assert_false(f->res.cleared_manual_alarm);
    assert_int_equal(apply_alarm_count(f->a), 0);
    assert_int_equal(run_quota_alarm(f, true), 0);
    /* an operator raises it too */
    assert_int_equal(run_alarm(f, 1, SELF, SCHEMA_ALARM_NOSPACE), 0);
    assert_false(apply_alarm_at(f->a, 0).is_by_quota);
    assert_int_equal(run_quota_alarm(f, true), 0); /* it remains the operator's */
    assert_false(apply_alarm_at(f->a, 0).is_by_quota);
    /* An in-flight disarm still removes the alarm, as it would on etcd. */
    assert_int_equal(run_quota_alarm(f, false), 0);
    assert_int_equal(apply_alarm_count(f->a), 0);
    assert_true(f->res.cleared_manual_alarm);
}

/* ---- tests: quota ---- */

static void over_quota_write_is_applied_and_flagged(void **state)
{
    struct fixture *f = *state;
    f->quota_bytes = 10000;
    f->used_bytes = 10000 - PUT_BASE_COST - 3;
    assert_int_equal(put(f, "a", "1"), 0); /* one byte below the quota */
    assert_false(f->res.is_over_quota);
    assert_int_equal(put(f, "a", "22"), 0); /* already admitted: applied, but flagged */
    assert_true(f->res.is_over_quota);
    expect_get(f, "a", "22");
    assert_int_equal(f->res.rev, 3);
    f->used_bytes = 20000;
    assert_int_equal(delete_key(f, "a"), 0); /* costs nothing */
    assert_false(f->res.is_over_quota);
    assert_int_equal(grant(f, 3, 10), 0);
    assert_true(f->res.is_over_quota && f->res.lease_granted);
    assert_true(lessor_has(f->lessor, 3));
    f->quota_bytes = 0;
    assert_int_equal(put(f, "a", "1"), 0);
    assert_false(f->res.is_over_quota);
}

static void txn_cost_is_that_of_the_larger_branch(void **state)
{
    (void)state;
    struct wire_op p1 = {.kind = WIRE_OP_PUT, .put = {.key = SLICE_LIT("k")}};
    struct wire_op p2[2] = {
        {.kind = WIRE_OP_PUT, .put = {.key = SLICE_LIT("k"), .value = SLICE_LIT("vvv")}},
        {.kind = WIRE_OP_RANGE},
    };
    struct wire_txn_req inner = {.failure = p2, .failure_count = 2};
    struct wire_op nested[2] = {{.kind = WIRE_OP_TXN, .txn = &inner}, p1};
    struct wire_txn_req t = {
        .success = &p1, .success_count = 1, .failure = nested, .failure_count = 2};
    assert_int_equal(apply_txn_cost(&inner), PUT_BASE_COST + 4);
    assert_int_equal(apply_txn_cost(&t), 2 * PUT_BASE_COST + 5);
}

static void the_first_key_of_an_entry_is_found(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(put(f, "a", "1"), 0);
    assert_string_equal(buf_cstr(&f->first_key), "a");
    assert_int_equal(delete_key(f, "bb"), 0);
    assert_string_equal(buf_cstr(&f->first_key), "bb");
    struct wire_compare is_new = {.key = SLICE_LIT("ccc")};
    struct wire_txn_req t = {.compares = &is_new, .compare_count = 1};
    assert_int_equal(txn(f, &t), 0);
    assert_string_equal(buf_cstr(&f->first_key), "ccc");
    assert_int_equal(txn(f, &(struct wire_txn_req){.success = NULL}), 0);
    assert_int_equal(f->first_key.len, 0);
    assert_int_equal(grant(f, 7, 60), 0);
    assert_int_equal(f->first_key.len, 0);
    assert_int_equal(apply_first_key(SLICE_LIT("\x22\x05\x0a\x09")).len, 0); /* truncated */
    assert_int_equal(apply_first_key(SLICE_NULL).len, 0);
}

/* ---- tests: leases ---- */

static void lease_revoke_deletes_attached_keys(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(grant(f, 3, 1), 0);
    struct lease_info info;
    assert_int_equal(lessor_info(f->lessor, 3, NOW_MS, &info), 0);
    assert_int_equal(info.granted_ttl_s, 2); /* raised to the minimum TTL */
    assert_true(slice_equal_cstr(buf_slice(&f->body), "\x10\x03\x18\x02"));
    assert_int_equal(grant(f, 3, 1), ERR_RPC_LEASE_EXISTS);
    struct buf body = BUF_INIT;
    struct wire_put_req req = {.key = SLICE_LIT("k"), .value = SLICE_LIT("v"), .lease = 3};
    wire_put_req_encode(&body, &req);
    assert_int_equal(run_buf(f, WIRE_INTERNAL_PUT, &body), 0);
    assert_int_equal(run_u64_fields(f, WIRE_INTERNAL_LEASE_REVOKE, 3, 0, 0), 0);
    expect_get(f, "k", NULL);
    assert_int_equal(f->res.rev, 3);
    assert_int_equal(run_u64_fields(f, WIRE_INTERNAL_LEASE_REVOKE, 3, 0, 0),
                     ERR_RPC_LEASE_NOT_FOUND);
}

static int64_t remaining_of(struct fixture *f, int64_t id)
{
    struct lease_info info;
    assert_int_equal(lessor_info(f->lessor, id, NOW_MS, &info), 0);
    return info.remaining_ttl_s;
}

static int checkpoint(struct fixture *f, int64_t id, int64_t remaining)
{
    struct buf one = BUF_INIT, body = BUF_INIT;
    wire_append_u64(&one, 1, (uint64_t)id);
    wire_append_u64(&one, 2, (uint64_t)remaining);
    wire_append_message(&body, 1, buf_slice(&one));
    buf_deinit(&one);
    return run_buf(f, WIRE_INTERNAL_LEASE_CHECKPOINT, &body);
}

static void checkpoint_updates_remaining_ttl(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(grant(f, 3, 100), 0);
    assert_int_equal(checkpoint(f, 3, 40), 0);
    assert_int_equal(remaining_of(f, 3), 40);
    uint64_t position = backend_position(f->b);
    assert_int_equal(checkpoint(f, 99, 40), 0); /* unknown: ignored */
    assert_int_equal(backend_position(f->b), position);
}

/* ---- tests: the cluster ---- */

static int set_version(struct fixture *f, const char *text)
{
    struct buf body = BUF_INIT;
    wire_append_bytes(&body, 1, slice_cstr(text));
    int err = run_body(f, WIRE_INTERNAL_CLUSTER_VERSION_SET, buf_slice(&body));
    buf_deinit(&body);
    return err;
}

static void cluster_version_upgrades_and_downgrades(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(set_version(f, "3.7.0"), 0);
    assert_true(f->res.version_changed && !f->res.version_lowered);
    assert_int_equal(apply_cluster_version(f->a).minor, 7);
    assert_int_equal(apply_storage_version(f->a).minor, 7);
    expect_row(f, SCHEMA_CLUSTER, SCHEMA_CLUSTER_VERSION_KEY, "3.7.0");
    expect_row(f, SCHEMA_META, SCHEMA_META_STORAGE_VERSION, "3.7.0");
    assert_int_equal(set_version(f, "3.7.0"), 0);
    assert_false(f->res.version_changed);
    assert_int_equal(set_version(f, "3.6.0"), 0);
    assert_true(f->res.version_changed && f->res.version_lowered);
    assert_int_equal(apply_cluster_version(f->a).minor, 6);
    assert_int_equal(set_version(f, "3.8.0"), ERR_VERSION);
    assert_int_not_equal(set_version(f, "three"), 0);
    assert_int_equal(apply_cluster_version(f->a).minor, 6);
}

static int attributes(struct fixture *f, uint64_t id, const char *name)
{
    struct buf attr = BUF_INIT, body = BUF_INIT;
    wire_append_bytes(&attr, 1, slice_cstr(name));
    wire_append_bytes(&attr, 2, SLICE_LIT("http://c:1"));
    wire_append_u64(&body, 1, id);
    wire_append_message(&body, 2, buf_slice(&attr));
    int err = run_body(f, WIRE_INTERNAL_MEMBER_ATTR_SET, buf_slice(&body));
    buf_deinit(&attr);
    buf_deinit(&body);
    return err;
}

static void attributes_are_published(void **state)
{
    struct fixture *f = *state;
    add_member(f, 0x77);
    assert_int_equal(attributes(f, SELF, "me"), 0);
    assert_true(f->res.published);
    assert_string_equal(membership_find(&f->members, SELF)->name, "me");
    assert_int_equal(attributes(f, 0x77, "it"), 0);
    assert_false(f->res.published);
    expect_row(f, SCHEMA_MEMBERS, "77",
               "{\"id\":119,\"peerURLs\":[\"http://h:1\"],\"name\":\"it\",\"clientURLs\":[\"http:"
               "//c:1\"]}");
    membership_remove(&f->members, 0x77);
    assert_int_equal(attributes(f, 0x77, "late"), 0); /* ignored */
    assert_int_equal(attributes(f, 0x99, "never"), ERR_CORRUPT);
}

static void downgrade_job_is_stored(void **state)
{
    struct fixture *f = *state;
    struct buf body = BUF_INIT;
    wire_append_u64(&body, 1, 1);
    wire_append_bytes(&body, 2, SLICE_LIT("3.6.0"));
    assert_int_equal(run_buf(f, WIRE_INTERNAL_DOWNGRADE_INFO_SET, &body), 0);
    expect_row(f, SCHEMA_CLUSTER, SCHEMA_DOWNGRADE_KEY,
               "{\"target-version\":\"3.6.0\",\"enabled\":true}");
    assert_int_equal(run_buf(f, WIRE_INTERNAL_DOWNGRADE_VERSION_TEST, &body), 0); /* no effect */
    assert_int_equal(mvcc_rev(f->store), 1);
}

/* ---- tests: entries written by etcd 3.5 (storage-formats 3.11) ---- */

/* Encodes a v2 Request as gogoproto does, including its empty fields, and applies it. */
static int run_v2_request(struct fixture *f, const char *method, const char *path, const char *val)
{
    struct buf b = BUF_INIT;
    wire_append_u64(&b, 1, ++f->next_id);
    wire_append_message(&b, 2, slice_cstr(method));
    wire_append_message(&b, 3, slice_cstr(path));
    wire_append_message(&b, 4, slice_cstr(val));
    buf_append_slice(&b, slice_make("\x28\x00\x32\x00\x38\x00", 6));
    buf_append_slice(
        &b, slice_make("\x48\x00\x50\x00\x58\x00\x60\x00\x68\x00\x70\x00\x80\x01\x00", 15));
    int err = run_data(f, buf_slice(&b));
    buf_deinit(&b);
    assert_int_equal(f->id, f->next_id);
    return err;
}

static void v2_requests_of_etcd_3_5_are_applied(void **state)
{
    struct fixture *f = *state;
    recreate_apply(f, COMPAT_3_5);
    assert_int_equal(run_v2_request(f, "PUT", "/0/version", "3.5.0"), 0);
    assert_true(f->res.version_changed);
    assert_int_equal(apply_cluster_version(f->a).minor, 5);
    expect_row(f, SCHEMA_CLUSTER, SCHEMA_CLUSTER_VERSION_KEY, "3.5.0");
    expect_row(f, SCHEMA_META, SCHEMA_META_STORAGE_VERSION, NULL); /* 3.5 has no such row */
    assert_int_equal(run_v2_request(f, "PUT", "/0/members/abc/attributes",
                                    "{\"name\":\"me\",\"clientURLs\":[\"http://c:1\"]}"),
                     0);
    assert_true(f->res.published);
    assert_string_equal(membership_find(&f->members, SELF)->name, "me");
    assert_int_equal(run_v2_request(f, "PUT", "/0/members/abc/attributes", "{rubbish"), 0);
    assert_string_equal(membership_find(&f->members, SELF)->name, "me");
    assert_int_equal(run_v2_request(f, "SYNC", "", ""), 0);
    assert_int_equal(run_v2_request(f, "PUT", "/0/members/", "x"), 0);
    assert_int_equal(run_v2_request(f, "PUT", "/1/keys/a", "x"), 0);
    assert_int_equal(run_v2_request(f, "DELETE", "/0/version", ""), 0);
    assert_int_equal(apply_cluster_version(f->a).minor, 5);
    assert_int_equal(f->res.rev, 1);
}

#define TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(each_write_advances_the_revision_once),
        TEST(compaction_is_reported_in_the_result),
        TEST(client_error_has_no_effect),
        TEST(malformed_entry_is_fatal),
        TEST(alarms_are_persisted),
        TEST(alarms_are_unlimited),
        TEST(loaded_alarms_take_effect),
        TEST(nospace_alarm_allows_freeing_space),
        TEST(corrupt_alarm_rejects_store_requests),
        TEST(alarm_records_its_origin),
        TEST(over_quota_write_is_applied_and_flagged),
        TEST(txn_cost_is_that_of_the_larger_branch),
        TEST(the_first_key_of_an_entry_is_found),
        TEST(lease_revoke_deletes_attached_keys),
        TEST(checkpoint_updates_remaining_ttl),
        TEST(cluster_version_upgrades_and_downgrades),
        TEST(attributes_are_published),
        TEST(downgrade_job_is_stored),
        TEST(v2_requests_of_etcd_3_5_are_applied),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
