/* SPDX-License-Identifier: Apache-2.0
 *
 * The commands of this group. Each function is a cli_cmd.run, and returns the exit status.
 *
 * Thread: main.
 */
#ifndef CTL_ETCD_COMMANDS_H
#define CTL_ETCD_COMMANDS_H

#include "cli/cli.h"

/* The top-level commands; terminated by a NULL `use`. */
extern const struct cli_cmd ctl_etcd_commands[];

/* Runs `get`. */
int ctl_run_get(struct cli_ctx *ctx);
/* Runs `txn`. */
int ctl_run_txn(struct cli_ctx *ctx);
/* Runs `endpoint health`. */
int ctl_run_endpoint_health(struct cli_ctx *ctx);
/* Runs `endpoint status`. */
int ctl_run_endpoint_status(struct cli_ctx *ctx);
/* Runs `endpoint hashkv`. */
int ctl_run_endpoint_hashkv(struct cli_ctx *ctx);
/* Runs `defrag`. */
int ctl_run_defrag(struct cli_ctx *ctx);
/* Runs `snapshot save`. */
int ctl_run_snapshot_save(struct cli_ctx *ctx);
/* Runs `snapshot status`. */
int ctl_run_snapshot_status(struct cli_ctx *ctx);
/* Runs `snapshot restore`. */
int ctl_run_snapshot_restore(struct cli_ctx *ctx);
/* Runs `move-leader`. */
int ctl_run_move_leader(struct cli_ctx *ctx);
/* Runs `lease keep-alive`. */
int ctl_run_lease_keep_alive(struct cli_ctx *ctx);
/* Runs `watch`. */
int ctl_run_watch_cmd(struct cli_ctx *ctx);
/* Runs `lock`. */
int ctl_run_lock(struct cli_ctx *ctx);
/* Runs `elect`. */
int ctl_run_elect(struct cli_ctx *ctx);
/* Runs `make-mirror`. */
int ctl_run_make_mirror(struct cli_ctx *ctx);
/* Runs `check perf`. */
int ctl_run_check_perf(struct cli_ctx *ctx);
/* Runs `check datascale`. */
int ctl_run_check_datascale(struct cli_ctx *ctx);
/* Runs `auth enable`. */
int ctl_run_auth_enable(struct cli_ctx *ctx);
/* Runs `version`. */
int ctl_run_version(struct cli_ctx *ctx);
/* Runs `completion`. */
int ctl_run_completion(struct cli_ctx *ctx);
/* Runs `options`. */
int ctl_run_options(struct cli_ctx *ctx);

#endif
