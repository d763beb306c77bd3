/* SPDX-License-Identifier: Apache-2.0 */
#include "process/server.h"

#include <signal.h>

#include "base/limits.h"
#include "base/log.h"
#include "os/os.h"
#include "process/internal.h"
#include "config/redact.h"
#include "certificates/renewal.h"
#include "certificates/server_tls.h"

enum {
    FDS_RESERVED = 150, /* for the WAL, the database and outgoing connections, as in etcd */
    PEER_CONNS_MIN = 16,
    PEER_CONNS_MAX = 1024,
    CLIENT_CONNS_WARN = 4096, /* the nodes and tools of a large cluster need about this many */
};

void server_notify_init(void)
{
    log_info("notifying init daemon");
    int err = os_sd_notify("READY=1");
    if (err == 0 || err == ERR_NOT_FOUND) { /* etcd logs this without systemd too */
        log_info("successfully notified init daemon");
    } else {
        struct buf cause = BUF_INIT;
        os_append_errno(&cause);
        log_error("failed to notify systemd for readiness", LOG_STR("error", buf_cstr(&cause)));
        buf_deinit(&cause);
    }
}

/* ---- node events ---- */

/* The process may execute itself again. A signal stays pending for the next image, because no handler
 * would report it after the event loop has ended. */
static void stop_signals_defer(void)
{
    os_signal_block(SIGTERM, true);
    os_signal_block(SIGINT, true);
}

static void restart(void *arg)
{
    struct server *s = arg;
    s->must_restart = true;
    stop_signals_defer();
    server_stop(s);
}

static void on_serving(void *arg)
{
    struct server *s = arg;
    status_notify_serving(&s->status);
    if (s->config.standby != NULL) {
        standby_start(s->config.standby, s->member, restart, s);
    }
    s->config.on_ready(s->arg);
}

static void on_tls_stopped(void *arg)
{
    struct server *s = arg;
    s->on_end(s->arg, node_has_failed(s->member) ? 1 : 0);
}

static void on_memory_stopped(void *arg)
{
    struct server *s = arg;
    server_tls_watch_stop(&s->tls_watch, on_tls_stopped, s);
}

static void on_tracing_stopped(void *arg)
{
    struct server *s = arg;
    server_memory_stop(&s->memory, on_memory_stopped, s);
}

static void on_standby_drained(void *arg)
{
    struct server *s = arg;
    if (s->tracing != NULL) {
        span_exporter_stop(tracer_exporter(s->tracing), on_tracing_stopped, s);
    } else {
        on_tracing_stopped(s);
    }
}

static void on_ended(void *arg)
{
    struct server *s = arg;
    server_verifier_stop(&s->verifier);
    status_notify_stop(&s->status);
    if (s->config.standby != NULL) {
        standby_drain(s->config.standby, on_standby_drained, s);
    } else {
        on_standby_drained(s);
    }
}

static void on_traced_call(void *arg, struct grpc_call *call, struct slice msg)
{
    struct server *s = arg;
    tracer_begin(s->tracing, call, msg);
    server_call_started(s, call, msg);
}

static void on_traced_call_handled(void *arg, struct grpc_call *call, enum grpc_code code,
                                   uint64_t duration_ns)
{
    struct server *s = arg;
    server_call_handled(s, call, code, duration_ns);
    tracer_end(s->tracing, call, code, duration_ns);
}

static void on_join_change(void *arg, const struct autopilot_change *change)
{
    audit_join(&((struct server *)arg)->audit, change);
}

static void on_removed(void *arg)
{
    ((struct server *)arg)->is_removed = true;
    stop_signals_defer();
}

static void on_fatal(void *arg, int err, const char *text)
{
    struct server *s = arg;
    s->failure_err = err;
    buf_append_cstr(&s->failure, text);
}

static const struct node_events events = {
    .on_marked = restart,
    .on_fatal = on_fatal,
    .on_serving = on_serving,
    .on_ended = on_ended,
    .on_removed = on_removed,
    .on_call = server_call_started,
    .on_handled = server_call_handled,
    .on_conditions = server_conditions,
    .on_rtt = server_metrics_rtt,
    .on_backup_verifiable = server_verifier_start,
    .on_join_change = on_join_change,
};

static void process_memory(uint64_t *out_resident, uint64_t *out_virtual)
{
    struct os_usage u;
    os_usage_get(&u);
    *out_resident = u.rss_bytes;
    *out_virtual = u.virtual_bytes;
}

const struct node_host server_host = {
    .process = {.command_line = redact_command_line,
                .fd_limit = os_fd_limit_get,
                .memory = process_memory},
    .append_errno = os_append_errno,
};

/* ---- lifecycle ---- */

/* Limits the peer and client connections so that descriptors remain for the WAL and the database. A
 * member that cannot open its next WAL segment must stop. */
static void set_connection_limits(struct node_config *mc, uint64_t fds)
{
    uint64_t left =
        fds > FDS_RESERVED + 2 * PEER_CONNS_MIN ? fds - FDS_RESERVED : 2 * PEER_CONNS_MIN;
    uint64_t peers = left / 8;
    peers = peers < PEER_CONNS_MIN ? PEER_CONNS_MIN : peers;
    mc->peer_connections_max = peers > PEER_CONNS_MAX ? PEER_CONNS_MAX : peers;
    uint64_t clients = left - mc->peer_connections_max;
    mc->client_connections_max = clients > LIMIT_CONNECTIONS ? LIMIT_CONNECTIONS : clients;
    log_info("open file limit", LOG_U64("open-files-max", fds),
             LOG_U64("client-connections-max", mc->client_connections_max));
    if (clients < CLIENT_CONNS_WARN) {
        log_warn("a low open file limit restricts the number of client connections; raise it "
                 "(ulimit -n, LimitNOFILE)");
    }
}

static int open_audit(struct server *s, struct buf *error)
{
    struct buf reason = BUF_INIT;
    const struct audit_options o = {.env = s->config.member.env,
                                    .member_name = s->config.member.driver.name,
                                    .path = s->config.audit_log,
                                    .has_reads = s->config.audit_reads,
                                    .file_bytes_max = s->config.audit_bytes_max,
                                    .files_max = s->config.audit_files_max};
    int err = audit_open(&s->audit, &o, &reason);
    if (err != 0) {
        buf_printf(error, "--audit-log: %s", buf_cstr(&reason));
    }
    buf_deinit(&reason);
    return err;
}

static void on_range(void *arg, struct grpc_call *call, struct slice key, struct slice end,
                     const char *rejection)
{
    audit_range(&((struct server *)arg)->audit, call, key, end, rejection);
}

static void on_proposal(void *arg, struct grpc_call *call, uint64_t id)
{
    audit_proposal(&((struct server *)arg)->audit, call, id);
}

static int open_member(struct server *s, struct buf *error)
{
    struct node_config mc = s->config.member;
    struct server_resolver resolver;
    server_resolver_init(&resolver, mc.env);
    mc.driver.resolver = &resolver.base; /* used only during node_open */
    mc.env->rand->ops->fill(mc.env->rand, &mc.tokens.hash_seed, sizeof(mc.tokens.hash_seed));
    s->events = events;
    if (s->config.tracing.is_enabled) { /* otherwise requests do not even test for it */
        s->events.on_call = on_traced_call;
        s->events.on_handled = on_traced_call_handled;
    }
    mc.events = &s->events;
    mc.arg = s;
    mc.service.on_range = on_range;
    mc.service.on_proposal = on_proposal;
    mc.service.append_health = server_health_append;
    mc.service.observer_arg = s;
    return node_open(&mc, &s->member, error);
}

int server_create(const struct server_config *config, void (*on_end)(void *arg, int rc), void *arg,
                  struct server **out, struct buf *error)
{
    struct server *s = mem_zalloc(sizeof(*s));
    s->config = *config;
    s->on_end = on_end;
    s->arg = arg;
    set_connection_limits(&s->config.member, os_fd_limit_get());
    int err = open_audit(s, error);
    if (err == 0) {
        err = open_member(s, error);
    }
    if (err != 0) {
        audit_close(&s->audit);
        mem_free(s);
        return err;
    }
    s->parts = node_parts(s->member);
    server_metrics_init(s);
    audit_start(&s->audit, s->parts->driver, s->parts->service);
    if (config->tracing.is_enabled) {
        s->tracing = tracer_create(
            &(struct tracer_options){.config = &s->config.tracing,
                                     .env = config->member.env,
                                     .driver = s->parts->driver,
                                     .service = s->parts->service,
                                     .has_stages_hook = config->is_metrics_extensive});
    }
    err = node_listen(s->member, error);
    if (err != 0) {
        server_destroy(s);
        return err;
    }
    if (s->config.tls != NULL) {
        server_tls_watch_start(&s->tls_watch, config->member.env, s->config.tls);
    }
    status_notify_start(&s->status, config->member.env, s->member);
    server_memory_start(&s->memory, config->member.env, s->parts, config->member.memory_max);
    node_start(s->member);
    *out = s;
    return 0;
}

void server_stop(struct server *s)
{
    if (s->config.standby != NULL) {
        standby_stop(s->config.standby);
    }
    node_stop(s->member);
}

bool server_must_restart(const struct server *s)
{
    return s->must_restart;
}

int server_failure(const struct server *s, struct buf *error)
{
    buf_append_slice(error, buf_slice(&s->failure));
    return s->failure_err;
}

bool server_is_removed(const struct server *s)
{
    return s->is_removed;
}

void server_reload(struct server *s)
{
    audit_reopen(&s->audit);
    if (s->tls_watch.tls != NULL) {
        server_tls_watch_trigger(&s->tls_watch);
    }
}

int64_t server_quota_bytes(const struct server *s)
{
    struct core_status st;
    core_status(driver_core(s->parts->driver), &st);
    return st.quota;
}

uint64_t server_member_id(const struct server *s)
{
    return core_member_id(driver_core(s->parts->driver));
}

void server_destroy(struct server *s)
{
    node_close(s->member);
    tracer_destroy(s->tracing);
    buf_deinit(&s->failure);
    audit_close(&s->audit);
    mem_free(s);
}
