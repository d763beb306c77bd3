/* SPDX-License-Identifier: Apache-2.0
 *
 * Verifies a stopped member's database against its WAL, and rebuilds it after a disk has lost writes:
 * it chooses a complete *base* and replays the WAL onto a copy of it. README.md has the design.
 *
 * Invariants:
 * R1  The member's files and the snapshot are only read.
 * R2  The WAL is never replayed onto data that is known to be incomplete, or across a gap.
 * R3  A result is exact only if every byte of it was under a checksum.
 *
 * Thread: main, in a program without a running member; blocks.
 */
#ifndef RESCUE_RESCUE_H
#define RESCUE_RESCUE_H

#include "backup/datadir/offline_member.h"
#include "driver/wal_replay.h"

struct rescue_config {
    struct env *env;
    struct offline_member_dirs from;
    /* A new directory that becomes a data directory with the result as its database. NULL: only run
     * the checks that need no copy. */
    const char *to;
    bool repairs;            /* false: fail unless the member's own database can be used */
    const char *base;        /* with `repairs`: a plain snapshot with a verified hash, or NULL */
    offline_clone_fn *clone; /* may be NULL */
    struct env_wait wait;
    /* Called often. `total` is 0 if it is unknown. May be NULL, like `poll`. */
    void (*on_progress)(void *arg, const char *step, uint64_t done, uint64_t total);
    void (*poll)(void *arg); /* called often while the event loop is not running */
    void *arg;
};

enum rescue_base {
    RESCUE_BASE_DATABASE,
    RESCUE_BASE_SNAPSHOT,
    RESCUE_BASE_EMPTY,
    RESCUE_BASE_INTACT_START,
};

enum rescue_verdict {
    RESCUE_EXACT,
    RESCUE_NO_LOSS_DETECTED, /* it used pages without a checksum */
    RESCUE_USERS_UNVERIFIED, /* such pages have users or roles, which the WAL changes */
    RESCUE_UNCONFIRMED,      /* the snapshot may be from another cluster */
    RESCUE_MAY_LACK_WRITES,  /* the end of the WAL is damaged or missing */
};

struct rescue_report {
    enum rescue_base base;
    enum rescue_verdict verdict;
    struct buf damage; /* the database's first fault; empty if it has none */
    struct wal_replay_result replayed;
    uint64_t keys;
    uint64_t unverified_keys; /* their values have no checksum and are not in the WAL */
    struct wal_metadata ids;
    raft_term last_term;
    int64_t last_write_ms; /* as in struct offline_member */
    struct membership members;
};

/* Fills `out`; call rescue_report_deinit even after a failure. Returns ERR_CORRUPT (no usable base),
 * ERR_MISMATCH (the snapshot does not fit), ERR_LOCKED, an error of offline_member_open, or the
 * disk's, with a text in `error`. Memory: about 70 bytes per record and 50 per entry, and the key
 * index. */
MUST_USE int rescue_run(const struct rescue_config *conf, struct rescue_report *out,
                        struct buf *error);
/* Frees the report's contents. It may be zeroed. */
void rescue_report_deinit(struct rescue_report *report);
/* Returns the verdict as a static phrase. */
const char *rescue_verdict_text(enum rescue_verdict verdict);

#endif
