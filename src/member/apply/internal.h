/* SPDX-License-Identifier: Apache-2.0
 *
 * State and functions shared by the files of the apply module.
 *
 * `req`, `v2` and the union hold the current entry, which is decoded once, from apply_begin to
 * apply_run. `is_v2` selects between `req` and `v2`. The other fields are replicated state that has
 * no store of its own.
 *
 * Invariants: only the union member named by req.which is valid. Alarms, versions and the downgrade
 * state equal what the backend holds, including its write buffer.
 * Thread: main.
 */
#ifndef APPLY_INTERNAL_H
#define APPLY_INTERNAL_H

#include "apply/apply.h"
#include "base/arena.h"

struct apply {
    struct apply_options o;
    struct arena arena; /* reset for each entry */
    struct wire_internal req;
    bool is_v2;
    struct wire_v2_request v2;
    union {
        struct wire_put_req put;
        struct wire_delete_req del;
        struct wire_compaction_req compaction;
        struct wire_txn_req txn;
        struct wire_standby standby;
    };
    struct schema_alarm *alarms; /* unique by (member, type), in order of activation */
    size_t alarm_count;
    bool has_changed_alarms; /* since apply_create */
    struct semver cluster_version;
    struct semver storage_version;
    struct schema_downgrade downgrade;
};

/* Applies an AlarmRequest (alarm.c). */
int apply_alarm_request(struct apply *a, struct buf *body, struct apply_result *out);
/* Applies a cluster version, member attributes or downgrade request (cluster.c). */
int apply_cluster_request(struct apply *a, struct apply_result *out);
/* Applies a v2 request. Only the cluster version and member attributes have an effect. */
int apply_v2_request(struct apply *a, struct apply_result *out);
/* Returns the identity with which the current entry was proposed. */
struct auth_info apply_entry_identity(const struct apply *a);
/* Checks a UserGet or RoleGet: users may read their own record and their own roles. */
int apply_authorize_auth_get(struct apply *a, const struct auth_info *identity, uint32_t which,
                             struct slice body);
/* Applies a request for which apply_is_auth_request is true. */
int apply_auth_request(struct apply *a, const struct apply_context *ctx, struct buf *body);
/* Returns 0, or the auth error that rejects the current entry (authorize.c). */
int apply_authorize_entry(struct apply *a);
/* Applies a lease grant, revoke or checkpoint. */
int apply_lease_request(struct apply *a, uint64_t now_ms, struct buf *body);
/* Applies wire_standby.leases. Returns a decoding error, which is fatal. */
MUST_USE int apply_lease_copy(struct apply *a, struct slice leases);

#endif
