/* SPDX-License-Identifier: Apache-2.0
 *
 * httpapi/console: the files of console/ as they were at build time, and the headers that keep the page
 * to itself.  Everything that it shows it asks the JSON gateway for, as any client: no door is
 * opened here.
 */
#include "base/url.h"
#include "base/version.h"
#include "membership/member.h"
#include "httpapi/internal.h"

enum { CSP_SOURCES_MAX = 4096 /* bytes: browsers and proxies refuse long headers */ };

struct asset {
    const char *name;
    const char *type;
    struct slice bytes;
};

static const struct asset assets[] = {
#define ASSET(name, type, ...)                                                                     \
    {name, type, {(const uint8_t[]){__VA_ARGS__}, sizeof((const uint8_t[]){__VA_ARGS__})}},
#include "httpapi/console.def"
#undef ASSET
};

/* Without its slash; "" is the page. */
static struct slice name_of(struct slice path)
{
    struct slice rest = slice_skip(path, strlen("/console"));
    return rest.len > 0 ? slice_skip(rest, 1) : rest;
}

static const struct asset *asset_find(struct slice name)
{
    if (name.len == 0) {
        return &assets[0];
    }
    for (size_t i = 1; i < ARRAY_LEN(assets); i++) {
        if (slice_equal_cstr(name, assets[i].name)) {
            return &assets[i];
        }
    }
    return NULL;
}

bool web_is_console(struct net_http_req *req)
{
    struct slice path = net_http_path(req);
    return slice_equal_cstr(path, "/console") || slice_has_prefix(path, SLICE_LIT("/console/"));
}

/* ---- headers ---- */

/* A source of a Content-Security-Policy: anything else in a URL could end the directive. */
static bool is_source(const char *url)
{
    if (url_is_unix(url)) {
        return false;
    }
    struct slice address = url_address(url);
    for (size_t i = 0; i < address.len; i++) {
        uint8_t c = address.data[i];
        bool is_good = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
                       c == '.' || c == '-' || c == ':';
        if (!is_good) {
            return false;
        }
    }
    return address.len > 0;
}

/* The page may talk to the members, each asked for its own state, and to nobody else. */
static void put_policy(const struct web *g, struct buf *out)
{
    buf_append_cstr(out,
                    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
                    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
                    "require-trusted-types-for 'script'; trusted-types 'none'; connect-src 'self'");
    const struct membership *ms = core_members(driver_core(g->o.driver));
    for (size_t i = 0; i < ms->count; i++) {
        const struct strs *urls = &ms->members[i].client_urls;
        for (size_t k = 0; k < urls->count && out->len < CSP_SOURCES_MAX; k++) {
            if (is_source(urls->items[k])) {
                struct slice address = url_address(urls->items[k]);
                buf_append_cstr(out, url_is_secure(urls->items[k]) ? " https://" : " http://");
                buf_append_slice(out, address);
            }
        }
    }
}

static void answer(const struct web *g, struct net_http_req *req, const char *type,
                   struct slice body)
{
    struct buf policy = BUF_INIT;
    put_policy(g, &policy);
    const struct net_http_header headers[] = {
        {"Content-Type", slice_cstr(type)},
        {"Content-Security-Policy", buf_slice(&policy)},
        {"X-Frame-Options", SLICE_LIT("DENY")},
        {"X-Content-Type-Options", SLICE_LIT("nosniff")},
        {"Referrer-Policy", SLICE_LIT("no-referrer")},
        {"Cross-Origin-Opener-Policy", SLICE_LIT("same-origin")},
        {"Cross-Origin-Resource-Policy", SLICE_LIT("same-origin")},
        {"Cache-Control", SLICE_LIT("no-store")},
    };
    net_http_respond(req, 200, headers, ARRAY_LEN(headers), body);
    buf_deinit(&policy);
}

/* ---- who may have it ---- */

/* Browsers send Origin when a page asks for this by script: only the page itself may. */
static bool is_origin_own(struct net_http_req *req)
{
    struct slice origin = net_http_header(req, "Origin"), host = net_http_header(req, "Host");
    struct slice scheme = net_http_is_tls(req) ? SLICE_LIT("https://") : SLICE_LIT("http://");
    return origin.data == NULL ||
           (slice_has_prefix(origin, scheme) && slice_equal(slice_skip(origin, scheme.len), host));
}

static bool refuse(const struct web *g, struct net_http_req *req)
{
    if (!web_is_host_own(g, req)) {
        web_text(
            req, 421,
            SLICE_LIT("The console is not served under this name, which anybody could have pointed "
                      "here (DNS rebinding).\nUse an address, localhost, a name that a member "
                      "advertises (--advertise-client-urls), or https.\n"),
            true);
        return true;
    }
    if (!is_origin_own(req)) {
        web_text(req, 403, SLICE_LIT("The console is not for other pages.\n"), true);
        return true;
    }
    return false;
}

void web_console(void *arg, struct net_http_req *req)
{
    const struct web *g = arg;
    if (web_get_only(req) || refuse(g, req)) {
        return;
    }
    struct slice name = name_of(net_http_path(req));
    const struct asset *a = asset_find(name);
    if (slice_equal_cstr(name, "about")) {
        bool writes = g->o.console == WEB_CONSOLE_WRITE;
        answer(g, req, "application/json",
               writes ? SLICE_LIT("{\"version\":\"" VERSION_CAIRN "\",\"writes\":true}")
                      : SLICE_LIT("{\"version\":\"" VERSION_CAIRN "\",\"writes\":false}"));
    } else if (a != NULL) {
        answer(g, req, a->type, a->bytes);
    } else {
        web_not_found(req);
    }
}
