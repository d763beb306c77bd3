/* SPDX-License-Identifier: Apache-2.0
 *
 * Request parsing and responses for the endpoints of endpoints.h.
 *
 * A struct peer_request can outlive both its HTTP request and the transport.
 */
#include "peer/endpoints.h"

#include "base/gocompat.h"
#include "base/json.h"
#include "base/wire_scan.h"
#include "membership/machine_status.h"
#include "membership/peer_body.h"
#include "peer/internal.h"
#include "wire/kv.h"

enum endpoint_kind {
    ENDPOINT_MEMBERS,
    ENDPOINT_VERSION,
    ENDPOINT_PROMOTE,
    ENDPOINT_HASH_KV,
    ENDPOINT_LEASE_RENEW,
    ENDPOINT_LEASE_TTL,
    ENDPOINT_DOWNGRADE,
    ENDPOINT_BACKUP,
    ENDPOINT_RECORDS,
    ENDPOINT_DIGEST,
    ENDPOINT_DATABASE,
    ENDPOINT_JOIN,
    ENDPOINT_RESTORE_STATUS,
};

struct endpoint {
    enum endpoint_kind kind;
    struct slice path;
    const char *method;
    bool has_allow;      /* a 405 response has an Allow header */
    bool has_cluster_id; /* error responses carry the cluster ID */
};

static const struct endpoint ENDPOINTS[] = {
    {ENDPOINT_MEMBERS, SLICE_LIT("/members"), "GET", true, true},
    {ENDPOINT_VERSION, SLICE_LIT("/version"), "GET", true, false},
    {ENDPOINT_PROMOTE, SLICE_LIT("/members/promote/"), "POST", true, true},
    {ENDPOINT_HASH_KV, SLICE_LIT("/members/hashkv"), "GET", true, false},
    {ENDPOINT_LEASE_RENEW, SLICE_LIT("/leases"), "POST", false, false},
    {ENDPOINT_LEASE_TTL, SLICE_LIT("/leases/internal"), "POST", false, false},
    {ENDPOINT_DOWNGRADE, SLICE_LIT("/downgrade/enabled"), "GET", true, true},
    {ENDPOINT_BACKUP, SLICE_LIT("/cairn/backup"), "GET", true, false},
    {ENDPOINT_RECORDS, SLICE_LIT("/cairn/records"), "GET", true, false},
    {ENDPOINT_DIGEST, SLICE_LIT(PEER_DIGEST_PATH), "GET", true, false},
    {ENDPOINT_DATABASE, SLICE_LIT("/cairn/database"), "POST", true, false},
    {ENDPOINT_JOIN, SLICE_LIT(PEER_JOIN_PATH), "POST", true, false},
    {ENDPOINT_RESTORE_STATUS, SLICE_LIT(MACHINE_STATUS_PATH), "GET", true, false},
};

struct peer_request {
    struct list_node node;
    struct peer_transport *transport; /* NULL after the transport has stopped */
    struct net_http_req *req;         /* NULL after the connection has closed */
    const struct endpoint *endpoint;
    struct buf body;
    bool is_dispatched; /* passed to the member, which must complete it */
};

const char *peer_request_address(const struct peer_request *r)
{
    return net_http_peer(r->req);
}

const char *peer_request_common_name(const struct peer_request *r)
{
    return net_http_peer_common_name(r->req);
}

/* ---- responses ---- */

static void request_free(struct peer_request *r)
{
    list_remove(&r->node);
    buf_deinit(&r->body);
    mem_free(r);
}

static void respond(struct peer_request *r, int status, const char *type, bool has_cluster_id,
                    struct slice body)
{
    struct net_http_req *req = r->req;
    if (req != NULL) {
        ensure(r->transport != NULL); /* stopping clears both pointers */
        struct net_http_header headers[2] = {0};
        size_t n = 0;
        if (type != NULL) {
            headers[n++] = (struct net_http_header){"Content-Type", slice_cstr(type)};
        }
        if (has_cluster_id) {
            headers[n++] = (struct net_http_header){"X-Etcd-Cluster-Id",
                                                    slice_cstr(r->transport->cluster_hex)};
        }
        r->req = NULL;
        net_http_respond(req, status, headers, n, body);
    }
    request_free(r);
}

static void respond_text(struct peer_request *r, int status, const char *text)
{
    struct net_http_req *req = r->req;
    struct peer_transport *t = r->transport;
    bool has_cluster_id = r->endpoint->has_cluster_id;
    request_free(r);
    if (req != NULL) {
        peer_respond_text(t, req, status, text, has_cluster_id);
    }
}

void peer_reply_members(struct peer_request *r, struct slice json)
{
    struct buf body = BUF_INIT;
    buf_append_slice(&body, json);
    buf_append_byte(&body, '\n');
    respond(r, 200, "application/json", true, buf_slice(&body));
    buf_deinit(&body);
}

/* Appends a JSON field unless it is 0, like Go's omitempty. */
static void put_field(struct buf *out, const char *name, int64_t v)
{
    if (v != 0) {
        buf_printf(out, ",\"%s\":%lld", name, (long long)v);
    }
}

void peer_reply_hash_kv(struct peer_request *r, const struct peer_hash_kv *h)
{
    struct buf body = BUF_INIT;
    buf_append_cstr(&body, "{\"header\":{");
    if (h->rev != 0) {
        buf_printf(&body, "\"revision\":%lld", (long long)h->rev);
    }
    buf_append_byte(&body, '}');
    put_field(&body, "hash", h->hash);
    put_field(&body, "compact_revision", h->compact_rev);
    if (r->transport != NULL && r->transport->compat->rules->compat_version != COMPAT_3_5) {
        put_field(&body, "hash_revision", h->hash_rev);
    }
    buf_append_byte(&body, '}');
    respond(r, 200, "application/json", true, buf_slice(&body));
    buf_deinit(&body);
}

void peer_reply_lease_renew(struct peer_request *r, int64_t lease_id, int64_t ttl_s)
{
    struct buf body = BUF_INIT;
    wire_append_u64(&body, 2, (uint64_t)lease_id);
    wire_append_u64(&body, 3, (uint64_t)ttl_s);
    respond(r, 200, "application/protobuf", false, buf_slice(&body));
    buf_deinit(&body);
}

void peer_reply_lease_ttl(struct peer_request *r, const struct peer_lease_ttl *l)
{
    struct buf inner = BUF_INIT, body = BUF_INIT;
    wire_append_message(&inner, 1, SLICE_NULL);
    wire_append_u64(&inner, 2, (uint64_t)l->lease_id);
    wire_append_u64(&inner, 3, (uint64_t)l->ttl_s);
    wire_append_u64(&inner, 4, (uint64_t)l->granted_ttl_s);
    buf_append_slice(&inner, l->keys);
    wire_append_message(&body, 1, buf_slice(&inner));
    respond(r, 200, "application/protobuf", false, buf_slice(&body));
    buf_deinit(&inner);
    buf_deinit(&body);
}

void peer_reply_protobuf(struct peer_request *r, struct slice body)
{
    respond(r, 200, "application/protobuf", false, body);
}

void peer_reply_accepted(struct peer_request *r)
{
    respond(r, 200, NULL, false, SLICE_NULL);
}

void peer_reply_downgrade(struct peer_request *r, bool is_enabled)
{
    respond(r, 200, "text/plain", true, is_enabled ? SLICE_LIT("true") : SLICE_LIT("false"));
}

/* ---- errors ---- */

struct error_response {
    enum endpoint_kind endpoint;
    int err;
    int status;
    const char *text;
};

static const struct error_response ERROR_RESPONSES[] = {
    {ENDPOINT_PROMOTE, ERR_RPC_MEMBER_NOT_FOUND, 404, "membership: ID not found"},
    {ENDPOINT_PROMOTE, ERR_RPC_MEMBER_NOT_LEARNER, 412,
     "membership: can only promote a learner member"},
    {ENDPOINT_PROMOTE, ERR_RPC_LEARNER_NOT_READY, 412,
     "etcdserver: can only promote a learner member which is in sync with leader"},
    {ENDPOINT_HASH_KV, ERR_RPC_COMPACTED, 400, "mvcc: required revision has been compacted"},
    {ENDPOINT_HASH_KV, ERR_RPC_FUTURE_REV, 400, "mvcc: required revision is a future revision"},
    {ENDPOINT_HASH_KV, ERR_AGAIN, 400, MEMBER_HASH_NOT_COMPARABLE},
    {ENDPOINT_LEASE_RENEW, ERR_RPC_LEASE_NOT_FOUND, 404, "lease not found"},
    {ENDPOINT_LEASE_RENEW, ERR_TIMED_OUT, 408,
     "waiting for node to catch up its applied index has timed out"},
    {ENDPOINT_LEASE_RENEW, ERR_RPC_NOT_PRIMARY_LESSOR, 400, "not a primary lessor"},
    {ENDPOINT_LEASE_TTL, ERR_RPC_LEASE_NOT_FOUND, 404, "lease not found"},
    {ENDPOINT_LEASE_TTL, ERR_TIMED_OUT, 408,
     "waiting for node to catch up its applied index has timed out"},
    {ENDPOINT_LEASE_TTL, ERR_RPC_NOT_PRIMARY_LESSOR, 500, "not a primary lessor"},
    {ENDPOINT_DATABASE, ERR_RPC_MEMBER_NOT_FOUND, 410,
     "the requester is not a member of its cluster"},
    {ENDPOINT_DATABASE, ERR_RPC_DAMAGED, 503, "its database is also corrupt"},
    {ENDPOINT_DATABASE, ERR_GAP, 503, "its database is older than the requester's WAL"},
    {ENDPOINT_DATABASE, ERR_BUSY, 503, "it is already sending its database, or is stopping"},
    {ENDPOINT_JOIN, ERR_UNSUPPORTED, 404, "this member runs without --join"},
};

static void respond_default_error(struct peer_request *r, int err)
{
    if (r->endpoint->kind == ENDPOINT_PROMOTE) {
        respond(r, 500, "application/json", true,
                SLICE_LIT("{\"message\":\"Internal Server Error\"}"));
    } else if (r->endpoint->kind == ENDPOINT_DOWNGRADE) {
        struct buf text = BUF_INIT;
        buf_printf(&text, "failed linearized read: %s", err_text(err));
        respond_text(r, 500, buf_cstr(&text));
        buf_deinit(&text);
    } else {
        respond_text(r, 400, err_text(err));
    }
}

void peer_request_fail(struct peer_request *r, int err)
{
    for (size_t i = 0; i < ARRAY_LEN(ERROR_RESPONSES); i++) {
        if (ERROR_RESPONSES[i].endpoint == r->endpoint->kind && ERROR_RESPONSES[i].err == err) {
            respond_text(r, ERROR_RESPONSES[i].status, ERROR_RESPONSES[i].text);
            return;
        }
    }
    respond_default_error(r, err);
}

/* ---- parsing ---- */

static void promote(struct peer_transport *t, struct peer_request *r)
{
    struct slice path = net_http_path(r->req);
    struct slice text = slice_skip(path, r->endpoint->path.len);
    uint64_t id = 0;
    if (gocompat_parse_uint(text, 10, 64, &id) == 0) {
        t->endpoints->promote(t->arg, id, net_http_header(r->req, "Authorization"),
                              peer_access_is_verified_member(&t->access, r->req), r);
        return;
    }
    struct buf message = BUF_INIT;
    buf_append_cstr(&message, "member ");
    buf_append_slice(&message, text);
    buf_append_cstr(&message, " not found in cluster");
    respond_text(r, 404, buf_cstr(&message));
    buf_deinit(&message);
}

/* Parses {"revision":N}. A negative revision is a parse error. */
static int revision_parse(struct slice body, uint64_t *out)
{
    struct json_reader j;
    struct buf key = BUF_INIT;
    json_init(&j, body);
    if (json_object_begin(&j)) {
        while (json_object_next(&j, &key)) {
            if (json_key_is(&key, "revision")) {
                json_u64(&j, out);
            } else {
                json_skip(&j);
            }
        }
    }
    buf_deinit(&key);
    return json_end(&j);
}

static void hash_kv(struct peer_transport *t, struct peer_request *r)
{
    uint64_t rev = 0;
    if (revision_parse(buf_slice(&r->body), &rev) != 0 || rev > INT64_MAX) {
        respond_text(r, 400, "error unmarshalling request");
        return;
    }
    t->endpoints->hash_kv(t->arg, (int64_t)rev, r);
}

/* Decodes varint fields 1 (lease ID) and 2 (a flag). */
static int lease_fields(struct slice in, uint64_t *out_id, uint64_t *out_flag)
{
    struct wire_scan s;
    for (wire_scan_init(&s, in); wire_scan_next_strict(&s);) {
        if (s.field == 1) {
            wire_expect_u64(&s, out_id);
        } else if (s.field == 2) {
            wire_expect_u64(&s, out_flag);
        }
    }
    return s.err;
}

static void lease_renew(struct peer_transport *t, struct peer_request *r)
{
    uint64_t id = 0, unused = 0;
    if (lease_fields(buf_slice(&r->body), &id, &unused) != 0) {
        respond_text(r, 400, "error unmarshalling request");
        return;
    }
    t->endpoints->lease_renew(t->arg, (int64_t)id, r);
}

static void lease_ttl(struct peer_transport *t, struct peer_request *r)
{
    struct wire_scan s;
    struct slice inner = SLICE_NULL;
    uint64_t id = 0, keys = 0;
    for (wire_scan_init(&s, buf_slice(&r->body)); wire_scan_next_strict(&s);) {
        if (s.field == 1) {
            wire_expect_bytes(&s, &inner);
        }
    }
    if (s.err != 0 || lease_fields(inner, &id, &keys) != 0) {
        respond_text(r, 400, "error unmarshalling request");
        return;
    }
    t->endpoints->lease_ttl(t->arg, (int64_t)id, keys != 0, r);
}

static void database(struct peer_transport *t, struct peer_request *r)
{
    struct wire_scan s;
    uint64_t fields[4] = {0};
    for (wire_scan_init(&s, buf_slice(&r->body)); wire_scan_next_strict(&s);) {
        if (s.field < ARRAY_LEN(fields)) {
            wire_expect_u64(&s, &fields[s.field]);
        }
    }
    if (s.err != 0) {
        respond_text(r, 400, "error unmarshalling request");
        return;
    }
    const struct peer_resync_request resync = {fields[1], fields[2], fields[3] != 0};
    t->endpoints->database(t->arg, &resync, r);
}

static void dispatch(struct peer_transport *t, struct peer_request *r)
{
    struct buf out = BUF_INIT;
    r->is_dispatched = true;
    switch (r->endpoint->kind) {
    case ENDPOINT_MEMBERS:
        t->endpoints->members(t->arg, &out);
        peer_reply_members(r, buf_slice(&out));
        break;
    case ENDPOINT_VERSION:
        t->endpoints->version(t->arg, &out);
        respond(r, 200, "application/json", false, buf_slice(&out));
        break;
    case ENDPOINT_RESTORE_STATUS:
        t->endpoints->restore_status(t->arg, &out);
        respond(r, MACHINE_STATUS_NOT_EMPTY, "text/plain; charset=utf-8", false, buf_slice(&out));
        break;
    case ENDPOINT_PROMOTE: promote(t, r); break;
    case ENDPOINT_HASH_KV: hash_kv(t, r); break;
    case ENDPOINT_LEASE_RENEW: lease_renew(t, r); break;
    case ENDPOINT_LEASE_TTL: lease_ttl(t, r); break;
    case ENDPOINT_DOWNGRADE: t->endpoints->downgrade_enabled(t->arg, r); break;
    case ENDPOINT_BACKUP:
        if (t->endpoints->backup(t->arg, buf_slice(&r->body), &out)) {
            respond(r, 200, "application/protobuf", false, buf_slice(&out));
        } else {
            respond_text(r, 404, buf_cstr(&out));
        }
        break;
    case ENDPOINT_RECORDS: t->endpoints->records(t->arg, buf_slice(&r->body), r); break;
    case ENDPOINT_DATABASE: database(t, r); break;
    case ENDPOINT_JOIN: t->endpoints->join(t->arg, buf_slice(&r->body), r); break;
    case ENDPOINT_DIGEST: t->endpoints->digest(t->arg, buf_slice(&r->body), r); break;
    }
    buf_deinit(&out);
}

/* ---- requests ---- */

static bool is_served(const struct peer_endpoints *p, enum endpoint_kind kind)
{
    if (p == NULL) {
        return false;
    }
    switch (kind) {
    case ENDPOINT_MEMBERS: return p->members != NULL;
    case ENDPOINT_VERSION: return p->version != NULL;
    case ENDPOINT_PROMOTE: return p->promote != NULL;
    case ENDPOINT_HASH_KV: return p->hash_kv != NULL;
    case ENDPOINT_LEASE_RENEW: return p->lease_renew != NULL;
    case ENDPOINT_LEASE_TTL: return p->lease_ttl != NULL;
    case ENDPOINT_DOWNGRADE: return p->downgrade_enabled != NULL;
    case ENDPOINT_BACKUP: return p->backup != NULL;
    case ENDPOINT_RECORDS: return p->records != NULL;
    case ENDPOINT_DIGEST: return p->digest != NULL;
    case ENDPOINT_DATABASE: return p->database != NULL;
    case ENDPOINT_JOIN: return p->join != NULL;
    case ENDPOINT_RESTORE_STATUS: return p->restore_status != NULL;
    }
    return false;
}

static const struct endpoint *endpoint_find(struct slice path)
{
    for (size_t i = 0; i < ARRAY_LEN(ENDPOINTS); i++) {
        bool is_prefix = ENDPOINTS[i].kind == ENDPOINT_PROMOTE;
        if (is_prefix ? slice_has_prefix(path, ENDPOINTS[i].path)
                      : slice_equal(path, ENDPOINTS[i].path)) {
            return &ENDPOINTS[i];
        }
    }
    return NULL;
}

static bool method_check(struct peer_transport *t, struct net_http_req *req,
                         const struct endpoint *endpoint)
{
    if (slice_equal_cstr(net_http_method(req), endpoint->method)) {
        return true;
    }
    if (endpoint->has_allow) {
        peer_respond_bad_method(req, endpoint->method);
    } else {
        peer_respond_text(t, req, 405, "Method Not Allowed", false);
    }
    return false;
}

void peer_endpoint_request(void *arg, struct net_http_req *req)
{
    struct peer_transport *t = arg;
    const struct endpoint *endpoint = endpoint_find(net_http_path(req));
    bool is_extension = endpoint != NULL && slice_has_prefix(endpoint->path, SLICE_LIT("/cairn/"));
    if (is_extension && !peer_access_check(&t->access, req)) {
        return;
    }
    /* A member that has lost its files stops its transport, but a restore must learn of it. */
    if (endpoint != NULL &&
        (t->is_stopped ? endpoint->kind != ENDPOINT_RESTORE_STATUS : t->is_resyncing)) {
        /* A 404 would mean that a lease does not exist. */
        peer_respond_text(t, req, 503, t->is_stopped ? "it is stopping" : "its database is corrupt",
                          false);
        return;
    }
    if (endpoint == NULL || !is_served(t->endpoints, endpoint->kind)) {
        peer_respond_text(t, req, 404, "404 page not found", false);
        return;
    }
    if (!method_check(t, req, endpoint)) {
        return;
    }
    struct slice cluster = net_http_header(req, "X-Etcd-Cluster-Id");
    bool needs_cluster = (is_extension && endpoint->kind != ENDPOINT_RESTORE_STATUS) ||
                         endpoint->kind == ENDPOINT_DIGEST ||
                         (endpoint->kind == ENDPOINT_HASH_KV && cluster.len > 0);
    if (needs_cluster && !slice_equal_cstr(cluster, t->cluster_hex)) {
        peer_respond_text(t, req, 412, "cluster ID mismatch", false);
        return;
    }
    if (endpoint->kind == ENDPOINT_RECORDS || endpoint->kind == ENDPOINT_DATABASE) {
        peer_access_log_transfer(req);
    }
    struct peer_request *r = mem_zalloc(sizeof(*r));
    r->transport = t;
    r->req = req;
    r->endpoint = endpoint;
    list_push_back(&t->endpoint_requests, &r->node);
    net_http_set_user(req, r);
}

void peer_endpoint_body(void *arg, struct net_http_req *req, struct slice bytes)
{
    struct peer_request *r = net_http_user(req);
    (void)arg;
    if (r->body.len + bytes.len > LIMIT_PEER_SMALL_BODY_BYTES) {
        respond_text(r, 413, "request body too large");
        return;
    }
    buf_append_slice(&r->body, bytes);
}

void peer_endpoint_end(void *arg, struct net_http_req *req)
{
    dispatch(arg, net_http_user(req));
}

void peer_endpoint_gone(void *arg, struct net_http_req *req)
{
    struct peer_request *r = net_http_user(req);
    (void)arg;
    r->req = NULL;
    if (!r->is_dispatched) {
        request_free(r);
    }
}

void peer_endpoints_stop(struct peer_transport *t)
{
    while (!list_is_empty(&t->endpoint_requests)) {
        struct peer_request *r =
            LIST_ENTRY(list_first(&t->endpoint_requests), struct peer_request, node);
        struct net_http_req *req = r->req;
        list_remove(&r->node);
        r->transport = NULL;
        r->req = NULL;
        if (!r->is_dispatched) {
            request_free(r);
        }
        if (req != NULL) {
            net_http_abort(req);
        }
    }
}
