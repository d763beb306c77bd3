/* SPDX-License-Identifier: Apache-2.0
 *
 * Fetches a cluster's backup status (backup/uploader/status.h) for cairnctl's commands.
 *
 * One member returns the reports of all. Members that withhold their status from it (plain peer
 * URLs) are queried directly. If the first member runs etcd or has no --backup-to, the other
 * endpoints and then the other members are tried.
 *
 * The functions block by running the event loop. They return 0, or an exit status with ctl.fail
 * set.
 *
 * Thread: main.
 */
#ifndef CTL_BACKUP_BACKUP_H
#define CTL_BACKUP_BACKUP_H

#include "backup/uploader/status.h"
#include "ctl/ctl.h"
#include "raft/types.h"

struct ctl_backup_source {
    uint64_t member_id;
    struct client *client; /* NULL if the member is unreachable */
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
    struct ctl_backup_source main; /* if its client is NULL, default_client is used */
    struct ctl_backup_source direct[RAFT_MEMBERS_MAX];
    size_t direct_count;
    struct backup_report reports[RAFT_MEMBERS_MAX + 1];
};

/* Creates a poller that borrows `client` until ctl_backup_destroy. With `can_search`, it tries
 * other members if that one has no status. */
struct ctl_backup *ctl_backup_create(struct ctl *c, struct client *client, bool can_search);
/* Frees the poller and closes the clients that it opened. */
void ctl_backup_destroy(struct ctl_backup *b);

/* Fetches the status once. `with_revision` also fills cluster_revision, which needs a leader.
 * `requests` is a mask of enum backup_request. */
MUST_USE int ctl_backup_poll(struct ctl_backup *b, bool with_revision, uint64_t requests);
/* Makes every member check its access to the repository, and polls until all results are in. That
 * takes milliseconds, up to 5 s while the uploader changes, or up to 15 s if the repository hangs. */
MUST_USE int ctl_backup_check_access(struct ctl_backup *b);
/* Requests uploads until the repository has `revision` and everything else written before the call.
 * Fails after `max_ms`. */
MUST_USE int ctl_backup_await(struct ctl_backup *b, int64_t revision, uint64_t max_ms);

/* ---- commands that read the repository ---- */

/* Call before backup_cmd_open. If neither the argument at `url_index` nor the environment names a
 * repository, appends the cluster's repository to the arguments. Also resolves a relative --to.
 * With such a time and the cluster's repository, it waits up to 5 s for pending changes to be
 * uploaded. */
MUST_USE int ctl_backup_prepare(struct ctl *c, size_t url_index);

extern const struct cli_flag ctl_backup_log_flags[];
extern const struct cli_flag ctl_backup_get_flags[];
extern const struct cli_flag ctl_backup_check_flags[];
extern const struct cli_flag ctl_backup_serve_flags[];

/* Runs `backup ls`. */
int ctl_run_backup_ls(struct cli_ctx *ctx);
/* Runs `backup log`. */
int ctl_run_backup_log(struct cli_ctx *ctx);
/* Runs `backup get`. */
int ctl_run_backup_get(struct cli_ctx *ctx);
/* Runs `backup check`. */
int ctl_run_backup_check(struct cli_ctx *ctx);
/* Runs `backup serve`. */
int ctl_run_backup_serve(struct cli_ctx *ctx);
/* Runs `backup log --diff` after ctl_backup_prepare, and returns the exit status. */
MUST_USE int ctl_backup_diff(struct ctl *c);

#endif
