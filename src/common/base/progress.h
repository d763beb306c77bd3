/* SPDX-License-Identifier: Apache-2.0
 *
 * The text that every long transfer shows. Thread: any.
 */
#ifndef BASE_PROGRESS_H
#define BASE_PROGRESS_H

#include "base/buf.h"

typedef void progress_fn(void *arg, uint64_t done_bytes, uint64_t total_bytes);

/* Appends "300 MB of 900 MB, 150 MB/s, 4 s left". If `total_bytes` is 0, it is unknown, and the text
 * is "300 MB, 150 MB/s". */
void progress_describe(struct buf *out, uint64_t done_bytes, uint64_t total_bytes,
                       uint64_t elapsed_ms);

#endif
