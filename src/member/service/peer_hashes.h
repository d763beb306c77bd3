/* SPDX-License-Identifier: Apache-2.0
 *
 * Collects HashKV from other members' peer ports, for the corruption checks and for the vote on a base backup.
 *
 * Ownership: the caller zeroes the struct, sets the inputs, and keeps it while `pending` is not 0.
 * Thread: main. See peer-protocol 6.9.
 */
#ifndef SERVICE_PEER_HASHES_H
#define SERVICE_PEER_HASHES_H

#include "membership/peer_body.h"
#include "service/service.h"

struct peer_hash {
    uint64_t id;
    int64_t rev; /* as requested */
    int err;     /* as of member_hash_response_parse, or the request's; ERR_AGAIN until then */
    bool has_no_live_key; /* a Cairn member declined, because its hash is not comparable */
    struct member_hash hash;
    struct peer_hashes *owner;
    void *handle; /* NULL: no request is in flight */
};

struct peer_hashes {
    /* In. */
    const struct service_peers *peers; /* NULL: there are no peers */
    void (*on_hash)(struct peer_hashes *c, const struct peer_hash *result); /* may reset `c` */
    /* Out. */
    struct peer_hash results[2 * RAFT_MEMBERS_MAX];
    size_t count;
    size_t pending;
};

/* Requests the hash of `m` at `rev` (0: current). on_hash follows later, unless this returns false because `m` is NULL or cannot be asked. */
bool peer_hashes_request(struct peer_hashes *c, const struct member *m, int64_t rev,
                         uint64_t timeout_ms);
/* Cancels the requests and clears the results. */
void peer_hashes_reset(struct peer_hashes *c);

#endif
