/* SPDX-License-Identifier: Apache-2.0
 *
 * The command tree of cairnctl. Help, man page and shell completion are generated from it.
 *
 * Thread: main.
 */
#ifndef CMD_CTL_COMMANDS_H
#define CMD_CTL_COMMANDS_H

#include "cli/cli.h"

/* Joins the tables of all groups, and returns the root. The result is static. */
const struct cli_cmd *ctl_root(void);
/* The headings of the root's help. */
extern const struct cli_group ctl_groups[];

#endif
