/* SPDX-License-Identifier: Apache-2.0
 *
 * Elects the member that uploads the backup, as a pure function of each member's state.
 *
 * Uploads must fail over when a machine dies or only its route to the repository breaks. The Raft
 * leader is no substitute, because it may be an etcd member. Members exchange their state every 2
 * s, and the highest-ranked one uploads. The criteria, in order:
 *
 * 1. It can reach the repository.
 * 2. It still has the history after the end of the change log, so it leaves no gap.
 * 3. It is already uploading.
 * 4. It is a follower.
 * 5. It has the lowest member ID.
 *
 * A member that knows no leader, lags behind or is corrupt is not eligible. During a partition two
 * members may upload at once. That duplicates objects but is safe (backup/chain.h).
 *
 * Thread: any. No I/O.
 * See test/unit/backup/uploader_election_test.c, test/fuzz/backup_status_fuzz.c.
 */
#ifndef BACKUP_UPLOADER_ELECTION_H
#define BACKUP_UPLOADER_ELECTION_H

#include "backup/object_name.h"

enum { BACKUP_MEMBER_STATE_BYTES_MAX = 512 };

/* The backup state that one member publishes to its peers. */
struct backup_member_state {
    uint64_t member_id;
    uint64_t repo_id;    /* of its repository; 0: not read yet */
    bool is_eligible;    /* knows a leader, has applied all committed entries, is not corrupt */
    bool is_failing;     /* its requests to the repository fail */
    bool is_uploading;   /* is the current uploader */
    bool is_leader;      /* is the Raft leader */
    uint32_t timeline;   /* number of the newest timeline that it knows; 0: none */
    int64_t revision;    /* the repository is complete up to here in that timeline */
    int64_t history_rev; /* compaction has removed no record above this revision */
    int64_t point_s;     /* time of `revision`, by the repository's clock */
    uint64_t lag_ms;     /* uploader only: age of the newest recovery point */
    bool has_point;      /* uploader only: there is a recovery point */
    struct backup_verify_record
        verification; /* uploader only: the newest result; time_s 0: none yet */
    uint32_t pieces;  /* uploader only: as in struct backup_uploader_stats */
    uint32_t pieces_total;
    uint64_t timeline_id;      /* of the timeline that this cluster wrote last; 0: unknown */
    uint64_t auth_key_id;      /* backup_trust_key_id */
    uint64_t recipients_id;    /* cms_recipients_id; 0 from version 0.2.0 */
    int64_t timeline_revision; /* that timeline was written up to here; 0: unknown */
};

/* Appends the state as a protobuf message. */
void backup_member_state_encode(const struct backup_member_state *w, struct buf *out);
/* Decodes a state. Returns ERR_MALFORMED if it is invalid, has a value out of range or exceeds
 * BACKUP_MEMBER_STATE_BYTES_MAX. */
MUST_USE int backup_member_state_decode(struct slice in, struct backup_member_state *out);

/* Returns the index of the member that should upload, or `count` if none is eligible. */
size_t backup_elect_uploader(const struct backup_member_state *states, size_t count);

#endif
