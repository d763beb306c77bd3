/* SPDX-License-Identifier: Apache-2.0 */
#include "objstore/s3.h"

#include "base/base64.h"

/* Names are in the order that the signature wants. */
static void list_query(const struct s3_call *k, struct buf *out)
{
    struct buf under = BUF_INIT, after = BUF_INIT;
    buf_printf(&under, "%s%s%s", k->page.root, k->name, k->name[0] == '\0' ? "" : "/");
    if (k->page.token.len > 0) {
        sigv4_query_add(out, "continuation-token", buf_slice(&k->page.token));
    }
    if (k->page.folders) {
        sigv4_query_add(out, "delimiter", SLICE_LIT("/"));
    }
    sigv4_query_add(out, "list-type", SLICE_LIT("2"));
    sigv4_query_add(out, "prefix", buf_slice(&under));
    if (k->after[0] != '\0') {
        buf_printf(&after, "%s%s", k->page.root, k->after);
        if (k->page.folders) { /* behind all that is in the folder: '0' follows on '/' */
            after.data[after.len - 1] = '0';
        }
        sigv4_query_add(out, "start-after", buf_slice(&after));
    }
    buf_deinit(&under);
    buf_deinit(&after);
}

static void header_add(struct s3_call *k, const char *name, struct slice value)
{
    if (value.len > 0) {
        ensure(k->ask.count < S3_HEADERS_MAX);
        k->request.headers[k->ask.count++] = (struct h1_header){slice_cstr(name), value};
    }
}

/* Sorted by name, as the signature wants them. */
static void headers_fill(struct s3_call *k)
{
    struct s3_request *r = &k->request;
    bool is_put = k->verb == S3_PUT && !k->is_checking;
    k->ask.count = 0;
    header_add(k, "host", slice_cstr(k->store->place.host));
    if (is_put && k->form != S3_FORM_NO_CONDITION) {
        header_add(k, "if-none-match", SLICE_LIT("*"));
    }
    if (is_put && k->form == S3_FORM_FULL) {
        base64_put(&r->checksum, slice_make(k->body_hash, sizeof(k->body_hash)), BASE64_STD);
        header_add(k, "x-amz-checksum-sha256", buf_slice(&r->checksum));
    }
    header_add(k, "x-amz-content-sha256", slice_cstr(r->body_hash));
    header_add(k, "x-amz-date", slice_cstr(r->time));
    header_add(k, "x-amz-security-token", buf_slice(&k->secret.token));
    if (is_put) {
        header_add(k, "x-amz-server-side-encryption", slice_cstr(k->store->place.sse));
        header_add(k, "x-amz-server-side-encryption-aws-kms-key-id",
                   slice_cstr(k->store->place.sse_key_id));
    }
}

void s3_request_make(struct s3_call *k, int64_t now_s)
{
    static const char *const methods[] = {"PUT", "GET", "GET", "DELETE"};
    struct s3_request *r = &k->request;
    const struct s3_place *p = &k->store->place;
    const char *method = methods[k->is_checking ? S3_GET : k->verb];
    uint8_t empty_hash[SHA256_BYTES];
    s3_request_deinit(r);
    sha256_of(SLICE_NULL, empty_hash);
    sigv4_time(now_s, r->time);
    sha256_hex(k->is_checking ? empty_hash : k->body_hash, r->body_hash);
    buf_printf(&r->path, "%s", p->path);
    if (k->verb == S3_LIST) {
        r->path.len -= r->path.len > 1 ? 1 : 0; /* "/bucket", as everybody asks */
        list_query(k, &r->query);
    } else {
        buf_printf(&r->path, "%s%s", p->root, k->name);
    }
    headers_fill(k);
    struct sigv4_key key = {buf_cstr(&k->secret.access), buf_cstr(&k->secret.secret), p->region,
                            "s3"};
    struct sigv4_request to_sign = {
        .method = method,
        .path = buf_cstr(&r->path),
        .query = buf_cstr(&r->query),
        .headers = r->headers,
        .count = k->ask.count,
        .body_hash = r->body_hash,
    };
    sigv4_sign(&key, r->time, &to_sign, &r->authorization);
    /* The client writes the host by itself: its place is free. */
    r->headers[0] = (struct h1_header){SLICE_LIT("authorization"), buf_slice(&r->authorization)};
    buf_printf(&r->target, "%s%s%s", buf_cstr(&r->path), r->query.len == 0 ? "" : "?",
               buf_cstr(&r->query));
    k->ask.method = method;
    k->ask.target = buf_cstr(&r->target);
    k->ask.headers = r->headers;
    k->ask.body = k->body == NULL || k->is_checking ? SLICE_NULL : rcbuf_slice(k->body);
}

void s3_request_deinit(struct s3_request *r)
{
    buf_deinit(&r->path);
    buf_deinit(&r->query);
    buf_deinit(&r->target);
    buf_deinit(&r->authorization);
    buf_deinit(&r->checksum);
}
