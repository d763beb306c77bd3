/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the parser of the quota file.
 */
#include "driver/quota_file.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct quota_file q;
    int err = quota_file_parse(slice_make(data, size), &q);
    ensure(err == 0 || err == ERR_MALFORMED);
    return 0;
}
