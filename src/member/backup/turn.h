/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/turn: which member brings everything into the store: a function of what each says of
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
 * Limits      BACKUP_WORD_BYTES_MAX of a word on its way.
 * Failure     ERR_MALFORMED: not a word.
 * See         test/unit/backup/turn_test.c, test/fuzz/backup_word_fuzz.c
 */
#ifndef BACKUP_TURN_H
#define BACKUP_TURN_H

#include "backup/name.h"

enum { BACKUP_WORD_BYTES_MAX = 512 };

struct backup_word {
    uint64_t member_id;
    uint64_t store_id;          /* of the place that it writes to; 0: not seen yet */
    bool is_well;               /* knows a leader, has applied what was committed, is not damaged */
    bool is_failing;            /* its store does not answer, or refuses */
    bool is_shipping;           /* has its turn */
    bool is_leader;             /* of raft */
    uint32_t life;              /* number of the newest that it knows of; 0: none */
    int64_t revision;           /* S: the store has everything of that life up to it */
    int64_t history_rev;        /* what was removed from its database is at or below it */
    int64_t point_s;            /* time of S, by the store's clock */
    uint64_t lag_ms;            /* who ships: how old the newest point is */
    bool has_point;             /* and that it has one: it has not just begun */
    struct backup_result check; /* who ships: the newest one; time_s 0: none yet */
    uint32_t pieces;            /* who ships: as backup_ship_stats has them */
    uint32_t pieces_of;
    uint64_t timeline_id;      /* of the timeline that this cluster wrote last; 0: unknown */
    uint64_t auth_key_id;      /* backup_trust_key_id */
    uint64_t recipients_id;    /* cms_readers_id; 0 from version 0.2.0 */
    int64_t timeline_revision; /* it wrote that one up to here; 0: unknown */
};

void backup_word_encode(const struct backup_word *w, struct buf *out);
MUST_USE int backup_word_decode(struct slice in, struct backup_word *out);

/* Index of the one whose turn it is; count: nobody's. */
size_t backup_turn(const struct backup_word *words, size_t count);

#endif
