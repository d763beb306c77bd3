/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the responses of an etcd member that `doctor` reads: /debug/vars and /v2/keys/. The list of
 * rejected flags must never contain a value.
 */
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "ctl/doctor/doctor_etcd.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buf flags = BUF_INIT;
    int err = doctor_etcd_rejected_flags(slice_make(data, size), &flags);
    ensure(err == 0 || flags.len == 0);
    ensure(strchr(buf_cstr(&flags), '=') == NULL);
    buf_deinit(&flags);
    (void)doctor_etcd_lists_v2_keys(slice_make(data, size));
    return 0;
}
