/* SPDX-License-Identifier: Apache-2.0
 *
 * driver/quota_file: a quota that was changed while the member ran, for its next start.
 *
 *     <data dir>/member/cairn/quota     {"quota":17179869184,"flag":8589934592}
 *
 * Design      It stands beside the flag's value of that time: as long as the flag says the same, the
 *             change holds; whoever gives another flag means that. No etcd looks into the folder.
 * Thread      any, one at a time a directory.
 */
#ifndef DRIVER_QUOTA_FILE_H
#define DRIVER_QUOTA_FILE_H

#include "env/env.h"

struct quota_file {
    int64_t quota_bytes;
    int64_t flag_bytes; /* as it was given: 0 = default */
};

enum { QUOTA_FILE_BYTES_MAX = 4096 };

void quota_file_format(const struct quota_file *q, struct buf *out);
/* ERR_MALFORMED. */
MUST_USE int quota_file_parse(struct slice text, struct quota_file *out);
/* Durable when it returns 0. */
MUST_USE int quota_file_write(struct env_disk *disk, const char *data_dir,
                              const struct quota_file *q);
/* The quota to start with; a file beside another flag goes. */
int64_t quota_file_load(struct env_disk *disk, const char *data_dir, int64_t flag_bytes);

#endif
