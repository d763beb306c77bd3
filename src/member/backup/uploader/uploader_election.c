/* SPDX-License-Identifier: Apache-2.0 */
#include "backup/uploader/uploader_election.h"

#include "base/err.h"
#include "wire/kv.h"

enum state_field {
    F_MEMBER = 1,
    F_REPO_ID,
    F_IS_ELIGIBLE,
    F_IS_FAILING,
    F_IS_UPLOADING,
    F_IS_LEADER,
    F_TIMELINE,
    F_REVISION,
    F_HISTORY,
    F_POINT,
    F_LAG,
    F_HAS_POINT,
    F_CHECK_REVISION,
    F_CHECK_TIME,
    F_CHECK_FOUND,
    F_PIECES,
    F_PIECES_TOTAL,
    F_TIMELINE_ID,
    F_TIMELINE_REVISION,
    F_AUTH_KEY_ID,
    F_RECIPIENTS_ID,
    F_COUNT,
};

/* ---- encoding ---- */

void backup_member_state_encode(const struct backup_member_state *w, struct buf *out)
{
    const uint64_t n[F_COUNT] = {
        [F_MEMBER] = w->member_id,
        [F_REPO_ID] = w->repo_id,
        [F_IS_ELIGIBLE] = w->is_eligible,
        [F_IS_FAILING] = w->is_failing,
        [F_IS_UPLOADING] = w->is_uploading,
        [F_IS_LEADER] = w->is_leader,
        [F_TIMELINE] = w->timeline,
        [F_REVISION] = (uint64_t)w->revision,
        [F_HISTORY] = (uint64_t)w->history_rev,
        [F_POINT] = (uint64_t)w->point_s,
        [F_LAG] = w->lag_ms,
        [F_HAS_POINT] = w->has_point,
        [F_CHECK_REVISION] = (uint64_t)w->verification.revision,
        [F_CHECK_TIME] = (uint64_t)w->verification.time_s,
        [F_CHECK_FOUND] = w->verification.outcome,
        [F_PIECES] = w->pieces,
        [F_PIECES_TOTAL] = w->pieces_total,
        [F_AUTH_KEY_ID] = w->auth_key_id,
        [F_RECIPIENTS_ID] = w->recipients_id,
        [F_TIMELINE_ID] = w->timeline_id,
        [F_TIMELINE_REVISION] = (uint64_t)w->timeline_revision,
    };
    for (uint32_t i = F_MEMBER; i < F_COUNT; i++) {
        wire_append_u64(out, i, n[i]);
    }
}

int backup_member_state_decode(struct slice in, struct backup_member_state *out)
{
    uint64_t n[F_COUNT] = {0};
    struct wire_scan s;
    if (in.len > BACKUP_MEMBER_STATE_BYTES_MAX) {
        return ERR_MALFORMED;
    }
    for (wire_scan_init(&s, in); wire_scan_next(&s);) {
        if (s.type == WIRE_VARINT && s.field < F_COUNT) {
            n[s.field] = s.number;
        }
    }
    if (s.err != 0 || n[F_MEMBER] == 0 || n[F_TIMELINE] > BACKUP_TIMELINES_MAX ||
        n[F_REVISION] > (uint64_t)BACKUP_REV_MAX || n[F_HISTORY] > INT64_MAX ||
        n[F_POINT] > INT64_MAX / 1000 || n[F_CHECK_REVISION] > (uint64_t)BACKUP_REV_MAX ||
        n[F_CHECK_TIME] > INT64_MAX / 1000 || n[F_CHECK_FOUND] > BACKUP_INTACT ||
        n[F_PIECES_TOTAL] > BACKUP_PIECES_MAX || n[F_PIECES] > n[F_PIECES_TOTAL] ||
        n[F_TIMELINE_REVISION] > (uint64_t)BACKUP_REV_MAX) {
        return ERR_MALFORMED;
    }
    *out = (struct backup_member_state){
        .member_id = n[F_MEMBER],
        .repo_id = n[F_REPO_ID],
        .is_eligible = n[F_IS_ELIGIBLE] != 0,
        .is_failing = n[F_IS_FAILING] != 0,
        .is_uploading = n[F_IS_UPLOADING] != 0,
        .is_leader = n[F_IS_LEADER] != 0,
        .timeline = (uint32_t)n[F_TIMELINE],
        .revision = (int64_t)n[F_REVISION],
        .history_rev = (int64_t)n[F_HISTORY],
        .point_s = (int64_t)n[F_POINT],
        .lag_ms = n[F_LAG],
        .has_point = n[F_HAS_POINT] != 0,
        .verification = {(int64_t)n[F_CHECK_REVISION], (int64_t)n[F_CHECK_TIME],
                         (enum backup_verify_outcome)n[F_CHECK_FOUND]},
        .pieces = (uint32_t)n[F_PIECES],
        .pieces_total = (uint32_t)n[F_PIECES_TOTAL],
        .auth_key_id = n[F_AUTH_KEY_ID],
        .recipients_id = n[F_RECIPIENTS_ID],
        .timeline_id = n[F_TIMELINE_ID],
        .timeline_revision = (int64_t)n[F_TIMELINE_REVISION],
    };
    return 0;
}

/* ---- election ---- */

/* Returns the highest uploaded revision that any member knows in the newest timeline. */
static int64_t end_of_log(const struct backup_member_state *states, size_t count)
{
    const struct backup_member_state *best = &states[0];
    for (size_t i = 1; i < count; i++) {
        const struct backup_member_state *w = &states[i];
        if (w->timeline > best->timeline ||
            (w->timeline == best->timeline && w->revision > best->revision)) {
            best = w;
        }
    }
    return best->revision;
}

/* The lowest rank wins. A higher bit is a more important criterion. */
static unsigned rank(const struct backup_member_state *w, int64_t end)
{
    bool has_gap = end > 0 && w->history_rev > end;
    return (w->is_failing ? 8U : 0) | (has_gap ? 4U : 0) | (w->is_uploading ? 0 : 2U) |
           (w->is_leader ? 1U : 0);
}

size_t backup_elect_uploader(const struct backup_member_state *states, size_t count)
{
    size_t winner = count;
    int64_t end = count == 0 ? 0 : end_of_log(states, count);
    for (size_t i = 0; i < count; i++) {
        const struct backup_member_state *w = &states[i];
        unsigned r = rank(w, end);
        unsigned best = winner == count ? 0 : rank(&states[winner], end);
        if (w->is_eligible && (winner == count || r < best ||
                               (r == best && w->member_id < states[winner].member_id))) {
            winner = i;
        }
    }
    return winner;
}
