/* SPDX-License-Identifier: Apache-2.0
 *
 * Decodes and normalizes URL paths as Go's net/http does.
 *
 * Thread: any.
 */
#ifndef HTTPAPI_PATH_H
#define HTTPAPI_PATH_H

#include "base/buf.h"

/* Replaces the contents of `out` with the percent-decoded path. Invalid escapes are kept as they
 * are. */
void path_decode(struct slice path, struct buf *out);
/* Replaces the contents of `out` with ServeMux's canonical form of the path: rooted, and without
 * "//", "." or "..". A trailing slash is kept. */
void path_clean(struct slice path, struct buf *out);

#endif
