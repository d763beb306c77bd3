/* SPDX-License-Identifier: Apache-2.0
 *
 * ctl/member_query: what members of Cairn say of themselves beyond etcd's status: the level they are
 * at.  Others answer UNIMPLEMENTED.
 *
 * Ownership   Texts live in the cli's arena.   Thread main.
 * Failure     non-zero: exit status with ctl->fail set.
 */
#ifndef CTL_MEMBER_QUERY_H
#define CTL_MEMBER_QUERY_H

#include "ctl/ctl.h"
#include "schema/compat_version.h"

#define CTL_METHOD_UPGRADE_STATUS "/cairnpb.Upgrade/Status"

struct ctl_versions {
    struct semver version; /* X.Y.0 */
    struct semver highest; /* that its program can be */
    struct semver cluster;
};
/* The answer of CTL_METHOD_UPGRADE_STATUS. */
MUST_USE int ctl_versions_decode(struct ctl *c, struct slice msg, struct ctl_versions *out);

/* --peer-urls cut at commas. */
MUST_USE int ctl_parse_peer_urls(struct ctl *c, char ***out, size_t *out_count);
MUST_USE int ctl_fetch_members(struct ctl *c, struct client *client,
                               Etcdserverpb__MemberListResponse *out);
/* By its id in hex, else by its name; NULL: there is none, or two have this name. */
const Etcdserverpb__Member *ctl_member_find(const Etcdserverpb__MemberListResponse *list,
                                            struct slice name_or_id);
/* The same in the list that this client is told; *id stays when there is none. */
MUST_USE int ctl_resolve_member(struct ctl *c, struct client *client, struct slice name_or_id,
                                uint64_t *id);
/* All members, each with an address: one that was never started is an error.  In the cli's arena. */
MUST_USE int ctl_fetch_started_members(struct ctl *c, Etcdserverpb__MemberListResponse *out);
/* A client to this one only. */
MUST_USE int ctl_connect_member(struct ctl *c, const Etcdserverpb__Member *m, struct client **out);
/* "member ID (name) what"; returns the exit status. */
int ctl_fail_member(struct ctl *c, const Etcdserverpb__Member *m, const char *what);

#endif
