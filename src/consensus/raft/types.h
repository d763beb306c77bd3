/* SPDX-License-Identifier: Apache-2.0
 *
 * Value types of Raft: entries, hard state, configurations, snapshots and messages.
 *
 * raftpb.h and member/peer convert them to and from protobuf (peer-protocol 3). Entry payloads live
 * in an rcbuf that is shared by a batch of entries. Code that keeps an entry must hold a reference
 * to its `owner`.
 */
#ifndef RAFT_TYPES_H
#define RAFT_TYPES_H

#include <stdbool.h>
#include <stdint.h>

#include "base/rcbuf.h"

typedef uint64_t raft_index;
typedef uint64_t raft_term;

enum { RAFT_MEMBERS_MAX = 64 }; /* limit for each list of voters or learners */

struct raft_entry_id {
    raft_term term;
    raft_index index;
};

enum raft_entry_type {
    RAFT_ENTRY_NORMAL = 0,
    RAFT_ENTRY_CONF_CHANGE = 1,
    RAFT_ENTRY_CONF_CHANGE_V2 = 2,
};

struct raft_entry {
    raft_term term;
    raft_index index;
    enum raft_entry_type type;
    struct slice data;   /* payload; inside `owner`, static or empty */
    struct rcbuf *owner; /* holds `data`; NULL if it is static or empty */
};

/* State that must survive a restart (thesis 3.8). `vote` is 0 if none was cast in `term`. */
struct raft_hard_state {
    raft_term term;
    uint64_t vote;
    raft_index commit;
};

/* Returns true if all fields are 0. */
static inline bool raft_hard_state_is_empty(const struct raft_hard_state *hs)
{
    return hs->term == 0 && hs->vote == 0 && hs->commit == 0;
}

/* A set of member IDs, sorted in ascending order. */
struct raft_ids {
    uint32_t count;
    uint64_t ids[RAFT_MEMBERS_MAX];
};

/* A cluster configuration. It is joint if `voters_outgoing` is not empty. `learners_next` are
 * outgoing voters that become learners when the joint configuration is left. */
struct raft_conf_state {
    struct raft_ids voters;
    struct raft_ids learners;
    struct raft_ids voters_outgoing;
    struct raft_ids learners_next;
    bool auto_leave;
};

struct raft_snapshot_meta {
    raft_index index;
    raft_term term;
    struct raft_conf_state conf;
};

enum raft_conf_change_type {
    RAFT_CONF_ADD_NODE = 0,
    RAFT_CONF_REMOVE_NODE = 1,
    RAFT_CONF_UPDATE_NODE = 2,
    RAFT_CONF_ADD_LEARNER = 3,
};

struct raft_conf_change {
    uint64_t id; /* request ID, to find the waiting client */
    enum raft_conf_change_type type;
    uint64_t node_id;
    struct slice context; /* borrowed */
};

/* One operation of a ConfChange or ConfChangeV2. */
struct raft_conf_single {
    enum raft_conf_change_type type;
    uint64_t node_id; /* 0 = rejected by the state machine; has no effect */
};

enum raft_conf_transition {
    RAFT_TRANSITION_AUTO = 0,           /* simple for one operation, otherwise JOINT_IMPLICIT */
    RAFT_TRANSITION_JOINT_IMPLICIT = 1, /* joint, left automatically */
    RAFT_TRANSITION_JOINT_EXPLICIT = 2, /* joint until an empty change is proposed */
};

/* General form of a membership change. A V1 change decodes to one operation with
 * RAFT_TRANSITION_AUTO. */
struct raft_conf_change_v2 {
    enum raft_conf_transition transition;
    uint32_t count;
    struct raft_conf_single changes[RAFT_MEMBERS_MAX];
    struct slice context; /* borrowed */
};

/* Snapshot metadata and an opaque handle, which raft passes through unchanged. */
struct raft_snapshot {
    struct raft_snapshot_meta meta;
    void *handle;
};

/* Network message types, with raftpb's numbers (peer-protocol 3.1). etcd's local message types are
 * events here (raft.h). */
enum raft_message_type {
    RAFT_MSG_PROP = 2,
    RAFT_MSG_APP = 3,
    RAFT_MSG_APP_RESP = 4,
    RAFT_MSG_VOTE = 5,
    RAFT_MSG_VOTE_RESP = 6,
    RAFT_MSG_SNAP = 7,
    RAFT_MSG_HEARTBEAT = 8,
    RAFT_MSG_HEARTBEAT_RESP = 9,
    RAFT_MSG_TRANSFER_LEADER = 13,
    RAFT_MSG_TIMEOUT_NOW = 14,
    RAFT_MSG_READ_INDEX = 15,
    RAFT_MSG_READ_INDEX_RESP = 16,
    RAFT_MSG_PRE_VOTE = 17,
    RAFT_MSG_PRE_VOTE_RESP = 18,
    RAFT_MSG_TYPE_END = 19,
};

enum { RAFT_CONTEXT_BYTES_MAX = 32 }; /* etcd uses 8 (reads) and 16 ("CampaignTransfer") */

struct raft_context {
    uint8_t len;
    uint8_t bytes[RAFT_CONTEXT_BYTES_MAX];
};

/* A message between members. peer-protocol 3.3 lists the fields that each type uses.
 *
 * It differs from the wire format in two ways. `snapshot` is a pointer. For READ_INDEX and
 * READ_INDEX_RESP, the payload of the single entry is in `context` and `entries` is empty; the
 * decoder drops such a message unless it has exactly one entry. */
struct raft_message {
    enum raft_message_type type;
    uint64_t to;
    uint64_t from;
    raft_term term;     /* may be 0 only in PROP, READ_INDEX and TRANSFER_LEADER */
    raft_term log_term; /* also in PROP and HEARTBEAT, for bound proposals (propose.c) */
    raft_index index;
    raft_index commit;
    bool reject;
    raft_index reject_hint;
    const struct raft_entry *entries; /* borrowed */
    size_t entry_count;
    const struct raft_snapshot *snapshot; /* borrowed; SNAP only */
    struct raft_context context;
};

#endif
