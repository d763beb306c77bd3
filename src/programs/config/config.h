/* SPDX-License-Identifier: Apache-2.0
 *
 * config/config: from flags to a server's configuration: derived defaults, the checks at start with
 * etcd's texts (cli.md 1.6), and the lines that say what is started.
 *
 * Ownership   struct config owns the lists and texts that server_config points to, next to flags.
 * Thread      main, at start. Failure ERR_INVALID with the text appended.
 */
#ifndef CONFIG_CONFIG_H
#define CONFIG_CONFIG_H

#include "node/node.h"
#include "base/strv.h"
#include "os/log_sink.h"
#include "config/flags.h"

enum { CONFIG_IP_MAX = 46 };

struct server_config {
    struct node_config member; /* events, arg and bounds are set by the server */
    uint64_t slow_request_ns;  /* a unary call above it is told */
    bool is_metrics_extensive;
    const char *audit_log; /* "": none */
    bool audit_reads;
    uint64_t audit_bytes_max;    /* of its file */
    uint32_t audit_files_max;    /* old ones */
    const char *feature_gates;   /* the checked list; of the flags, outlives the server */
    struct server_tls *tls;      /* what is watched for new files; NULL: none */
    bool is_existing;            /* --initial-cluster-state=existing: a first start joins */
    void (*on_ready)(void *arg); /* the member serves; arg of server_create */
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
    char *data_dir;
    char *initial_cluster;
    char *advertise_peer;   /* with commas */
    char *advertise_client; /* with commas */
    bool uses_default_host;
    char local_address[CONFIG_IP_MAX]; /* "": the kernel's choice */
    struct server_config server;
};

/* What --logger, --log-outputs, the rotation, --log-level and --log-format must be: before the log
 * is opened.  ERR_UNSUPPORTED: etcd says this text as it is on stderr and dies. */
MUST_USE int config_check_log(const struct flags *f, enum log_level *out_level, struct buf *error);
/* The rotation of the one file in --log-outputs; bytes_max 0: none. */
MUST_USE int config_log_rotation(const struct flags *f, struct os_log_rotation *out,
                                 struct buf *error);
/* The other checks of step 1, with the warnings among them.  ERR_NOT_FOUND: the advertised client
 * URLs are missing, which etcd says twice. */
MUST_USE int config_check(const struct flags *f, struct buf *error);
void config_warn_deprecated(const struct flags *f);
void config_log_unknown_keys(const struct flags *f);
/* After config_check.  Replaces the host of default advertise URLs where a listen URL is 0.0.0.0:
 * default_host, "" for none. */
MUST_USE int config_build(struct flags *f, const char *default_host, struct config *out,
                          struct buf *error);
/* True when config_build has used the default host. */
bool config_uses_default_host(const struct config *c);
/* --console; by itself it is there for this machine alone, and not where an etcd stood. */
enum httpapi_console_mode config_console(const struct config *c, bool is_etcd_name);
void config_deinit(struct config *c);
/* The checks of step 2 that need no file: their failure ends the start with "discovery failed". */
MUST_USE int config_check_listeners(const struct config *c, struct buf *error);
MUST_USE int config_check_cluster(const struct config *c, bool is_initialized, struct buf *error);

/* --discovery-srv: the initial cluster out of SRV records.  Blocks while name servers are asked. */
MUST_USE int config_discover_srv(struct config *c, struct buf *error);
/* What discovery has found takes the place of the initial cluster. */
void config_cluster_set(struct config *c, const char *cluster);

/* --auto-compaction-retention: nanoseconds or revisions, 0 = off; ERR_INVALID with etcd's text. */
MUST_USE int config_retention(const struct flags *f, int64_t *out, struct buf *error);

/* local_address: with the gate SetMemberLocalAddr the first usable IP of the advertised peer URLs;
 * etcd's lines about it. */
void config_infer_local_address(struct config *c);

/* The lines before the listeners are bound, "starting an etcd server" and "now serving ...". */
void config_log_listeners(const struct config *c);
void config_log_starting(const struct config *c, bool is_initialized);
/* quota_bytes: the one that rules, which `cairnctl quota --set` may have put above the flag. */
void config_log_serving(const struct config *c, uint64_t member_id, int64_t quota_bytes);
/* "closing etcd server", "closed etcd server". */
void config_log_closing(const struct config *c, const char *msg);

/* The limit that is meant: asked, or the default when that is 0. */
uint64_t config_memory_limit(uint64_t configured);

#endif
