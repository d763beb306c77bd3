/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the extraction of a key from a truncated request (usage/key). The first byte selects the
 * request type.
 */
#include <stdint.h>
#include <stdlib.h>

#include "base/buf.h"
#include "usage/key.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 1) {
        return 0;
    }
    bool is_whole;
    struct slice head = slice_make(data + 1, size - 1);
    struct slice key = usage_key(data[0] % 2 == 0 ? USAGE_FORM_KEY : USAGE_FORM_TXN, head);
    ensure(key.len == 0 || (key.data >= head.data && key.data + key.len <= data + size));
    if (key.len > 0) {
        struct slice group = usage_group(key, &is_whole);
        ensure(group.len <= USAGE_GROUP_MAX && slice_has_prefix(key, group));
        /* A complete group name must map to itself. */
        struct slice again = usage_group(group, &is_whole);
        ensure(!is_whole || slice_equal(again, group));
    }
    return 0;
}
