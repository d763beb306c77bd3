/* SPDX-License-Identifier: Apache-2.0
 *
 * server/registry: see registry.h.
 */
#include "server/registry.h"

#include <inttypes.h>
#include <string.h>

#include "base/gotext.h"
#include "base/log.h"
#include "client/client_sync.h"
#include "client/dial_tls.h"
#include "client/watch.h"
#include "membership/initial.h"
#include "os/os.h"
#include "config/redact.h"
#include "wire/response.h"

enum { RETRY_DOUBLINGS_MAX = 8, MS_PER_S = 1000 };

struct registered {
    char *key;
    char *info; /* name=url,name=url */
    int64_t create_revision;
};

struct registry {
    struct env *env;
    struct config *config;
    struct client_tls tls;
    struct client *client;
    struct client_runner runner;
    struct client_error error; /* of the last question */
    const char *token;
    const char *endpoints; /* with commas; for messages */
    struct buf size_key;
    struct buf members_key;     /* the prefix of all */
    struct buf own_key;         /* of this member */
    struct registered *members; /* ascending by create revision */
    size_t member_count;
    int64_t revision; /* at which members was read */
    int64_t size;
    unsigned retries;
};

#define REGISTRY_FIELDS(r)                                                                         \
    LOG_STR("discovery-token", (r)->token), LOG_STR("discovery-endpoints", (r)->endpoints)

/* ---- keys ---- */

/* Go's path.Join of the registry and the token: a token may have slashes. */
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

static void make_keys(struct registry *r, uint64_t id)
{
    append_base(&r->size_key, r->token);
    buf_printf(&r->members_key, "%s/members", buf_cstr(&r->size_key));
    buf_printf(&r->own_key, "%s/%" PRIx64, buf_cstr(&r->members_key), id);
    buf_append_cstr(&r->size_key, "/_config/size");
}

/* ---- who is there ---- */

static void forget_members(struct registry *r)
{
    for (size_t i = 0; i < r->member_count; i++) {
        mem_free(r->members[i].key);
        mem_free(r->members[i].info);
    }
    mem_free(r->members);
    r->members = NULL;
    r->member_count = 0;
}

static bool has_key(const struct registry *r, struct slice key)
{
    for (size_t i = 0; i < r->member_count; i++) {
        if (slice_equal_cstr(key, r->members[i].key)) {
            return true;
        }
    }
    return false;
}

static void insert(struct registry *r, struct slice key, struct slice info, int64_t revision)
{
    size_t at = r->member_count;
    while (at > 0 && r->members[at - 1].create_revision > revision) {
        at--;
    }
    r->members = mem_realloc(r->members, (r->member_count + 1) * sizeof(r->members[0]));
    memmove(&r->members[at + 1], &r->members[at], (r->member_count - at) * sizeof(r->members[0]));
    r->members[at] = (struct registered){.key = mem_strndup(key.data, key.len),
                                         .info = mem_strndup(info.data, info.len),
                                         .create_revision = revision};
    r->member_count++;
}

static void take_member(struct registry *r, const struct wire_kv *kv)
{
    struct slice key = gotext_trim(kv->key), info = gotext_trim(kv->value);
    const char *problem = NULL;
    if (info.len == 0 || memchr(info.data, '=', info.len) == NULL) {
        problem = "invalid peer info returned from discovery service";
    } else if (has_key(r, key)) {
        problem = "found duplicate peer from discovery service";
    } else if (r->member_count == SCHEMA_MEMBERS_MAX) {
        problem = "more peers from discovery service than a cluster can have";
    }
    if (problem != NULL) {
        log_warn(problem, REGISTRY_FIELDS(r), LOG_SLICE("memberKey", key),
                 LOG_SLICE("memberInfo", info));
        return;
    }
    insert(r, key, info, kv->create_revision);
    log_info("found peer from discovery service", REGISTRY_FIELDS(r), LOG_SLICE("memberKey", key),
             LOG_SLICE("memberInfo", info));
}

/* ---- asking ---- */

static void pause_and_retry(struct registry *r, const char *step)
{
    r->retries += r->retries < RETRY_DOUBLINGS_MAX;
    uint64_t ms = (UINT64_C(1) << r->retries) * MS_PER_S;
    log_warn("retry connecting to discovery service", REGISTRY_FIELDS(r), LOG_STR("reason", step),
             LOG_NS("backoff", ms * 1000000));
    os_loop_run_for(r->env, ms);
}

static int ask(struct registry *r, const char *method, const struct buf *body, bool is_read,
               struct buf *reply)
{
    uint64_t ms = flag_ms(r->config->flags, FLAG_ID_DISCOVERY_REQUEST_TIMEOUT);
    struct client_request req = {.method = method,
                                 .body = buf_slice(body),
                                 .is_read = is_read,
                                 .timeout_ms = ms == 0 ? CLIENT_TIMEOUT_OVER : ms};
    int err = client_ask(r->client, &r->runner, &req, reply, &r->error);
    if (err != 0 && r->error.is_deadline) {
        client_log_failure(r->client, method);
    }
    return err;
}

/* What stands at a key, or at all that begin with it; *resp lives in reply and a. */
static int get(struct registry *r, struct buf *key, bool is_prefix, struct buf *reply,
               struct arena *a, struct wire_range_resp *resp)
{
    struct buf body = BUF_INIT;
    struct wire_range_req req = {.key = buf_slice(key)};
    if (is_prefix) {
        req.range_end = wire_prefix_end(req.key, arena_alloc(a, req.key.len));
    }
    wire_range_req_encode(&body, &req);
    int err = ask(r, "/etcdserverpb.KV/Range", &body, true, reply);
    buf_deinit(&body);
    if (err == 0) {
        err = wire_range_resp_decode(buf_slice(reply), a, resp);
        if (err != 0) {
            buf_clear(&r->error.text);
            buf_append_cstr(&r->error.text, err_text(err));
        }
    }
    return err;
}

/* ERR_NOT_FOUND, ERR_INVALID: the user has to do something, the text is in *error. */
static int read_size(struct registry *r, struct buf *error)
{
    struct buf reply = BUF_INIT;
    struct arena a;
    struct wire_range_resp resp;
    arena_init(&a, 0);
    int err = get(r, &r->size_key, false, &reply, &a, &resp);
    if (err != 0) {
        log_warn("failed to get cluster size from discovery service", REGISTRY_FIELDS(r),
                 LOG_STR("clusterSizeKey", buf_cstr(&r->size_key)),
                 LOG_STR("error", buf_cstr(&r->error.text)));
        err = ERR_AGAIN;
    } else if (resp.kv_count == 0) {
        buf_append_cstr(error, "discovery: size key not found");
        err = ERR_NOT_FOUND;
    } else if (gotext_parse_int(resp.kvs[0].value, 10, 64, &r->size) != 0 || r->size <= 0) {
        buf_append_cstr(error, "discovery: size key is bad");
        err = ERR_INVALID;
    }
    arena_deinit(&a);
    buf_deinit(&reply);
    return err;
}

static int read_members(struct registry *r)
{
    struct buf reply = BUF_INIT;
    struct arena a;
    struct wire_range_resp resp;
    arena_init(&a, 0);
    int err = get(r, &r->members_key, true, &reply, &a, &resp);
    if (err != 0) {
        log_warn("failed to get cluster members from discovery service", REGISTRY_FIELDS(r),
                 LOG_STR("membersKeyPrefix", buf_cstr(&r->members_key)),
                 LOG_STR("error", buf_cstr(&r->error.text)));
        err = ERR_AGAIN;
    } else {
        forget_members(r);
        r->revision = resp.header.revision;
        for (size_t i = 0; i < resp.kv_count; i++) {
            take_member(r, &resp.kvs[i]);
        }
    }
    arena_deinit(&a);
    buf_deinit(&reply);
    return err;
}

/* Size and members; ERR_LIMIT when others have all places. */
static int look(struct registry *r, struct buf *error)
{
    int err;
    while ((err = read_size(r, error)) == ERR_AGAIN ||
           (err == 0 && (err = read_members(r)) == ERR_AGAIN)) {
        pause_and_retry(r, "cluster status check");
    }
    if (err != 0) {
        return err;
    }
    r->retries = 0;
    for (size_t i = 0; i < r->member_count; i++) {
        if (strcmp(r->members[i].key, buf_cstr(&r->own_key)) == 0) {
            break;
        }
        if ((int64_t)i >= r->size - 1) {
            buf_append_cstr(error, "discovery: cluster is full");
            return ERR_LIMIT;
        }
    }
    return 0;
}

static void write_own(struct registry *r)
{
    struct buf body = BUF_INIT, reply = BUF_INIT;
    const char *info = r->config->initial_cluster;
    struct wire_put_req req = {.key = buf_slice(&r->own_key), .value = slice_cstr(info)};
    wire_put_req_encode(&body, &req);
    while (ask(r, "/etcdserverpb.KV/Put", &body, false, &reply) != 0) {
        log_warn("failed to register members itself to the discovery service", REGISTRY_FIELDS(r),
                 LOG_STR("memberKey", buf_cstr(&r->own_key)),
                 LOG_STR("error", buf_cstr(&r->error.text)));
        pause_and_retry(r, "register member itself");
    }
    r->retries = 0;
    log_info("register member itself successfully", REGISTRY_FIELDS(r),
             LOG_STR("memberKey", buf_cstr(&r->own_key)), LOG_STR("memberInfo", info));
    buf_deinit(&body);
    buf_deinit(&reply);
}

/* ---- waiting for the others ---- */

static void on_answer(void *arg)
{
    struct registry *r = arg;
    os_loop_stop(r->env);
}

/* False: the watch has ended before all were there (a compaction went past it, the user lost its
 * rights). */
static bool take_events(struct registry *r, struct client_watcher *w)
{
    bool is_end = false;
    while (!is_end && (int64_t)r->member_count < r->size) {
        struct client_watch_answer *a = client_watcher_take(w);
        if (a == NULL) {
            os_loop_run(r->env);
            continue;
        }
        for (size_t i = 0; i < a->resp.event_count; i++) {
            take_member(r, &a->resp.events[i].kv);
        }
        is_end = a->is_end;
        if (is_end) {
            log_warn("watching for peers of the discovery service has ended", REGISTRY_FIELDS(r),
                     LOG_STR("error", buf_cstr(&a->error)));
        }
        client_watch_answer_free(a);
    }
    return (int64_t)r->member_count >= r->size;
}

static bool wait_peers(struct registry *r)
{
    struct arena a;
    arena_init(&a, 0);
    struct slice key = buf_slice(&r->members_key);
    struct client_watch_options wo = {.key = key,
                                      .range_end = wire_prefix_end(key, arena_alloc(&a, key.len)),
                                      .revision = r->revision + 1};
    struct client_watcher *w = client_watcher_create(r->client, r->env, on_answer, r);
    (void)client_watch_start(w, &wo);
    arena_deinit(&a);
    log_info("waiting for peers from discovery service", REGISTRY_FIELDS(r),
             LOG_I64("clusterSize", r->size), LOG_U64("found-peers", r->member_count));
    bool has_all = take_events(r, w);
    client_watcher_destroy(w);
    if (has_all) {
        log_info("found all needed peers from discovery service", REGISTRY_FIELDS(r),
                 LOG_I64("clusterSize", r->size), LOG_U64("found-peers", r->member_count));
    }
    return has_all;
}

/* ---- the whole ---- */

/* The first ones, as --initial-cluster has them. */
static int cluster_text(const struct registry *r, struct buf *out, struct buf *error)
{
    struct initial_cluster ic;
    for (size_t i = 0; i < r->member_count && (int64_t)i < r->size; i++) {
        buf_printf(out, "%s%s", i == 0 ? "" : ",", r->members[i].info);
    }
    int err = initial_cluster_parse(buf_cstr(out), &ic, NULL);
    if (err != 0) {
        buf_append_cstr(error, "discovery: invalid peer URL");
        return err;
    }
    initial_cluster_deinit(&ic);
    return 0;
}

static int join(struct registry *r, struct buf *cluster, struct buf *error)
{
    int err = look(r, error);
    if (err == 0) {
        write_own(r);
        err = look(r, error);
    }
    while (err == 0 && (int64_t)r->member_count < r->size && !wait_peers(r)) {
        pause_and_retry(r, "cluster status check");
        err = look(r, error);
    }
    return err == 0 ? cluster_text(r, cluster, error) : err;
}

static void loop_run(void *arg)
{
    os_loop_run(arg);
}

static void loop_stop(void *arg)
{
    os_loop_stop(arg);
}

static int login(struct registry *r, struct buf *error)
{
    const struct flags *f = r->config->flags;
    const char *user = flag_text(f, FLAG_ID_DISCOVERY_USER);
    const char *password = flag_text(f, FLAG_ID_DISCOVERY_PASSWORD);
    if (user[0] == '\0' || password[0] == '\0') {
        return 0; /* as etcd: both or none */
    }
    int err = client_login(r->client, &r->runner, user, password,
                           flag_ms(f, FLAG_ID_DISCOVERY_DIAL_TIMEOUT), &r->error);
    if (err != 0 && r->error.is_deadline) {
        client_log_failure(r->client, "/etcdserverpb.Auth/Authenticate");
    }
    if (err != 0) {
        buf_append_slice(error, buf_slice(&r->error.text));
    }
    return err;
}

static int connect_client(struct registry *r, const struct strs *endpoints, struct buf *error)
{
    const struct flags *f = r->config->flags;
    for (size_t i = 0; i < endpoints->count; i++) {
        /* The client would take the password for a host name, and log it. */
        const char *e = endpoints->items[i];
        if (strchr(e, '@') != NULL && strstr(e, "://") == NULL && strncmp(e, "unix", 4) != 0) {
            buf_printf(error,
                       "--discovery-endpoints=%s: an endpoint contains credentials; use "
                       "--discovery-user and --discovery-password",
                       r->endpoints);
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
        .env = r->env,
        .endpoints = list,
        .endpoint_count = endpoints->count,
        .ping_interval_ms = flag_ms(f, FLAG_ID_DISCOVERY_KEEPALIVE_TIME),
        .ping_timeout_ms = flag_ms(f, FLAG_ID_DISCOVERY_KEEPALIVE_TIMEOUT),
    };
    int err = client_tls_open(&r->tls, r->env, &to, &conf.tls, error);
    if (err == 0) {
        err = client_create(&conf, &r->client);
        if (err != 0) {
            buf_printf(error, "--discovery-endpoints=%s: %s", r->endpoints,
                       err == ERR_UNSUPPORTED ? "the first one decides about TLS for all"
                                              : "not all of them are addresses");
        }
    }
    mem_free(list);
    return err == 0 ? login(r, error) : err;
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

static void registry_deinit(struct registry *r)
{
    if (r->client != NULL) {
        client_destroy(r->client);
        os_loop_run_for(r->env, 0); /* connections are given back by the loop */
    }
    client_tls_close(&r->tls);
    client_error_deinit(&r->error);
    forget_members(r);
    buf_deinit(&r->size_key);
    buf_deinit(&r->members_key);
    buf_deinit(&r->own_key);
}

/* With the client up: everything from here on is told with the registry's name. */
static int join_and_tell(struct registry *r, struct buf *error)
{
    struct buf cluster = BUF_INIT, why = BUF_INIT;
    int err = join(r, &cluster, &why);
    if (err != 0) {
        log_error("discovery failed to join cluster", REGISTRY_FIELDS(r),
                  LOG_STR("cluster", buf_cstr(&cluster)), LOG_STR("error", buf_cstr(&why)));
        buf_append_slice(error, buf_slice(&why));
    } else {
        log_info("discovery joined cluster successfully", REGISTRY_FIELDS(r),
                 LOG_STR("cluster", buf_cstr(&cluster)));
        config_cluster_set(r->config, buf_cstr(&cluster));
    }
    buf_deinit(&cluster);
    buf_deinit(&why);
    return err;
}

int server_register(struct env *env, struct config *config, struct buf *error)
{
    struct buf endpoints = BUF_INIT;
    redact_setting("discovery-endpoints", flag_text(config->flags, FLAG_ID_DISCOVERY_ENDPOINTS),
                   &endpoints);
    struct registry r = {.env = env,
                         .config = config,
                         .runner = {loop_run, loop_stop, env},
                         .token = flag_text(config->flags, FLAG_ID_DISCOVERY_TOKEN),
                         .endpoints = buf_cstr(&endpoints)};
    struct buf why = BUF_INIT;
    uint64_t id = 0;
    log_info("Bootstrapping cluster using v3 discovery.");
    client_error_init(&r.error);
    int err = own_id(config, &id, &why);
    if (err == 0) {
        make_keys(&r, id);
        err = connect_client(&r, &config->discovery_endpoints, &why);
    }
    if (err == 0) {
        err = join_and_tell(&r, &why);
    }
    if (err != 0) {
        buf_printf(error, "failed to join discovery cluster (%s)", buf_cstr(&why));
    }
    registry_deinit(&r);
    buf_deinit(&endpoints);
    buf_deinit(&why);
    return err;
}
