/* SPDX-License-Identifier: Apache-2.0 */
#include "objstore/s3_giver.h"

#include <stdio.h>
#include <strings.h>

#include "objstore/http.h"
#include "objstore/private.h"
#include "objstore/s3_answer.h"
#include "objstore/s3_place.h"
#include "objstore/sigv4.h"

#define IMDS_URL "http://169.254.169.254"
#define IMDS_PATH "/latest/meta-data/iam/security-credentials/"
#define CONTAINER_URL "http://169.254.170.2"

enum kind { KIND_MACHINE, KIND_CONTAINER, KIND_WEB };
enum step { STEP_TOKEN, STEP_ROLE, STEP_LAST }; /* the first two: KIND_MACHINE */
enum { ANSWER_BYTES_MAX = 64 << 10, HEADERS_MAX = 2 };

struct s3_giver {
    struct env *env;
    enum kind kind;
    char *addr;
    char *host;
    bool is_tls;
    char *path;       /* KIND_CONTAINER */
    char *proof_file; /* NULL: none */
    char *proof;      /* out of a variable; NULL: none */
    char *role;       /* KIND_WEB */
    char *session;
    struct object_proxy proxy; /* KIND_WEB; the other addresses are link-local */
    bool allows_imds_v1;
    struct object_http *http;
    struct s3_secret secret;
    struct list waits;
    /* A question under way. */
    enum step step;
    bool is_asking;
    struct env_timer timer;
    struct object_ask ask;
    struct h1_header headers[HEADERS_MAX];
    struct buf target;
    struct buf body;
    struct buf token; /* of IMDSv2; or the proof */
};

/* ---- who gives ---- */

static char *copy(const char *text)
{
    return text == NULL ? NULL : mem_strdup(text);
}

/* url: "http://host:port/path"; the path is kept where it means something. */
static bool place_set(struct s3_giver *g, const char *url)
{
    const char *host = strstr(url, "://"), *slash = host == NULL ? NULL : strchr(host + 3, '/');
    size_t len = slash == NULL ? strlen(url) : (size_t)(slash - url);
    struct slice name;
    g->path = mem_strdup(slash == NULL ? "/" : slash);
    if (!s3_endpoint_parse(slice_make(url, len), &g->is_tls, &name, &g->addr)) {
        return false;
    }
    g->host = mem_strndup(name.data, name.len);
    return true;
}

static bool container_set(struct s3_giver *g, const struct object_options *o)
{
    const char *full = object_variable(o, "AWS_CONTAINER_CREDENTIALS_FULL_URI");
    const char *relative = object_variable(o, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
    g->kind = KIND_CONTAINER;
    g->proof_file = copy(object_variable(o, "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"));
    g->proof = copy(object_variable(o, "AWS_CONTAINER_AUTHORIZATION_TOKEN"));
    if (relative == NULL) {
        return place_set(g, full);
    }
    struct buf url = BUF_INIT;
    buf_printf(&url, CONTAINER_URL "%s", relative);
    bool is_good = place_set(g, buf_cstr(&url));
    buf_deinit(&url);
    return is_good;
}

static bool web_set(struct s3_giver *g, const struct object_options *o, struct s3_config *config,
                    const char *region)
{
    const char *endpoint = config->sts_endpoint;
    const char *session = object_variable(o, "AWS_ROLE_SESSION_NAME");
    struct buf url = BUF_INIT;
    buf_printf(&url, "https://sts.%s.amazonaws.com%s", region,
               strncmp(region, "cn-", 3) == 0 ? ".cn" : "");
    g->kind = KIND_WEB;
    g->proof_file = copy(config->token_file);
    g->role = copy(config->role);
    g->session = mem_strdup(session == NULL ? "cairn" : session);
    bool is_good = place_set(g, endpoint == NULL ? buf_cstr(&url) : endpoint);
    buf_deinit(&url);
    return is_good && object_proxy_select(o, g->addr, g->is_tls, &g->proxy, &config->problem) == 0;
}

static bool giver_set(struct s3_giver *g, const struct object_options *o, struct s3_config *config,
                      const char *region)
{
    const char *disabled = object_variable(o, "AWS_EC2_METADATA_DISABLED");
    const char *imds = object_variable(o, "AWS_EC2_METADATA_SERVICE_ENDPOINT");
    const char *no_v1 = object_variable(o, "AWS_EC2_METADATA_V1_DISABLED");
    g->allows_imds_v1 = no_v1 == NULL || strcasecmp(no_v1, "true") != 0;
    if (config->role != NULL) {
        return web_set(g, o, config, region);
    }
    if (object_variable(o, "AWS_CONTAINER_CREDENTIALS_FULL_URI") != NULL ||
        object_variable(o, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") != NULL) {
        return container_set(g, o);
    }
    return (disabled == NULL || strcasecmp(disabled, "true") != 0) &&
           place_set(g, imds == NULL ? IMDS_URL : imds);
}

/* ---- the end of a question ---- */

static bool is_good_for(const struct s3_giver *g, int64_t seconds)
{
    int64_t now_s = g->env->clock->ops->wall_ns(g->env->clock) / 1000000000;
    return g->secret.access.len > 0 && (g->secret.end_s == 0 || g->secret.end_s - now_s > seconds);
}

/* why NULL: there are new ones.  Old ones that are still good do as well. */
static void answer(struct s3_giver *g, const char *why)
{
    struct list waits;
    list_init(&waits);
    list_splice_back(&waits, &g->waits);
    g->is_asking = false;
    g->env->exec->ops->timer_stop(g->env->exec, &g->timer);
    const struct s3_secret *secret = is_good_for(g, 0) ? &g->secret : NULL;
    while (!list_is_empty(&waits)) {
        struct s3_wait *w = LIST_ENTRY(list_first(&waits), struct s3_wait, node);
        list_remove(&w->node);
        w->on_given(w, secret, why == NULL ? "they have ended already" : why);
    }
}

static void next(struct s3_giver *g, enum step step, const char *path, struct slice more);

/* Continues with the token in g->token; without one, that is IMDSv1. */
static void ask_for_role(struct s3_giver *g)
{
    g->env->exec->ops->timer_start(g->env->exec, &g->timer, S3_GIVER_MS - S3_IMDS_TOKEN_MS);
    next(g, STEP_ROLE, IMDS_PATH, SLICE_NULL);
}

static void on_late(struct env_timer *t)
{
    struct s3_giver *g = container_of(t, struct s3_giver, timer);
    char why[128];
    object_http_cancel(&g->ask);
    /* The response to the token request has a hop limit of 1, so it may not reach a container. */
    if (g->step == STEP_TOKEN && g->allows_imds_v1) {
        ask_for_role(g);
        return;
    }
    (void)snprintf(why, sizeof(why), "no answer from %s", g->host);
    answer(g, why);
}

/* ---- questions ---- */

static void on_end(struct object_ask *a, int err);

static void send(struct s3_giver *g, const char *method, const char *header, struct slice value)
{
    g->ask.method = method;
    g->ask.target = buf_cstr(&g->target);
    g->ask.headers = g->headers;
    g->ask.count = 0;
    if (value.len > 0) {
        g->headers[g->ask.count++] = (struct h1_header){slice_cstr(header), value};
    }
    g->ask.body = buf_slice(&g->body);
    g->ask.answer_max = ANSWER_BYTES_MAX;
    g->ask.on_end = on_end;
    int err = object_http_ask(g->http, &g->ask);
    if (err != 0) {
        answer(g, err_text(err));
    }
}

static void web_send(struct s3_giver *g)
{
    buf_clear(&g->target);
    buf_append_cstr(&g->target, "/");
    buf_clear(&g->body);
    sigv4_query_add(&g->body, "Action", SLICE_LIT("AssumeRoleWithWebIdentity"));
    sigv4_query_add(&g->body, "RoleArn", slice_cstr(g->role));
    sigv4_query_add(&g->body, "RoleSessionName", slice_cstr(g->session));
    sigv4_query_add(&g->body, "Version", SLICE_LIT("2011-06-15"));
    sigv4_query_add(&g->body, "WebIdentityToken", buf_slice(&g->token));
    send(g, "POST", "Content-Type", SLICE_LIT("application/x-www-form-urlencoded"));
}

static void next(struct s3_giver *g, enum step step, const char *path, struct slice more)
{
    g->step = step;
    buf_clear(&g->target);
    buf_append_cstr(&g->target, path);
    buf_append_slice(&g->target, more);
    if (step == STEP_TOKEN) {
        send(g, "PUT", "X-aws-ec2-metadata-token-ttl-seconds", SLICE_LIT("21600"));
    } else {
        send(g, "GET", g->kind == KIND_MACHINE ? "X-aws-ec2-metadata-token" : "Authorization",
             buf_slice(&g->token));
    }
}

/* A name or token goes into the next request: one line, of plain characters. */
static bool is_plain(struct slice s)
{
    for (size_t i = 0; i < s.len; i++) {
        if (s.data[i] <= ' ' || s.data[i] >= 0x7f) {
            return false;
        }
    }
    return s.len > 0;
}

static void secret_take(struct s3_giver *g, struct slice text)
{
    int err = g->kind == KIND_WEB ? s3_secret_read_xml(text, &g->secret)
                                  : s3_secret_read_json(text, &g->secret);
    answer(g, err == 0 ? NULL : "the answer has no credentials in it");
}

static void on_end(struct object_ask *a, int err)
{
    struct s3_giver *g = container_of(a, struct s3_giver, ask);
    struct slice text = a->answer == NULL ? SLICE_NULL : rcbuf_slice(a->answer);
    char why[192];
    bool lacks_v2 = err == 0 && (a->status == 403 || a->status == 404 || a->status == 405);
    if (g->step == STEP_TOKEN && lacks_v2 && g->allows_imds_v1) {
        ask_for_role(g);
    } else if (err != 0 || a->status != 200) {
        struct s3_error e;
        s3_error_read(text, &e);
        (void)snprintf(why, sizeof(why), "%s says %d %s", g->host, a->status, e.code);
        answer(g, err != 0 ? err_text(err) : why);
    } else if (g->step == STEP_LAST) {
        secret_take(g, text);
    } else if (!is_plain(text)) {
        answer(g, "this machine has no role");
    } else if (g->step == STEP_TOKEN) {
        buf_clear(&g->token);
        buf_append_slice(&g->token, text);
        ask_for_role(g);
    } else {
        next(g, STEP_LAST, IMDS_PATH, text);
    }
}

void s3_giver_ask(struct s3_giver *g, struct slice proof, struct s3_wait *w)
{
    if (is_good_for(g, S3_RENEW_S)) {
        w->on_given(w, &g->secret, NULL);
        return;
    }
    list_push_back(&g->waits, &w->node);
    if (g->is_asking) {
        return;
    }
    g->is_asking = true;
    g->env->exec->ops->timer_start(g->env->exec, &g->timer,
                                   g->kind == KIND_MACHINE && g->allows_imds_v1 ? S3_IMDS_TOKEN_MS
                                                                                : S3_GIVER_MS);
    buf_clear(&g->token);
    buf_append_slice(&g->token, proof.len > 0 || g->proof == NULL ? proof : slice_cstr(g->proof));
    while (g->token.len > 0 && g->token.data[g->token.len - 1] == '\n') {
        g->token.len--;
    }
    if (g->token.len > 0 && !is_plain(buf_slice(&g->token))) {
        answer(g, "the token is not one line of plain text");
    } else if (g->kind == KIND_WEB) {
        g->step = STEP_LAST;
        web_send(g);
    } else if (g->kind == KIND_CONTAINER) {
        next(g, STEP_LAST, g->path, SLICE_NULL);
    } else {
        next(g, STEP_TOKEN, "/latest/api/token", SLICE_NULL);
    }
}

void s3_giver_leave(struct s3_wait *w)
{
    if (w->node.next != NULL) {
        list_remove(&w->node);
    }
}

void s3_giver_renew(struct s3_giver *g)
{
    if (!g->is_asking) {
        s3_secret_deinit(&g->secret);
    }
}

/* ---- life ---- */

struct s3_giver *s3_giver_create(const struct object_options *o, struct s3_config *config,
                                 const char *region)
{
    struct s3_giver *g = mem_zalloc(sizeof(*g));
    g->env = o->env;
    g->timer.fire = on_late;
    list_init(&g->waits);
    if (!giver_set(g, o, config, region)) {
        s3_giver_destroy(g);
        return NULL;
    }
    g->http = object_http_create(g->env, g->addr, g->host, NULL, &g->proxy);
    return g;
}

void s3_giver_destroy(struct s3_giver *g)
{
    if (g == NULL) {
        return;
    }
    ensure(list_is_empty(&g->waits));
    g->env->exec->ops->timer_stop(g->env->exec, &g->timer);
    object_http_cancel(&g->ask);
    object_ask_deinit(&g->ask);
    if (g->http != NULL) {
        object_http_destroy(g->http);
    }
    object_proxy_deinit(&g->proxy);
    s3_secret_deinit(&g->secret);
    buf_deinit(&g->target);
    buf_deinit(&g->body);
    buf_deinit(&g->token);
    char *const texts[] = {g->addr, g->host, g->path, g->proof_file, g->proof, g->role, g->session};
    for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
        mem_free(texts[i]);
    }
    mem_free(g);
}

bool s3_giver_needs_tls(const struct s3_giver *g)
{
    return g->is_tls;
}

void s3_giver_tls_set(struct s3_giver *g, const struct net_tls_factory *tls)
{
    object_http_destroy(g->http);
    g->http = object_http_create(g->env, g->addr, g->host, g->is_tls ? tls : NULL, &g->proxy);
}

const char *s3_giver_proof_file(const struct s3_giver *g)
{
    return g->proof_file;
}
