/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds and signs the HTTP request for an S3 call.
 */
#include "objstore/s3_internal.h"

#include "base/base64.h"

/* Parameters are added in sorted order, as SigV4 requires. */
static void list_query(const struct s3_call *call, struct buf *out)
{
    struct buf prefix = BUF_INIT, after = BUF_INIT;
    buf_printf(&prefix, "%s%s%s", call->page.prefix, call->name, call->name[0] == '\0' ? "" : "/");
    if (call->page.token.len > 0) {
        sigv4_query_add(out, "continuation-token", buf_slice(&call->page.token));
    }
    if (call->page.scope != OBJSTORE_RECURSIVE) {
        sigv4_query_add(out, "delimiter", SLICE_LIT("/"));
    }
    sigv4_query_add(out, "list-type", SLICE_LIT("2"));
    sigv4_query_add(out, "prefix", buf_slice(&prefix));
    if (call->after[0] != '\0' && !call->page.reads_all) {
        buf_printf(&after, "%s%s", call->page.prefix, call->after);
        if (call->page.scope == OBJSTORE_DIRS) {
            /* skip the directory's contents: '0' follows '/' in ASCII */
            after.data[after.len - 1] = '0';
        }
        sigv4_query_add(out, "start-after", buf_slice(&after));
    }
    buf_deinit(&prefix);
    buf_deinit(&after);
}

static void header_add(struct s3_call *call, const char *name, struct slice value)
{
    if (value.len > 0) {
        ensure(call->http.count < S3_HEADERS_MAX);
        call->request.headers[call->http.count++] = (struct h1_header){slice_cstr(name), value};
    }
}

/* Headers are added in sorted order, as SigV4 requires. */
static void headers_fill(struct s3_call *call)
{
    struct s3_request *r = &call->request;
    bool is_put = call->op == S3_PUT && !call->is_checking_existence;
    call->http.count = 0;
    header_add(call, "host", slice_cstr(call->store->endpoint.host));
    if (is_put && (call->put_mode & S3_PUT_MODE_NO_CONDITION) == 0) {
        header_add(call, "if-none-match", SLICE_LIT("*"));
    }
    if (is_put && (call->put_mode & S3_PUT_MODE_NO_CHECKSUM) == 0) {
        base64_encode(&r->checksum, slice_make(call->body_hash, sizeof(call->body_hash)),
                      BASE64_STD);
        header_add(call, "x-amz-checksum-sha256", buf_slice(&r->checksum));
    }
    header_add(call, "x-amz-content-sha256", slice_cstr(r->body_hash));
    header_add(call, "x-amz-date", slice_cstr(r->time));
    header_add(call, "x-amz-security-token", buf_slice(&call->credentials.session_token));
    if (is_put) {
        header_add(call, "x-amz-server-side-encryption", slice_cstr(call->store->endpoint.sse));
        header_add(call, "x-amz-server-side-encryption-aws-kms-key-id",
                   slice_cstr(call->store->endpoint.sse_key_id));
    }
}

void s3_request_build(struct s3_call *call, int64_t now_s)
{
    static const char *const methods[] = {"PUT", "GET", "GET", "DELETE"};
    struct s3_request *r = &call->request;
    const struct s3_endpoint *p = &call->store->endpoint;
    const char *method = methods[call->is_checking_existence ? S3_GET : call->op];
    uint8_t empty_hash[SHA256_BYTES];
    s3_request_deinit(r);
    sha256_of(SLICE_NULL, empty_hash);
    sigv4_time(now_s, r->time);
    sha256_hex(call->is_checking_existence ? empty_hash : call->body_hash, r->body_hash);
    buf_printf(&r->path, "%s", p->path);
    if (call->op == S3_LIST) {
        /* "/bucket" without a slash, as other clients send it */
        r->path.len -= r->path.len > 1 ? 1 : 0;
        list_query(call, &r->query);
    } else {
        buf_printf(&r->path, "%s%s", p->prefix, call->name);
    }
    headers_fill(call);
    struct sigv4_key key = {buf_cstr(&call->credentials.access_key_id),
                            buf_cstr(&call->credentials.secret_key), p->region, "s3"};
    struct sigv4_request to_sign = {
        .method = method,
        .path = buf_cstr(&r->path),
        .query = buf_cstr(&r->query),
        .headers = r->headers,
        .count = call->http.count,
        .body_hash = r->body_hash,
    };
    sigv4_sign(&key, r->time, &to_sign, &r->authorization);
    /* The HTTP client adds Host itself, so reuse that slot. */
    r->headers[0] = (struct h1_header){SLICE_LIT("authorization"), buf_slice(&r->authorization)};
    buf_printf(&r->target, "%s%s%s", buf_cstr(&r->path), r->query.len == 0 ? "" : "?",
               buf_cstr(&r->query));
    call->http.method = method;
    call->http.target = buf_cstr(&r->target);
    call->http.headers = r->headers;
    call->http.body =
        call->body == NULL || call->is_checking_existence ? SLICE_NULL : rcbuf_slice(call->body);
}

void s3_request_deinit(struct s3_request *r)
{
    buf_deinit(&r->path);
    buf_deinit(&r->query);
    buf_deinit(&r->target);
    buf_deinit(&r->authorization);
    buf_deinit(&r->checksum);
}
