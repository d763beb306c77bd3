/* SPDX-License-Identifier: Apache-2.0
 *
 * Collects the hash that a majority of the members has at one revision, and stores it in the
 * backup's change log (backup/quorum_hash.h). Backup verification compares a trial restore with
 * that hash.
 *
 *     new base backup -> local HashKV, and /members/hashkv of all peers (etcd too)
 *                     -> find the majority -> change log
 *
 * A round is also due when the repository has no recent verification result, because the member
 * that uploaded the base backup may have stopped before verifying it.
 *
 * A round reads all keys on all members. Only one runs at a time, and at most one hash is stored
 * per QUORUM_CHECK_PERIOD_MS, or per QUORUM_CHECK_FAILED_MS after a failed verification. Without a
 * majority, the round is repeated after QUORUM_CHECK_RETRY_MS. If the revision was compacted
 * meanwhile, it is repeated with a newer one after QUORUM_CHECK_COMPACTED_MS.
 *
 * The caller owns the struct. Zero it, set the input fields, and keep it until the callback of
 * quorum_check_drain.
 *
 * Thread: main.
 */
#ifndef BACKUP_QUORUM_CHECK_H
#define BACKUP_QUORUM_CHECK_H

#include "backup/presence_check.h"
#include "backup/uploader.h"
#include "driver/driver.h"
#include "service/service.h"

enum {
    QUORUM_CHECK_PEERS_MAX = 2 * RAFT_MEMBERS_MAX, /* voters and learners */
    QUORUM_CHECK_TICK_MS = 1000,
    QUORUM_CHECK_PERIOD_MS = 12 * 3600 * 1000,
    QUORUM_CHECK_FAILED_MS = 3600 * 1000,
    QUORUM_CHECK_RETRY_MS = 600000,
    QUORUM_CHECK_COMPACTED_MS = 5000
};

struct quorum_check_request {
    struct quorum_check *owner;
    void *handle; /* NULL: no request is in flight */
};

struct quorum_check {
    /* Input. */
    struct driver *driver;
    struct backup_uploader *uploader;
    struct backup_presence_check *presence_check;
    const struct service_peers *peers; /* NULL: there are no peers */
    uint64_t timeout_ms;
    /* A quorum hash has reached the repository, so the backup can be verified. May be NULL. */
    void (*on_stored)(void *arg);
    void *arg;
    /* Output. */
    bool lacks_majority; /* in the last round */
    /* Private. */
    struct env_timer timer;
    struct core_hash local;
    bool is_local_pending;
    bool is_stopped;
    void (*on_ended)(void *arg);
    void *ended_arg;
    struct quorum_check_request requests[QUORUM_CHECK_PEERS_MAX];
    struct backup_quorum_hash hashes[QUORUM_CHECK_PEERS_MAX + 1];
    size_t hash_count;
    size_t pending_count; /* outstanding responses, including the local hash */
    size_t member_count;
    int64_t revision;
    uint64_t base_backups; /* the uploader's count at the last successful round */
    uint64_t stored_count; /* the uploader's count at the last on_stored */
    uint64_t next_ms;
    uint64_t stored_ms; /* when the last hash reached the repository; 0: never */
};

/* Starts checking every QUORUM_CHECK_TICK_MS whether a round is due. */
void quorum_check_start(struct quorum_check *c);
/* Stops the timer and cancels the requests to peers. Idempotent. */
void quorum_check_stop(struct quorum_check *c);
/* Stops, and calls on_ended(arg) once when the local hash request has completed, possibly before
 * returning. */
void quorum_check_drain(struct quorum_check *c, void (*on_ended)(void *arg), void *arg);

#endif
