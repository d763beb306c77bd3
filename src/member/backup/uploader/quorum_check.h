/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares this member's HashKV with that of the other voters before a base backup is uploaded.
 *
 * A member with wrong data would upload a base backup that matches its own hash. The uploader
 * therefore starts a round at the revision of each base backup, and uploads it only if a majority
 * of the voters returns the same hash as this member:
 *
 *     local HashKV, and /members/hashkv of all voters (etcd too) -> find the majority -> uploader
 *
 * The base backup records the hash, and verification compares a trial restore with it. A round
 * reads all keys on all voters. It ends as soon as a majority is known.
 *
 * The caller owns the struct. Zero it, set the input fields, and keep it until the callback of
 * quorum_check_drain.
 *
 * Thread: main.
 */
#ifndef BACKUP_UPLOADER_QUORUM_CHECK_H
#define BACKUP_UPLOADER_QUORUM_CHECK_H

#include "backup/uploader/uploader.h"
#include "driver/driver.h"
#include "service/peer_hashes.h"

struct quorum_check {
    /* Input. */
    struct driver *driver;
    struct backup_uploader *uploader;
    struct peer_hashes hashes; /* only its `peers` */
    uint64_t timeout_ms;       /* of a request, without the time to read the database */
    /* Output. */
    bool is_outvoted; /* a majority agreed on another hash twice in a row; final */
    /* Private. */
    struct core_hash local;
    bool is_local_pending;
    bool is_running;
    bool is_stopped;
    bool was_contradicted; /* in the previous round */
    void (*on_ended)(void *arg);
    void *ended_arg;
    size_t voter_count;
    int64_t revision;
};

/* Starts a round at `revision`, which ends with backup_uploader_hash_done, possibly before this
 * call returns. Returns false instead if a round is running or the check is stopped. */
bool quorum_check_begin(struct quorum_check *c, int64_t revision);
/* Cancels the requests to peers, and starts no further round. Idempotent. */
void quorum_check_stop(struct quorum_check *c);
/* Stops, and calls on_ended(arg) once when the local hash request has completed, possibly before
 * returning. */
void quorum_check_drain(struct quorum_check *c, void (*on_ended)(void *arg), void *arg);

#endif
