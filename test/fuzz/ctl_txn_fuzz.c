/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the input lines of the `txn` command. Each line is parsed as a comparison and as a
 * request, and every failure must have a message.
 */
#include <stddef.h>
#include <stdint.h>

#include "ctl/txn.h"
#include "lines.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice in = slice_make(data, size);
    struct slice line;
    struct arena a;
    arena_init(&a, 0);
    while (next_line(&in, &line)) {
        struct cli_failure fail;
        struct wire_compare compare;
        struct wire_op op;
        cli_failure_init(&fail);
        int rc = ctl_txn_compare(line, &a, &compare, &fail);
        ensure((rc == 0) == (fail.text.len == 0));
        buf_clear(&fail.text);
        rc = ctl_txn_op(line, &a, &op, &fail);
        ensure(rc == 0 || fail.text.len > 0);
        cli_failure_deinit(&fail);
    }
    arena_deinit(&a);
    return 0;
}
