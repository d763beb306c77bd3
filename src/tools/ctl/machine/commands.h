/* SPDX-License-Identifier: Apache-2.0
 *
 * The commands of this group. Each function is a cli_cmd.run, and returns the exit status.
 *
 * Thread: main.
 */
#ifndef CTL_MACHINE_COMMANDS_H
#define CTL_MACHINE_COMMANDS_H

#include "cli/cli.h"

/* The top-level commands; terminated by a NULL `use`. */
extern const struct cli_cmd ctl_machine_commands[];
/* Parts of that table that are defined beside their commands. */
extern const struct cli_flag ctl_restore_flags[];
extern const struct cli_flag ctl_rejoin_flags[];

/* Runs `restore`. */
int ctl_run_restore(struct cli_ctx *ctx);
/* Runs `rejoin`. */
int ctl_run_rejoin(struct cli_ctx *ctx);

#endif
