/* SPDX-License-Identifier: Apache-2.0
 *
 * A standby (--standby-of) is a read-only copy of another etcd or Cairn cluster, its source.
 *
 * It is an ordinary cluster of one member. A snapshot of the source seeds it, and afterward each
 * revision of one watch becomes one Raft entry. Only the source's client API is used.
 *
 *     open -> start -> stop -> drain -> close
 *
 * Invariants; docs/internals/standby.md has their threats, defenses and tests:
 * - S1: Revisions are stored without a gap or a duplicate.
 * - S2: A revision is proposed and stored whole.
 * - S3: Histories never mix: a watch's revisions are used only after its overlap was compared.
 * - S4: Only the source creates revisions.
 * - S5: The source is never changed.
 * - S6: A promotion is atomic and final. It commits only a completely built directory.
 * - S7: Clients never miss an event: a forced promotion starts above every known revision.
 * - S8: The source is not harmed: one download and one following watch at a time.
 * - S9: Users that are known to be stale get no keys.
 * Apply enforces S1 and S4. This module asserts S2, S3 and S6 to S8.
 *
 * Thread: main. See test/e2e/standby/standby_test.py; test/unit/standby.
 */
#ifndef STANDBY_STANDBY_H
#define STANDBY_STANDBY_H

#include "client/dial_tls.h"
#include "env/wait.h"
#include "metrics/metrics.h"
#include "node/node.h"

struct standby;

/* Borrowed during standby_open, except `tls`. */
struct standby_options {
    struct env_wait wait;
    const struct strv *endpoints; /* of the source; empty: --standby-of is not set */
    const char *cert;             /* file paths; "" for none */
    const char *key;
    const char *ca;
    const char *user; /* "": no login */
    const char *password;
    int64_t verify_interval_s;   /* 0: verify only on request */
    int64_t snapshot_interval_s; /* 0: after the seed, snapshots only on request */
    struct client_tls *tls;      /* zeroed; the caller reloads it, and closes it after the env */
    bool has_data;               /* the data directory holds a standby, or a promoted member */
    /* Reports the progress of the seed, about once per second. `arg` is NULL. */
    void (*on_status)(void *arg, const char *text);
};

/* Prepares `member` for node_open as a standby. An empty data directory is seeded first, which
 * blocks and runs the event loop. A promoted member ignores the endpoints, and
 * its *out only reports the status. `member` is borrowed until standby_close. Call
 * standby_switch_finish first.
 *
 * On an error, the data directory holds what it held before, and `error` describes the remedy. */
MUST_USE int standby_open(const struct standby_options *o, struct node_config *member,
                          struct standby **out, struct buf *error);
/* Starts to follow the source. `node` must be serving. After a reseed or a promotion has been
 * committed, on_restart(arg) is called once. The caller must then stop the member and start it again. */
void standby_start(struct standby *s, struct node *node, void (*on_restart)(void *arg), void *arg);
/* Stops following. Idempotent. */
void standby_stop(struct standby *s);
/* Stops following, and calls on_drained(arg) when no job uses the node, possibly before it returns.
 * Call it after the node has ended and before node_close. */
void standby_drain(struct standby *s, void (*on_drained)(void *arg), void *arg);
/* Frees `s`, which may be NULL. It must be drained, or never have been started. */
void standby_close(struct standby *s);
/* Raises the standby's health conditions in `set`. */
void standby_conditions(const struct standby *s, struct condition_set *set);
/* Sets the standby's metrics in `m`. */
void standby_collect(const struct standby *s, struct metrics *m);

#endif
