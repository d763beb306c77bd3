/* SPDX-License-Identifier: Apache-2.0
 *
 * The blocking operations of the file:// store: put, get, list and remove.
 *
 * An object is a file. A put writes a temporary file, syncs it, renames it and syncs the directory.
 * The check for an existing name precedes the rename, so simultaneous puts of one name from two
 * machines may both succeed.
 * Subdirectories are created on demand and removed when empty. The root is never created: its
 * absence means that the file system is not mounted, and backups would go to the local disk.
 *
 * Files and directories get the root's group and group permissions, and none for others. The root
 * may be a symbolic link, but an operation on a name that passes through a link below it fails.
 * Directories are checked just before use, so another writer to the repository can race that check.
 * The check of the file itself cannot be raced.
 *
 * Thread: the backup thread (ENV_THREAD_BACKUP). The main thread only sets is_abandoned.
 */
#ifndef OBJSTORE_FILE_TASK_H
#define OBJSTORE_FILE_TASK_H

#include <stdatomic.h>

#include "objstore/objstore.h"

struct file_task {
    struct env *env;
    const char *url;
    const char *root; /* absolute, without a trailing slash */
    char name[LIMIT_OBJECT_NAME_BYTES + 2];
    char after[LIMIT_OBJECT_NAME_BYTES + 2]; /* list: start after this name */
    bool dirs_only;                          /* list: return only the direct subdirectories */
    bool files_only;                         /* list: do not enter subdirectories */
    bool removes_stale_temps;    /* list: delete old temporary files of interrupted puts */
    uint64_t temp_id;            /* put: makes the temporary name unique */
    struct rcbuf *body;          /* put: holds a reference */
    atomic_bool is_abandoned;    /* timed out or canceled: start no further steps */
    struct objstore_call result; /* moved to the caller's struct on the main thread */
};

/* Stores t->body as t->name. Like the next three functions, it reports its outcome in t->result. */
void file_task_put(struct file_task *t);
/* Reads the object t->name. */
void file_task_get(struct file_task *t);
/* Lists the directory t->name. */
void file_task_list(struct file_task *t);
/* Removes t->name and any parent directories that become empty. */
void file_task_remove(struct file_task *t);

/* Records the disk error `err` as "cannot <action> <name>", with advice. Returns the corresponding
 * objstore error. */
int file_task_fail(struct file_task *t, int err, const char *action, const char *name);
/* Fails if any component of t->name is a symbolic link. Runs before each operation. */
int file_task_link_check(struct file_task *t);
/* Like the disk's stat, but succeeds for a symbolic link without a target and sets only is_link. */
MUST_USE int file_task_stat(const struct file_task *t, const char *path, struct env_stat *out);
/* Fails if the root directory is missing. Distinguishes an unmounted store from a missing
 * object. */
int file_task_root_check(struct file_task *t);
/* Writes the path of `name` ("" is the root) to `out` and returns it. */
const char *file_task_path(const struct file_task *t, const char *name, struct buf *out);

#endif
