/* SPDX-License-Identifier: Apache-2.0
 *
 * gzip for gRPC messages, using zlib.
 */
#include "grpc/gzip.h"

#include <zlib.h>

#include "grpc/frame.h"

enum {
    GZIP_WINDOW = 15 + 16, /* adding 16 selects the gzip format */
    PLAIN_FIRST_BYTES = 4096,
};

struct grpc_gunzip {
    z_stream z;
    bool has_zlib;
    size_t in_offset; /* input bytes consumed */
    size_t bytes_max;
    size_t output_bytes;
    struct rcbuf *plain; /* NULL before the first step and after completion */
};

bool grpc_gzip(struct buf *out, struct slice in)
{
    z_stream z = {0};
    if (deflateInit2(&z, Z_DEFAULT_COMPRESSION, Z_DEFLATED, GZIP_WINDOW, 8, Z_DEFAULT_STRATEGY) !=
        Z_OK) {
        return false;
    }
    ensure(in.len <= GRPC_GZIP_MAX);
    size_t bound = deflateBound(&z, (uLong)in.len);
    size_t at = out->len;
    z.next_in = (Bytef *)(uintptr_t)in.data;
    z.avail_in = (uInt)in.len;
    z.next_out = buf_extend(out, bound);
    z.avail_out = (uInt)bound;
    int rv = deflate(&z, Z_FINISH);
    ensure(rv == Z_STREAM_END);
    out->len = at + bound - z.avail_out;
    deflateEnd(&z);
    return true;
}

struct grpc_gunzip *grpc_gunzip_create(size_t bytes_max)
{
    struct grpc_gunzip *g = mem_zalloc(sizeof(*g));
    g->bytes_max = bytes_max;
    g->has_zlib = inflateInit2(&g->z, GZIP_WINDOW) == Z_OK;
    return g;
}

void grpc_gunzip_destroy(struct grpc_gunzip *g)
{
    if (g == NULL) {
        return;
    }
    if (g->has_zlib) {
        inflateEnd(&g->z);
    }
    rcbuf_unref(g->plain);
    mem_free(g);
}

size_t grpc_gunzip_output_bytes(const struct grpc_gunzip *g)
{
    return g->output_bytes;
}

/* Doubles a full output buffer, up to bytes_max + 1. The extra byte detects an oversized
 * message. */
static bool reserve_output(struct grpc_gunzip *g)
{
    if (g->plain != NULL && g->plain->len < g->plain->cap) {
        return true;
    }
    size_t cap = g->plain == NULL ? (size_t)PLAIN_FIRST_BYTES : g->plain->cap * 2;
    struct rcbuf *grown = rcbuf_try_create(cap > g->bytes_max + 1 ? g->bytes_max + 1 : cap);
    if (grown == NULL) {
        return false;
    }
    if (g->plain != NULL) {
        memcpy(grown->data, g->plain->data, g->plain->len);
        grown->len = g->plain->len;
    }
    rcbuf_unref(g->plain);
    g->plain = grown;
    return true;
}

/* Returns 0 at the end of the message, ERR_AGAIN if more output may follow, or an error with *e
 * set. */
static int inflate_some(struct grpc_gunzip *g, size_t bytes, struct grpc_error *e)
{
    z_stream *z = &g->z;
    size_t space = g->plain->cap - g->plain->len;
    space = space < bytes ? space : bytes;
    z->next_out = g->plain->data + g->plain->len;
    z->avail_out = (uInt)space;
    int rv = inflate(z, Z_NO_FLUSH);
    g->plain->len += space - z->avail_out;
    g->output_bytes = g->plain->len;
    if (g->output_bytes > g->bytes_max) {
        grpc_error_set(e, GRPC_RESOURCE_EXHAUSTED,
                       "grpc: received message after decompression larger than max (%zu vs. %zu)",
                       g->output_bytes, g->bytes_max);
        return ERR_TOO_LARGE;
    }
    if (rv == Z_STREAM_END) {
        return 0;
    }
    if (rv != Z_OK || (z->avail_in == 0 && z->avail_out != 0)) {
        grpc_error_set(e, GRPC_INTERNAL, "grpc: failed to decompress the message: %s",
                       rv == Z_OK || rv == Z_BUF_ERROR ? "unexpected EOF" : "gzip: invalid data");
        return ERR_MALFORMED;
    }
    return ERR_AGAIN;
}

int grpc_gunzip_step(struct grpc_gunzip *g, struct slice in, size_t bytes, struct rcbuf **out_plain,
                     struct grpc_error *out_err)
{
    size_t end = bytes > SIZE_MAX - g->output_bytes ? SIZE_MAX : g->output_bytes + bytes;
    int err = ERR_AGAIN;
    ensure(g->in_offset <= in.len && bytes > 0);
    g->z.next_in = (Bytef *)(uintptr_t)(in.data + g->in_offset);
    g->z.avail_in = (uInt)(in.len - g->in_offset);
    while (err == ERR_AGAIN && g->output_bytes < end) {
        if (!g->has_zlib || !reserve_output(g)) {
            grpc_error_set(out_err, GRPC_RESOURCE_EXHAUSTED,
                           "grpc: no memory to decompress the message");
            return ERR_NOMEM;
        }
        err = inflate_some(g, end - g->output_bytes, out_err);
    }
    g->in_offset = in.len - g->z.avail_in;
    if (err == 0) {
        *out_plain = g->plain;
        g->plain = NULL;
    }
    return err;
}

struct rcbuf *grpc_gunzip(struct slice in, size_t bytes_max, struct grpc_error *out_err)
{
    struct rcbuf *plain = NULL;
    struct grpc_gunzip *g = grpc_gunzip_create(bytes_max);
    int err = grpc_gunzip_step(g, in, SIZE_MAX, &plain, out_err);
    grpc_gunzip_destroy(g);
    return err == 0 ? plain : NULL;
}
