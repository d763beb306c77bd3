/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads a user's settings file together with its owner and permissions.
 *
 * Thread: any. See test/e2e/commands/ctl_config_test.py.
 */
#ifndef OS_USER_FILE_H
#define OS_USER_FILE_H

#include "base/buf.h"
#include "base/err.h"

struct os_user_file {
    uint32_t mode;         /* permission bits */
    bool is_owner_trusted; /* the owner is the effective user or root */
};

/* Returns whether this process can see a directory entry at `path`. A dangling symbolic link
 * counts. An entry in a directory that the process cannot search does not. */
bool os_user_file_is_present(const char *path);

/* Appends the contents of the file at `path` to `out_text`, and describes the same open file in
 * `out`. Follows symbolic links. Returns ERR_INVALID if it is not a regular file, ERR_TOO_LARGE
 * above `max_bytes`, or the error of a system call, and appends the reason to `error`. After an
 * error, `out_text` may hold a part of the file. */
MUST_USE int os_user_file_read(const char *path, size_t max_bytes, struct buf *out_text,
                               struct os_user_file *out, struct buf *error);

#endif
