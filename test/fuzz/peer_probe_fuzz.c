/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the parser of a peer's probe response, a small JSON object with a timestamp.
 */
#include "peer/internal.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    int64_t wall_ns = 0;
    int err = peer_probe_parse(slice_make(data, size), &wall_ns);
    ensure(err == 0 || wall_ns == 0);
    return 0;
}
