/* SPDX-License-Identifier: Apache-2.0 */
#include "raft/text.h"

#include <inttypes.h>

#include "raft/internal.h"

struct trace_text {
    enum log_level level;
    /* Directives: %x and %d print the next value in hex or decimal, %m as a message type and %r as
     * a role. %P and %V print the subject as a progress or a conf change. %C, %L and %E print the
     * raft's configuration, log and voters. */
    const char *format;
};

static const struct trace_text trace_texts[RAFT_TRACE_KIND_COUNT] = {
    [RAFT_TRACE_CREATED] = {LOG_INFO, "newRaft %x [peers: [%E], term: %d, commit: %d, applied: "
                                      "%d, lastindex: %d, lastterm: %d]"},
    [RAFT_TRACE_CONFIG] = {LOG_INFO, "%x switched to configuration %C"},
    [RAFT_TRACE_BECAME_FOLLOWER] = {LOG_INFO, "%x became follower at term %d"},
    [RAFT_TRACE_BECAME_CANDIDATE] = {LOG_INFO, "%x became candidate at term %d"},
    [RAFT_TRACE_BECAME_PRE_CANDIDATE] = {LOG_INFO, "%x became pre-candidate at term %d"},
    [RAFT_TRACE_BECAME_LEADER] = {LOG_INFO, "%x became leader at term %d"},
    [RAFT_TRACE_CAMPAIGN_AS_LEADER] = {LOG_DEBUG, "%x ignoring MsgHup because already leader"},
    [RAFT_TRACE_UNPROMOTABLE] = {LOG_WARN, "%x is unpromotable and can not campaign"},
    [RAFT_TRACE_CAMPAIGN_PENDING_CONF] = {LOG_WARN,
                                          "%x cannot campaign at term %d since there are still "
                                          "pending configuration changes to apply"},
    [RAFT_TRACE_CAMPAIGN] = {LOG_INFO, "%x is starting a new election at term %d"},
    [RAFT_TRACE_SENT_VOTE_REQUEST] =
        {LOG_INFO, "%x [logterm: %d, index: %d] sent %m request to %x at term %d"},
    [RAFT_TRACE_VOTE_RECEIVED] = {LOG_INFO, "%x received %m from %x at term %d"},
    [RAFT_TRACE_VOTE_REJECTION_RECEIVED] = {LOG_INFO,
                                            "%x received %m rejection from %x at term %d"},
    [RAFT_TRACE_VOTE_COUNT] = {LOG_INFO, "%x has received %d %m votes and %d vote rejections"},
    [RAFT_TRACE_VOTE_LEASE] = {LOG_INFO,
                               "%x [logterm: %d, index: %d, vote: %x] ignored %m from %x "
                               "[logterm: %d, index: %d] at term %d: lease is not expired "
                               "(remaining ticks: %d)"},
    [RAFT_TRACE_VOTE_CAST] = {LOG_INFO, "%x [logterm: %d, index: %d, vote: %x] cast %m for %x "
                                        "[logterm: %d, index: %d] at term %d"},
    [RAFT_TRACE_VOTE_REJECTED] = {LOG_INFO,
                                  "%x [logterm: %d, index: %d, vote: %x] rejected %m from %x "
                                  "[logterm: %d, index: %d] at term %d"},
    [RAFT_TRACE_TIMEOUT_NOW] = {LOG_INFO, "%x [term %d] received MsgTimeoutNow from %x and "
                                          "starts an election to get leadership."},
    [RAFT_TRACE_TIMEOUT_NOW_IGNORED] = {LOG_DEBUG,
                                        "%x [term %d state %r] ignored MsgTimeoutNow from %x"},
    [RAFT_TRACE_QUORUM_LOST] = {LOG_WARN, "%x stepped down to follower since quorum is not active"},
    [RAFT_TRACE_HIGHER_TERM] =
        {LOG_INFO, "%x [term: %d] received a %m message with higher term from %x [term: %d]"},
    [RAFT_TRACE_LOWER_TERM] =
        {LOG_INFO, "%x [term: %d] ignored a %m message with lower term from %x [term: %d]"},
    [RAFT_TRACE_STALE_APPEND] = {LOG_INFO,
                                 "%x [term: %d] ignored entry appends from a MsgStorageAppendResp "
                                 "message with lower term [term: %d]"},
    [RAFT_TRACE_DROP_NO_LEADER] = {LOG_INFO, "%x no leader at term %d; dropping proposal"},
    [RAFT_TRACE_DROP_TRANSFERRING] =
        {LOG_DEBUG, "%x [term %d] transfer leadership to %x is in progress; dropping proposal"},
    [RAFT_TRACE_DROP_UNCOMMITTED] = {LOG_WARN,
                                     "%x appending new entries to log would exceed uncommitted "
                                     "entry size limit; dropping proposal"},
    [RAFT_TRACE_CONF_PENDING] = {LOG_INFO,
                                 "%x ignoring conf change %V at config %C: possible unapplied "
                                 "conf change at index %d (applied to %d)"},
    [RAFT_TRACE_CONF_JOINT] = {LOG_INFO, "%x ignoring conf change %V at config %C: must "
                                         "transition out of joint config first"},
    [RAFT_TRACE_CONF_EMPTY] = {LOG_INFO, "%x ignoring conf change %V at config %C: not in joint "
                                         "state; refusing empty conf change"},
    [RAFT_TRACE_AUTO_LEAVE] = {LOG_INFO,
                               "initiating automatic transition out of joint configuration %C"},
    [RAFT_TRACE_AUTO_LEAVE_DROPPED] = {LOG_DEBUG,
                                       "not initiating automatic transition out of joint "
                                       "configuration %C: raft proposal dropped"},
    [RAFT_TRACE_APPEND_REJECTED] = {LOG_DEBUG, "%x [logterm: %d, index: %d] rejected MsgApp "
                                               "[logterm: %d, index: %d] from %x"},
    [RAFT_TRACE_REJECTION] = {LOG_DEBUG, "%x received MsgAppResp(rejected, hint: (index %d, "
                                         "term %d)) from %x for index %d"},
    [RAFT_TRACE_PROGRESS_DECREASED] = {LOG_DEBUG, "%x decreased progress of %x to [%P]"},
    [RAFT_TRACE_SNAPSHOT_INACTIVE] =
        {LOG_DEBUG, "ignore sending snapshot to %x since it is not recently active"},
    [RAFT_TRACE_SNAPSHOT_NONE] = {LOG_DEBUG, "%x failed to send snapshot to %x because snapshot is "
                                             "temporarily unavailable"},
    [RAFT_TRACE_SNAPSHOT_SENT] = {LOG_DEBUG,
                                  "%x [firstindex: %d, commit: %d] sent snapshot[index: %d, "
                                  "term: %d] to %x [%P]"},
    [RAFT_TRACE_PAUSED] = {LOG_DEBUG, "%x paused sending replication messages to %x [%P]"},
    [RAFT_TRACE_SNAPSHOT_RECOVERED] = {LOG_DEBUG,
                                       "%x recovered from needing snapshot, resumed sending "
                                       "replication messages to %x [%P]"},
    [RAFT_TRACE_SNAPSHOT_SUCCEEDED] =
        {LOG_DEBUG, "%x snapshot succeeded, resumed sending replication messages to %x [%P]"},
    [RAFT_TRACE_SNAPSHOT_FAILED] =
        {LOG_DEBUG, "%x snapshot failed, resumed sending replication messages to %x [%P]"},
    [RAFT_TRACE_UNREACHABLE] = {LOG_DEBUG,
                                "%x failed to send message to %x because it is unreachable [%P]"},
    [RAFT_TRACE_NO_PROGRESS] = {LOG_DEBUG, "%x no progress available for %x"},
    [RAFT_TRACE_SNAPSHOT_RESTORED] = {LOG_INFO,
                                      "%x [commit: %d] restored snapshot [index: %d, term: %d]"},
    [RAFT_TRACE_SNAPSHOT_IGNORED] = {LOG_INFO,
                                     "%x [commit: %d] ignored snapshot [index: %d, term: %d]"},
    [RAFT_TRACE_SNAPSHOT_NOT_MEMBER] = {LOG_WARN,
                                        "%x attempted to restore snapshot but it is not in the "
                                        "ConfState; should never happen"},
    [RAFT_TRACE_SNAPSHOT_FAST_FORWARD] =
        {LOG_INFO, "%x [commit: %d, lastindex: %d, lastterm: %d] fast-forwarded commit to "
                   "snapshot [index: %d, term: %d]"},
    [RAFT_TRACE_RESTORED] = {LOG_INFO, "%x [commit: %d, lastindex: %d, lastterm: %d] restored "
                                       "snapshot [index: %d, term: %d]"},
    [RAFT_TRACE_RESTORING] = {LOG_INFO,
                              "log [%L] starts to restore snapshot [index: %d, term: %d]"},
    [RAFT_TRACE_TRANSFER_LEARNER] = {LOG_DEBUG, "%x is learner. Ignored transferring leadership"},
    [RAFT_TRACE_TRANSFER_SAME] =
        {LOG_INFO,
         "%x [term %d] transfer leadership to %x is in progress, ignores request to same node"},
    [RAFT_TRACE_TRANSFER_ABORTED] = {LOG_INFO,
                                     "%x [term %d] abort previous transferring leadership to %x"},
    [RAFT_TRACE_TRANSFER_SELF] = {LOG_DEBUG,
                                  "%x is already leader. Ignored transferring leadership to self"},
    [RAFT_TRACE_TRANSFER_STARTED] = {LOG_INFO, "%x [term %d] starts to transfer leadership to %x"},
    [RAFT_TRACE_TRANSFER_IMMEDIATE] =
        {LOG_INFO, "%x sends MsgTimeoutNow to %x immediately as %y already has up-to-date log"},
    [RAFT_TRACE_TRANSFER_CAUGHT_UP] = {LOG_INFO,
                                       "%x sent MsgTimeoutNow to %x after received MsgAppResp"},
    [RAFT_TRACE_TRANSFER_NO_LEADER] = {LOG_INFO,
                                       "%x no leader at term %d; dropping leader transfer msg"},
    [RAFT_TRACE_FORGET_LEASE] = {LOG_ERROR, "ignoring MsgForgetLeader due to ReadOnlyLeaseBased"},
    [RAFT_TRACE_FORGET] = {LOG_INFO, "%x forgetting leader %x at term %d"},
    [RAFT_TRACE_READ_NO_LEADER] = {LOG_INFO, "%x no leader at term %d; dropping index reading msg"},
    [RAFT_TRACE_LOG_CONFLICT] = {LOG_INFO, "found conflict at index %d [existing term: %d, "
                                           "conflicting term: %d]"},
    [RAFT_TRACE_LOG_REPLACED] = {LOG_INFO, "replace the unstable entries from index %d"},
    [RAFT_TRACE_LOG_TRUNCATED] = {LOG_INFO, "truncate the unstable entries before index %d"},
    [RAFT_TRACE_STABLE_MISSING] = {LOG_INFO,
                                   "entry at index %d missing from unstable log; ignoring"},
    [RAFT_TRACE_STABLE_SNAPSHOT] = {LOG_INFO,
                                    "entry at index %d matched unstable snapshot; ignoring"},
    [RAFT_TRACE_STABLE_MISMATCH] = {LOG_INFO,
                                    "entry at (index,term)=(%d,%d) mismatched with entry at "
                                    "(%z,%d) in unstable log; ignoring"},
};

static const char *const message_types[] = {
    "MsgHup",
    "MsgBeat",
    "MsgProp",
    "MsgApp",
    "MsgAppResp",
    "MsgVote",
    "MsgVoteResp",
    "MsgSnap",
    "MsgHeartbeat",
    "MsgHeartbeatResp",
    "MsgUnreachable",
    "MsgSnapStatus",
    "MsgCheckQuorum",
    "MsgTransferLeader",
    "MsgTimeoutNow",
    "MsgReadIndex",
    "MsgReadIndexResp",
    "MsgPreVote",
    "MsgPreVoteResp",
    "MsgStorageAppend",
    "MsgStorageAppendResp",
    "MsgStorageApply",
    "MsgStorageApplyResp",
    "MsgForgetLeader",
};

const char *raft_text_message_type(unsigned type)
{
    return type < ARRAY_LEN(message_types) ? message_types[type] : "?";
}

void raft_text_ids(struct buf *out, const struct raft_ids *ids)
{
    buf_append_byte(out, '(');
    for (uint32_t i = 0; i < ids->count; i++) {
        buf_printf(out, "%s%" PRIx64, i > 0 ? " " : "", ids->ids[i]);
    }
    buf_append_byte(out, ')');
}

void raft_text_conf(struct buf *out, const struct raft_conf_state *c)
{
    buf_append_cstr(out, "voters=");
    raft_text_ids(out, &c->voters);
    if (c->voters_outgoing.count > 0) {
        buf_append_cstr(out, "&&");
        raft_text_ids(out, &c->voters_outgoing);
    }
    if (c->learners.count > 0) {
        buf_append_cstr(out, " learners=");
        raft_text_ids(out, &c->learners);
    }
    if (c->learners_next.count > 0) {
        buf_append_cstr(out, " learners_next=");
        raft_text_ids(out, &c->learners_next);
    }
    if (c->auto_leave) {
        buf_append_cstr(out, " autoleave");
    }
}

void raft_text_progress(struct buf *out, const struct raft_progress *pr)
{
    static const char *const states[] = {"StateProbe", "StateReplicate", "StateSnapshot"};
    buf_printf(out, "%s match=%" PRIu64 " next=%" PRIu64, states[pr->state], pr->match, pr->next);
    if (pr->is_learner) {
        buf_append_cstr(out, " learner");
    }
    if (raft_progress_is_paused(pr)) {
        buf_append_cstr(out, " paused");
    }
    if (pr->pending_snapshot > 0) {
        buf_printf(out, " pendingSnap=%" PRIu64, pr->pending_snapshot);
    }
    if (!pr->recent_active) {
        buf_append_cstr(out, " inactive");
    }
    if (pr->inflights.count > 0) {
        buf_printf(out, " inflight=%u", pr->inflights.count);
        if (raft_inflights_is_full(&pr->inflights)) {
            buf_append_cstr(out, "[full]");
        }
    }
}

const char *raft_text_role(enum raft_role role)
{
    static const char *const names[] = {"StateFollower", "StateCandidate", "StateLeader",
                                        "StatePreCandidate"};
    return names[role];
}

static void text_log(struct buf *out, const struct raft_log *l)
{
    buf_printf(out,
               "committed=%" PRIu64 ", applied=%" PRIu64 ", applying=%" PRIu64
               ", unstable.offset=%" PRIu64 ", unstable.offsetInProgress=%" PRIu64
               ", len(unstable.Entries)=%" PRIu64,
               l->committed, l->applied, l->applying, l->unstable_first, l->unwritten_first,
               raft_log_last(l) + 1 - l->unstable_first);
}

static void text_voters(struct buf *out, const struct raft *r)
{
    const struct raft_members *m = &r->tracker.members;
    const char *comma = "";
    for (uint32_t i = 0; i < m->count; i++) {
        if (raft_members_is_voter(m, m->list[i].id)) {
            buf_printf(out, "%s%" PRIx64, comma, m->list[i].id);
            comma = ",";
        }
    }
}

static void text_conf_change(struct buf *out, const struct raft_conf_change_v2 *cc)
{
    static const char *const transitions[] = {"ConfChangeTransitionAuto",
                                              "ConfChangeTransitionJointImplicit",
                                              "ConfChangeTransitionJointExplicit"};
    static const char *const types[] = {"ConfChangeAddNode", "ConfChangeRemoveNode",
                                        "ConfChangeUpdateNode", "ConfChangeAddLearnerNode"};
    buf_printf(out, "transition:%s", transitions[cc->transition]);
    for (uint32_t i = 0; i < cc->count; i++) {
        buf_printf(out, " changes:{type:%s node_id:%" PRIu64 "}", types[cc->changes[i].type],
                   cc->changes[i].node_id);
    }
}

static void text_directive(struct buf *out, char d, const struct raft *r,
                           const struct raft_trace_line *line, size_t *next)
{
    switch (d) {
    case 'x': buf_printf(out, "%" PRIx64, line->v[(*next)++]); break;
    case 'y': buf_printf(out, "%" PRIx64, line->v[*next - 1]); break; /* repeat previous */
    case 'z': buf_printf(out, "%" PRIu64, line->v[0]); break;         /* repeat first */
    case 'd': buf_printf(out, "%" PRIu64, line->v[(*next)++]); break;
    case 'm': buf_append_cstr(out, raft_text_message_type((unsigned)line->v[(*next)++])); break;
    case 'r': buf_append_cstr(out, raft_text_role((enum raft_role)line->v[(*next)++])); break;
    case 'P': raft_text_progress(out, line->subject); break;
    case 'V': text_conf_change(out, line->subject); break;
    case 'C': raft_text_conf(out, &r->tracker.members.conf); break;
    case 'L': text_log(out, &r->log); break;
    case 'E': text_voters(out, r); break;
    default: ensure(false);
    }
}

enum log_level raft_text_level(enum raft_trace_kind kind)
{
    return trace_texts[kind].level;
}

enum log_level raft_text_trace(struct buf *out, const struct raft *r,
                               const struct raft_trace_line *line)
{
    const struct trace_text *t = &trace_texts[line->kind];
    size_t next = 0;
    ensure(t->format != NULL);
    for (const char *f = t->format; *f != '\0'; f++) {
        if (*f != '%') {
            buf_append_byte(out, (uint8_t)*f);
        } else {
            text_directive(out, *++f, r, line, &next);
        }
    }
    return t->level;
}
