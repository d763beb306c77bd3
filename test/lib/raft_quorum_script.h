/* SPDX-License-Identifier: Apache-2.0
 *
 * Command handlers (script_handler) for the golden scripts in quorum/ and confchange/.
 */
#ifndef TEST_LIB_RAFT_QUORUM_SCRIPT_H
#define TEST_LIB_RAFT_QUORUM_SCRIPT_H

#include "raft/confchange.h"
#include "test/lib/script.h"

/* Executes a "committed" or "vote" command. `arg` is unused. */
void quorum_script_handle(void *arg, const struct script_cmd *cmd, struct buf *out);

struct confchange_script {
    struct raft_members members;
    raft_index last_index; /* incremented by each command */
};

/* Executes a "simple", "enter-joint" or "leave-joint" command. `arg` is a struct confchange_script,
 * initially zeroed. */
void confchange_script_handle(void *arg, const struct script_cmd *cmd, struct buf *out);

#endif
