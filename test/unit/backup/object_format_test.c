/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the backup object format: round trips, corruption and forward compatibility.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <zstd.h>

#include "backup/repository/object_format.h"
#include "base/err.h"
#include "base/prng.h"

static int collect(void *arg, struct slice bytes)
{
    buf_append_slice(arg, bytes);
    return 0;
}

static struct rcbuf *pack(struct slice content, struct backup_header *head)
{
    struct rcbuf *object;
    struct backup_packer *p = backup_packer_create(1);
    size_t half = content.len / 2;
    assert_int_equal(backup_packer_add(p, slice_make(content.data, half)), 0);
    assert_int_equal(backup_packer_add(p, slice_skip(content, half)), 0);
    assert_int_equal(backup_packer_finish(p, head, &object), 0);
    backup_packer_destroy(p);
    return object;
}

static int unpack(struct slice object, struct backup_header *head, struct buf *out)
{
    struct slice content;
    buf_clear(out);
    int err = backup_header_read(object, head, &content);
    if (err != 0) {
        return err;
    }
    return backup_unpack(head, content, collect, out);
}

static void fill(struct buf *b, size_t len, uint64_t seed)
{
    struct prng r;
    prng_init(&r, seed);
    for (size_t i = 0; i < len; i++) {
        buf_append_byte(b, (uint8_t)(prng_below(&r, 4) == 0 ? prng_below(&r, 256) : 'a'));
    }
}

static void objects_round_trip(void **state)
{
    (void)state;
    static const size_t sizes[] = {0, 1, 1000, BACKUP_CHUNK_BYTES, 2 * BACKUP_CHUNK_BYTES, 3000000};
    for (size_t i = 0; i < ARRAY_LEN(sizes); i++) {
        struct buf in = BUF_INIT;
        struct buf out = BUF_INIT;
        struct backup_header head = {.kind = BACKUP_KIND_LOG,
                                     .cluster_id = 7,
                                     .member_id = UINT64_MAX,
                                     .from = 5,
                                     .to = 9,
                                     .index = 11,
                                     .has_state = true,
                                     .quorum_hash = {8, -1, UINT32_MAX},
                                     .mark_count = 2,
                                     .marks = {{100, 6}, {101, 9}}};
        struct backup_header got;
        fill(&in, sizes[i], i);
        struct rcbuf *object = pack(buf_slice(&in), &head);
        assert_int_equal(unpack(rcbuf_slice(object), &got, &out), 0);
        assert_true(slice_equal(buf_slice(&in), buf_slice(&out)));
        assert_true(got.member_id == UINT64_MAX && got.from == 5 && got.to == 9 && got.index == 11);
        assert_true(got.quorum_hash.revision == 8 && got.quorum_hash.compact_revision == -1 &&
                    got.quorum_hash.hash == UINT32_MAX);
        assert_true(got.has_state && got.mark_count == 2 && got.marks[1].revision == 9);
        rcbuf_unref(object);
        buf_deinit(&in);
        buf_deinit(&out);
    }
}

/* Flips every bit of a small object's content and truncates it at every length. No wrong data is
 * returned. */
static void corrupt_objects_are_rejected(void **state)
{
    (void)state;
    struct buf in = BUF_INIT;
    struct buf out = BUF_INIT;
    struct backup_header head = {.kind = BACKUP_KIND_BASE, .to = 9, .piece = 1, .piece_count = 2};
    struct backup_header got;
    fill(&in, 400, 1);
    struct rcbuf *object = pack(buf_slice(&in), &head);
    struct slice content;
    assert_int_equal(backup_header_read(rcbuf_slice(object), &got, &content), 0);
    size_t start = object->len - content.len;
    for (size_t bit = 8 * start; bit < 8 * object->len; bit++) {
        object->data[bit / 8] ^= (uint8_t)(1u << bit % 8);
        int err = unpack(rcbuf_slice(object), &got, &out);
        /* A flip in a flag that does not affect the data may pass. */
        assert_true(err != 0 || slice_equal(buf_slice(&in), buf_slice(&out)));
        object->data[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
    for (size_t len = 0; len < object->len; len++) {
        assert_int_not_equal(unpack(slice_make(object->data, len), &got, &out), 0);
    }
    rcbuf_unref(object);
    buf_deinit(&in);
    buf_deinit(&out);
}

/* Decompresses a hand-made zstd frame whose header claims `raw_bytes`. */
static int read_forged(const struct buf *frame, uint64_t raw_bytes, struct buf *out)
{
    struct backup_header head = {.raw_bytes = raw_bytes};
    buf_clear(out);
    return backup_unpack(&head, buf_slice(frame), collect, out);
}

static void decompression_bombs_are_rejected(void **state)
{
    (void)state;
    enum { BIG = 64 << 20 };
    uint8_t *zeros = mem_zalloc(BIG);
    struct buf frame = BUF_INIT;
    struct buf out = BUF_INIT;
    ZSTD_CCtx *z = ZSTD_createCCtx();
    buf_reserve(&frame, ZSTD_compressBound(BIG));
    /* Decompression stops early if the content exceeds the size in the header. */
    frame.len = ZSTD_compress2(z, frame.data, frame.cap, zeros, BIG);
    assert_true(frame.len < 16384);
    assert_int_equal(read_forged(&frame, 1000, &out), ERR_CORRUPT);
    assert_true(out.len <= BACKUP_CHUNK_BYTES);
    /* The frame needs a larger window than any that Cairn writes. */
    assert_false(ZSTD_isError(ZSTD_CCtx_setParameter(z, ZSTD_c_windowLog, 26)));
    frame.len = ZSTD_compress2(z, frame.data, frame.cap, zeros, BIG);
    assert_int_equal(read_forged(&frame, BIG, &out), ERR_CORRUPT);
    assert_int_equal(out.len, 0);
    ZSTD_freeCCtx(z);
    mem_free(zeros);
    buf_deinit(&frame);
    buf_deinit(&out);
}

/* An unknown field from a later release is skipped. A higher minimum reader version is rejected. */
static void newer_formats_are_read_or_rejected(void **state)
{
    (void)state;
    static const uint8_t known[] = {0x50, 0x2a, 0x4d, 0x18, 9, 0,    0,    0, 0x08,
                                    2,    0x10, 1,    0x18, 2, 0xf8, 0x01, 77};
    static const uint8_t too_new[] = {0x50, 0x2a, 0x4d, 0x18, 6, 0,    0,
                                      0,    0x08, 2,    0x10, 2, 0x18, 2};
    struct backup_header head;
    struct slice content;
    assert_int_equal(backup_header_read(slice_make(known, sizeof(known)), &head, &content), 0);
    assert_int_equal(backup_header_read(slice_make(too_new, sizeof(too_new)), &head, &content),
                     ERR_VERSION);
}

/* Little input stays buffered, even when records are added one by one. Compressing it all at the
 * end would occupy a CPU core in one long burst. */
static void compression_is_incremental(void **state)
{
    (void)state;
    enum { RECORD_BYTES = 1000, RECORDS = 400, BUFFERED_MAX = 33 };
    struct buf in = BUF_INIT;
    struct backup_packer *p = backup_packer_create(3);
    fill(&in, (size_t)RECORD_BYTES * RECORDS, 1);
    for (size_t i = 0, buffered = 0; i < RECORDS; i++) {
        size_t before = backup_packer_bytes(p);
        assert_int_equal(backup_packer_add(p, slice_make(in.data + i * RECORD_BYTES, RECORD_BYTES)),
                         0);
        buffered = backup_packer_bytes(p) > before ? 0 : buffered + 1;
        assert_true(buffered <= BUFFERED_MAX);
    }
    backup_packer_destroy(p);
    buf_deinit(&in);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(objects_round_trip),
        cmocka_unit_test(corrupt_objects_are_rejected),
        cmocka_unit_test(decompression_bombs_are_rejected),
        cmocka_unit_test(newer_formats_are_read_or_rejected),
        cmocka_unit_test(compression_is_incremental),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
