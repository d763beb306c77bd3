/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes an HTTP/2 client session with open requests. The input is the server's byte stream, after
 * one byte that sets the fragment size.
 */
#include "http/h2.h"

static struct h2_session *session;
static unsigned open_streams, pulls;

static void on_header(void *user, struct h2_stream *st, struct slice name, struct slice value)
{
    (void)user;
    if (name.len == 1 && value.len == 1) {
        h2_stream_reset(st, H2_CANCEL);
    }
}

static void on_headers_end(void *user, struct h2_stream *st, bool is_end)
{
    (void)user;
    (void)st;
    (void)is_end;
}

static void on_data(void *user, struct h2_stream *st, struct slice bytes)
{
    (void)user;
    h2_stream_consume(st, bytes.len);
}

static void on_end(void *user, struct h2_stream *st)
{
    (void)user;
    h2_stream_resume(st);
}

static enum h2_pull on_pull(void *user, struct h2_stream *st, struct h2_sink *sink)
{
    (void)user;
    (void)st;
    h2_sink_append(sink, SLICE_LIT("x"));
    return ++pulls % 3 == 0 ? H2_PULL_END : H2_PULL_MORE;
}

static void on_close(void *user, struct h2_stream *st, uint32_t code)
{
    (void)user;
    (void)st;
    (void)code;
    ensure(open_streams-- > 0);
}

static const struct h2_stream_ops ops = {on_header, on_headers_end, on_data,
                                         on_end,    on_pull,        on_close};
static const struct h2_session_ops session_ops = {0};

static void request(bool has_body)
{
    static const struct h2_header headers[] = {H2_HEADER_LIT(":method", "POST"),
                                               H2_HEADER_LIT(":path", "/")};
    struct h2_stream *st;
    open_streams++;
    ensure(h2_session_request(session, headers, 2, has_body, &ops, NULL, &st) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct pool *pool = pool_create();
    pulls = 0;
    struct h2_options opts = {0};
    struct http_out out;
    http_out_init(&out);
    ensure(h2_session_create(&opts, pool, &session_ops, NULL, &session) == 0);
    request(true);
    request(false);
    int err = h2_session_recv(session, SLICE_LIT("\0\0\0\4\0\0\0\0\0"), 1);
    size_t step = size == 0 ? 1 : 1 + data[0] * 3u;
    struct slice rest = size == 0 ? SLICE_NULL : slice_make(data + 1, size - 1);
    while (err == 0 && rest.len > 0 && !h2_session_is_done(session)) {
        size_t n = rest.len < step ? rest.len : step;
        err = h2_session_recv(session, slice_make(rest.data, n), 2);
        rest = slice_skip(rest, n);
        if (rest.len % 7 == 0) {
            request(rest.len % 2 == 0);
        }
        ensure(h2_session_send(session, &out, 1 << 16) == 0);
        http_out_reset(&out);
    }
    h2_session_destroy(session);
    ensure(open_streams == 0);
    http_out_deinit(&out);
    pool_destroy(pool);
    return 0;
}
