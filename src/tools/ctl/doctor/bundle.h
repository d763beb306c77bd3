/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds a small .tar.gz archive in memory. Start with a zeroed struct bundle and set time_s.
 *
 * Thread: any.
 */
#ifndef CTL_DOCTOR_BUNDLE_H
#define CTL_DOCTOR_BUNDLE_H

#include "base/buf.h"

struct bundle {
    struct buf tar;
    int64_t time_s; /* modification time of the files, Unix seconds */
};

/* Adds a copy of `content` as a file. `name` must be at most 99 bytes long (asserted). */
void bundle_add(struct bundle *b, const char *name, struct slice content);
/* Appends the compressed archive to `out` and frees the bundle. Returns false if the compressor
 * runs out of memory. */
MUST_USE bool bundle_finish(struct bundle *b, struct buf *out);

#endif
