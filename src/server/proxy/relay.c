/* SPDX-License-Identifier: Apache-2.0 */
#include "proxy/relay.h"

#include "base/limits.h"
#include "grpc/client.h"
#include "http/client_quota.h"
#include "proxy/namespace.h"

struct relay_method {
    struct grpc_method grpc;
    const char *path;
    bool is_read;
    const struct namespace_rule *request;
    const struct namespace_rule *response;
};

struct relay {
    struct list_node node;
    struct relays *all;
    const struct relay_method *method;
    struct grpc_call *call;            /* the client's call; NULL once it has ended */
    struct client_call *upstream_call; /* NULL until it is started */
    struct grpc_metadata metadata[RELAY_METADATA_MAX];
    size_t metadata_count;
    size_t arriving_bytes; /* size of the incomplete response, charged to the client */
    bool is_admitted;      /* that response began while the client was within its share */
    bool is_client_paused;
    bool is_upstream_paused;
};

static struct relay **slot_of(struct grpc_call *call)
{
    return grpc_call_user(call);
}

static bool is_unary(const struct relay *r)
{
    return grpc_call_method(r->call)->kind == GRPC_KIND_UNARY;
}

static void relay_free(struct relay *r)
{
    list_remove(&r->node);
    mem_free(r);
}

/* ---- client quotas ---- */

static void fail_over_quota(struct grpc_call *call)
{
    grpc_call_fail_code(call, GRPC_RESOURCE_EXHAUSTED, err_text(ERR_RPC_TOO_MANY_REQUESTS));
}

bool relay_quota_acquire(struct grpc_call *call, struct env *env)
{
    struct client_quota *quota = grpc_call_quota(call);
    enum client_quota_status status = client_quota_acquire(quota, CLIENT_QUOTA_FORWARDED_CALLS, 1);
    if (status != CLIENT_QUOTA_OK) {
        client_quota_log_rejection(quota, CLIENT_QUOTA_FORWARDED_CALLS, status, env_mono_ms(env));
        relay_quota_release(call);
        fail_over_quota(call);
    }
    return status == CLIENT_QUOTA_OK;
}

void relay_quota_release(struct grpc_call *call)
{
    client_quota_release(grpc_call_quota(call), CLIENT_QUOTA_FORWARDED_CALLS, 1);
}

static bool is_write(const struct relay *r)
{
    return is_unary(r) && !r->method->is_read;
}

static enum client_quota_status unread_status(const struct relay *r)
{
    return client_quota_check(grpc_call_quota(r->call), CLIENT_QUOTA_UNSENT_BYTES);
}

/* Returns whether the client has too many unread responses for this call. A write is affected only
 * when the whole proxy is at its limit, because its response cannot be requested again. */
static bool has_too_much_unread(const struct relay *r)
{
    return unread_status(r) != CLIENT_QUOTA_OK &&
           (!is_write(r) ||
            client_quota_is_exhausted(grpc_call_quota(r->call), CLIENT_QUOTA_UNSENT_BYTES));
}

static void log_too_much_unread(const struct relay *r)
{
    client_quota_log_rejection(grpc_call_quota(r->call), CLIENT_QUOTA_UNSENT_BYTES,
                               unread_status(r), env_mono_ms(r->all->cluster->env));
}

/* Unlike grpc_call_has_response_backlog, this includes the responses that are still arriving. */
static bool has_backlog(const struct relay *r)
{
    return grpc_call_quota(r->call)->used[CLIENT_QUOTA_UNSENT_BYTES] >= LIMIT_UNSENT_BACKPRESSURE;
}

/* Returns whether a response is sent even to a client that is over its share, as on a member. */
static bool is_small_response(const struct relay *r, size_t bytes)
{
    size_t max = has_backlog(r) ? GRPC_RESPONSE_TINY : GRPC_RESPONSE_SMALL;
    return grpc_call_queued(r->call) + bytes <= max;
}

static void release_arriving(struct relay *r)
{
    client_quota_release(grpc_call_quota(r->call), CLIENT_QUOTA_UNSENT_BYTES, r->arriving_bytes);
    r->arriving_bytes = 0;
    r->is_admitted = false;
}

/* A paused upstream call buffers up to one window, which counts as unread responses. */
static void set_upstream_paused(struct relay *r, bool is_paused)
{
    struct client_quota *quota = grpc_call_quota(r->call);
    if (is_paused && !r->is_upstream_paused) {
        (void)client_quota_acquire(quota, CLIENT_QUOTA_UNSENT_BYTES, GRPC_CLIENT_STREAM_WINDOW);
    } else if (!is_paused && r->is_upstream_paused) {
        client_quota_release(quota, CLIENT_QUOTA_UNSENT_BYTES, GRPC_CLIENT_STREAM_WINDOW);
    }
    r->is_upstream_paused = is_paused;
}

/* Detaches the client's call, which is finished or canceled. */
static void detach_call(struct relay *r)
{
    release_arriving(r);
    set_upstream_paused(r, false);
    relay_quota_release(r->call);
    *slot_of(r->call) = NULL;
    r->call = NULL;
}

/* ---- from the member ---- */

/* Fails the call instead of queuing its response. A write has been applied by now, so its error
 * must not be one that clients retry. */
static void discard_response(struct relay *r)
{
    struct grpc_call *call = r->call;
    bool was_write = is_write(r);
    log_too_much_unread(r);
    detach_call(r);
    if (was_write) {
        grpc_call_fail_code(call, GRPC_INTERNAL,
                            "grpc-proxy: the request succeeded, but its response was discarded "
                            "because the client has too many unread responses; do not repeat it");
    } else {
        fail_over_quota(call);
    }
    client_call_cancel(r->upstream_call); /* on_status frees r */
}

/* Charges a response when it begins. The member interleaves its responses, so all those of a burst
 * of requests can be incomplete at once. */
static void on_partial_response(void *arg, size_t bytes)
{
    struct relay *r = arg;
    if (r->call == NULL || r->arriving_bytes > 0) {
        return;
    }
    r->is_admitted = !has_too_much_unread(r);
    if (!r->is_admitted && !is_small_response(r, bytes)) {
        discard_response(r);
        return;
    }
    r->arriving_bytes = bytes;
    (void)client_quota_acquire(grpc_call_quota(r->call), CLIENT_QUOTA_UNSENT_BYTES, bytes);
}

static void on_response(void *arg, struct slice msg)
{
    struct relay *r = arg;
    struct buf stripped = BUF_INIT;
    if (r->call == NULL) {
        return;
    }
    bool is_admitted = r->is_admitted;
    release_arriving(r);
    bool is_over_quota = !is_admitted && has_too_much_unread(r);
    if (is_over_quota && !is_small_response(r, msg.len)) {
        discard_response(r);
        return;
    }
    if (r->method->response != NULL && r->all->cluster->prefix.len > 0) {
        if (namespace_strip_prefix(r->all->cluster->prefix, r->method->response, msg, &stripped) !=
            0) {
            buf_deinit(&stripped);
            return; /* malformed response; the status follows */
        }
        msg = buf_slice(&stripped);
    }
    if (is_unary(r)) {
        struct grpc_call *call = r->call;
        detach_call(r); /* the member's status no longer matters */
        grpc_call_finish_unary(call, msg);
    } else {
        grpc_call_send(r->call, msg);
        /* Over the quota there is no room to pause: the stream either keeps up or fails. */
        if (!is_over_quota && !grpc_call_can_send(r->call)) {
            set_upstream_paused(r, true);
            client_call_pause(r->upstream_call);
        }
    }
    buf_deinit(&stripped);
}

static void on_status(void *arg, const struct client_status *status)
{
    struct relay *r = arg;
    struct grpc_call *call = r->call;
    if (call != NULL) {
        bool is_empty = is_unary(r) && status->code == GRPC_OK;
        detach_call(r);
        if (is_empty) {
            grpc_call_fail_code(call, GRPC_INTERNAL, "the member sent no response");
        } else if (status->code == GRPC_OK) {
            grpc_call_finish(call);
        } else {
            char *text = mem_strndup(status->text.data, status->text.len);
            grpc_call_fail_code(call, status->code, text);
            mem_free(text);
        }
    }
    relay_free(r);
}

static void on_upstream_writable(void *arg)
{
    struct relay *r = arg;
    if (r->is_client_paused && r->call != NULL) {
        r->is_client_paused = false;
        grpc_call_unpause(r->call);
    }
}

/* ---- from the client ---- */

/* Returns true for headers that the upstream call sets itself. */
static bool is_hop_header(struct slice name)
{
    static const char *const own[] = {"content-type", "user-agent", "te"};
    for (size_t i = 0; i < ARRAY_LEN(own); i++) {
        if (slice_equal_cstr(name, own[i])) {
            return true;
        }
    }
    return slice_has_prefix(name, SLICE_LIT("grpc-"));
}

static int copy_metadata(struct relay *r)
{
    struct grpc_metadata m;
    for (size_t at = 0; grpc_call_metadata_each(r->call, &at, &m.name, &m.value);) {
        if (is_hop_header(m.name)) {
            continue;
        }
        if (r->metadata_count == RELAY_METADATA_MAX) {
            return ERR_LIMIT;
        }
        r->metadata[r->metadata_count++] = m;
    }
    return 0;
}

static uint64_t time_left_ms(const struct relay *r)
{
    uint64_t at = grpc_call_deadline_ms(r->call);
    uint64_t now = env_mono_ms(r->all->cluster->env);
    if (at == 0) {
        return 0;
    }
    return at > now ? at - now : 1;
}

static int start_upstream(struct relay *r, struct slice body)
{
    enum grpc_kind kind = grpc_call_method(r->call)->kind;
    struct client_call_options o = {
        .method = r->method->path,
        .body = body,
        .is_read = r->method->is_read,
        .is_stream = kind != GRPC_KIND_UNARY,
        .is_client_stream = kind == GRPC_KIND_BIDI,
        .timeout_ms = time_left_ms(r),
        .metadata = r->metadata,
        .metadata_count = r->metadata_count,
        .on_message = on_response,
        .on_partial = on_partial_response,
        .on_writable = kind == GRPC_KIND_BIDI ? on_upstream_writable : NULL,
        .on_done = on_status,
        .arg = r,
    };
    r->upstream_call = client_call_start(r->all->cluster->client, &o);
    if (r->upstream_call != NULL && o.is_client_stream) {
        r->is_client_paused = true; /* until the upstream call is writable */
        grpc_call_pause(r->call);
    }
    return r->upstream_call == NULL ? ERR_NOMEM : 0;
}

static void send_upstream(struct relay *r, struct slice msg)
{
    /* The send fails if the upstream call has just ended; its status follows. */
    if (client_call_send(r->upstream_call, msg) &&
        client_call_queued(r->upstream_call) > RELAY_QUEUE_BYTES) {
        r->is_client_paused = true;
        grpc_call_pause(r->call);
    }
}

void relay_fail_malformed(struct grpc_call *call)
{
    grpc_call_fail_code(
        call, GRPC_INTERNAL,
        "grpc: error unmarshalling request: proto: cannot parse invalid wire-format data");
}

static void reject(struct relay *r, int err)
{
    struct grpc_call *call = r->call;
    struct client_call *upstream_call = r->upstream_call;
    detach_call(r);
    if (err == ERR_LIMIT || err == ERR_NOMEM || err == ERR_RPC_TOO_MANY_REQUESTS) {
        grpc_call_fail_code(call, GRPC_RESOURCE_EXHAUSTED, err_text(err));
    } else {
        relay_fail_malformed(call);
    }
    if (upstream_call != NULL) {
        client_call_cancel(upstream_call); /* on_status frees r */
    } else {
        relay_free(r);
    }
}

static struct relay *relay_create(struct grpc_call *call)
{
    struct relay *r = mem_zalloc(sizeof(*r));
    struct grpc_method *m = (struct grpc_method *)(uintptr_t)grpc_call_method(call);
    r->all = grpc_call_service(call);
    r->call = call;
    r->method = container_of(m, struct relay_method, grpc);
    *slot_of(call) = r;
    list_push_back(&r->all->list, &r->node);
    return r;
}

/* Rejects a write while that is still safe, if its response might have to be discarded. */
static int check_unread(const struct relay *r)
{
    if (is_write(r) && has_too_much_unread(r) && has_backlog(r)) {
        log_too_much_unread(r);
        return ERR_RPC_TOO_MANY_REQUESTS;
    }
    return 0;
}

static void on_request(struct grpc_call *call, struct slice msg)
{
    struct relay *r = *slot_of(call);
    struct buf prefixed = BUF_INIT;
    int err = 0;
    if (r == NULL) {
        struct relays *all = grpc_call_service(call);
        if (!relay_quota_acquire(call, all->cluster->env)) {
            return;
        }
        r = relay_create(call);
        err = check_unread(r);
        if (err != 0) {
            goto out;
        }
        err = copy_metadata(r);
    }
    if (err == 0 && r->method->request != NULL && r->all->cluster->prefix.len > 0) {
        err = namespace_add_prefix(r->all->cluster->prefix, r->method->request, msg, &prefixed);
        msg = buf_slice(&prefixed);
    }
    if (err == 0 && r->upstream_call != NULL) {
        send_upstream(r, msg);
    } else if (err == 0) {
        err = start_upstream(r, msg);
    }
out:
    if (err != 0) {
        reject(r, err);
    }
    buf_deinit(&prefixed);
}

static void on_half_close(struct grpc_call *call)
{
    struct relay *r = *slot_of(call);
    if (grpc_call_method(call)->kind != GRPC_KIND_BIDI) {
        return; /* the single request was sent with end-of-stream */
    }
    if (r == NULL) {
        grpc_call_finish(call); /* the client sent no request */
    } else {
        client_call_half_close(r->upstream_call);
    }
}

static void on_writable(struct grpc_call *call)
{
    struct relay *r = *slot_of(call);
    if (r != NULL && r->is_upstream_paused) {
        set_upstream_paused(r, false);
        client_call_resume(r->upstream_call);
    }
}

static void on_cancel(struct grpc_call *call, int err)
{
    struct relay *r = *slot_of(call);
    (void)err;
    if (r != NULL) {
        detach_call(r);
        client_call_cancel(r->upstream_call); /* on_status frees r */
    }
}

static const struct relay_method methods[] = {
#define METHOD(service_name, method_name, method_kind, read, request_keys, answer_keys)            \
    {.grpc = {.service = service_name,                                                             \
              .name = method_name,                                                                 \
              .kind = GRPC_KIND_##method_kind,                                                     \
              .on_message = on_request,                                                            \
              .on_half_close = on_half_close,                                                      \
              .on_cancel = on_cancel,                                                              \
              .on_writable = on_writable},                                                         \
     .path = "/" service_name "/" method_name,                                                     \
     .is_read = read,                                                                              \
     .request = request_keys,                                                                      \
     .response = answer_keys},
#include "proxy/methods.def"
#undef METHOD
};

void relays_init(struct relays *r, struct proxy_cluster *cluster, struct grpc_server *server)
{
    r->cluster = cluster;
    list_init(&r->list);
    for (size_t i = 0; i < ARRAY_LEN(methods); i++) {
        grpc_server_add(server, &methods[i].grpc, 1, r);
    }
}

void relays_deinit(struct relays *r)
{
    LIST_FOREACH (&r->list, n) { /* already answered; do not wait for the member's status */
        struct relay *one = LIST_ENTRY(n, struct relay, node);
        ensure(one->call == NULL);
        client_call_cancel(one->upstream_call);
    }
}
