/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/turn: see the header.
 */
#include "backup/turn.h"

#include "base/err.h"
#include "wire/kv.h"

enum word_field {
    F_MEMBER = 1,
    F_STORE,
    F_IS_WELL,
    F_IS_FAILING,
    F_IS_SHIPPING,
    F_IS_LEADER,
    F_LIFE,
    F_REVISION,
    F_HISTORY,
    F_POINT,
    F_LAG,
    F_HAS_POINT,
    F_CHECK_REVISION,
    F_CHECK_TIME,
    F_CHECK_FOUND,
    F_PIECES,
    F_PIECES_OF,
    F_TIMELINE_ID,
    F_TIMELINE_REVISION,
    F_AUTH_KEY_ID,
    F_RECIPIENTS_ID,
    F_COUNT,
};

/* ---- on its way ---- */

void backup_word_encode(const struct backup_word *w, struct buf *out)
{
    const uint64_t n[F_COUNT] = {
        [F_MEMBER] = w->member_id,
        [F_STORE] = w->store_id,
        [F_IS_WELL] = w->is_well,
        [F_IS_FAILING] = w->is_failing,
        [F_IS_SHIPPING] = w->is_shipping,
        [F_IS_LEADER] = w->is_leader,
        [F_LIFE] = w->life,
        [F_REVISION] = (uint64_t)w->revision,
        [F_HISTORY] = (uint64_t)w->history_rev,
        [F_POINT] = (uint64_t)w->point_s,
        [F_LAG] = w->lag_ms,
        [F_HAS_POINT] = w->has_point,
        [F_CHECK_REVISION] = (uint64_t)w->check.revision,
        [F_CHECK_TIME] = (uint64_t)w->check.time_s,
        [F_CHECK_FOUND] = w->check.found,
        [F_PIECES] = w->pieces,
        [F_PIECES_OF] = w->pieces_of,
        [F_AUTH_KEY_ID] = w->auth_key_id,
        [F_RECIPIENTS_ID] = w->recipients_id,
        [F_TIMELINE_ID] = w->timeline_id,
        [F_TIMELINE_REVISION] = (uint64_t)w->timeline_revision,
    };
    for (uint32_t i = F_MEMBER; i < F_COUNT; i++) {
        wire_append_u64(out, i, n[i]);
    }
}

int backup_word_decode(struct slice in, struct backup_word *out)
{
    uint64_t n[F_COUNT] = {0};
    struct wire_scan s;
    if (in.len > BACKUP_WORD_BYTES_MAX) {
        return ERR_MALFORMED;
    }
    for (wire_scan_init(&s, in); wire_scan_next(&s);) {
        if (s.type == WIRE_VARINT && s.field < F_COUNT) {
            n[s.field] = s.number;
        }
    }
    if (s.err != 0 || n[F_MEMBER] == 0 || n[F_LIFE] > BACKUP_LIVES_MAX ||
        n[F_REVISION] > (uint64_t)BACKUP_REV_MAX || n[F_HISTORY] > INT64_MAX ||
        n[F_POINT] > INT64_MAX / 1000 || n[F_CHECK_REVISION] > (uint64_t)BACKUP_REV_MAX ||
        n[F_CHECK_TIME] > INT64_MAX / 1000 || n[F_CHECK_FOUND] > BACKUP_INTACT ||
        n[F_PIECES_OF] > BACKUP_PIECES_MAX || n[F_PIECES] > n[F_PIECES_OF] ||
        n[F_TIMELINE_REVISION] > (uint64_t)BACKUP_REV_MAX) {
        return ERR_MALFORMED;
    }
    *out = (struct backup_word){
        .member_id = n[F_MEMBER],
        .store_id = n[F_STORE],
        .is_well = n[F_IS_WELL] != 0,
        .is_failing = n[F_IS_FAILING] != 0,
        .is_shipping = n[F_IS_SHIPPING] != 0,
        .is_leader = n[F_IS_LEADER] != 0,
        .life = (uint32_t)n[F_LIFE],
        .revision = (int64_t)n[F_REVISION],
        .history_rev = (int64_t)n[F_HISTORY],
        .point_s = (int64_t)n[F_POINT],
        .lag_ms = n[F_LAG],
        .has_point = n[F_HAS_POINT] != 0,
        .check = {(int64_t)n[F_CHECK_REVISION], (int64_t)n[F_CHECK_TIME],
                  (enum backup_found)n[F_CHECK_FOUND]},
        .pieces = (uint32_t)n[F_PIECES],
        .pieces_of = (uint32_t)n[F_PIECES_OF],
        .auth_key_id = n[F_AUTH_KEY_ID],
        .recipients_id = n[F_RECIPIENTS_ID],
        .timeline_id = n[F_TIMELINE_ID],
        .timeline_revision = (int64_t)n[F_TIMELINE_REVISION],
    };
    return 0;
}

/* ---- whose turn ---- */

/* The end of the log, as far as anybody knows. */
static int64_t end_of_log(const struct backup_word *words, size_t count)
{
    const struct backup_word *best = &words[0];
    for (size_t i = 1; i < count; i++) {
        const struct backup_word *w = &words[i];
        if (w->life > best->life || (w->life == best->life && w->revision > best->revision)) {
            best = w;
        }
    }
    return best->revision;
}

/* The lowest is first; what stands before counts more. */
static unsigned rank(const struct backup_word *w, int64_t end)
{
    bool has_hole = end > 0 && w->history_rev > end;
    return (w->is_failing ? 8U : 0) | (has_hole ? 4U : 0) | (w->is_shipping ? 0 : 2U) |
           (w->is_leader ? 1U : 0);
}

size_t backup_turn(const struct backup_word *words, size_t count)
{
    size_t first = count;
    int64_t end = count == 0 ? 0 : end_of_log(words, count);
    for (size_t i = 0; i < count; i++) {
        const struct backup_word *w = &words[i];
        unsigned r = rank(w, end);
        unsigned best = first == count ? 0 : rank(&words[first], end);
        if (w->is_well &&
            (first == count || r < best || (r == best && w->member_id < words[first].member_id))) {
            first = i;
        }
    }
    return first;
}
