/* SPDX-License-Identifier: Apache-2.0
 *
 * Encodes all HTTP/2 frames except DATA (RFC 9113 section 6).
 */
#include "base/bytes.h"
#include "http/h2_internal.h"

void h2_put_frame_header(uint8_t out[H2_FRAME_HEADER_BYTES], size_t len, unsigned type,
                         unsigned flags, int32_t id)
{
    ensure(len < 1u << 24);
    store_be32(out, (uint32_t)len << 8 | type);
    out[4] = (uint8_t)flags;
    store_be32(out + 5, (uint32_t)id);
}

uint8_t *h2_put_frame(struct h2_session *s, size_t n, unsigned type, unsigned flags, int32_t id)
{
    uint8_t *p = buf_extend(&s->control, H2_FRAME_HEADER_BYTES + n);
    h2_put_frame_header(p, n, type, flags, id);
    return p + H2_FRAME_HEADER_BYTES;
}

void h2_put_u32(struct h2_session *s, unsigned type, int32_t id, uint32_t value)
{
    store_be32(h2_put_frame(s, 4, type, 0, id), value);
}

void h2_put_reset(struct h2_session *s, int32_t id, uint32_t code)
{
    s->reset_id = id > s->reset_id ? id : s->reset_id;
    h2_put_u32(s, H2_RST_STREAM, id, code);
}

/* Writes the frame headers for the block at offset `at`. An oversized block is split by inserting
 * CONTINUATION headers, which is rare and moves the remaining bytes each time. */
static void split_header_block(struct buf *out, size_t at, int32_t id, unsigned flags)
{
    unsigned type = H2_HEADERS;
    size_t left = out->len - at - H2_FRAME_HEADER_BYTES;
    for (; left > H2_FRAME_BYTES; left -= H2_FRAME_BYTES) {
        h2_put_frame_header(out->data + at, H2_FRAME_BYTES, type,
                            flags & ~(unsigned)H2_FLAG_END_HEADERS, id);
        at += H2_FRAME_HEADER_BYTES + H2_FRAME_BYTES;
        (void)buf_extend(out, H2_FRAME_HEADER_BYTES);
        memmove(out->data + at + H2_FRAME_HEADER_BYTES, out->data + at,
                out->len - at - H2_FRAME_HEADER_BYTES);
        type = H2_CONTINUATION;
        flags = H2_FLAG_END_HEADERS;
    }
    h2_put_frame_header(out->data + at, left, type, flags, id);
}

void h2_put_headers(struct h2_session *s, int32_t id, const struct h2_header *headers, size_t count,
                    bool is_end)
{
    struct buf *out = &s->control;
    size_t at = out->len;
    (void)buf_extend(out, H2_FRAME_HEADER_BYTES);
    hpack_encode(&s->encoder, out, headers, count);
    split_header_block(out, at, id,
                       H2_FLAG_END_HEADERS | (is_end ? (unsigned)H2_FLAG_END_STREAM : 0));
    s->has_sent = true;
}

/* ---- settings ---- */

static size_t setting(uint8_t *out, size_t n, unsigned id, uint32_t value)
{
    store_be16(out + n, (uint16_t)id);
    store_be32(out + n + 2, value);
    return n + 6;
}

static size_t setting_maybe(uint8_t *out, size_t n, unsigned id, uint32_t value)
{
    return value != 0 ? setting(out, n, id, value) : n;
}

void h2_put_settings(struct h2_session *s, const struct h2_options *opts)
{
    uint8_t all[6 * 6];
    size_t n = 0;
    n = setting_maybe(all, n, H2_SET_STREAMS, opts->max_concurrent_streams);
    n = setting_maybe(all, n, H2_SET_WINDOW, opts->stream_window);
    n = setting_maybe(all, n, H2_SET_FRAME, opts->max_frame_size);
    n = setting_maybe(all, n, H2_SET_HEADER_LIST, opts->max_header_list);
    if (!s->is_server) {
        buf_append_slice(&s->control, SLICE_LIT(H2_PREFACE));
        n = setting(all, n, H2_SET_PUSH, 0);
        n = setting_maybe(all, n, H2_SET_ACCEPTS_WITHDRAWN, opts->accepts_withdrawn);
    }
    memcpy(h2_put_frame(s, n, H2_SETTINGS, 0, 0), all, n);
    if (s->conn_window > H2_WINDOW) {
        h2_put_u32(s, H2_WINDOW_UPDATE, 0, s->conn_window - H2_WINDOW);
    }
}
