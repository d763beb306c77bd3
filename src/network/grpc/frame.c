/* SPDX-License-Identifier: Apache-2.0
 *
 * gRPC message framing; see frame.h.
 */
#include "grpc/frame.h"

#include "base/bytes.h"
#include "grpc/gzip.h"

void grpc_deframer_deinit(struct grpc_deframer *d)
{
    rcbuf_unref(d->body);
    d->body = NULL;
    d->prefix_len = 0;
    d->is_gathered = false;
}

size_t grpc_deframer_buffered_bytes(const struct grpc_deframer *d)
{
    return d->is_gathered && d->body != NULL ? d->body->cap : 0;
}

bool grpc_deframer_is_partial(const struct grpc_deframer *d)
{
    return d->prefix_len > 0;
}

bool grpc_deframer_is_in_message(const struct grpc_deframer *d)
{
    return d->prefix_len == GRPC_PREFIX_BYTES;
}

/* Releases the previously returned message. */
static void message_release(struct grpc_deframer *d)
{
    rcbuf_unref(d->body);
    d->body = NULL;
    d->is_gathered = false;
}

static bool prefix_check(const struct grpc_deframer *d, struct grpc_error *e)
{
    uint8_t flag = d->prefix[0];
    if (flag > 1) {
        grpc_error_set(e, GRPC_INTERNAL, "grpc: received unexpected payload format %u", flag);
        return false;
    }
    if (d->message_len > d->bytes_max) {
        grpc_error_set(e, GRPC_RESOURCE_EXHAUSTED,
                       "grpc: received message larger than max (%zu vs. %zu)", d->message_len,
                       d->bytes_max);
        return false;
    }
    if (flag == 1 && d->encoding != GRPC_ENCODING_GZIP) {
        grpc_error_set(e, GRPC_INTERNAL,
                       "grpc: compressed flag set with identity or empty encoding");
        return false;
    }
    return true;
}

/* Returns true once the prefix is complete. *ok is then false if the prefix is invalid. */
static bool prefix_read(struct grpc_deframer *d, struct slice *in, bool *ok, struct grpc_error *e)
{
    *ok = true;
    if (d->prefix_len == GRPC_PREFIX_BYTES) {
        return true;
    }
    size_t n = (size_t)GRPC_PREFIX_BYTES - d->prefix_len;
    n = n < in->len ? n : in->len;
    if (n > 0) {
        memcpy(d->prefix + d->prefix_len, in->data, n);
    }
    d->prefix_len = (uint8_t)(d->prefix_len + n);
    *in = slice_skip(*in, n);
    if (d->prefix_len < GRPC_PREFIX_BYTES) {
        return false;
    }
    d->message_len = load_be32(d->prefix + 1);
    *ok = prefix_check(d, e);
    return true;
}

/* Ensures capacity for `extra` more bytes. Doubling keeps memory proportional to the data
 * received. */
static bool gather_grow(struct grpc_deframer *d, size_t extra)
{
    size_t buffered = d->body == NULL ? 0 : d->body->len;
    if (d->body != NULL && d->body->cap - buffered >= extra) {
        return true;
    }
    size_t cap = d->body == NULL ? (size_t)GRPC_GATHER_FIRST_BYTES : 2 * d->body->cap;
    cap = cap < buffered + extra ? buffered + extra : cap;
    cap = cap > d->message_len ? d->message_len : cap;
    struct rcbuf *grown = rcbuf_try_create(cap);
    if (grown == NULL) {
        return false;
    }
    if (buffered > 0) {
        memcpy(grown->data, d->body->data, buffered);
    }
    grown->len = buffered;
    rcbuf_unref(d->body);
    d->body = grown;
    return true;
}

static enum grpc_deframe gather(struct grpc_deframer *d, struct slice *in, struct grpc_error *e)
{
    size_t buffered = d->body == NULL ? 0 : d->body->len;
    size_t n = d->message_len - buffered;
    n = n < in->len ? n : in->len;
    if (n > 0 && !gather_grow(d, n)) {
        grpc_error_set(e, GRPC_RESOURCE_EXHAUSTED, "grpc: no memory for a message of %zu bytes",
                       d->message_len);
        return GRPC_DEFRAME_ERROR;
    }
    d->is_gathered = true;
    if (n > 0) {
        memcpy(d->body->data + d->body->len, in->data, n);
        d->body->len += n;
        *in = slice_skip(*in, n);
    }
    return buffered + n == d->message_len ? GRPC_DEFRAME_MESSAGE : GRPC_DEFRAME_NEED_MORE;
}

enum grpc_deframe grpc_deframer_next_raw(struct grpc_deframer *d, struct slice *in,
                                         struct slice *out_msg, struct grpc_error *out_err)
{
    bool ok;
    if (d->prefix_len == 0) {
        message_release(d);
    }
    if (!prefix_read(d, in, &ok, out_err)) {
        return GRPC_DEFRAME_NEED_MORE;
    }
    if (!ok) {
        return GRPC_DEFRAME_ERROR;
    }
    struct slice msg;
    if (!d->is_gathered && in->len >= d->message_len) {
        msg = slice_make(in->data, d->message_len);
        *in = slice_skip(*in, d->message_len);
    } else {
        enum grpc_deframe r = gather(d, in, out_err);
        if (r != GRPC_DEFRAME_MESSAGE) {
            return r;
        }
        msg = rcbuf_slice(d->body);
    }
    d->prefix_len = 0;
    *out_msg = msg;
    return d->prefix[0] == 1 ? GRPC_DEFRAME_COMPRESSED : GRPC_DEFRAME_MESSAGE;
}

struct slice grpc_deframer_retain(struct grpc_deframer *d, struct slice msg)
{
    if (!d->is_gathered) {
        d->body = rcbuf_from(msg);
        d->is_gathered = true;
    }
    return rcbuf_slice(d->body);
}

struct slice grpc_deframer_set_decompressed(struct grpc_deframer *d, struct rcbuf *plain)
{
    message_release(d);
    d->body = plain;
    d->is_gathered = true;
    return rcbuf_slice(plain);
}

enum grpc_deframe grpc_deframer_next(struct grpc_deframer *d, struct slice *in,
                                     struct slice *out_msg, struct grpc_error *out_err)
{
    enum grpc_deframe r = grpc_deframer_next_raw(d, in, out_msg, out_err);
    if (r != GRPC_DEFRAME_COMPRESSED) {
        return r;
    }
    struct rcbuf *plain = grpc_gunzip(*out_msg, d->bytes_max, out_err);
    if (plain == NULL) {
        return GRPC_DEFRAME_ERROR;
    }
    *out_msg = grpc_deframer_set_decompressed(d, plain);
    return GRPC_DEFRAME_MESSAGE;
}

struct rcbuf *grpc_deframer_ref_message(struct grpc_deframer *d, struct slice msg)
{
    if (d->body == NULL || d->body->data != msg.data) {
        return rcbuf_from(msg);
    }
    return rcbuf_ref(d->body);
}

void grpc_prefix_write(uint8_t out[GRPC_PREFIX_BYTES], bool is_compressed, size_t len)
{
    out[0] = is_compressed ? 1 : 0;
    store_be32(out + 1, (uint32_t)len);
}

bool grpc_encoding_parse(struct slice s, enum grpc_encoding *out)
{
    if (s.len == 0 || slice_equal(s, SLICE_LIT("identity"))) {
        *out = GRPC_ENCODING_IDENTITY;
        return true;
    }
    if (slice_equal(s, SLICE_LIT("gzip"))) {
        *out = GRPC_ENCODING_GZIP;
        return true;
    }
    return false;
}
