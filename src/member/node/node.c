/* SPDX-License-Identifier: Apache-2.0
 *
 * Creates the node's components and sequences their startup and shutdown. node.h describes the
 * stages.
 *
 * Invariants, in addition to I1 and I2: only the initial check and a stop skip stages. Each
 * component reports its end once, and the node ends after all of them.
 */
#include "node/node.h"

#include "node/internal.h"
#include "apply/apply.h"
#include "base/limits.h"
#include "base/log.h"
#include "base/thread_role.h"

/* for streams that are open at shutdown: T of client-api 2.0.4 */
enum { CLIENT_GRACE_MS = 7000 };
enum { WITHDRAWAL_POLL_MS = 100 };

static void advance(struct node *n, enum node_stage stage)
{
    assert_thread(THREAD_MAIN);
    bool skips_check = n->stage == NODE_STARTING && stage == NODE_SERVING;
    bool stops_early =
        (n->stage == NODE_STARTING || n->stage == NODE_CHECKING) && stage == NODE_DRAINING;
    ensure(stage == n->stage + 1 || skips_check || stops_early); /* I1 */
    n->stage = stage;
}

/* ---- turning clients away ---- */

/* etcd's Go client does not retry a rejected write or watch elsewhere. Clients of a sole member have
 * no other endpoint, so they get the error, which explains the problem. Under etcd's CORRUPT alarm,
 * no other member would serve them either. */
static bool must_withdraw(const struct node *n)
{
    struct core *core = driver_core(n->parts.driver);
    if (core_members(core)->count == 1) {
        return node_is_replaced(n);
    }
    return n->is_isolated || !core_is_published(core) || node_is_joining(n) ||
           (core_is_diverged(core) && !apply_has_alarm(core_apply(core), SCHEMA_ALARM_CORRUPT));
}

static void withdrawal_update(struct node *n)
{
    struct env_exec *exec = n->config.env->exec;
    if (n->stage >= NODE_DRAINING) {
        return;
    }
    bool is_withdrawn = must_withdraw(n);
    net_server_set_withdrawn(n->parts.net, is_withdrawn);
    if (!n->is_isolated && (is_withdrawn || core_is_diverged(driver_core(n->parts.driver)))) {
        exec->ops->timer_start(exec, &n->withdrawal_timer, WITHDRAWAL_POLL_MS);
    }
}

static void on_withdrawal_timer(struct env_timer *timer)
{
    withdrawal_update(container_of(timer, struct node, withdrawal_timer));
}

/* ---- startup ---- */

static void serve(struct node *n)
{
    advance(n, NODE_SERVING);
    httpapi_start(n->httpapi);
    withdrawal_update(n);
    node_listeners_pause(n, false);
    hash_check_runner_start(n->checker);
    service_start(n->parts.service);
    for (size_t i = 0; i < n->config.client_urls.count + n->config.client_http_urls.count; i++) {
        log_info("ready to serve client requests");
    }
    n->config.events->on_serving(n->config.arg);
    log_info("grpc service status changed", LOG_STR("service", ""), LOG_STR("status", "SERVING"));
    node_listeners_log(n);
}

static void fail(struct node *n, int err, const char *text)
{
    n->has_failed = true;
    if (n->config.events->on_fatal != NULL) {
        n->config.events->on_fatal(n->config.arg, err, text);
    }
    node_stop(n);
}

/* Clients are accepted only after the check, so that none reads diverged data. */
static void on_initial_check(void *arg, int err, const char *text)
{
    struct node *n = arg;
    if (err != 0) {
        log_error("checkInitialHashKV failed", LOG_STR("error", text));
        log_at_(LOG_FATAL, NULL, "cannot start", LOG_STR("error", text));
        fail(n, err, text);
    } else if (n->stage < NODE_DRAINING) { /* node_stop cancels the check only after the drain */
        serve(n);
    }
}

static void on_ready(void *arg)
{
    struct node *n = arg;
    if (n->is_isolated) {
        return;
    }
    if (n->config.has_initial_corrupt_check) {
        advance(n, NODE_CHECKING);
        hash_check_runner_run_initial(n->checker, on_initial_check, n);
    } else {
        serve(n);
    }
}

static void on_fatal(void *arg, int err, const char *text)
{
    log_error("stopping after a fatal error; acknowledged writes are on disk",
              LOG_STR("error", text));
    fail(arg, err, text);
}

static void on_diverged(void *arg)
{
    struct node *n = arg;
    log_error(
        "this member serves no keys until its database is replaced. Run `cairnctl doctor` for "
        "the next step");
    driver_diverged(n->parts.driver);
    page_repair_update_marker(&n->page_repair);
    withdrawal_update(n);
    service_on_diverged(n->parts.service);
}

static void compare_soon(void *arg)
{
    struct node *n = arg;
    divergence_check_soon(&n->divergence);
}

void node_start(struct node *n)
{
    advance(n, NODE_STARTING);
    /* With --force-new-cluster the operator has chosen this member's data. */
    if (n->page_repair.marker == RESYNC_MARKER_DIVERGED && !n->config.driver.force_new_cluster) {
        log_error("the stored data of this member differed from the majority when it last ran");
        on_diverged(n);
    } else if (n->page_repair.marker == RESYNC_MARKER_DIVERGED) {
        log_warn("--force-new-cluster continues with data that differed from the old cluster's "
                 "majority");
    }
    backup_agent_start(n->parts.backup);
    page_repair_start(&n->page_repair);
    divergence_check_start(&n->divergence);
    if (n->autopilot != NULL) {
        autopilot_start(n->autopilot);
    }
    node_marker_watch_start(n);
    driver_start(n->parts.driver);
    node_replacement_watch_start(n);
}

/* ---- shutdown: the member and its clients stop concurrently ---- */

void node_maybe_end(struct node *n)
{
    if (n->is_clients_ended && n->is_peers_ended && n->is_backup_ended && n->is_repair_ended &&
        n->is_divergence_ended && !n->marker_watch.is_busy) {
        advance(n, NODE_ENDED);
        n->config.events->on_ended(n->config.arg);
    }
}

static void on_peers_ended(void *arg)
{
    struct node *n = arg;
    ensure(n->stage == NODE_DISCONNECTING && !n->is_peers_ended);
    n->is_peers_ended = true;
    node_maybe_end(n);
}

static void on_backup_ended(void *arg)
{
    struct node *n = arg;
    ensure(n->is_backup_stopping && !n->is_backup_ended);
    n->is_backup_ended = true;
    node_maybe_end(n);
}

static void on_divergence_ended(void *arg)
{
    struct node *n = arg;
    ensure(n->stage == NODE_DISCONNECTING && !n->is_divergence_ended);
    n->is_divergence_ended = true;
    node_maybe_end(n);
}

static void on_repair_ended(void *arg)
{
    struct node *n = arg;
    ensure(n->stage == NODE_DISCONNECTING && !n->is_repair_ended);
    n->is_repair_ended = true;
    node_maybe_end(n);
}

/* Uploads the last changes. */
static void backup_stop(void *arg)
{
    struct node *n = arg;
    if (!n->is_backup_stopping) {
        n->is_backup_stopping = true;
        backup_agent_stop(n->parts.backup, on_backup_ended, n);
    }
}

static void on_auth_changed(void *arg)
{
    struct node *n = arg;
    service_on_auth_changed(n->parts.service);
}

void node_isolate(struct node *n, int err)
{
    if (n->stage < NODE_DRAINING && !n->is_isolated) {
        n->is_isolated = true;
        backup_agent_prepare_stop(n->parts.backup);
        hash_check_runner_stop(n->checker);
        withdrawal_update(n);
        service_fence(n->parts.service, err);
        /* The others may be recreated empty, and their majority must not block `snapshot save`. */
        divergence_check_stop(&n->divergence, NULL);
    }
    peer_transport_stop(n->parts.transport);
}

/* A replaced member is already isolated, so any other has lost its data files. */
static void on_fenced(void *arg)
{
    struct node *n = arg;
    if (n->stage < NODE_DRAINING) {
        node_listeners_pause(n, false);
    }
    node_isolate(n, ERR_RPC_DATA_FILES_LOST);
}

/* The transport may stop now: the leadership transfer is over and everything is committed. */
static void on_driver_stopped(void *arg)
{
    struct node *n = arg;
    advance(n, NODE_DISCONNECTING);
    backup_stop(n);
    page_repair_stop(&n->page_repair, on_repair_ended, n);
    divergence_check_stop(&n->divergence, on_divergence_ended);
    node_peers_stop(n, on_peers_ended);
}

static void on_clients_ended(void *arg)
{
    struct node *n = arg;
    ensure(n->stage >= NODE_DRAINING && !n->is_clients_ended);
    n->is_clients_ended = true;
    node_maybe_end(n);
}

/* Reads for those clients may still be in flight. */
static void on_clients_closed(void *arg)
{
    struct node *n = arg;
    service_drain(n->parts.service, on_clients_ended, n);
}

/* The clients have received GOAWAY, so any request that still arrives was started earlier. */
static void on_clients_notified(void *arg)
{
    struct node *n = arg;
    ensure(n->stage == NODE_DRAINING);
    hash_check_runner_stop(n->checker);
    service_stop(n->parts.service);
    driver_stop(n->parts.driver);
    net_server_stop(n->parts.net, CLIENT_GRACE_MS, on_clients_closed, n);
}

void node_stop(struct node *n)
{
    if (n->stage >= NODE_DRAINING) {
        return;
    }
    advance(n, NODE_DRAINING);
    n->config.env->exec->ops->timer_stop(n->config.env->exec, &n->withdrawal_timer);
    node_marker_watch_stop(n);
    node_replacement_watch_stop(n);
    if (n->autopilot != NULL) {
        autopilot_stop(n->autopilot);
    }
    backup_agent_prepare_stop(n->parts.backup);
    driver_prepare_stop(n->parts.driver);
    net_server_drain(n->parts.net, on_clients_notified, n);
}

/* ---- components ---- */

static int open_tokens(struct node *n, struct buf *error)
{
    struct auth_tokens_options o = n->config.tokens;
    o.disk = n->config.env->disk;
    return auth_tokens_create(&o, error, &n->parts.tokens);
}

static int open_driver(struct node *n, struct buf *error)
{
    struct driver_config dc = n->config.driver;
    dc.env = n->config.env;
    dc.tokens = n->parts.tokens;
    dc.on_ready = on_ready;
    dc.on_fatal = on_fatal;
    dc.on_stopped = on_driver_stopped;
    dc.on_auth_changed = on_auth_changed;
    dc.on_fenced = on_fenced;
    dc.on_fenced_flushed = backup_stop;
    node_hooks_set(&dc);
    dc.arg = n;
    return driver_open(&dc, &n->parts.driver, error);
}

static bool on_backup_status(void *arg, uint64_t requests, struct buf *out)
{
    struct node *n = arg;
    return backup_agent_status(n->parts.backup, requests, out);
}

static void make_checker(struct node *n)
{
    const struct hash_check_runner_options o = {
        .driver = n->parts.driver,
        .peers = &n->peer_client,
        .request_timeout_ms = n->config.service.request_timeout_ms,
        .corrupt_check_ms = n->config.corrupt_check_ms,
        .compact_hash_check_ms = n->config.compact_hash_check_ms,
    };
    n->checker = hash_check_runner_create(&o);
}

/* Ends the marker of the restore that has brought this member into its cluster. */
static bool on_voter(void *arg, size_t voters)
{
    const struct node *n = arg;
    const struct restore_staging dirs = {.disk = n->config.env->disk,
                                         .data_dir = n->config.driver.data_dir};
    const struct restore_marker marker = restore_markers_current(&n->config.markers);
    if (marker.cluster_id == 0 || voters < marker.voters) {
        return marker.cluster_id == 0;
    }
    struct buf cause = BUF_INIT;
    int err = restore_markers_end(&dirs, marker.cluster_id, &cause);
    if (err != 0 && err != ERR_LOCKED) {
        log_warn("cannot remove the marker of a completed restore; the next start tries again",
                 LOG_STR("error", buf_cstr(&cause)));
    }
    buf_deinit(&cause);
    return err != ERR_LOCKED;
}

static void on_join_change(void *arg, const struct autopilot_change *change)
{
    const struct node *n = arg;
    if (n->config.events->on_join_change != NULL) {
        n->config.events->on_join_change(n->config.arg, change);
    }
}

static void make_autopilot(struct node *n)
{
    const struct autopilot_options o = {
        .driver = n->parts.driver,
        .tls = n->config.peer_dial_tls,
        .listed = n->config.driver.initial_cluster,
        .max_learners = n->config.driver.max_learners,
        .request_timeout_ms = n->config.service.request_timeout_ms,
        .on_change = on_join_change,
        .on_removed = node_on_removed,
        .on_voter = on_voter,
        .arg = n,
    };
    ensure(!n->config.has_join_list || n->config.driver.is_existing_cluster);
    n->autopilot = n->config.has_join_list ? autopilot_create(&o) : NULL;
}

static void make_service(struct node *n)
{
    const struct driver_config *dc = &n->config.driver;
    struct service_options so = n->config.service;
    so.driver = n->parts.driver;
    so.pin = dc->pin;
    so.peers = &n->peer_client;
    so.request_bytes_max = dc->request_bytes_max;
    so.txn_ops_max = dc->txn_ops_max;
    so.election_ms = dc->election_ms;
    so.backup = on_backup_status;
    so.backup_arg = n;
    so.conditions = node_conditions;
    so.conditions_arg = n;
    n->parts.service = service_create(&so);
}

static void make_httpapi(struct node *n, size_t message_bytes_max)
{
    const struct node_config *c = &n->config;
    const struct httpapi_options go = {
        .driver = n->parts.driver,
        .service = n->parts.service,
        .metrics = n->parts.metrics,
        .env = c->env,
        .grpc = c->has_json_gateway ? n->parts.grpc : NULL,
        .message_bytes_max = message_bytes_max,
        .cors = c->cors,
        .host_whitelist = c->host_whitelist,
        .rejects_other_sites = c->rejects_other_sites,
        .process = c->host != NULL ? &c->host->process : NULL,
        .has_pprof = c->has_pprof,
        .has_client_cert_auth = c->service.client_cert_auth,
    };
    n->httpapi = httpapi_create(&go);
}

static bool admit(void *arg, struct grpc_call *call, struct slice msg)
{
    struct node *n = arg;
    if (n->config.events->on_call != NULL) {
        n->config.events->on_call(n->config.arg, call, msg);
    }
    return service_admit(n->parts.service, call, msg);
}

static void on_handled(void *arg, struct grpc_call *call, enum grpc_code code, uint64_t took_ns)
{
    const struct node *n = arg;
    service_on_handled(n->parts.service, call, code, took_ns);
    if (n->config.events->on_handled != NULL) {
        n->config.events->on_handled(n->config.arg, call, code, took_ns);
    }
}

static void on_streamed(void *arg, struct grpc_call *call, bool is_sent, uint64_t len)
{
    const struct node *n = arg;
    service_on_streamed(n->parts.service, call, is_sent, len);
}

static void make_rpc(struct node *n)
{
    const struct node_config *c = &n->config;
    const struct grpc_server_options go = {
        .recv_bytes_max = c->driver.request_bytes_max + LIMIT_GRPC_OVERHEAD_BYTES,
        .max_concurrent_streams = c->max_concurrent_streams,
        .response_bytes_max =
            c->memory_max / 8 < LIMIT_RESPONSE_BUFFER_BYTES ? c->memory_max / 8 : 0,
        .ping_min_interval_ms = c->ping_min_ms,
        .ping_interval_ms = c->ping_interval_ms,
        .ping_timeout_ms = c->ping_timeout_ms,
        .on_handled = on_handled,
        .on_streamed = on_streamed,
        .arg = n,
        .admit = admit,
        .admit_arg = n,
    };
    n->parts.grpc = grpc_server_create(c->env, &go);
    service_register(n->parts.service, n->parts.grpc);
    make_httpapi(n, go.recv_bytes_max);
    const struct net_server_options ro = {
        .env = c->env,
        .grpc = n->parts.grpc,
        .quota = {.memory_max = c->memory_max,
                  .connections_max = c->client_connections_max,
                  .streams_max = c->max_concurrent_streams,
                  .request_bytes_max = go.recv_bytes_max},
    };
    n->parts.net = net_server_create(&ro);
}

static int open_backup(struct node *n, struct buf *error)
{
    const struct node_config *c = &n->config;
    struct backup_agent_options o = {
        .driver = n->parts.driver,
        .to = c->backup_to,
        .store = c->backup_store,
        .interval_ms = c->backup_interval_ms,
        .base_age_s = c->backup_base_age_s,
        .piece_bytes = c->backup_piece_bytes,
        .retention = c->backup_retention,
        .machines = c->driver.initial_cluster,
        .data_dir = c->driver.data_dir,
        .encrypt_to = c->backup_encrypt_to,
        .upstream = c->backup_upstream,
        .auth_key_files = c->backup_auth_key_files,
        .tls = c->peer_dial_tls,
        .pool = n->pool,
        .peers = &n->peer_client,
        .request_timeout_ms = c->service.request_timeout_ms,
        .on_verifiable = c->events->on_backup_verifiable,
        .arg = c->arg,
        .on_base_backup = compare_soon,
        .base_backup_arg = n,
    };
    o.to.env = c->env;
    return backup_agent_open(&o, &n->parts.backup, error);
}

int node_open(const struct node_config *config, struct node **out, struct buf *error)
{
    struct node *n = mem_zalloc(sizeof(*n));
    n->config = *config;
    n->withdrawal_timer.fire = on_withdrawal_timer;
    int err = open_tokens(n, error);
    if (err != 0) {
        mem_free(n);
        return err;
    }
    err = open_driver(n, error);
    if (err != 0) {
        auth_tokens_destroy(n->parts.tokens);
        mem_free(n);
        return err;
    }
    n->parts.metrics = metrics_create();
    node_peers_open(n);
    n->page_repair.driver = n->parts.driver;
    n->page_repair.data_dir = n->config.driver.data_dir;
    n->page_repair.tls = n->config.peer_dial_tls;
    n->page_repair.pool = n->pool;
    n->page_repair.marker = resync_marker_get(config->env->disk, config->driver.data_dir);
    n->page_repair.on_repaired = compare_soon;
    n->page_repair.arg = n;
    n->parts.divergence = &n->divergence;
    n->divergence = (struct divergence_check){.driver = n->parts.driver,
                                              .tls = n->config.peer_dial_tls,
                                              .pool = n->pool,
                                              .pause_ms = config->divergence_pause_ms,
                                              .on_diverged = on_diverged,
                                              .arg = n};
    make_checker(n);
    make_autopilot(n);
    make_service(n);
    make_rpc(n);
    err = open_backup(n, error);
    if (err != 0) {
        node_close(n);
        return err;
    }
    *out = n;
    return 0;
}

void node_close(struct node *n)
{
    ensure(n->stage == NODE_ENDED || n->stage < NODE_STARTING);
    net_server_destroy(n->parts.net);
    httpapi_destroy(n->httpapi);
    grpc_server_destroy(n->parts.grpc);
    node_peers_close(n);
    backup_agent_close(n->parts.backup);
    driver_close(n->parts.driver);
    auth_tokens_destroy(n->parts.tokens);
    autopilot_destroy(n->autopilot);
    hash_check_runner_destroy(n->checker);
    service_destroy(n->parts.service);
    metrics_destroy(n->parts.metrics);
    mem_free(n);
}

/* ---- accessors ---- */

enum node_stage node_stage(const struct node *n)
{
    return n->stage;
}

void node_verification_ended(struct node *n, const char *problem)
{
    backup_agent_verified(n->parts.backup, problem);
}

bool node_has_failed(const struct node *n)
{
    return n->has_failed;
}

const struct node_parts *node_parts(const struct node *n)
{
    return &n->parts;
}
