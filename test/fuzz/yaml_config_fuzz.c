/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the parser of the server's configuration file. Any YAML or JSON input must yield values or
 * an error message, never a crash.
 */
#include "config/flags.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct flags f;
    struct buf error = BUF_INIT;
    flags_init(&f);
    (void)!flags_apply_file(&f, slice_make(data, size), &error);
    buf_deinit(&error);
    flags_deinit(&f);
    return 0;
}
