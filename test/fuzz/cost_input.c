/* SPDX-License-Identifier: Apache-2.0
 *
 * Expands fuzzer input into requests. See cost.h for the format.
 */
#include <stdio.h>

#include "base/bytes.h"
#include "cost.h"
#include "grpc/frame.h"
#include "grpc/gzip.h"
#include "wire/kv.h"

enum { PAYLOAD_MAX = 128 << 10, FRAME_MAX = 16384, ESCAPE = 0xff };
enum { DATA, HEADERS, SETTINGS = 4, WINDOW_UPDATE = 8, END_STREAM = 1, END_HEADERS = 4 };

static void repeat_tail(struct buf *b, size_t len, size_t times)
{
    for (size_t i = 0; i < times && len > 0 && len <= b->len && b->len + len <= PAYLOAD_MAX; i++) {
        uint8_t *to = buf_extend(b, len);
        memcpy(to, to - len, len);
    }
}

static void expand(struct slice program, struct buf *out)
{
    const uint8_t *p = program.data;
    for (size_t i = 0; i < program.len; i++) {
        size_t left = program.len - i - 1;
        if (p[i] == ESCAPE && left >= 3 && p[i + 1] == 0) {
            repeat_tail(out, p[i + 2] + 1u, (size_t)8 * p[i + 3]);
            i += 3;
        } else if (p[i] == ESCAPE && left >= 2 && p[i + 1] == 1) {
            repeat_tail(out, out->len, p[i + 2]);
            i += 2;
        } else if (p[i] == ESCAPE && left >= 2 && p[i + 1] == 2 && p[i + 2] != 0) {
            wire_close_message(out, 0, p[i + 2]);
            i += 2;
        } else {
            buf_append_byte(out, p[i]);
        }
    }
}

bool cost_record_next(struct slice *in, struct cost_record *out)
{
    if (in->len < 3) {
        return false;
    }
    size_t len = (size_t)u64_min(in->data[2], in->len - 3);
    out->selector = in->data[0];
    out->repeat = in->data[1] < 192 ? 1u + in->data[1] / 32 : (in->data[1] - 191u) * 32;
    buf_clear(&out->payload);
    buf_reserve(&out->payload, 1);
    expand(slice_make(in->data + 3, len), &out->payload);
    *in = slice_skip(*in, 3 + len);
    return true;
}

/* ---- HTTP/2 ---- */

bool cost_h2_frame(unsigned type, unsigned flags, uint32_t stream, struct slice payload)
{
    bool is_open = true;
    do { /* long DATA is split; other frames are truncated */
        uint8_t head[9];
        size_t len = (size_t)u64_min(payload.len, FRAME_MAX);
        bool is_last = type != DATA || len == payload.len;
        store_be32(head, (uint32_t)len << 8 | type);
        head[4] = (uint8_t)(is_last ? flags : 0);
        store_be32(head + 5, stream);
        is_open =
            cost_send(slice_make(head, sizeof(head))) && cost_send(slice_make(payload.data, len));
        payload = is_last ? SLICE_NULL : slice_skip(payload, len);
    } while (is_open && payload.len > 0);
    return is_open;
}

void cost_h2_begin(uint8_t options)
{
    uint8_t window[] = {0, 4, (options & COST_NO_WINDOW) != 0 ? 0 : 0x10, 0, 0, 0};
    (void)cost_send(SLICE_LIT("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"));
    (void)cost_h2_frame(SETTINGS, 0, 0, slice_make(window, sizeof(window)));
    (void)cost_h2_frame(SETTINGS, 1, 0, SLICE_LIT(""));
    (void)cost_h2_frame(WINDOW_UPDATE, 0, 0, SLICE_LIT("\x10\0\0\0"));
}

/* Appends a literal field without indexing, so that only the fuzzer's input changes the dynamic
 * table. */
static void append_field(struct buf *out, const char *name, struct slice value)
{
    ensure(value.len < 127);
    buf_append_byte(out, 0);
    buf_append_byte(out, (uint8_t)strlen(name));
    buf_append_cstr(out, name);
    buf_append_byte(out, (uint8_t)value.len);
    buf_append_slice(out, value);
}

bool cost_h2_request(uint32_t stream, const char *method, const char *path, const char *type,
                     struct slice extra, bool is_end)
{
    struct buf block = BUF_INIT;
    append_field(&block, ":method", slice_cstr(method));
    append_field(&block, ":scheme", SLICE_LIT("http"));
    append_field(&block, ":path", slice_cstr(path));
    append_field(&block, "content-type", slice_cstr(type));
    buf_append_slice(&block, extra);
    if (cost_token().len > 0) {
        append_field(&block, "authorization", cost_token());
    }
    bool is_open =
        cost_h2_frame(HEADERS, END_HEADERS | (is_end ? END_STREAM : 0), stream, buf_slice(&block));
    buf_deinit(&block);
    return is_open;
}

/* ---- gRPC ---- */

static void frame_message(struct slice msg, bool is_gzip, struct buf *out)
{
    buf_clear(out);
    struct buf compressed = BUF_INIT;
    is_gzip = is_gzip && msg.len <= GRPC_GZIP_MAX && grpc_gzip(&compressed, msg);
    msg = is_gzip ? buf_slice(&compressed) : msg;
    buf_append_byte(out, is_gzip);
    store_be32(buf_extend(out, 4), (uint32_t)msg.len);
    buf_append_slice(out, msg);
    buf_deinit(&compressed);
}

/* A streaming method gets the repeated messages on one stream, the others one call each. */
static bool send_calls(const struct cost_record *r, struct buf *msg, uint32_t *stream)
{
    const struct grpc_server *server = cost_grpc_server();
    const struct grpc_method *m =
        grpc_server_method_at(server, (r->selector & 127u) % grpc_server_method_count(server));
    bool is_gzip = r->selector >= 128, is_bidi = m->kind == GRPC_KIND_BIDI, is_open = true;
    struct slice extra = is_gzip ? SLICE_LIT("\0\x0dgrpc-encoding\x04gzip") : SLICE_NULL;
    char path[100];
    (void)snprintf(path, sizeof(path), "/%s/%s", m->service, m->name);
    frame_message(buf_slice(&r->payload), is_gzip, msg);
    for (unsigned i = 0; is_open && i < r->repeat; i++) {
        if (i == 0 || !is_bidi) {
            *stream += 2;
            (void)cost_h2_request(*stream - 1, "POST", path, "application/grpc", extra, false);
        }
        is_open = cost_h2_frame(DATA, is_bidi ? 0 : END_STREAM, *stream - 1, buf_slice(msg));
    }
    return is_open;
}

void cost_run_grpc(enum cost_port port, struct slice in)
{
    static struct cost_record r;
    static struct buf msg;
    uint32_t stream = 0;
    cost_begin(port, in.data[0]);
    cost_h2_begin(in.data[0]);
    for (in = slice_skip(in, 1); cost_record_next(&in, &r) && send_calls(&r, &msg, &stream);) {
    }
    cost_end();
}

const char *cost_http_path(unsigned selector)
{
    static const char *const paths[] = {
        "/v3/watch",
        "/v3/kv/txn",
        "/v3/kv/range",
        "/v3/kv/put",
        "/v3/lease/keepalive",
        "/v3/auth/authenticate",
        "/v3/lock/lock",
        "/v3/election/observe",
        "/livez",
        "/readyz",
        "/health",
        "/metrics",
        "/version",
        "/console/history",
        "/",
    };
    return paths[selector % ARRAY_LEN(paths)];
}
