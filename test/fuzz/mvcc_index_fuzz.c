/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the loading of an index file block whose checksum has been verified. The block is either
 * rejected or yields an index whose invariants survive updates and a compaction.
 */
#include "mvcc/index_file.h"
#include "mvcc/keyindex.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void change_all(struct keyindex *x)
{
    struct keyindex_pos pos;
    int64_t main = INT64_MAX - 10;
    (void)keyindex_seek(x, SLICE_NULL, &pos);
    for (uint32_t i = 0; pos.is_found; i++) {
        if (keyview_last(&pos.view)->main >= main) {
            (void)keyindex_next(x, &pos);
            continue;
        }
        if (i % 3 == 0 && keyview_is_live(&pos.view)) {
            keyindex_tombstone(x, &pos, main, i % 1000, 10);
        } else {
            keyindex_put(x, &pos, SLICE_NULL, main, i % 1000, 10, i % 2);
        }
        (void)keyindex_next(x, &pos);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct keyindex x;
    keyindex_init(&x);
    int err = mvcc_index_block_load(slice_make(data, size), &x);
    keyindex_check(&x);
    if (err == 0) {
        change_all(&x);
        keyindex_check(&x);
        keyindex_compact(&x, INT64_MAX - 5);
        keyindex_check(&x);
    }
    keyindex_deinit(&x);
    return 0;
}
