/* SPDX-License-Identifier: Apache-2.0
 *
 * integrity/quorum_check: behind each new image of the backup all members are asked what they have, and the
 * word of a majority goes with the log (backup/quorum_hash.h).
 *
 *     image complete -> own hash, and /members/hashkv of the others, etcd too -> judge -> the log
 *
 * Ownership   The caller's struct, zeroed, with what is marked as In; it stays until on_ended of
 *             quorum_check_drain.
 * Thread      main loop.
 * A round is also due when the repository has no recent verification result: the member that
 * uploaded the base backup may have stopped before it was verified.
 *
 * Limits      one round at a time, at most one proof in QUORUM_CHECK_PERIOD_MS: each reads all keys of all
 *             members.  After a failed verification, one in QUORUM_CHECK_FAILED_MS.
 * Failure     No majority (members are away, or behind): again after QUORUM_CHECK_RETRY_MS.  The revision
 *             was compacted meanwhile: after QUORUM_CHECK_COMPACTED_MS, with a newer one.
 */
#ifndef INTEGRITY_QUORUM_CHECK_H
#define INTEGRITY_QUORUM_CHECK_H

#include "backup/presence_check.h"
#include "backup/uploader.h"
#include "driver/driver.h"
#include "membership/corrupt_check.h"
#include "service/service.h"

enum {
    QUORUM_CHECK_TICK_MS = 1000,
    QUORUM_CHECK_PERIOD_MS = 12 * 3600 * 1000,
    QUORUM_CHECK_FAILED_MS = 3600 * 1000,
    QUORUM_CHECK_RETRY_MS = 600000,
    QUORUM_CHECK_COMPACTED_MS = 5000
};

struct quorum_check_request {
    struct quorum_check *owner;
    void *handle; /* NULL: answered, or not asked */
};

struct quorum_check {
    /* In. */
    struct driver *driver;
    struct backup_uploader *uploader;
    struct backup_presence_check *presence_check;
    const struct service_peers *peers; /* NULL: there is nobody to ask */
    uint64_t timeout_ms;
    /* A proof is in the store: a check has something to compare with.  May be NULL. */
    void (*on_stored)(void *arg);
    void *arg;
    /* Out. */
    bool lacks_majority; /* in the last round */
    /* Private. */
    struct env_timer timer;
    struct core_hash local;
    bool is_local_pending;
    bool is_stopped;
    void (*on_ended)(void *arg);
    void *ended_arg;
    struct quorum_check_request requests[CORRUPT_PEERS_MAX];
    struct backup_quorum_hash hashes[CORRUPT_PEERS_MAX + 1];
    size_t hash_count;
    size_t pending_count; /* answers that are still out, with the own one */
    size_t member_count;
    int64_t revision;
    uint64_t base_backups; /* that the shipper had sent when the last proof was made */
    uint64_t stored_count; /* that were told */
    uint64_t next_ms;
    uint64_t stored_ms; /* when the last proof reached the repository; 0: never */
};

void quorum_check_start(struct quorum_check *c);
/* No question to others is open behind it. */
void quorum_check_stop(struct quorum_check *c);
/* Behind it: on_ended once, perhaps at once, when the core has none either. */
void quorum_check_drain(struct quorum_check *c, void (*on_ended)(void *arg), void *arg);

#endif
