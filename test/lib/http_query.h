/* SPDX-License-Identifier: Apache-2.0
 *
 * Looks up one parameter of a query string, for fake servers.
 */
#ifndef TEST_HTTP_QUERY_H
#define TEST_HTTP_QUERY_H

#include "net/http.h"

/* Replaces the content of `out` with the first value of `name`. Returns false if there is none. */
static inline bool http_query_get(struct slice query, const char *name, struct buf *out)
{
    struct buf n = BUF_INIT;
    struct buf v = BUF_INIT;
    bool found = false;
    while (!found && net_http_query_next(&query, &n, &v)) {
        found = slice_equal_cstr(buf_slice(&n), name);
    }
    if (found) {
        buf_clear(out);
        buf_append_slice(out, buf_slice(&v));
    }
    buf_deinit(&n);
    buf_deinit(&v);
    return found;
}

#endif
