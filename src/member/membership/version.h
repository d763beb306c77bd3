/* SPDX-License-Identifier: Apache-2.0
 *
 * Version rules for downgrades and for joining a cluster.
 *
 * A member with a version that the cluster does not support crashes etcd members or is stopped by
 * them. The leader's decision on the cluster version is in core/version.c.
 *
 * Thread: any. See peer-protocol 6.2, 6.4, 6.5; architecture.md, Compatibility version;
 * test/unit/membership/version_test.c.
 */
#ifndef MEMBER_VERSION_H
#define MEMBER_VERSION_H

#include "membership/peer_body.h"

/* One member's /version response. `is_known` is false if it did not respond. */
struct member_version_info {
    uint64_t id;
    bool is_known;
    struct member_versions versions;
};

/* ---- Downgrade RPC ---- */

/* Parses a target such as "3.6" or "3.6.0" into X.Y.0. Returns ERR_RPC_DOWNGRADE_FORMAT if it is
 * invalid. */
MUST_USE int version_target_parse(struct slice text, struct semver *out);
/* Returns ERR_RPC_DOWNGRADE_INVALID unless `target` is one minor version below `cluster` and at
 * least 3.5. Otherwise returns ERR_RPC_DOWNGRADE_IN_PROGRESS if `downgrade` is enabled, or 0. */
MUST_USE int version_downgrade_check(struct semver cluster, struct semver target,
                                     const struct schema_downgrade *downgrade);

/* ---- joining ---- */

/* Derives the version of the cluster that a member joins from the other members' responses. Returns
 * ERR_VERSION if none reports a cluster version, or any reports an unsupported one. */
MUST_USE int version_of_joined_cluster(const struct member_version_info *others, size_t count,
                                       struct semver *out);

#endif
