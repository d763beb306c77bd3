/* SPDX-License-Identifier: Apache-2.0 */
#include "proxy/members.h"

#include "base/json.h"
#include "base/log.h"
#include "wire/kv.h"

/* ---- registration ---- */

static void retry_later(struct proxy_members *m)
{
    struct env_exec *exec = m->cluster->env->exec;
    exec->ops->timer_start(exec, &m->retry, MEMBERS_RETRY_MS);
}

static void on_lost(void *arg)
{
    struct proxy_members *m = arg;
    log_warn("the registration lease of this proxy expired; registering again",
             LOG_STR("address", m->advertise));
    retry_later(m);
}

/* Starts a registration call, or schedules a retry if that fails. */
static void start_call(struct proxy_members *m, const char *method, struct slice body,
                       void (*on_message)(void *arg, struct slice msg),
                       void (*on_done)(void *arg, const struct client_status *status))
{
    struct client_call_options o = {.method = method,
                                    .body = body,
                                    .timeout_ms = MEMBERS_TIMEOUT_MS,
                                    .on_message = on_message,
                                    .on_done = on_done,
                                    .arg = m};
    if (client_call_start(m->client, &o) == NULL) {
        retry_later(m);
    }
}

static bool check_status(struct proxy_members *m, const struct client_status *status)
{
    if (status->code != GRPC_OK) {
        log_warn("failed to register this proxy; retrying", LOG_STR("address", m->advertise),
                 LOG_SLICE("error", status->text));
        retry_later(m);
    }
    return status->code == GRPC_OK;
}

static void ignore(void *arg, struct slice msg)
{
    (void)arg;
    (void)msg;
}

static void on_put(void *arg, const struct client_status *status)
{
    struct proxy_members *m = arg;
    if (!check_status(m, status)) {
        return;
    }
    log_info("registered new grpc-proxy endpoint", LOG_STR("address", m->advertise));
    m->session = client_session_open(
        &(struct client_session_options){.client = m->client,
                                         .env = m->cluster->env,
                                         .lease = m->lease,
                                         .first_timeout_ms = (uint64_t)m->ttl_s * 1000,
                                         .on_lost = on_lost,
                                         .arg = m});
}

/* Encodes the value that etcd's endpoint manager writes. Its Metadata is JSON inside a string. */
static void record_encode(const struct proxy_members *m, struct buf *out)
{
    struct buf inner = BUF_INIT;
    buf_append_cstr(&inner, "{\"name\":");
    json_put_go_string(&inner, slice_cstr(m->host));
    buf_append_byte(&inner, '}');
    buf_append_cstr(out, "{\"Op\":0,\"Addr\":");
    json_put_go_string(out, slice_cstr(m->advertise));
    buf_append_cstr(out, ",\"Metadata\":");
    json_put_go_string(out, buf_slice(&inner));
    buf_append_byte(out, '}');
    buf_deinit(&inner);
}

/* Appends the namespace and "PREFIX/". */
static void key_prefix(const struct proxy_members *m, struct buf *out)
{
    buf_append_slice(out, m->cluster->prefix);
    buf_printf(out, "%s/", m->prefix);
}

static void on_granted(void *arg, const struct client_status *status)
{
    struct proxy_members *m = arg;
    struct buf key = BUF_INIT, value = BUF_INIT, body = BUF_INIT;
    if (!check_status(m, status)) {
        return;
    }
    key_prefix(m, &key);
    buf_append_cstr(&key, m->advertise);
    record_encode(m, &value);
    struct wire_put_req put = {
        .key = buf_slice(&key), .value = buf_slice(&value), .lease = m->lease};
    wire_put_req_encode(&body, &put);
    start_call(m, "/etcdserverpb.KV/Put", buf_slice(&body), ignore, on_put);
    buf_deinit(&key);
    buf_deinit(&value);
    buf_deinit(&body);
}

static void on_lease(void *arg, struct slice msg)
{
    struct proxy_members *m = arg;
    struct wire_scan s;
    for (wire_scan_init(&s, msg); wire_scan_next(&s);) {
        if (s.field == 2 && s.type == WIRE_VARINT) {
            m->lease = (int64_t)s.number;
        }
    }
}

static void client_drop(struct proxy_members *m)
{
    client_session_close(m->session);
    m->session = NULL;
    if (m->client != NULL) {
        client_destroy(m->client);
        m->client = NULL;
    }
}

static void on_retry(struct env_timer *t)
{
    struct proxy_members *m = container_of(t, struct proxy_members, retry);
    struct buf body = BUF_INIT;
    client_drop(m);
    if (cluster_dial(m->cluster, &m->client) != 0) {
        m->client = NULL;
        retry_later(m);
        return;
    }
    wire_append_u64(&body, 1, (uint64_t)m->ttl_s);
    start_call(m, "/etcdserverpb.Lease/LeaseGrant", buf_slice(&body), on_lease, on_granted);
    buf_deinit(&body);
}

/* ---- MemberList ---- */

static void member_encode(struct buf *out, struct slice name, struct slice address)
{
    size_t start = out->len;
    wire_append_bytes(out, 2, name);
    wire_append_message(out, 4, address);
    wire_close_message(out, start, 2);
}

/* Extracts the name from the JSON in Metadata. */
static void parse_name(struct slice metadata, struct buf *out)
{
    struct json_reader r;
    struct buf key = BUF_INIT;
    json_init(&r, metadata);
    if (json_object_begin(&r)) {
        while (json_object_next(&r, &key)) {
            (void)(json_key_is(&key, "name") ? json_string(&r, out) : json_skip(&r));
        }
    }
    buf_deinit(&key);
}

/* Appends the Member for one registration. Skips invalid values. */
static void append_member(struct slice value, struct buf *out)
{
    struct json_reader r;
    struct buf key = BUF_INIT, address = BUF_INIT, metadata = BUF_INIT, name = BUF_INIT;
    json_init(&r, value);
    if (json_object_begin(&r)) {
        while (json_object_next(&r, &key)) {
            if (json_key_is(&key, "Addr")) {
                (void)json_string(&r, &address);
            } else if (json_key_is(&key, "Metadata")) {
                (void)json_string(&r, &metadata);
            } else {
                (void)json_skip(&r);
            }
        }
    }
    if (json_end(&r) == 0 && address.len > 0) {
        parse_name(buf_slice(&metadata), &name);
        member_encode(out, buf_slice(&name), buf_slice(&address));
    }
    buf_deinit(&key);
    buf_deinit(&address);
    buf_deinit(&metadata);
    buf_deinit(&name);
}

/* A MemberList call in flight. */
struct listing {
    struct grpc_call *call; /* NULL if the client canceled */
    struct client_call *upstream_call;
    struct buf response;
};

static struct listing **slot_of(struct grpc_call *call)
{
    return grpc_call_user(call);
}

static void on_records(void *arg, struct slice msg)
{
    struct listing *l = arg;
    struct wire_scan s;
    for (wire_scan_init(&s, msg); wire_scan_next(&s);) {
        struct wire_kv kv;
        if (s.field == 2 && s.type == WIRE_LEN && wire_kv_decode(s.bytes, &kv) == 0) {
            append_member(kv.value, &l->response);
        }
    }
}

static void on_listed(void *arg, const struct client_status *status)
{
    struct listing *l = arg;
    if (l->call != NULL) {
        *slot_of(l->call) = NULL;
        if (status->code == GRPC_OK) {
            grpc_call_finish_unary(l->call, buf_slice(&l->response));
        } else {
            char *text = mem_strndup(status->text.data, status->text.len);
            grpc_call_fail_code(l->call, status->code, text);
            mem_free(text);
        }
    }
    buf_deinit(&l->response);
    mem_free(l);
}

static void list_registered(struct proxy_members *m, struct grpc_call *call)
{
    struct buf key = BUF_INIT, body = BUF_INIT;
    struct listing *l = mem_zalloc(sizeof(*l));
    l->call = call;
    *slot_of(call) = l;
    key_prefix(m, &key);
    uint8_t *end = mem_alloc(key.len);
    struct wire_range_req range = {.key = buf_slice(&key),
                                   .range_end = wire_prefix_end(buf_slice(&key), end)};
    wire_range_req_encode(&body, &range);
    l->upstream_call = client_call_start(
        m->cluster->client, &(struct client_call_options){.method = "/etcdserverpb.KV/Range",
                                                          .body = buf_slice(&body),
                                                          .is_read = true,
                                                          .timeout_ms = MEMBERS_TIMEOUT_MS,
                                                          .on_message = on_records,
                                                          .on_done = on_listed,
                                                          .arg = l});
    ensure(l->upstream_call != NULL); /* fails only if a small allocation does */
    mem_free(end);
    buf_deinit(&key);
    buf_deinit(&body);
}

static void on_list(struct grpc_call *call, struct slice msg)
{
    struct proxy_members *m = grpc_call_service(call);
    struct buf response = BUF_INIT;
    (void)msg;
    if (m->prefix[0] != 0) {
        list_registered(m, call);
        return;
    }
    member_encode(&response, slice_cstr(m->host), slice_cstr(m->advertise));
    grpc_call_finish_unary(call, buf_slice(&response));
    buf_deinit(&response);
}

static void on_list_cancel(struct grpc_call *call, int err)
{
    struct listing *l = *slot_of(call);
    (void)err;
    if (l != NULL) {
        l->call = NULL;
        client_call_cancel(l->upstream_call);
    }
}

static const struct grpc_method list_method = {.service = "etcdserverpb.Cluster",
                                               .name = "MemberList",
                                               .kind = GRPC_KIND_UNARY,
                                               .on_message = on_list,
                                               .on_cancel = on_list_cancel};

/* ---- lifecycle ---- */

void members_start(struct proxy_members *m, struct grpc_server *server)
{
    grpc_server_add(server, &list_method, 1, m);
    m->retry.fire = on_retry;
    if (m->prefix[0] != 0) {
        on_retry(&m->retry);
    }
}

void members_stop(struct proxy_members *m)
{
    m->cluster->env->exec->ops->timer_stop(m->cluster->env->exec, &m->retry);
    client_drop(m);
}
