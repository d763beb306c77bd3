/* SPDX-License-Identifier: Apache-2.0
 *
 * cli/size: bytes as people write them.  Pure.
 */
#ifndef CLI_SIZE_H
#define CLI_SIZE_H

#include <stdint.h>

#include "base/err.h"
#include "base/slice.h"

/* "17179869184", "16GiB", "16 GB", "500MB", "1.5GiB": kB, MB, GB, TB are powers of 1000, KiB, MiB, GiB,
 * TiB, and one letter alone, of 1024.  ERR_INVALID: anything else, 0, or above INT64_MAX. */
MUST_USE int size_parse(struct slice text, int64_t *out);

#endif
