/* SPDX-License-Identifier: Apache-2.0
 *
 * URL validation with the rules and error texts of Go's net/url and etcd. See url.h.
 */
#include "base/url.h"

#include <arpa/inet.h>
#include <strings.h>

#include "base/err.h"
#include "base/gocompat.h"

/* Components of a URL. */
struct url_parts {
    struct slice scheme; /* case preserved */
    struct slice rest;   /* everything after "scheme:", without query and fragment */
    struct slice host;   /* without user information */
    struct slice path;
    bool has_authority;
};

static int parse(struct slice in, struct url_parts *p, struct buf *error);

PRINTF_LIKE(2, 3) static int reject(struct buf *error, const char *fmt, ...)
{
    if (error != NULL) {
        va_list ap;
        va_start(ap, fmt);
        buf_vprintf(error, fmt, ap);
        va_end(ap);
    }
    return ERR_INVALID;
}

/* Returns the index of the first `c`, or s.len. */
static size_t find(struct slice s, char c)
{
    const uint8_t *at = s.len == 0 ? NULL : memchr(s.data, c, s.len);
    return at == NULL ? s.len : (size_t)(at - s.data);
}

static size_t find_last(struct slice s, char c)
{
    const uint8_t *at = s.len == 0 ? NULL : memrchr(s.data, c, s.len);
    return at == NULL ? s.len : (size_t)(at - s.data);
}

static struct slice head(struct slice s, size_t n)
{
    return slice_make(s.data, n);
}

static bool scheme_is(struct slice s, const char *name)
{
    return s.len == strlen(name) && strncasecmp((const char *)s.data, name, s.len) == 0;
}

/* ---- the subset of Go's net/url that is needed here ---- */

#define FMT_SLICE(s) (int)(s).len, (const char *)(s).data

static int bad_parse(struct buf *error, struct slice in, const char *reason)
{
    return reject(error, "parse \"%.*s\": %s", FMT_SLICE(in), reason);
}

static bool is_alpha(uint8_t c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
}

/* Splits off "scheme:" if present. Returns false if the URL starts with a colon. */
static bool split_scheme(struct slice in, struct url_parts *p)
{
    p->rest = in;
    for (size_t i = 0; i < in.len; i++) {
        uint8_t c = in.data[i];
        if (is_alpha(c)) {
            continue;
        }
        if ((c >= '0' && c <= '9') || c == '+' || c == '-' || c == '.') {
            if (i == 0) {
                return true;
            }
            continue;
        }
        if (c == ':') {
            p->scheme = head(in, i);
            p->rest = slice_skip(in, i + 1);
            return i > 0;
        }
        return true;
    }
    return true;
}

static bool is_port(struct slice s)
{
    if (s.len == 0) {
        return true;
    }
    if (s.data[0] != ':') {
        return false;
    }
    for (size_t i = 1; i < s.len; i++) {
        if (s.data[i] < '0' || s.data[i] > '9') {
            return false;
        }
    }
    return true;
}

static int check_host(struct slice in, struct slice host, struct buf *error)
{
    struct slice port = SLICE_NULL;
    if (host.len > 0 && host.data[0] == '[') {
        size_t close = find_last(host, ']');
        if (close == host.len) {
            return bad_parse(error, in, "missing ']' in host");
        }
        port = slice_skip(host, close + 1);
    } else if (find(host, ':') < host.len) {
        port = slice_skip(host, find_last(host, ':'));
    }
    if (!is_port(port)) {
        return reject(error, "parse \"%.*s\": invalid port \"%.*s\" after host", FMT_SLICE(in),
                      FMT_SLICE(port));
    }
    static const char allowed[] = "-_.~!$&'()*+,;=:[]<>\"";
    for (size_t i = 0; i < host.len; i++) {
        uint8_t c = host.data[i];
        if (c >= 0x80 || is_alpha(c) || (c >= '0' && c <= '9') || strchr(allowed, c) != NULL) {
            continue;
        }
        if (c == '%') {
            size_t n = host.len - i < 3 ? host.len - i : 3;
            return reject(error, "parse \"%.*s\": invalid URL escape \"%.*s\"", FMT_SLICE(in),
                          (int)n, (const char *)host.data + i);
        }
        return reject(error, "parse \"%.*s\": invalid character \"%s%c\" in host name",
                      FMT_SLICE(in), c == '\\' ? "\\" : "", c);
    }
    return 0;
}

static int parse(struct slice in, struct url_parts *p, struct buf *error)
{
    *p = (struct url_parts){.scheme = SLICE_NULL};
    for (size_t i = 0; i < in.len; i++) {
        if (in.data[i] < 0x20 || in.data[i] == 0x7f) {
            return bad_parse(error, in, "net/url: invalid control character in URL");
        }
    }
    if (!split_scheme(head(in, find(in, '#')), p)) {
        return bad_parse(error, in, "missing protocol scheme");
    }
    p->rest = head(p->rest, find(p->rest, '?'));
    if (p->scheme.len == 0 && find(p->rest, ':') < find(p->rest, '/')) {
        return bad_parse(error, in, "first path segment in URL cannot contain colon");
    }
    p->path = p->rest;
    if (!slice_has_prefix(p->rest, SLICE_LIT("//"))) {
        return 0;
    }
    p->has_authority = true;
    struct slice authority = slice_skip(p->rest, 2);
    size_t slash = find(authority, '/');
    p->path = slice_skip(authority, slash);
    authority = head(authority, slash);
    size_t at = find_last(authority, '@');
    p->host = at < authority.len ? slice_skip(authority, at + 1) : authority;
    return check_host(in, p->host, error);
}

/* As net.SplitHostPort, requires exactly one colon outside brackets. */
static bool has_port(struct slice host)
{
    size_t last = find_last(host, ':');
    if (last == host.len) {
        return false;
    }
    struct slice name = head(host, last);
    if (host.data[0] == '[') {
        return find(host, ']') == last - 1 && find_last(host, '[') == 0;
    }
    return find(name, ':') == name.len && find(host, '[') == host.len &&
           find(host, ']') == host.len;
}

/* ---- etcd's rules ---- */

int url_check(struct slice text, struct buf *out, struct buf *error)
{
    struct url_parts p;
    text = gocompat_trim(text);
    int err = parse(text, &p, error);
    if (err != 0) {
        return err;
    }
    if (scheme_is(p.scheme, "http") || scheme_is(p.scheme, "https")) {
        if (!p.has_authority || !has_port(p.host)) {
            return reject(error, "URL address does not have the form \"host:port\": %.*s",
                          FMT_SLICE(text));
        }
        if (p.path.len > 0) {
            return reject(error, "URL must not contain a path: %.*s", FMT_SLICE(text));
        }
    } else if (!scheme_is(p.scheme, "unix") && !scheme_is(p.scheme, "unixs")) {
        return reject(error, "URL scheme must be http, https, unix, or unixs: %.*s",
                      FMT_SLICE(text));
    }
    for (size_t i = 0; i < p.scheme.len; i++) {
        buf_append_byte(out, (uint8_t)(p.scheme.data[i] | 0x20));
    }
    buf_append_slice(out, slice_skip(text, p.scheme.len));
    return 0;
}

static int add_checked(struct slice text, struct strv *out, struct buf *error)
{
    struct buf url = BUF_INIT;
    int err = url_check(text, &url, error);
    if (err == 0) {
        strv_add(out, buf_slice(&url));
    }
    buf_deinit(&url);
    return err;
}

int urls_check(const struct strv *in, struct strv *out, struct buf *error)
{
    struct strv urls = {NULL, 0};
    int err = in->count == 0 ? reject(error, "no valid URLs given") : 0;
    for (size_t i = 0; err == 0 && i < in->count; i++) {
        err = add_checked(slice_cstr(in->items[i]), &urls, error);
    }
    if (err != 0) {
        strv_deinit(&urls);
        return err;
    }
    strv_sort(&urls);
    *out = urls;
    return 0;
}

int urls_parse_list(const char *text, struct strv *out, struct buf *error)
{
    struct strv urls = {NULL, 0};
    int err = 0;
    for (const char *p = text; err == 0 && p != NULL;) {
        const char *comma = strchr(p, ',');
        size_t n = comma != NULL ? (size_t)(comma - p) : strlen(p);
        err = add_checked(slice_make(p, n), &urls, error);
        p = comma != NULL ? comma + 1 : NULL;
    }
    if (err != 0) {
        strv_deinit(&urls);
        return err;
    }
    strv_sort(&urls);
    *out = (struct strv){NULL, 0};
    for (size_t i = 0; i < urls.count; i++) {
        if (i == 0 || strcmp(urls.items[i], urls.items[i - 1]) != 0) {
            strv_add(out, slice_cstr(urls.items[i]));
        }
    }
    strv_deinit(&urls);
    return 0;
}

enum url_scheme url_scheme_of(const char *url)
{
    struct slice s = slice_cstr(url);
    s = head(s, find(s, ':'));
    if (scheme_is(s, "https")) {
        return URL_HTTPS;
    }
    if (scheme_is(s, "unix")) {
        return URL_UNIX;
    }
    if (scheme_is(s, "unixs")) {
        return URL_UNIXS;
    }
    return URL_HTTP;
}

struct slice url_address(const char *url)
{
    struct slice s = slice_cstr(url);
    size_t colon = find(s, ':');
    s = slice_skip(s, colon < s.len ? colon + 1 : colon);
    if (slice_has_prefix(s, SLICE_LIT("//"))) {
        s = slice_skip(s, 2);
    }
    s = head(s, find(s, '#'));
    s = head(s, find(s, '?'));
    size_t at = find_last(s, '@');
    return at < s.len ? slice_skip(s, at + 1) : s;
}

bool url_is_unix(const char *url)
{
    enum url_scheme s = url_scheme_of(url);
    return s == URL_UNIX || s == URL_UNIXS;
}

bool url_is_secure(const char *url)
{
    enum url_scheme s = url_scheme_of(url);
    return s == URL_HTTPS || s == URL_UNIXS;
}

void url_net_address(const char *url, struct buf *out)
{
    buf_append_cstr(out, url_is_unix(url) ? "unix:" : "");
    buf_append_slice(out, url_address(url));
}

static bool is_ipv4_loopback(struct slice host)
{
    char text[INET_ADDRSTRLEN] = "";
    struct in_addr ip;
    if (host.len >= sizeof(text) || !slice_has_prefix(host, SLICE_LIT("127."))) {
        return false;
    }
    memcpy(text, host.data, host.len);
    return inet_pton(AF_INET, text, &ip) == 1;
}

bool url_is_local(const char *url)
{
    struct slice address = url_address(url);
    struct slice host = head(address, find_last(address, ':'));
    return url_is_unix(url) || is_ipv4_loopback(host) || slice_equal_cstr(host, "localhost") ||
           slice_equal_cstr(host, "[::1]");
}

/* ---- comparison ---- */

/* Adds the resolved form of `url` to `out`. localhost and Unix sockets are not resolved. */
static int resolve_one(const char *url, const struct url_resolver *resolver, struct strv *out,
                       struct buf *error)
{
    struct slice addr = url_address(url);
    enum url_scheme scheme = url_scheme_of(url);
    bool is_local = slice_equal(head(addr, find_last(addr, ':')), SLICE_LIT("localhost"));
    if (resolver == NULL || url_is_unix(url) || is_local) {
        strv_add(out, slice_cstr(url));
        return 0;
    }
    struct buf text = BUF_INIT;
    struct buf found = BUF_INIT;
    buf_append_slice(&text, addr);
    int err = resolver->resolve(resolver->arg, buf_cstr(&text), &found);
    if (err == 0) {
        buf_clear(&text);
        buf_printf(&text, "%s://", scheme == URL_HTTPS ? "https" : "http");
        buf_append_slice(&text, buf_slice(&found));
        strv_add(out, buf_slice(&text));
    } else {
        (void)reject(error, "failed to resolve \"%s\" (%s)", url,
                     found.len > 0 ? buf_cstr(&found) : err_text(err));
    }
    buf_deinit(&text);
    buf_deinit(&found);
    return err;
}

static int resolve_all(const struct strv *in, const struct url_resolver *resolver, struct strv *out,
                       struct buf *error)
{
    int err = 0;
    for (size_t i = 0; err == 0 && i < in->count; i++) {
        err = resolve_one(in->items[i], resolver, out, error);
    }
    strv_sort(out);
    return err;
}

int urls_equal(const struct strv *a, const struct strv *b, const struct url_resolver *resolver,
               struct buf *error)
{
    struct strv x = {NULL, 0};
    struct strv y = {NULL, 0};
    if (a->count != b->count) {
        struct buf lists = BUF_INIT;
        buf_append_cstr(&lists, "len(");
        strv_quote(&lists, a);
        buf_append_cstr(&lists, ") != len(");
        strv_quote(&lists, b);
        (void)reject(error, "%s)", buf_cstr(&lists));
        buf_deinit(&lists);
        return ERR_MISMATCH;
    }
    strv_copy(&x, a);
    strv_copy(&y, b);
    strv_sort(&x);
    strv_sort(&y);
    int err = 0;
    if (!strv_equal(&x, &y)) {
        strv_deinit(&x);
        strv_deinit(&y);
        err = resolve_all(a, resolver, &x, error);
        if (err == 0) {
            err = resolve_all(b, resolver, &y, error);
        }
    }
    for (size_t i = 0; err == 0 && i < x.count; i++) {
        if (strcmp(x.items[i], y.items[i]) != 0) {
            (void)reject(error, "resolved urls: \"%s\" != \"%s\"", x.items[i], y.items[i]);
            err = ERR_MISMATCH;
        }
    }
    strv_deinit(&x);
    strv_deinit(&y);
    return err;
}
