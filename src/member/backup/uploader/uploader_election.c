/* SPDX-License-Identifier: Apache-2.0 */
#include "backup/uploader/uploader_election.h"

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
