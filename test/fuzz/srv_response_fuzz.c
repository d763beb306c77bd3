/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the parser of DNS SRV responses. It must return an error, or records whose targets end in
 * a dot.
 */
#include "os/internal.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct os_srv_list list;
    if (os_srv_parse(slice_make(data, size), &list) == 0) {
        ensure(list.count > 0 && list.count <= OS_SRV_MAX);
        os_srv_order(&list, size);
        for (size_t i = 0; i < list.count; i++) {
            const struct os_srv *s = &list.items[i];
            ensure(s->target[strlen(s->target) - 1] == '.');
            ensure(i == 0 || s[-1].priority <= s->priority);
        }
    }
    return 0;
}
