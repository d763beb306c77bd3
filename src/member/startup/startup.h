/* SPDX-License-Identifier: Apache-2.0
 *
 * Takes a machine from its disk and its settings to an open member: inspects the disk (inspect.h),
 * decides (decide.h) and performs the result, in one loop. The server and the simulator both use it.
 *
 * Invariants:
 * - I1: A member with intact data never waits for a repository. It waits for peers only with --join,
 *   and for at most 2 s.
 * - I2: It installs restored data only for a `cairnctl restore` that has committed.
 * - I3: A failed start leaves nothing behind that changes the next decision.
 * - I4: A machine that a restore has marked never opens its old data.
 * - I5: A cluster is created, joined or seeded only on a machine without data.
 * - I6: Data is set aside only if its member was removed, or if a restore that is committed or
 *   already runs replaces it.
 * - I7: A start tries at most one resync, and only for a database that is known to be bad.
 * run.c asserts I2 and I4 to I7 before each action.
 *
 * See docs/internals/startup.md; test/crash/startup_crash.c.
 */
#ifndef STARTUP_STARTUP_H
#define STARTUP_STARTUP_H

#include "backup/reader/fetch.h"
#include "node/node.h"
#include "startup/identity.h"
#include "startup/inspect.h"

/* What the startup has done so far. */
struct startup_result {
    bool has_data;    /* false: this is the member's first start */
    bool is_resynced; /* another member's database has replaced this one's */
    int resync_err;   /* why that has failed; or 0 */
};

/* All pointers are borrowed for the call. Unset strings are "". */
struct startup_options {
    struct node_config *config;   /* the startup sets the fields of the driver that it determines */
    const struct strv *peer_urls; /* --initial-advertise-peer-urls */
    struct env_wait wait;

    const char *replaced_list; /* the --initial-cluster that --join has replaced */
    bool is_set_to_restore; /* by the removed --restore or --restore-from; it creates no cluster */
    bool repairs;           /* --repair */

    /* Opens and starts the member with `config`. After ERR_DATABASE it may be called once more. */
    int (*open_member)(void *arg, struct buf *error);
    /* Completes a switch and calls standby_open, which seeds the directory unless it `has_data`. */
    int (*open_standby)(void *arg, bool has_data, struct buf *error);
    /* The remaining fields may be NULL. on_status reports progress. is_canceled is polled while the
     * machine waits; true ends the call and keeps the staged directory. */
    void (*on_status)(void *arg, const char *text);
    bool (*is_canceled)(void *arg);
    /* For simulations: true acts like a call of cairnpb.Bootstrap/Start; `store` replaces
     * --backup-to. */
    bool (*is_bootstrap_requested)(void *arg);
    struct objstore *store;
    void *arg;
};

/* Returns the directories of a member with this configuration. They borrow from it. */
struct restore_staging startup_directories(const struct node_config *config);

/* Runs the startup, and keeps *out current, also during the callbacks. A machine without data may
 * wait for its peers without a time limit.
 *
 * Returns 0 when open_member has succeeded. Otherwise: ERR_EXISTS for a refusal, ERR_CLOSED if
 * canceled, ERR_INVALID for a bad setting, or the error of a callback, the repository, the disk or
 * a listener. `error` describes the remedy.
 *
 * Thread: main, outside any callback. The call runs the event loop. */
MUST_USE int startup_run(const struct startup_options *options, struct startup_result *out,
                         struct buf *error);

/* Returns true if `err`, from startup_run or from a member that has failed, means damaged data. */
bool startup_is_data_error(int err);

/* When to start again with unusable data. A change of the files or a restore marker always suffices. */
enum startup_retry {
    STARTUP_RETRY_AFTER_CHANGE,
    STARTUP_RETRY_WITH_PEER, /* when another member runs, whose database could replace this one */
    STARTUP_RETRY_LATER,     /* after a few seconds, because the failure may not recur */
};

/* Keeps a server with --join up while its data is unusable. It passes /livez, and publishes `reason`
 * at /readyz. Returns 0 when the caller should start again, ERR_CLOSED if canceled, or the error of a
 * listener, described in the empty `error`. Thread: as for startup_run. */
MUST_USE int startup_repair_await(const struct startup_options *options, const char *reason,
                                  enum startup_retry retry, struct buf *error);

#endif
