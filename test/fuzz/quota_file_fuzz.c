/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the parser of the quota file. A parsed quota must round-trip.
 */
#include "driver/quota_file.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct quota_file q, again;
    struct buf text = BUF_INIT;
    if (quota_file_parse(slice_make(data, size), &q) == 0) {
        quota_file_format(&q, &text);
        int err = quota_file_parse(buf_slice(&text), &again);
        ensure(err == 0 && again.quota_bytes == q.quota_bytes);
        ensure(again.flag_bytes == q.flag_bytes);
    }
    buf_deinit(&text);
    return 0;
}
