/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/checkers/authz.h"

enum { KEYS_MAX = 512 };

static int check_range(const struct authz *p, enum auth_model_access access, struct slice key,
                       struct slice end)
{
    return auth_state_check_range(p->auth, p->identity, access, key, end);
}

int authz_lease(const struct authz *p, int64_t id)
{
    if (p->model == NULL) {
        return auth_state_check_root(p->auth, p->identity) == 0 ? 0 : p->lease_verdict;
    }
    const struct model_record *live[KEYS_MAX];
    struct slice all = SLICE_LIT("\0");
    size_t n = model_range(p->model, all, all, model_rev(p->model), live, KEYS_MAX);
    ensure(n <= KEYS_MAX);
    int err = 0;
    for (size_t i = 0; err == 0 && i < n && auth_state_check_root(p->auth, p->identity) != 0; i++) {
        if (live[i]->kv.lease == id) {
            err = check_range(p, AUTH_MODEL_WRITE, live[i]->kv.key, SLICE_NULL);
        }
    }
    return err;
}

static int check_put(const struct authz *p, const struct wire_put_req *req)
{
    int err = check_range(p, AUTH_MODEL_WRITE, req->key, SLICE_NULL);
    if (err == 0 && req->lease != 0) {
        err = authz_lease(p, req->lease);
    }
    if (err != 0 || !req->prev_kv) {
        return err;
    }
    return check_range(p, AUTH_MODEL_READ, req->key, SLICE_NULL);
}

static int check_delete(const struct authz *p, const struct wire_delete_req *req)
{
    int err = check_range(p, AUTH_MODEL_WRITE, req->key, req->range_end);
    if (err != 0 || !req->prev_kv) {
        return err;
    }
    return check_range(p, AUTH_MODEL_READ, req->key, req->range_end);
}

static int check_ops(const struct authz *p, const struct wire_op *op, size_t count)
{
    int err = 0;
    for (size_t i = 0; err == 0 && i < count; i++) {
        if (op[i].kind == WIRE_OP_PUT) {
            err = check_put(p, &op[i].put);
        } else if (op[i].kind == WIRE_OP_TXN) {
            err = authz_txn(p, op[i].txn);
        } else if (op[i].kind == WIRE_OP_DELETE) {
            err = check_delete(p, &op[i].del);
        } else {
            err = check_range(p, AUTH_MODEL_READ, op[i].range.key, op[i].range.range_end);
        }
    }
    return err;
}

int authz_txn(const struct authz *p, const struct wire_txn_req *txn)
{
    int err = 0;
    for (size_t i = 0; err == 0 && i < txn->compare_count; i++) {
        err = check_range(p, AUTH_MODEL_READ, txn->compares[i].key, txn->compares[i].range_end);
    }
    if (err != 0) {
        return err;
    }
    err = check_ops(p, txn->success, txn->success_count);
    if (err != 0) {
        return err;
    }
    return check_ops(p, txn->failure, txn->failure_count);
}

static int64_t first_number(struct slice body)
{
    struct wire_scan s;
    int64_t n = 0;
    for (wire_scan_init(&s, body); wire_scan_next(&s);) {
        n = s.type == WIRE_VARINT && s.field == 1 ? (int64_t)s.number : n;
    }
    return n;
}

static bool is_auth_request(uint32_t which)
{
    return which >= WIRE_INTERNAL_AUTH_ENABLE && which <= WIRE_INTERNAL_AUTH_ROLE_REVOKE_PERMISSION;
}

int authz_request(const struct authz *p, struct arena *scratch, const struct wire_internal *req)
{
    struct wire_put_req put_req;
    struct wire_delete_req del;
    struct wire_txn_req txn;
    int err;
    if (!p->auth->is_enabled) {
        return 0;
    }
    switch (req->which) {
    case WIRE_INTERNAL_PUT:
        err = wire_put_req_decode(req->body, &put_req);
        return err != 0 ? ERR_INVALID : check_put(p, &put_req);
    case WIRE_INTERNAL_DELETE_RANGE:
        err = wire_delete_req_decode(req->body, &del);
        return err != 0 ? ERR_INVALID : check_delete(p, &del);
    case WIRE_INTERNAL_TXN:
        arena_reset(scratch);
        err = wire_txn_req_decode(req->body, scratch, &txn);
        return err != 0 ? ERR_INVALID : authz_txn(p, &txn);
    case WIRE_INTERNAL_LEASE_REVOKE: return authz_lease(p, first_number(req->body));
    default:
        return is_auth_request(req->which)
                   ? auth_state_check_admin(p->auth, p->identity, req->which, req->body)
                   : 0;
    }
}

int authz_apply(const struct model *m, struct auth_model *auth, struct arena *scratch,
                raft_index index, const struct wire_internal *req)
{
    const struct authz p = {
        m, auth_model_current(auth), {auth_model_user(req->username), req->auth_revision}, 0};
    int err = authz_request(&p, scratch, req);
    if (err == 0 && is_auth_request(req->which)) {
        err = auth_model_change(auth, index, req->which, req->body);
    }
    const struct auth_outcome o = {.index = index,
                                   .which = req->which,
                                   .user = p.identity.user,
                                   .digest = auth_model_digest(req->which, req->body),
                                   .err = err};
    auth_model_record_outcome(auth, &o);
    return err;
}
