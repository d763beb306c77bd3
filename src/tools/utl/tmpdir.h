/* SPDX-License-Identifier: Apache-2.0
 *
 * A temporary directory for a command's working copy of a database.
 *
 * A killed command can leave gigabytes behind. The next run must remove them, but must never remove
 * a user's files. The directory is therefore recognized by a lock file, which stays locked while
 * the command runs. Only the lock file and one subdirectory are ever removed:
 *
 *     DIR/cairn-copy.lock     the lock file
 *     DIR/copy/               contains all paths from tmpdir_path
 *
 * The copy holds every secret of a cluster, so DIR must be private (os/private_dir.h), and `copy` is
 * always new.
 *
 * SIGINT and SIGTERM remove the directory and end the program, unless the caller installs its own
 * handlers.
 *
 * Thread: main. Blocks on the disk.
 */
#ifndef UTL_TMPDIR_H
#define UTL_TMPDIR_H

#include "env/env.h"
#include "os/private_dir.h"

struct tmpdir {
    struct env *env;
    char *dir; /* as the user knows it */
    struct os_private_dir handle;
    char *copy;
    struct env_file *lock_file;
};

/* Creates and locks `dir`, or empties one that a killed command left. If `dir` is "", creates one
 * in TMPDIR or /var/tmp, and removes those of killed commands there. `env` must outlive `s`, and `s`
 * must not move.
 * Errors: ERR_EXISTS (`dir` is not one of ours), ERR_LOCKED (another command uses it), or
 * the disk's. */
MUST_USE int tmpdir_open(struct tmpdir *s, struct env *env, const char *dir, struct buf *error);
/* Returns the path of `name` in the directory. The caller frees it with mem_free. */
char *tmpdir_path(const struct tmpdir *s, const char *name);
/* Removes the working copy, and the directory unless it contains other files. Safe after a failed
 * tmpdir_open and on a zeroed struct. */
void tmpdir_close(struct tmpdir *s);
/* Like tmpdir_close, for a command that goes on. Ends the program if a signal is still pending. */
void tmpdir_close_early(struct tmpdir *s);

#endif
