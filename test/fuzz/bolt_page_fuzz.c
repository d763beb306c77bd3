/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes bolt page validation. A page that passes must be readable without out-of-bounds access,
 * which AddressSanitizer checks.
 */
#include <stdlib.h>

#include "bolt/page.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static size_t read_all(const uint8_t *p)
{
    size_t sum = 0;
    for (uint32_t i = 0; i < page_count(p); i++) {
        struct slice key = page_key(p, i);
        for (size_t k = 0; k < key.len; k++) {
            sum += key.data[k];
        }
        if (page_is_leaf(p)) {
            struct slice v = page_leaf_value(p, i);
            for (size_t k = 0; k < v.len; k++) {
                sum += v.data[k];
            }
        }
    }
    return sum;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    enum { ID = 3, HWM = 64 };
    if (size < PAGE_HEADER_BYTES) {
        return 0;
    }
    /* Allocate the exact size, so that any over-read is detected. */
    uint8_t *page = malloc(size);
    memcpy(page, data, size);
    store_le64(page, ID);
    struct buf error = BUF_INIT;
    volatile size_t sum = 0;
    if (page_validate(page, size, ID, HWM, &error) == 0) {
        bool exact;
        sum = read_all(page);
        if (page_is_leaf(page)) {
            sum += page_leaf_search(page, SLICE_LIT("key"), &exact);
        } else {
            sum += page_branch_search(page, SLICE_LIT("key"));
        }
    }
    (void)sum;
    free(page);
    buf_deinit(&error);
    return 0;
}
