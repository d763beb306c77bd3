/* SPDX-License-Identifier: Apache-2.0 */
#include "client/endpoint.h"

#include "base/buf.h"
#include "base/gocompat.h"

static struct slice strip_prefix(struct slice s, const char *prefix, bool *is_match)
{
    *is_match = slice_has_prefix(s, slice_cstr(prefix));
    return *is_match ? slice_skip(s, strlen(prefix)) : s;
}

static struct slice last_element(struct slice path)
{
    size_t at = path.len;
    while (at > 0 && path.data[at - 1] != '/') {
        at--;
    }
    return slice_skip(path, at);
}

static int set(struct client_endpoint *out, const char *prefix, struct slice addr,
               struct slice authority, enum client_tls_mode tls)
{
    if (addr.len == 0 || memchr(addr.data, '\0', addr.len) != NULL) {
        return ERR_INVALID;
    }
    struct buf text = BUF_INIT;
    buf_append_cstr(&text, prefix);
    buf_append_slice(&text, addr);
    out->addr = mem_strndup(text.data, text.len);
    out->authority = mem_strndup(authority.data, authority.len);
    out->tls = tls;
    buf_deinit(&text);
    return 0;
}

static int parse_unix(struct slice path, enum client_tls_mode tls, struct client_endpoint *out)
{
    bool has_slashes;
    path = strip_prefix(path, "//", &has_slashes);
    return set(out, "unix:", path, last_element(path), tls);
}

int client_endpoint_parse(struct slice text, struct client_endpoint *out)
{
    bool is_match;
    struct slice rest = strip_prefix(text, "unix:", &is_match);
    if (is_match) {
        return parse_unix(rest, CLIENT_TLS_OPTIONAL, out);
    }
    rest = strip_prefix(text, "unixs:", &is_match);
    if (is_match) {
        return parse_unix(rest, CLIENT_TLS_REQUIRED, out);
    }
    struct slice scheme, host;
    bool is_url = gocompat_url_host(text, &scheme, &host);
    if (is_url && gocompat_scheme_is(scheme, "http")) {
        return set(out, "", host, host, CLIENT_TLS_DISABLED);
    }
    if (is_url && gocompat_scheme_is(scheme, "https")) {
        return set(out, "", host, host, CLIENT_TLS_REQUIRED);
    }
    return set(out, "", text, text, CLIENT_TLS_OPTIONAL);
}

void client_endpoint_deinit(struct client_endpoint *e)
{
    mem_free(e->addr);
    mem_free(e->authority);
    *e = (struct client_endpoint){0};
}
