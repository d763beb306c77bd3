/* SPDX-License-Identifier: Apache-2.0
 *
 * Temporary credentials from STS, a container endpoint or IMDS.
 *
 * IMDS takes three requests: a session token, the role name, and the credentials. The other sources
 * take one. At most one refresh runs at a time, and all waiters receive its result.
 */
#include "objstore/s3_credential_provider.h"

#include <stdio.h>
#include <strings.h>

#include "net/http_exchange.h"
#include "base/gocompat.h"
#include "objstore/internal.h"
#include "objstore/proxy.h"
#include "objstore/s3_xml.h"
#include "objstore/s3_endpoint.h"
#include "objstore/sigv4.h"

#define IMDS_URL "http://169.254.169.254"
#define IMDS_PATH "/latest/meta-data/iam/security-credentials/"
#define CONTAINER_URL "http://169.254.170.2"

enum kind { KIND_IMDS, KIND_CONTAINER, KIND_WEB_IDENTITY };
enum step { STEP_TOKEN, STEP_ROLE, STEP_CREDENTIALS }; /* the first two are only for IMDS */
enum { RESPONSE_BYTES_MAX = 64 << 10, HEADERS_MAX = 2 };

struct s3_credential_provider {
    struct env *env;
    enum kind kind;
    char *addr;
    char *host;
    bool is_tls;
    char *path;       /* KIND_CONTAINER */
    char *token_file; /* NULL: none */
    char *env_token;  /* identity token from the environment; NULL: none */
    char *role;       /* KIND_WEB_IDENTITY */
    char *session;
    struct objstore_proxy proxy; /* only for STS; the other addresses are link-local */
    bool allows_imds_v1;
    struct net_conn_pool *pool;
    const struct net_tls_factory *tls; /* NULL: plaintext */
    struct s3_credentials credentials;
    struct list waiters;
    /* State of the running refresh. */
    enum step step;
    bool is_refreshing;
    struct env_timer timer;
    struct net_exchange request;
    struct h1_header headers[HEADERS_MAX];
    struct buf target;
    struct buf body;
    struct buf token; /* the IMDSv2 session token or the identity token */
};

/* ---- source selection ---- */

static char *copy(const char *text)
{
    return text == NULL ? NULL : mem_strdup(text);
}

/* Sets the address and path from "http://host:port/path". Only the container source uses the
 * path. */
static bool set_url(struct s3_credential_provider *p, const char *url)
{
    const char *host = strstr(url, "://"), *slash = host == NULL ? NULL : strchr(host + 3, '/');
    size_t len = slash == NULL ? strlen(url) : (size_t)(slash - url);
    struct slice name;
    p->path = mem_strdup(slash == NULL ? "/" : slash);
    if (!s3_endpoint_parse(slice_make(url, len), &p->is_tls, &name, &p->addr)) {
        return false;
    }
    p->host = mem_strndup(name.data, name.len);
    return true;
}

static bool configure_container(struct s3_credential_provider *p, const struct objstore_options *o)
{
    const char *full = objstore_getenv(o, "AWS_CONTAINER_CREDENTIALS_FULL_URI");
    const char *relative = objstore_getenv(o, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
    p->kind = KIND_CONTAINER;
    p->token_file = copy(objstore_getenv(o, "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"));
    p->env_token = copy(objstore_getenv(o, "AWS_CONTAINER_AUTHORIZATION_TOKEN"));
    if (relative == NULL) {
        return set_url(p, full);
    }
    struct buf url = BUF_INIT;
    buf_printf(&url, CONTAINER_URL "%s", relative);
    bool is_valid = set_url(p, buf_cstr(&url));
    buf_deinit(&url);
    return is_valid;
}

static bool configure_web_identity(struct s3_credential_provider *p,
                                   const struct objstore_options *o, struct s3_config *config,
                                   const char *region)
{
    const char *endpoint = config->sts_endpoint;
    const char *session = objstore_getenv(o, "AWS_ROLE_SESSION_NAME");
    struct buf url = BUF_INIT;
    buf_printf(&url, "https://sts.%s.amazonaws.com%s", region,
               strncmp(region, "cn-", 3) == 0 ? ".cn" : "");
    p->kind = KIND_WEB_IDENTITY;
    p->token_file = copy(config->token_file);
    p->role = copy(config->role);
    p->session = mem_strdup(session == NULL ? "cairn" : session);
    bool is_valid = set_url(p, endpoint == NULL ? buf_cstr(&url) : endpoint);
    buf_deinit(&url);
    return is_valid && objstore_proxy_select(o, p->addr, p->is_tls, &p->proxy, &config->error) == 0;
}

static bool configure(struct s3_credential_provider *p, const struct objstore_options *o,
                      struct s3_config *config, const char *region)
{
    const char *disabled = objstore_getenv(o, "AWS_EC2_METADATA_DISABLED");
    const char *imds = objstore_getenv(o, "AWS_EC2_METADATA_SERVICE_ENDPOINT");
    const char *no_v1 = objstore_getenv(o, "AWS_EC2_METADATA_V1_DISABLED");
    p->allows_imds_v1 = no_v1 == NULL || strcasecmp(no_v1, "true") != 0;
    if (config->role != NULL) {
        return configure_web_identity(p, o, config, region);
    }
    if (objstore_getenv(o, "AWS_CONTAINER_CREDENTIALS_FULL_URI") != NULL ||
        objstore_getenv(o, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") != NULL) {
        return configure_container(p, o);
    }
    return (disabled == NULL || strcasecmp(disabled, "true") != 0) &&
           set_url(p, imds == NULL ? IMDS_URL : imds);
}

/* ---- completion ---- */

static bool is_valid_for(const struct s3_credential_provider *p, int64_t seconds)
{
    int64_t now_s = p->env->clock->ops->wall_ns(p->env->clock) / 1000000000;
    return p->credentials.access_key_id.len > 0 &&
           (p->credentials.expiry_s == 0 || p->credentials.expiry_s - now_s > seconds);
}

/* Ends the refresh. `error` is NULL on success. After a failure, waiters still get the old
 * credentials if they have not expired. */
static void notify_waiters(struct s3_credential_provider *p, const char *error)
{
    struct list waiters;
    list_init(&waiters);
    list_splice_back(&waiters, &p->waiters);
    p->is_refreshing = false;
    p->env->exec->ops->timer_stop(p->env->exec, &p->timer);
    const struct s3_credentials *credentials = is_valid_for(p, 0) ? &p->credentials : NULL;
    while (!list_is_empty(&waiters)) {
        struct s3_credential_waiter *w =
            LIST_ENTRY(list_first(&waiters), struct s3_credential_waiter, node);
        list_remove(&w->node);
        w->on_credentials(w, credentials,
                          error == NULL ? "the credentials have already expired" : error);
    }
}

static void start_step(struct s3_credential_provider *p, enum step step, const char *path,
                       struct slice suffix);

/* Requests the role name with the session token in p->token. Without a token this is IMDSv1. */
static void request_role(struct s3_credential_provider *p)
{
    p->env->exec->ops->timer_start(p->env->exec, &p->timer,
                                   S3_CREDENTIAL_TIMEOUT_MS - S3_IMDS_TOKEN_MS);
    start_step(p, STEP_ROLE, IMDS_PATH, SLICE_NULL);
}

static void on_timeout(struct env_timer *t)
{
    struct s3_credential_provider *p = container_of(t, struct s3_credential_provider, timer);
    char error[128];
    net_exchange_cancel(&p->request);
    /* The response to the token request has a hop limit of 1, so it may not reach a container. */
    if (p->step == STEP_TOKEN && p->allows_imds_v1) {
        request_role(p);
        return;
    }
    (void)snprintf(error, sizeof(error), "no response from %s", p->host);
    notify_waiters(p, error);
}

/* ---- requests ---- */

static void on_end(struct net_exchange *req, int err);

static void send(struct s3_credential_provider *p, const char *method, const char *header,
                 struct slice value)
{
    p->request.method = method;
    p->request.target = buf_cstr(&p->target);
    p->request.headers = p->headers;
    p->request.count = 0;
    if (value.len > 0) {
        p->headers[p->request.count++] = (struct h1_header){slice_cstr(header), value};
    }
    p->request.body = buf_slice(&p->body);
    p->request.response_max = RESPONSE_BYTES_MAX;
    p->request.on_end = on_end;
    p->request.server = objstore_proxy_route(&p->proxy, p->env, p->addr, p->host, p->tls);
    p->request.pool = p->pool;
    int err = net_exchange_send(&p->request);
    if (err != 0) {
        notify_waiters(p, err_text(err));
    }
}

static void send_sts_request(struct s3_credential_provider *p)
{
    buf_clear(&p->target);
    buf_append_cstr(&p->target, "/");
    buf_clear(&p->body);
    sigv4_query_add(&p->body, "Action", SLICE_LIT("AssumeRoleWithWebIdentity"));
    sigv4_query_add(&p->body, "RoleArn", slice_cstr(p->role));
    sigv4_query_add(&p->body, "RoleSessionName", slice_cstr(p->session));
    sigv4_query_add(&p->body, "Version", SLICE_LIT("2011-06-15"));
    sigv4_query_add(&p->body, "WebIdentityToken", buf_slice(&p->token));
    send(p, "POST", "Content-Type", SLICE_LIT("application/x-www-form-urlencoded"));
}

static void start_step(struct s3_credential_provider *p, enum step step, const char *path,
                       struct slice suffix)
{
    p->step = step;
    buf_clear(&p->target);
    buf_append_cstr(&p->target, path);
    buf_append_slice(&p->target, suffix);
    if (step == STEP_TOKEN) {
        send(p, "PUT", "X-aws-ec2-metadata-token-ttl-seconds", SLICE_LIT("21600"));
    } else {
        send(p, "GET", p->kind == KIND_IMDS ? "X-aws-ec2-metadata-token" : "Authorization",
             buf_slice(&p->token));
    }
}

/* Role names and tokens are inserted into the next request, so they must be printable ASCII. A
 * space is valid in a header value, such as "Bearer TOKEN", but not in a path. */
static bool is_printable(struct slice s, bool allows_space)
{
    for (size_t i = 0; i < s.len; i++) {
        if (s.data[i] < ' ' || s.data[i] >= 0x7f || (s.data[i] == ' ' && !allows_space)) {
            return false;
        }
    }
    return s.len > 0;
}

static void process_credentials(struct s3_credential_provider *p, struct slice text)
{
    int err = p->kind == KIND_WEB_IDENTITY ? s3_credentials_parse_xml(text, &p->credentials)
                                           : s3_credentials_parse_json(text, &p->credentials);
    notify_waiters(p, err == 0 ? NULL : "the response contains no credentials");
}

static void on_end(struct net_exchange *req, int err)
{
    struct s3_credential_provider *p = container_of(req, struct s3_credential_provider, request);
    struct slice text = net_exchange_body(req);
    char error[192];
    bool lacks_v2 = err == 0 && (req->status == 403 || req->status == 404 || req->status == 405);
    if (p->step == STEP_TOKEN && lacks_v2 && p->allows_imds_v1) {
        request_role(p);
    } else if (err != 0 || req->status != 200) {
        struct s3_error e;
        s3_xml_parse_error(text, &e);
        (void)snprintf(error, sizeof(error), "%s returned %d %s", p->host, req->status, e.code);
        notify_waiters(p, err != 0 ? err_text(err) : error);
    } else if (p->step == STEP_CREDENTIALS) {
        process_credentials(p, text);
    } else if (!is_printable(text, false)) {
        notify_waiters(p, "this machine has no IAM role");
    } else if (p->step == STEP_TOKEN) {
        buf_clear(&p->token);
        buf_append_slice(&p->token, text);
        request_role(p);
    } else {
        start_step(p, STEP_CREDENTIALS, IMDS_PATH, text);
    }
}

void s3_credential_provider_get(struct s3_credential_provider *p, struct slice identity_token,
                                struct s3_credential_waiter *w)
{
    if (is_valid_for(p, S3_REFRESH_MARGIN_S)) {
        w->on_credentials(w, &p->credentials, NULL);
        return;
    }
    list_push_back(&p->waiters, &w->node);
    if (p->is_refreshing) {
        return;
    }
    p->is_refreshing = true;
    p->env->exec->ops->timer_start(
        p->env->exec, &p->timer,
        p->kind == KIND_IMDS && p->allows_imds_v1 ? S3_IMDS_TOKEN_MS : S3_CREDENTIAL_TIMEOUT_MS);
    buf_clear(&p->token);
    bool is_from_env = identity_token.len == 0 && p->env_token != NULL;
    buf_append_slice(&p->token,
                     gocompat_trim(is_from_env ? slice_cstr(p->env_token) : identity_token));
    if (p->token.len > 0 && !is_printable(buf_slice(&p->token), p->kind == KIND_CONTAINER)) {
        notify_waiters(p, "the token is not a single line of printable text");
    } else if (p->kind == KIND_WEB_IDENTITY) {
        p->step = STEP_CREDENTIALS;
        send_sts_request(p);
    } else if (p->kind == KIND_CONTAINER) {
        start_step(p, STEP_CREDENTIALS, p->path, SLICE_NULL);
    } else {
        start_step(p, STEP_TOKEN, "/latest/api/token", SLICE_NULL);
    }
}

void s3_credential_waiter_cancel(struct s3_credential_waiter *w)
{
    if (w->node.next != NULL) {
        list_remove(&w->node);
    }
}

void s3_credential_provider_invalidate(struct s3_credential_provider *p)
{
    if (!p->is_refreshing) {
        s3_credentials_deinit(&p->credentials);
    }
}

/* ---- lifecycle ---- */

struct s3_credential_provider *s3_credential_provider_create(const struct objstore_options *o,
                                                             struct s3_config *config,
                                                             const char *region)
{
    struct s3_credential_provider *p = mem_zalloc(sizeof(*p));
    p->env = o->env;
    p->timer.fire = on_timeout;
    list_init(&p->waiters);
    if (!configure(p, o, config, region)) {
        s3_credential_provider_destroy(p);
        return NULL;
    }
    p->pool = net_conn_pool_create(p->env, OBJSTORE_IDLE_MAX, OBJSTORE_IDLE_MS);
    return p;
}

void s3_credential_provider_destroy(struct s3_credential_provider *p)
{
    if (p == NULL) {
        return;
    }
    ensure(list_is_empty(&p->waiters));
    p->env->exec->ops->timer_stop(p->env->exec, &p->timer);
    net_exchange_deinit(&p->request);
    net_conn_pool_destroy(p->pool);
    objstore_proxy_deinit(&p->proxy);
    s3_credentials_deinit(&p->credentials);
    buf_deinit(&p->target);
    buf_deinit(&p->body);
    buf_deinit(&p->token);
    char *const texts[] = {p->addr,      p->host, p->path,   p->token_file,
                           p->env_token, p->role, p->session};
    for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
        mem_free(texts[i]);
    }
    mem_free(p);
}

bool s3_credential_provider_needs_tls(const struct s3_credential_provider *p)
{
    return p->is_tls;
}

void s3_credential_provider_set_tls(struct s3_credential_provider *p,
                                    const struct net_tls_factory *tls)
{
    p->tls = p->is_tls ? tls : NULL;
}

const char *s3_credential_provider_token_file(const struct s3_credential_provider *p)
{
    return p->token_file;
}
