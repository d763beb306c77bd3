/* SPDX-License-Identifier: Apache-2.0
 *
 * objstore/file_task: the four verbs on a folder, each as one piece of blocking work.
 *
 * Design      An object is a file.  put: a file of another name, fsync, rename, fsync of the
 *             folder.  Folders below the root are made when they are needed and go when they are
 *             empty.  The root itself is never made: without it the share is not mounted, and
 *             backups would go to the local disk.
 *             Files and directories get the root's group and group permissions; others get none.
 *             The root may be a symbolic link.  Links below it are never followed: an operation on a
 *             name that leads through one fails.  Directories are checked just before their use, so a
 *             writer to the repository can still race that check; the file itself cannot be raced.
 * Thread      ENV_THREAD_BACKUP; the main loop only sets is_over.
 */
#ifndef OBJSTORE_FILE_TASK_H
#define OBJSTORE_FILE_TASK_H

#include <stdatomic.h>

#include "objstore/objstore.h"

struct file_task {
    struct env *env;
    const char *url;
    const char *root; /* absolute, without a slash at its end */
    char name[LIMIT_OBJECT_NAME_BYTES + 2];
    char after[LIMIT_OBJECT_NAME_BYTES + 2]; /* list */
    bool dirs_only;                          /* list */
    bool removes_stale_temps;                /* list: removes what killed puts have left */
    uint64_t temp_id;                        /* put: makes the file's first name unique */
    struct rcbuf *body;                      /* put: a reference */
    atomic_bool is_abandoned;                /* nobody waits any more: nothing new is begun */
    struct objstore_call result;             /* gathered here, moved to the call on the main loop */
};

void file_task_put(struct file_task *t);
void file_task_get(struct file_task *t);
void file_task_list(struct file_task *t);
void file_task_remove(struct file_task *t);

/* For file_list.c: says what the disk said last, and what to do; returns the error. */
int file_task_fail(struct file_task *t, int err, const char *action, const char *name);
/* Before each operation: fails if a part of t->name is a symbolic link. */
int file_task_link_check(struct file_task *t);
/* Something was not found: is the whole store? */
int file_task_root_check(struct file_task *t);
/* The path of an object or folder; "" is the root. */
const char *file_task_path(const struct file_task *t, const char *name, struct buf *out);

#endif
