/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the HPACK decoder. The input is a series of header blocks that share one dynamic table,
 * each after a byte with its length.
 */
#include "http/hpack.h"

static void on_field(void *arg, const struct hpack_field *f)
{
    size_t *sum = arg;
    for (size_t i = 0; i < f->name.len; i++) {
        *sum += f->name.data[i];
    }
    for (size_t i = 0; i < f->value.len; i++) {
        *sum += f->value.data[i];
    }
    if (f->tag_slot != NULL) {
        *f->tag_slot = 1;
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct hpack_decoder d;
    struct slice rest = slice_make(data, size);
    size_t sum = 0;
    hpack_decoder_init(&d);
    while (rest.len > 0) {
        size_t n = rest.data[0];
        rest = slice_skip(rest, 1);
        n = n < rest.len ? n : rest.len;
        if (hpack_decode(&d, slice_make(rest.data, n), on_field, &sum) != 0) {
            break;
        }
        ensure(d.size <= d.size_max);
        rest = slice_skip(rest, n);
    }
    hpack_decoder_deinit(&d);
    return 0;
}
