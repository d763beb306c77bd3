/* SPDX-License-Identifier: Apache-2.0
 *
 * The span exporter; see span_exporter.h. The callbacks of the channel only record events and
 * schedule the timer. The timer does everything else, so the channel is never destroyed from one of
 * its callbacks.
 */
#include "tracing/span_exporter.h"

#include "base/backoff.h"
#include "base/bytes.h"
#include "base/log.h"
#include "net/channel.h"
#include "tracing/otlp.h"
#include "tracing/span_queue.h"

enum {
    BATCH_BYTES = 256 << 10,
    BATCH_DELAY_MS = 200, /* before a smaller batch is sent */
    TIMEOUT_MS = 10000,   /* for connecting, and for an export */
    RETRY_FIRST_MS = 1000,
    RETRY_MAX_MS = 30000,
    WARNING_INTERVAL_MS = 60000,
    /* A collector sends about 100 bytes per export. */
    RESPONSE_BYTES_MAX = 4 << 10,
    INPUT_BYTES_PER_S_MAX = 64 << 10,
};

struct span_exporter {
    struct env *env;
    const struct tracing_config *config;
    struct span_queue queue;
    struct span_counts counts;
    struct env_timer timer;

    struct net_channel *channel;
    bool must_close;   /* the channel is no longer usable */
    bool has_exported; /* on this channel */

    /* The export in flight. */
    size_t batch_spans; /* 0: there is none */
    size_t rejected_spans;
    bool has_response;

    unsigned failures; /* consecutive */
    uint64_t retry_at_ms;
    uint64_t next_warning_ms;
    bool has_warned; /* since the last successful export */

    struct env_timer stop_timer;
    void (*on_stopped)(void *arg); /* not NULL: stopping */
    void *stopped_arg;
    bool is_closed;
};

static void schedule(struct span_exporter *e, uint64_t delay_ms)
{
    if (!e->is_closed) {
        e->env->exec->ops->timer_start(e->env->exec, &e->timer, delay_ms);
    }
}

/* ---- failures ---- */

static void warn(struct span_exporter *e, struct slice reason)
{
    uint64_t now_ms = env_mono_ms(e->env);
    if (now_ms < e->next_warning_ms || e->is_closed) {
        return;
    }
    e->next_warning_ms = now_ms + WARNING_INTERVAL_MS;
    e->has_warned = true;
    reason.len = u64_min(reason.len, OTLP_TEXT_BYTES_MAX);
    log_warn("cannot export traces; requests are not affected. Check the collector and "
             "--distributed-tracing-address",
             LOG_STR("address", e->config->address), LOG_SLICE("error", reason),
             LOG_U64("lost-spans", e->counts.dropped + e->counts.failed));
}

static void fail(struct span_exporter *e, struct slice reason)
{
    if (!e->must_close) { /* a lost connection also fails its export */
        e->failures++;
        e->retry_at_ms =
            env_mono_ms(e->env) + backoff_ms(e->failures, RETRY_FIRST_MS, RETRY_MAX_MS);
        warn(e, reason);
    }
    e->must_close = true;
    schedule(e, 0);
}

/* ---- exports ---- */

static void on_response(void *arg, struct grpc_client_call *call, struct slice msg)
{
    struct span_exporter *e = arg;
    struct otlp_response response;
    if (e->has_response || otlp_response_decode(msg, &response) != 0) {
        fail(e, SLICE_LIT("the collector sent an invalid response"));
        grpc_client_call_cancel(call);
        return;
    }
    e->has_response = true;
    e->rejected_spans = u64_min(response.rejected_spans, e->batch_spans);
    if (e->rejected_spans > 0) {
        warn(e, response.message.len > 0 ? response.message
                                         : SLICE_LIT("the collector rejected some spans"));
    }
}

static void on_export_done(void *arg, struct grpc_client_call *call,
                           const struct grpc_status *status)
{
    struct span_exporter *e = arg;
    bool is_ok = status->code == GRPC_OK && e->has_response;
    size_t failed = is_ok ? e->rejected_spans : e->batch_spans;
    (void)call;
    e->counts.failed += failed;
    e->counts.exported += e->batch_spans - failed;
    e->batch_spans = 0;
    if (!is_ok) {
        fail(e, status->message.len > 0 ? status->message
                                        : SLICE_LIT("the collector did not accept the spans"));
        return;
    }
    if (e->has_warned && failed == 0) {
        e->has_warned = false;
        log_info("exporting traces again", LOG_STR("address", e->config->address));
    }
    e->failures = 0;
    e->has_exported = true;
    schedule(e, e->queue.bytes >= BATCH_BYTES || e->on_stopped != NULL ? 0 : BATCH_DELAY_MS);
}

static void export_batch(struct span_exporter *e)
{
    static const struct grpc_client_call_ops ops = {.on_message = on_response,
                                                    .on_done = on_export_done};
    const struct grpc_client_call_options o = {
        .path = OTLP_EXPORT_PATH, .timeout_ms = TIMEOUT_MS, .ops = &ops, .arg = e};
    struct buf spans = BUF_INIT, request = BUF_INIT;
    ensure(e->batch_spans == 0); /* E1 */
    e->batch_spans = span_queue_take(&e->queue, BATCH_BYTES, &spans);
    e->has_response = false;
    otlp_request_append(&request, e->config->service_name, e->config->instance_id,
                        buf_slice(&spans));
    (void)grpc_client_request(net_channel_client(e->channel), &o, buf_slice(&request));
    buf_deinit(&spans);
    buf_deinit(&request);
}

/* ---- the connection ---- */

static bool is_unix_socket(const struct span_exporter *e)
{
    return slice_has_prefix(slice_cstr(e->config->address), SLICE_LIT("unix:"));
}

static void on_up(void *arg)
{
    schedule(arg, 0);
}

/* Collectors and load balancers close idle or old connections, which is not a failure. */
static void retire_channel(struct span_exporter *e, const char *reason)
{
    if (e->has_exported) {
        e->must_close = true;
        schedule(e, 0);
    } else {
        fail(e, slice_cstr(reason));
    }
}

static void on_down(void *arg, int err, const char *text)
{
    (void)err;
    retire_channel(arg, text);
}

static void channel_open(struct span_exporter *e)
{
    static const struct net_channel_events events = {.on_up = on_up, .on_down = on_down};
    const struct net_channel_options o = {
        .env = e->env,
        .addr = e->config->address,
        .authority = is_unix_socket(e) ? "localhost" : e->config->address,
        .connect_timeout_ms = TIMEOUT_MS,
        .recv_bytes_max = RESPONSE_BYTES_MAX,
        .input_bytes_per_s_max = INPUT_BYTES_PER_S_MAX,
        .events = &events,
        .arg = e,
    };
    ensure(e->channel == NULL); /* E1 */
    int err = net_channel_open(&o, &e->channel);
    if (err != 0) {
        fail(e, slice_cstr(err == ERR_INVALID ? "the address is not of the form host:port"
                                              : err_text(err)));
    }
}

static void channel_close(struct span_exporter *e)
{
    net_channel_destroy(e->channel);
    e->channel = NULL;
    e->must_close = false;
    e->has_exported = false;
}

/* ---- timers ---- */

/* Runs twice. The first run closes the channel, which is freed only while the loop still runs. */
static void on_stop_timer(struct env_timer *t)
{
    struct span_exporter *e = container_of(t, struct span_exporter, stop_timer);
    struct env_exec *exec = e->env->exec;
    if (e->is_closed) {
        e->on_stopped(e->stopped_arg);
        return;
    }
    e->is_closed = true;
    exec->ops->timer_stop(exec, &e->timer);
    channel_close(e);
    exec->ops->timer_start(exec, &e->stop_timer, 1);
}

static void on_timer(struct env_timer *t)
{
    struct span_exporter *e = container_of(t, struct span_exporter, timer);
    uint64_t now_ms = env_mono_ms(e->env);
    if (e->must_close) {
        channel_close(e);
    }
    bool is_drained = e->queue.bytes == 0 && e->batch_spans == 0;
    if (e->on_stopped != NULL && (is_drained || e->failures > 0)) {
        on_stop_timer(&e->stop_timer);
    } else if (e->queue.bytes == 0 || e->batch_spans > 0) {
        return;
    } else if (now_ms < e->retry_at_ms) {
        schedule(e, e->retry_at_ms - now_ms);
    } else if (e->channel == NULL) {
        channel_open(e);
    } else if (!net_channel_is_up(e->channel)) {
        return; /* on_up or on_down follows */
    } else if (grpc_client_can_start(net_channel_client(e->channel))) {
        export_batch(e);
    } else {
        retire_channel(e, "the collector sent GOAWAY");
    }
}

/* ---- public ---- */

struct span_exporter *span_exporter_create(struct env *env, const struct tracing_config *config)
{
    struct span_exporter *e = mem_zalloc(sizeof(*e));
    e->env = env;
    e->config = config;
    e->timer.fire = on_timer;
    e->stop_timer.fire = on_stop_timer;
    span_queue_init(&e->queue);
    return e;
}

void span_exporter_destroy(struct span_exporter *e)
{
    ensure(e->channel == NULL && !e->timer.is_active && !e->stop_timer.is_active);
    span_queue_deinit(&e->queue);
    mem_free(e);
}

void span_exporter_add(struct span_exporter *e, uint64_t client_id, struct slice spans,
                       size_t count)
{
    size_t before = e->queue.bytes;
    if (!span_queue_push(&e->queue, client_id, spans, count)) {
        e->counts.dropped += count;
    } else if (before < BATCH_BYTES && e->queue.bytes >= BATCH_BYTES) {
        schedule(e, 0);
    } else if (before == 0 && !e->timer.is_active) {
        schedule(e, BATCH_DELAY_MS);
    }
}

const struct span_counts *span_exporter_counts(const struct span_exporter *e)
{
    return &e->counts;
}

void span_exporter_stop(struct span_exporter *e, void (*on_stopped)(void *arg), void *arg)
{
    e->on_stopped = on_stopped;
    e->stopped_arg = arg;
    e->env->exec->ops->timer_start(e->env->exec, &e->stop_timer, SPAN_EXPORTER_STOP_MS);
    schedule(e, 0);
}
