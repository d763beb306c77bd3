/* SPDX-License-Identifier: Apache-2.0
 *
 * Endpoints of the peer port that the member implements: /members, /version, /leases and others
 * (peer-protocol 2.13).
 *
 * The transport checks the method and the body, and calls the endpoint's callback. It requires the
 * cluster ID for /cairn/ and the digest, and checks it for /members/hashkv if it is present. It
 * also maps errors to etcd's status codes and texts. The endpoints under
 * /cairn/ are Cairn's own and restricted to members (peer/access.h).
 *
 * Ownership: complete each struct peer_request exactly once, immediately or later, with
 * peer_reply_* or peer_request_fail, which free it. If the connection has closed, the response is
 * dropped. Slices are borrowed for the call.
 * Thread: main.
 */
#ifndef PEER_ENDPOINTS_H
#define PEER_ENDPOINTS_H

#include "base/buf.h"

struct peer_request;

/* Open to the same callers as etcd's /members/hashkv, so that divergence is also detected without
 * peer TLS. Both return only hashes. */
#define PEER_DIGEST_PATH "/members/digest/v1"
#define PEER_JOIN_PATH "/cairn/join"

/* The body of /cairn/database (protobuf fields 1 to 3): member `id` requests a copy of the
 * database. */
struct peer_resync_request {
    uint64_t id;
    uint64_t min_index;   /* the copy must have applied at least this Raft index */
    bool must_be_current; /* the copy must be as current as a linearizable read */
};

/* One callback per endpoint. `arg` is peer_config.arg. A NULL callback yields 404. */
struct peer_endpoints {
    /* Appends the JSON array of all members, without a newline: `[{"id":..}]` or `null`. */
    void (*members)(void *arg, struct buf *out);
    /* Appends {"etcdserver":..,"etcdcluster":..[,"storage":..]}. */
    void (*version)(void *arg, struct buf *out);
    /* Promotes learner `id`. `token` is the client's auth token and may be empty. `is_from_member`: see
     * peer_access_is_verified_member. */
    void (*promote)(void *arg, uint64_t id, struct slice token, bool is_from_member,
                    struct peer_request *r);
    void (*hash_kv)(void *arg, int64_t rev, struct peer_request *r); /* rev 0 = current */
    /* Both lease callbacks first wait until the current commit index is applied, or fail with
     * ERR_TIMED_OUT after 1 s. */
    void (*lease_renew)(void *arg, int64_t lease_id, struct peer_request *r);
    void (*lease_ttl)(void *arg, int64_t lease_id, bool wants_keys, struct peer_request *r);
    /* Responds after a linearizable read. */
    void (*downgrade_enabled)(void *arg, struct peer_request *r);
    /* Appends this member's backup status (backup/uploader/status.h). Returning false yields 404
     * with `out` as its text. */
    bool (*backup)(void *arg, struct slice body, struct buf *out);
    /* Requests the hash of a chunk of records (membership/record_body.h). */
    void (*digest)(void *arg, struct slice body, struct peer_request *r);
    /* Requests a range of records (membership/record_body.h). */
    void (*records)(void *arg, struct slice body, struct peer_request *r);
    /* Requests a database for a member whose own is corrupt. Send it with peer_send_snapshot. */
    void (*database)(void *arg, const struct peer_resync_request *resync, struct peer_request *r);
    /* Requests an admission or a promotion (api/join.proto). ERR_UNSUPPORTED yields 404. */
    void (*join)(void *arg, struct slice body, struct peer_request *r);
    /* Appends the status of membership/machine_status.h. Also called after peer_transport_stop. */
    void (*restore_status)(void *arg, struct buf *out);
};

/* Return the caller's address, and the common name of its certificate or "". They may be called only
 * from the endpoint's callback, and the result is valid until that returns. */
const char *peer_request_address(const struct peer_request *r);
const char *peer_request_common_name(const struct peer_request *r);

/* Responds with etcd's status and text for `err` on this endpoint. */
void peer_request_fail(struct peer_request *r, int err);

/* Responds to `promote` with the member list. */
void peer_reply_members(struct peer_request *r, struct slice json);
struct peer_hash_kv {
    int64_t rev; /* the store's current revision */
    uint32_t hash;
    int64_t compact_rev; /* -1 if never compacted */
    int64_t hash_rev;
};
/* Responds to `hash_kv`. */
void peer_reply_hash_kv(struct peer_request *r, const struct peer_hash_kv *h);
/* Responds to `lease_renew`. */
void peer_reply_lease_renew(struct peer_request *r, int64_t lease_id, int64_t ttl_s);
struct peer_lease_ttl {
    int64_t lease_id;
    int64_t ttl_s;
    int64_t granted_ttl_s;
    struct slice keys; /* the encoded `keys` fields of a LeaseTimeToLiveResponse */
};
/* Responds to `lease_ttl`. */
void peer_reply_lease_ttl(struct peer_request *r, const struct peer_lease_ttl *l);
/* Responds to `records`, `digest` or `join` with an encoded body. */
void peer_reply_protobuf(struct peer_request *r, struct slice body);
/* Responds to `database` with an empty 200; the snapshot follows separately. */
void peer_reply_accepted(struct peer_request *r);
/* Responds to `downgrade_enabled`. */
void peer_reply_downgrade(struct peer_request *r, bool is_enabled);

#endif
