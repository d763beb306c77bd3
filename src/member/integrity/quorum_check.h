/* SPDX-License-Identifier: Apache-2.0
 *
 * integrity/quorum_check: behind each new image of the backup all members are asked what they have, and the
 * word of a majority goes with the log (backup/proof.h).
 *
 *     image complete -> own hash, and /members/hashkv of the others, etcd too -> judge -> the log
 *
 * Ownership   The caller's struct, zeroed, with what is marked as In; it stays until on_ended of
 *             assembly_prove_end.
 * Thread      main loop.
 * A round is also due when the repository has no recent verification result: the member that
 * uploaded the base backup may have stopped before it was verified.
 *
 * Limits      one round at a time, at most one proof in PROVE_EACH_MS: each reads all keys of all
 *             members.  After a failed verification, one in PROVE_FAILED_MS.
 * Failure     No majority (members are away, or behind): again after PROVE_RETRY_MS.  The revision
 *             was compacted meanwhile: after PROVE_SOON_MS, with a newer one.
 */
#ifndef INTEGRITY_QUORUM_CHECK_H
#define INTEGRITY_QUORUM_CHECK_H

#include "backup/audit.h"
#include "backup/ship.h"
#include "driver/driver.h"
#include "membership/corrupt.h"
#include "service/service.h"

enum {
    PROVE_TICK_MS = 1000,
    PROVE_EACH_MS = 12 * 3600 * 1000,
    PROVE_FAILED_MS = 3600 * 1000,
    PROVE_RETRY_MS = 600000,
    PROVE_SOON_MS = 5000
};

struct assembly_prove_ask {
    struct assembly_prove *owner;
    void *ask; /* NULL: answered, or not asked */
};

struct assembly_prove {
    /* In. */
    struct driver *driver;
    struct backup_ship *ship;
    struct backup_audit *audit;
    const struct service_peers *peers; /* NULL: there is nobody to ask */
    uint64_t timeout_ms;
    /* A proof is in the store: a check has something to compare with.  May be NULL. */
    void (*on_proved)(void *arg);
    void *arg;
    /* Out. */
    bool lacks_majority; /* in the last round */
    /* Private. */
    struct env_timer timer;
    struct core_hash own;
    bool is_in_core;
    bool is_stopped;
    void (*on_ended)(void *arg);
    void *ended_arg;
    struct assembly_prove_ask asks[CORRUPT_PEERS_MAX];
    struct backup_proof said[CORRUPT_PEERS_MAX + 1];
    size_t said_count;
    size_t open_count; /* answers that are still out, with the own one */
    size_t member_count;
    int64_t revision;
    uint64_t images; /* that the shipper had sent when the last proof was made */
    uint64_t proofs; /* that were told */
    uint64_t next_ms;
    uint64_t stored_ms; /* when the last proof reached the repository; 0: never */
};

void assembly_prove_start(struct assembly_prove *p);
/* No question to others is open behind it. */
void assembly_prove_stop(struct assembly_prove *p);
/* Behind it: on_ended once, perhaps at once, when the core has none either. */
void assembly_prove_end(struct assembly_prove *p, void (*on_ended)(void *arg), void *arg);

#endif
