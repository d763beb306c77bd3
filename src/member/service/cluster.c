/* SPDX-License-Identifier: Apache-2.0
 *
 * etcdserverpb.Cluster (client-api 2.4).
 *
 * Response headers carry no revision. The core performs the safety checks of a reconfiguration
 * (peer-protocol 6.6).
 */
#include "base/url.h"
#include "grpc/local.h"
#include "service/internal.h"

enum { ADD_MEMBER = 2, ADD_MEMBERS = 3, LIST_MEMBERS = 2 };

static struct service *service_of(struct grpc_call *call)
{
    return grpc_call_service(call);
}

/* ---- responses ---- */

static void append_member(struct buf *out, uint32_t field, const struct member *m)
{
    struct buf row = BUF_INIT;
    wire_append_u64(&row, 1, m->id);
    wire_append_bytes(&row, 2, slice_cstr(m->name));
    for (size_t i = 0; i < m->peer_urls.count; i++) {
        wire_append_bytes(&row, 3, slice_cstr(m->peer_urls.items[i]));
    }
    for (size_t i = 0; i < m->client_urls.count; i++) {
        wire_append_bytes(&row, 4, slice_cstr(m->client_urls.items[i]));
    }
    wire_append_u64(&row, 5, m->is_learner);
    wire_append_message(out, field, buf_slice(&row));
    buf_deinit(&row);
}

void service_append_members(struct buf *out, uint32_t field, const struct membership *ms)
{
    for (size_t i = 0; i < ms->count; i++) {
        append_member(out, field, &ms->members[i]);
    }
}

static void list_reply(struct service_call *sc)
{
    if (sc->req.err == 0) {
        service_append_members(&sc->response, LIST_MEMBERS, core_members(sc->service->core));
        sc->req.header_rev = 0;
    }
    service_respond(sc);
}

static void add_reply(struct service_call *sc)
{
    if (sc->req.err == 0) {
        struct member m = {.id = sc->change.member_id,
                           .name = (char *)(uintptr_t) "",
                           .peer_urls = sc->urls, /* borrowed */
                           .is_learner = sc->change.op == CORE_MEMBER_ADD_LEARNER};
        append_member(&sc->response, ADD_MEMBER, &m);
        service_append_members(&sc->response, ADD_MEMBERS, core_members(sc->service->core));
        sc->req.header_rev = 0;
    }
    service_respond(sc);
}

/* ---- requests ---- */

struct member_change {
    uint64_t id;
    struct strv urls;
    bool is_learner;
};

/* URLs are stored as C strings. One that contains a NUL becomes empty, so that validation rejects
 * it. */
static struct slice empty_if_nul(struct slice url)
{
    return url.len > 0 && memchr(url.data, 0, url.len) != NULL ? SLICE_LIT("") : url;
}

/* `id`, `urls` and `learner` are field numbers. MemberAdd has {1: urls, 2: learner}, and
 * MemberUpdate has {1: id, 2: urls}. */
static int change_decode(struct slice msg, uint32_t id, uint32_t urls, uint32_t learner,
                         struct member_change *out)
{
    struct wire_scan s;
    struct member_change c = {.id = 0};
    for (wire_scan_init(&s, msg); wire_scan_next(&s);) {
        if (s.type == WIRE_VARINT && s.field == id) {
            c.id = s.number;
        } else if (s.type == WIRE_VARINT && s.field == learner) {
            c.is_learner = s.number != 0;
        } else if (s.type == WIRE_LEN && s.field == urls && c.urls.count <= MEMBER_URLS_MAX) {
            strv_add(&c.urls, empty_if_nul(s.bytes));
        }
    }
    if (s.err != 0) {
        strv_deinit(&c.urls);
        return s.err;
    }
    *out = c;
    return 0;
}

/* Validates and normalizes the URLs, keeping their order. Returns 0 or ERR_RPC_MEMBER_BAD_URLS. */
static int check_urls(const struct strv *in, struct strv *out)
{
    if (in->count == 0 || in->count > MEMBER_URLS_MAX) {
        return ERR_RPC_MEMBER_BAD_URLS;
    }
    int err = 0;
    size_t bytes = 0;
    for (size_t i = 0; err == 0 && i < in->count; i++) {
        struct buf url = BUF_INIT;
        bytes += strlen(in->items[i]);
        err = bytes > MEMBER_URLS_BYTES_MAX ? ERR_LIMIT
                                            : url_check(slice_cstr(in->items[i]), &url, NULL);
        if (err == 0) {
            strv_add(out, buf_slice(&url));
        }
        buf_deinit(&url);
    }
    if (err != 0) {
        strv_deinit(out);
    }
    return err == 0 ? 0 : ERR_RPC_MEMBER_BAD_URLS;
}

static void change_start(struct grpc_call *call, enum core_member_op op, uint64_t id,
                         struct strv *urls)
{
    struct service *s = service_of(call);
    bool is_add = op == CORE_MEMBER_ADD || op == CORE_MEMBER_ADD_LEARNER;
    if (!service_authorize(call, SERVICE_ROOT)) {
        strv_deinit(urls);
        return;
    }
    struct service_call *sc =
        service_call_begin(s, call, CORE_CONF_CHANGE, is_add ? add_reply : list_reply);
    struct env_clock *clock = driver_env(s->driver)->clock;
    sc->urls = *urls;
    *urls = (struct strv){NULL, 0};
    sc->change.op = op;
    sc->change.member_id = id;
    sc->change.peer_urls = &sc->urls;
    sc->change.unix_s = clock->ops->wall_ns(clock) / 1000000000;
    service_call_submit(sc);
}

/* Decodes and validates a request. Returns false after failing the call. Otherwise the caller owns
 * c->urls. */
static bool change_parse(struct grpc_call *call, struct slice msg, uint32_t id, uint32_t urls,
                         uint32_t learner, struct member_change *c)
{
    struct strv given, checked = {NULL, 0};
    int err = change_decode(msg, id, urls, learner, c);
    if (err != 0) {
        service_reject_malformed(call, err);
        return false;
    }
    given = c->urls;
    err = check_urls(&given, &checked);
    strv_deinit(&given);
    if (err != 0) {
        service_reject(call, err);
        return false;
    }
    c->urls = checked;
    return true;
}

static void add_on_message(struct grpc_call *call, struct slice msg)
{
    struct member_change c;
    if (change_parse(call, msg, UINT32_MAX, 1, 2, &c)) {
        strv_sort(&c.urls); /* etcd sorts the URLs of a new member */
        change_start(call, c.is_learner ? CORE_MEMBER_ADD_LEARNER : CORE_MEMBER_ADD, 0, &c.urls);
    }
}

/* etcd commits invalid URLs here, which crashes every other member (client-api 8.1). */
static void update_on_message(struct grpc_call *call, struct slice msg)
{
    struct member_change c;
    if (change_parse(call, msg, 1, 2, UINT32_MAX, &c)) {
        change_start(call, CORE_MEMBER_UPDATE, c.id, &c.urls);
    }
}

static void remove_on_message(struct grpc_call *call, struct slice msg)
{
    struct strv none = {NULL, 0};
    uint64_t id;
    int err = service_varint_field(msg, 1, &id);
    if (err != 0) {
        service_reject_malformed(call, err);
    } else {
        change_start(call, CORE_MEMBER_REMOVE, id, &none);
    }
}

static void list_on_message(struct grpc_call *call, struct slice msg)
{
    uint64_t is_linearizable;
    int err = service_varint_field(msg, 1, &is_linearizable);
    if (err != 0) {
        service_reject_malformed(call, err);
        return;
    }
    /* The core of a fenced member serves no reads, but `doctor` needs the member list. */
    bool is_direct = service_of(call)->fence_err != 0 && is_linearizable == 0;
    /* Patroni 4.0 lists the members through the JSON gateway before it logs in, and also with an
     * expired token. etcd allowed both before 3.5.29 and 3.6.10. */
    bool needs_user = !grpc_local_is_verified(call);
    if (is_direct && needs_user && !service_authorize(call, SERVICE_ANY_USER)) {
        return;
    }
    struct service_call *sc = service_call_begin(service_of(call), call, CORE_BARRIER, list_reply);
    if (is_direct) {
        list_reply(sc);
        return;
    }
    sc->read.is_serializable = is_linearizable == 0;
    if (needs_user) {
        service_call_read(sc);
    } else {
        service_call_submit(sc);
    }
}

/* ---- MemberPromote ---- */

/* Stored in the call's user data. */
struct promote_call {
    struct promotion *promotion;
};

static void on_promoted(void *user, int err, const struct membership *members)
{
    struct grpc_call *call = user;
    struct service *s = service_of(call);
    if (err != 0) {
        service_reject(call, err);
        return;
    }
    struct wire_header h = service_header(s, 0);
    struct buf *out = service_scratch(s);
    wire_append_header(out, &h);
    service_append_members(out, LIST_MEMBERS, members);
    grpc_call_finish_unary(call, buf_slice(out));
}

static void promote_on_message(struct grpc_call *call, struct slice msg)
{
    struct promote_call *pc = grpc_call_user(call);
    uint64_t id;
    int err = service_varint_field(msg, 1, &id);
    if (err != 0) {
        service_reject_malformed(call, err);
        return;
    }
    if (!service_authorize(call, SERVICE_ROOT)) {
        return;
    }
    struct auth_credentials caller;
    service_caller_of(call, &caller);
    pc->promotion = promotion_start(service_of(call), id, caller.token, on_promoted, call);
}

static void promote_on_cancel(struct grpc_call *call, int err)
{
    (void)err;
    struct promote_call *pc = grpc_call_user(call);
    if (pc->promotion != NULL) {
        promotion_cancel(pc->promotion);
    }
}

#define UNARY(name, message, cancel) SERVICE_UNARY("etcdserverpb.Cluster", name, message, cancel)

static const struct grpc_method cluster_methods[] = {
    UNARY("MemberAdd", add_on_message, service_on_cancel),
    UNARY("MemberRemove", remove_on_message, service_on_cancel),
    UNARY("MemberUpdate", update_on_message, service_on_cancel),
    UNARY("MemberList", list_on_message, service_on_cancel),
    UNARY("MemberPromote", promote_on_message, promote_on_cancel),
};

void cluster_register(struct service *s, struct grpc_server *server)
{
    grpc_server_add(server, cluster_methods, ARRAY_LEN(cluster_methods), s);
}
