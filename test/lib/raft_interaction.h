/* SPDX-License-Identifier: Apache-2.0
 *
 * Interpreter for Raft interaction scripts. It runs members with in-memory storage and a network
 * that delivers messages only on command, and prints every event as text.
 *
 * The commands are those of etcd's rafttest, plus Cairn's own. test/data/README.md lists them.
 *
 * Both of etcd's Ready modes are derived from Cairn's single one. With async-storage-writes=true it
 * is used as is. Otherwise writes are performed and acknowledged immediately. durable-terms=true
 * selects the behavior of real members; see raft_config.unsafe_early_vote_requests.
 */
#ifndef TEST_LIB_RAFT_INTERACTION_H
#define TEST_LIB_RAFT_INTERACTION_H

#include "test/lib/script.h"

struct interaction;

/* Creates an environment without members. */
struct interaction *interaction_create(void);
/* Frees the environment and its members. */
void interaction_destroy(struct interaction *env);
/* Executes one command and appends its output to `out`. This is a script_handler whose `arg` is the
 * struct interaction. */
void interaction_handle(void *arg, const struct script_cmd *cmd, struct buf *out);

#endif
