/* SPDX-License-Identifier: Apache-2.0
 *
 * node/node: the order of a start and of a stop.  See node.h.
 */
#include "node/node.h"

#include <stdio.h>

#include "node/internal.h"
#include "base/limits.h"
#include "base/log.h"

enum { CLIENT_GRACE_MS = 7000 }; /* open streams at a stop: T of client-api 2.0.4 */

static void advance(struct assembly *a, enum assembly_stage stage)
{
    ensure(stage > a->stage);
    a->stage = stage;
}

/* ---- start ---- */

static void serve(struct assembly *a)
{
    advance(a, ASSEMBLY_SERVING);
    assembly_doors_hold(a, false);
    service_start(a->parts.service);
    for (size_t i = 0; i < a->config.client_urls.count + a->config.client_http_urls.count; i++) {
        log_info("ready to serve client requests");
    }
    a->config.events->on_serving(a->config.arg);
    log_info("grpc service status changed", LOG_STR("service", ""), LOG_STR("status", "SERVING"));
    assembly_doors_tell(a);
}

static void fail(struct assembly *a, int err, const char *text)
{
    a->has_failed = true;
    if (a->config.events->on_fatal != NULL) {
        a->config.events->on_fatal(a->config.arg, err, text);
    }
    assembly_stop(a);
}

/* Clients come in only now: not one of them reads what differs from the others. */
static void on_initial_check(void *arg, int err, const char *text)
{
    struct assembly *a = arg;
    if (err != 0) {
        log_at_(LOG_FATAL, NULL, "checkInitialHashKV failed", LOG_STR("error", text));
        fail(a, err, text);
    } else {
        serve(a);
    }
}

static void on_ready(void *arg)
{
    struct assembly *a = arg;
    if (a->config.has_initial_corrupt_check) {
        advance(a, ASSEMBLY_CHECKING);
        service_check_initial(a->parts.service, on_initial_check, a);
    } else {
        serve(a);
    }
}

static void on_fatal(void *arg, int err, const char *text)
{
    log_error("the member cannot go on and stops; acknowledged writes are on the disk",
              LOG_STR("error", text));
    fail(arg, err, text);
}

static void on_diverged(void *arg)
{
    struct assembly *a = arg;
    log_error(
        "this member serves no keys until its database is replaced. Run `cairnctl doctor` for "
        "the next step");
    driver_diverged(a->parts.driver);
    assembly_mend_note(&a->mend);
    service_diverged(a->parts.service);
}

static void on_repaired(void *arg)
{
    struct assembly *a = arg;
    assembly_compare_soon(&a->compare);
}

void assembly_start(struct assembly *a)
{
    advance(a, ASSEMBLY_STARTING);
    /* With --force-new-cluster the operator has chosen this member's data. */
    if (a->mend.noted == REPAIR_NOTE_DIVERGED && !a->config.driver.force_new_cluster) {
        log_error("the stored data of this member differed from the majority when it last ran");
        on_diverged(a);
    } else if (a->mend.noted == REPAIR_NOTE_DIVERGED) {
        log_warn("--force-new-cluster continues with data that differed from the old cluster's "
                 "majority");
    }
    assembly_backup_start(&a->backup);
    assembly_mend_start(&a->mend);
    assembly_compare_start(&a->compare);
    driver_start(a->parts.driver);
}

/* ---- stop: two things at a time, the member's and its clients' ---- */

static void end_maybe(struct assembly *a)
{
    if (a->is_clients_ended && a->is_peers_ended && a->is_backup_ended && a->is_mend_ended &&
        a->is_compare_ended) {
        advance(a, ASSEMBLY_ENDED);
        a->config.events->on_ended(a->config.arg);
    }
}

static void on_peers_ended(void *arg)
{
    struct assembly *a = arg;
    a->is_peers_ended = true;
    end_maybe(a);
}

static void on_backup_ended(void *arg)
{
    struct assembly *a = arg;
    a->is_backup_ended = true;
    end_maybe(a);
}

static void on_compare_ended(void *arg)
{
    struct assembly *a = arg;
    a->is_compare_ended = true;
    end_maybe(a);
}

static void on_mend_ended(void *arg)
{
    struct assembly *a = arg;
    a->is_mend_ended = true;
    end_maybe(a);
}

/* Uploads the last changes. */
static void backup_stop(void *arg)
{
    struct assembly *a = arg;
    if (!a->is_backup_stopping) {
        a->is_backup_stopping = true;
        assembly_backup_stop(&a->backup, on_backup_ended, a);
    }
}

/* The data files are lost. Without its transport the member counts as down for the others. */
static void on_fenced(void *arg)
{
    struct assembly *a = arg;
    if (a->stage < ASSEMBLY_LEAVING) {
        assembly_backup_leave(&a->backup);
        assembly_doors_hold(a, false);
        service_fence(a->parts.service);
        /* The others may be recreated empty, and their majority must not block `snapshot save`. */
        assembly_compare_stop(&a->compare, NULL);
    }
    peer_transport_stop(a->parts.transport);
}

/* Only now: leadership was handed over through them, and everything is in the database. */
static void on_driver_stopped(void *arg)
{
    struct assembly *a = arg;
    advance(a, ASSEMBLY_PARTING);
    backup_stop(a);
    assembly_mend_stop(&a->mend, on_mend_ended, a);
    assembly_compare_stop(&a->compare, on_compare_ended);
    assembly_peers_stop(a, on_peers_ended);
}

static void on_clients_ended(void *arg)
{
    struct assembly *a = arg;
    a->is_clients_ended = true;
    end_maybe(a);
}

/* What was read for them may still be under way. */
static void on_clients_gone(void *arg)
{
    struct assembly *a = arg;
    service_end(a->parts.service, on_clients_ended, a);
}

/* What comes in now was begun before they knew. */
static void on_clients_told(void *arg)
{
    struct assembly *a = arg;
    service_stop(a->parts.service);
    driver_stop(a->parts.driver);
    net_server_stop(a->parts.net, CLIENT_GRACE_MS, on_clients_gone, a);
}

void assembly_stop(struct assembly *a)
{
    if (a->stage >= ASSEMBLY_LEAVING) {
        return;
    }
    ensure(a->stage >= ASSEMBLY_STARTING);
    advance(a, ASSEMBLY_LEAVING);
    assembly_backup_leave(&a->backup);
    driver_leave(a->parts.driver);
    net_server_drain(a->parts.net, on_clients_told, a);
}

/* ---- the parts ---- */

static int open_tokens(struct assembly *a, char *text)
{
    struct auth_tokens_options o = a->config.tokens;
    struct buf why = BUF_INIT;
    o.disk = a->config.env->disk;
    int err = auth_tokens_create(&o, &why, &a->parts.tokens);
    if (err != 0) {
        (void)snprintf(text, DRIVER_TEXT_BYTES, "%s", buf_cstr(&why));
    }
    buf_deinit(&why);
    return err;
}

static int open_driver(struct assembly *a, char *text)
{
    struct driver_config dc = a->config.driver;
    dc.env = a->config.env;
    dc.tokens = a->parts.tokens;
    dc.on_ready = on_ready;
    dc.on_fatal = on_fatal;
    dc.on_stopped = on_driver_stopped;
    dc.on_fenced = on_fenced;
    dc.on_fenced_flushed = backup_stop;
    assembly_hooks_set(&dc);
    dc.arg = a;
    return driver_open(&dc, &a->parts.driver, text);
}

static bool backup_status(void *arg, uint64_t requests, struct buf *out)
{
    struct assembly *a = arg;
    return assembly_backup_status(&a->backup, requests, out);
}

static void make_service(struct assembly *a)
{
    const struct driver_config *dc = &a->config.driver;
    struct service_options so = a->config.service;
    so.driver = a->parts.driver;
    so.peers = &a->asker;
    so.request_bytes_max = dc->request_bytes_max;
    so.txn_ops_max = dc->txn_ops_max;
    so.election_ms = dc->election_ms;
    so.backup = backup_status;
    so.backup_arg = a;
    so.conditions = assembly_conditions;
    so.conditions_arg = a;
    a->parts.service = service_create(&so);
}

static void make_gateway(struct assembly *a, size_t message_bytes_max)
{
    const struct assembly_config *c = &a->config;
    const struct web_options go = {
        .driver = a->parts.driver,
        .service = a->parts.service,
        .metrics = a->parts.metrics,
        .env = c->env,
        .grpc = c->has_json_gateway ? a->parts.grpc : NULL,
        .message_bytes_max = message_bytes_max,
        .cors = c->cors,
        .host_whitelist = c->host_whitelist,
        .console = c->console,
        .process = c->machine != NULL ? &c->machine->process : NULL,
        .has_pprof = c->has_pprof,
        .has_client_cert_auth = c->service.client_cert_auth,
    };
    a->web = web_create(&go);
}

static bool admit(void *arg, struct grpc_call *call, struct slice msg)
{
    struct assembly *a = arg;
    if (a->config.events->on_call != NULL) {
        a->config.events->on_call(a->config.arg, call, msg);
    }
    return service_admit(a->parts.service, call, msg);
}

static void handled(void *arg, struct grpc_call *call, enum grpc_code code, uint64_t took_ns)
{
    const struct assembly *a = arg;
    service_handled(a->parts.service, call, code, took_ns);
    if (a->config.events->on_handled != NULL) {
        a->config.events->on_handled(a->config.arg, call, code, took_ns);
    }
}

static void streamed(void *arg, struct grpc_call *call, bool is_sent, uint64_t len)
{
    const struct assembly *a = arg;
    service_streamed(a->parts.service, call, is_sent, len);
}

static void make_rpc(struct assembly *a)
{
    const struct assembly_config *c = &a->config;
    const struct grpc_server_options go = {
        .recv_bytes_max = c->driver.request_bytes_max + LIMIT_GRPC_OVERHEAD_BYTES,
        .max_concurrent_streams = c->max_concurrent_streams,
        .response_bytes_max =
            c->memory_max / 8 < LIMIT_RESPONSE_BUFFER_BYTES ? c->memory_max / 8 : 0,
        .ping_min_interval_ms = c->ping_min_ms,
        .ping_interval_ms = c->ping_interval_ms,
        .ping_timeout_ms = c->ping_timeout_ms,
        .on_handled = handled,
        .on_streamed = streamed,
        .arg = a,
        .admit = admit,
        .admit_arg = a,
    };
    a->parts.grpc = grpc_server_create(c->env, &go);
    service_register(a->parts.service, a->parts.grpc);
    make_gateway(a, go.recv_bytes_max);
    const struct net_server_options ro = {
        .env = c->env,
        .grpc = a->parts.grpc,
        .share = {.memory_max = c->memory_max,
                  .connections_max = c->client_connections_max,
                  .streams_max = c->max_concurrent_streams,
                  .request_bytes_max = go.recv_bytes_max},
    };
    a->parts.net = net_server_create(&ro);
}

static int open_backup(struct assembly *a, char *text)
{
    struct object_options o = a->config.backup_to;
    o.env = a->config.env;
    a->parts.backup = &a->backup;
    a->backup.keep = a->config.backup_keep;
    a->backup.image_age_s = a->config.backup_image_age_s;
    a->backup.piece_bytes = a->config.backup_piece_bytes;
    a->backup.data_dir = a->config.driver.data_dir;
    a->backup.tls = a->config.peer_dial_tls;
    a->backup.pool = a->pool;
    a->backup.auth_key_files = a->config.backup_auth_key_files;
    a->backup.encrypt_to = a->config.backup_encrypt_to;
    a->backup.peers = &a->asker;
    a->backup.ask_timeout_ms = a->config.service.request_timeout_ms;
    a->backup.on_proved = a->config.events->on_backup_proved;
    a->backup.on_proved_arg = a->config.arg;
    if (a->config.backup_store != NULL) {
        assembly_backup_begin(&a->backup, a->config.backup_store, a->config.backup_interval_ms,
                              a->parts.driver);
        return 0;
    }
    return assembly_backup_open(&a->backup, &o, a->config.backup_interval_ms, a->parts.driver,
                                text);
}

int assembly_open(const struct assembly_config *config, struct assembly **out,
                  char text[DRIVER_TEXT_BYTES])
{
    struct assembly *a = mem_zalloc(sizeof(*a));
    a->config = *config;
    int err = open_tokens(a, text);
    if (err != 0) {
        mem_free(a);
        return err;
    }
    err = open_driver(a, text);
    if (err != 0) {
        auth_tokens_destroy(a->parts.tokens);
        mem_free(a);
        return err;
    }
    a->parts.metrics = metrics_create();
    assembly_peers_open(a);
    a->mend.driver = a->parts.driver;
    a->mend.data_dir = a->config.driver.data_dir;
    a->mend.tls = a->config.peer_dial_tls;
    a->mend.pool = a->pool;
    a->mend.noted = repair_note_get(config->env->disk, config->driver.data_dir);
    a->mend.on_repaired = on_repaired;
    a->mend.arg = a;
    a->parts.compare = &a->compare;
    a->compare = (struct assembly_compare){.driver = a->parts.driver,
                                           .tls = a->config.peer_dial_tls,
                                           .pool = a->pool,
                                           .rest_ms = config->compare_rest_ms,
                                           .on_diverged = on_diverged,
                                           .arg = a};
    make_service(a);
    make_rpc(a);
    err = open_backup(a, text);
    if (err != 0) {
        assembly_destroy(a);
        return err;
    }
    *out = a;
    return 0;
}

void assembly_destroy(struct assembly *a)
{
    ensure(a->stage == ASSEMBLY_ENDED || a->stage < ASSEMBLY_STARTING);
    net_server_destroy(a->parts.net);
    web_destroy(a->web);
    grpc_server_destroy(a->parts.grpc);
    assembly_peers_close(a);
    assembly_backup_close(&a->backup);
    driver_close(a->parts.driver);
    auth_tokens_destroy(a->parts.tokens);
    service_destroy(a->parts.service);
    metrics_destroy(a->parts.metrics);
    mem_free(a);
}

/* ---- looking ---- */

enum assembly_stage assembly_stage(const struct assembly *a)
{
    return a->stage;
}

void assembly_check_ended(struct assembly *a, const char *problem)
{
    assembly_backup_checked(&a->backup, problem);
}

bool assembly_has_failed(const struct assembly *a)
{
    return a->has_failed;
}

const struct assembly_parts *assembly_parts(const struct assembly *a)
{
    return &a->parts;
}
