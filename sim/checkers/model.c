/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/checkers/model.h"

#include <string.h>

#include "base/array.h"
#include "base/assert.h"
#include "base/err.h"
#include "base/hash.h"
#include "raft/raft.h"
#include "sim/checkers/authz.h"

enum { MIN_CAP = 64, ARENA_BYTES = 1 << 16, ALARM_NOSPACE = 1, ALARM_CORRUPT = 2, ALARMS_MAX = 64 };

struct key_entry {
    struct slice key;
    size_t last; /* position of its latest record */
};

struct index_state {
    int64_t rev;
    int64_t compact_rev;
};

struct alarm {
    uint64_t member_id;
    int64_t type;
};

struct model {
    struct arena arena; /* holds keys and values */
    struct arena scratch;
    struct model_record *records;
    uint64_t *digests; /* running hash after each record */
    size_t record_count, record_cap;
    struct key_entry *keys; /* sorted */
    size_t key_count, key_cap;
    struct index_state *points; /* state after each entry, at index - 1 */
    size_t point_count, point_cap;
    struct model_lease *leases;
    size_t lease_count, lease_cap;
    struct alarm alarms[ALARMS_MAX];
    size_t alarm_count;
    raft_index nospace_until;
    uint64_t *removed; /* IDs of removed members */
    size_t removed_count, removed_cap;
    struct auth_model *auth;
    int64_t rev;
    int64_t compact_rev;
    raft_index index; /* entry being applied */
    uint32_t sub;     /* next sub-revision in this entry */
};

struct model *model_create(void)
{
    struct model *m = mem_zalloc(sizeof(*m));
    arena_init(&m->arena, ARENA_BYTES);
    arena_init(&m->scratch, ARENA_BYTES);
    m->auth = auth_model_create();
    m->rev = 1;
    m->compact_rev = -1;
    return m;
}

void model_destroy(struct model *m)
{
    arena_deinit(&m->arena);
    arena_deinit(&m->scratch);
    auth_model_destroy(m->auth);
    mem_free(m->records);
    mem_free(m->digests);
    mem_free(m->keys);
    mem_free(m->points);
    mem_free(m->leases);
    mem_free(m->removed);
    mem_free(m);
}

static int key_compare(struct slice a, struct slice b)
{
    size_t n = a.len < b.len ? a.len : b.len;
    int c = n == 0 ? 0 : memcmp(a.data, b.data, n);
    return c != 0 ? c : (a.len > b.len) - (a.len < b.len);
}

bool model_in_range(struct slice key, struct slice range_end, struct slice k)
{
    if (range_end.len == 0) {
        return slice_equal(key, k);
    }
    bool is_unbounded = range_end.len == 1 && range_end.data[0] == 0;
    return key_compare(k, key) >= 0 && (is_unbounded || key_compare(k, range_end) < 0);
}

/* ---- keys ---- */

static struct key_entry *key_find(const struct model *m, struct slice key)
{
    for (size_t i = 0; i < m->key_count; i++) {
        if (slice_equal(m->keys[i].key, key)) {
            return &m->keys[i];
        }
    }
    return NULL;
}

static struct slice copy_slice(struct model *m, struct slice s)
{
    return s.len == 0 ? SLICE_NULL : slice_make(arena_strndup(&m->arena, s.data, s.len), s.len);
}

static struct key_entry *key_find_or_add(struct model *m, struct slice key)
{
    struct key_entry *e = key_find(m, key);
    if (e != NULL) {
        return e;
    }
    ARRAY_RESERVE(m->keys, m->key_count, m->key_cap, MIN_CAP);
    size_t i = m->key_count++;
    for (; i > 0 && key_compare(m->keys[i - 1].key, key) > 0; i--) {
        m->keys[i] = m->keys[i - 1];
    }
    m->keys[i] = (struct key_entry){.key = copy_slice(m, key), .last = MODEL_NONE};
    return &m->keys[i];
}

static const struct model_record *record_as_of(const struct model *m, const struct key_entry *e,
                                               int64_t rev)
{
    size_t i = e->last;
    while (i != MODEL_NONE && m->records[i].rev > rev) {
        i = m->records[i].prev;
    }
    return i == MODEL_NONE || m->records[i].is_delete ? NULL : &m->records[i];
}

const struct model_record *model_get(const struct model *m, struct slice key, int64_t rev)
{
    const struct key_entry *e = key_find(m, key);
    return e == NULL ? NULL : record_as_of(m, e, rev);
}

size_t model_range(const struct model *m, struct slice key, struct slice range_end, int64_t rev,
                   const struct model_record **out, size_t max)
{
    size_t n = 0;
    for (size_t i = 0; i < m->key_count; i++) {
        if (!model_in_range(key, range_end, m->keys[i].key)) {
            continue;
        }
        const struct model_record *r = record_as_of(m, &m->keys[i], rev);
        if (r != NULL) {
            if (n < max) {
                out[n] = r;
            }
            n++;
        }
    }
    return n;
}

/* ---- records ---- */

static uint64_t mix(uint64_t h, const void *data, size_t len)
{
    h = fnv1a64_update(h, data, len);
    return h ^ h >> 29;
}

static uint64_t record_digest(uint64_t h, const struct model_record *r)
{
    const int64_t numbers[] = {r->rev, r->sub, r->is_delete, r->kv.version, r->kv.lease};
    h = mix(h, numbers, sizeof(numbers));
    h = mix(h, r->kv.key.data, r->kv.key.len);
    return mix(h, r->kv.value.data, r->kv.value.len);
}

static void record_add(struct model *m, struct key_entry *e, const struct model_record *r)
{
    size_t cap = m->record_cap;
    uint64_t before = m->record_count > 0 ? m->digests[m->record_count - 1] : FNV1A64_EMPTY;
    ARRAY_RESERVE(m->records, m->record_count, m->record_cap, MIN_CAP);
    if (cap != m->record_cap) {
        m->digests = mem_realloc(m->digests, m->record_cap * sizeof(m->digests[0]));
    }
    m->digests[m->record_count] = record_digest(before, r);
    m->records[m->record_count] = *r;
    e->last = m->record_count++;
}

/* All changes of one entry share one revision. */
static struct model_record record_begin(struct model *m, const struct key_entry *e, bool is_delete)
{
    return (struct model_record){.rev = m->rev + 1,
                                 .sub = m->sub++,
                                 .is_delete = is_delete,
                                 .prev = e->last,
                                 .index = m->index};
}

static void put(struct model *m, const struct wire_put_req *req)
{
    struct key_entry *e = key_find_or_add(m, req->key);
    const struct model_record *old =
        e->last == MODEL_NONE || m->records[e->last].is_delete ? NULL : &m->records[e->last];
    struct model_record r = record_begin(m, e, false);
    r.kv = (struct wire_kv){
        .key = e->key,
        .create_revision = old != NULL ? old->kv.create_revision : r.rev,
        .mod_revision = r.rev,
        .version = old != NULL ? old->kv.version + 1 : 1,
        .value = copy_slice(m, req->value),
        .lease = req->ignore_lease && old != NULL ? old->kv.lease : req->lease,
    };
    record_add(m, e, &r);
}

static void delete_key(struct model *m, struct key_entry *e)
{
    struct model_record r = record_begin(m, e, true);
    r.kv = (struct wire_kv){.key = e->key, .mod_revision = r.rev};
    record_add(m, e, &r);
}

static void delete_range(struct model *m, struct slice key, struct slice range_end)
{
    for (size_t i = 0; i < m->key_count; i++) {
        struct key_entry *e = &m->keys[i];
        if (model_in_range(key, range_end, e->key) && e->last != MODEL_NONE &&
            !m->records[e->last].is_delete) {
            delete_key(m, e);
        }
    }
}

/* ---- transactions ---- */

static bool compare_one(const struct model *m, const struct wire_compare *c, int64_t rev)
{
    static const struct wire_kv none = {.version = 0};
    const struct model_record *r = model_get(m, c->key, rev);
    const struct wire_kv *kv = r != NULL ? &r->kv : &none;
    int64_t s = 0;
    switch (c->target) {
    case WIRE_COMPARE_VERSION: s = model_sign(kv->version, c->number); break;
    case WIRE_COMPARE_CREATE: s = model_sign(kv->create_revision, c->number); break;
    case WIRE_COMPARE_MOD: s = model_sign(kv->mod_revision, c->number); break;
    case WIRE_COMPARE_LEASE: s = model_sign(kv->lease, c->number); break;
    default:
        if (r == NULL) {
            return false; /* a value compare on a missing key fails */
        }
        s = key_compare(kv->value, c->value);
        break;
    }
    switch (c->result) {
    case WIRE_EQUAL: return s == 0;
    case WIRE_GREATER: return s > 0;
    case WIRE_LESS: return s < 0;
    default: return s != 0;
    }
}

bool model_compare(const struct model *m, const struct wire_txn_req *txn, int64_t rev)
{
    for (size_t i = 0; i < txn->compare_count; i++) {
        if (!compare_one(m, &txn->compares[i], rev)) {
            return false;
        }
    }
    return true;
}

/* Returns the chosen branch. Compares, including nested ones, see the state before the whole
 * transaction. */
static const struct wire_op *branch(const struct model *m, const struct wire_txn_req *txn,
                                    size_t *count)
{
    bool holds = model_compare(m, txn, m->rev);
    *count = holds ? txn->success_count : txn->failure_count;
    return holds ? txn->success : txn->failure;
}

/* A range at a compacted or future revision fails the whole transaction. */
static bool range_revisions_exist(const struct model *m, const struct wire_txn_req *txn)
{
    size_t count;
    const struct wire_op *ops = branch(m, txn, &count);
    for (size_t i = 0; i < count; i++) {
        if (ops[i].kind == WIRE_OP_TXN
                ? !range_revisions_exist(m, ops[i].txn)
                : ops[i].kind == WIRE_OP_RANGE && ops[i].range.revision > 0 &&
                      (ops[i].range.revision < m->compact_rev || ops[i].range.revision > m->rev)) {
            return false;
        }
    }
    return true;
}

static void txn_run(struct model *m, const struct wire_txn_req *txn)
{
    size_t count;
    const struct wire_op *ops = branch(m, txn, &count);
    for (size_t i = 0; i < count; i++) {
        if (ops[i].kind == WIRE_OP_PUT) {
            put(m, &ops[i].put);
        } else if (ops[i].kind == WIRE_OP_DELETE) {
            delete_range(m, ops[i].del.key, ops[i].del.range_end);
        } else if (ops[i].kind == WIRE_OP_TXN) {
            txn_run(m, ops[i].txn);
        }
    }
}

static bool txn_has_put(const struct wire_txn_req *txn)
{
    bool has_put = false;
    for (size_t i = 0; i < txn->success_count + txn->failure_count; i++) {
        const struct wire_op *op =
            i < txn->success_count ? &txn->success[i] : &txn->failure[i - txn->success_count];
        has_put |= op->kind == WIRE_OP_PUT || (op->kind == WIRE_OP_TXN && txn_has_put(op->txn));
    }
    return has_put;
}

/* ---- leases, alarms ---- */

static struct model_lease *lease_find(const struct model *m, int64_t id, bool is_alive)
{
    for (size_t i = m->lease_count; i > 0; i--) {
        if (m->leases[i - 1].id == id && (!is_alive || m->leases[i - 1].is_alive)) {
            return &m->leases[i - 1];
        }
    }
    return NULL;
}

const struct model_lease *model_lease(const struct model *m, int64_t id)
{
    return lease_find(m, id, false);
}

size_t model_lease_count(const struct model *m)
{
    return m->lease_count;
}

const struct model_lease *model_lease_at(const struct model *m, size_t i)
{
    return &m->leases[i];
}

static bool numbers(struct slice body, int64_t out[4])
{
    struct wire_scan s;
    memset(out, 0, 4 * sizeof(out[0]));
    for (wire_scan_init(&s, body); wire_scan_next(&s);) {
        if (s.type == WIRE_VARINT && s.field < 4) {
            out[s.field] = (int64_t)s.number;
        }
    }
    return s.err == 0;
}

static bool grant(struct model *m, struct slice body)
{
    int64_t n[4];
    if (!numbers(body, n)) {
        return false;
    }
    if (n[2] != 0 && lease_find(m, n[2], true) == NULL) {
        ARRAY_RESERVE(m->leases, m->lease_count, m->lease_cap, MIN_CAP);
        m->leases[m->lease_count++] = (struct model_lease){
            .id = n[2], .ttl_s = n[1], .is_alive = true, .granted_index = m->index};
    }
    return true;
}

static bool revoke(struct model *m, struct slice body)
{
    int64_t n[4];
    if (!numbers(body, n)) {
        return false;
    }
    struct model_lease *l = lease_find(m, n[1], true);
    if (l == NULL) {
        return true;
    }
    l->is_alive = false;
    l->revoked_index = m->index;
    for (size_t i = 0; i < m->key_count; i++) {
        struct key_entry *e = &m->keys[i];
        const struct model_record *r = e->last == MODEL_NONE ? NULL : &m->records[e->last];
        if (r != NULL && !r->is_delete && r->kv.lease == n[1]) {
            delete_key(m, e);
        }
    }
    return true;
}

static void remember_removed(struct model *m, const struct raft_entry *e)
{
    struct raft_conf_change_v2 cc;
    if (raft_conf_change_decode(e->type, e->data, &cc) != 0) {
        return;
    }
    for (uint32_t i = 0; i < cc.count; i++) {
        if (cc.changes[i].type == RAFT_CONF_REMOVE_NODE) {
            ARRAY_RESERVE(m->removed, m->removed_count, m->removed_cap, 8);
            m->removed[m->removed_count++] = cc.changes[i].node_id;
        }
    }
}

static bool is_removed(const struct model *m, uint64_t member_id)
{
    size_t i = 0;
    while (i < m->removed_count && m->removed[i] != member_id) {
        i++;
    }
    return i < m->removed_count;
}

/* A member may change quota alarms automatically only for itself or for a removed member. The top
 * 16 bits of a request ID are the low 16 bits of the proposer's member ID. */
static bool is_foreign_quota_alarm(const struct model *m, const struct wire_internal *req,
                                   uint64_t member_id)
{
    enum { BY_QUOTA = 2001 };
    struct wire_scan s;
    bool is_by_quota = false;
    for (wire_scan_init(&s, req->body); wire_scan_next(&s);) {
        is_by_quota = is_by_quota || s.field == BY_QUOTA;
    }
    return is_by_quota && req->id >> 48 != (member_id & 0xffff) && !is_removed(m, member_id);
}

static bool alarm_change(struct model *m, const struct wire_internal *req)
{
    int64_t n[4];
    if (!numbers(req->body, n) || is_foreign_quota_alarm(m, req, (uint64_t)n[2])) {
        return false;
    }
    const struct alarm a = {(uint64_t)n[2], n[3]};
    size_t i = 0;
    while (i < m->alarm_count &&
           (m->alarms[i].member_id != a.member_id || m->alarms[i].type != a.type)) {
        i++;
    }
    if (n[1] == 1 && i == m->alarm_count && a.type != 0) {
        ensure(m->alarm_count < ALARMS_MAX);
        m->alarms[m->alarm_count++] = a;
    } else if (n[1] == 2 && i < m->alarm_count) {
        m->alarms[i] = m->alarms[--m->alarm_count];
    }
    return true;
}

bool model_encode_disarm(const struct model *m, struct buf *body)
{
    if (m->alarm_count == 0) {
        return false;
    }
    wire_append_u64(body, 1, 2);
    wire_append_u64(body, 2, m->alarms[0].member_id);
    wire_append_u64(body, 3, (uint64_t)m->alarms[0].type);
    return true;
}

static bool has_alarm(const struct model *m, int64_t type)
{
    for (size_t i = 0; i < m->alarm_count; i++) {
        if (m->alarms[i].type == type) {
            return true;
        }
    }
    return false;
}

bool model_is_corrupt(const struct model *m)
{
    return has_alarm(m, ALARM_CORRUPT);
}

bool model_has_nospace(const struct model *m, uint64_t member_id)
{
    size_t i = 0;
    while (i < m->alarm_count &&
           (m->alarms[i].type != ALARM_NOSPACE || m->alarms[i].member_id != member_id)) {
        i++;
    }
    return i < m->alarm_count;
}

raft_index model_nospace_until(const struct model *m)
{
    return m->nospace_until;
}

/* ---- entries ---- */

static bool apply_put(struct model *m, struct slice body)
{
    struct wire_put_req req;
    if (wire_put_req_decode(body, &req) != 0) {
        return false;
    }
    bool exists = model_get(m, req.key, m->rev) != NULL;
    if (!has_alarm(m, ALARM_NOSPACE) && (exists || !req.ignore_lease) &&
        (req.lease == 0 || lease_find(m, req.lease, true))) {
        put(m, &req);
    }
    return true;
}

static bool apply_delete(struct model *m, struct slice body)
{
    struct wire_delete_req req;
    if (wire_delete_req_decode(body, &req) != 0) {
        return false;
    }
    delete_range(m, req.key, req.range_end);
    return true;
}

static bool apply_txn(struct model *m, struct slice body)
{
    struct wire_txn_req req;
    arena_reset(&m->scratch);
    if (wire_txn_req_decode(body, &m->scratch, &req) != 0) {
        return false;
    }
    if ((!has_alarm(m, ALARM_NOSPACE) || !txn_has_put(&req)) && range_revisions_exist(m, &req)) {
        txn_run(m, &req);
    }
    return true;
}

static bool apply_compaction(struct model *m, struct slice body)
{
    struct wire_compaction_req req;
    if (wire_compaction_req_decode(body, &req) != 0) {
        return false;
    }
    if (req.revision > m->compact_rev && req.revision <= m->rev) {
        m->compact_rev = req.revision;
    }
    return true;
}

static bool apply_request(struct model *m, const struct wire_internal *req)
{
    bool is_store = req->which >= WIRE_INTERNAL_RANGE && req->which <= WIRE_INTERNAL_LEASE_REVOKE;
    if (is_store && has_alarm(m, ALARM_CORRUPT)) {
        return true;
    }
    int err = authz_apply(m, m->auth, &m->scratch, m->index, req);
    if (err != 0) {
        return err != ERR_INVALID;
    }
    switch (req->which) {
    case WIRE_INTERNAL_PUT: return apply_put(m, req->body);
    case WIRE_INTERNAL_DELETE_RANGE: return apply_delete(m, req->body);
    case WIRE_INTERNAL_TXN: return apply_txn(m, req->body);
    case WIRE_INTERNAL_COMPACTION: return apply_compaction(m, req->body);
    case WIRE_INTERNAL_LEASE_GRANT: return has_alarm(m, ALARM_NOSPACE) || grant(m, req->body);
    case WIRE_INTERNAL_LEASE_REVOKE: return revoke(m, req->body);
    case WIRE_INTERNAL_ALARM: return alarm_change(m, req);
    default: return true;
    }
}

bool model_apply(struct model *m, const struct raft_entry *e)
{
    struct wire_v2_request v2;
    struct wire_internal req;
    ensure(e->index == m->point_count + 1);
    m->index = e->index;
    m->sub = 0;
    bool is_ok = true;
    if (e->type != RAFT_ENTRY_NORMAL) {
        remember_removed(m, e);
    } else if (e->data.len > 0 && !wire_v2_request_decode(e->data, &v2)) {
        is_ok = wire_internal_decode(e->data, &req) == 0 && apply_request(m, &req);
    }
    m->rev += m->sub > 0;
    ARRAY_RESERVE(m->points, m->point_count, m->point_cap, MIN_CAP);
    m->points[m->point_count++] = (struct index_state){m->rev, m->compact_rev};
    m->nospace_until = has_alarm(m, ALARM_NOSPACE) ? m->point_count : m->nospace_until;
    return is_ok;
}

void model_restart(struct model *m, raft_index index, int64_t bump)
{
    int64_t latest = m->record_count > 0 ? m->rev : 0; /* revision 1 has no record */
    m->rev = bump > 0 ? latest + bump : m->rev;
    m->compact_rev = bump > 0 ? m->rev : m->compact_rev;
    for (size_t i = 0; i < m->record_count; i++) {
        m->records[i].index = 0;
    }
    m->point_count = 0;
    for (raft_index i = 0; i < index; i++) {
        ARRAY_RESERVE(m->points, m->point_count, m->point_cap, MIN_CAP);
        m->points[m->point_count++] = (struct index_state){m->rev, m->compact_rev};
    }
    m->alarm_count = 0; /* alarms are not restored */
    m->nospace_until = 0;
    auth_model_restart(m->auth, index);
}

/* ---- queries ---- */

const struct auth_model *model_auth(const struct model *m)
{
    return m->auth;
}

int64_t model_rev(const struct model *m)
{
    return m->rev;
}

int64_t model_compact_rev(const struct model *m)
{
    return m->compact_rev;
}

raft_index model_index(const struct model *m)
{
    return m->point_count;
}

int64_t model_rev_at(const struct model *m, raft_index index)
{
    ensure(index <= m->point_count);
    return index == 0 ? 1 : m->points[index - 1].rev;
}

int64_t model_compact_rev_at(const struct model *m, raft_index index)
{
    ensure(index <= m->point_count);
    return index == 0 ? -1 : m->points[index - 1].compact_rev;
}

size_t model_record_count(const struct model *m)
{
    return m->record_count;
}

const struct model_record *model_record(const struct model *m, size_t i)
{
    return &m->records[i];
}

size_t model_find(const struct model *m, int64_t rev)
{
    size_t lo = 0, hi = m->record_count;
    while (lo < hi) {
        size_t mid = lo + (hi - lo) / 2;
        if (m->records[mid].rev < rev) {
            lo = mid + 1;
        } else {
            hi = mid;
        }
    }
    return lo;
}

uint64_t model_digest_at(const struct model *m, int64_t rev)
{
    size_t i = model_find(m, rev + 1);
    return i == 0 ? 0 : m->digests[i - 1];
}
