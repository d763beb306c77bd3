/* SPDX-License-Identifier: Apache-2.0
 *
 * utl/tmpdir: a folder for the copy that a command makes and removes again.
 *
 * Problem     Who is killed leaves gigabytes behind; the next run should take them away, and must
 *             never take away what is somebody's.
 * Design      A folder of ours has a mark in it, locked while its command lives.  The copy is all
 *             in one folder beside the mark, and nothing else is ever removed.  SIGINT and SIGTERM
 *             remove it before they end the program, unless its user watches them himself.
 *
 *                 DIR/cairn-copy.lock     the mark
 *                 DIR/copy/               what tmpdir_path names are in
 *
 * Ownership   tmpdir_open .. tmpdir_close; env and dir outlive it, and it is not moved.
 * Thread      main (blocking disk calls).
 * Failure     ERR_EXISTS: the folder is not ours; ERR_LOCKED: another command works in it.
 */
#ifndef UTL_TMPDIR_H
#define UTL_TMPDIR_H

#include "env/env.h"

struct tmpdir {
    struct env *env;
    const char *dir;
    char *copy;
    struct env_file *lock_file;
};

/* The folder of a command that was killed is emptied. */
MUST_USE int tmpdir_open(struct tmpdir *s, struct env *env, const char *dir, struct buf *why);
/* Freed by the caller. */
char *tmpdir_path(const struct tmpdir *s, const char *name);
/* Removes the copy, and the folder unless somebody has put something in it.  Also after a failed
 * open, and of a zeroed struct. */
void tmpdir_close(struct tmpdir *s);

#endif
