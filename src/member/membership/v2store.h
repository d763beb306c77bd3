/* SPDX-License-Identifier: Apache-2.0
 *
 * membership/v2store: the JSON inside a `.snap` file and a MsgSnap: members, removed members and
 * the cluster version in the shape of etcd's v2 store.
 *
 * Problem     3.5 and 3.6 take their member list from it and panic when it is not as they expect.
 * Design      Written: the full form without WatcherHub and Stats (storage-formats 4.3). Read: any
 *             etcd's, by the names in the tree, whatever the order; other subtrees are skipped.
 * Thread      any. Limits as membership; JSON_DEPTH_MAX.
 * Failure     ERR_MALFORMED: not JSON, or a member without readable raftAttributes.
 * See         storage-formats 4.3; peer-protocol 4.10; test/unit/membership/v2store_test.c.
 */
#ifndef MEMBER_V2STORE_H
#define MEMBER_V2STORE_H

#include "membership/member.h"

struct v2store {
    struct membership membership;
    struct semver cluster_version; /* none when there is none */
};

/* cluster_version none: no version node. */
void v2store_encode(struct buf *out, const struct membership *ms, struct semver cluster_version);
MUST_USE int v2store_decode(struct slice json, struct v2store *out);

/* True when the JSON of a snapshot holds keys, users or roles of the v2 API. Stops at the first
 * one, so the rest may be arbitrarily large or deep. Empty input (etcd 3.7) holds none. */
bool v2store_has_user_data(struct slice json);
/* True when the data of a normal log entry shows that the cluster has v2 data: it writes some, or
 * it expires TTLs (SYNC, proposed only while a key has one). Membership updates, reads and deletes
 * do not. */
bool v2store_is_user_write(struct slice entry_data);

#endif
