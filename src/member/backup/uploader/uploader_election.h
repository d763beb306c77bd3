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
 * A member that completes no linearizable reads or holds wrong data is not eligible. During a
 * partition two members may upload at once. That duplicates objects but is safe
 * (backup/repository/chain.h).
 *
 * Thread: any. No I/O.
 * See test/unit/backup/uploader_election_test.c, test/fuzz/backup_status_fuzz.c.
 */
#ifndef BACKUP_UPLOADER_UPLOADER_ELECTION_H
#define BACKUP_UPLOADER_UPLOADER_ELECTION_H

#include "backup/uploader/status.h"

/* Returns the index of the member that should upload, or `count` if none is eligible. */
size_t backup_elect_uploader(const struct backup_member_state *states, size_t count);

#endif
