/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the classification of an arbitrary stored value as a Kubernetes object.
 */
#include "base/assert.h"
#include "utl/kube.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice value = slice_make(data, size);
    enum kube_state state = kube_state_of(value);
    ensure(state <= KUBE_ENCRYPTED);
    ensure(state == KUBE_OTHER || value.data[0] == 'k' || value.data[0] == '{');
    return 0;
}
