/* SPDX-License-Identifier: Apache-2.0
 *
 * Structured trace events for Raft's decisions. text.h formats them.
 *
 * Each kind corresponds to one log line of etcd's raft, so a listener can print the same text. The
 * comment on a kind lists the values in `v`, in order, and the type of `subject` if there is one.
 * Without a listener, an event costs one pointer test.
 */
#ifndef RAFT_TRACE_H
#define RAFT_TRACE_H

#include "raft/raft.h"

enum { RAFT_TRACE_VALUES_MAX = 10 };

enum raft_trace_kind {
    /* lifecycle */
    RAFT_TRACE_CREATED,              /* id, term, commit, applied, last index, last term */
    RAFT_TRACE_CONFIG,               /* id; a new configuration is active */
    RAFT_TRACE_BECAME_FOLLOWER,      /* id, term */
    RAFT_TRACE_BECAME_CANDIDATE,     /* id, term */
    RAFT_TRACE_BECAME_PRE_CANDIDATE, /* id, term */
    RAFT_TRACE_BECAME_LEADER,        /* id, term */
    /* elections */
    RAFT_TRACE_CAMPAIGN_AS_LEADER,      /* id */
    RAFT_TRACE_UNPROMOTABLE,            /* id */
    RAFT_TRACE_CAMPAIGN_PENDING_CONF,   /* id, term */
    RAFT_TRACE_CAMPAIGN,                /* id, term */
    RAFT_TRACE_SENT_VOTE_REQUEST,       /* id, last term, last index, message type, to, term */
    RAFT_TRACE_VOTE_RECEIVED,           /* id, message type, from, term */
    RAFT_TRACE_VOTE_REJECTION_RECEIVED, /* id, message type, from, term */
    RAFT_TRACE_VOTE_COUNT,              /* id, granted, message type, rejected */
    /* id, last term, last index, vote, type, from, its last term and index, term, lease ticks */
    RAFT_TRACE_VOTE_LEASE,
    /* id, last term, last index, vote, type, from, its last term and index, term */
    RAFT_TRACE_VOTE_CAST,
    RAFT_TRACE_VOTE_REJECTED,
    RAFT_TRACE_TIMEOUT_NOW,         /* id, term, from */
    RAFT_TRACE_TIMEOUT_NOW_IGNORED, /* id, term, role, from */
    RAFT_TRACE_QUORUM_LOST,         /* id */
    /* terms */
    RAFT_TRACE_HIGHER_TERM,  /* id, term, message type, from, its term */
    RAFT_TRACE_LOWER_TERM,   /* id, term, message type, from, its term */
    RAFT_TRACE_STALE_APPEND, /* id, term, ack's term */
    /* proposals and conf changes */
    RAFT_TRACE_DROP_NO_LEADER,    /* id, term */
    RAFT_TRACE_DROP_TRANSFERRING, /* id, term, transferee */
    RAFT_TRACE_DROP_UNCOMMITTED,  /* id */
    RAFT_TRACE_CONF_PENDING, /* id, pending index, applied; subject struct raft_conf_change_v2 */
    RAFT_TRACE_CONF_JOINT,   /* id; subject struct raft_conf_change_v2 */
    RAFT_TRACE_CONF_EMPTY,   /* id; subject struct raft_conf_change_v2 */
    RAFT_TRACE_AUTO_LEAVE,   /* no values */
    RAFT_TRACE_AUTO_LEAVE_DROPPED, /* no values */
    /* replication */
    RAFT_TRACE_APPEND_REJECTED,    /* id, our term there, index, log term, index, from */
    RAFT_TRACE_REJECTION,          /* id, hint, log term, from, index */
    RAFT_TRACE_PROGRESS_DECREASED, /* id, member; subject struct raft_progress */
    RAFT_TRACE_SNAPSHOT_INACTIVE,  /* member */
    RAFT_TRACE_SNAPSHOT_NONE,      /* id, member */
    RAFT_TRACE_SNAPSHOT_SENT, /* id, first, commit, index, term, member; subject raft_progress */
    RAFT_TRACE_PAUSED,        /* id, member; subject struct raft_progress */
    RAFT_TRACE_SNAPSHOT_RECOVERED, /* id, member; subject struct raft_progress */
    RAFT_TRACE_SNAPSHOT_SUCCEEDED, /* id, member; subject struct raft_progress */
    RAFT_TRACE_SNAPSHOT_FAILED,    /* id, member; subject struct raft_progress */
    RAFT_TRACE_UNREACHABLE,        /* id, member; subject struct raft_progress */
    RAFT_TRACE_NO_PROGRESS,        /* id, member */
    /* snapshots received */
    RAFT_TRACE_SNAPSHOT_RESTORED,     /* id, commit, index, term */
    RAFT_TRACE_SNAPSHOT_IGNORED,      /* id, commit, index, term */
    RAFT_TRACE_SNAPSHOT_NOT_MEMBER,   /* id */
    RAFT_TRACE_SNAPSHOT_FAST_FORWARD, /* id, commit, last index, last term, index, term */
    RAFT_TRACE_RESTORED,              /* id, commit, last index, last term, index, term */
    RAFT_TRACE_RESTORING,             /* index, term */
    /* transfer, forget, reads */
    RAFT_TRACE_TRANSFER_LEARNER,   /* id */
    RAFT_TRACE_TRANSFER_SAME,      /* id, term, member */
    RAFT_TRACE_TRANSFER_ABORTED,   /* id, term, member */
    RAFT_TRACE_TRANSFER_SELF,      /* id */
    RAFT_TRACE_TRANSFER_STARTED,   /* id, term, member */
    RAFT_TRACE_TRANSFER_IMMEDIATE, /* id, member */
    RAFT_TRACE_TRANSFER_CAUGHT_UP, /* id, member */
    RAFT_TRACE_TRANSFER_NO_LEADER, /* id, term */
    RAFT_TRACE_FORGET_LEASE,       /* no values */
    RAFT_TRACE_FORGET,             /* id, leader, term */
    RAFT_TRACE_READ_NO_LEADER,     /* id, term */
    /* log */
    RAFT_TRACE_LOG_CONFLICT,    /* index, existing term, conflicting term */
    RAFT_TRACE_LOG_REPLACED,    /* index */
    RAFT_TRACE_LOG_TRUNCATED,   /* index */
    RAFT_TRACE_STABLE_MISSING,  /* index */
    RAFT_TRACE_STABLE_SNAPSHOT, /* index */
    RAFT_TRACE_STABLE_MISMATCH, /* index, acknowledged term, our term */
    RAFT_TRACE_KIND_COUNT,
};

struct raft_trace_line {
    enum raft_trace_kind kind;
    uint64_t v[RAFT_TRACE_VALUES_MAX];
    const void *subject;
};

struct raft_tracer {
    void (*fn)(void *arg, const struct raft *r, const struct raft_trace_line *line);
    void *arg;
    const struct raft *raft;
};

/* Emits an event of kind `what`, with subject `about` and the given values. */
#define RAFT_TRACE_WITH_SUBJECT(tracer, what, about, ...)                                          \
    do {                                                                                           \
        const struct raft_tracer *t_ = (tracer);                                                   \
        if (t_->fn != NULL) {                                                                      \
            const struct raft_trace_line line_ = {                                                 \
                .kind = (what), .v = {__VA_ARGS__}, .subject = (about)};                           \
            t_->fn(t_->arg, t_->raft, &line_);                                                     \
        }                                                                                          \
    } while (0)

/* Emits an event without a subject. */
#define RAFT_TRACE(tracer, what, ...) RAFT_TRACE_WITH_SUBJECT(tracer, what, NULL, __VA_ARGS__)

#endif
