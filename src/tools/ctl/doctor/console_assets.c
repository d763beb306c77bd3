/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/doctor/console_assets.h"

#include "base/version.h"
#include "base/json.h"

struct asset {
    const char *name;
    const char *type;
    struct slice bytes;
};

static const struct asset assets[] = {
#define ASSET(name, type, ...)                                                                     \
    {name, type, {(const uint8_t[]){__VA_ARGS__}, sizeof((const uint8_t[]){__VA_ARGS__})}},
#include "ctl/doctor/console.def"
#undef ASSET
};

void console_respond(struct net_http_req *req, int status, const char *type, struct slice body)
{
    const struct net_http_header headers[] = {
        {"Content-Type", slice_cstr(type)},
        {"Content-Security-Policy",
         SLICE_LIT("default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
                   "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
                   "require-trusted-types-for 'script'; trusted-types 'none'; connect-src 'self'")},
        {"X-Frame-Options", SLICE_LIT("DENY")},
        {"X-Content-Type-Options", SLICE_LIT("nosniff")},
        {"Referrer-Policy", SLICE_LIT("no-referrer")},
        {"Cross-Origin-Opener-Policy", SLICE_LIT("same-origin")},
        {"Cross-Origin-Resource-Policy", SLICE_LIT("same-origin")},
        {"Cache-Control", SLICE_LIT("no-store")},
    };
    net_http_respond(req, status, headers, ARRAY_LEN(headers), body);
}

void console_respond_asset(struct net_http_req *req, struct slice path, bool writes,
                           const char *source)
{
    const struct slice directory = SLICE_LIT("/console/");
    const struct asset *found = slice_equal_cstr(path, "/console") ? &assets[0] : NULL;
    for (size_t i = 1; i < ARRAY_LEN(assets) && slice_has_prefix(path, directory); i++) {
        found =
            slice_equal_cstr(slice_skip(path, directory.len), assets[i].name) ? &assets[i] : found;
    }
    if (found != NULL) {
        console_respond(req, 200, found->type, found->bytes);
    } else if (slice_equal(path, directory)) { /* the page's URLs are relative */
        net_http_respond(req, 302, &(struct net_http_header){"Location", SLICE_LIT("../console")},
                         1, SLICE_NULL);
    } else if (slice_equal_cstr(path, "/console/about")) {
        struct buf body = BUF_INIT;
        buf_printf(&body, "{\"version\":\"" VERSION_CAIRN "\",\"writes\":%s,\"source\":",
                   writes ? "true" : "false");
        json_put_go_string(&body, slice_cstr(source));
        buf_append_byte(&body, '}');
        console_respond(req, 200, "application/json", buf_slice(&body));
        buf_deinit(&body);
    } else {
        console_respond(req, 404, "text/plain; charset=utf-8", SLICE_LIT("404 page not found\n"));
    }
}
