/* SPDX-License-Identifier: Apache-2.0
 *
 * Parser for s3:// URLs; see s3_endpoint.h.
 */
#include "objstore/s3_endpoint.h"

#include "objstore/objstore.h"

enum { BUCKET_BYTES_MAX = 63, HOST_BYTES_MAX = 253 };

static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789";

static bool has_only(struct slice s, const char *extra)
{
    for (size_t i = 0; i < s.len; i++) {
        if (s.data[i] == '\0' ||
            (strchr(letters, s.data[i]) == NULL && strchr(extra, s.data[i]) == NULL)) {
            return false;
        }
    }
    return true;
}

/* Returns the part of *s before the first `c`, and advances *s past that character. */
static struct slice cut(struct slice *s, char c)
{
    const uint8_t *at = s->len == 0 ? NULL : memchr(s->data, c, s->len);
    struct slice head = slice_make(s->data, at == NULL ? s->len : (size_t)(at - s->data));
    *s = at == NULL ? SLICE_NULL : slice_skip(*s, head.len + 1);
    return head;
}

static char *copy(struct slice s)
{
    return s.len == 0 ? mem_strdup("") : mem_strndup(s.data, s.len);
}

/* ---- endpoints ---- */

bool s3_endpoint_parse(struct slice url, bool *out_is_tls, struct slice *out_host, char **out_addr)
{
    bool is_tls = slice_has_prefix(url, SLICE_LIT("https://"));
    if (!is_tls && !slice_has_prefix(url, SLICE_LIT("http://"))) {
        return false;
    }
    struct slice host = slice_skip(url, is_tls ? 8 : 7);
    host.len -= host.len > 0 && host.data[host.len - 1] == '/' ? 1 : 0;
    if (host.len == 0 || host.len > HOST_BYTES_MAX || !has_only(host, "-._:[]")) {
        return false;
    }
    struct slice rest = host;
    if (host.data[0] == '[') { /* skip the colons of an IPv6 address */
        (void)cut(&rest, ']');
    }
    bool has_port = rest.len > 0 && memchr(rest.data, ':', rest.len) != NULL;
    struct buf addr = BUF_INIT;
    buf_append_slice(&addr, host);
    if (!has_port) {
        buf_append_cstr(&addr, is_tls ? ":443" : ":80");
    }
    *out_addr = (char *)(uintptr_t)buf_cstr(&addr);
    *out_is_tls = is_tls;
    /* Proxies and servers drop a default port from Host, which would break the signature. */
    struct slice port = is_tls ? SLICE_LIT(":443") : SLICE_LIT(":80");
    bool is_default =
        host.len > port.len && slice_equal(slice_skip(host, host.len - port.len), port);
    *out_host = slice_make(host.data, host.len - (is_default ? port.len : 0));
    return true;
}

/* ---- URL ---- */

struct parameters {
    struct slice region;
    struct slice endpoint;
    struct slice style;
    struct slice sse;
    struct slice sse_key_id;
};

static int parameters_read(struct slice query, struct parameters *out, struct buf *error)
{
    while (query.len > 0) {
        struct slice value = cut(&query, '&'), name = cut(&value, '=');
        struct slice *to = NULL;
        if (slice_equal_cstr(name, "region")) {
            to = &out->region;
        } else if (slice_equal_cstr(name, "endpoint")) {
            to = &out->endpoint;
        } else if (slice_equal_cstr(name, "style")) {
            to = &out->style;
        } else if (slice_equal_cstr(name, "sse")) {
            to = &out->sse;
        } else if (slice_equal_cstr(name, "sse-kms-key-id")) {
            to = &out->sse_key_id;
        }
        if (to == NULL) {
            buf_printf(error,
                       "an s3:// URL accepts only the parameters region, endpoint, style, sse and "
                       "sse-kms-key-id; put credentials in a file or in AWS_* variables");
            return ERR_INVALID;
        }
        *to = value;
    }
    return 0;
}

static int reject(struct s3_endpoint *p, struct buf *error, const char *text)
{
    buf_printf(error, "%s: %s", p->url, text);
    s3_endpoint_deinit(p);
    return ERR_INVALID;
}

/* Builds the AWS host name. A bucket name with a dot needs path style, because the wildcard
 * certificate does not cover it. */
static void amazon_fill(struct s3_endpoint *p, struct slice style)
{
    struct buf host = BUF_INIT, addr = BUF_INIT, path = BUF_INIT;
    bool in_path = slice_equal_cstr(style, "path") || strchr(p->bucket, '.') != NULL;
    buf_printf(&host, "%s%ss3.%s.amazonaws.com%s", in_path ? "" : p->bucket, in_path ? "" : ".",
               p->region, strncmp(p->region, "cn-", 3) == 0 ? ".cn" : "");
    buf_printf(&addr, "%s:443", buf_cstr(&host));
    buf_printf(&path, "/%s%s", in_path ? p->bucket : "", in_path ? "/" : "");
    p->host = (char *)(uintptr_t)buf_cstr(&host);
    p->addr = (char *)(uintptr_t)buf_cstr(&addr);
    p->path = (char *)(uintptr_t)buf_cstr(&path);
    p->is_tls = true;
}

static bool endpoint_fill(struct s3_endpoint *p, const struct parameters *from)
{
    struct slice host;
    char *addr;
    if (!s3_endpoint_parse(from->endpoint, &p->is_tls, &host, &addr)) {
        return false;
    }
    bool in_host = slice_equal_cstr(from->style, "virtual");
    struct buf name = BUF_INIT, dial = BUF_INIT, path = BUF_INIT;
    buf_printf(&name, "%s%s%.*s", in_host ? p->bucket : "", in_host ? "." : "", (int)host.len,
               (const char *)host.data);
    buf_printf(&dial, "%s%s%s", in_host ? p->bucket : "", in_host ? "." : "", addr);
    buf_printf(&path, "/%s%s", in_host ? "" : p->bucket, in_host ? "" : "/");
    mem_free(addr);
    p->host = (char *)(uintptr_t)buf_cstr(&name);
    p->addr = (char *)(uintptr_t)buf_cstr(&dial);
    p->path = (char *)(uintptr_t)buf_cstr(&path);
    return true;
}

static bool prefix_fill(struct s3_endpoint *p, struct slice prefix)
{
    while (prefix.len > 0 && prefix.data[prefix.len - 1] == '/') {
        prefix.len--;
    }
    char *name = copy(prefix);
    bool is_valid = prefix.len == 0 || objstore_name_is_valid(name);
    struct buf out = BUF_INIT;
    buf_printf(&out, "%s%s", name, prefix.len == 0 ? "" : "/");
    p->prefix = (char *)(uintptr_t)buf_cstr(&out);
    mem_free(name);
    return is_valid;
}

static void parameter_add(struct buf *url, const char *name, struct slice value)
{
    if (value.len > 0) {
        buf_printf(url, "&%s=%.*s", name, (int)value.len, (const char *)value.data);
    }
}

static void location_fill(struct s3_endpoint *p, const struct parameters *from)
{
    struct buf url = BUF_INIT;
    buf_printf(&url, "%s?region=%s", p->url, p->region);
    parameter_add(&url, "endpoint", from->endpoint);
    parameter_add(&url, "style", from->style);
    parameter_add(&url, "sse", from->sse);
    parameter_add(&url, "sse-kms-key-id", from->sse_key_id);
    p->location = (char *)(uintptr_t)buf_cstr(&url);
}

static bool encryption_fill(struct s3_endpoint *p, const struct parameters *from)
{
    bool is_kms =
        slice_equal_cstr(from->sse, "aws:kms") || slice_equal_cstr(from->sse, "aws:kms:dsse");
    p->sse = copy(from->sse);
    p->sse_key_id = copy(from->sse_key_id);
    return is_kms ? has_only(from->sse_key_id, "-_:/.")
                  : from->sse_key_id.len == 0 &&
                        (from->sse.len == 0 || slice_equal_cstr(from->sse, "AES256"));
}

static struct slice or_default(struct slice given, const char *fallback)
{
    return given.len > 0 || fallback == NULL ? given : slice_cstr(fallback);
}

int s3_endpoint_resolve(const char *url, const struct s3_endpoint_defaults *defaults,
                        struct s3_endpoint *out, struct buf *error)
{
    struct s3_endpoint p = {.url = NULL};
    struct parameters given = {.region = SLICE_NULL};
    struct slice query = slice_cstr(url), base = cut(&query, '?');
    if (memchr(url, '@', strlen(url)) != NULL) {
        buf_printf(error, "a repository URL must not contain a user or password; put credentials "
                          "in a file or in AWS_* variables");
        return ERR_INVALID;
    }
    int err = parameters_read(query, &given, error);
    if (err != 0) {
        return err;
    }
    p.url = copy(base);
    struct slice prefix = slice_skip(base, sizeof("s3://") - 1), bucket = cut(&prefix, '/');
    p.bucket = copy(bucket);
    p.region = copy(or_default(or_default(given.region, defaults->region), "us-east-1"));
    given.style = or_default(given.style, given.endpoint.len == 0 ? defaults->style : NULL);
    given.endpoint = or_default(given.endpoint, defaults->endpoint);
    if (!encryption_fill(&p, &given)) {
        return reject(&p, error,
                      "sse must be AES256, aws:kms or aws:kms:dsse; sse-kms-key-id requires one of "
                      "the last two");
    }
    if (bucket.len < 3 || bucket.len > BUCKET_BYTES_MAX || !has_only(bucket, "-._") ||
        bucket.data[0] == '.') {
        return reject(&p, error, "invalid bucket name; use s3://bucket/prefix");
    }
    if (!prefix_fill(&p, prefix)) {
        return reject(&p, error,
                      "the prefix may contain only letters, digits, '-', '_', '.' and '/'");
    }
    if (p.region[0] == '\0' || !has_only(slice_cstr(p.region), "-")) {
        return reject(&p, error, "invalid region; use a name such as eu-central-1");
    }
    if (given.style.len > 0 && !slice_equal_cstr(given.style, "virtual") &&
        !slice_equal_cstr(given.style, "path")) {
        return reject(&p, error, "style must be path or virtual");
    }
    if (given.endpoint.len == 0) {
        amazon_fill(&p, given.style);
    } else if (!endpoint_fill(&p, &given)) {
        return reject(&p, error, "endpoint must have the form https://host:port, without a path");
    }
    location_fill(&p, &given);
    *out = p;
    return 0;
}

void s3_endpoint_deinit(struct s3_endpoint *p)
{
    char **const texts[] = {&p->url,  &p->bucket, &p->prefix, &p->region,     &p->host,
                            &p->addr, &p->path,   &p->sse,    &p->sse_key_id, &p->location};
    for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
        mem_free(*texts[i]);
        *texts[i] = NULL;
    }
}
