/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns parsed flags into the server's configuration: validation with etcd's messages (cli.md 1.6),
 * derived defaults, and the startup log lines.
 *
 * Ownership: server_config points to strings and lists that struct config or its flags own.
 * Thread: main, at startup.
 * Errors: ERR_INVALID unless stated otherwise, with the message appended to `error`.
 */
#ifndef CONFIG_CONFIG_H
#define CONFIG_CONFIG_H

#include "node/node.h"
#include "base/strv.h"
#include "os/log_sink.h"
#include "config/flags.h"
#include "tracing/span_exporter.h"

enum { CONFIG_IP_MAX = 46 };

struct standby;

struct server_config {
    struct node_config member; /* the server sets its events, arg and bounds */
    uint64_t slow_request_ns;  /* slower unary calls are logged */
    bool is_metrics_extensive;
    const char *audit_log; /* path; "": none */
    bool audit_reads;
    uint64_t audit_bytes_max; /* size at which the file is rotated */
    uint32_t audit_files_max; /* rotated files to keep */
    struct tracing_config tracing;
    /* the validated list; owned by the flags, which outlive the server */
    const char *feature_gates;
    struct server_tls *tls;  /* watched for renewed certificates; NULL: no TLS */
    struct standby *standby; /* started and stopped with the member; NULL: it is no standby */
    /* called when the member serves clients, with the arg of server_create */
    void (*on_ready)(void *arg);
};

struct config {
    struct flags *flags;
    struct strv listen_client;
    struct strv listen_client_http;
    struct strv listen_metrics;
    struct strv cors;
    struct strv host_whitelist;
    struct strv listen_peer;
    struct strv advertise_peer_urls;
    struct strv advertise_client_urls;
    struct strv discovery_endpoints;
    char *real_data_dir;
    char *data_dir;
    char *initial_cluster;
    char *advertise_peer;   /* advertise_peer_urls, comma-separated */
    char *advertise_client; /* advertise_client_urls, comma-separated */
    bool uses_default_host;
    /* source address for dialing peers; "": the kernel chooses */
    char local_address[CONFIG_IP_MAX];
    struct server_config server;
};

/* Validates --logger, --log-outputs, log rotation, --log-level and --log-format, before the log
 * is opened. ERR_UNSUPPORTED means that etcd panics: print the message to stderr unchanged and
 * exit. */
MUST_USE int config_check_log(const struct flags *f, enum log_level *out_level, struct buf *error);
/* Parses the rotation settings for the file in --log-outputs. out->bytes_max is 0 if rotation is
 * off. `error` must be empty. */
MUST_USE int config_log_rotation(const struct flags *f, struct os_log_rotation *out,
                                 struct buf *error);
/* Validates --join, if it is set, and derives the initial cluster and the default URLs from it. Call
 * it before config_check. */
MUST_USE int config_expand_join(struct flags *f, struct buf *error);
/* Runs the remaining checks of step 1 (cli.md 1.6) and logs their warnings. ERR_NOT_FOUND means
 * that the advertised client URLs are missing, for which etcd logs a second line. Without
 * `is_etcd_name`, etcd's warning about a shared HTTP and gRPC port is omitted. */
MUST_USE int config_check(const struct flags *f, bool is_etcd_name, struct buf *error);
/* Checks only --backup-interval and --backup-retention. Part of config_check. */
MUST_USE int config_check_backup_schedule(const struct flags *f, struct buf *error);
/* Logs a warning for each deprecated flag that was given. */
void config_warn_deprecated(const struct flags *f);
/* Logs a warning if the configuration file has unknown keys. */
void config_log_unknown_keys(const struct flags *f);
/* Builds the configuration from flags that passed config_check and that outlive `out`. If a listen
 * URL has the host 0.0.0.0, a default advertise URL gets `default_host` ("": none). Returns
 * ERR_LIMIT if a list has too many URLs. */
MUST_USE int config_build(struct flags *f, const char *default_host, struct config *out,
                          struct buf *error);
/* Returns true if config_build put the default host into an advertise URL. */
bool config_uses_default_host(const struct config *c);
/* Frees the configuration, but not its flags. */
void config_deinit(struct config *c);
/* Checks that no address is both a gRPC and an HTTP-only client listener. Part of step 2, whose
 * errors end the start with "discovery failed". */
MUST_USE int config_check_listeners(const struct config *c, struct buf *error);
/* Runs the other checks of step 2: the initial cluster (unless the member `is_initialized`),
 * retention, learners and metrics TLS. */
MUST_USE int config_check_cluster(const struct config *c, bool is_initialized, struct buf *error);

/* Sets the initial cluster from the SRV records of --discovery-srv. Blocks on DNS. Returns
 * ERR_NOT_FOUND if there are no records or none for this member. */
MUST_USE int config_discover_srv(struct config *c, struct buf *error);
/* Replaces the initial cluster with a copy of `cluster`, the result of discovery. */
void config_cluster_set(struct config *c, const char *cluster);

/* Parses --auto-compaction-retention into nanoseconds (periodic mode) or revisions. 0 means off. */
MUST_USE int config_retention(const struct flags *f, int64_t *out, struct buf *error);

/* If the gate SetMemberLocalAddr is on, sets local_address to the first usable IP of the advertised
 * peer URLs, and logs as etcd does. */
void config_infer_local_address(struct config *c);

/* Logs the lines that etcd logs before it binds its listeners. */
void config_log_listeners(const struct config *c);
/* Logs "starting an etcd server" with all settings. */
void config_log_starting(const struct config *c, bool is_initialized);
/* Logs the quota and "now serving ...". `quota_bytes` is the effective quota, which can differ
 * from the flag (driver/quota_file.h). */
void config_log_serving(const struct config *c, uint64_t member_id, int64_t quota_bytes);
/* Logs `msg`, which is "closing etcd server" or "closed etcd server", with etcd's fields. */
void config_log_closing(const struct config *c, const char *msg);

/* Returns the memory limit in bytes: `configured`, or three quarters of the available total if that
 * is 0. */
uint64_t config_memory_limit(uint64_t configured);

#endif
