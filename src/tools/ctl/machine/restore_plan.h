/* SPDX-License-Identifier: Apache-2.0
 *
 * `restore` for a cluster without --join: verifies the source, chooses the members, a token and the first
 * revision, and prints shell commands for all machines. It changes no member.
 *
 * Every machine gets the same three blocks. The first asks `restore --show-member` for that machine's
 * settings and records them for the other two, so no directory or name of another machine is guessed.
 *
 * Functions return an exit status. Thread: main. Tests: test/e2e/restore/restore_plan_test.py.
 */
#ifndef CTL_MACHINE_RESTORE_PLAN_H
#define CTL_MACHINE_RESTORE_PLAN_H

#include "ctl/local_member.h"
#include "membership/initial_cluster.h"
#include "utl/restore_command.h"

/* Shell variables of the last restore that began on this machine. It outlives the data directory. */
#define RESTORE_STATE_FILE "/var/lib/cairnctl-restore"

#define RESTORE_NO_JOIN_TEXT                                                                       \
    "CAIRN_JOIN is not set in cairn.service or in this command's environment"

struct restore_script {
    struct restore_command command;
    const struct initial_cluster *members;
    const char *checksum; /* the file's last 32 bytes, in hexadecimal */
    int64_t start_revision;
    bool is_static_pod;
};

/* Runs the command. Returns CLI_RC_COMMANDS_PRINTED instead of 0. */
MUST_USE int restore_plan_run(struct ctl *c);
/* Runs `restore --show-member`. */
MUST_USE int restore_member_show(struct ctl *c);

/* Loads this machine's member into the zeroed `m`, and appends its shell variables. Fails if the commands
 * cannot work for it. Always call local_member_deinit. */
MUST_USE int restore_member_load(struct ctl *c, struct local_member *m, struct buf *variables);
/* Returns the member in the form of --initial-cluster. */
const char *restore_member_entry(struct ctl *c, const struct local_member *m);
/* Appends the instructions and the three blocks. */
void restore_script_append(struct buf *out, const struct restore_script *script);

#endif
