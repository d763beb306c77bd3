/* SPDX-License-Identifier: Apache-2.0 */
#include "wal/record.h"

#include <assert.h>

#include "base/bytes.h"
#include "base/hash.h"
#include "base/wire_scan.h"

#define LEN_MASK ((UINT64_C(1) << 56) - 1)

static_assert(WAL_FRAME_BYTES == sizeof(uint64_t), "the length field is 8 bytes");

void wal_frame_decode(uint64_t field, uint64_t *out_len, uint64_t *out_pad)
{
    *out_len = field & LEN_MASK;
    *out_pad = (field >> 63) != 0 ? (field >> 56) & 7 : 0;
    ensure(*out_pad < 8);
}

uint64_t wal_frame_encode(size_t len)
{
    uint64_t pad = (8 - len % 8) % 8;
    ensure(len <= LEN_MASK);
    return pad == 0 ? len : len | (0x80 | pad) << 56;
}

/* The header "08 type 10 crc [1a len]" needs at most 2 + 1 + 5 + 1 + 10 bytes. */
enum { HEAD_MAX = 24 };

static size_t record_head(enum wal_record_type type, uint32_t crc, size_t data_len,
                          uint8_t out[HEAD_MAX])
{
    size_t n = 0;
    ensure(type > 0 && type < 0x80); /* fits a one-byte varint */
    out[n++] = 0x08;
    out[n++] = (uint8_t)type;
    out[n++] = 0x10;
    n += varint_put(out + n, crc);
    if (type != WAL_RECORD_CRC || data_len > 0) {
        out[n++] = 0x1a;
        n += varint_put(out + n, data_len);
    }
    ensure(n <= HEAD_MAX);
    return n;
}

void wal_record_put(struct buf *out, enum wal_record_type type, struct slice head,
                    struct slice tail, uint32_t *rolling_crc)
{
    uint8_t rec[HEAD_MAX];
    size_t data_len = head.len + tail.len;
    uint32_t crc = *rolling_crc;
    if (type != WAL_RECORD_CRC) {
        crc = crc32c(crc32c(crc, head.data, head.len), tail.data, tail.len);
    }
    size_t rec_len = record_head(type, crc, data_len, rec);
    size_t len = rec_len + data_len;
    size_t pad = (8 - len % 8) % 8;
    ensure(out->len % 8 == 0);

    uint8_t *p = buf_extend(out, WAL_FRAME_BYTES + len + pad);
    store_le64(p, wal_frame_encode(len));
    p += WAL_FRAME_BYTES;
    memcpy(p, rec, rec_len);
    p += rec_len;
    if (head.len > 0) {
        memcpy(p, head.data, head.len);
        p += head.len;
    }
    if (tail.len > 0) {
        memcpy(p, tail.data, tail.len);
        p += tail.len;
    }
    memset(p, 0, pad);
    *rolling_crc = crc;
}

void wal_record_put_crc(struct buf *out, uint32_t rolling_crc)
{
    wal_record_put(out, WAL_RECORD_CRC, SLICE_NULL, SLICE_NULL, &rolling_crc);
}

void wal_record_put_sync_mark(struct buf *out, uint32_t rolling_crc, uint64_t off)
{
    uint8_t data[sizeof(uint32_t)];
    store_le32(data, (uint32_t)off);
    wal_record_put(out, WAL_RECORD_CRC, slice_make(data, sizeof(data)), SLICE_NULL, &rolling_crc);
}

/* Consumes the byte `tag` and the varint after it. */
static bool take_field(struct slice *s, uint8_t tag, uint64_t *out)
{
    size_t n = s->len > 1 && s->data[0] == tag ? varint_get(s->data + 1, s->len - 1, out) : 0;
    *s = slice_skip(*s, n > 0 ? 1 + n : 0);
    return n > 0;
}

enum wal_record_kind wal_record_recognize(struct slice bytes, uint64_t off, uint32_t *out_crc)
{
    uint64_t len, pad, type, crc, data_len;
    if (bytes.len < WAL_FRAME_BYTES) {
        return WAL_NO_RECORD;
    }
    wal_frame_decode(load_le64(bytes.data), &len, &pad);
    const uint8_t *head = bytes.data + WAL_FRAME_BYTES;
    struct slice s = slice_make(head, u64_min(bytes.len, WAL_RECOGNIZE_BYTES) - WAL_FRAME_BYTES);
    if ((len + pad) % 8 != 0 || !take_field(&s, 0x08, &type) || !take_field(&s, 0x10, &crc) ||
        !take_field(&s, 0x1a, &data_len) || data_len != len - (uint64_t)(s.data - head)) {
        return WAL_NO_RECORD;
    }
    *out_crc = (uint32_t)crc;
    bool is_mark = type == WAL_RECORD_CRC && data_len == sizeof(uint32_t) && s.len >= data_len &&
                   load_le32(s.data) == (uint32_t)off;
    return is_mark ? WAL_SYNC_MARK : WAL_OTHER_RECORD;
}

int wal_record_parse(struct slice in, struct wal_record *out)
{
    struct wire_scan s;
    uint64_t crc = 0;
    struct wal_record r = {.type = 0};
    for (wire_scan_init(&s, in); wire_scan_next_strict(&s);) {
        switch (s.field) {
        case 1: wire_expect_u64(&s, &r.type); break;
        case 2: wire_expect_u64(&s, &crc); break;
        case 3: wire_expect_bytes(&s, &r.data); break;
        default: break;
        }
    }
    if (s.err == 0) {
        r.crc = (uint32_t)crc;
        *out = r;
    }
    return s.err;
}

bool wal_record_is_torn(struct slice data, uint64_t off)
{
    while (data.len > 0) {
        size_t piece = WAL_SECTOR_BYTES - (size_t)(off % WAL_SECTOR_BYTES);
        piece = piece < data.len ? piece : data.len;
        if (slice_is_zero(slice_make(data.data, piece))) {
            return true;
        }
        data = slice_skip(data, piece);
        off += piece;
    }
    return false;
}
