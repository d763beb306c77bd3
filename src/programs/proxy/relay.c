/* SPDX-License-Identifier: Apache-2.0 */
#include "proxy/relay.h"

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

/* Detaches the client's call, which is finished or canceled. */
static void detach_call(struct relay *r)
{
    *slot_of(r->call) = NULL;
    r->call = NULL;
}

/* ---- from the member ---- */

static void on_response(void *arg, struct slice msg)
{
    struct relay *r = arg;
    struct buf stripped = BUF_INIT;
    if (r->call == NULL) {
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
        if (!grpc_call_can_send(r->call)) {
            r->is_upstream_paused = true;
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
    return at == 0 ? 0 : at > now ? at - now : 1;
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
    if (err == ERR_LIMIT || err == ERR_NOMEM) {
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

static void on_request(struct grpc_call *call, struct slice msg)
{
    struct relay *r = *slot_of(call);
    struct buf prefixed = BUF_INIT;
    int err = 0;
    if (r == NULL) {
        r = relay_create(call);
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
        r->is_upstream_paused = false;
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
