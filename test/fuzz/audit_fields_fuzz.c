/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the audit log fields of a request. They must form valid JSON whose length is linear in the
 * request size. The first byte selects the method.
 */
#include <stdint.h>
#include <stdlib.h>

#include "base/json.h"
#include "audit/fields.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const methods[][2] = {
        {"etcdserverpb.KV", "Put"},
        {"etcdserverpb.KV", "DeleteRange"},
        {"etcdserverpb.KV", "Range"},
        {"etcdserverpb.KV", "Txn"},
        {"etcdserverpb.Auth", "RoleGrantPermission"},
        {"etcdserverpb.Maintenance", "Alarm"},
        {"v3electionpb.Election", "Proclaim"},
    };
    enum { FIXED_BYTES = 256, BYTES_PER_INPUT_BYTE = 8 };
    if (size < 1) {
        return 0;
    }
    const char *const *m = methods[data[0] % ARRAY_LEN(methods)];
    struct buf out = BUF_INIT;
    struct json_reader r;
    buf_append_cstr(&out, "{\"a\":1");
    (void)audit_put_fields(&out, m[0], m[1], slice_make(data + 1, size - 1));
    buf_append_byte(&out, '}');
    ensure(out.len < FIXED_BYTES + BYTES_PER_INPUT_BYTE * size);
    json_init(&r, buf_slice(&out));
    ensure(json_skip(&r) && json_end(&r) == 0);
    buf_deinit(&out);
    return 0;
}
