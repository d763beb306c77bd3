/* SPDX-License-Identifier: Apache-2.0
 *
 * Fake S3 server and credential provider; see fake_s3.h.
 */
#include "test/unit/objstore/fake_s3.h"

#include <stdio.h>

#include "objstore/sigv4.h"
#include "test/lib/http_query.h"

enum { SKEW_MAX_S = 900, HEADERS_MAX = 16 };

/* A request that is waiting for the simulated bucket. */
struct pending_request {
    struct fake_s3 *fake;
    struct net_http_req *req;
    struct objstore_call call;
    bool is_list;
};

static void respond(struct fake_s3 *f, struct net_http_req *req, int status, const char *region,
                    struct slice body)
{
    struct net_http_header headers[2];
    size_t count = 0;
    if (region != NULL) {
        headers[count++] = (struct net_http_header){"x-amz-bucket-region", slice_cstr(region)};
    }
    if (f->closes_connections) {
        headers[count++] = (struct net_http_header){"Connection", SLICE_LIT("close")};
    }
    net_http_respond(req, status, headers, count, body);
}

static void respond_error(struct fake_s3 *f, struct net_http_req *req, int status, const char *code)
{
    struct buf body = BUF_INIT;
    buf_printf(&body, "<Error><Code>%s</Code><Message>Because.</Message></Error>", code);
    respond(f, req, status, NULL, buf_slice(&body));
    buf_deinit(&body);
}

/* ---- signature verification ---- */

static struct slice between(struct slice s, const char *before, char end)
{
    for (size_t i = 0; i + strlen(before) <= s.len; i++) {
        if (memcmp(s.data + i, before, strlen(before)) == 0) {
            s = slice_skip(s, i + strlen(before));
            const uint8_t *to = memchr(s.data, end, s.len);
            return to == NULL ? s : slice_make(s.data, (size_t)(to - s.data));
        }
    }
    return SLICE_NULL;
}

static bool is_signed(const struct net_http_req *req)
{
    static const struct sigv4_key key = {FAKE_S3_ACCESS, FAKE_S3_SECRET, "us-east-1", "s3"};
    struct slice given = net_http_header(req, "Authorization");
    struct slice names = between(given, "SignedHeaders=", ',');
    struct h1_header headers[HEADERS_MAX];
    char texts[HEADERS_MAX][64];
    struct buf path = BUF_INIT, query = BUF_INIT, method = BUF_INIT, hash = BUF_INIT,
               want = BUF_INIT;
    struct sigv4_request r = {.headers = headers};
    while (names.len > 0 && r.count < HEADERS_MAX) {
        struct slice name = between(names, "", ';');
        (void)snprintf(texts[r.count], sizeof(texts[0]), "%.*s", (int)name.len,
                       (const char *)name.data);
        headers[r.count] = (struct h1_header){name, net_http_header(req, texts[r.count])};
        r.count++;
        names = slice_skip(names, name.len == names.len ? name.len : name.len + 1);
    }
    buf_append_slice(&method, net_http_method(req));
    buf_append_slice(&path, net_http_path(req));
    buf_append_slice(&query, net_http_query(req));
    buf_append_slice(&hash, net_http_header(req, "x-amz-content-sha256"));
    r.method = buf_cstr(&method);
    r.path = buf_cstr(&path);
    r.query = buf_cstr(&query);
    r.body_hash = buf_cstr(&hash);
    struct buf time = BUF_INIT;
    buf_append_slice(&time, net_http_header(req, "x-amz-date"));
    sigv4_sign(&key, buf_cstr(&time), &r, &want);
    bool is_good = slice_equal(buf_slice(&want), given);
    uint8_t body[SHA256_BYTES];
    char hex[SHA256_HEX_BYTES];
    sha256_of(net_http_body(req), body);
    sha256_hex(body, hex);
    is_good &= strcmp(hex, buf_cstr(&hash)) == 0;
    struct buf *const all[] = {&path, &query, &method, &hash, &want, &time};
    for (size_t i = 0; i < ARRAY_LEN(all); i++) {
        buf_deinit(all[i]);
    }
    return is_good;
}

static bool is_within_skew(const struct fake_s3 *f, const struct net_http_req *req)
{
    int64_t now_s = f->env->clock->ops->wall_ns(f->env->clock) / 1000000000;
    struct slice given = net_http_header(req, "x-amz-date");
    char lo[SIGV4_TIME_BYTES], hi[SIGV4_TIME_BYTES];
    sigv4_time(now_s - SKEW_MAX_S, lo);
    sigv4_time(now_s + SKEW_MAX_S, hi);
    return slice_compare(given, slice_cstr(lo)) >= 0 && slice_compare(given, slice_cstr(hi)) <= 0;
}

/* ---- bucket operations ---- */

static void list_write(const struct objstore_call *c, struct buf *out)
{
    buf_printf(out, "<?xml version=\"1.0\"?><ListBucketResult><IsTruncated>%s</IsTruncated>",
               c->has_more ? "true" : "false");
    for (size_t i = 0; i < c->count; i++) {
        const struct objstore_entry *n = &c->entries[i];
        if (n->name[strlen(n->name) - 1] == '/') {
            buf_printf(out, "<CommonPrefixes><Prefix>prod/%s</Prefix></CommonPrefixes>", n->name);
        } else {
            buf_printf(out, "<Contents><Key>prod/%s</Key><Size>%llu</Size></Contents>", n->name,
                       (unsigned long long)n->bytes);
        }
    }
    if (c->has_more) {
        buf_printf(out, "<NextContinuationToken>%s</NextContinuationToken>",
                   c->entries[c->count - 1].name);
    }
    buf_append_cstr(out, "</ListBucketResult>");
}

static void on_done(struct objstore_call *c)
{
    struct pending_request *v = container_of(c, struct pending_request, call);
    struct buf text = BUF_INIT;
    if (c->err != 0) {
        respond_error(v->fake, v->req, c->err == ERR_EXISTS ? 412 : 404,
                      c->err == ERR_EXISTS ? "PreconditionFailed" : "NoSuchKey");
    } else if (v->is_list) {
        list_write(c, &text);
        respond(v->fake, v->req, 200, NULL, buf_slice(&text));
    } else {
        respond(v->fake, v->req, 200, NULL, c->bytes == NULL ? SLICE_NULL : rcbuf_slice(c->bytes));
    }
    buf_deinit(&text);
    objstore_call_deinit(c);
    mem_free(v);
}

static void handle_list(struct fake_s3 *f, struct pending_request *v, struct slice query)
{
    struct buf prefix = BUF_INIT, after = BUF_INIT, delimiter = BUF_INIT;
    if (f->foreign_pages > 0) {
        struct buf xml = BUF_INIT;
        buf_printf(&xml,
                   "<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>%u"
                   "</NextContinuationToken><Contents><Key>prod/their file</Key></Contents>"
                   "</ListBucketResult>",
                   f->foreign_pages--);
        respond(f, v->req, 200, NULL, buf_slice(&xml));
        buf_deinit(&xml);
        mem_free(v);
        return;
    }
    ensure(http_query_get(query, "prefix", &prefix) && prefix.len >= 5);
    bool directories = http_query_get(query, "delimiter", &delimiter);
    if (http_query_get(query, "start-after", &after)) {
        buf_consume(&after, 5);
    }
    buf_consume(&prefix, 5); /* "prod/" */
    prefix.len -= prefix.len > 0 ? 1 : 0;
    v->is_list = true;
    /* To skip the directory "a/", the client sends "a0", which sorts after all names in it. */
    objstore_list(f->store, buf_cstr(&prefix), buf_cstr(&after),
                  directories ? OBJSTORE_DIRS : OBJSTORE_RECURSIVE, &v->call);
    buf_deinit(&prefix);
    buf_deinit(&after);
    buf_deinit(&delimiter);
}

static void handle_object(struct fake_s3 *f, struct pending_request *v)
{
    struct slice path = net_http_path(v->req), method = net_http_method(v->req);
    struct buf name = BUF_INIT;
    buf_append_slice(&name, slice_skip(path, strlen("/backups/prod/")));
    if (slice_equal_cstr(method, "PUT")) {
        struct rcbuf *body = rcbuf_from(net_http_body(v->req));
        objstore_put(f->store, buf_cstr(&name), body, &v->call);
        rcbuf_unref(body);
    } else if (slice_equal_cstr(method, "GET")) {
        objstore_get(f->store, buf_cstr(&name), &v->call);
    } else {
        ensure(slice_equal_cstr(method, "DELETE"));
        objstore_remove(f->store, buf_cstr(&name), &v->call);
    }
    buf_deinit(&name);
}

/* ---- credential provider ---- */

static void issue_credentials(struct fake_s3 *f, const char *form, struct buf *out)
{
    int64_t end_s = f->env->clock->ops->wall_ns(f->env->clock) / 1000000000 + 3600;
    char t[SIGV4_TIME_BYTES], end[32];
    sigv4_time(end_s, t);
    (void)snprintf(end, sizeof(end), "%.4s-%.2s-%.2sT%.2s:%.2s:%.2sZ", t, t + 4, t + 6, t + 9,
                   t + 11, t + 13);
    (void)snprintf(f->issued_token, sizeof(f->issued_token), "gift-%u", ++f->credentials_issued);
    f->token = f->issued_token;
    if (strcmp(form, "json") == 0) {
        buf_printf(out,
                   "{\"Code\":\"Success\",\"AccessKeyId\":\"%s\",\"SecretAccessKey\":\"%s\","
                   "\"Token\":\"%s\",\"Expiration\":\"%s\"}",
                   FAKE_S3_ACCESS, FAKE_S3_SECRET, f->issued_token, end);
    } else {
        buf_printf(out,
                   "<AssumeRoleWithWebIdentityResponse><Credentials><AccessKeyId>%s</AccessKeyId>"
                   "<SecretAccessKey>%s</SecretAccessKey><SessionToken>%s</SessionToken>"
                   "<Expiration>%s</Expiration></Credentials></AssumeRoleWithWebIdentityResponse>",
                   FAKE_S3_ACCESS, FAKE_S3_SECRET, f->issued_token, end);
    }
}

/* Serves a request for credentials. Returns false if the request is for the bucket instead. */
static bool handle_credentials(struct fake_s3 *f, struct net_http_req *req)
{
    struct slice path = net_http_path(req), method = net_http_method(req);
    struct buf body = BUF_INIT, identity_token = BUF_INIT, role = BUF_INIT;
    bool is_authorized = true;
    if (slice_equal_cstr(path, "/latest/api/token")) {
        is_authorized = slice_equal_cstr(method, "PUT");
        buf_append_cstr(&body, "v2-token");
    } else if (slice_has_prefix(path, SLICE_LIT("/latest/meta-data/iam/security-credentials/"))) {
        is_authorized =
            slice_equal_cstr(net_http_header(req, "X-aws-ec2-metadata-token"), "v2-token");
        if (path.data[path.len - 1] == '/') {
            buf_append_cstr(&body, "backup-role");
        } else {
            issue_credentials(f, "json", &body);
        }
    } else if (slice_equal_cstr(path, "/container")) {
        is_authorized = slice_equal_cstr(net_http_header(req, "Authorization"), f->identity_token);
        issue_credentials(f, "json", &body);
    } else if (slice_equal_cstr(method, "POST")) {
        is_authorized = http_query_get(net_http_body(req), "WebIdentityToken", &identity_token) &&
                        slice_equal_cstr(buf_slice(&identity_token), f->identity_token) &&
                        http_query_get(net_http_body(req), "RoleArn", &role) &&
                        slice_equal_cstr(buf_slice(&role), "arn:aws:iam::1:role/b");
        issue_credentials(f, "xml", &body);
    }
    bool is_handled = body.len > 0;
    if (is_handled && is_authorized) {
        respond(f, req, 200, NULL, buf_slice(&body));
    } else if (is_handled) {
        respond_error(f, req, 401, "NoProof");
    }
    buf_deinit(&body);
    buf_deinit(&identity_token);
    buf_deinit(&role);
    return is_handled;
}

static void on_request(void *arg, struct net_http_req *req)
{
    struct fake_s3 *f = arg;
    struct slice token = net_http_header(req, "x-amz-security-token");
    if (handle_credentials(f, req)) {
        return;
    }
    f->requests++;
    f->had_checksum = net_http_header(req, "x-amz-checksum-sha256").len > 0;
    if (f->injected_count > 0) {
        f->injected_count--;
        respond(f, req, f->injected_status, f->injected_region, slice_cstr(f->injected_body));
    } else if (!is_within_skew(f, req)) {
        respond_error(f, req, 403, "RequestTimeTooSkewed");
    } else if (!is_signed(req)) {
        respond_error(f, req, 403, "SignatureDoesNotMatch");
    } else if (!slice_equal_cstr(token, f->token == NULL ? "" : f->token)) {
        respond_error(f, req, 400, "ExpiredToken");
    } else if ((f->is_legacy && net_http_header(req, "if-none-match").len > 0) ||
               (f->rejects_checksum && f->had_checksum)) {
        respond_error(f, req, 501, "NotImplemented");
    } else {
        struct pending_request *v = mem_zalloc(sizeof(*v));
        *v = (struct pending_request){.fake = f, .req = req, .call = {.on_done = on_done}};
        if (slice_equal_cstr(net_http_path(req), "/backups")) {
            handle_list(f, v, net_http_query(req));
        } else {
            handle_object(f, v);
        }
    }
}

/* ---- lifecycle ---- */

struct fake_s3 *fake_s3_create(struct sim *s)
{
    struct fake_s3 *f = mem_zalloc(sizeof(*f));
    f->env = sim_host_env(sim_host_add(s, "s3"));
    f->bucket = sim_bucket_create(s, 1);
    f->store = sim_bucket_open(f->bucket, f->env, true);
    f->server = net_server_create(&(struct net_server_options){.env = f->env});
    f->handler = (struct net_http_handler){
        .prefix = "/", .buffers_body = true, .on_request = on_request, .arg = f};
    struct net_listen_options o = {
        .accept = NET_ACCEPT_HTTP, .has_plain = true, .handlers = &f->handler, .handler_count = 1};
    struct net_listener *l;
    ensure(net_server_listen(f->server, "0.0.0.0:9000", &o, &l) == 0);
    return f;
}

static void on_stopped(void *arg)
{
    *(bool *)arg = true;
}

static bool is_true(void *arg)
{
    return *(bool *)arg;
}

void fake_s3_destroy(struct fake_s3 *f)
{
    bool is_stopped = false;
    net_server_stop(f->server, 0, on_stopped, &is_stopped);
    ensure(sim_run_until(sim_of(f->env), is_true, &is_stopped, 10000));
    net_server_destroy(f->server);
    objstore_close(f->store);
    sim_bucket_destroy(f->bucket);
    mem_free(f);
}
