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
#include "service/service.h"

struct quorum_check_request {
    struct quorum_check *owner;
    void *handle;                   /* NULL: no request is in flight */
    struct backup_quorum_hash hash; /* the response; revision 0: none */
    bool has_no_live_key; /* the response of a Cairn member whose hash is not comparable */
};

struct quorum_check {
    /* Input. */
    struct driver *driver;
    struct backup_uploader *uploader;
    const struct service_peers *peers; /* NULL: there are no peers */
    uint64_t timeout_ms;               /* of a request, without the time to read the database */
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
    struct quorum_check_request requests[RAFT_MEMBERS_MAX];
    size_t voter_count;
    int64_t revision;
};

/* Finds the value that more than half of `member_count` members returned. That count includes
 * members that did not respond. Returns false if there is no majority. No I/O. */
bool backup_quorum_hash_find(const struct backup_quorum_hash *responses, size_t count,
                             size_t member_count, struct backup_quorum_hash *out);
/* Starts a round at `revision`, which ends with backup_uploader_hash_done, possibly before this
 * call returns. Returns false instead if a round is running or the check is stopped. */
bool quorum_check_begin(struct quorum_check *c, int64_t revision);
/* Cancels the requests to peers, and starts no further round. Idempotent. */
void quorum_check_stop(struct quorum_check *c);
/* Stops, and calls on_ended(arg) once when the local hash request has completed, possibly before
 * returning. */
void quorum_check_drain(struct quorum_check *c, void (*on_ended)(void *arg), void *arg);

#endif
