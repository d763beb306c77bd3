/* SPDX-License-Identifier: Apache-2.0
 *
 * Directories whose contents no other user can choose, even inside a shared directory.
 *
 * Thread: any. After an error of the system, os_append_errno gives the reason.
 */
#ifndef OS_PRIVATE_DIR_H
#define OS_PRIVATE_DIR_H

#include "base/buf.h"

struct os_private_dir {
    /* Keeps naming this directory: if another user could replace an ancestor, it is in /proc/PID/fd.
     * NULL unless the directory is open. */
    char *path;
    int fd;
};

/* Creates a directory with mode 0700, and replaces the final XXXXXX of `pattern` by its name. */
MUST_USE int os_private_dir_create(char *pattern);
/* Opens an existing directory. Returns ERR_MISMATCH if it is a link or a file, belongs to another
 * user, or is writable by one. */
MUST_USE int os_private_dir_open(const char *path, struct os_private_dir *out);
/* Closes `dir`, which may be zeroed. */
void os_private_dir_close(struct os_private_dir *dir);

#endif
