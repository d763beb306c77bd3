/* SPDX-License-Identifier: Apache-2.0
 *
 * Creates the data directory of a new cluster's member from a snapshot file, like `etcdutl snapshot
 * restore`.
 *
 * See storage-formats 5.4-5.6; test/unit/utl/utl_test.c; test/crash/restore_crash.c.
 */
#ifndef BACKUP_DATADIR_RESTORE_H
#define BACKUP_DATADIR_RESTORE_H

#include "env/env.h"
#include "base/progress.h"

struct compat_rules;

/* Fields without a comment correspond to the flags of `etcdutl snapshot restore`. */
struct restore_conf {
    struct env_disk *disk;
    /* appends the reason for the last failed disk call; NULL: use the error code's text */
    void (*append_errno)(struct buf *error);
    /* as os_run_both; NULL: use one thread */
    void (*run_both)(void (*here)(void *arg), void (*beside)(void *arg), void *arg);
    progress_fn *on_progress; /* of the copy; may be NULL */
    void *progress_arg;
    const char *file;
    const char *name;
    const char *initial_cluster;
    const char *initial_cluster_token;
    const char *initial_advertise_peer_urls;
    const char *data_dir; /* "": <name>.etcd */
    const char *wal_dir;  /* "": <data_dir>/member/wal */
    uint64_t bump_revision;
    uint64_t map_size; /* only logged */
    bool is_mark_compacted;
    bool is_skip_hash_check;
    /* `file` is synced, has no trailing hash, and may be consumed. It is renamed into place, or
     * copied if it is on another file system. It may be gone after a failure. */
    bool moves_file;
    bool
        is_new_database; /* with moves_file: `file` is empty, and becomes a database without keys */
    /* The compatibility version that must start on the directory (schema/compat_pin.h), or NULL. The
     * snapshot must pass compat_pin_check_snapshot. */
    const struct compat_rules *pin;
};

/* Returns the options with these fields set, and otherwise empty strings and zeros. Every caller
 * starts from it, so that none forgets the pin. All pointers are borrowed. */
struct restore_conf restore_conf_make(struct env_disk *disk,
                                      void (*append_errno)(struct buf *error),
                                      const struct compat_rules *pin, const char *name);

/* Restores conf->file into the data directory, which must be missing or empty. `conf` is borrowed
 * for the call. On failure, appends a message to `error`, removes what it created and returns
 * ERR_*. Safe against a crash at any point (target_dir.h). Thread: any; blocks on the disk. */
MUST_USE int restore_snapshot(const struct restore_conf *conf, struct buf *error);

/* Appends the next bytes of a snapshot to `out`, or nothing at its end. Describes a failure in
 * `error`. */
typedef int restore_read_fn(void *arg, struct buf *out, struct buf *error);

/* Only copies the database of a snapshot, whose bytes come from `read`, to the new file `to`.
 * Returns ERR_CHECKSUM if its hash is wrong or missing, an error of `read`, or a disk error. The
 * caller removes `to` after a failure. */
MUST_USE int restore_snapshot_copy(const struct restore_conf *conf, restore_read_fn *read,
                                   void *arg, const char *to, struct buf *error);

#endif
