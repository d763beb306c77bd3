/* SPDX-License-Identifier: Apache-2.0
 *
 * v3 discovery. discovery_v3.h describes the protocol.
 */
#include "process/discovery_v3.h"

#include <inttypes.h>
#include <string.h>

#include "base/gocompat.h"
#include "base/log.h"
#include "client/client_sync.h"
#include "client/dial_tls.h"
#include "client/watch.h"
#include "membership/initial_cluster.h"
#include "os/os.h"
#include "config/redact.h"
#include "wire/response.h"

enum { RETRY_DOUBLINGS_MAX = 8, MS_PER_S = 1000 };

struct discovered_member {
    char *key;
    char *info; /* name=url,name=url */
    int64_t create_revision;
};

struct discovery {
    struct env *env;
    struct config *config;
    struct client_tls tls;
    struct client *client;
    struct client_runner runner;
    struct client_error error; /* of the last request */
    const char *token;
    const char *endpoints; /* comma-separated; for messages */
    struct buf size_key;
    struct buf members_key;            /* the prefix of all member keys */
    struct buf own_key;                /* of this member */
    struct discovered_member *members; /* ascending by create revision */
    size_t member_count;
    int64_t revision; /* at which members was read */
    int64_t size;
    unsigned retries;
};

#define DISCOVERY_FIELDS(r)                                                                        \
    LOG_STR("discovery-token", (r)->token), LOG_STR("discovery-endpoints", (r)->endpoints)

/* ---- keys ---- */

/* Appends the token's key prefix with the semantics of Go's path.Join, because a token may contain
 * slashes. */
static void append_base(struct buf *out, const char *token)
{
    buf_append_cstr(out, "/_etcd/registry");
    for (const char *p = token; *p != '\0';) {
        size_t len = strcspn(p, "/");
        if (len == 2 && memcmp(p, "..", 2) == 0) {
            while (out->len > 0 && out->data[--out->len] != '/') {
            }
        } else if (len > 0 && !(len == 1 && *p == '.')) {
            buf_printf(out, "/%.*s", (int)len, p);
        }
        p += len + (p[len] == '/');
    }
}

static void make_keys(struct discovery *d, uint64_t id)
{
    append_base(&d->size_key, d->token);
    buf_printf(&d->members_key, "%s/members", buf_cstr(&d->size_key));
    buf_printf(&d->own_key, "%s/%" PRIx64, buf_cstr(&d->members_key), id);
    buf_append_cstr(&d->size_key, "/_config/size");
}

/* ---- the member list ---- */

static void clear_members(struct discovery *d)
{
    for (size_t i = 0; i < d->member_count; i++) {
        mem_free(d->members[i].key);
        mem_free(d->members[i].info);
    }
    mem_free(d->members);
    d->members = NULL;
    d->member_count = 0;
}

static bool has_key(const struct discovery *d, struct slice key)
{
    for (size_t i = 0; i < d->member_count; i++) {
        if (slice_equal_cstr(key, d->members[i].key)) {
            return true;
        }
    }
    return false;
}

static void insert(struct discovery *d, struct slice key, struct slice info, int64_t revision)
{
    size_t at = d->member_count;
    while (at > 0 && d->members[at - 1].create_revision > revision) {
        at--;
    }
    d->members = mem_realloc(d->members, (d->member_count + 1) * sizeof(d->members[0]));
    memmove(&d->members[at + 1], &d->members[at], (d->member_count - at) * sizeof(d->members[0]));
    d->members[at] = (struct discovered_member){.key = mem_strndup(key.data, key.len),
                                                .info = mem_strndup(info.data, info.len),
                                                .create_revision = revision};
    d->member_count++;
}

static void add_member(struct discovery *d, const struct wire_kv *kv)
{
    struct slice key = gocompat_trim(kv->key), info = gocompat_trim(kv->value);
    const char *problem = NULL;
    if (info.len == 0 || memchr(info.data, '=', info.len) == NULL) {
        problem = "invalid peer info returned from discovery service";
    } else if (has_key(d, key)) {
        problem = "found duplicate peer from discovery service";
    } else if (d->member_count == SCHEMA_MEMBERS_MAX) {
        problem = "the discovery service lists more peers than a cluster can have";
    }
    if (problem != NULL) {
        log_warn(problem, DISCOVERY_FIELDS(d), LOG_SLICE("memberKey", key),
                 LOG_SLICE("memberInfo", info));
        return;
    }
    insert(d, key, info, kv->create_revision);
    log_info("found peer from discovery service", DISCOVERY_FIELDS(d), LOG_SLICE("memberKey", key),
             LOG_SLICE("memberInfo", info));
}

/* ---- requests ---- */

static void pause_and_retry(struct discovery *d, const char *step)
{
    d->retries += d->retries < RETRY_DOUBLINGS_MAX;
    uint64_t ms = (UINT64_C(1) << d->retries) * MS_PER_S;
    log_warn("retry connecting to discovery service", DISCOVERY_FIELDS(d), LOG_STR("reason", step),
             LOG_NS("backoff", ms * 1000000));
    os_loop_run_for(d->env, ms);
}

static int send_request(struct discovery *d, const char *method, const struct buf *body,
                        bool is_read, struct buf *reply)
{
    uint64_t ms = flag_ms(d->config->flags, FLAG_ID_DISCOVERY_REQUEST_TIMEOUT);
    struct client_request req = {.method = method,
                                 .body = buf_slice(body),
                                 .is_read = is_read,
                                 .timeout_ms = ms == 0 ? CLIENT_TIMEOUT_EXPIRED : ms};
    int err = client_sync_call(d->client, &d->runner, &req, reply, &d->error);
    if (err != 0 && d->error.is_deadline) {
        client_log_failure(d->client, method);
    }
    return err;
}

/* Reads a key or a prefix. `*resp` points into `reply` and `a`. */
static int get(struct discovery *d, struct buf *key, bool is_prefix, struct buf *reply,
               struct arena *a, struct wire_range_resp *resp)
{
    struct buf body = BUF_INIT;
    struct wire_range_req req = {.key = buf_slice(key)};
    if (is_prefix) {
        req.range_end = wire_prefix_end(req.key, arena_alloc(a, req.key.len));
    }
    wire_range_req_encode(&body, &req);
    int err = send_request(d, "/etcdserverpb.KV/Range", &body, true, reply);
    buf_deinit(&body);
    if (err == 0) {
        err = wire_range_resp_decode(buf_slice(reply), a, resp);
        if (err != 0) {
            buf_clear(&d->error.text);
            buf_append_cstr(&d->error.text, err_text(err));
        }
    }
    return err;
}

/* Returns ERR_AGAIN for a transient error. ERR_NOT_FOUND and ERR_INVALID need the operator, and are
 * described in `error`. */
static int read_size(struct discovery *d, struct buf *error)
{
    struct buf reply = BUF_INIT;
    struct arena a;
    struct wire_range_resp resp;
    arena_init(&a, 0);
    int err = get(d, &d->size_key, false, &reply, &a, &resp);
    if (err != 0) {
        log_warn("failed to get cluster size from discovery service", DISCOVERY_FIELDS(d),
                 LOG_STR("clusterSizeKey", buf_cstr(&d->size_key)),
                 LOG_STR("error", buf_cstr(&d->error.text)));
        err = ERR_AGAIN;
    } else if (resp.kv_count == 0) {
        buf_append_cstr(error, "discovery: size key not found");
        err = ERR_NOT_FOUND;
    } else if (gocompat_parse_int(resp.kvs[0].value, 10, 64, &d->size) != 0 || d->size <= 0) {
        buf_append_cstr(error, "discovery: size key is bad");
        err = ERR_INVALID;
    }
    arena_deinit(&a);
    buf_deinit(&reply);
    return err;
}

static int read_members(struct discovery *d)
{
    struct buf reply = BUF_INIT;
    struct arena a;
    struct wire_range_resp resp;
    arena_init(&a, 0);
    int err = get(d, &d->members_key, true, &reply, &a, &resp);
    if (err != 0) {
        log_warn("failed to get cluster members from discovery service", DISCOVERY_FIELDS(d),
                 LOG_STR("membersKeyPrefix", buf_cstr(&d->members_key)),
                 LOG_STR("error", buf_cstr(&d->error.text)));
        err = ERR_AGAIN;
    } else {
        clear_members(d);
        d->revision = resp.header.revision;
        for (size_t i = 0; i < resp.kv_count; i++) {
            add_member(d, &resp.kvs[i]);
        }
    }
    arena_deinit(&a);
    buf_deinit(&reply);
    return err;
}

/* Reads the size and the members. Returns ERR_LIMIT if the cluster is full without this member. */
static int check_cluster(struct discovery *d, struct buf *error)
{
    int err;
    while ((err = read_size(d, error)) == ERR_AGAIN ||
           (err == 0 && (err = read_members(d)) == ERR_AGAIN)) {
        pause_and_retry(d, "cluster status check");
    }
    if (err != 0) {
        return err;
    }
    d->retries = 0;
    for (size_t i = 0; i < d->member_count; i++) {
        if (strcmp(d->members[i].key, buf_cstr(&d->own_key)) == 0) {
            break;
        }
        if ((int64_t)i >= d->size - 1) {
            buf_append_cstr(error, "discovery: cluster is full");
            return ERR_LIMIT;
        }
    }
    return 0;
}

static void register_self(struct discovery *d)
{
    struct buf body = BUF_INIT, reply = BUF_INIT;
    const char *info = d->config->initial_cluster;
    struct wire_put_req req = {.key = buf_slice(&d->own_key), .value = slice_cstr(info)};
    wire_put_req_encode(&body, &req);
    while (send_request(d, "/etcdserverpb.KV/Put", &body, false, &reply) != 0) {
        log_warn("failed to register members itself to the discovery service", DISCOVERY_FIELDS(d),
                 LOG_STR("memberKey", buf_cstr(&d->own_key)),
                 LOG_STR("error", buf_cstr(&d->error.text)));
        pause_and_retry(d, "register member itself");
    }
    d->retries = 0;
    log_info("register member itself successfully", DISCOVERY_FIELDS(d),
             LOG_STR("memberKey", buf_cstr(&d->own_key)), LOG_STR("memberInfo", info));
    buf_deinit(&body);
    buf_deinit(&reply);
}

/* ---- waiting for the other members ---- */

static void on_watch_response(void *arg)
{
    struct discovery *d = arg;
    os_loop_stop(d->env);
}

/* Returns false if the watch ended before all members registered, for example after a compaction or
 * a revoked permission. */
static bool process_events(struct discovery *d, struct client_watcher *w)
{
    bool is_end = false;
    while (!is_end && (int64_t)d->member_count < d->size) {
        struct client_watch_response *a = client_watcher_pop(w);
        if (a == NULL) {
            os_loop_run(d->env);
            continue;
        }
        for (size_t i = 0; i < a->resp.event_count; i++) {
            add_member(d, &a->resp.events[i].kv);
        }
        is_end = a->is_end;
        if (is_end) {
            log_warn("the watch on the discovery service ended", DISCOVERY_FIELDS(d),
                     LOG_STR("error", buf_cstr(&a->error)));
        }
        client_watch_response_free(a);
    }
    return (int64_t)d->member_count >= d->size;
}

static bool wait_peers(struct discovery *d)
{
    struct arena a;
    arena_init(&a, 0);
    struct slice key = buf_slice(&d->members_key);
    struct client_watch_options wo = {.key = key,
                                      .range_end = wire_prefix_end(key, arena_alloc(&a, key.len)),
                                      .revision = d->revision + 1};
    struct client_watcher *w = client_watcher_create(d->client, d->env, on_watch_response, d);
    (void)client_watch_start(w, &wo);
    arena_deinit(&a);
    log_info("waiting for peers from discovery service", DISCOVERY_FIELDS(d),
             LOG_I64("clusterSize", d->size), LOG_U64("found-peers", d->member_count));
    bool has_all = process_events(d, w);
    client_watcher_destroy(w);
    if (has_all) {
        log_info("found all needed peers from discovery service", DISCOVERY_FIELDS(d),
                 LOG_I64("clusterSize", d->size), LOG_U64("found-peers", d->member_count));
    }
    return has_all;
}

/* ---- the protocol ---- */

/* Formats the first `size` members as an --initial-cluster value. */
static int cluster_text(const struct discovery *d, struct buf *out, struct buf *error)
{
    struct initial_cluster ic;
    for (size_t i = 0; i < d->member_count && (int64_t)i < d->size; i++) {
        buf_printf(out, "%s%s", i == 0 ? "" : ",", d->members[i].info);
    }
    int err = initial_cluster_parse(buf_cstr(out), &ic, NULL);
    if (err != 0) {
        buf_append_cstr(error, "discovery: invalid peer URL");
        return err;
    }
    initial_cluster_deinit(&ic);
    return 0;
}

static int join(struct discovery *d, struct buf *cluster, struct buf *error)
{
    int err = check_cluster(d, error);
    if (err != 0) {
        return err;
    }
    register_self(d);
    err = check_cluster(d, error);
    while (err == 0 && (int64_t)d->member_count < d->size && !wait_peers(d)) {
        pause_and_retry(d, "cluster status check");
        err = check_cluster(d, error);
    }
    if (err != 0) {
        return err;
    }
    return cluster_text(d, cluster, error);
}

static void loop_run(void *arg)
{
    os_loop_run(arg);
}

static void loop_stop(void *arg)
{
    os_loop_stop(arg);
}

static int login(struct discovery *d, struct buf *error)
{
    const struct flags *f = d->config->flags;
    const char *user = flag_text(f, FLAG_ID_DISCOVERY_USER);
    const char *password = flag_text(f, FLAG_ID_DISCOVERY_PASSWORD);
    if (user[0] == '\0' || password[0] == '\0') {
        return 0; /* as in etcd, both are required */
    }
    int err = client_login(d->client, &d->runner, user, password,
                           flag_ms(f, FLAG_ID_DISCOVERY_DIAL_TIMEOUT), &d->error);
    if (err != 0 && d->error.is_deadline) {
        client_log_failure(d->client, "/etcdserverpb.Auth/Authenticate");
    }
    if (err != 0) {
        buf_append_slice(error, buf_slice(&d->error.text));
    }
    return err;
}

static int connect_client(struct discovery *d, const struct strv *endpoints, struct buf *error)
{
    const struct flags *f = d->config->flags;
    for (size_t i = 0; i < endpoints->count; i++) {
        /* The client would take the password for a host name, and log it. */
        const char *e = endpoints->items[i];
        if (strchr(e, '@') != NULL && strstr(e, "://") == NULL && strncmp(e, "unix", 4) != 0) {
            buf_printf(error,
                       "--discovery-endpoints=%s: an endpoint contains credentials; use "
                       "--discovery-user and --discovery-password",
                       d->endpoints);
            return ERR_INVALID;
        }
    }
    struct slice *list = mem_alloc(endpoints->count * sizeof(*list));
    for (size_t i = 0; i < endpoints->count; i++) {
        list[i] = slice_cstr(endpoints->items[i]);
    }
    struct client_tls_options to = {
        .endpoint = list[0],
        .cert = flag_text(f, FLAG_ID_DISCOVERY_CERT),
        .key = flag_text(f, FLAG_ID_DISCOVERY_KEY),
        .ca = flag_text(f, FLAG_ID_DISCOVERY_CACERT),
        .server_name = "",
        .skips_verify = flag_bool(f, FLAG_ID_DISCOVERY_INSECURE_SKIP_TLS_VERIFY),
        .is_insecure = flag_bool(f, FLAG_ID_DISCOVERY_INSECURE_TRANSPORT),
    };
    struct client_conf conf = {
        .env = d->env,
        .endpoints = list,
        .endpoint_count = endpoints->count,
        .ping_interval_ms = flag_ms(f, FLAG_ID_DISCOVERY_KEEPALIVE_TIME),
        .ping_timeout_ms = flag_ms(f, FLAG_ID_DISCOVERY_KEEPALIVE_TIMEOUT),
    };
    int err = client_tls_open(&d->tls, d->env, &to, &conf.tls, error);
    if (err == 0) {
        err = client_create(&conf, &d->client);
        if (err != 0) {
            buf_printf(error, "--discovery-endpoints=%s: %s", d->endpoints,
                       err == ERR_UNSUPPORTED
                           ? "all endpoints must use the same scheme, http:// or https://"
                           : "an endpoint is not a valid address");
        }
    }
    mem_free(list);
    if (err != 0) {
        return err;
    }
    return login(d, error);
}

static int own_id(const struct config *c, uint64_t *out, struct buf *error)
{
    struct initial_cluster ic;
    struct membership ms;
    int err = initial_cluster_parse(c->initial_cluster, &ic, error);
    if (err != 0) {
        return err;
    }
    err = initial_cluster_members(&ic, c->server.member.driver.initial_cluster_token, &ms, error);
    if (err == 0) {
        *out = ms.members[0].id;
        membership_deinit(&ms);
    }
    initial_cluster_deinit(&ic);
    return err;
}

static void discovery_deinit(struct discovery *d)
{
    if (d->client != NULL) {
        client_destroy(d->client);
        os_loop_run_for(d->env, 0); /* the event loop frees the connections */
    }
    client_tls_close(&d->tls);
    client_error_deinit(&d->error);
    clear_members(d);
    buf_deinit(&d->size_key);
    buf_deinit(&d->members_key);
    buf_deinit(&d->own_key);
}

/* Runs the protocol on the connected client and logs the outcome. */
static int join_and_log(struct discovery *d, struct buf *error)
{
    struct buf cluster = BUF_INIT, reason = BUF_INIT;
    int err = join(d, &cluster, &reason);
    if (err != 0) {
        log_error("discovery failed to join cluster", DISCOVERY_FIELDS(d),
                  LOG_STR("cluster", buf_cstr(&cluster)), LOG_STR("error", buf_cstr(&reason)));
        buf_append_slice(error, buf_slice(&reason));
    } else {
        log_info("discovery joined cluster successfully", DISCOVERY_FIELDS(d),
                 LOG_STR("cluster", buf_cstr(&cluster)));
        config_cluster_set(d->config, buf_cstr(&cluster));
    }
    buf_deinit(&cluster);
    buf_deinit(&reason);
    return err;
}

int server_discover_v3(struct env *env, struct config *config, struct buf *error)
{
    struct buf endpoints = BUF_INIT;
    redact_setting("discovery-endpoints", flag_text(config->flags, FLAG_ID_DISCOVERY_ENDPOINTS),
                   &endpoints);
    struct discovery d = {.env = env,
                          .config = config,
                          .runner = {loop_run, loop_stop, env},
                          .token = flag_text(config->flags, FLAG_ID_DISCOVERY_TOKEN),
                          .endpoints = buf_cstr(&endpoints)};
    struct buf reason = BUF_INIT;
    uint64_t id = 0;
    log_info("Bootstrapping cluster using v3 discovery.");
    client_error_init(&d.error);
    int err = own_id(config, &id, &reason);
    if (err == 0) {
        make_keys(&d, id);
        err = connect_client(&d, &config->discovery_endpoints, &reason);
    }
    if (err == 0) {
        err = join_and_log(&d, &reason);
    }
    if (err != 0) {
        buf_printf(error, "failed to join discovery cluster (%s)", buf_cstr(&reason));
    }
    discovery_deinit(&d);
    buf_deinit(&endpoints);
    buf_deinit(&reason);
    return err;
}
