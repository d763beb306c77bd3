/* SPDX-License-Identifier: Apache-2.0
 *
 * The v2 store JSON in `.snap` files and MsgSnap: members, removed members and cluster version.
 *
 * etcd 3.5 and 3.6 read their member list from it and panic if its shape is unexpected. The encoder
 * writes the full form without WatcherHub and Stats. The decoder accepts the output of any etcd in
 * any order and skips other subtrees.
 *
 * Thread: any. Limits: those of membership/member.h, and JSON_DEPTH_MAX.
 * See storage-formats 4.3; peer-protocol 4.10; test/unit/membership/v2store_test.c.
 */
#ifndef MEMBER_V2STORE_H
#define MEMBER_V2STORE_H

#include "membership/member.h"

struct v2store {
    struct membership membership;
    struct semver cluster_version; /* unset if the store has none */
};

/* Appends the JSON. An unset `cluster_version` omits the version node. */
void v2store_encode(struct buf *out, const struct membership *ms, struct semver cluster_version);
/* Parses the JSON; the caller owns out->membership. Returns ERR_MALFORMED for invalid JSON or a
 * member without valid raftAttributes, or ERR_LIMIT. */
MUST_USE int v2store_decode(struct slice json, struct v2store *out);

/* Returns true if a snapshot's JSON holds keys, users or roles of the v2 API. Stops at the first
 * one, so the rest may be arbitrarily large or deep. Empty input (etcd 3.7) holds none. */
bool v2store_has_user_data(struct slice json);
/* Returns true if a normal log entry shows that the cluster has v2 data: it writes some, or it
 * expires TTLs (SYNC, proposed only while a key has one). Membership updates, reads and deletes do
 * not count. */
bool v2store_is_user_write(struct slice entry_data);

#endif
