/* SPDX-License-Identifier: Apache-2.0 */
#include "base/error_text.h"
#include "os/os.h"
#include "config/config.h"

#include <arpa/inet.h>
#include <string.h>

#include "auth/password.h"
#include "base/bytes.h"
#include "base/err.h"
#include "base/gocompat.h"
#include "base/limits.h"
#include "base/log.h"
#include "membership/initial_cluster.h"
#include "base/url.h"
#include "schema/compat_pin.h"
#include "tls/cipher.h"
#include "tracing/context.h"

enum {
    REQUEST_TIMEOUT_MS = 5000, /* the request timeout is this plus two election timeouts */
    WATCH_PROGRESS_MS = 600000,
    WATCH_PROGRESS_MIN_MS = 100,
};
enum { ELECTION_MS_MAX = 50000, ELECTION_TICKS_MIN = 5 };
#define NS_PER_HOUR INT64_C(3600000000000)
enum { AUDIT_BYTES_MIN = 1 << 20 };
#define SLOW_REQUEST_NS 300000000 /* the default, which etcd also uses for 0 */
#define BACKUP_INTERVAL_MIN_NS 1000000000
#define BACKUP_INTERVAL_MAX_NS 3600000000000

/* ---- checks ---- */

/* Splits "host:port", removing the brackets of an IPv6 host. */
static void split_address(struct slice addr, struct buf *host, struct buf *port)
{
    size_t len = addr.len;
    while (len > 0 && addr.data[len - 1] != ':') {
        len--;
    }
    struct slice h = slice_make(addr.data, len > 0 ? len - 1 : 0);
    if (h.len >= 2 && h.data[0] == '[' && h.data[h.len - 1] == ']') {
        h = slice_make(h.data + 1, h.len - 2);
    }
    buf_append_slice(host, h);
    buf_append_slice(port, slice_skip(addr, len));
}

static bool is_ip_text(const char *host)
{
    uint8_t bytes[16];
    return inet_pton(AF_INET, host, bytes) == 1 || inet_pton(AF_INET6, host, bytes) == 1;
}

static int parse_url_list(const struct flags *f, enum flag_id id, struct strv *out,
                          struct buf *error)
{
    return flag_text(f, id)[0] == 0 ? 0 : urls_parse_list(flag_text(f, id), out, error);
}

static int check_listen(const struct flags *f, enum flag_id id, struct buf *error)
{
    struct strv urls = {0};
    int err = parse_url_list(f, id, &urls, error);
    for (size_t i = 0; err == 0 && i < urls.count; i++) {
        struct buf host = BUF_INIT, port = BUF_INIT;
        split_address(url_address(urls.items[i]), &host, &port);
        if (!url_is_unix(urls.items[i]) && strcmp(buf_cstr(&host), "localhost") != 0 &&
            !is_ip_text(buf_cstr(&host))) {
            buf_printf(error, "expected IP in URL for binding (%s)", urls.items[i]);
            err = ERR_INVALID;
        }
        buf_deinit(&host);
        buf_deinit(&port);
    }
    strv_deinit(&urls);
    return err;
}

static int check_advertised(const struct flags *f, enum flag_id id, const char *form,
                            struct buf *error)
{
    struct strv urls = {0};
    int err = parse_url_list(f, id, &urls, error);
    for (size_t i = 0; err == 0 && i < urls.count; i++) {
        struct buf host = BUF_INIT, port = BUF_INIT;
        split_address(url_address(urls.items[i]), &host, &port);
        if (!url_is_unix(urls.items[i]) && host.len == 0) {
            buf_printf(error, "--%s \"%s\" must be %s (unexpected empty host (%s))",
                       flag_spec(id)->name, flag_text(f, id), form, urls.items[i]);
            err = ERR_INVALID;
        }
        buf_deinit(&host);
        buf_deinit(&port);
    }
    strv_deinit(&urls);
    return err;
}

/* Any discovery flag disables the default of --initial-cluster. */
static bool has_cluster(const struct flags *f)
{
    bool has_discovery = flag_text(f, FLAG_ID_DISCOVERY_ENDPOINTS)[0] != 0 ||
                         flag_text(f, FLAG_ID_DISCOVERY_SRV)[0] != 0 ||
                         flag_text(f, FLAG_ID_DISCOVERY_SRV_NAME)[0] != 0;
    return flag_text(f, FLAG_ID_INITIAL_CLUSTER)[0] != 0 &&
           (!has_discovery || flag_is_given(f, FLAG_ID_INITIAL_CLUSTER));
}

static int check_discovery(const struct flags *f, struct buf *error)
{
    bool has_token = flag_text(f, FLAG_ID_DISCOVERY_TOKEN)[0] != 0;
    const char *endpoints = flag_text(f, FLAG_ID_DISCOVERY_ENDPOINTS);
    bool has_srv = flag_text(f, FLAG_ID_DISCOVERY_SRV)[0] != 0;
    if (has_cluster(f) + has_srv + (endpoints[0] != 0) > 1) {
        buf_append_cstr(error, "multiple discovery or bootstrap flags are set. Choose one of "
                               "\"initial-cluster\", \"discovery-endpoints\" or \"discovery-srv\"");
        return ERR_INVALID;
    }
    if (has_token != (endpoints[0] != 0)) {
        buf_append_cstr(error, "both --discovery-token and --discovery-endpoints must be set");
        return ERR_INVALID;
    }
    struct buf all = BUF_INIT;
    buf_printf(&all, ",%s,", endpoints);
    bool has_empty = has_token && strstr(buf_cstr(&all), ",,") != NULL;
    buf_deinit(&all);
    if (has_empty) {
        buf_append_cstr(error, "--discovery-endpoints must not contain empty endpoints");
        return ERR_INVALID;
    }
    return 0;
}

static uint64_t watch_progress_ms(const struct flags *f)
{
    uint64_t ms = flag_ms(f, FLAG_ID_WATCH_PROGRESS_NOTIFY_INTERVAL);
    if (ms == 0) {
        return WATCH_PROGRESS_MS;
    }
    return ms < WATCH_PROGRESS_MIN_MS ? WATCH_PROGRESS_MIN_MS : ms;
}

static int check_timers(const struct flags *f, struct buf *error)
{
    uint64_t heartbeat = flag_uint(f, FLAG_ID_HEARTBEAT_INTERVAL);
    uint64_t election = flag_uint(f, FLAG_ID_ELECTION_TIMEOUT);
    if (heartbeat == 0) {
        buf_append_cstr(error, "--heartbeat-interval must be >0 (set to 0ms)");
    } else if (election == 0) {
        buf_append_cstr(error, "--election-timeout must be >0 (set to 0ms)");
    } else if (election < ELECTION_TICKS_MIN * heartbeat) {
        buf_printf(error,
                   "--election-timeout[%llums] should be at least as 5 times as "
                   "--heartbeat-interval[%llums]",
                   (unsigned long long)election, (unsigned long long)heartbeat);
    } else if (election > ELECTION_MS_MAX) {
        buf_printf(error,
                   "--election-timeout[%llums] is too long, and should be set less than 50000ms",
                   (unsigned long long)election);
    } else {
        return 0;
    }
    return ERR_INVALID;
}

static bool is_periodic(const struct flags *f)
{
    return strcmp(flag_text(f, FLAG_ID_AUTO_COMPACTION_MODE), "periodic") == 0;
}

/* A value with a unit means its nanoseconds in both modes. etcd accepts values below 0 or above 292
 * years, and then compacts constantly or never; they are rejected here. */
int config_retention(const struct flags *f, int64_t *out, struct buf *error)
{
    const char *text = flag_text(f, FLAG_ID_AUTO_COMPACTION_RETENTION);
    struct slice t = slice_cstr(text[0] == 0 ? "0" : text);
    int64_t n;
    bool is_number = gocompat_parse_int(t, 10, 64, &n) == 0 && n >= 0;
    bool is_hours = is_number && is_periodic(f);
    if (!is_number && gocompat_parse_duration(t, &n) != 0) {
        buf_append_cstr(error, "error parsing CompactionRetention: ");
        gocompat_duration_error(error, t);
        return ERR_INVALID;
    }
    if (n < 0 || (is_hours && n > INT64_MAX / NS_PER_HOUR)) {
        buf_printf(error, "error parsing CompactionRetention: %s is out of range", text);
        return ERR_INVALID;
    }
    *out = is_hours ? n * NS_PER_HOUR : n;
    return 0;
}

static int check_logger(const struct flags *f, struct buf *error)
{
    const char *logger = flag_text(f, FLAG_ID_LOGGER);
    const char *outputs = flag_text(f, FLAG_ID_LOG_OUTPUTS);
    struct os_log_rotation rotation;
    struct buf all = BUF_INIT;
    buf_printf(&all, ",%s,", outputs);
    bool has_default = strstr(buf_cstr(&all), ",default,") != NULL;
    buf_deinit(&all);
    if (strcmp(logger, "capnslog") == 0) {
        buf_append_cstr(error, "--logger=capnslog is removed in v3.5");
    } else if (strcmp(logger, "zap") != 0) {
        buf_printf(error, "unknown logger option \"%s\"", logger);
    } else if (strchr(outputs, ',') != NULL && has_default) {
        buf_append_cstr(error, "multi logoutput for \"default\" is not supported yet");
    } else {
        return config_log_rotation(f, &rotation, error);
    }
    return ERR_INVALID;
}

int config_check_log(const struct flags *f, enum log_level *out_level, struct buf *error)
{
    const char *format = flag_text(f, FLAG_ID_LOG_FORMAT);
    int err = check_logger(f, error);
    if (err == 0 && os_log_level_parse(flag_text(f, FLAG_ID_LOG_LEVEL), out_level) != 0) {
        buf_printf(error, "panic: unrecognized level: \"%s\"", flag_text(f, FLAG_ID_LOG_LEVEL));
        err = ERR_UNSUPPORTED;
    }
    if (err == 0 && format[0] != 0 && strcmp(format, "json") != 0 &&
        strcmp(format, "console") != 0) {
        buf_printf(error, "unknown log format: %s, supported values json, console", format);
        err = ERR_INVALID;
    }
    return err;
}

static int check_client_urls(const struct flags *f, struct buf *error)
{
    enum flag_source listen = f->values[FLAG_ID_LISTEN_CLIENT_URLS].source;
    if ((listen == FLAG_BY_COMMAND || listen == FLAG_BY_ENV) &&
        !flag_is_given(f, FLAG_ID_ADVERTISE_CLIENT_URLS)) {
        error_facts_set(CAUSE_NO_ADVERTISED_URL, "");
        buf_append_cstr(error, "--advertise-client-urls is required when --listen-client-urls is "
                               "set explicitly");
        return ERR_NOT_FOUND;
    }
    return 0;
}

static int check_modes(const struct flags *f, struct buf *error)
{
    const char *mode = flag_text(f, FLAG_ID_AUTO_COMPACTION_MODE);
    int64_t rate = flag_int(f, FLAG_ID_DISTRIBUTED_TRACING_SAMPLING_RATE);
    bool has_tracing = flag_bool(f, FLAG_ID_ENABLE_DISTRIBUTED_TRACING);
    if (mode[0] == 0) {
        buf_append_cstr(error, "undefined auto-compaction-mode");
    } else if (strcmp(mode, "periodic") != 0 && strcmp(mode, "revision") != 0) {
        buf_printf(error, "unknown auto-compaction-mode \"%s\"", mode);
    } else if (has_tracing && (rate < 0 || rate > TRACE_RATE_MAX)) {
        buf_printf(error,
                   "distributed tracing configurition is not valid: (tracing sampling rate "
                   "must be %s)",
                   rate < 0 ? "positive" : "less than 1000000");
    } else {
        return 0;
    }
    return ERR_INVALID;
}

static int check_gates(const struct flags *f, struct buf *error)
{
    const char *gates = flag_text(f, FLAG_ID_FEATURE_GATES);
    bool has_checkpoint = gate_is_on(gates, "LeaseCheckpoint");
    bool has_persist = gate_is_on(gates, "LeaseCheckpointPersist");
    if (has_checkpoint && !has_persist) {
        log_warn("Detected that checkpointing is enabled without persistence. Consider enabling "
                 "feature gate LeaseCheckpointPersist");
    }
    if (has_persist && !has_checkpoint) {
        buf_append_cstr(error, "enabling feature gate LeaseCheckpointPersist requires enabling "
                               "feature gate LeaseCheckpoint");
        return ERR_INVALID;
    }
    if (flag_int(f, FLAG_ID_COMPACT_HASH_CHECK_TIME) <= 0) {
        buf_append_cstr(error, "--compact-hash-check-time must be >0 (set to ");
        log_duration(error, flag_int(f, FLAG_ID_COMPACT_HASH_CHECK_TIME));
        buf_append_byte(error, ')');
        return ERR_INVALID;
    }
    return 0;
}

static int check_tls(const struct flags *f, struct buf *error)
{
    return tls_versions_check(flag_text(f, FLAG_ID_TLS_MIN_VERSION),
                              flag_text(f, FLAG_ID_TLS_MAX_VERSION),
                              flag_has_items(f, FLAG_ID_CIPHER_SUITES), error);
}

static int check_listen_urls(const struct flags *f, struct buf *error)
{
    int err = check_listen(f, FLAG_ID_LISTEN_PEER_URLS, error);
    if (err == 0) {
        err = check_listen(f, FLAG_ID_LISTEN_CLIENT_URLS, error);
    }
    if (err == 0) {
        err = check_listen(f, FLAG_ID_LISTEN_CLIENT_HTTP_URLS, error);
    }
    return err;
}

/* etcd warns because a shared port routes gRPC through Go's HTTP/2 server, where large reads can
 * starve watches. Cairn serves gRPC with the same code on a shared port and on a separate one, so
 * the warning applies only under etcd's name. */
static void warn_single_port(const struct flags *f)
{
    if (flag_text(f, FLAG_ID_LISTEN_CLIENT_HTTP_URLS)[0] == 0) {
        log_warn("Running http and grpc server on single port. This is not recommended for "
                 "production.");
    }
}

static int check_other_urls(const struct flags *f, struct buf *error)
{
    int err = check_listen(f, FLAG_ID_LISTEN_METRICS_URLS, error);
    if (err == 0) {
        err = check_advertised(f, FLAG_ID_INITIAL_ADVERTISE_PEER_URLS, "\"host:port\"", error);
    }
    if (err == 0) {
        err = check_advertised(f, FLAG_ID_ADVERTISE_CLIENT_URLS,
                               "in the format \"host:port\", \"unix:/path/to/socket\" or "
                               "\"unixs:/path/to/socket\"",
                               error);
    }
    return err;
}

void config_warn_deprecated(const struct flags *f)
{
    flags_deprecated_warn(f);
    if (flag_is_given(f, FLAG_ID_MAX_SNAPSHOTS)) {
        log_warn("--max-snapshots is deprecated in 3.6 and will be decommissioned in 3.8.");
    }
    if (flag_is_given(f, FLAG_ID_V2_DEPRECATION)) {
        log_warn("--v2-deprecation is deprecated and scheduled for removal in v3.8. The default "
                 "value is enforced, ignoring user input.");
    }
    if (flag_uint(f, FLAG_ID_NET_THREADS) != 0) {
        log_warn("--net-threads is deprecated and has no effect; remove it");
    }
}

int config_check_backup_schedule(const struct flags *f, struct buf *error)
{
    struct backup_retention keep;
    if (flag_int(f, FLAG_ID_BACKUP_INTERVAL) < BACKUP_INTERVAL_MIN_NS ||
        flag_int(f, FLAG_ID_BACKUP_INTERVAL) > BACKUP_INTERVAL_MAX_NS) {
        buf_printf(error, "--backup-interval=%s must be between 1s and 1h",
                   flag_text(f, FLAG_ID_BACKUP_INTERVAL));
        return ERR_INVALID;
    }
    return backup_retention_parse(flag_text(f, FLAG_ID_BACKUP_RETENTION), &keep, error);
}

static int check_leader_priority(const struct flags *f, struct buf *error)
{
    if (flag_uint(f, FLAG_ID_LEADER_PRIORITY) > CORE_LEADER_PRIORITY_MAX) {
        buf_printf(error, "--leader-priority=%s must be between 0 and %d",
                   flag_text(f, FLAG_ID_LEADER_PRIORITY), CORE_LEADER_PRIORITY_MAX);
        return ERR_INVALID;
    }
    return 0;
}

/* The checks run in etcd's order, so that the same error is reported first. */
int config_check(const struct flags *f, bool is_etcd_name, struct buf *error)
{
    static int (*const checks[])(const struct flags *, struct buf *) = {
        check_other_urls, check_discovery, check_timers,         check_client_urls,
        check_modes,      check_gates,     check_leader_priority};
    if (strcmp(flag_text(f, FLAG_ID_DISCOVERY_FALLBACK), "proxy") == 0 &&
        f->syntax != compat_rules(COMPAT_3_5)) {
        buf_append_cstr(error,
                        "v2 proxy is deprecated, and --discovery-fallback can't be configured "
                        "as \"proxy\"");
        return ERR_INVALID;
    }
    int err = flags_deprecated_check(f, error);
    if (err != 0) {
        return err;
    }
    err = check_listen_urls(f, error);
    if (err == 0 && is_etcd_name) {
        warn_single_port(f);
    }
    for (size_t i = 0; err == 0 && i < ARRAY_LEN(checks); i++) {
        err = checks[i](f, error);
    }
    if (err == 0 && strcmp(flag_text(f, FLAG_ID_NAME), "default") == 0) {
        log_warn(
            "it isn't recommended to use default name, please set a value for --name. Note that "
            "etcd might run into issue when multiple members have the same default name",
            LOG_STR("name", "default"));
    }
    if (err == 0) {
        err = check_tls(f, error);
    }
    if (err != 0) {
        return err;
    }
    return config_check_backup_schedule(f, error);
}

/* ---- source address for dialing peers ---- */

/* Returns true for an IP address that is neither loopback nor unspecified. */
static bool is_routable_ip(const char *host)
{
    struct in_addr v4;
    struct in6_addr v6;
    if (inet_pton(AF_INET, host, &v4) == 1) {
        uint32_t ip = ntohl(v4.s_addr);
        return ip != INADDR_ANY && ip >> 24 != IN_LOOPBACKNET;
    }
    return inet_pton(AF_INET6, host, &v6) == 1 && !IN6_IS_ADDR_LOOPBACK(&v6) &&
           !IN6_IS_ADDR_UNSPECIFIED(&v6);
}

static bool find_local_address(struct config *c)
{
    bool found = false;
    for (size_t i = 0; !found && i < c->advertise_peer_urls.count; i++) {
        const char *url = c->advertise_peer_urls.items[i];
        struct buf host = BUF_INIT, port = BUF_INIT;
        split_address(url_address(url), &host, &port);
        found = !url_is_unix(url) && host.len < sizeof(c->local_address) &&
                is_routable_ip(buf_cstr(&host));
        if (found) {
            memcpy(c->local_address, buf_cstr(&host), host.len + 1);
        }
        buf_deinit(&host);
        buf_deinit(&port);
    }
    return found;
}

void config_infer_local_address(struct config *c)
{
    const struct strv *urls = &c->advertise_peer_urls;
    if (!gate_is_on(flag_text(c->flags, FLAG_ID_FEATURE_GATES), "SetMemberLocalAddr")) {
        return;
    }
    log_info("searching for a suitable member local address in AdvertisePeerURLs",
             LOG_STRS("advertise-peer-urls", urls->items, urls->count));
    if (find_local_address(c)) {
        log_info("setting member local address", LOG_STR("LocalAddr", c->local_address));
    } else {
        log_warn("unable to set a member local address due to lack of suitable local addresses",
                 LOG_STRS("advertise-peer-urls", urls->items, urls->count));
    }
}

/* ---- checks of step 2 ---- */

int config_check_listeners(const struct config *c, struct buf *error)
{
    for (size_t i = 0; i < c->listen_client_http.count; i++) {
        struct slice address = url_address(c->listen_client_http.items[i]);
        for (size_t k = 0; k < c->listen_client.count; k++) {
            if (slice_equal(address, url_address(c->listen_client.items[k]))) {
                buf_printf(error,
                           "cannot bind both --listen-client-urls and --listen-client-http-urls on "
                           "the same url %s",
                           c->listen_client_http.items[i]);
                return ERR_INVALID;
            }
        }
    }
    return 0;
}

int config_check_cluster(const struct config *c, bool is_initialized, struct buf *error)
{
    int64_t retention;
    struct initial_cluster ic = {0};
    if (flags_removed_check(c->flags, is_initialized, error) != 0) {
        return ERR_UNSUPPORTED;
    }
    if (!is_initialized) {
        struct buf reason = BUF_INIT;
        int err = initial_cluster_parse(c->initial_cluster, &ic, &reason);
        if (err == 0) {
            initial_cluster_deinit(&ic);
        } else {
            buf_printf(error, "error setting up initial cluster: %s", buf_cstr(&reason));
        }
        buf_deinit(&reason);
        if (err != 0) {
            return err;
        }
    }
    int err = config_retention(c->flags, &retention, error);
    if (err == 0 && flag_int(c->flags, FLAG_ID_MAX_LEARNERS) < 0) {
        error_facts_set(CAUSE_TOO_MANY_LEARNERS, "");
        buf_append_cstr(error, "membership: too many learner members in cluster");
        err = ERR_INVALID;
    }
    for (size_t i = 0; err == 0 && i < c->listen_metrics.count; i++) {
        if (url_is_secure(c->listen_metrics.items[i]) && c->server.member.metrics_tls == NULL) {
            buf_append_cstr(error, "client TLS key/cert (--cert-file, --key-file) must be provided "
                                   "for metrics secure url");
            err = ERR_INVALID;
        }
    }
    return err;
}

/* ---- building the configuration ---- */

static void copy_urls(const struct strv *from, struct node_urls *out)
{
    ensure(from->count <= NODE_URLS_MAX);
    out->count = from->count;
    for (size_t i = 0; i < out->count; i++) {
        out->items[i] = from->items[i];
    }
}

/* If the listen host is 0.0.0.0, replaces a default advertise URL such as "http://localhost:2380"
 * with the default host and the listen port. */
static void apply_default_host(struct config *c, enum flag_id id, const struct strv *listen,
                               const char *default_host, struct strv *advertise)
{
    if (default_host[0] == 0 || listen->count == 0 || advertise->count != 1 ||
        strcmp(advertise->items[0], flag_spec(id)->def) != 0) {
        return;
    }
    struct buf host = BUF_INIT, port = BUF_INIT, url = BUF_INIT;
    split_address(url_address(listen->items[0]), &host, &port);
    if (strcmp(buf_cstr(&host), "0.0.0.0") == 0) {
        buf_printf(&url, "http://%s:%s", default_host, buf_cstr(&port));
        strv_deinit(advertise);
        *advertise = (struct strv){0};
        strv_add(advertise, buf_slice(&url));
        c->uses_default_host = true;
    }
    buf_deinit(&host);
    buf_deinit(&port);
    buf_deinit(&url);
}

static char *join_with_commas(const struct strv *s)
{
    struct buf out = BUF_INIT;
    strv_join(&out, s, ",");
    char *text = mem_strdup(buf_cstr(&out));
    buf_deinit(&out);
    return text;
}

/* If only --name is given, the default initial cluster is rebuilt with that name. v3 discovery
 * starts with this member alone. */
static char *derive_cluster(const struct config *c)
{
    const struct flags *f = c->flags;
    const char *name = flag_text(f, FLAG_ID_NAME);
    bool uses_v3_discovery = c->discovery_endpoints.count > 0;
    if (!has_cluster(f) && !uses_v3_discovery) {
        return mem_strdup("");
    }
    if (!uses_v3_discovery &&
        (!flag_is_default(f, FLAG_ID_INITIAL_CLUSTER) || strcmp(name, "default") == 0)) {
        return mem_strdup(flag_text(f, FLAG_ID_INITIAL_CLUSTER));
    }
    struct buf text = BUF_INIT;
    for (size_t i = 0; i < c->advertise_peer_urls.count; i++) {
        buf_printf(&text, "%s%s=%s", i == 0 ? "" : ",", name[0] == 0 ? "default" : name,
                   c->advertise_peer_urls.items[i]);
    }
    char *cluster = mem_strdup(buf_cstr(&text));
    buf_deinit(&text);
    return cluster;
}

static void derive(struct config *c, const char *default_host)
{
    const struct flags *f = c->flags;
    struct buf text = BUF_INIT;
    buf_printf(&text, "%s.etcd", flag_text(f, FLAG_ID_NAME));
    bool has_dir = flag_text(f, FLAG_ID_DATA_DIR)[0] != 0;
    c->data_dir = mem_strdup(has_dir ? flag_text(f, FLAG_ID_DATA_DIR) : buf_cstr(&text));
    buf_deinit(&text);
    apply_default_host(c, FLAG_ID_INITIAL_ADVERTISE_PEER_URLS, &c->listen_peer, default_host,
                       &c->advertise_peer_urls);
    apply_default_host(c, FLAG_ID_ADVERTISE_CLIENT_URLS, &c->listen_client, default_host,
                       &c->advertise_client_urls);
    c->initial_cluster = derive_cluster(c);
    c->advertise_peer = join_with_commas(&c->advertise_peer_urls);
    c->advertise_client = join_with_commas(&c->advertise_client_urls);
}

void config_cluster_set(struct config *c, const char *cluster)
{
    mem_free(c->initial_cluster);
    c->initial_cluster = mem_strdup(cluster);
    c->server.member.driver.initial_cluster = c->initial_cluster;
}

bool config_uses_default_host(const struct config *c)
{
    return c->uses_default_host;
}

static uint64_t positive_ns(const struct flags *f, enum flag_id id, uint64_t otherwise)
{
    int64_t ns = flag_int(f, id);
    return ns > 0 ? (uint64_t)ns : otherwise;
}

/* Returns 1/divisor of the memory limit, but at least 4 MiB and at most `max` bytes. */
static uint64_t memory_share(const struct flags *f, uint64_t divisor, uint64_t max)
{
    uint64_t share = config_memory_limit(flag_uint(f, FLAG_ID_MEMORY_LIMIT)) / divisor;
    return u64_min(u64_max(share, 4 << 20), max);
}

/* The kernel caches the same pages, so a larger default gains little (docs/internals/benchmarks.md). */
static size_t page_cache_size(const struct flags *f)
{
    uint64_t configured = flag_uint(f, FLAG_ID_PAGE_CACHE);
    uint64_t part =
        u64_max(memory_share(f, 12, 384 << 20), memory_share(f, 8, LIMIT_PAGE_CACHE_BYTES));
    return (size_t)(configured != 0 ? configured : part);
}

static void build_driver(const struct config *c, struct driver_config *d)
{
    const struct flags *f = c->flags;
    *d = (struct driver_config){
        .name = flag_text(f, FLAG_ID_NAME),
        .data_dir = c->data_dir,
        .wal_dir = flag_text(f, FLAG_ID_WAL_DIR),
        .initial_cluster = c->initial_cluster,
        .initial_cluster_token =
            flag_text(f, c->discovery_endpoints.count > 0 ? FLAG_ID_DISCOVERY_TOKEN
                                                          : FLAG_ID_INITIAL_CLUSTER_TOKEN),
        .advertise_peer_urls = c->advertise_peer,
        .advertise_client_urls = c->advertise_client,
        .heartbeat_ms = (uint32_t)flag_uint(f, FLAG_ID_HEARTBEAT_INTERVAL),
        .election_ms = (uint32_t)flag_uint(f, FLAG_ID_ELECTION_TIMEOUT),
        .request_bytes_max = flag_uint(f, FLAG_ID_MAX_REQUEST_BYTES),
        .txn_ops_max = (uint32_t)flag_uint(f, FLAG_ID_MAX_TXN_OPS),
        .quota_bytes = flag_int(f, FLAG_ID_QUOTA_BACKEND_BYTES),
        .snapshot_count = flag_uint(f, FLAG_ID_SNAPSHOT_COUNT),
        .snapshot_catchup = flag_uint(f, FLAG_ID_SNAPSHOT_CATCHUP_ENTRIES),
        .max_snapshots = (uint32_t)flag_uint(f, FLAG_ID_MAX_SNAPSHOTS),
        .max_wals = (uint32_t)flag_uint(f, FLAG_ID_MAX_WALS),
        .batch_interval_ms = flag_ms(f, FLAG_ID_BACKEND_BATCH_INTERVAL),
        .slow_apply_ns = positive_ns(f, FLAG_ID_WARNING_APPLY_DURATION, 1),
        .batch_ops = (uint32_t)flag_uint(f, FLAG_ID_BACKEND_BATCH_LIMIT),
        .compaction_batch = (uint32_t)flag_uint(f, FLAG_ID_COMPACTION_BATCH_LIMIT),
        .compaction_sleep_ms = flag_int(f, FLAG_ID_COMPACTION_SLEEP_INTERVAL) > 0
                                   ? flag_ms(f, FLAG_ID_COMPACTION_SLEEP_INTERVAL)
                                   : LIMIT_COMPACTION_SLEEP_MS,
        .background_io_bytes = flag_is_given(f, FLAG_ID_BACKGROUND_IO_MB)
                                   ? flag_uint(f, FLAG_ID_BACKGROUND_IO_MB) << 20
                                   : 0,
        .page_cache_bytes = page_cache_size(f),
        .write_buffer_bytes = memory_share(f, 16, LIMIT_WRITE_BUFFER_BYTES),
        .backlog_bytes_max = memory_share(f, 12, REPLICA_BACKLOG_BYTES),
        .scrub_ms = flag_uint(f, FLAG_ID_SCRUB_DAYS) * 24 * 3600 * 1000,
        .index_bytes_min = flag_uint(f, FLAG_ID_INDEX_FILE_MB) > 0
                               ? flag_uint(f, FLAG_ID_INDEX_FILE_MB) << 20
                               : UINT64_MAX,
        .no_sync = flag_bool(f, FLAG_ID_UNSAFE_NO_FSYNC),
        .leader_priority_offset =
            (int32_t)flag_uint(f, FLAG_ID_LEADER_PRIORITY) - CORE_LEADER_PRIORITY_DEFAULT,
        .pre_vote = flag_bool(f, FLAG_ID_PRE_VOTE),
        .max_learners = (uint32_t)flag_int(f, FLAG_ID_MAX_LEARNERS),
        .boot_defrag_bytes = flag_uint(f, FLAG_ID_BOOTSTRAP_DEFRAG_THRESHOLD_MEGABYTES) << 20,
        .no_strict_reconfig_check = !flag_bool(f, FLAG_ID_STRICT_RECONFIG_CHECK),
        .is_existing_cluster = strcmp(flag_text(f, FLAG_ID_INITIAL_CLUSTER_STATE), "existing") == 0,
        .force_new_cluster = flag_bool(f, FLAG_ID_FORCE_NEW_CLUSTER),
        .pin = compat_pin_resolve(flag_text(f, FLAG_ID_COMPATIBILITY_VERSION)),
        .discards_v2_data =
            strcmp(flag_text(f, FLAG_ID_V2_DEPRECATION), "write-only-skip-check") == 0,
        .no_initial_tick_advance = !flag_bool(f, FLAG_ID_INITIAL_ELECTION_TICK_ADVANCE),
    };
}

/* An invalid value is reported later, by config_check_cluster. */
static void build_retention(const struct flags *f, struct service_options *s)
{
    struct buf error = BUF_INIT;
    int64_t keep = 0;
    if (config_retention(f, &keep, &error) == 0 && keep > 0) {
        s->compaction = is_periodic(f) ? SERVICE_COMPACT_PERIODIC : SERVICE_COMPACT_REVISION;
        s->compaction_retention = keep;
    }
    buf_deinit(&error);
}

static unsigned bcrypt_cost(const struct flags *f)
{
    uint64_t cost = flag_uint(f, FLAG_ID_BCRYPT_COST);
    if (cost >= AUTH_BCRYPT_COST_MIN && cost <= AUTH_BCRYPT_COST_MAX) {
        return (unsigned)cost;
    }
    log_warn("use default bcrypt cost instead of the invalid given cost",
             LOG_U64("min-cost", AUTH_BCRYPT_COST_MIN), LOG_U64("max-cost", AUTH_BCRYPT_COST_MAX),
             LOG_U64("default-cost", AUTH_BCRYPT_COST_DEFAULT), LOG_U64("given-cost", cost));
    return AUTH_BCRYPT_COST_DEFAULT;
}

/* Sets the feature gates, corruption checks, auth settings, retention and the request timeout. */
static void build_checks(const struct flags *f, struct node_config *m)
{
    const char *gates = flag_text(f, FLAG_ID_FEATURE_GATES);
    m->has_initial_corrupt_check = gate_is_on(gates, "InitialCorruptCheck");
    m->driver.no_fast_keep_alive = !gate_is_on(gates, "FastLeaseKeepAlive");
    m->driver.prioritize_revokes = gate_is_on(gates, "PriorityRequest");
    m->service.stops_on_defrag = gate_is_on(gates, "StopGRPCServiceOnDefrag");
    m->driver.lease_checkpoints = gate_is_on(gates, "LeaseCheckpoint");
    m->driver.lease_checkpoints_persist = gate_is_on(gates, "LeaseCheckpointPersist");
    m->corrupt_check_ms = flag_ms(f, FLAG_ID_CORRUPT_CHECK_TIME);
    m->service.watch_progress_ms = watch_progress_ms(f);
    m->tokens.spec = flag_text(f, FLAG_ID_AUTH_TOKEN);
    m->tokens.ttl_s = flag_uint(f, FLAG_ID_AUTH_TOKEN_TTL);
    m->service.bcrypt_cost = bcrypt_cost(f);
    m->service.client_cert_auth = flag_bool(f, FLAG_ID_CLIENT_CERT_AUTH);
    if (gate_is_on(gates, "CompactHashCheck")) {
        m->compact_hash_check_ms = flag_ms(f, FLAG_ID_COMPACT_HASH_CHECK_TIME);
        m->driver.compact_hash_check = true;
    }
    build_retention(f, &m->service);
    m->service.request_timeout_ms = REQUEST_TIMEOUT_MS + 2 * flag_uint(f, FLAG_ID_ELECTION_TIMEOUT);
}

/* Sets the options of the HTTP endpoints. */
static void build_http(const struct flags *f, struct config *c, struct node_config *m)
{
    flag_list(f, FLAG_ID_CORS, &c->cors);
    flag_list(f, FLAG_ID_HOST_WHITELIST, &c->host_whitelist);
    m->cors = flag_is_given(f, FLAG_ID_CORS) ? &c->cors : NULL;
    m->host_whitelist = flag_is_given(f, FLAG_ID_HOST_WHITELIST) ? &c->host_whitelist : NULL;
    m->has_json_gateway = flag_bool(f, FLAG_ID_ENABLE_GRPC_GATEWAY);
    m->has_pprof =
        flag_bool(f, FLAG_ID_ENABLE_PPROF) || strcmp(flag_text(f, FLAG_ID_LOG_LEVEL), "debug") == 0;
}

static void build_backup(const struct flags *f, struct node_config *m)
{
    m->backup_to = (struct objstore_options){
        .url = flag_text(f, FLAG_ID_BACKUP_TO),
        .credentials_file = flag_text(f, FLAG_ID_BACKUP_CREDENTIALS_FILE),
        .ca_file = flag_text(f, FLAG_ID_BACKUP_CA_FILE),
        .get_env = os_getenv,
    };
    m->backup_interval_ms = flag_ms(f, FLAG_ID_BACKUP_INTERVAL);
    struct buf reason = BUF_INIT;
    int err = backup_retention_parse(flag_text(f, FLAG_ID_BACKUP_RETENTION), &m->backup_retention,
                                     &reason);
    ensure(err == 0); /* validated by config_check */
    buf_deinit(&reason);
    m->repairs_without_quorum = flag_bool(f, FLAG_ID_REPAIR_WITHOUT_QUORUM);
    m->allows_insecure_extensions = flag_bool(f, FLAG_ID_PEER_ALLOW_INSECURE_EXTENSIONS);
    if (m->allows_insecure_extensions) {
        log_warn("--peer-allow-insecure-extensions is set; any host that can reach the peer port "
                 "can read the database and the backup status without authentication");
    }
    m->backup_auth_key_files = flag_text(f, FLAG_ID_BACKUP_AUTH_KEY_FILE);
    m->backup_encrypt_to = flag_text(f, FLAG_ID_BACKUP_ENCRYPT_TO);
}

static void build_connections(const struct flags *f, struct node_config *m)
{
    uint64_t streams = flag_uint(f, FLAG_ID_MAX_CONCURRENT_STREAMS);
    m->memory_max = config_memory_limit(flag_uint(f, FLAG_ID_MEMORY_LIMIT));
    /* Under any limit, a Txn can return two values of the largest size. */
    m->driver.request_memory_max = u64_max(m->memory_max / 4, 4 * m->driver.request_bytes_max);
    m->max_concurrent_streams = streams >= UINT32_MAX ? 0 : (uint32_t)streams;
    m->ping_min_ms = flag_ms(f, FLAG_ID_GRPC_KEEPALIVE_MIN_TIME);
    m->ping_interval_ms = flag_ms(f, FLAG_ID_GRPC_KEEPALIVE_INTERVAL);
    m->ping_timeout_ms = flag_ms(f, FLAG_ID_GRPC_KEEPALIVE_TIMEOUT);
    m->peer_read_ms = flag_ms(f, FLAG_ID_RAFT_READ_TIMEOUT);
    m->peer_write_ms = flag_ms(f, FLAG_ID_RAFT_WRITE_TIMEOUT);
    m->net.reuse_port = flag_bool(f, FLAG_ID_SOCKET_REUSE_PORT);
    m->net.reuse_address = flag_bool(f, FLAG_ID_SOCKET_REUSE_ADDRESS);
}

/* Sets the options that belong to the process rather than the member. */
static void build_process(const struct flags *f, struct server_config *s)
{
    s->feature_gates = flag_text(f, FLAG_ID_FEATURE_GATES);
    s->is_metrics_extensive = strcmp(flag_text(f, FLAG_ID_METRICS), "extensive") == 0;
    s->tracing = (struct tracing_config){
        .is_enabled = flag_bool(f, FLAG_ID_ENABLE_DISTRIBUTED_TRACING),
        .address = flag_text(f, FLAG_ID_DISTRIBUTED_TRACING_ADDRESS),
        .service_name = flag_text(f, FLAG_ID_DISTRIBUTED_TRACING_SERVICE_NAME),
        .instance_id = flag_text(f, FLAG_ID_DISTRIBUTED_TRACING_INSTANCE_ID),
        .sampling_rate = (uint32_t)flag_int(f, FLAG_ID_DISTRIBUTED_TRACING_SAMPLING_RATE),
    };
    s->audit_log = flag_text(f, FLAG_ID_AUDIT_LOG);
    s->audit_reads = flag_bool(f, FLAG_ID_AUDIT_LOG_READS);
    uint64_t audit_bytes = flag_uint(f, FLAG_ID_AUDIT_LOG_SIZE);
    s->audit_bytes_max = audit_bytes > AUDIT_BYTES_MIN ? audit_bytes : AUDIT_BYTES_MIN;
    s->audit_files_max = (uint32_t)flag_uint(f, FLAG_ID_AUDIT_LOG_FILES);
    s->slow_request_ns = positive_ns(f, FLAG_ID_WARNING_UNARY_REQUEST_DURATION, SLOW_REQUEST_NS);
}

int config_build(struct flags *f, const char *default_host, struct config *out, struct buf *error)
{
    *out = (struct config){.flags = f};
    const struct {
        enum flag_id id;
        struct strv *list;
    } lists[] = {
        {FLAG_ID_LISTEN_CLIENT_URLS, &out->listen_client},
        {FLAG_ID_LISTEN_CLIENT_HTTP_URLS, &out->listen_client_http},
        {FLAG_ID_LISTEN_METRICS_URLS, &out->listen_metrics},
        {FLAG_ID_LISTEN_PEER_URLS, &out->listen_peer},
        {FLAG_ID_INITIAL_ADVERTISE_PEER_URLS, &out->advertise_peer_urls},
        {FLAG_ID_ADVERTISE_CLIENT_URLS, &out->advertise_client_urls},
    };
    int err = 0;
    for (size_t i = 0; err == 0 && i < ARRAY_LEN(lists); i++) {
        err = parse_url_list(f, lists[i].id, lists[i].list, error);
    }
    for (size_t i = 0; err == 0 && i < ARRAY_LEN(lists); i++) {
        if (lists[i].list->count > NODE_URLS_MAX) {
            buf_printf(error, "--%s: more than %d URLs", flag_spec(lists[i].id)->name,
                       NODE_URLS_MAX);
            err = ERR_LIMIT;
        }
    }
    if (err != 0) {
        config_deinit(out);
        return err;
    }
    flag_list(f, FLAG_ID_DISCOVERY_ENDPOINTS, &out->discovery_endpoints);
    derive(out, default_host);
    struct node_config *m = &out->server.member;
    build_driver(out, &m->driver);
    copy_urls(&out->listen_client, &m->client_urls);
    copy_urls(&out->listen_client_http, &m->client_http_urls);
    copy_urls(&out->listen_metrics, &m->metrics_urls);
    copy_urls(&out->listen_peer, &m->peer_urls);
    m->has_join_list = flag_text(f, FLAG_ID_JOIN)[0] != 0;
    m->has_standby_source = flag_text(f, FLAG_ID_STANDBY_OF)[0] != 0;
    m->real_data_dir = out->real_data_dir = os_path_resolve(out->data_dir);
    build_connections(f, m);
    build_backup(f, m);
    build_checks(f, m);
    build_http(f, out, m);
    build_process(f, &out->server);
    return 0;
}

void config_deinit(struct config *c)
{
    strv_deinit(&c->listen_client);
    strv_deinit(&c->listen_client_http);
    strv_deinit(&c->listen_metrics);
    strv_deinit(&c->cors);
    strv_deinit(&c->host_whitelist);
    strv_deinit(&c->listen_peer);
    strv_deinit(&c->advertise_peer_urls);
    strv_deinit(&c->advertise_client_urls);
    strv_deinit(&c->discovery_endpoints);
    mem_free(c->data_dir);
    mem_free(c->real_data_dir);
    mem_free(c->initial_cluster);
    mem_free(c->advertise_peer);
    mem_free(c->advertise_client);
    *c = (struct config){.flags = c->flags};
}

uint64_t config_memory_limit(uint64_t configured)
{
    uint64_t all = os_memory_total();
    return configured != 0 ? configured : all - all / 4;
}
