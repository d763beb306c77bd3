/* SPDX-License-Identifier: Apache-2.0
 *
 * A member's monitor of the repository. One timer and one entry for clients' requests drive its three checks:
 *
 *     repo_probe.h      access and timelines, every minute
 *     observer.h        the newest recovery point, about once per upload interval
 *     presence_check.h  on the uploader: the restore plan of `latest`, and the verification records
 *
 * Each has its own requests, because a chain takes minutes to read and the lag must be known within seconds.
 *
 * Thread: main. See docs/internals/backup.md.
 */
#ifndef BACKUP_UPLOADER_MONITOR_H
#define BACKUP_UPLOADER_MONITOR_H

#include "backup/uploader/presence_check.h"

struct backup_monitor {
    struct backup_probe probe;
    struct backup_observer observer;
    struct backup_presence_check presence_check;
    struct env_timer timer;
};

/* Starts the checks. Set their inputs first. */
void backup_monitor_start(struct backup_monitor *m);
/* Looks for a new recovery point now, for a client. `is_full` repeats all checks that have not just run. */
void backup_monitor_refresh(struct backup_monitor *m, bool is_full);
/* Sets the observation and the ages in `r`, whose `state` is set. */
void backup_monitor_report(const struct backup_monitor *m, struct backup_report *r);
/* Cancels the timer and all requests, and frees the state. Idempotent. */
void backup_monitor_stop(struct backup_monitor *m);

#endif
