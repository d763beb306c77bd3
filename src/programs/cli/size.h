/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses byte sizes with units. Thread: any.
 */
#ifndef CLI_SIZE_H
#define CLI_SIZE_H

#include <stdint.h>

#include "base/err.h"
#include "base/slice.h"

/* Parses a size such as "17179869184", "16GiB", "16 GB" or "1.5G" into bytes. kB, MB, GB and TB are
 * powers of 1000. KiB, MiB, GiB, TiB and single letters are powers of 1024. Units are
 * case-insensitive.
 *
 * Returns ERR_INVALID for other text, less than 1 byte, or 9.2e18 bytes or more. */
MUST_USE int size_parse(struct slice text, int64_t *out);

#endif
