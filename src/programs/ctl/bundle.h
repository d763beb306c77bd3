/* SPDX-License-Identifier: Apache-2.0
 *
 * ctl/bundle: a few texts as one .tar.gz, in memory.
 *
 * Ownership   The bundle owns its bytes.   Thread any.
 * Limits      Names of at most 99 bytes (asserted: they are ours).
 */
#ifndef CTL_BUNDLE_H
#define CTL_BUNDLE_H

#include "base/buf.h"

struct bundle {
    struct buf tar;
    int64_t time_s; /* that the files carry */
};

void bundle_add(struct bundle *b, const char *name, struct slice content);
/* Appends the file to out and frees the bundle; false: no memory for the packer. */
MUST_USE bool bundle_finish(struct bundle *b, struct buf *out);

#endif
