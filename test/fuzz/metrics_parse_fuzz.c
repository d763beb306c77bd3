/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the parser of /metrics responses. Every sample must lie within the input, and parsing must
 * terminate.
 */
#include "base/assert.h"
#include "metrics/parse.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice text = slice_make(data, size);
    struct metrics_sample s;
    while (metrics_parse_next(&text, &s)) {
        ensure(s.name.data >= data && s.name.data + s.name.len <= data + size);
        ensure(s.labels.len == 0 || s.labels.data + s.labels.len <= data + size);
    }
    ensure(text.len == 0);
    (void)metrics_parse_max(slice_make(data, size), "a");
    (void)metrics_parse_quantile(slice_make(data, size), "a", 0.99, 1, 1);
    return 0;
}
