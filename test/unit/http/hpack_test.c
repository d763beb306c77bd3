/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of HPACK (http/hpack): the examples of RFC 7541, and interoperation with nghttp2 in both
 * directions.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>
#include <nghttp2/nghttp2.h>

#include "base/err.h"
#include "base/prng.h"
#include "http/hpack.h"

static void append_field(void *arg, const struct hpack_field *f)
{
    struct buf *out = arg;
    buf_append_slice(out, f->name);
    buf_append_byte(out, '=');
    buf_append_slice(out, f->value);
    buf_append_byte(out, '\n');
}

static void unhex(const char *hex, struct buf *out)
{
    for (; hex[0] != '\0'; hex += 2) {
        unsigned byte;
        assert_int_equal(sscanf(hex, "%2x", &byte), 1);
        buf_append_byte(out, (uint8_t)byte);
    }
}

/* RFC 7541 C.4 and C.6: Huffman coding, a growing dynamic table, and eviction from a 256-byte
 * table. */
static const struct {
    const char *hex;
    const char *fields;
    uint32_t table_size;
} requests[] =
    {
        {"828684418cf1e3c2e5f23a6ba0ab90f4ff",
         ":method=GET\n:scheme=http\n:path=/\n:authority=www.example.com\n", 57},
        {"828684be5886a8eb10649cbf",
         ":method=GET\n:scheme=http\n:path=/\n:authority=www.example.com\ncache-control=no-cache\n",
         110},
        {"828785bf408825a849e95ba97d7f8925a849e95bb8e8b4bf",
         ":method=GET\n:scheme=https\n:path=/"
         "index.html\n:authority=www.example.com\ncustom-key=custom-value\n",
         164},
},
  responses[] = {
      {"488264025885aec3771a4b6196d07abe941054d444a8200595040b8166e082a62d1bff6e919d29ad171863c78f0"
       "b97c8e9ae82ae43d3",
       ":status=302\ncache-control=private\ndate=Mon, 21 Oct 2013 20:13:21 "
       "GMT\nlocation=https://www.example.com\n",
       222},
      {"4883640effc1c0bf",
       ":status=307\ncache-control=private\ndate=Mon, 21 Oct 2013 20:13:21 "
       "GMT\nlocation=https://www.example.com\n",
       222},
};

static void decodes_rfc_examples(void **state)
{
    (void)state;
    struct hpack_decoder d;
    hpack_decoder_init(&d);
    for (size_t i = 0; i < ARRAY_LEN(requests) + ARRAY_LEN(responses); i++) {
        size_t k = i - ARRAY_LEN(requests);
        const char *hex = i < ARRAY_LEN(requests) ? requests[i].hex : responses[k].hex;
        const char *fields = i < ARRAY_LEN(requests) ? requests[i].fields : responses[k].fields;
        uint32_t size = i < ARRAY_LEN(requests) ? requests[i].table_size : responses[k].table_size;
        struct buf block = BUF_INIT, text = BUF_INIT;
        if (i == ARRAY_LEN(requests)) { /* the responses use a 256-byte table */
            hpack_decoder_deinit(&d);
            hpack_decoder_init(&d);
            unhex("3fe101", &block);
        }
        unhex(hex, &block);
        assert_int_equal(hpack_decode(&d, buf_slice(&block), append_field, &text), 0);
        assert_string_equal(buf_cstr(&text), fields);
        assert_int_equal(d.size, size);
        buf_deinit(&block);
        buf_deinit(&text);
    }
    hpack_decoder_deinit(&d);
}

static struct slice random_text(struct prng *r, char *out, size_t max)
{
    size_t n = prng_below(r, prng_below(r, 4) == 0 ? max : 12);
    for (size_t i = 0; i < n; i++) {
        out[i] = (char)(prng_below(r, 3) == 0 ? prng_next(r) : 'a' + prng_below(r, 26));
    }
    return slice_make(out, n);
}

enum { FIELDS = 6, TEXT = 300 };

/* Generates FIELDS random fields. Most of them repeat earlier ones. */
static void random_fields(struct prng *r, struct h2_header *h, char (*texts)[TEXT])
{
    static const char *const names[] = {"x", "y-y", "cookie", ":path", "user-agent", "grpc-status"};
    static const char *const values[] = {"", "0", "/a/b", "a longer value that is there often"};
    for (size_t i = 0; i < FIELDS; i++) {
        bool is_repeated = prng_below(r, 3) > 0;
        h[i].name = slice_cstr(names[prng_below(r, ARRAY_LEN(names))]);
        h[i].value = is_repeated ? slice_cstr(values[prng_below(r, ARRAY_LEN(values))])
                                 : random_text(r, texts[i], TEXT);
        h[i].is_static = is_repeated;
    }
}

static void fields_text(const struct h2_header *h, struct buf *out)
{
    for (size_t i = 0; i < FIELDS; i++) {
        append_field(out, &(struct hpack_field){.name = h[i].name, .value = h[i].value});
    }
}

static void decodes_nghttp2_output(void **state)
{
    (void)state;
    struct prng r;
    struct hpack_decoder d;
    nghttp2_hd_deflater *ng;
    prng_init(&r, 1);
    hpack_decoder_init(&d);
    assert_int_equal(nghttp2_hd_deflate_new(&ng, HPACK_TABLE_BYTES), 0);
    for (int i = 0; i < 20000; i++) {
        struct h2_header h[FIELDS];
        char texts[FIELDS][TEXT];
        nghttp2_nv nv[FIELDS];
        uint8_t block[2 * FIELDS * TEXT];
        struct buf expected = BUF_INIT, text = BUF_INIT;
        random_fields(&r, h, texts);
        for (size_t k = 0; k < FIELDS; k++) {
            nv[k] = (nghttp2_nv){(uint8_t *)(uintptr_t)h[k].name.data,
                                 (uint8_t *)(uintptr_t)h[k].value.data, h[k].name.len,
                                 h[k].value.len, 0};
        }
        if (prng_below(&r, 500) == 0) {
            assert_int_equal(
                nghttp2_hd_deflate_change_table_size(ng, prng_below(&r, HPACK_TABLE_BYTES + 1)), 0);
        }
        ssize_t n = nghttp2_hd_deflate_hd(ng, block, sizeof(block), nv, FIELDS);
        assert_true(n > 0);
        fields_text(h, &expected);
        assert_int_equal(hpack_decode(&d, slice_make(block, (size_t)n), append_field, &text), 0);
        assert_true(slice_equal(buf_slice(&text), buf_slice(&expected)));
        buf_deinit(&expected);
        buf_deinit(&text);
    }
    nghttp2_hd_deflate_del(ng);
    hpack_decoder_deinit(&d);
}

static void ng_decode(nghttp2_hd_inflater *ng, struct slice in, struct buf *out)
{
    for (int flags = 0; (flags & NGHTTP2_HD_INFLATE_FINAL) == 0;) {
        nghttp2_nv nv;
        ssize_t n = nghttp2_hd_inflate_hd2(ng, &nv, &flags, in.data, in.len, 1);
        assert_true(n >= 0);
        in = slice_skip(in, (size_t)n);
        if ((flags & NGHTTP2_HD_INFLATE_EMIT) != 0) {
            append_field(out, &(struct hpack_field){.name = slice_make(nv.name, nv.namelen),
                                                    .value = slice_make(nv.value, nv.valuelen)});
        }
    }
    assert_int_equal(nghttp2_hd_inflate_end_headers(ng), 0);
}

static void nghttp2_decodes_our_output(void **state)
{
    (void)state;
    struct prng r;
    struct hpack_encoder e;
    nghttp2_hd_inflater *ng;
    prng_init(&r, 2);
    hpack_encoder_init(&e);
    assert_int_equal(nghttp2_hd_inflate_new(&ng), 0);
    for (int i = 0; i < 20000; i++) {
        struct h2_header h[FIELDS];
        char texts[FIELDS][TEXT];
        struct buf block = BUF_INIT, expected = BUF_INIT, text = BUF_INIT;
        random_fields(&r, h, texts);
        if (prng_below(&r, 500) == 0) {
            uint32_t size = (uint32_t)prng_below(&r, 2 * HPACK_TABLE_BYTES);
            assert_int_equal(nghttp2_hd_inflate_change_table_size(ng, size), 0);
            hpack_encoder_set_table_size(&e, size);
        }
        hpack_encode(&e, &block, h, FIELDS);
        fields_text(h, &expected);
        ng_decode(ng, buf_slice(&block), &text);
        assert_true(slice_equal(buf_slice(&text), buf_slice(&expected)));
        buf_deinit(&block);
        buf_deinit(&expected);
        buf_deinit(&text);
    }
    nghttp2_hd_inflate_del(ng);
    hpack_encoder_deinit(&e);
}

/* The table has no buffer yet. Clang's UBSan reports any arithmetic on that null pointer. */
static void indexes_an_empty_field(void **state)
{
    (void)state;
    struct hpack_decoder d;
    struct buf block = BUF_INIT, text = BUF_INIT;
    hpack_decoder_init(&d);
    unhex("400000be", &block);
    assert_int_equal(hpack_decode(&d, buf_slice(&block), append_field, &text), 0);
    assert_string_equal(buf_cstr(&text), "=\n=\n");
    hpack_decoder_deinit(&d);
    buf_deinit(&block);
    buf_deinit(&text);
}

static void rejects_malformed_blocks(void **state)
{
    (void)state;
    static const char *const bad[] = {
        "80",             /* index 0 */
        "c0",             /* no such entry */
        "4001",           /* missing name */
        "400161",         /* missing value */
        "7f",             /* truncated integer */
        "7fffffffffff7f", /* overlong integer */
        "3fe21f",         /* table size above the limit */
        "8220",           /* table size update after a field */
        "408100",         /* Huffman: truncated code */
        "4084ffffffff",   /* Huffman: EOS inside the string */
    };
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        struct hpack_decoder d;
        struct buf block = BUF_INIT, text = BUF_INIT;
        hpack_decoder_init(&d);
        unhex(bad[i], &block);
        assert_int_equal(hpack_decode(&d, buf_slice(&block), append_field, &text), ERR_MALFORMED);
        hpack_decoder_deinit(&d);
        buf_deinit(&block);
        buf_deinit(&text);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(decodes_rfc_examples),       cmocka_unit_test(decodes_nghttp2_output),
        cmocka_unit_test(nghttp2_decodes_our_output), cmocka_unit_test(indexes_an_empty_field),
        cmocka_unit_test(rejects_malformed_blocks),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
