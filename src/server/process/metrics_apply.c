/* SPDX-License-Identifier: Apache-2.0
 *
 * Records etcd_server_apply_duration_seconds. The core has no clock, so a Ready is timed as a whole
 * and each request gets an equal share.
 */
#include "process/internal.h"
#include "wire/kv.h"

static const struct {
    uint32_t which;
    const char *op;
} ops[] = {
    {WIRE_INTERNAL_PUT, "Put"},
    {WIRE_INTERNAL_TXN, "Txn"},
    {WIRE_INTERNAL_DELETE_RANGE, "DeleteRange"},
    {WIRE_INTERNAL_V2, "PUT"}, /* etcd 3.5 uses it for members and the cluster version */
    {WIRE_INTERNAL_LEASE_GRANT, "LeaseGrant"},
    {WIRE_INTERNAL_LEASE_REVOKE, "LeaseRevoke"},
    {WIRE_INTERNAL_LEASE_CHECKPOINT, "LeaseCheckpoint"},
    {WIRE_INTERNAL_COMPACTION, "Compaction"},
    {WIRE_INTERNAL_STANDBY, "Standby"},
    {WIRE_INTERNAL_RANGE, "Range"},
    {WIRE_INTERNAL_ALARM, "Alarm"},
    {WIRE_INTERNAL_AUTHENTICATE, "Authenticate"},
    {WIRE_INTERNAL_AUTH_ENABLE, "AuthEnable"},
    {WIRE_INTERNAL_AUTH_DISABLE, "AuthDisable"},
    {WIRE_INTERNAL_AUTH_USER_ADD, "AuthUserAdd"},
    {WIRE_INTERNAL_AUTH_USER_DELETE, "AuthUserDelete"},
    {WIRE_INTERNAL_AUTH_USER_GET, "AuthUserGet"},
    {WIRE_INTERNAL_AUTH_USER_CHANGE_PASSWORD, "AuthUserChangePassword"},
    {WIRE_INTERNAL_AUTH_USER_GRANT_ROLE, "AuthUserGrantRole"},
    {WIRE_INTERNAL_AUTH_USER_REVOKE_ROLE, "AuthUserRevokeRole"},
    {WIRE_INTERNAL_AUTH_USER_LIST, "AuthUserList"},
    {WIRE_INTERNAL_AUTH_ROLE_LIST, "AuthRoleList"},
    {WIRE_INTERNAL_AUTH_ROLE_ADD, "AuthRoleAdd"},
    {WIRE_INTERNAL_AUTH_ROLE_DELETE, "AuthRoleDelete"},
    {WIRE_INTERNAL_AUTH_ROLE_GET, "AuthRoleGet"},
    {WIRE_INTERNAL_AUTH_ROLE_GRANT_PERMISSION, "AuthRoleGrantPermission"},
    {WIRE_INTERNAL_AUTH_ROLE_REVOKE_PERMISSION, "AuthRoleRevokePermission"},
    {WIRE_INTERNAL_CLUSTER_VERSION_SET, "ClusterVersionSet"},
    {WIRE_INTERNAL_MEMBER_ATTR_SET, "ClusterMemberAttrSet"},
    {WIRE_INTERNAL_DOWNGRADE_INFO_SET, "DowngradeInfoSet"},
    {WIRE_INTERNAL_DOWNGRADE_VERSION_TEST, "DowngradeVersionTest"},
};

/* Returns NULL for request types that etcd does not time. */
static struct metric_series *series_of(struct server *s, uint32_t which, bool is_ok)
{
    _Static_assert(ARRAY_LEN(ops) <= SERVER_OPS_MAX, "one series for each");
    for (size_t i = 0; i < ARRAY_LEN(ops); i++) {
        if (ops[i].which != which) {
            continue;
        }
        struct metric_series **series = &s->apply_series[i][is_ok];
        if (*series == NULL) {
            const char *version = which == WIRE_INTERNAL_V2 ? "v2" : "v3";
            const char *labels[] = {ops[i].op, is_ok ? "true" : "false", version};
            *series = metrics_with(s->parts->metrics, METRIC_SERVER_APPLY_DURATION_SECONDS, labels);
        }
        return *series;
    }
    return NULL;
}

void server_applied(void *arg, const struct core_apply_count *kinds, size_t count, uint64_t ns)
{
    struct server *s = arg;
    uint64_t all = 0;
    for (size_t i = 0; i < count; i++) {
        all += kinds[i].count;
    }
    double each_s = (double)ns / 1e9 / (double)all;
    for (size_t i = 0; i < count; i++) {
        struct metric_series *series = series_of(s, kinds[i].which, kinds[i].is_ok);
        if (series != NULL) {
            metric_observe_many(series, each_s, kinds[i].count);
        }
    }
}
