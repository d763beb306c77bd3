/* SPDX-License-Identifier: Apache-2.0 */
#include "proxy/relay.h"

#include "proxy/keys.h"

struct relay_method {
    struct grpc_method grpc;
    const char *path;
    bool is_read;
    const struct keys_rule *request;
    const struct keys_rule *answer;
};

struct relay {
    struct list_node node;
    struct relays *all;
    const struct relay_method *method;
    struct grpc_call *call; /* NULL: over */
    struct client_call *up; /* NULL: not begun, or over */
    struct grpc_metadata metadata[RELAY_METADATA_MAX];
    size_t metadata_count;
    bool is_request_held; /* the client is not read */
    bool is_answer_held;  /* the member is not read */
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

/* The client's call is over: answered, or gone. */
static void call_over(struct relay *r)
{
    *slot_of(r->call) = NULL;
    r->call = NULL;
}

/* ---- from the member ---- */

static void on_answer(void *arg, struct slice msg)
{
    struct relay *r = arg;
    struct buf cut = BUF_INIT;
    if (r->call == NULL) {
        return;
    }
    if (r->method->answer != NULL && r->all->cluster->prefix.len > 0) {
        if (keys_cut(r->all->cluster->prefix, r->method->answer, msg, &cut) != 0) {
            buf_deinit(&cut);
            return; /* no answer of this API; the status follows */
        }
        msg = buf_slice(&cut);
    }
    if (is_unary(r)) {
        struct grpc_call *call = r->call;
        call_over(r); /* a member says OK behind it, or nothing that counts */
        grpc_call_finish_unary(call, msg);
    } else {
        grpc_call_send(r->call, msg);
        if (!grpc_call_can_send(r->call)) {
            r->is_answer_held = true;
            client_call_pause(r->up);
        }
    }
    buf_deinit(&cut);
}

static void on_status(void *arg, const struct client_status *status)
{
    struct relay *r = arg;
    struct grpc_call *call = r->call;
    if (call != NULL) {
        bool is_empty = is_unary(r) && status->code == GRPC_OK;
        call_over(r);
        if (is_empty) {
            grpc_call_fail_code(call, GRPC_INTERNAL, "the member gave no answer");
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

static void on_room(void *arg)
{
    struct relay *r = arg;
    if (r->is_request_held && r->call != NULL) {
        r->is_request_held = false;
        grpc_call_unpause(r->call);
    }
}

/* ---- from the client ---- */

/* What belongs to the connection, or is said anew for ours. */
static bool is_own_header(struct slice name)
{
    static const char *const own[] = {"content-type", "user-agent", "te"};
    for (size_t i = 0; i < ARRAY_LEN(own); i++) {
        if (slice_equal_cstr(name, own[i])) {
            return true;
        }
    }
    return slice_has_prefix(name, SLICE_LIT("grpc-"));
}

static int take_metadata(struct relay *r)
{
    struct grpc_metadata m;
    for (size_t at = 0; grpc_call_metadata_each(r->call, &at, &m.name, &m.value);) {
        if (is_own_header(m.name)) {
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

static int begin(struct relay *r, struct slice body)
{
    enum grpc_kind kind = grpc_call_method(r->call)->kind;
    struct client_call_options o = {
        .method = r->method->path,
        .body = body,
        .is_read = r->method->is_read,
        .is_stream = kind != GRPC_KIND_UNARY,
        .is_open = kind == GRPC_KIND_BIDI,
        .timeout_ms = time_left_ms(r),
        .metadata = r->metadata,
        .metadata_count = r->metadata_count,
        .on_message = on_answer,
        .on_writable = kind == GRPC_KIND_BIDI ? on_room : NULL,
        .on_done = on_status,
        .arg = r,
    };
    r->up = client_call_start(r->all->cluster->client, &o);
    if (r->up != NULL && o.is_open) {
        r->is_request_held = true; /* until the first message is on its way */
        grpc_call_pause(r->call);
    }
    return r->up == NULL ? ERR_NOMEM : 0;
}

static void pass_on(struct relay *r, struct slice msg)
{
    /* False: the member's call has just ended, its status is on the way. */
    if (client_call_send(r->up, msg) && client_call_queued(r->up) > RELAY_QUEUE_BYTES) {
        r->is_request_held = true;
        grpc_call_pause(r->call);
    }
}

void relay_malformed(struct grpc_call *call)
{
    grpc_call_fail_code(
        call, GRPC_INTERNAL,
        "grpc: error unmarshalling request: proto: cannot parse invalid wire-format data");
}

static void refuse(struct relay *r, int err)
{
    struct grpc_call *call = r->call;
    struct client_call *up = r->up;
    call_over(r);
    if (err == ERR_LIMIT || err == ERR_NOMEM) {
        grpc_call_fail_code(call, GRPC_RESOURCE_EXHAUSTED, err_text(err));
    } else {
        relay_malformed(call);
    }
    if (up != NULL) {
        client_call_cancel(up); /* on_status frees r */
    } else {
        relay_free(r);
    }
}

static struct relay *relay_make(struct grpc_call *call)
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
    struct buf keyed = BUF_INIT;
    int err = 0;
    if (r == NULL) {
        r = relay_make(call);
        err = take_metadata(r);
    }
    if (err == 0 && r->method->request != NULL && r->all->cluster->prefix.len > 0) {
        err = keys_add(r->all->cluster->prefix, r->method->request, msg, &keyed);
        msg = buf_slice(&keyed);
    }
    if (err == 0 && r->up != NULL) {
        pass_on(r, msg);
    } else if (err == 0) {
        err = begin(r, msg);
    }
    if (err != 0) {
        refuse(r, err);
    }
    buf_deinit(&keyed);
}

static void on_half_close(struct grpc_call *call)
{
    struct relay *r = *slot_of(call);
    if (grpc_call_method(call)->kind != GRPC_KIND_BIDI) {
        return; /* its one message was sent with the end */
    }
    if (r == NULL) {
        grpc_call_finish(call); /* nothing was asked */
    } else {
        client_call_half_close(r->up);
    }
}

static void on_writable(struct grpc_call *call)
{
    struct relay *r = *slot_of(call);
    if (r != NULL && r->is_answer_held) {
        r->is_answer_held = false;
        client_call_unpause(r->up);
    }
}

static void on_cancel(struct grpc_call *call, int err)
{
    struct relay *r = *slot_of(call);
    (void)err;
    if (r != NULL) {
        call_over(r);
        client_call_cancel(r->up); /* on_status frees r */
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
     .answer = answer_keys},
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
    LIST_FOREACH (&r->list, n) { /* answered; the members' last word is not waited for */
        struct relay *one = LIST_ENTRY(n, struct relay, node);
        ensure(one->call == NULL);
        client_call_cancel(one->up);
    }
}
