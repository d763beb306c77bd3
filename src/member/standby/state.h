/* SPDX-License-Identifier: Apache-2.0
 *
 * The files member/cairn/standby and member/cairn/promoted. A member has at most one of them. Both
 * consist of NAME=VALUE lines, and later versions may add lines.
 *
 * Thread: any; the functions block on the disk.
 */
#ifndef STANDBY_STATE_H
#define STANDBY_STATE_H

#include "env/data_dir.h"
#include "env/env.h"

enum { STANDBY_REASON_BYTES = 256 };

struct standby_state {
    uint64_t cluster_id;                   /* of the source */
    struct buf source;                     /* its endpoints, for messages */
    char stopped[STANDBY_REASON_BYTES];    /* why it stopped following; or "" */
    char difference[STANDBY_REASON_BYTES]; /* the last verification found this; or "" */
    int64_t equal_s;                       /* Unix time of the last equal hashes; 0: none */
    int64_t equal_rev;
    int64_t trusted_rev;  /* with `difference`: later revisions may be wrong */
    int64_t snapshot_s;   /* Unix time at which the last snapshot was requested */
    bool has_stale_users; /* they may allow what the source forbids */
    int64_t highest_rev;  /* that the source has reported, as of the last save */
    int64_t timeline;     /* number of the backup timeline that this member last wrote; 0: none */
    /* Only after a promotion. */
    int64_t last_rev;  /* the last revision from the source */
    int64_t start_rev; /* of a forced promotion; otherwise 0 */
    int64_t placeholder_leases;
};

/* Reads `entry`, which is DATA_DIR_STANDBY or DATA_DIR_PROMOTED, into the zeroed *out. Returns
 * ERR_NOT_FOUND, ERR_MALFORMED or a read error. */
MUST_USE int standby_state_load(struct env_disk *disk, const char *data_dir,
                                enum data_dir_entry entry, struct standby_state *out);
/* Replaces the file atomically, and syncs it. It is DATA_DIR_PROMOTED if state->last_rev is set. */
MUST_USE int standby_state_save(struct env_disk *disk, const char *data_dir,
                                const struct standby_state *state);
/* Returns true if `data_dir` has `file`. */
bool standby_state_exists(struct env_disk *disk, const char *data_dir, enum data_dir_entry file);

#endif
