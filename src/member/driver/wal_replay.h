/* SPDX-License-Identifier: Apache-2.0
 *
 * Applies a member's whole WAL to its database, including entries that are not known to be
 * committed.
 *
 * This is for disaster recovery when a cluster has permanently lost its quorum and one disk
 * remains. Entries after its commit index may have been acknowledged to clients, and
 * --force-new-cluster would discard them.
 *
 * An ordinary member runs alone until it has applied everything that it knows to be committed. A
 * forged heartbeat from a lost voter then marks the rest of the log as committed. Raft and the
 * startup code therefore need no special mode. A sole voter commits its log by itself, so all of it
 * counts as committed.
 *
 * Run it on a copy of the data directory. The directory is modified and must never be used as a
 * member again, because its member ID would then have two histories.
 *
 * Thread: main. See test/unit/core/wal_replay_test.c; docs/how-to/disaster-recovery.md.
 */
#ifndef DRIVER_WAL_REPLAY_H
#define DRIVER_WAL_REPLAY_H

#include "driver/driver.h"
#include "env/wait.h"

enum { WAL_REPLAY_STALL_MS = 60000 };

struct wal_replay_config {
    struct env *env;
    const char *data_dir;
    const char *name;     /* the member's name; a sole voter publishes it */
    struct env_wait wait; /* runs and stops the event loop */
    /* Called periodically; may be NULL. */
    void (*on_progress)(void *arg, raft_index applied, raft_index last);
    void *arg;
};

struct wal_replay_point {
    raft_index index;
    int64_t revision;
};

struct wal_replay_result {
    struct wal_replay_point committed; /* what the member knew to be committed */
    struct wal_replay_point all;       /* what the database holds now */
};

/* Replays the WAL, which must be in <data_dir>/member/wal, and closes the database. Blocks,
 * possibly for a long time. On failure, `error` has the reason. Returns an error of driver_open,
 * the member's fatal error, or ERR_TIMED_OUT if apply made no progress for WAL_REPLAY_STALL_MS. */
MUST_USE int wal_replay_run(const struct wal_replay_config *conf, struct wal_replay_result *out,
                            struct buf *error);

#endif
