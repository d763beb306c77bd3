/* SPDX-License-Identifier: Apache-2.0
 *
 * The state of the backup agent (backup/uploader/agent.h), shared by the agent*.c files. The unit
 * tests and the simulator inspect it.
 */
#ifndef BACKUP_UPLOADER_AGENT_INTERNAL_H
#define BACKUP_UPLOADER_AGENT_INTERNAL_H

#include "backup/uploader/agent.h"
#include "backup/uploader/agent_election.h"
#include "backup/uploader/uploader.h"
#include "backup/uploader/prune.h"

struct backup_agent {
    struct backup_agent_options options;
    struct backup_trust trust;
    struct cms_recipients *recipients;
    bool is_draining;
    char check_problem[BACKUP_DETAIL_BYTES]; /* why the last verification did not finish; or "" */
    int64_t check_problem_s;                 /* when, by the repository's clock */
    struct quorum_check quorum_check;
    void (*on_stopped)(void *arg);
    void *stopped_arg;
    struct objstore *store;
    struct backup_repo repo;
    struct backup_uploader *uploader; /* NULL: no backup is configured */
    struct backup_monitor monitor;
    struct distrust distrust;
    struct backup_prune prune;
    struct agent_election election;
    struct core_read barrier;
    void (*on_barrier)(void *user, int err, const struct backup_applied_state *at);
    void *barrier_user;
};

/* Sets up the backup on the open repository `to`, and takes ownership of it. `b` is zeroed, except
 * for the options and keys. */
void backup_agent_init(struct backup_agent *b, struct objstore *to);
/* Like backup_agent_close, but does not free `b`. */
void backup_agent_deinit(struct backup_agent *b);
/* Sets the metrics that come from the cluster's status; part of backup_agent_collect. */
void backup_agent_collect_status(const struct backup_agent *b, struct metrics *m);

#endif
