/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the cost of HTTP/1.1 requests on the client port, or with COST_VARIANT on the metrics port
 * (cost.h).
 *
 * The selector's low 4 bits choose the path, and the next 2 where the payload goes.
 */
#include "cost.h"

enum placement { IN_BODY_OR_QUERY, IN_HEADERS, IN_OPEN_BODY, RAW };

static void request_make(const struct cost_record *r, struct buf *out)
{
    const char *path = cost_http_path(r->selector & 15u);
    enum placement placement = (r->selector >> 4) & 3;
    bool is_post = strncmp(path, "/v3/", 4) == 0 || placement == IN_OPEN_BODY;
    struct slice payload = buf_slice(&r->payload);
    if (placement == RAW) {
        buf_append_slice(out, payload);
        return;
    }
    struct slice body = is_post && placement != IN_HEADERS ? payload : SLICE_NULL;
    buf_printf(out, "%s %s?", is_post ? "POST" : "GET", path);
    buf_append_slice(out, !is_post && placement == IN_BODY_OR_QUERY ? payload : SLICE_NULL);
    buf_printf(out, " HTTP/1.1\r\nHost: m\r\nContent-Length: %zu\r\n",
               placement == IN_OPEN_BODY ? (size_t)1 << 30 : body.len);
    buf_append_slice(out, placement == IN_HEADERS ? payload : SLICE_NULL);
    if (cost_token().len > 0) {
        buf_printf(out, "Authorization: %.*s\r\n", (int)cost_token().len,
                   (const char *)cost_token().data);
    }
    buf_append_cstr(out, "\r\n");
    buf_append_slice(out, body);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct cost_record r;
    static struct buf request;
    if (size == 0) {
        return 0;
    }
    cost_begin((data[0] & COST_VARIANT) != 0 ? COST_METRICS : COST_CLIENT, data[0]);
    /* The first line of a connection is limited to 8 KiB; later ones are not. */
    bool is_open = cost_send(SLICE_LIT("GET / HTTP/1.1\r\nHost: m\r\n\r\n"));
    for (struct slice in = slice_make(data + 1, size - 1); is_open && cost_record_next(&in, &r);) {
        buf_clear(&request);
        request_make(&r, &request);
        for (unsigned i = 0; is_open && i < r.repeat; i++) {
            is_open = cost_send(buf_slice(&request));
        }
    }
    cost_end();
    return 0;
}
