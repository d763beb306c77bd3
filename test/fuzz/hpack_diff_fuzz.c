/* SPDX-License-Identifier: Apache-2.0
 *
 * Differential fuzzing of HPACK against nghttp2.
 *
 * The input is a series of header blocks, each after a byte with its length. Both decoders must
 * agree on validity, on the fields and on the table size. The fields are then encoded by our
 * encoder, and nghttp2 must decode the same fields from that. A length of 255 changes the encoder's
 * table size limit.
 */
#include <nghttp2/nghttp2.h>

#include "hpack_diff.h"
#include "http/hpack.h"

enum { SET_BOUND = 255, BOUND_UNIT = 32 };

struct run {
    struct hpack_decoder decoder;
    struct hpack_encoder encoder;
    nghttp2_hd_inflater *reference;
    nghttp2_hd_inflater *peer; /* decodes the output of our encoder */
    struct buf fields;         /* of the current block, from our decoder */
    struct buf encoded;
};

static void append_field(struct buf *out, struct slice name, struct slice value)
{
    buf_printf(out, "%zu,%zu:", name.len, value.len);
    buf_append_slice(out, name);
    buf_append_slice(out, value);
}

static void on_field(void *arg, const struct hpack_field *f)
{
    struct run *r = arg;
    /* Only the RFC's static table lives long enough to be passed as constant. */
    const struct h2_header header = {f->name, f->value, f->tag == HPACK_TAG_STATIC};
    append_field(&r->fields, f->name, f->value);
    hpack_encode(&r->encoder, &r->encoded, &header, 1);
}

static bool inflate(nghttp2_hd_inflater *inflater, struct slice block, struct buf *out)
{
    for (int flags = 0; (flags & NGHTTP2_HD_INFLATE_FINAL) == 0;) {
        nghttp2_nv nv;
        flags = 0;
        ssize_t used = nghttp2_hd_inflate_hd2(inflater, &nv, &flags, block.data, block.len, 1);
        if (used < 0) {
            return false;
        }
        block = slice_skip(block, (size_t)used);
        if ((flags & NGHTTP2_HD_INFLATE_EMIT) != 0) {
            append_field(out, slice_make(nv.name, nv.namelen), slice_make(nv.value, nv.valuelen));
        }
    }
    return nghttp2_hd_inflate_end_headers(inflater) == 0;
}

/* Returns false if the connection would end here. */
static bool compare_block(struct run *r, struct slice block)
{
    struct buf theirs = BUF_INIT, again = BUF_INIT;
    buf_clear(&r->fields);
    buf_clear(&r->encoded);
    bool is_valid = hpack_decode(&r->decoder, block, on_field, r) == 0;
    ensure(inflate(r->reference, block, &theirs) == is_valid ||
           (!is_valid && has_padded_integer(block)));
    if (is_valid) {
        ensure(slice_equal(buf_slice(&theirs), buf_slice(&r->fields)));
        ensure(nghttp2_hd_inflate_get_dynamic_table_size(r->reference) == r->decoder.size);
    }
    if (is_valid && r->encoded.len > 0) {
        ensure(inflate(r->peer, buf_slice(&r->encoded), &again));
        ensure(slice_equal(buf_slice(&again), buf_slice(&r->fields)));
    }
    buf_deinit(&theirs);
    buf_deinit(&again);
    return is_valid;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct run r = {0};
    struct slice rest = slice_make(data, size);
    hpack_decoder_init(&r.decoder);
    hpack_encoder_init(&r.encoder);
    ensure(nghttp2_hd_inflate_new(&r.reference) == 0 && nghttp2_hd_inflate_new(&r.peer) == 0);
    for (bool is_open = true; is_open && rest.len > 1;) {
        size_t n = rest.data[0];
        rest = slice_skip(rest, 1);
        if (n == SET_BOUND) {
            uint32_t bound = (uint32_t)rest.data[0] * BOUND_UNIT;
            hpack_encoder_set_table_size(&r.encoder, bound);
            ensure(nghttp2_hd_inflate_change_table_size(r.peer, bound) == 0);
            n = 1;
        } else {
            n = n < rest.len ? n : rest.len;
            is_open = compare_block(&r, slice_make(rest.data, n));
        }
        rest = slice_skip(rest, n);
    }
    nghttp2_hd_inflate_del(r.reference);
    nghttp2_hd_inflate_del(r.peer);
    hpack_encoder_deinit(&r.encoder);
    hpack_decoder_deinit(&r.decoder);
    buf_deinit(&r.fields);
    buf_deinit(&r.encoded);
    return 0;
}
