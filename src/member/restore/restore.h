/* SPDX-License-Identifier: Apache-2.0
 *
 * restore: the data directory of a new cluster's member, made out of a snapshot file.
 *
 * Design      restore.c: what is written; target_dir.h: where, so that it can be killed at any time.
 * Ownership   Everything given is borrowed for the call.
 * Thread      any (blocking disk calls).
 * Failure     ERR_*, the text in reason; then what was made is gone again.
 * See         storage-formats 5.4-5.6; test/unit/utl/utl_test.c, test/crash/restore_crash.c
 */
#ifndef RESTORE_RESTORE_H
#define RESTORE_RESTORE_H

#include "env/env.h"

struct restore_conf {
    struct env_disk *disk;
    const char *(*disk_error)(
        void); /* why its last call failed, in words; NULL: only the error's own */
    const char *file;
    const char *name;
    const char *initial_cluster;
    const char *initial_cluster_token;
    const char *initial_advertise_peer_urls;
    const char *data_dir; /* "" = <name>.etcd */
    const char *wal_dir;  /* "" = <data_dir>/member/wal */
    uint64_t bump_revision;
    uint64_t map_size; /* shown in the log only */
    bool is_mark_compacted;
    bool is_skip_hash_check;
    /* The file is given away, without a checksum, and synced: it is moved into its place, and only
     * copied there when that is on another disk.  On failure it may be gone. */
    bool moves_file;
};

MUST_USE int restore_snapshot(const struct restore_conf *conf, struct buf *reason);

#endif
