/* SPDX-License-Identifier: Apache-2.0
 *
 * The commands of this group. Each function is a cli_cmd.run, and returns the exit status.
 *
 * Thread: main.
 */
#ifndef CTL_CLUSTER_COMMANDS_H
#define CTL_CLUSTER_COMMANDS_H

#include "cli/cli.h"

/* The top-level commands; terminated by a NULL `use`. */
extern const struct cli_cmd ctl_cluster_commands[];
/* Parts of that table that are defined beside their commands. */
extern const struct cli_cmd ctl_standby_cmds[];

/* Runs `upgrade finish`. */
int ctl_run_upgrade_finish(struct cli_ctx *ctx);
/* Runs `member check`. */
int ctl_run_member_check(struct cli_ctx *ctx);
/* Runs `member replace`. */
int ctl_run_member_replace(struct cli_ctx *ctx);
/* Runs `top`. */
int ctl_run_top(struct cli_ctx *ctx);

#endif
