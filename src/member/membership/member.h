/* SPDX-License-Identifier: Apache-2.0
 *
 * Cluster members and the member list: JSON, IDs and configuration changes.
 *
 * All members must compute the same IDs, write the same JSON and reject the same changes, or the
 * cluster diverges. A struct membership is a plain value. To apply a configuration change, call
 * membership_conf_change_check and then membership_conf_change_apply. The caller persists the
 * reported effect (member_put, schema_remove_member) and starts or stops the peer.
 *
 * Invariants (membership_check):
 * - I1: member IDs and removed IDs are each ascending and unique.
 * - I2: no ID is both a member and removed.
 *
 * Ownership: a member owns its strings, and a list owns its members. Adding or removing a member
 * invalidates pointers into the list.
 * Thread: any, one at a time; member_put on the main thread.
 * Limits: SCHEMA_MEMBERS_MAX.
 * Errors: ERR_RPC_* is a normal rejection. ERR_MALFORMED is invalid JSON; a member that applies
 * such an entry must halt.
 * See peer-protocol 1, 4.5, 4.7, 6.6; storage-formats 2.3; test/unit/membership/.
 */
#ifndef MEMBER_MEMBER_H
#define MEMBER_MEMBER_H

#include "base/strv.h"
#include "raft/types.h"
#include "schema/schema.h"

/* Limits for the peer URLs of one request. A committed entry from etcd may exceed them. */
enum { MEMBER_URLS_MAX = 1024, MEMBER_URLS_BYTES_MAX = 64 << 10 };

struct member {
    uint64_t id;
    char *name; /* never NULL; "" until the member has started and published it */
    struct strv peer_urls;
    struct strv client_urls;
    bool is_learner;
};

/* Initializes a member with ID 0, an empty name and no URLs. */
void member_init(struct member *m);
/* Frees the member's strings. */
void member_deinit(struct member *m);
/* Makes a deep copy into the uninitialized `out`. */
void member_copy(struct member *out, const struct member *from);
/* Returns true if one of `urls` is, as text, a peer URL of the member. */
bool member_has_any_peer_url(const struct member *m, const struct strv *urls);
/* Returns true if the member has a name, like etcd's IsStarted. */
static inline bool member_is_started(const struct member *m)
{
    return m->name[0] != '\0';
}

/* ---- JSON (storage-formats 2.3) ---- */

/* Appends the member's JSON, byte for byte as etcd writes it. */
void member_json(struct buf *out, const struct member *m);
/* Parses JSON into the initialized *m. Keys may have any order and case, and unknown keys are
 * skipped. Absent fields keep their values, so set the ID from the bucket key first. On error
 * (ERR_MALFORMED, ERR_LIMIT) *m is unchanged. */
MUST_USE int member_json_parse(struct slice json, struct member *m);
/* Appends {"peerURLs":..,"isLearner":..}, the v2 store's raftAttributes. */
void member_raft_attributes_json(struct buf *out, const struct member *m);
/* Appends {"name":..,"clientURLs":..}, the v2 store's attributes. */
void member_attributes_json(struct buf *out, const struct member *m);

/* The context of a ConfChange. Corresponds to etcd's ConfigChangeContext. */
struct member_context {
    struct member member;
    bool is_promote;
};

/* Frees a parsed context. */
void member_context_deinit(struct member_context *c);
/* Parses a context, with the errors of member_json_parse. The caller owns *out on success. */
MUST_USE int member_context_parse(struct slice json, struct member_context *out);
/* Appends the context of a promotion: {"id":N,"peerURLs":null,"isPromote":true}. */
void member_promote_json(struct buf *out, uint64_t id);

/* ---- IDs ---- */

/* Computes a member ID as etcd does: the first 8 bytes of a SHA-1 of sorted URLs, token and time.
 *
 * token   the cluster token at bootstrap; "" for a member added at run time.
 * unix_s  seconds since the epoch; negative to omit the time. */
uint64_t member_id_compute(const struct strv *peer_urls, const char *token, int64_t unix_s);

/* ---- member list ---- */

struct membership {
    struct member *members;
    size_t count;
    uint64_t *removed;
    size_t removed_count;
};

/* Initializes an empty list. */
void membership_init(struct membership *ms);
/* Frees all members and leaves the list empty. */
void membership_deinit(struct membership *ms);
/* Asserts I1 and I2. */
void membership_check(const struct membership *ms);
/* Builds the list from the result of schema_boot_load. Returns ERR_CORRUPT for an invalid member
 * record. */
MUST_USE int membership_load(struct membership *out, const struct schema_boot *boot);

/* Returns the member with `id`, or NULL. */
struct member *membership_find(const struct membership *ms, uint64_t id);
/* Returns the member called `name`, or NULL unless there is exactly one. */
struct member *membership_find_name(const struct membership *ms, const char *name);
/* Returns true if `id` was removed from the cluster. */
bool membership_is_removed(const struct membership *ms, uint64_t id);
/* Moves *m, whose ID must be new, into the list and returns its new address. */
struct member *membership_add(struct membership *ms, struct member *m);
/* Removes the member, if present, and records its ID as removed. */
void membership_remove(struct membership *ms, uint64_t id);
/* Records `id`, which must not be a member (I2), as removed. */
void membership_mark_removed(struct membership *ms, uint64_t id);
/* Computes the ID of a new cluster: the first 8 bytes of a SHA-1 of the member IDs. */
uint64_t membership_cluster_id(const struct membership *ms);
/* Builds Raft's configuration from the list. A list from etcd's database must first be corrected
 * (membership/replay.h). Returns ERR_LIMIT for more than RAFT_MEMBERS_MAX voters or learners. */
MUST_USE int membership_conf_state(const struct membership *ms, struct raft_conf_state *out);
/* Returns the number of voters. */
size_t membership_voter_count(const struct membership *ms);
/* Returns the number of learners. */
size_t membership_learner_count(const struct membership *ms);

/* Writes the member to the `members` bucket. */
void member_put(struct backend *b, const struct member *m);
/* Replaces the buckets `members` and `members_removed` with the list. Returns 0 or the error of
 * the write transaction `tx`. */
MUST_USE int membership_tx_replace(struct bolt_tx *tx, const struct membership *ms);

/* ---- configuration changes (peer-protocol 4.7) ---- */

/* Checks that Raft can represent the result of a change. Returns 0,
 * ERR_RPC_MEMBER_NOT_ENOUGH_STARTED if it removes the last voter, on which etcd panics, or above
 * RAFT_MEMBERS_MAX, ERR_RPC_TOO_MANY_LEARNERS for a learner and ERR_RPC_NOT_CAPABLE for a voter. */
MUST_USE int membership_limits_check(const struct membership *ms,
                                     const struct raft_conf_change *cc);

/* Validates a committed change, like etcd's ValidateConfigurationChange.
 *
 * Returns 0, ERR_RPC_MEMBER_NOT_FOUND (also for a removed ID), ERR_RPC_MEMBER_EXISTS,
 * ERR_RPC_PEER_URL_EXISTS, ERR_RPC_TOO_MANY_LEARNERS, ERR_RPC_MEMBER_NOT_LEARNER,
 * ERR_RPC_MEMBER_BAD_URLS for an update without usable URLs, ERR_MALFORMED for another invalid
 * context, or an error of membership_limits_check. */
MUST_USE int membership_conf_change_check(const struct membership *ms,
                                          const struct raft_conf_change *cc, size_t max_learners);

enum member_effect {
    MEMBER_EFFECT_NONE,
    MEMBER_EFFECT_ADDED,
    MEMBER_EFFECT_PROMOTED,
    MEMBER_EFFECT_UPDATED, /* the peer URLs changed */
    MEMBER_EFFECT_REMOVED,
};

/* Applies a change that has passed the check, and reports its effect. ERR_MALFORMED leaves the list
 * unchanged. */
MUST_USE int membership_conf_change_apply(struct membership *ms, const struct raft_conf_change *cc,
                                          enum member_effect *out);
/* Sets the name and client URLs that a member has published. Returns ERR_RPC_MEMBER_NOT_FOUND for a
 * removed member, whose update is ignored, or ERR_NOT_FOUND for an unknown ID (etcd panics). */
MUST_USE int membership_set_attributes(struct membership *ms, uint64_t id, const char *name,
                                       const struct strv *client_urls);

/* ---- strict reconfiguration checks (peer-protocol 6.6) ---- */

/* Returns true if the started voters would still be a quorum with one more voter. A cluster of one
 * may always grow. */
bool membership_is_ready_to_add_voter(const struct membership *ms);
/* Returns true if the started voters would still be a quorum without `id`. */
bool membership_is_ready_to_remove_voter(const struct membership *ms, uint64_t id);
/* Returns true if the started voters and one promoted learner would be a quorum. */
bool membership_is_ready_to_promote(const struct membership *ms);

#endif
