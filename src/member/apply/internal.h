/* SPDX-License-Identifier: Apache-2.0
 *
 * apply/internal: the state that the links of the chain share. Private to apply.
 *
 * Problem     Gates and effects speak of the same entry, which is decoded once; beside it stands
 *             what all entries so far have made of the cluster.
 * Design      req, v2 and the union are those of the entry between begin and run; is_v2 says which
 *             rules. The rest is replicated state that has no store of its own.
 * Invariants  Of the union only the member that req.which names means something. Alarms, versions
 *             and the downgrade equal what stands in the file and the tail.
 * Thread      main loop.
 */
#ifndef APPLY_INTERNAL_H
#define APPLY_INTERNAL_H

#include "apply/apply.h"
#include "base/arena.h"

struct apply {
    struct apply_options o;
    struct arena arena;       /* of the entry being applied */
    struct wire_internal req; /* the entry being applied */
    bool is_v2;
    struct wire_v2_request v2;
    union {
        struct wire_put_req put;
        struct wire_delete_req del;
        struct wire_compaction_req compaction;
        struct wire_txn_req txn;
    };
    struct schema_alarm *alarms; /* by (member, type) as they came */
    size_t alarm_count;
    bool has_changed_alarms; /* since the start */
    struct semver cluster_version;
    struct semver storage_version;
    struct schema_downgrade downgrade;
};

/* alarm.c: the replicated alarm table. */
int apply_alarm_request(struct apply *a, struct buf *body, struct apply_result *out);
/* cluster.c: what the log says about the cluster itself. */
int apply_cluster_request(struct apply *a, struct apply_result *out);
int apply_v2_request(struct apply *a, struct apply_result *out);
/* auth.c */
bool apply_is_auth_request(uint32_t which);
/* In whose name the entry was proposed. */
struct auth_info apply_entry_identity(const struct apply *a);
/* Checks a UserGet or RoleGet: users may read their own record and their own roles. */
int apply_authorize_auth_get(struct apply *a, const struct auth_info *identity, uint32_t which,
                             struct slice body);
int apply_auth_request(struct apply *a, const struct apply_context *ctx, struct buf *body);
/* authorize.c: 0, or why the entry being applied is refused. */
int apply_authorize_entry(struct apply *a);
/* lease.c */
int apply_lease_request(struct apply *a, uint64_t now_ms, struct buf *body);

#endif
