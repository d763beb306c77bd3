/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/uploader_election: which member brings everything into the store: a function of what each says of
 * itself.
 *
 * Problem     The work must go on when a machine dies, or when its route to the store alone is
 *             broken; and a leader that is a real etcd does nothing for a backup.
 * Design      Members tell each other a word every two seconds.  Whoever is first ships:
 *
 *                 its store answers, before one whose store does not
 *                 it still has the history behind S, the end of the log, before one with a hole
 *                 it ships already, before one that does not
 *                 a follower, before the leader
 *                 the smallest id
 *
 *             Who knows no leader, is behind, or is damaged never does.  Two at once, who do not
 *             hear each other, cost money and nothing else (backup/plan.h).
 * Thread      any.  No I/O.
 * Limits      BACKUP_MEMBER_STATE_BYTES_MAX of a word on its way.
 * Failure     ERR_MALFORMED: not a word.
 * See         test/unit/backup/uploader_election_test.c, test/fuzz/backup_status_fuzz.c
 */
#ifndef BACKUP_UPLOADER_ELECTION_H
#define BACKUP_UPLOADER_ELECTION_H

#include "backup/object_name.h"

enum { BACKUP_MEMBER_STATE_BYTES_MAX = 512 };

struct backup_member_state {
    uint64_t member_id;
    uint64_t repo_id;    /* of the place that it writes to; 0: not seen yet */
    bool is_eligible;    /* knows a leader, has applied what was committed, is not damaged */
    bool is_failing;     /* its store does not answer, or refuses */
    bool is_uploading;   /* has its turn */
    bool is_leader;      /* of raft */
    uint32_t timeline;   /* number of the newest that it knows of; 0: none */
    int64_t revision;    /* S: the store has everything of that life up to it */
    int64_t history_rev; /* what was removed from its database is at or below it */
    int64_t point_s;     /* time of S, by the store's clock */
    uint64_t lag_ms;     /* who ships: how old the newest point is */
    bool has_point;      /* and that it has one: it has not just begun */
    struct backup_verify_record verification; /* who ships: the newest one; time_s 0: none yet */
    uint32_t pieces;                          /* who ships: as backup_uploader_stats has them */
    uint32_t pieces_total;
    uint64_t timeline_id;      /* of the timeline that this cluster wrote last; 0: unknown */
    uint64_t auth_key_id;      /* backup_trust_key_id */
    uint64_t recipients_id;    /* cms_recipients_id; 0 from version 0.2.0 */
    int64_t timeline_revision; /* it wrote that one up to here; 0: unknown */
};

void backup_member_state_encode(const struct backup_member_state *w, struct buf *out);
MUST_USE int backup_member_state_decode(struct slice in, struct backup_member_state *out);

/* Index of the one whose turn it is; count: nobody's. */
size_t backup_elect_uploader(const struct backup_member_state *states, size_t count);

#endif
