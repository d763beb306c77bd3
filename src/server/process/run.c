/* SPDX-License-Identifier: Apache-2.0
 *
 * The startup steps, in etcd's order. See run.h.
 */
#include "process/run.h"

#include <string.h>

#include "base/log.h"
#include "os/os.h"
#include "process/startup_error.h"
#include "config/redact.h"
#include "certificates/renewal.h"
#include "process/discovery_v3.h"
#include "standby/standby.h"

enum { FD_LIMIT_MIN = 150, DISK_FULL_RETRY_MS = 2000 };

int server_run_failed(const struct server_run *r, const char *etcd_message, const char *text)
{
    const struct config *c = &r->config;
    struct buf shown = BUF_INIT, backup_to = BUF_INIT;
    redact_urls(flag_text(r->flags, FLAG_ID_BACKUP_TO), &backup_to);
    redact_urls(text, &shown);
    text = buf_cstr(&shown);
    const struct startup_error facts = {
        .facts = *error_facts(),
        .is_standby = flag_text(r->flags, FLAG_ID_STANDBY_OF)[0] != '\0',
        .name = flag_text(r->flags, FLAG_ID_NAME),
        .data_dir = c->data_dir,
        .initial_cluster = c->initial_cluster == NULL ? "" : c->initial_cluster,
        .advertise_peer = c->advertise_peer == NULL ? "" : c->advertise_peer,
        .backup_to = buf_cstr(&backup_to),
        .wal_dir = flag_text(r->flags, FLAG_ID_WAL_DIR),
        .has_join_list = c->server.member.has_join_list,
    };
    struct buf problem = BUF_INIT, next = BUF_INIT;
    if (!r->is_etcd) {
        startup_error_explain(&facts, &problem, &next);
    }
    if (r->is_etcd) {
        log_at_(LOG_FATAL, NULL, etcd_message, LOG_STR("error", text));
    } else if (problem.len == 0) {
        log_at_(LOG_FATAL, NULL, "cannot start", LOG_STR("error", text));
    } else {
        log_at_(LOG_FATAL, NULL, buf_cstr(&problem), LOG_STR("next", buf_cstr(&next)),
                LOG_STR("error", text));
    }
    buf_deinit(&problem);
    buf_deinit(&next);
    buf_deinit(&backup_to);
    buf_deinit(&shown);
    return SERVER_RUN_ERROR;
}

static int start_failed(const struct server_run *r, const char *text)
{
    if (r->is_etcd) {
        config_log_closing(&r->config, "closing etcd server");
        config_log_closing(&r->config, "closed etcd server");
    }
    return server_run_failed(r, "discovery failed", text);
}

static int bootstrap_failed(const struct server_run *r, const char *text)
{
    if (r->is_etcd) {
        log_error("bootstrap failed", LOG_STR("error", text));
    }
    return start_failed(r, text);
}

/* ---- configuration and local checks ---- */

static int make_config(struct server_run *r)
{
    char host[OS_HOST_NAME_MAX] = "";
    int err = os_default_host(host, sizeof(host));
    if (err != 0) {
        host[0] = 0;
    }
    if (config_build(r->flags, host, &r->config, &r->error) != 0) {
        log_warn("failed to verify flags", LOG_STR("error", buf_cstr(&r->error)));
        return SERVER_RUN_ERROR;
    }
    r->config.server.member.env = r->env;
    r->config.server.member.host = &server_host;
    struct driver_config *dc = &r->config.server.member.driver;
    dc->auto_upgrade = r->is_etcd || dc->pin != NULL;
    if (config_uses_default_host(&r->config)) {
        log_info("detected default host for advertise", LOG_STR("host", host));
    }
    if (err != 0) {
        log_info("failed to detect default host", LOG_STR("error", "could not find default route"));
    }
    if (flag_text(r->flags, FLAG_ID_DATA_DIR)[0] == 0) {
        log_warn("'data-dir' was empty; using default", LOG_STR("data-dir", r->config.data_dir));
    }
    return SERVER_RUN_CONTINUE;
}

static int check_data_dir(struct server_run *r)
{
    const struct restore_staging dirs = startup_directories(&r->config.server.member);
    int rc = server_data_dir_check(r);
    r->is_initialized = startup_has_data(startup_inspect(&dirs));
    return rc;
}

static int open_pki(struct server_run *r)
{
    return cert_renewal_create(r->env, &r->config, &r->tls.pki, &r->error) == 0
               ? SERVER_RUN_CONTINUE
               : start_failed(r, buf_cstr(&r->error));
}

static int open_tls(struct server_run *r,
                    enum server_tls_result (*open)(struct server_tls *t, struct env *env,
                                                   struct config *c, struct buf *error))
{
    switch (open(&r->tls, r->env, &r->config, &r->error)) {
    case SERVER_TLS_OK: break;
    case SERVER_TLS_BOOTSTRAP_FAILED: return bootstrap_failed(r, buf_cstr(&r->error));
    case SERVER_TLS_DISCOVERY_FAILED: return start_failed(r, buf_cstr(&r->error));
    case SERVER_TLS_LISTENER_FAILED:
        return server_run_failed(r, "listener failed", buf_cstr(&r->error));
    case SERVER_TLS_LOGGED: return SERVER_RUN_ERROR;
    }
    return SERVER_RUN_CONTINUE;
}

static int open_peer_tls(struct server_run *r)
{
    config_log_listeners(&r->config);
    return open_tls(r, server_tls_open_peer);
}

static int open_client_tls(struct server_run *r)
{
    return open_tls(r, server_tls_open_client);
}

/* With a shared CA only current members pass as peers, so a machine whose old ID was removed could
 * never finish its join. */
static int check_join_tls(struct server_run *r)
{
    if (r->config.server.member.has_join_list && r->tls.peer_source.admits_clients) {
        return start_failed(
            r, "cannot use --join: the peer port cannot tell members from clients. Use "
               "a separate CA for peers (--peer-trusted-ca-file), or list the "
               "members' common names in --peer-cert-allowed-cn");
    }
    return SERVER_RUN_CONTINUE;
}

/* The member may wait without a time limit for discovery or a restore. Once it is open, it runs its
 * own watch. */
static int start_renewal(struct server_run *r)
{
    if (r->tls.pki != NULL) {
        server_tls_watch_start(&r->renewal, r->env, &r->tls);
    }
    return SERVER_RUN_CONTINUE;
}

static int probe_addresses(struct server_run *r)
{
    buf_clear(&r->error);
    if (config_check_listeners(&r->config, &r->error) != 0 ||
        node_probe_ports(&r->config.server.member, &r->error) != 0) {
        return start_failed(r, buf_cstr(&r->error));
    }
    os_loop_run_for(r->env, 1); /* the event loop closes the probe sockets */
    return SERVER_RUN_CONTINUE;
}

static int raise_fd_limit(struct server_run *r)
{
    (void)r;
    uint64_t fds = os_fd_limit_raise();
    if (fds <= FD_LIMIT_MIN) {
        log_at_(LOG_FATAL, NULL,
                "file descriptor limit of etcd process is too low; please set higher",
                LOG_U64("limit", fds), LOG_U64("recommended-limit", FD_LIMIT_MIN));
        return SERVER_RUN_ERROR;
    }
    return SERVER_RUN_CONTINUE;
}

/* ---- finding the other members ---- */

/* --discovery-srv */
static int discover_srv(struct server_run *r)
{
    if (r->is_initialized || flag_text(r->flags, FLAG_ID_DISCOVERY_SRV)[0] == 0) {
        return SERVER_RUN_CONTINUE;
    }
    if (config_discover_srv(&r->config, &r->error) != 0) {
        return start_failed(r, buf_cstr(&r->error));
    }
    return open_tls(r, server_tls_set_peer_name);
}

static int check_cluster(struct server_run *r)
{
    if (config_check_cluster(&r->config, r->is_initialized, &r->error) != 0) {
        return start_failed(r, buf_cstr(&r->error));
    }
    config_infer_local_address(&r->config);
    if (r->config.local_address[0] != 0) {
        int err = os_env_source_set(r->env, r->config.local_address);
        ensure(err == 0); /* already validated as an IP address */
    }
    config_log_starting(&r->config, r->is_initialized);
    return SERVER_RUN_CONTINUE;
}

static int lock_memory(struct server_run *r)
{
    if (flag_bool(r->flags, FLAG_ID_MEMORY_MLOCK) && os_mlockall() != 0) {
        buf_clear(&r->error);
        os_append_errno(&r->error);
        return start_failed(r, buf_cstr(&r->error));
    }
    return SERVER_RUN_CONTINUE;
}

/* Logs what etcd logs for any failure of v3 discovery. */
static int discovery_failed(struct server_run *r)
{
    const char *raw = flag_text(r->flags, FLAG_ID_DISCOVERY_ENDPOINTS);
    struct buf shown = BUF_INIT;
    struct strv redacted = {0};
    redact_setting("discovery-endpoints", raw, &shown);
    strv_add(&redacted, buf_slice(&shown));
    const struct strv *endpoints =
        strcmp(buf_cstr(&shown), raw) == 0 ? &r->config.discovery_endpoints : &redacted;
    const char *text = buf_cstr(&r->error);
    log_error("bootstrap failed", LOG_STR("error", text));
    config_log_closing(&r->config, "closing etcd server");
    config_log_closing(&r->config, "closed etcd server");
    log_warn("failed to bootstrap; discovery token was already used",
             LOG_STR("discovery-token", flag_text(r->flags, FLAG_ID_DISCOVERY_TOKEN)),
             LOG_STRS("discovery-endpoints", endpoints->items, endpoints->count),
             LOG_STR("error", text));
    log_warn("do not reuse discovery token; generate a new one to bootstrap a cluster");
    strv_deinit(&redacted);
    buf_deinit(&shown);
    return SERVER_RUN_ERROR;
}

/* v3 discovery: waits until all members have registered. */
static int discover_v3(struct server_run *r)
{
    if (r->config.discovery_endpoints.count == 0) {
        return SERVER_RUN_CONTINUE;
    }
    if (r->is_initialized) {
        char *wal = server_wal_dir(r);
        log_warn("discovery token is ignored since cluster already initialized; valid logs are "
                 "found",
                 LOG_STR("wal-dir", wal));
        mem_free(wal);
        return SERVER_RUN_CONTINUE;
    }
    if (r->config.server.member.driver.is_existing_cluster ||
        flag_text(r->flags, FLAG_ID_STANDBY_OF)[0] != '\0') {
        return SERVER_RUN_CONTINUE; /* the next step rejects these combinations */
    }
    return server_discover_v3(r->env, &r->config, &r->error) == 0 ? SERVER_RUN_CONTINUE
                                                                  : discovery_failed(r);
}

/* ---- the member ---- */

static void on_end(void *arg, int rc)
{
    struct server_run *r = arg;
    r->rc = rc;
    os_loop_stop(r->env);
}

void server_startup_status(void *arg, const char *text)
{
    struct buf state = BUF_INIT;
    (void)arg;
    buf_printf(&state, "STATUS=%s\nEXTEND_TIMEOUT_USEC=60000000", text);
    (void)!os_sd_notify(buf_cstr(&state));
    buf_deinit(&state);
}

/* A member with data waits for disk space, because its cluster needs it back unattended. */
static int create(struct server_run *r, struct buf *error)
{
    const struct env_wait wait = os_wait(r->env);
    for (;;) {
        int err = server_create(&r->config.server, on_end, r, &r->server, error);
        if (err != ERR_NO_SPACE || !r->startup.has_data) {
            return err;
        }
        log_error("the disk is full; the member starts when there is space",
                  LOG_STR("next", STARTUP_DISK_FULL_ADVICE), LOG_STR("error", buf_cstr(error)));
        server_startup_status(r, "the disk is full; waiting for space");
        buf_clear(error);
        error_facts_set(CAUSE_NONE, "");
        wait.pause(wait.arg, DISK_FULL_RETRY_MS);
    }
}

static int open_member(void *run, struct buf *error)
{
    struct server_run *r = run;
    struct server_config *sc = &r->config.server;
    int err = r->startup.has_data ? 0 : server_first_start(r, error);
    server_tls_watch_join(&r->renewal);
    sc->on_ready = r->on_serving;
    sc->tls = server_tls_is_used(&r->tls) ? &r->tls : NULL;
    if (err != 0) {
        return err;
    }
    return create(r, error);
}

static bool is_stopping(void *run)
{
    return ((const struct server_run *)run)->is_stopping;
}

/* These settings restore nothing any more, but they show that the administrator expects data. */
static bool is_set_to_restore(const struct flags *f)
{
    const char *point = flag_text(f, FLAG_ID_REMOVED_RESTORE);
    bool has_point = point[0] != '\0' && strcmp(point, "refuse") != 0 &&
                     strcmp(point, "ask") != 0 && strcmp(point, "none") != 0;
    return has_point || flag_text(f, FLAG_ID_REMOVED_RESTORE_FROM)[0] != '\0';
}

static struct startup_options startup_options_of(struct server_run *r)
{
    const struct flags *f = r->flags;
    return (struct startup_options){
        .config = &r->config.server.member,
        .peer_urls = &r->config.advertise_peer_urls,
        .wait = os_wait(r->env),
        .replaced_list = f->replaced_list == NULL ? "" : f->replaced_list,
        .is_set_to_restore = is_set_to_restore(f),
        .repairs = flag_bool(f, FLAG_ID_REPAIR),
        .open_member = open_member,
        .open_standby = server_standby_open,
        .on_status = server_startup_status,
        .is_canceled = is_stopping,
        .arg = r,
    };
}

/* A standby opens no peer port, and takes no part in a restore. */
static bool awaits_repairs(const struct server_run *r)
{
    const struct node_config *member = &r->config.server.member;
    return member->has_join_list && !member->has_standby_source && !r->is_stopping;
}

/* Stays up after the failure in r->error. Returns the exit status. */
static int repair_await(struct server_run *r, enum startup_retry retry)
{
    const struct startup_options o = startup_options_of(r);
    const struct driver_config *member = &o.config->driver;
    struct buf reason = BUF_INIT;
    buf_printf(&reason, "the data of member %s is unusable: %s. With --join, ", member->name,
               buf_cstr(&r->error));
    startup_error_advise_join(member->data_dir, member->wal_dir, &reason);
    buf_clear(&r->error);
    server_tls_watch_join(&r->renewal);
    (void)start_renewal(r);
    os_loop_run_for(r->env, 1); /* the event loop closes the member's listeners */
    int err = startup_repair_await(&o, buf_cstr(&reason), retry, &r->error);
    server_tls_watch_join(&r->renewal);
    buf_deinit(&reason);
    if (err != 0 && !r->is_stopping) {
        return start_failed(r, buf_cstr(&r->error));
    }
    r->must_restart = true;
    return 0;
}

static enum startup_retry retry_after(const struct server_run *r, int err)
{
    if (err == ERR_IO) {
        return STARTUP_RETRY_LATER;
    }
    return err == ERR_DATABASE && flag_bool(r->flags, FLAG_ID_REPAIR) ? STARTUP_RETRY_WITH_PEER
                                                                      : STARTUP_RETRY_AFTER_CHANGE;
}

static int start_member(struct server_run *r)
{
    const struct startup_options o = startup_options_of(r);
    buf_clear(&r->error);
    int err = startup_run(&o, &r->startup, &r->error);
    bool has_data = r->startup.has_data || r->is_initialized;
    if ((startup_is_data_error(err) || err == ERR_IO) && has_data && awaits_repairs(r)) {
        return repair_await(r, retry_after(r, err));
    }
    if (err != 0) {
        return bootstrap_failed(r, buf_cstr(&r->error));
    }
    config_log_serving(&r->config, server_member_id(r->server), server_quota_bytes(r->server));
    return SERVER_RUN_CONTINUE;
}

static const struct {
    const char *name;
    int (*run)(struct server_run *r);
} steps[] = {
    {"configuration", make_config},
    {"data directory", check_data_dir},
    {"PKI", open_pki},
    {"peer TLS", open_peer_tls},
    {"client TLS", open_client_tls},
    {"TLS for --join", check_join_tls},
    {"addresses", probe_addresses},
    {"descriptors", raise_fd_limit},
    {"SRV discovery", discover_srv},
    {"cluster", check_cluster},
    {"memory", lock_memory},
    {"renewal", start_renewal},
    {"v3 discovery", discover_v3},
    {"member", start_member},
};

int server_run(struct server_run *r)
{
    for (size_t i = 0; i < ARRAY_LEN(steps); i++) {
        r->step = steps[i].name;
        error_facts_set(CAUSE_NONE, "");
        int rc = steps[i].run(r);
        if (rc != SERVER_RUN_CONTINUE) {
            server_tls_watch_join(&r->renewal);
            standby_close(r->config.server.standby);
            return rc;
        }
    }
    r->step = "running";
    os_loop_run(r->env);
    r->must_restart = server_must_restart(r->server);
    bool is_removed = server_is_removed(r->server);
    buf_clear(&r->error);
    int failure = server_failure(r->server, &r->error);
    server_destroy(r->server);
    r->server = NULL;
    if (is_removed && r->config.server.member.has_join_list) {
        const struct restore_staging dirs = startup_directories(&r->config.server.member);
        r->must_restart = startup_removal_record(&dirs);
    }
    standby_close(r->config.server.standby);
    config_log_closing(&r->config, "closed etcd server");
    if (startup_is_data_error(failure) && !r->must_restart && !is_removed && awaits_repairs(r)) {
        return repair_await(r, STARTUP_RETRY_LATER);
    }
    return r->rc;
}

void server_run_stop(struct server_run *r)
{
    r->is_stopping = true;
    if (r->server != NULL) {
        config_log_closing(&r->config, "closing etcd server");
        server_stop(r->server);
    }
}

void server_run_init(struct server_run *r, struct env *env, struct flags *flags)
{
    *r = (struct server_run){.env = env, .flags = flags, .error = BUF_INIT};
}

void server_run_deinit(struct server_run *r)
{
    cluster_query_result_deinit(&r->queried);
    config_deinit(&r->config);
    server_tls_close(&r->tls);
    client_tls_close(&r->standby_tls);
    buf_deinit(&r->error);
}
