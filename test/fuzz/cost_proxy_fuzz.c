/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the cost of gRPC calls through the gRPC proxy (cost.h).
 */
#include "cost.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size > 0) {
        cost_run_grpc(COST_PROXY, slice_make(data, size));
    }
    return 0;
}
