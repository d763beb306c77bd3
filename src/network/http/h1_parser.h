/* SPDX-License-Identifier: Apache-2.0
 *
 * Adapter for the HTTP/1 parser library: http_parser (Debian 12), or llhttp with CAIRN_LLHTTP.
 *
 * Strings are delivered in fragments. A callback may call h1_parser_pause to stop parsing after it
 * returns. The next h1_parser_feed resumes.
 */
#ifndef HTTP_H1_PARSER_H
#define HTTP_H1_PARSER_H

#ifdef CAIRN_LLHTTP
#include <llhttp.h>
#else
#include <http_parser.h>
#endif

#include "base/err.h"
#include "base/slice.h"

/* Each callback returns 0, or an ERR_* that aborts parsing. */
struct h1_parser_events {
    int (*on_target)(void *arg, struct slice piece);
    int (*on_name)(void *arg, struct slice piece);
    int (*on_value)(void *arg, struct slice piece);
    /* Set *out_skip_body if the message has no body regardless of its headers (a response to
     * HEAD). */
    int (*on_headers)(void *arg, bool *out_skip_body);
    int (*on_body)(void *arg, struct slice piece);
    int (*on_complete)(void *arg);
};

struct h1_parser {
#ifdef CAIRN_LLHTTP
    llhttp_t lib;
    llhttp_settings_t settings;
    bool is_pausing;       /* the current callback will return HPE_PAUSED */
    size_t repeated_bytes; /* parsed already, but the next input starts with them; 0 or 1 */
#else
    http_parser lib;
#endif
    const struct h1_parser_events *events;
    void *arg;
    int err;         /* returned by a callback */
    bool is_in_body; /* from on_headers until on_complete */
};

/* Initializes a parser for requests or responses. The struct must not move afterward. */
void h1_parser_init(struct h1_parser *p, bool is_request, const struct h1_parser_events *events,
                    void *arg);
/* Parses `bytes`, which must not be empty. *out_used is less than bytes.len only after a pause, and
 * the next call must start with the rest. There is always a rest if only on_complete is still due.
 * Returns 0, a callback's error or ERR_MALFORMED. */
MUST_USE int h1_parser_feed(struct h1_parser *p, struct slice bytes, size_t *out_used);
/* Reports the end of input, which completes a response without a length. Returns ERR_TRUNCATED
 * inside any other message. */
MUST_USE int h1_parser_finish(struct h1_parser *p);
/* Pauses parsing. Valid only inside a callback. */
void h1_parser_pause(struct h1_parser *p);

/* Returns the request method. This and the following accessors are valid from on_headers on. */
struct slice h1_parser_method(const struct h1_parser *p);
/* Returns the response status code. */
int h1_parser_status(const struct h1_parser *p);
/* Returns whether the connection may carry another message. */
bool h1_parser_keeps_alive(const struct h1_parser *p);
/* Returns whether the message is HTTP/1.0. */
bool h1_parser_is_http_1_0(const struct h1_parser *p);

#endif
