/* SPDX-License-Identifier: Apache-2.0
 *
 * The commands of this group. Each function is a cli_cmd.run, and returns the exit status.
 *
 * Thread: main.
 */
#ifndef CTL_BACKUP_COMMANDS_H
#define CTL_BACKUP_COMMANDS_H

#include "cli/cli.h"

/* The top-level commands; terminated by a NULL `use`. */
extern const struct cli_cmd ctl_backup_commands[];
/* Parts of that table that are defined beside their commands. */
extern const struct cli_flag ctl_undelete_flags[];

/* Runs `backup status`. */
int ctl_run_backup_status(struct cli_ctx *ctx);
/* Runs `backup wait`. */
int ctl_run_backup_wait(struct cli_ctx *ctx);
/* Runs `undelete`. */
int ctl_run_undelete(struct cli_ctx *ctx);

#endif
