/* SPDX-License-Identifier: Apache-2.0
 *
 * utl/cmds: the command tree of cairnutl.
 */
#ifndef UTL_CMDS_H
#define UTL_CMDS_H

#include "cli/cli.h"
#include "cli/failure.h"
#include "env/env.h"

struct utl {
    struct cli_ctx *cli;
    struct env *env;
    struct buf out;
    struct cli_failure fail;
    bool is_etcd_name;
    bool is_quiet; /* no "Error:" line */
};

extern const struct cli_cmd utl_root;
extern const struct cli_flag utl_backup_flags[];
extern const struct cli_flag utl_backup_check_flags[];
extern const struct cli_flag utl_backup_get_flags[];
extern const struct cli_flag utl_backup_log_flags[];
extern const struct cli_flag utl_backup_restore_flags[];
extern const struct cli_flag utl_backup_mount_flags[];
extern const struct cli_flag utl_recover_flags[];

int utl_run_snapshot_status(struct cli_ctx *ctx);
int utl_run_snapshot_restore(struct cli_ctx *ctx);
int utl_run_defrag(struct cli_ctx *ctx);
int utl_run_backup_check(struct cli_ctx *ctx);
int utl_run_backup_ls(struct cli_ctx *ctx);
int utl_run_backup_get(struct cli_ctx *ctx);
int utl_run_backup_log(struct cli_ctx *ctx);
int utl_run_backup_restore(struct cli_ctx *ctx);
int utl_run_backup_mount(struct cli_ctx *ctx);
int utl_run_recover(struct cli_ctx *ctx);
int utl_run_hashkv(struct cli_ctx *ctx);
int utl_run_migrate(struct cli_ctx *ctx);
int utl_run_version(struct cli_ctx *ctx);
int utl_run_completion(struct cli_ctx *ctx);

#endif
