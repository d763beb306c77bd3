/* SPDX-License-Identifier: Apache-2.0
 *
 * HTTP proxy selection; see proxy.h.
 */
#include "objstore/proxy.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <strings.h>

#include "base/base64.h"
#include "base/gocompat.h"
#include "objstore/internal.h"
#include "objstore/s3_endpoint.h"
#include "objstore/s3_credentials.h"

enum { IP_BYTES = 16 };

static const char *getenv_either_case(const struct objstore_options *o, const char *upper,
                                      const char *lower)
{
    const char *value = objstore_getenv(o, upper);
    return value != NULL ? value : objstore_getenv(o, lower);
}

/* Splits "host", "host:port", "[v6]:port" or a bare IPv6 address.  Returns the host. */
static struct slice split_port(struct slice s, struct slice *out_port)
{
    const uint8_t *first = memchr(s.data, ':', s.len), *last = memrchr(s.data, ':', s.len);
    const uint8_t *bracket = s.data[0] == '[' ? memchr(s.data, ']', s.len) : NULL;
    bool has_port = last != NULL && (bracket != NULL ? last > bracket : last == first);
    *out_port = has_port ? slice_skip(s, (size_t)(last - s.data) + 1) : SLICE_NULL;
    if (bracket != NULL) {
        return slice_make(s.data + 1, (size_t)(bracket - s.data) - 1);
    }
    return has_port ? slice_make(s.data, (size_t)(last - s.data)) : s;
}

/* Returns the address's length in bits, or 0 if the text is not an address. */
static unsigned ip_parse(struct slice text, uint8_t out[IP_BYTES])
{
    char *copy = mem_strndup(text.data, text.len);
    unsigned bits = 0;
    if (inet_pton(AF_INET, copy, out) == 1) {
        bits = 32;
    } else if (inet_pton(AF_INET6, copy, out) == 1) {
        bits = 128;
    }
    mem_free(copy);
    return bits;
}

static bool is_in_block(struct slice host, struct slice network, uint64_t prefix_bits)
{
    uint8_t a[IP_BYTES], b[IP_BYTES];
    unsigned bits = ip_parse(host, a);
    bool is_in = bits != 0 && ip_parse(network, b) == bits && prefix_bits <= bits;
    for (unsigned i = 0; is_in && i < prefix_bits; i++) {
        is_in = ((a[i / 8] ^ b[i / 8]) & (0x80 >> i % 8)) == 0;
    }
    return is_in;
}

static bool is_loopback(const char *addr)
{
    struct slice port, host = split_port(slice_cstr(addr), &port);
    return slice_equal_cstr(host, "localhost") || is_in_block(host, SLICE_LIT("127.0.0.0"), 8) ||
           is_in_block(host, SLICE_LIT("::1"), 128);
}

static bool entry_matches(struct slice entry, struct slice host, struct slice port)
{
    const uint8_t *slash = memchr(entry.data, '/', entry.len);
    uint64_t bits;
    if (slash != NULL) {
        size_t len = (size_t)(slash - entry.data);
        return gocompat_parse_uint(slice_skip(entry, len + 1), 10, 8, &bits) == 0 &&
               is_in_block(host, slice_make(entry.data, len), bits);
    }
    struct slice only_port, name = split_port(entry, &only_port);
    name = slice_has_prefix(name, SLICE_LIT("*.")) ? slice_skip(name, 1) : name;
    if (name.len == 0 || name.len > host.len ||
        (only_port.len > 0 && !slice_equal(only_port, port))) {
        return false;
    }
    size_t at = host.len - name.len;
    return strncasecmp((const char *)host.data + at, (const char *)name.data, name.len) == 0 &&
           (at == 0 || name.data[0] == '.' || host.data[at - 1] == '.');
}

static bool is_excluded(const char *list, const char *addr)
{
    struct slice port, host = split_port(slice_cstr(addr), &port);
    while (list != NULL && *list != '\0') {
        size_t len = strcspn(list, ",");
        struct slice entry = gocompat_trim(slice_make(list, len));
        if (slice_equal_cstr(entry, "*") || (entry.len > 0 && entry_matches(entry, host, port))) {
            return true;
        }
        list += len + (list[len] == ',' ? 1 : 0);
    }
    return false;
}

static uint8_t hex_value(uint8_t c)
{
    return (uint8_t)(isdigit(c) ? c - '0' : (c | 0x20) - 'a' + 10);
}

/* userinfo is "user:password" with percent-encoding. */
static char *basic_authorization(struct slice userinfo)
{
    struct buf plain = BUF_INIT, value = BUF_INIT;
    for (size_t i = 0; i < userinfo.len; i++) {
        const uint8_t *p = userinfo.data + i;
        bool is_escape = p[0] == '%' && i + 2 < userinfo.len && isxdigit(p[1]) && isxdigit(p[2]);
        buf_append_byte(&plain,
                        (uint8_t)(is_escape ? hex_value(p[1]) << 4 | hex_value(p[2]) : p[0]));
        i += is_escape ? 2 : 0;
    }
    buf_append_cstr(&plain, memchr(userinfo.data, ':', userinfo.len) == NULL ? ":" : "");
    buf_append_cstr(&value, "Basic ");
    base64_encode(&value, buf_slice(&plain), BASE64_STD);
    char *text = mem_strdup(buf_cstr(&value));
    buf_wipe(&plain);
    buf_wipe(&value);
    return text;
}

int objstore_proxy_select(const struct objstore_options *o, const char *addr, bool is_tls,
                          struct objstore_proxy *out, struct buf *error)
{
    const char *name = is_tls ? "HTTPS_PROXY" : "HTTP_PROXY";
    const char *url = getenv_either_case(o, name, is_tls ? "https_proxy" : "http_proxy");
    *out = (struct objstore_proxy){NULL, NULL};
    if (url == NULL || is_excluded(getenv_either_case(o, "NO_PROXY", "no_proxy"), addr)) {
        return 0;
    }
    url += strncmp(url, "http://", 7) == 0 ? 7 : 0;
    const char *at = strrchr(url, '@');
    struct buf plain = BUF_INIT;
    struct slice host;
    bool is_proxy_tls;
    buf_printf(&plain, "http://%s", at != NULL ? at + 1 : url);
    bool is_valid = strstr(url, "://") == NULL &&
                    s3_endpoint_parse(buf_slice(&plain), &is_proxy_tls, &host, &out->addr);
    buf_deinit(&plain);
    if (is_loopback(addr) && !(is_valid && is_loopback(out->addr))) {
        objstore_proxy_deinit(out);
    } else if (!is_valid) {
        buf_printf(error, "%s must have the form http://[user:password@]host:port", name);
        return ERR_INVALID;
    } else if (at != NULL && at > url) {
        out->authorization = basic_authorization(slice_make(url, (size_t)(at - url)));
    }
    return 0;
}

void objstore_proxy_deinit(struct objstore_proxy *p)
{
    mem_free(p->addr);
    mem_free(p->authorization);
    *p = (struct objstore_proxy){NULL, NULL};
}
