/* SPDX-License-Identifier: Apache-2.0
 *
 * Test fixture that runs a cluster of complete members (driver/driver) in one simulation, on one
 * thread. The in-memory transport delays, drops and reorders messages deterministically from a
 * seed, and supports network partitions.
 *
 *     struct cluster_fixture f;
 *     cf_init(&f, 3, seed);
 *     cf_start_all(&f);                                waits for a leader
 *     assert_int_equal(cf_put(&f, 0, "key", "value"), 0);
 *     cf_kill(&f, cf_leader(&f), SIM_CRASH_KEEP_ALL);  power failure
 *     cf_check_equal(&f);
 *     cf_deinit(&f);
 *
 * Members are addressed by their position `i` in `members`. Times are simulated, and waits are
 * limited to 60 s. Requests return 0 or their ERR_* code. The fixture aborts if the run cannot
 * continue.
 */
#ifndef CLUSTER_FIXTURE_H
#define CLUSTER_FIXTURE_H

#include "base/prng.h"
#include "driver/driver.h"
#include "sim/world/disk.h"
#include "sim/world/sim.h"

enum { CF_MEMBERS_MAX = 7 };

struct cluster_fixture;

struct cf_member {
    struct cluster_fixture *fixture;
    unsigned slot;
    struct sim_host *host;
    struct env env;
    struct sim_disk *disk; /* the host's disk, unless the test replaces it */
    /* If not NULL, used instead of `disk`. cf_kill is then not supported. */
    struct env_disk *test_disk;
    raft_index acked_index; /* highest log index acknowledged to a leader */
    struct driver *driver;  /* NULL if not running */
    struct driver_config config;
    char name[8];
    char peer_url[40];
    char client_url[40];
    uint64_t id; /* 0 until the first start */
    bool is_ready;
    bool is_failed;
    bool is_stopped;
    bool is_removed;
    bool wants_versions;
    unsigned snapshots_installed;
    unsigned snapshots_sent;
    int fatal;
    char text[DRIVER_TEXT_BYTES];
};

struct cluster_fixture {
    struct sim *sim;
    struct prng prng;
    struct cf_member members[CF_MEMBERS_MAX];
    unsigned count;
    char initial[CF_MEMBERS_MAX * 48];
    bool is_cut[CF_MEMBERS_MAX][CF_MEMBERS_MAX]; /* [from][to] */
    /* [a][b]: the state of b last reported to a */
    bool is_active[CF_MEMBERS_MAX][CF_MEMBERS_MAX];
    uint32_t drop_per_1000;
    uint64_t delay_max_ms; /* at least 1; larger values reorder messages */
    uint64_t snapshot_ms;  /* additional time that a snapshot takes */
    struct list packets;
    uint64_t messages; /* messages delivered */
};

/* Configures a new cluster of `count` members without starting them. The test may then change each
 * `config`. */
void cf_init(struct cluster_fixture *f, unsigned count, uint64_t seed);
/* Kills the running members and frees the fixture. */
void cf_deinit(struct cluster_fixture *f);
/* Adds a member with a name, a host and URLs to the fixture, but not to the cluster. Returns its
 * position. */
unsigned cf_member_add(struct cluster_fixture *f);
/* Configures member `i` to join, at its next start, the cluster as seen by member `from`.
 * Initializes `existing`, which the caller owns and must keep until that start. */
void cf_join_begin(struct cluster_fixture *f, unsigned i, unsigned from,
                   struct membership *existing);

/* Opens and starts member `i`. Returns 0, or an error whose message is in the member's `text`. */
int cf_start(struct cluster_fixture *f, unsigned i);
/* Starts all stopped members and waits until they are ready and a leader exists. */
void cf_start_all(struct cluster_fixture *f);
/* Waits until all running members are ready and a leader exists. Returns false on timeout. */
bool cf_wait_ready(struct cluster_fixture *f);
/* Stops member `i` gracefully. */
void cf_stop(struct cluster_fixture *f, unsigned i);
/* Simulates a power failure of member `i`: it can no longer write or send. `policy` decides what
 * happens to unsynced writes. */
void cf_kill(struct cluster_fixture *f, unsigned i, enum sim_crash_policy policy);

/* Cuts or restores the link between members `a` and `b`, in both directions. */
void cf_cut(struct cluster_fixture *f, unsigned a, unsigned b, bool is_cut);
/* Cuts or restores all links of member `i`. */
void cf_isolate(struct cluster_fixture *f, unsigned i, bool is_cut);
/* Runs the simulation for `ms` milliseconds. */
void cf_run(struct cluster_fixture *f, uint64_t ms);
/* Runs until `pred` holds, for at most `ms` milliseconds. Returns whether it holds. */
bool cf_run_until(struct cluster_fixture *f, bool (*pred)(struct cluster_fixture *f), uint64_t ms);

/* Returns the running leader with the highest term, or CF_MEMBERS_MAX if there is none. */
unsigned cf_leader(struct cluster_fixture *f);
/* Waits for a leader that a majority of the running members follows, and returns it. */
unsigned cf_wait_leader(struct cluster_fixture *f);
/* Waits until all running members have applied their whole log, up to the same index. */
void cf_settle(struct cluster_fixture *f);
/* Waits as cf_settle does, then checks each member's invariants and compares HashKV, membership and
 * versions. Returns 0, or ERR_TIMED_OUT or ERR_MISMATCH with a description in `error`. */
int cf_equal(struct cluster_fixture *f, struct buf *error);
/* Like cf_equal, but prints the difference and aborts. */
void cf_check_equal(struct cluster_fixture *f);

/* ---- requests ---- */

struct cf_request {
    union {
        struct core_request req;
        union core_any_request as;
    };
    bool is_done;
    bool is_freed_when_done;
};

/* Initializes a request whose reply sets `is_done`. */
void cf_request_init(struct cf_request *q, enum core_kind kind);
/* Submits `q` to member `i` without waiting. `q` must stay valid until `is_done` is set. */
void cf_submit(struct cluster_fixture *f, unsigned i, struct cf_request *q);
/* Submits `q`, waits for the reply and returns its error. Cancels the request after 60 s. */
int cf_call(struct cluster_fixture *f, unsigned i, struct cf_request *q);
/* Initializes `q` as a Put and submits it without waiting. */
void cf_put_begin(struct cluster_fixture *f, unsigned i, struct cf_request *q, const char *key,
                  const char *value);
/* Puts a key through member `i` and waits for the reply. */
int cf_put(struct cluster_fixture *f, unsigned i, const char *key, const char *value);
/* Proposes an encoded request of type `which` (WIRE_INTERNAL_*) and waits for the reply. */
int cf_propose(struct cluster_fixture *f, unsigned i, uint32_t which, struct slice body);
/* Appends the value of `key` to `out`. Returns ERR_NOT_FOUND if the key does not exist. */
int cf_get(struct cluster_fixture *f, unsigned i, const char *key, bool is_serializable,
           struct buf *out);
/* Computes HashKV on member `i` at `rev` (0: the current revision). */
int cf_hash(struct cluster_fixture *f, unsigned i, int64_t rev, struct mvcc_hash_value *out);
/* Performs a membership change. `*id` is the target member, and receives the ID of an added member.
 * `url` is the peer URL, or NULL. */
int cf_conf(struct cluster_fixture *f, unsigned i, enum core_member_op op, uint64_t *id,
            const char *url);
/* Transfers leadership to the member whose ID is `to`. */
int cf_transfer(struct cluster_fixture *f, unsigned i, uint64_t to);
/* Returns the status of member `i`, which must be running. */
struct core_status cf_status(struct cluster_fixture *f, unsigned i);

#endif
