/* SPDX-License-Identifier: Apache-2.0
 *
 * The command tree of cairnutl, and the entry point of each command.
 *
 * Each utl_run_* function expects ctx->user to be a struct utl. It appends its output to `out`,
 * leaves any error text in `fail`, and returns the exit status.
 *
 * Thread: main. The commands block.
 */
#ifndef UTL_CMDS_H
#define UTL_CMDS_H

#include "cli/cli.h"
#include "cli/failure.h"
#include "cli/tool_rules.h"
#include "env/env.h"

/* The state of one invocation. */
struct utl {
    struct cli_ctx *cli;
    struct env *env;
    struct buf out;
    struct cli_failure fail;
    struct tool_rules rules;
    /* Invoked as etcdutl, so the output must be exactly etcd's. */
    bool is_etcd_name;
    bool is_quiet; /* print no "Error:" line */
};

extern const struct cli_cmd utl_root;
extern const struct cli_flag utl_recover_flags[];

/* `snapshot status`: checks a snapshot file and prints its hash, revision and size. */
int utl_run_snapshot_status(struct cli_ctx *ctx);
/* `snapshot restore`: creates a data directory from a snapshot file. */
int utl_run_snapshot_restore(struct cli_ctx *ctx);
/* `defrag`: defragments the database of a stopped member. */
int utl_run_defrag(struct cli_ctx *ctx);
/* `recover`: inspects a stopped member, or writes its data as a snapshot. */
int utl_run_recover(struct cli_ctx *ctx);
/* `hashkv`: prints the hash of the key history in a database file. */
int utl_run_hashkv(struct cli_ctx *ctx);
/* `migrate`: changes the storage version of a stopped member. */
int utl_run_migrate(struct cli_ctx *ctx);
/* `version`: prints the program and API versions. */
int utl_run_version(struct cli_ctx *ctx);
/* `completion`: prints a shell completion script. */
int utl_run_completion(struct cli_ctx *ctx);

#endif
