/* SPDX-License-Identifier: Apache-2.0
 *
 * The processes on a machine that lost its disk: the production automatic restore
 * (backup/auto_restore/auto_restore.h), then a member of the restored cluster.
 *
 * The restore blocks, so it runs as a task (sim/task.h). It cannot be interrupted. After a power
 * cut it runs to completion on the retired host, which has no access to disk, network or
 * repository. The restored member is not checked against the run's model and has no repository,
 * like a cluster that cannot upload.
 */
#ifndef SIM_RESTORE_PROCESS_H
#define SIM_RESTORE_PROCESS_H

#include "backup/auto_restore/auto_restore.h"
#include "sim/run.h"

struct restore_process {
    struct sim_task *task;
    struct sim_host *host;
    struct node_config config;
    struct strv peer_urls;
    struct auto_restore_options options;
    bool is_killed;
    /* Valid once restore_process_poll has returned true. */
    int err;
    struct auto_restore_result result;
    struct buf error;
};

/* Starts a server with ETCD_RESTORE=latest on the slot's host, which must have no data.  `without`
 * is ETCD_RESTORE_WITHOUT and must outlive the process. */
struct restore_process *restore_process_start(struct run_slot *s, struct sim_bucket *bucket,
                                              const char *without);
/* Runs the process if it is ready.  Returns true when it has exited. */
bool restore_process_poll(struct restore_process *p);
/* Cuts the power of the slot's host.  The caller polls the process until it has exited. */
void restore_process_kill(struct restore_process *p, struct run_slot *s);
/* Frees a process that has exited. */
void restore_process_destroy(struct restore_process *p);

/* Starts a member on the restored data directory.  Returns NULL and fails the run if it cannot. */
struct sim_member *restored_member_start(struct run_slot *s);
/* Cuts the power of the slot's host.  The run destroys the member, which may be NULL. */
void restored_member_kill(struct sim_member *m, struct run_slot *s);

#endif
