/* SPDX-License-Identifier: Apache-2.0 */
#include "backup/repository/object_format.h"

#include <zstd.h>

#include "backup/repository/object_name.h"
#include "base/err.h"
#include "base/thread_role.h"
#include "base/limits.h"
#include "base/version.h"
#include "wire/kv.h"

enum { MAGIC = 0x184D2A50, MAGIC_BYTES = 4, FRAME_HEADER_BYTES = 8 };
/* The compressor flushes and yields after this much input. One of zstd's own 128 KiB blocks takes
 * almost a millisecond without a chance to yield. */
enum { FLUSH_BYTES = 32 << 10 };

enum field {
    F_FORMAT = 1, /* the format version that was written */
    F_MIN_FORMAT, /* the format version that a reader must support */
    F_KIND,
    F_CLUSTER,
    F_MEMBER,
    F_FROM,
    F_TO,
    F_INDEX,
    F_RAW_BYTES,
    F_PIECE,
    F_PIECE_COUNT,
    F_HAS_STATE,
    F_MARK,
    F_PROGRAM, /* informational */
    F_QUORUM_HASH,
    F_SEAL,
    F_AUTH_VERSION,
    F_INTERVAL,
    F_CLOCK_SKEW,
    F_COUNT,
};
enum mark_field { M_TIME = 1, M_REVISION, M_AUTH_VERSION };
enum quorum_hash_field { P_REVISION = 1, P_COMPACT_REVISION, P_HASH };

struct backup_packer {
    ZSTD_CCtx *z;
    struct buf out;
    uint64_t raw_bytes;
};

/* ---- writing ---- */

struct backup_packer *backup_packer_create(int level)
{
    struct backup_packer *p = mem_zalloc(sizeof(*p));
    p->z = ZSTD_createCCtx();
    ensure(p->z != NULL);
    size_t a = ZSTD_CCtx_setParameter(p->z, ZSTD_c_compressionLevel, level);
    size_t b = ZSTD_CCtx_setParameter(p->z, ZSTD_c_checksumFlag, 1);
    ensure(!ZSTD_isError(a) && !ZSTD_isError(b));
    return p;
}

void backup_packer_destroy(struct backup_packer *p)
{
    if (p != NULL) {
        ZSTD_freeCCtx(p->z);
        buf_deinit(&p->out);
        mem_free(p);
    }
}

static int compress(struct backup_packer *p, struct slice bytes, ZSTD_EndDirective mode)
{
    ZSTD_inBuffer in = {bytes.data, bytes.len, 0};
    size_t left;
    do {
        buf_reserve(&p->out, ZSTD_CStreamOutSize());
        ZSTD_outBuffer out = {p->out.data, p->out.len + ZSTD_CStreamOutSize(), p->out.len};
        left = ZSTD_compressStream2(p->z, &out, &in, mode);
        if (ZSTD_isError(left)) {
            return ERR_NOMEM;
        }
        p->out.len = out.pos;
        if (p->out.len > LIMIT_OBJECT_BYTES - BACKUP_HEADER_BYTES_MAX) {
            return ERR_TOO_LARGE;
        }
    } while (mode == ZSTD_e_continue ? in.pos < in.size : left > 0);
    return 0;
}

int backup_packer_add(struct backup_packer *p, struct slice bytes)
{
    for (size_t n; bytes.len >= (n = FLUSH_BYTES - p->raw_bytes % FLUSH_BYTES);) {
        int err = compress(p, slice_make(bytes.data, n), ZSTD_e_flush);
        if (err != 0) {
            return err;
        }
        p->raw_bytes += n;
        bytes = slice_skip(bytes, n);
        thread_yield();
    }
    p->raw_bytes += bytes.len;
    return compress(p, bytes, ZSTD_e_continue);
}

size_t backup_packer_bytes(const struct backup_packer *p)
{
    return p->out.len;
}

static void put_u32(struct buf *out, uint32_t v)
{
    uint8_t b[4] = {(uint8_t)v, (uint8_t)(v >> 8), (uint8_t)(v >> 16), (uint8_t)(v >> 24)};
    buf_append(out, b, sizeof(b));
}

static void header_encode(struct buf *out, const struct backup_header *h)
{
    wire_append_u64(out, F_FORMAT, BACKUP_FORMAT_SEALED);
    wire_append_u64(out, F_MIN_FORMAT, BACKUP_FORMAT);
    wire_append_u64(out, F_KIND, h->kind);
    wire_append_u64(out, F_CLUSTER, h->cluster_id);
    wire_append_u64(out, F_MEMBER, h->member_id);
    wire_append_u64(out, F_FROM, (uint64_t)h->from);
    wire_append_u64(out, F_TO, (uint64_t)h->to);
    wire_append_u64(out, F_INDEX, h->index);
    wire_append_u64(out, F_RAW_BYTES, h->raw_bytes);
    wire_append_u64(out, F_PIECE, h->piece);
    wire_append_u64(out, F_PIECE_COUNT, h->piece_count);
    wire_append_u64(out, F_HAS_STATE, h->has_state);
    wire_append_u64(out, F_AUTH_VERSION, h->auth_version);
    wire_append_u64(out, F_INTERVAL, h->interval_s);
    wire_append_u64(out, F_CLOCK_SKEW, h->has_clock_skew);
    for (size_t i = 0; i < h->mark_count; i++) {
        size_t start = out->len;
        wire_append_u64(out, M_TIME, (uint64_t)h->marks[i].time_s);
        wire_append_u64(out, M_REVISION, (uint64_t)h->marks[i].revision);
        wire_append_u64(out, M_AUTH_VERSION, h->marks[i].auth_version);
        wire_close_message(out, start, F_MARK);
    }
    wire_append_bytes(out, F_PROGRAM, SLICE_LIT("cairn " VERSION_CAIRN));
    if (h->quorum_hash.revision != 0) {
        size_t start = out->len;
        wire_append_u64(out, P_REVISION, (uint64_t)h->quorum_hash.revision);
        wire_append_u64(out, P_COMPACT_REVISION, (uint64_t)h->quorum_hash.compact_revision);
        wire_append_u64(out, P_HASH, h->quorum_hash.hash);
        wire_close_message(out, start, F_QUORUM_HASH);
    }
}

static struct rcbuf *object_join(struct slice header, struct slice content)
{
    struct rcbuf *all = rcbuf_create(header.len + content.len);
    memcpy(all->data, header.data, header.len);
    memcpy(all->data + header.len, content.data, content.len);
    all->len = header.len + content.len;
    return all;
}

int backup_packer_finish(struct backup_packer *p, struct backup_header *header, struct rcbuf **out)
{
    ensure(header->mark_count <= BACKUP_MARKS_MAX);
    int err = compress(p, SLICE_NULL, ZSTD_e_end);
    if (err != 0) {
        return err;
    }
    header->raw_bytes = p->raw_bytes;
    struct buf text = BUF_INIT;
    struct buf front = BUF_INIT;
    header_encode(&text, header);
    ensure(text.len <= BACKUP_HEADER_BYTES_MAX - FRAME_HEADER_BYTES);
    put_u32(&front, MAGIC);
    put_u32(&front, (uint32_t)text.len);
    buf_append_slice(&front, buf_slice(&text));
    struct rcbuf *all = object_join(buf_slice(&front), buf_slice(&p->out));
    buf_deinit(&front);
    buf_deinit(&text);
    *out = all;
    return 0;
}

/* ---- reading ---- */

static int mark_decode(struct backup_header *h, struct slice in)
{
    struct backup_mark m = {0};
    struct wire_scan s;
    if (h->mark_count == BACKUP_MARKS_MAX) {
        return ERR_LIMIT;
    }
    for (wire_scan_init(&s, in); wire_scan_next(&s);) {
        if (s.type == WIRE_VARINT && s.field == M_TIME) {
            m.time_s = (int64_t)s.number;
        } else if (s.type == WIRE_VARINT && s.field == M_REVISION) {
            m.revision = (int64_t)s.number;
        } else if (s.type == WIRE_VARINT && s.field == M_AUTH_VERSION) {
            m.auth_version = s.number;
        }
    }
    const struct backup_mark *last = h->mark_count > 0 ? &h->marks[h->mark_count - 1] : NULL;
    if (s.err == 0 &&
        (m.time_s < 0 || m.revision < 0 ||
         (last != NULL && (m.time_s < last->time_s || m.revision < last->revision)))) {
        return ERR_CORRUPT;
    }
    h->marks[h->mark_count++] = m;
    return s.err;
}

static int quorum_hash_decode(struct backup_header *h, struct slice in)
{
    uint64_t n[P_HASH + 1] = {0};
    struct wire_scan s;
    for (wire_scan_init(&s, in); wire_scan_next(&s);) {
        if (s.type == WIRE_VARINT && s.field < ARRAY_LEN(n)) {
            n[s.field] = s.number;
        }
    }
    h->quorum_hash = (struct backup_quorum_hash){
        (int64_t)n[P_REVISION], (int64_t)n[P_COMPACT_REVISION], (uint32_t)n[P_HASH]};
    bool is_valid =
        h->quorum_hash.revision > 0 && h->quorum_hash.compact_revision <= h->quorum_hash.revision;
    if (s.err != 0) {
        return s.err;
    }
    return is_valid ? 0 : ERR_CORRUPT;
}

static int header_decode(struct slice in, struct backup_header *h)
{
    uint64_t n[F_COUNT] = {0};
    struct wire_scan s;
    int err = 0;
    h->mark_count = 0;
    h->seal = SLICE_NULL;
    h->quorum_hash = (struct backup_quorum_hash){0};
    for (wire_scan_init(&s, in); err == 0 && wire_scan_next(&s);) {
        if (s.type == WIRE_VARINT && s.field < ARRAY_LEN(n)) {
            n[s.field] = s.number;
        } else if (s.type == WIRE_LEN && s.field == F_MARK) {
            err = mark_decode(h, s.bytes);
        } else if (s.type == WIRE_LEN && s.field == F_QUORUM_HASH) {
            err = quorum_hash_decode(h, s.bytes);
        } else if (s.type == WIRE_LEN && s.field == F_SEAL) {
            h->seal = s.bytes;
        }
    }
    if (err != 0) {
        return err;
    }
    err = s.err;
    if (err != 0) {
        return err;
    }
    if (n[F_MIN_FORMAT] > BACKUP_FORMAT) {
        return ERR_VERSION;
    }
    h->kind = n[F_KIND] == BACKUP_KIND_BASE ? BACKUP_KIND_BASE : BACKUP_KIND_LOG;
    h->cluster_id = n[F_CLUSTER];
    h->member_id = n[F_MEMBER];
    h->from = (int64_t)n[F_FROM];
    h->to = (int64_t)n[F_TO];
    h->index = n[F_INDEX];
    h->raw_bytes = n[F_RAW_BYTES];
    h->piece = (uint32_t)n[F_PIECE];
    h->piece_count = (uint32_t)n[F_PIECE_COUNT];
    h->has_state = n[F_HAS_STATE] != 0;
    h->auth_version = n[F_AUTH_VERSION];
    h->interval_s = n[F_INTERVAL];
    h->has_clock_skew = n[F_CLOCK_SKEW] != 0;
    h->format = n[F_FORMAT];
    bool is_known = n[F_MIN_FORMAT] > 0 && n[F_KIND] == h->kind;
    return is_known && h->from >= 0 && h->from <= h->to ? 0 : ERR_MALFORMED;
}

static uint32_t get_u32(const uint8_t *p)
{
    return (uint32_t)p[0] | (uint32_t)p[1] << 8 | (uint32_t)p[2] << 16 | (uint32_t)p[3] << 24;
}

size_t backup_header_insert_seal(struct rcbuf **object, struct slice seal)
{
    struct slice old = rcbuf_slice(*object);
    struct buf field = BUF_INIT;
    struct buf front = BUF_INIT;
    ensure(old.len >= FRAME_HEADER_BYTES && get_u32(old.data) == MAGIC);
    size_t len = get_u32(old.data + MAGIC_BYTES);
    wire_append_bytes(&field, F_SEAL, seal);
    ensure(len + field.len <= BACKUP_HEADER_BYTES_MAX - FRAME_HEADER_BYTES);
    put_u32(&front, MAGIC);
    put_u32(&front, (uint32_t)(len + field.len));
    buf_append(&front, old.data + FRAME_HEADER_BYTES, len);
    buf_append_slice(&front, buf_slice(&field));
    size_t end = front.len;
    struct rcbuf *sealed =
        object_join(buf_slice(&front), slice_skip(old, FRAME_HEADER_BYTES + len));
    rcbuf_unref(*object);
    *object = sealed;
    buf_deinit(&field);
    buf_deinit(&front);
    return end;
}

int backup_header_read(struct slice object, struct backup_header *out, struct slice *content)
{
    if (object.len < FRAME_HEADER_BYTES || get_u32(object.data) != MAGIC) {
        return ERR_MALFORMED;
    }
    size_t len = get_u32(object.data + MAGIC_BYTES);
    if (len > BACKUP_HEADER_BYTES_MAX || len > object.len - FRAME_HEADER_BYTES) {
        return ERR_MALFORMED;
    }
    int err = header_decode(slice_make(object.data + FRAME_HEADER_BYTES, len), out);
    if (err == 0) {
        size_t at = FRAME_HEADER_BYTES + len;
        *content = slice_make(object.data + at, object.len - at);
    }
    return err;
}

static int unpack_with(ZSTD_DCtx *z, uint8_t *buffer, const struct backup_header *header,
                       struct slice content, int (*callback)(void *arg, struct slice bytes),
                       void *arg)
{
    ZSTD_inBuffer in = {content.data, content.len, 0};
    uint64_t total = 0;
    size_t left = 0; /* 0: a frame has ended */
    size_t produced;
    do {
        ZSTD_outBuffer out = {buffer, BACKUP_CHUNK_BYTES, 0};
        left = ZSTD_decompressStream(z, &out, &in);
        produced = out.pos;
        total += produced;
        if (ZSTD_isError(left) || total > header->raw_bytes) {
            return ERR_CORRUPT;
        }
        int err = produced == 0 ? 0 : callback(arg, slice_make(buffer, produced));
        if (err != 0) {
            return err;
        }
    } while (in.pos < in.size || (left != 0 && produced == BACKUP_CHUNK_BYTES));
    return left == 0 && total == header->raw_bytes ? 0 : ERR_CORRUPT;
}

int backup_unpack(const struct backup_header *header, struct slice content,
                  int (*callback)(void *arg, struct slice bytes), void *arg)
{
    ZSTD_DCtx *z = ZSTD_createDCtx();
    ensure(z != NULL);
    size_t set = ZSTD_DCtx_setParameter(z, ZSTD_d_windowLogMax, BACKUP_WINDOW_LOG_MAX);
    ensure(!ZSTD_isError(set));
    uint8_t *buffer = mem_alloc(BACKUP_CHUNK_BYTES);
    int err = unpack_with(z, buffer, header, content, callback, arg);
    mem_free(buffer);
    ZSTD_freeDCtx(z);
    return err;
}
