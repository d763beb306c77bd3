/* SPDX-License-Identifier: Apache-2.0
 *
 * `cairn backup-check TIMELINE FILE`: the child process that a member starts to verify its backup
 * with a trial restore. Operators use `cairnctl backup check` instead.
 */
#ifndef CMD_BACKUP_VERIFY_MAIN_H
#define CMD_BACKUP_VERIFY_MAIN_H

#include <stdbool.h>

/* Returns true if the command line is `backup-check` with two arguments. */
bool backup_verify_is_requested(int argc, char **argv);
/* Runs the verification, with FILE as the temporary database. TIMELINE is the directory name, a
 * slash and the timeline ID in hexadecimal. The repository settings come from the ETCD_BACKUP_*
 * variables. Returns the exit status, an enum server_verify_exit (process/server.h). */
int backup_verify_main(int argc, char **argv);

#endif
