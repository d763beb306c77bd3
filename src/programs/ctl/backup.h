/* SPDX-License-Identifier: Apache-2.0
 *
 * ctl/backup: fetches a cluster's backup status (backup/status.h) for cairnctl's commands.
 *
 * Design      One member returns the reports of all.  Members that deny it their status (plain peer
 *             URLs) are asked directly.  If the first member runs etcd or has no --backup-to, the
 *             other endpoints and then the other members are tried.
 * Thread      main; runs the loop.
 * Failure     Non-zero results are exit statuses, with ctl->fail set.
 */
#ifndef CTL_BACKUP_H
#define CTL_BACKUP_H

#include "backup/status.h"
#include "ctl/ctl.h"
#include "raft/types.h"

struct ctl_backup_source {
    uint64_t member_id;
    struct client *client; /* NULL: unreachable */
    struct buf reply;
};

struct ctl_backup {
    /* Valid after a successful poll, until the next one. */
    struct backup_status status;
    int64_t cluster_revision;
    /* Private. */
    struct ctl *c;
    struct client *default_client;
    bool can_search;
    struct ctl_backup_source main; /* client NULL: `given` is used */
    struct ctl_backup_source direct[RAFT_MEMBERS_MAX];
    size_t direct_count;
    struct backup_report reports[RAFT_MEMBERS_MAX + 1];
};

/* Borrows `client` until ctl_backup_destroy.  can_search: try other members if it has no status. */
struct ctl_backup *ctl_backup_create(struct ctl *c, struct client *client, bool can_search);
void ctl_backup_destroy(struct ctl_backup *b);

/* Fetches the status once.  with_revision also fills cluster_revision, which needs a leader.
 * `requests` are enum backup_request bits. */
MUST_USE int ctl_backup_poll(struct ctl_backup *b, bool with_revision, uint64_t requests);
/* Has every member check its access to the repository, and polls until all results are in.  That
 * takes milliseconds, or up to 15 s if the repository hangs. */
MUST_USE int ctl_backup_check_access(struct ctl_backup *b);
/* Requests uploads until the repository has `revision` and everything else written before the call.
 * Fails after max_ms. */
MUST_USE int ctl_backup_await(struct ctl_backup *b, int64_t revision, uint64_t max_ms);

/* ---- commands that read the repository (backup_read.c) ---- */

/* Call before backup_cmd_open.  If neither argument `url_at` nor the environment names a
 * repository, appends the cluster's to the arguments. */
MUST_USE int ctl_backup_prepare(struct ctl *c, size_t url_index);

/* The `row` of a command that ctl_run_backup_read runs. */
struct ctl_backup_reader {
    int (*run)(struct cli_ctx *ctx); /* of cairnutl */
    size_t url_index;
};

int ctl_run_backup_read(struct cli_ctx *ctx);

#endif
