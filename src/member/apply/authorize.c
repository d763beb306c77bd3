/* SPDX-License-Identifier: Apache-2.0
 *
 * Authorizes whole requests, operation by operation (client-api 2.6.4). The checks run in etcd's
 * order, and the first failure is returned.
 */
#include "apply/internal.h"
#include "base/map.h"
#include "base/thread_role.h"

typedef int (*permission_check)(struct auth_store *s, const struct auth_info *identity,
                                struct slice key, struct slice end);

/* Checks the lease's keys [lo, hi). This runs for every put with a lease, which may have a million
 * keys. Permission for the range from the first to the last key covers all of them; otherwise both
 * halves are checked. The number of checks therefore depends on the permissions, not on the keys. */
static int authorize_key_span(struct apply *a, const struct auth_info *identity, int64_t id,
                              permission_check check, size_t lo, size_t hi)
{
    enum { LINEAR_KEYS_MAX = 4 };
    struct lessor *l = a->o.lessor;
    ensure(lo < hi);
    struct slice last = lessor_key_at(l, id, hi - 1);
    int err = check(a->o.auth, identity, last, SLICE_NULL);
    if (err == 0 && hi - lo > LINEAR_KEYS_MAX &&
        check(a->o.auth, identity, lessor_key_at(l, id, lo), last) != 0) {
        size_t half = lo + (hi - lo) / 2;
        err = authorize_key_span(a, identity, id, check, lo, half);
        if (err != 0) {
            return err;
        }
        return authorize_key_span(a, identity, id, check, half, hi);
    }
    for (size_t i = lo; err == 0 && hi - lo <= LINEAR_KEYS_MAX && i < hi - 1; i++) {
        err = check(a->o.auth, identity, lessor_key_at(l, id, i), SLICE_NULL);
    }
    return err;
}

static int authorize_lease_keys(struct apply *a, const struct auth_info *identity, int64_t id,
                                permission_check check)
{
    if (!auth_is_enabled(a->o.auth) || !lessor_has(a->o.lessor, id) ||
        auth_check_root(a->o.auth, identity) == 0) {
        return 0;
    }
    size_t count = lessor_key_count(a->o.lessor, id);
    return count == 0 ? 0 : authorize_key_span(a, identity, id, check, 0, count);
}

int apply_authorize_lease_write(struct apply *a, const struct auth_info *identity, int64_t id)
{
    return authorize_lease_keys(a, identity, id, auth_check_write);
}

int apply_authorize_lease_read(struct apply *a, const struct auth_info *identity, int64_t id)
{
    return authorize_lease_keys(a, identity, id, auth_check_read);
}

/* Attaching a key to a lease requires the same permission as revoking the lease. `checked` collects
 * the leases of a Txn, which can name one 100,000 times. It is NULL outside a Txn. */
static int authorize_put(struct apply *a, const struct auth_info *identity,
                         const struct wire_put_req *put, struct map *checked)
{
    ensure(auth_is_enabled(a->o.auth));
    int err = auth_check_write(a->o.auth, identity, put->key, SLICE_NULL);
    if (err == 0 && put->lease != 0 &&
        (checked == NULL || map_put(checked, (uint64_t)put->lease, a) == NULL)) {
        err = apply_authorize_lease_write(a, identity, put->lease);
    }
    if (err == 0 && put->prev_kv) {
        err = auth_check_read(a->o.auth, identity, put->key, SLICE_NULL);
    }
    return err;
}

static int authorize_delete(struct apply *a, const struct auth_info *identity,
                            const struct wire_delete_req *del)
{
    ensure(auth_is_enabled(a->o.auth));
    int err = auth_check_write(a->o.auth, identity, del->key, del->range_end);
    if (err == 0 && del->prev_kv) {
        err = auth_check_read(a->o.auth, identity, del->key, del->range_end);
    }
    return err;
}

/* Inside a txn, the read permission is checked first. */
static int authorize_op_delete(struct apply *a, const struct auth_info *identity,
                               const struct wire_delete_req *del)
{
    ensure(auth_is_enabled(a->o.auth));
    int err = del->prev_kv ? auth_check_read(a->o.auth, identity, del->key, del->range_end) : 0;
    if (err != 0) {
        return err;
    }
    return auth_check_write(a->o.auth, identity, del->key, del->range_end);
}

static int authorize_txn(struct apply *a, const struct auth_info *identity,
                         const struct wire_txn_req *txn, struct map *checked);

static int authorize_ops(struct apply *a, const struct auth_info *identity,
                         const struct wire_op *ops, size_t count, struct map *checked)
{
    int err = 0;
    ensure(count == 0 || ops != NULL);
    for (size_t i = 0; err == 0 && i < count; i++) {
        const struct wire_op *op = &ops[i];
        switch (op->kind) {
        case WIRE_OP_RANGE:
            err = auth_check_read(a->o.auth, identity, op->range.key, op->range.range_end);
            break;
        case WIRE_OP_PUT: err = authorize_put(a, identity, &op->put, checked); break;
        case WIRE_OP_DELETE: err = authorize_op_delete(a, identity, &op->del); break;
        case WIRE_OP_TXN: err = authorize_txn(a, identity, op->txn, checked); break;
        case WIRE_OP_NONE: break;
        }
    }
    return err;
}

static int authorize_txn(struct apply *a, const struct auth_info *identity,
                         const struct wire_txn_req *txn, struct map *checked)
{
    int err = 0;
    for (size_t i = 0; err == 0 && i < txn->compare_count; i++) {
        err =
            auth_check_read(a->o.auth, identity, txn->compares[i].key, txn->compares[i].range_end);
    }
    if (err == 0) {
        err = authorize_ops(a, identity, txn->success, txn->success_count, checked);
    }
    if (err != 0) {
        return err;
    }
    return authorize_ops(a, identity, txn->failure, txn->failure_count, checked);
}

int apply_authorize_txn(struct apply *a, const struct auth_info *identity,
                        const struct wire_txn_req *txn)
{
    assert_thread(THREAD_MAIN);
    if (!auth_is_enabled(a->o.auth)) {
        return 0;
    }
    struct map checked = {0};
    int err = authorize_txn(a, identity, txn, &checked);
    map_deinit(&checked);
    return err;
}

static bool ops_write_unreadable(struct apply *a, const struct auth_info *identity,
                                 const struct wire_op *ops, size_t count)
{
    struct auth_store *auth = a->o.auth;
    for (size_t i = 0; i < count; i++) {
        const struct wire_op *op = &ops[i];
        if ((op->kind == WIRE_OP_PUT &&
             auth_check_read(auth, identity, op->put.key, SLICE_NULL) != 0) ||
            (op->kind == WIRE_OP_DELETE &&
             auth_check_read(auth, identity, op->del.key, op->del.range_end) != 0) ||
            (op->kind == WIRE_OP_TXN && apply_writes_unreadable(a, identity, op->txn))) {
            return true;
        }
    }
    return false;
}

bool apply_writes_unreadable(struct apply *a, const struct auth_info *identity,
                             const struct wire_txn_req *txn)
{
    return auth_is_enabled(a->o.auth) &&
           (ops_write_unreadable(a, identity, txn->success, txn->success_count) ||
            ops_write_unreadable(a, identity, txn->failure, txn->failure_count));
}

static int64_t revoked_lease(struct slice body)
{
    struct wire_scan s;
    int64_t id = 0;
    for (wire_scan_init(&s, body); wire_scan_next(&s);) {
        if (s.type == WIRE_VARINT && s.field == 1) {
            id = (int64_t)s.number;
        }
    }
    return id;
}

/* Requests other than puts, deletes and transactions. */
static int authorize_other(struct apply *a, const struct auth_info *identity, uint32_t which,
                           struct slice body)
{
    switch (which) {
    case WIRE_INTERNAL_LEASE_REVOKE:
        return apply_authorize_lease_write(a, identity, revoked_lease(body));
    case WIRE_INTERNAL_AUTHENTICATE: return 0;
    case WIRE_INTERNAL_AUTH_USER_GET:
    case WIRE_INTERNAL_AUTH_ROLE_GET: return apply_authorize_auth_get(a, identity, which, body);
    case WIRE_INTERNAL_AUTH_STATUS:
        return a->o.compat_version->rules->compat_version < COMPAT_3_7
                   ? auth_check_root(a->o.auth, identity)
                   : 0;
    default: return apply_is_auth_request(which) ? auth_check_root(a->o.auth, identity) : 0;
    }
}

int apply_authorize_entry(struct apply *a)
{
    assert_thread(THREAD_MAIN);
    if (a->is_v2 || !auth_is_enabled(a->o.auth)) {
        return 0;
    }
    const struct auth_info identity = apply_entry_identity(a);
    switch (a->req.which) {
    case WIRE_INTERNAL_PUT: return authorize_put(a, &identity, &a->put, NULL);
    case WIRE_INTERNAL_DELETE_RANGE: return authorize_delete(a, &identity, &a->del);
    case WIRE_INTERNAL_TXN: return apply_authorize_txn(a, &identity, &a->txn);
    case WIRE_INTERNAL_STANDBY: return 0; /* no client can propose it */
    default: return authorize_other(a, &identity, a->req.which, a->req.body);
    }
}

int apply_authorize_request(struct apply *a, const struct auth_info *identity, uint32_t which,
                            struct slice body, const struct wire_txn_req *txn)
{
    assert_thread(THREAD_MAIN);
    if (!auth_is_enabled(a->o.auth)) {
        return 0;
    }
    struct wire_put_req put;
    struct wire_delete_req del;
    int err;
    switch (which) {
    case WIRE_INTERNAL_PUT:
        err = wire_put_req_decode(body, &put);
        if (err == 0) {
            err = authorize_put(a, identity, &put, NULL);
        }
        break;
    case WIRE_INTERNAL_DELETE_RANGE:
        err = wire_delete_req_decode(body, &del);
        if (err == 0) {
            err = authorize_delete(a, identity, &del);
        }
        break;
    case WIRE_INTERNAL_TXN: err = apply_authorize_txn(a, identity, txn); break;
    default: err = authorize_other(a, identity, which, body); break;
    }
    if (err != 0) {
        return err;
    }
    return auth_check_authenticated(a->o.auth, identity);
}
