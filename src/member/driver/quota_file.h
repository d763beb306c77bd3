/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads a quota that Cairn 0.4.0 or earlier has stored. Later releases never write one.
 *
 *     <data dir>/member/cairn/quota     {"quota":17179869184,"flag":8589934592}
 *
 * The file also records the value that the quota flag had at the time. The stored quota applies
 * only while the flag keeps that value, so a changed flag wins. etcd ignores the directory.
 *
 * Thread: any, but only one per data directory. quota_file_load blocks.
 */
#ifndef DRIVER_QUOTA_FILE_H
#define DRIVER_QUOTA_FILE_H

#include "env/env.h"

struct quota_file {
    int64_t quota_bytes;
    int64_t flag_bytes; /* as given; 0 = default */
};

enum { QUOTA_FILE_BYTES_MAX = 4096 };

/* Parses the file's contents. Returns ERR_MALFORMED for invalid JSON or a missing field. */
MUST_USE int quota_file_parse(struct slice text, struct quota_file *out);
/* Returns the quota to start with: the stored one if it was saved with the same `flag_bytes`,
 * otherwise `flag_bytes`. Removes a file with a different flag value, and logs an unreadable
 * one. */
int64_t quota_file_load(struct env_disk *disk, const char *data_dir, int64_t flag_bytes);

#endif
