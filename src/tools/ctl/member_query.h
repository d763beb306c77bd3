/* SPDX-License-Identifier: Apache-2.0
 *
 * Helpers for commands that work with individual members: the member list, lookup by name, direct
 * connections, and the compatibility version.
 *
 * Results live in the CLI's arena. Functions that can fail return 0, or an exit status with
 * ctl.fail set.
 *
 * Thread: main.
 */
#ifndef CTL_MEMBER_QUERY_H
#define CTL_MEMBER_QUERY_H

#include "ctl/ctl.h"
#include "schema/compat_version.h"

/* Returns a Cairn member's versions. etcd responds with UNIMPLEMENTED. */
#define CTL_METHOD_UPGRADE_STATUS "/cairnpb.Upgrade/Status"

struct ctl_versions {
    struct semver version; /* current compatibility version, X.Y.0 */
    struct semver highest; /* its pin, or the highest version that its binary supports */
    struct semver cluster;
};
/* Parses "X.Y.Z" as X.Y.0. Returns a zeroed version for any other text. */
struct semver ctl_minor_version(struct slice text);
/* Decodes the response of CTL_METHOD_UPGRADE_STATUS. */
MUST_USE int ctl_versions_decode(struct ctl *c, struct slice msg, struct ctl_versions *out);

/* Splits --peer-urls at commas. Fails if the flag is empty. */
MUST_USE int ctl_parse_peer_urls(struct ctl *c, char ***out, size_t *out_count);
/* Fetches the member list with a linearizable read. */
MUST_USE int ctl_fetch_members(struct ctl *c, struct client *client,
                               Etcdserverpb__MemberListResponse *out);
/* Fetches the responding member's own list, which needs no quorum and may be stale. `raw` receives
 * the encoded response and may be NULL. */
MUST_USE int ctl_fetch_local_members(struct ctl *c, struct client *client,
                                     Etcdserverpb__MemberListResponse *out, struct buf *raw);
/* Finds a member by hexadecimal ID, or else by name. Returns NULL if there is none or the name is
 * ambiguous. */
const Etcdserverpb__Member *ctl_member_find(const Etcdserverpb__MemberListResponse *list,
                                            struct slice name_or_id);
/* Fetches the member list and looks up a member like ctl_member_find. Leaves *id unchanged if it is
 * not found. */
MUST_USE int ctl_resolve_member(struct ctl *c, struct client *client, struct slice name_or_id,
                                uint64_t *id);
/* Connects to the cluster and fetches the member list. Fails if a member was never started, because
 * it has no client URL. */
MUST_USE int ctl_fetch_started_members(struct ctl *c, Etcdserverpb__MemberListResponse *out);
/* Creates a client for this member only. The caller destroys *out. */
MUST_USE int ctl_connect_member(struct ctl *c, const Etcdserverpb__Member *m, struct client **out);
/* Fails with "member ID (name) " followed by `what`. Returns the exit status. */
int ctl_fail_member(struct ctl *c, const Etcdserverpb__Member *m, const char *what);

#endif
