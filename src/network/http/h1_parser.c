/* SPDX-License-Identifier: Apache-2.0
 *
 * Adapter for http_parser and llhttp. They have equivalent callbacks and differ in how they pause
 * and signal the end of input.
 */
#include "http/h1_parser.h"

#include <string.h>

#include "base/limits.h"

#ifdef CAIRN_LLHTTP
typedef llhttp_t lib_parser;
#define LIB_FAIL HPE_USER
#else
typedef http_parser lib_parser;
#define LIB_FAIL (-1)
#endif

/* Converts a callback's result for the library. Inside a callback, llhttp must be paused by the
 * return value. */
static int callback_result(struct h1_parser *p, int err)
{
    if (err != 0) {
        p->err = err;
        return LIB_FAIL;
    }
#ifdef CAIRN_LLHTTP
    if (p->is_pausing) {
        p->is_pausing = false;
        return HPE_PAUSED;
    }
#endif
    return 0;
}

static int on_target(lib_parser *lib, const char *at, size_t len)
{
    struct h1_parser *p = lib->data;
    return callback_result(p, p->events->on_target(p->arg, slice_make(at, len)));
}

static int on_name(lib_parser *lib, const char *at, size_t len)
{
    struct h1_parser *p = lib->data;
    return callback_result(p, p->events->on_name(p->arg, slice_make(at, len)));
}

static int on_value(lib_parser *lib, const char *at, size_t len)
{
    struct h1_parser *p = lib->data;
    return callback_result(p, p->events->on_value(p->arg, slice_make(at, len)));
}

static int on_headers(lib_parser *lib)
{
    struct h1_parser *p = lib->data;
    bool skip_body = false;
    /* Handlers perform upgrades themselves (net_http_upgrade), and h2c is ignored (client-api
     * 4.1). */
    lib->upgrade = 0;
    p->is_in_body = true;
    int rv = callback_result(p, p->events->on_headers(p->arg, &skip_body));
    if (rv != 0) {
        return rv;
    }
    return skip_body ? 1 : 0;
}

static int on_body(lib_parser *lib, const char *at, size_t len)
{
    struct h1_parser *p = lib->data;
    if (len == 0) { /* llhttp resumed without new input */
        return 0;
    }
    return callback_result(p, p->events->on_body(p->arg, slice_make(at, len)));
}

static int on_complete(lib_parser *lib)
{
    struct h1_parser *p = lib->data;
    p->is_in_body = false;
    return callback_result(p, p->events->on_complete(p->arg));
}

#ifdef CAIRN_LLHTTP

void h1_parser_init(struct h1_parser *p, bool is_request, const struct h1_parser_events *events,
                    void *arg)
{
    memset(p, 0, sizeof(*p));
    llhttp_settings_init(&p->settings);
    p->settings.on_url = on_target;
    p->settings.on_header_field = on_name;
    p->settings.on_header_value = on_value;
    p->settings.on_headers_complete = on_headers;
    p->settings.on_body = on_body;
    p->settings.on_message_complete = on_complete;
    llhttp_init(&p->lib, is_request ? HTTP_REQUEST : HTTP_RESPONSE, &p->settings);
    p->lib.data = p;
    p->events = events;
    p->arg = arg;
}

/* After a pause at the last byte of a message, llhttp reports the end only in its next run. That byte
 * counts as unused, as with http_parser, so that the caller has something to resume with. */
static size_t used_before_pause(struct h1_parser *p, struct slice bytes)
{
    size_t used = (size_t)(llhttp_get_error_pos(&p->lib) - (const char *)bytes.data);
    p->repeated_bytes = p->is_in_body && used == bytes.len ? 1 : 0;
    return used - p->repeated_bytes;
}

int h1_parser_feed(struct h1_parser *p, struct slice bytes, size_t *out_used)
{
    ensure(bytes.len > 0);
    const char *start = (const char *)bytes.data + p->repeated_bytes;
    size_t len = bytes.len - p->repeated_bytes;
    p->repeated_bytes = 0;
    llhttp_resume(&p->lib);
    llhttp_errno_t rv = llhttp_execute(&p->lib, start, len);
    if (rv == HPE_OK) {
        *out_used = bytes.len;
        return 0;
    }
    if (rv == HPE_PAUSED) {
        *out_used = used_before_pause(p, bytes);
        return 0;
    }
    if (p->err != 0) {
        return p->err;
    }
    return ERR_MALFORMED;
}

int h1_parser_finish(struct h1_parser *p)
{
    llhttp_resume(&p->lib);
    llhttp_errno_t rv = llhttp_finish(&p->lib);
    if (rv == HPE_OK || rv == HPE_PAUSED) {
        return 0;
    }
    return p->err != 0 ? p->err : ERR_TRUNCATED;
}

void h1_parser_pause(struct h1_parser *p)
{
    p->is_pausing = true;
}

struct slice h1_parser_method(const struct h1_parser *p)
{
    return slice_cstr(llhttp_method_name((llhttp_method_t)p->lib.method));
}

bool h1_parser_keeps_alive(const struct h1_parser *p)
{
    return llhttp_should_keep_alive(&p->lib) != 0;
}

#else

static const http_parser_settings lib_settings = {
    .on_url = on_target,
    .on_header_field = on_name,
    .on_header_value = on_value,
    .on_headers_complete = on_headers,
    .on_body = on_body,
    .on_message_complete = on_complete,
};

void h1_parser_init(struct h1_parser *p, bool is_request, const struct h1_parser_events *events,
                    void *arg)
{
    memset(p, 0, sizeof(*p));
    /* Raise the library's process-wide limit of 80 KiB. The caller's on_name and on_value
     * callbacks enforce Cairn's limit. */
    http_parser_set_max_header_size(2 * LIMIT_HTTP1_HEADER_BYTES);
    http_parser_init(&p->lib, is_request ? HTTP_REQUEST : HTTP_RESPONSE);
    p->lib.data = p;
    p->events = events;
    p->arg = arg;
}

int h1_parser_feed(struct h1_parser *p, struct slice bytes, size_t *out_used)
{
    ensure(bytes.len > 0); /* the library would treat none as the end of input */
    if (HTTP_PARSER_ERRNO(&p->lib) == HPE_PAUSED) {
        http_parser_pause(&p->lib, 0);
    }
    size_t n = http_parser_execute(&p->lib, &lib_settings, (const char *)bytes.data, bytes.len);
    enum http_errno rv = HTTP_PARSER_ERRNO(&p->lib);
    if (rv != HPE_OK && rv != HPE_PAUSED) {
        if (p->err != 0) {
            return p->err;
        }
        return ERR_MALFORMED;
    }
    *out_used = n;
    return 0;
}

int h1_parser_finish(struct h1_parser *p)
{
    if (HTTP_PARSER_ERRNO(&p->lib) == HPE_PAUSED) {
        http_parser_pause(&p->lib, 0);
    }
    (void)http_parser_execute(&p->lib, &lib_settings, "", 0);
    enum http_errno rv = HTTP_PARSER_ERRNO(&p->lib);
    if (rv == HPE_OK || rv == HPE_PAUSED) {
        return 0;
    }
    return p->err != 0 ? p->err : ERR_TRUNCATED;
}

void h1_parser_pause(struct h1_parser *p)
{
    http_parser_pause(&p->lib, 1);
}

struct slice h1_parser_method(const struct h1_parser *p)
{
    return slice_cstr(http_method_str((enum http_method)p->lib.method));
}

bool h1_parser_keeps_alive(const struct h1_parser *p)
{
    return http_should_keep_alive(&p->lib) != 0;
}

#endif

int h1_parser_status(const struct h1_parser *p)
{
    return (int)p->lib.status_code;
}

bool h1_parser_is_http_1_0(const struct h1_parser *p)
{
    return p->lib.http_major == 1 && p->lib.http_minor == 0;
}
