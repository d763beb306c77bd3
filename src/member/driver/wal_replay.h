/* SPDX-License-Identifier: Apache-2.0
 *
 * driver/wal_replay: everything that a member's log holds goes into its database, also what nobody can
 * say to be committed any more.
 *
 * Problem     A cluster has lost its quorum for good, and one disk is left. What stands behind its
 *             commit index may have been acknowledged: the majority that knew is gone.
 *             --force-new-cluster throws it away.
 * Design      An ordinary member is run alone until everything is applied that it knows to be
 *             committed: so far it is certain. Then a heartbeat in the name of a lost member,
 *             which may have led, says that all of the log is committed. No other way of applying
 *             entries, and nothing in raft or the start knows of it. Who is the only voter commits
 *             his log by himself, and then all of it is certain.
 * Ownership   The directory is the caller's: a copy, for it is written to and is no member's any
 *             more: a raft id that went on from here would speak with two voices.
 * Thread      main loop.
 * Limits      WAL_REPLAY_STALL_MS without an entry that is applied.
 * Failure     ERR_*, the text in text.
 * See         test/unit/core/wal_replay_test.c; operations.md, "Losing the quorum"
 */
#ifndef DRIVER_WAL_REPLAY_H
#define DRIVER_WAL_REPLAY_H

#include "driver/driver.h"
#include "env/wait.h"

enum { WAL_REPLAY_STALL_MS = 60000 };

struct wal_replay_config {
    struct env *env;
    const char *data_dir;
    const char *name;     /* of the member: who is alone publishes it */
    struct env_wait wait; /* until run has returned, nothing else is done */
    /* Every now and then; may be NULL. */
    void (*on_progress)(void *arg, raft_index applied, raft_index last);
    void *arg;
};

struct wal_replay_point {
    raft_index index;
    int64_t revision;
};

struct wal_replay_result {
    struct wal_replay_point committed; /* what the member knew to be committed */
    struct wal_replay_point all;       /* what is in the database now */
};

/* text: DRIVER_TEXT_BYTES, filled on failure.  Long.  Behind it the database is closed. */
MUST_USE int wal_replay_run(const struct wal_replay_config *conf, struct wal_replay_result *out,
                            char *text);

#endif
