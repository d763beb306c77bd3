/* SPDX-License-Identifier: Apache-2.0
 *
 * Test fixture that runs one complete member (node/node) on the simulated env, on one thread, for
 * unit and crash tests.
 *
 *     struct member_fixture m;
 *     member_fixture_init(&m, disk);
 *     assert_int_equal(mf_start(&m), 0);
 *     assert_int_equal(mf_put(&m, "key", "value"), 0);
 *     mf_stop(&m);                        or mf_die(&m) after a power failure
 *     member_fixture_deinit(&m);
 *
 * The caller owns the disk. Request functions run the simulation until the reply arrives. They
 * return 0, the core's ERR_* code, or ERR_CLOSED if the member has failed.
 */
#ifndef MEMBER_FIXTURE_H
#define MEMBER_FIXTURE_H

#include "node/node.h"
#include "sim/world/disk.h"
#include "sim/world/sim.h"

enum { MEMBER_BURST_MAX = 64 };

struct member_fixture {
    struct env *sim;             /* one simulated host: clock, workers, timers */
    struct env env;              /* a copy of `sim` with the test's disk */
    struct node *assembly;       /* NULL if not running */
    struct driver *driver;       /* the node's driver; NULL if not running */
    struct driver_config config; /* may be changed before mf_start */
    bool is_wal_slow;            /* makes mf_put_burst stall the WAL thread for 250 ms */
    bool is_ready;
    bool is_failed;
    bool is_stopped;
    int fatal;
    char text[DRIVER_TEXT_BYTES]; /* message of a failed start or a fatal error */
};

/* Configures a single-member cluster on `disk` without starting it. */
void member_fixture_init(struct member_fixture *m, struct env_disk *disk);
/* Shuts the member down if it is running, and frees the fixture. */
void member_fixture_deinit(struct member_fixture *m);

/* Loads the data directory "d" without starting the member. Requests may be submitted, and wait for
 * node_start. Returns 0, or an error whose message is in `text`. */
int mf_load(struct member_fixture *m);
/* Calls mf_load and starts the member. The simulation has not run yet, so there is no leader. */
int mf_open(struct member_fixture *m);
/* Calls mf_open and waits until the member is ready. */
int mf_start(struct member_fixture *m);
/* Stops the member gracefully: it answers all requests and commits the backend. Returns 0, or
 * ERR_CLOSED if the member had failed. */
int mf_stop(struct member_fixture *m);
/* Shuts the member down and frees it, ignoring failures. In-flight I/O completes first, with errors
 * if the disk has lost power. */
void mf_die(struct member_fixture *m);
/* Advances simulated time. */
void mf_wait_ms(struct member_fixture *m, uint64_t ms);

/* Puts a key. */
int mf_put(struct member_fixture *m, const char *key, const char *value);
/* Puts a key and attaches it to `lease`. */
int mf_put_lease(struct member_fixture *m, const char *key, const char *value, int64_t lease);
/* Deletes one key. */
int mf_delete(struct member_fixture *m, const char *key);
/* Compacts at `rev`. If `is_physical`, also waits until the records are removed. */
int mf_compact(struct member_fixture *m, int64_t rev, bool is_physical);
/* Grants a lease. */
int mf_lease_grant(struct member_fixture *m, int64_t id, int64_t ttl_s);
/* Proposes an alarm request. `action` is 1 (ACTIVATE) or 2 (DEACTIVATE). */
int mf_alarm(struct member_fixture *m, int action, uint64_t member_id, int type);
/* Defragments the database. */
int mf_defrag(struct member_fixture *m);
/* Adds a voter, which never starts, and sets *out_id to its ID. */
int mf_member_add(struct member_fixture *m, const char *peer_url, uint64_t *out_id);
/* Computes HashKV at `rev` (0: the current revision). */
int mf_hash_kv(struct member_fixture *m, int64_t rev, struct mvcc_hash_value *out);
/* Proposes an encoded request of type `which` (WIRE_INTERNAL_*). The response body is appended to
 * `response` unless that is NULL. */
int mf_propose(struct member_fixture *m, uint32_t which, struct slice body, struct buf *response);
/* Submits `count` (at most MEMBER_BURST_MAX) concurrent puts of the keys <prefix>0, <prefix>1 and
 * so on. `*acked` receives the number of puts acknowledged before the first failure. */
int mf_put_burst(struct member_fixture *m, const char *prefix, const char *value, size_t count,
                 size_t *acked);

/* Appends the value of `key` at `rev` (0: current) to `out`. Returns ERR_NOT_FOUND if the key does
 * not exist. */
int mf_get(struct member_fixture *m, const char *key, int64_t rev, struct buf *out);
/* Appends a "key=value" line for every key to `out`. `*rev` receives the store's revision. */
int mf_dump(struct member_fixture *m, struct buf *out, int64_t *rev);
/* Checks the database file, compares the key index with one rebuilt from the file, and asserts the
 * invariants. On failure, appends a description to `error`. */
int mf_verify(struct member_fixture *m, struct buf *error);

#endif
