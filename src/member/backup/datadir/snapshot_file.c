/* SPDX-License-Identifier: Apache-2.0 */
#include "backup/datadir/snapshot_file.h"

#include <inttypes.h>
#include <zlib.h>
#include <zstd.h>

#include "base/bytes.h"
#include "base/error_text.h"
#include "base/hash.h"
#include "bolt/whole_file.h"

enum {
    CHUNK_BYTES = 1 << 20,
    HEAD_BYTES = 128 << 10, /* both meta pages, at the largest page size of Linux */
    SECTOR_BYTES = 512,
    MAGIC_BYTES = 4,
    TAR_MAGIC_AT = 257,
    GZIP_WINDOW_BITS = 16 + MAX_WBITS, /* 16 selects the gzip format */
};

#define COPY_AGAIN "Copy it again, or use another snapshot"

static bool is_gzip(struct slice head)
{
    return slice_has_prefix(head, SLICE_LIT("\x1f\x8b"));
}

/* pzstd begins with a skippable frame. */
static bool is_zstd(struct slice head)
{
    return slice_has_prefix(head, SLICE_LIT("\x28\xb5\x2f\xfd")) ||
           slice_has_prefix(head, SLICE_LIT("\x50\x2a\x4d\x18"));
}

static int fail_read(const char *name, int err, struct buf *error)
{
    return error_append(error, err, "%s cannot be read: %s", name, err_text(err));
}

static int chunk_append(struct env_file *f, uint64_t offset, size_t bytes_max, struct buf *out)
{
    size_t len = 0;
    buf_reserve(out, bytes_max);
    int err = f->ops->read_at(f, out->data + out->len, bytes_max, offset, &len);
    out->len += err == 0 ? len : 0;
    return err;
}

/* ---- plain files ---- */

static int fail_foreign(struct slice head, const char *name, struct buf *error)
{
    if (is_gzip(head) || is_zstd(head)) {
        return error_append(error, ERR_UNSUPPORTED, "%s is compressed with %s. Decompress it first",
                            name, is_gzip(head) ? "gzip" : "zstd");
    }
    if (slice_has_prefix(head, SLICE_LIT("PK\x03\x04")) ||
        (head.len > TAR_MAGIC_AT &&
         slice_has_prefix(slice_skip(head, TAR_MAGIC_AT), SLICE_LIT("ustar")))) {
        return error_append(error, ERR_INVALID,
                            "%s is a tar or zip archive. Extract the snapshot first", name);
    }
    return error_append(
        error, ERR_INVALID,
        "%s is not a snapshot of etcd or Cairn: invalid database header. Check the name", name);
}

static int shape_check(struct slice head, uint64_t size, const char *name, struct buf *error)
{
    uint64_t required = bolt_required_bytes(head), rest = size % SECTOR_BYTES;
    if (size == 0) {
        return error_append(error, ERR_INVALID, "%s is empty. Check the command that wrote it",
                            name);
    }
    if (required == 0) {
        return fail_foreign(head, name, error);
    }
    if (size < required) {
        return error_append(error, ERR_TRUNCATED,
                            "%s is truncated: it has %" PRIu64 " of %" PRIu64 " bytes. " COPY_AGAIN,
                            name, size, required);
    }
    if (rest != 0 && rest != SHA256_BYTES) {
        return error_append(error, ERR_TRUNCATED,
                            "%s is truncated inside its checksum, or has extra bytes. " COPY_AGAIN,
                            name);
    }
    return 0;
}

int snapshot_file_inspect(struct env_file *f, const char *name, bool *out_has_checksum,
                          struct buf *error)
{
    struct buf head = BUF_INIT;
    uint64_t size = 0;
    int err = chunk_append(f, 0, HEAD_BYTES, &head);
    if (err == 0) {
        err = f->ops->size(f, &size);
    }
    err = err == 0 ? shape_check(buf_slice(&head), size, name, error) : fail_read(name, err, error);
    *out_has_checksum = size % SECTOR_BYTES == SHA256_BYTES;
    buf_deinit(&head);
    return err;
}

int snapshot_file_fail_checksum(const char *name, struct buf *error)
{
    return error_append(error, ERR_CHECKSUM,
                        "%s is corrupt: its checksum does not match. " COPY_AGAIN, name);
}

int snapshot_file_verify(struct env_file *f, const char *name, progress_fn *on_progress, void *arg,
                         struct buf *error)
{
    struct buf chunk = BUF_INIT;
    struct sha256 *sha = sha256_create();
    uint8_t sum[SHA256_BYTES];
    uint64_t size = 0;
    int err = f->ops->size(f, &size);
    size -= size % SECTOR_BYTES;
    for (uint64_t at = 0; err == 0 && at < size; at += CHUNK_BYTES) {
        err = chunk_append(f, at, (size_t)u64_min(size - at, CHUNK_BYTES), &chunk);
        sha256_update(sha, chunk.data, chunk.len);
        buf_clear(&chunk);
        if (on_progress != NULL) {
            on_progress(arg, at, size);
        }
    }
    sha256_finish(sha, sum);
    if (err == 0) {
        err = chunk_append(f, size, SHA256_BYTES, &chunk);
    }
    bool matches = slice_equal(buf_slice(&chunk), slice_make(sum, sizeof(sum)));
    buf_deinit(&chunk);
    if (err != 0) {
        return fail_read(name, err, error);
    }
    return matches ? 0 : snapshot_file_fail_checksum(name, error);
}

/* ---- streams ---- */

static int input_append(struct snapshot_stream *s, struct buf *out, struct buf *error)
{
    size_t before = out->len;
    int err = s->file != NULL ? chunk_append(s->file, s->offset, CHUNK_BYTES, out)
                              : s->read(s->arg, out, error);
    s->offset += out->len - before;
    return err != 0 && s->file != NULL ? fail_read(s->name, err, error) : err;
}

static int format_detect(struct snapshot_stream *s, struct buf *error)
{
    size_t before;
    do {
        before = s->input.len;
        int err = input_append(s, &s->input, error);
        if (err != 0) {
            return err;
        }
    } while (s->input.len < MAGIC_BYTES && s->input.len > before);
    if (is_gzip(buf_slice(&s->input))) {
        s->gzip = mem_zalloc(sizeof(z_stream));
        ensure(inflateInit2(s->gzip, GZIP_WINDOW_BITS) == Z_OK);
    } else if (is_zstd(buf_slice(&s->input))) {
        s->zstd = ZSTD_createDCtx();
        ensure(s->zstd != NULL);
    }
    return 0;
}

/* The two decoders append to reserved space, and return their library's error text or NULL. */
static const char *gzip_step(struct snapshot_stream *s, struct buf *out)
{
    z_stream *z = s->gzip;
    z->next_in = s->input.data + s->input_used;
    z->avail_in = (uInt)(s->input.len - s->input_used);
    z->next_out = out->data + out->len;
    z->avail_out = CHUNK_BYTES;
    int result = inflate(z, Z_NO_FLUSH);
    s->input_used = s->input.len - z->avail_in;
    out->len += CHUNK_BYTES - z->avail_out;
    s->is_in_frame = result != Z_STREAM_END;
    if (result == Z_STREAM_END) {
        result = inflateReset(z);
    }
    return result == Z_OK || result == Z_BUF_ERROR ? NULL : zError(result);
}

static const char *zstd_step(struct snapshot_stream *s, struct buf *out)
{
    ZSTD_inBuffer from = {s->input.data, s->input.len, s->input_used};
    ZSTD_outBuffer to = {out->data + out->len, CHUNK_BYTES, 0};
    size_t result = ZSTD_decompressStream(s->zstd, &to, &from);
    s->input_used = from.pos;
    out->len += to.pos;
    s->is_in_frame = result != 0;
    return ZSTD_isError(result) ? ZSTD_getErrorName(result) : NULL;
}

static int decompress(struct snapshot_stream *s, struct buf *out, struct buf *error)
{
    buf_reserve(out, CHUNK_BYTES);
    for (size_t before = out->len; out->len == before;) {
        if (s->input_used == s->input.len) {
            s->input_used = s->input.len = 0;
            int err = input_append(s, &s->input, error);
            if (err != 0 || (s->input.len == 0 && !s->is_in_frame)) {
                return err;
            }
        }
        const char *problem = s->gzip != NULL ? gzip_step(s, out) : zstd_step(s, out);
        if (problem != NULL) {
            return error_append(error, ERR_CORRUPT, "%s cannot be decompressed: %s. " COPY_AGAIN,
                                s->name, problem);
        }
        if (s->input.len == 0 && out->len == before && s->is_in_frame) {
            return error_append(error, ERR_TRUNCATED,
                                "%s is truncated: its compressed data ends early. " COPY_AGAIN,
                                s->name);
        }
    }
    return 0;
}

int snapshot_stream_read(void *stream, struct buf *out, struct buf *error)
{
    struct snapshot_stream *s = stream;
    bool is_first = s->offset == 0;
    int err = is_first ? format_detect(s, error) : 0;
    if (err != 0) {
        return err;
    }
    if (s->gzip != NULL || s->zstd != NULL) {
        return decompress(s, out, error);
    }
    if (is_first) {
        buf_append_slice(out, buf_slice(&s->input));
        return 0;
    }
    return input_append(s, out, error);
}

void snapshot_stream_deinit(struct snapshot_stream *s)
{
    if (s->gzip != NULL) {
        (void)inflateEnd(s->gzip);
    }
    mem_free(s->gzip);
    (void)ZSTD_freeDCtx(s->zstd);
    buf_deinit(&s->input);
}
