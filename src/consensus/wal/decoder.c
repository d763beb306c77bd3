/* SPDX-License-Identifier: Apache-2.0 */
#include "wal/decoder.h"

#include <inttypes.h>

#include "base/bytes.h"
#include "base/error_text.h"
#include "base/hash.h"

static int fill(struct wal_decoder *d, size_t need);
static int frame_read(struct wal_decoder *d, uint64_t *out_len, uint64_t *out_pad);
static int record_check(struct wal_decoder *d, struct slice framed, struct wal_record *rec,
                        int parse_err);

void wal_decoder_init(struct wal_decoder *d, const struct wal_source *sources, size_t count)
{
    ensure(count == 0 || sources != NULL);
    *d = (struct wal_decoder){.sources = sources, .count = count};
}

void wal_decoder_error(const struct wal_decoder *d, struct buf *error)
{
    if (error != NULL) {
        buf_append_slice(error, buf_slice(&d->error));
    }
}

void wal_decoder_seek(struct wal_decoder *d, uint64_t off, uint32_t crc)
{
    ensure(d->chunk == NULL);
    ensure(d->source_index == 0);
    ensure(off % 8 == 0);
    ensure(d->count > 0);
    d->valid_off = off;
    d->crc = crc;
}

void wal_decoder_deinit(struct wal_decoder *d)
{
    rcbuf_unref(d->chunk);
    d->chunk = NULL;
    buf_deinit(&d->error);
}

int wal_decoder_next(struct wal_decoder *d, struct wal_record *out)
{
    uint64_t len = 0;
    uint64_t pad = 0;
    int err = frame_read(d, &len, &pad);
    if (err != 0) {
        return err;
    }
    size_t total = WAL_FRAME_BYTES + (size_t)len + (size_t)pad;
    err = fill(d, total);
    if (err != 0) {
        return err;
    }
    ensure(total % 8 == 0);
    ensure(total <= d->chunk->len - d->begin);
    struct slice framed =
        slice_make(d->chunk->data + d->begin + WAL_FRAME_BYTES, (size_t)len + (size_t)pad);
    struct wal_record rec;
    err = wal_record_parse(slice_make(framed.data, (size_t)len), &rec);
    err = record_check(d, framed, &rec, err);
    if (err != 0) {
        return err;
    }
    d->begin += total;
    d->valid_off += total;
    *out = rec;
    return 0;
}

/* ---- helpers ---- */

static const char *source_name(const struct wal_decoder *d, char out[WAL_NAME_MAX])
{
    ensure(d->source_index < d->count);
    wal_name_format(out, d->sources[d->source_index].name);
    return out;
}

static int torn_error(struct wal_decoder *d, const char *what)
{
    char name[WAL_NAME_MAX];
    buf_printf(&d->error, "unexpected EOF: %s in file '%s' at position: %" PRIu64, what,
               source_name(d, name), d->valid_off);
    return ERR_TRUNCATED;
}

/* etcd has padded records to 8 bytes since 3.0. The CRC does not cover the length field, so this
 * check is what detects its corruption. */
static int misaligned_error(struct wal_decoder *d)
{
    char name[WAL_NAME_MAX];
    buf_printf(&d->error, "wal: record is not aligned: in file '%s' at position: %" PRIu64,
               source_name(d, name), d->valid_off);
    return ERR_MALFORMED;
}

/* Ensures that `need` bytes from valid_off on are available at chunk[begin]. If entries refer to
 * the current chunk, its unread bytes are copied to a new one (D2). */
static int fill(struct wal_decoder *d, size_t need)
{
    ensure(d->chunk == NULL || d->begin <= d->chunk->len);
    size_t left = d->chunk == NULL ? 0 : d->chunk->len - d->begin;
    ensure(need > 0);
    if (left >= need) {
        return 0;
    }
    const struct wal_source *src = &d->sources[d->source_index];
    uint64_t rest = src->size - d->valid_off;
    ensure(need <= rest);
    size_t cap = need > WAL_CHUNK_BYTES ? need : WAL_CHUNK_BYTES;
    cap = rest < cap ? (size_t)rest : cap;
    struct rcbuf *old = d->chunk;
    struct rcbuf *next = old;
    if (old == NULL || atomic_load(&old->refs) != 1 || old->cap < cap) {
        next = rcbuf_try_create(cap);
        if (next == NULL) {
            return ERR_NOMEM;
        }
    }
    if (left > 0) {
        memmove(next->data, old->data + d->begin, left);
    }
    if (next != old) {
        rcbuf_unref(old);
    }
    d->chunk = next;
    d->begin = 0;
    next->len = left;
    size_t n = 0;
    int err =
        src->file->ops->read_at(src->file, next->data + left, cap - left, d->valid_off + left, &n);
    if (err != 0) {
        char name[WAL_NAME_MAX];
        buf_printf(&d->error, "wal: cannot read file '%s' at position: %" PRIu64,
                   source_name(d, name), d->valid_off);
        return err;
    }
    next->len = left + n;
    return next->len < need ? torn_error(d, "short read") : 0;
}

static bool next_source(struct wal_decoder *d)
{
    ensure(d->count > 0);
    if (d->source_index + 1 >= d->count) {
        return false;
    }
    d->source_index++;
    d->valid_off = 0;
    if (d->chunk != NULL) {
        d->begin = d->chunk->len; /* discard the rest of the previous segment */
    }
    return true;
}

/* Reads the length field at valid_off and checks it against the file size. A zero field ends a
 * segment. */
static int frame_read(struct wal_decoder *d, uint64_t *out_len, uint64_t *out_pad)
{
    for (;;) {
        if (d->count == 0) {
            return ERR_END;
        }
        ensure(d->valid_off <= d->sources[d->source_index].size);
        uint64_t rest = d->sources[d->source_index].size - d->valid_off;
        if (rest > 0 && rest < WAL_FRAME_BYTES) {
            return torn_error(d, "length field");
        }
        uint64_t field = 0;
        if (rest > 0) {
            int err = fill(d, WAL_FRAME_BYTES);
            if (err != 0) {
                return err;
            }
            field = load_le64(d->chunk->data + d->begin);
        }
        if (field == 0) {
            if (next_source(d)) {
                continue;
            }
            return ERR_END;
        }
        wal_frame_decode(field, out_len, out_pad);
        rest -= WAL_FRAME_BYTES;
        if (*out_pad > rest || *out_len > rest - *out_pad) {
            return torn_error(d, "max entry size limit exceeded");
        }
        return (*out_len + *out_pad) % 8 == 0 ? 0 : misaligned_error(d);
    }
}

/* Verifies the rolling CRC. Only a record in the last segment can be a torn write. */
static int record_check(struct wal_decoder *d, struct slice framed, struct wal_record *rec,
                        int parse_err)
{
    char name[WAL_NAME_MAX];
    bool is_last = d->source_index + 1 == d->count;
    bool is_bad = parse_err != 0;
    uint32_t crc = d->crc;
    ensure(framed.len % 8 == 0);
    if (!is_bad && rec->type != WAL_RECORD_CRC) {
        crc = crc32c(crc, rec->data.data, rec->data.len);
        is_bad = crc != rec->crc;
    }
    if (is_bad && is_last && wal_record_is_torn(framed, d->valid_off + WAL_FRAME_BYTES)) {
        return torn_error(d, "torn record");
    }
    if (!is_bad && rec->type == WAL_RECORD_CRC) {
        is_bad = crc != 0 && crc != rec->crc;
        crc = rec->crc;
    }
    if (is_bad) {
        buf_printf(&d->error, "%s: in file '%s' at position: %" PRIu64,
                   parse_err != 0 ? "wal: record cannot be parsed" : "walpb: crc mismatch",
                   source_name(d, name), d->valid_off);
        if (parse_err != 0) {
            return parse_err;
        }
        return ERR_CHECKSUM;
    }
    d->crc = crc;
    return 0;
}

void wal_sources_close(struct wal_source *sources, size_t count)
{
    ensure(count == 0 || sources != NULL);
    for (size_t i = 0; i < count; i++) {
        if (sources[i].file != NULL) {
            sources[i].file->ops->close(sources[i].file);
        }
    }
    mem_free(sources);
}

static int source_open(struct env_disk *disk, const char *dir, bool write, struct wal_source *s,
                       struct buf *error)
{
    ensure(s->file == NULL);
    char *path = wal_name_path(dir, s->name);
    unsigned flags = ENV_OPEN_READ | (write ? (unsigned)ENV_OPEN_WRITE : 0);
    int err = disk->ops->open(disk, path, flags, 0600, &s->file);
    if (err != 0) {
        s->file = NULL;
    } else if (write) {
        err = s->file->ops->lock(s->file, ENV_LOCK_OFD);
    }
    if (err == 0) {
        err = s->file->ops->size(s->file, &s->size);
    }
    if (err == ERR_LOCKED) {
        (void)error_append(error, err, "fileutil: file already locked: %s", path);
    } else if (err != 0) {
        (void)error_append(error, err, "open %s: ", path);
        env_disk_error(disk, error);
    }
    mem_free(path);
    return err;
}

int wal_sources_open(struct env_disk *disk, const char *dir, const struct wal_names *names,
                     size_t first, bool write, struct wal_source **out, size_t *out_count,
                     struct buf *error)
{
    ensure(first < names->count);
    size_t count = names->count - first;
    struct wal_source *s = mem_zalloc(count * sizeof(*s));
    for (size_t i = 0; i < count; i++) {
        s[i].name = names->items[first + i];
        int err = source_open(disk, dir, write, &s[i], error);
        if (err != 0) {
            wal_sources_close(s, i + 1);
            return err;
        }
    }
    *out = s;
    *out_count = count;
    return 0;
}
