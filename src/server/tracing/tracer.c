/* SPDX-License-Identifier: Apache-2.0 */
#include "tracing/tracer.h"

#include <stdlib.h>

#include "base/log.h"
#include "base/map.h"
#include "grpc/status.h"
#include "http/client_quota.h"
#include "tracing/operation.h"
#include "tracing/otlp.h"

enum {
    MILLISECOND_NS = 1000000,
    ENCODED_MESSAGE_BYTES_MAX = 3 * OTLP_TEXT_BYTES_MAX, /* percent-encoded */
};

struct tracer {
    struct tracer_options options;
    struct span_exporter *exporter;
    struct prng random;
    struct map calls; /* struct sampled_call, by the address of its grpc_call */
    /* Scratch buffers. */
    struct buf spans;
    struct buf attributes;
    struct buf name;
    struct buf message;
};

struct sampled_call {
    struct trace_context context;
    const char *operation; /* the name of the operation's span; NULL: it has none */
    struct buf attributes; /* of that span */
    bool needs_authorization;
};

/* Writes the spans of one call to tracer.spans. Times are monotonic. */
struct span_writer {
    struct tracer *tracing;
    const struct trace_context *context;
    struct slice trace_state;
    uint64_t start_ns;
    uint64_t end_ns;
    uint64_t unix_offset_ns; /* added to a monotonic time, modulo 2^64 */
    size_t count;
};

/* etcd 3.7 has operation spans, and uses OpenTelemetry's newer names for RPC attributes. */
static bool is_at_least_3_7(const struct tracer *t)
{
    return core_compat_version(driver_core(t->options.driver)) >= COMPAT_3_7;
}

/* ---- RPC attributes ---- */

static const char *code_name(enum grpc_code code)
{
    static const char *const names[GRPC_UNAUTHENTICATED + 1] = {"OK",
                                                                "CANCELLED",
                                                                "UNKNOWN",
                                                                "INVALID_ARGUMENT",
                                                                "DEADLINE_EXCEEDED",
                                                                "NOT_FOUND",
                                                                "ALREADY_EXISTS",
                                                                "PERMISSION_DENIED",
                                                                "RESOURCE_EXHAUSTED",
                                                                "FAILED_PRECONDITION",
                                                                "ABORTED",
                                                                "OUT_OF_RANGE",
                                                                "UNIMPLEMENTED",
                                                                "INTERNAL",
                                                                "UNAVAILABLE",
                                                                "DATA_LOSS",
                                                                "UNAUTHENTICATED"};
    ensure(code < ARRAY_LEN(names));
    return names[code];
}

/* OpenTelemetry marks a server span as failed only if the fault is not the client's. */
static bool is_server_error(enum grpc_code code)
{
    return code == GRPC_UNKNOWN || code == GRPC_DEADLINE_EXCEEDED || code == GRPC_UNIMPLEMENTED ||
           code == GRPC_INTERNAL || code == GRPC_UNAVAILABLE || code == GRPC_DATA_LOSS;
}

static void append_peer(struct buf *out, const char *peer)
{
    const char *colon = strrchr(peer, ':');
    if (colon == NULL) {
        return; /* a Unix socket */
    }
    struct slice host = slice_make(peer, (size_t)(colon - peer));
    if (host.len >= 2 && peer[0] == '[') {
        host = slice_make(peer + 1, host.len - 2);
    }
    otlp_attribute_text(out, "net.sock.peer.addr", host);
    otlp_attribute_int(out, "net.sock.peer.port", strtol(colon + 1, NULL, 10));
}

static void append_rpc_attributes(struct tracer *t, const struct grpc_call *call,
                                  enum grpc_code code)
{
    const struct grpc_method *m = grpc_call_method(call);
    struct buf *out = &t->attributes;
    if (is_at_least_3_7(t)) {
        otlp_attribute_text(out, "rpc.system.name", SLICE_LIT("grpc"));
        otlp_attribute_text(out, "rpc.method", buf_slice(&t->name));
        otlp_attribute_text(out, "rpc.response.status_code", slice_cstr(code_name(code)));
    } else {
        otlp_attribute_text(out, "rpc.system", SLICE_LIT("grpc"));
        otlp_attribute_text(out, "rpc.service", slice_cstr(m->service));
        otlp_attribute_text(out, "rpc.method", slice_cstr(m->name));
        otlp_attribute_int(out, "rpc.grpc.status_code", code);
        append_peer(out, grpc_call_peer(call));
    }
}

/* ---- spans ---- */

/* Completes `span` and appends it. Returns its ID. */
static uint64_t write_span(struct span_writer *w, struct otlp_span span, uint64_t start_ns,
                           uint64_t end_ns)
{
    span.context = w->context;
    span.trace_state = w->trace_state;
    span.id = trace_id_next(&w->tracing->random);
    span.start_unix_ns = start_ns + w->unix_offset_ns;
    span.end_unix_ns = end_ns + w->unix_offset_ns;
    otlp_span_append(&w->tracing->spans, &span);
    w->count++;
    return span.id;
}

static uint64_t write_rpc(struct span_writer *w, const struct grpc_call *call, enum grpc_code code)
{
    struct tracer *t = w->tracing;
    const struct grpc_method *m = grpc_call_method(call);
    struct slice message = grpc_call_status_message(call);
    buf_clear(&t->name);
    buf_clear(&t->attributes);
    buf_clear(&t->message);
    buf_append_cstr(&t->name, m->service);
    buf_append_byte(&t->name, '/');
    buf_append_cstr(&t->name, m->name);
    append_rpc_attributes(t, call, code);
    message.len = u64_min(message.len, ENCODED_MESSAGE_BYTES_MAX);
    grpc_message_decode(&t->message, message);
    const struct otlp_span span = {.name = buf_cstr(&t->name),
                                   .parent_id = w->context->parent_id,
                                   .is_server = true,
                                   .attributes = buf_slice(&t->attributes),
                                   .is_error = is_server_error(code),
                                   .error_message = buf_slice(&t->message)};
    return write_span(w, span, w->start_ns, w->end_ns);
}

/* A call can fail before its permissions are checked, so only success proves them. */
static bool is_authorized(const struct tracer *t, const struct sampled_call *c, enum grpc_code code)
{
    return code == GRPC_OK ||
           (!c->needs_authorization && !service_auth_enabled(t->options.service) &&
            code != GRPC_PERMISSION_DENIED && code != GRPC_UNAUTHENTICATED);
}

static uint64_t write_operation(struct span_writer *w, const struct sampled_call *c,
                                enum grpc_code code, uint64_t parent_id)
{
    struct otlp_span span = {.name = c->operation, .parent_id = parent_id};
    if (is_authorized(w->tracing, c, code)) {
        span.attributes = buf_slice(&c->attributes);
    }
    return write_span(w, span, w->start_ns, w->end_ns);
}

static void write_stages(struct span_writer *w, struct grpc_call *call, uint64_t parent_id)
{
    static const char *const names[DRIVER_STAGE_RESPONSE] = {"queue", "wal", "replication",
                                                             "apply"};
    struct service_progress progress = service_call_progress(call);
    uint64_t ends_ns[DRIVER_STAGE_RESPONSE], at_ns = w->start_ns;
    uint64_t read_start_ns = progress.read_start_ms * MILLISECOND_NS;
    if (driver_stage_ends(w->tracing->options.driver, progress.log_index, ends_ns)) {
        for (size_t i = 0; i < ARRAY_LEN(names); i++) {
            const struct otlp_span span = {.name = names[i], .parent_id = parent_id};
            uint64_t end_ns = u64_min(u64_max(ends_ns[i], at_ns), w->end_ns);
            (void)write_span(w, span, at_ns, end_ns);
            at_ns = end_ns;
        }
    } else if (read_start_ns >= at_ns + MILLISECOND_NS) { /* shorter waits are not measured */
        const struct otlp_span span = {.name = "read_index", .parent_id = parent_id};
        (void)write_span(w, span, at_ns, u64_min(read_start_ns, w->end_ns));
    }
}

/* ---- calls ---- */

void tracer_begin(struct tracer *t, struct grpc_call *call, struct slice msg)
{
    struct trace_context context = trace_context_of_call(
        grpc_call_metadata(call, "traceparent"), t->options.config->sampling_rate, &t->random);
    if ((context.flags & TRACE_FLAG_SAMPLED) == 0) {
        return;
    }
    const struct grpc_method *m = grpc_call_method(call);
    struct sampled_call *c = mem_zalloc(sizeof(*c));
    c->context = context;
    c->needs_authorization = service_auth_enabled(t->options.service);
    if (is_at_least_3_7(t)) {
        c->operation = trace_operation_describe(m->service, m->name, msg, &c->attributes);
    }
    ensure(map_put(&t->calls, (uintptr_t)call, c) == NULL);
}

void tracer_end(struct tracer *t, struct grpc_call *call, enum grpc_code code, uint64_t duration_ns)
{
    struct sampled_call *c = map_remove(&t->calls, (uintptr_t)call);
    if (c == NULL) {
        return;
    }
    struct env_clock *clock = t->options.env->clock;
    struct span_writer w = {.tracing = t, .context = &c->context};
    w.end_ns = grpc_call_summary(call)->end_ns;
    w.start_ns = w.end_ns - duration_ns;
    w.unix_offset_ns = (uint64_t)clock->ops->wall_ns(clock) - clock->ops->mono_ns(clock);
    if (c->context.parent_id != 0) {
        w.trace_state = trace_state_filter(grpc_call_metadata(call, "tracestate"));
    }
    buf_clear(&t->spans);
    uint64_t parent_id = write_rpc(&w, call, code);
    if (c->operation != NULL) {
        parent_id = write_operation(&w, c, code, parent_id);
    }
    if (code == GRPC_OK) {
        write_stages(&w, call, parent_id);
    }
    span_exporter_add(t->exporter, client_quota_client_id(grpc_call_quota(call)),
                      buf_slice(&t->spans), w.count);
    buf_deinit(&c->attributes);
    mem_free(c);
}

/* ---- lifecycle ---- */

static void ignore_stage(void *arg, enum driver_stage stage, uint64_t ns, uint64_t count)
{
    (void)arg;
    (void)stage;
    (void)ns;
    (void)count;
}

struct tracer *tracer_create(const struct tracer_options *o)
{
    struct tracer *t = mem_zalloc(sizeof(*t));
    struct env *env = o->env;
    uint64_t seed = 0;
    t->options = *o;
    t->exporter = span_exporter_create(env, o->config);
    env->rand->ops->fill(env->rand, &seed, sizeof(seed));
    prng_init(&t->random, seed);
    if (!o->has_stages_hook) {
        driver_stages_hook(o->driver, ignore_stage, NULL);
    }
    log_info("distributed tracing setup enabled");
    return t;
}

void tracer_destroy(struct tracer *t)
{
    if (t == NULL) {
        return;
    }
    ensure(t->calls.len == 0);
    span_exporter_destroy(t->exporter);
    map_deinit(&t->calls);
    buf_deinit(&t->spans);
    buf_deinit(&t->attributes);
    buf_deinit(&t->name);
    buf_deinit(&t->message);
    mem_free(t);
}

struct span_exporter *tracer_exporter(const struct tracer *t)
{
    return t->exporter;
}
