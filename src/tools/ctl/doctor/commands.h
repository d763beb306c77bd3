/* SPDX-License-Identifier: Apache-2.0
 *
 * The commands of this group. Each function is a cli_cmd.run, and returns the exit status.
 *
 * Thread: main.
 */
#ifndef CTL_DOCTOR_COMMANDS_H
#define CTL_DOCTOR_COMMANDS_H

#include "cli/cli.h"

/* The top-level commands; terminated by a NULL `use`. */
extern const struct cli_cmd ctl_doctor_commands[];

/* Runs `doctor`. */
int ctl_run_doctor(struct cli_ctx *ctx);
/* Runs `console`. */
int ctl_run_console(struct cli_ctx *ctx);

#endif
