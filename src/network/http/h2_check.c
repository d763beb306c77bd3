/* SPDX-License-Identifier: Apache-2.0
 *
 * Request validation according to RFC 9113 section 8.
 */
#include "http/h2_check.h"

#include <string.h>
#include <strings.h>

enum h2_pseudo {
    H2_PSEUDO_METHOD = 1,
    H2_PSEUDO_SCHEME = 2,
    H2_PSEUDO_PATH = 4,
    H2_PSEUDO_AUTHORITY = 8,
};

enum {
    IN_NAME = 1,  /* lower-case token */
    IN_TOKEN = 2, /* token */
    IN_VALUE = 4, /* visible ASCII, space, tab or non-ASCII */
    IN_PATH = 8,  /* visible ASCII or non-ASCII */
};

#define VISIBLE (IN_VALUE | IN_PATH)
#define LOWER (IN_NAME | IN_TOKEN | VISIBLE)

static const uint8_t classes[256] = {
    ['\t'] = IN_VALUE,
    [' '] = IN_VALUE,
    ['!'] = LOWER,
    ['"'] = VISIBLE,
    ['#' ... '\''] = LOWER,
    ['(' ... ')'] = VISIBLE,
    ['*' ... '+'] = LOWER,
    [','] = VISIBLE,
    ['-' ... '.'] = LOWER,
    ['/'] = VISIBLE,
    ['0' ... '9'] = LOWER,
    [':' ... '@'] = VISIBLE,
    ['A' ... 'Z'] = IN_TOKEN | VISIBLE,
    ['[' ... ']'] = VISIBLE,
    ['^' ... 'z'] = LOWER,
    ['{'] = VISIBLE,
    ['|'] = LOWER,
    ['}'] = VISIBLE,
    ['~'] = LOWER,
    [0x80 ... 0xff] = VISIBLE,
};

static bool all_in_class(struct slice s, uint8_t class)
{
    uint8_t common = class;
    for (size_t i = 0; i < s.len; i++) {
        common &= classes[s.data[i]];
    }
    return common != 0;
}

/* ---- pseudo-headers ---- */

static bool method_is_valid(struct h2_check *c, struct slice value, bool is_validated)
{
    c->is_connect = slice_equal(value, SLICE_LIT("CONNECT"));
    c->is_options = slice_equal(value, SLICE_LIT("OPTIONS"));
    return value.len > 0 && (is_validated || all_in_class(value, IN_TOKEN));
}

static bool path_is_valid(struct h2_check *c, struct slice value, bool is_validated)
{
    c->is_asterisk = slice_equal(value, SLICE_LIT("*"));
    return value.len > 0 && (value.data[0] == '/' || c->is_asterisk) &&
           (is_validated || all_in_class(value, IN_PATH));
}

/* RFC 3986 3.1 */
static bool is_scheme(struct slice value)
{
    for (size_t i = 0; i < value.len; i++) {
        uint8_t c = value.data[i];
        bool is_letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
        bool is_other = (c >= '0' && c <= '9') || c == '+' || c == '-' || c == '.';
        if (!is_letter && (i == 0 || !is_other)) {
            return false;
        }
    }
    return true;
}

static bool pseudo_is_valid(struct h2_check *c, struct slice name, struct slice value,
                            bool is_validated)
{
    uint8_t bit = 0;
    bool is_valid = false;
    if (slice_equal(name, SLICE_LIT(":path"))) {
        bit = H2_PSEUDO_PATH;
        is_valid = path_is_valid(c, value, is_validated);
    } else if (slice_equal(name, SLICE_LIT(":method"))) {
        bit = H2_PSEUDO_METHOD;
        is_valid = method_is_valid(c, value, is_validated);
    } else if (slice_equal(name, SLICE_LIT(":scheme"))) {
        bit = H2_PSEUDO_SCHEME;
        is_valid = value.len > 0 && (is_validated || is_scheme(value));
    } else if (slice_equal(name, SLICE_LIT(":authority"))) {
        bit = H2_PSEUDO_AUTHORITY;
        is_valid = is_validated || all_in_class(value, IN_VALUE);
    }
    bool is_first = (c->pseudo & bit) == 0;
    c->pseudo |= bit;
    return is_valid && is_first && !c->has_regular_field && !c->is_trailer;
}

/* ---- regular fields ---- */

static bool length_is_valid(struct h2_check *c, struct slice value)
{
    uint64_t n = 0;
    if (c->has_length || value.len == 0 || value.len > 18) {
        return false;
    }
    for (size_t i = 0; i < value.len; i++) {
        if (value.data[i] < '0' || value.data[i] > '9') {
            return false;
        }
        n = n * 10 + (uint64_t)(value.data[i] - '0');
    }
    c->has_length = true;
    c->content_length = n;
    return true;
}

static bool is_trailers(struct slice value)
{
    return value.len == strlen("trailers") &&
           strncasecmp((const char *)value.data, "trailers", value.len) == 0;
}

/* Rejects connection-specific fields (RFC 9113 8.2.2), and checks te, host and content-length. */
static bool regular_is_valid(struct h2_check *c, struct slice name, struct slice value)
{
    switch (name.len) {
    case 2: return !slice_equal(name, SLICE_LIT("te")) || is_trailers(value);
    case 4:
        if (slice_equal(name, SLICE_LIT("host"))) {
            bool is_first = !c->has_host;
            c->has_host = true;
            return is_first;
        }
        return true;
    case 7: return !slice_equal(name, SLICE_LIT("upgrade"));
    case 10:
        return !slice_equal(name, SLICE_LIT("connection")) &&
               !slice_equal(name, SLICE_LIT("keep-alive"));
    case 14:
        return !slice_equal(name, SLICE_LIT("content-length")) || c->is_trailer ||
               length_is_valid(c, value);
    case 16: return !slice_equal(name, SLICE_LIT("proxy-connection"));
    case 17: return !slice_equal(name, SLICE_LIT("transfer-encoding"));
    default: return true;
    }
}

bool h2_check_text(struct slice name, struct slice value)
{
    struct slice bare = name.len > 0 && name.data[0] == ':' ? slice_skip(name, 1) : name;
    return bare.len > 0 && all_in_class(bare, IN_NAME) && all_in_class(value, IN_VALUE);
}

/* RFC 9113 8.2.1 forbids spaces around a value. They are accepted, because etcd accepts them and
 * Go clients send them, for example "Bearer " for an empty token. */
bool h2_check_field(struct h2_check *c, struct slice name, struct slice value, bool is_validated)
{
    if (name.len > 0 && name.data[0] == ':') {
        return pseudo_is_valid(c, name, value, is_validated);
    }
    c->has_regular_field = true;
    return (is_validated || h2_check_text(name, value)) && regular_is_valid(c, name, value);
}

/* ---- whole message ---- */

static bool is_complete(const struct h2_check *c)
{
    const uint8_t all = H2_PSEUDO_METHOD | H2_PSEUDO_SCHEME | H2_PSEUDO_PATH;
    if (c->is_connect) {
        return (c->pseudo & (H2_PSEUDO_SCHEME | H2_PSEUDO_PATH)) == 0 &&
               (c->pseudo & H2_PSEUDO_AUTHORITY) != 0;
    }
    return (c->pseudo & all) == all && (!c->is_asterisk || c->is_options);
}

bool h2_check_block_end(struct h2_check *c, bool is_stream_end)
{
    bool is_valid = c->is_trailer ? is_stream_end : is_complete(c);
    c->is_trailer = true;
    return is_valid;
}

bool h2_check_data(struct h2_check *c, uint64_t bytes)
{
    c->body_bytes += bytes;
    return !c->has_length || c->body_bytes <= c->content_length;
}

bool h2_check_stream_end(const struct h2_check *c)
{
    return !c->has_length || c->body_bytes == c->content_length;
}
