/* SPDX-License-Identifier: Apache-2.0
 *
 * Manages the member/snap directory: Raft snapshot files (`.snap`), received databases and files
 * left by a crash.
 *
 * etcd 3.5 and 3.6 need the `.snap` file at startup, so it must be complete or absent. Each file is
 * written under a temporary name that every etcd deletes at startup. It is then synced and renamed,
 * and the directory is synced. The payload (v2 store JSON) is opaque here; see membership/v2store.
 *
 * Invariants:
 * P1  A file with a final name is complete and durable.
 * P2  Directories, and files with unrecognized names, are never read, renamed or removed.
 *
 * Functions that access the disk block and may return its error.
 * Thread: any. Functions that access the disk may run on the main thread only during startup and in
 * offline commands.
 * See storage-formats 4, 8; test/unit/snap/snap_test.c.
 */
#ifndef SNAP_SNAP_H
#define SNAP_SNAP_H

#include "env/env.h"
#include "raft/types.h"
#include "raft/raftpb.h"

#define SNAP_FILE_BYTES_MAX (512u << 20)

/* A decoded `.snap` file. It owns `data`, the v2 store JSON. */
struct snap_file {
    struct raft_snapshot_meta meta;
    struct buf data;
};

/* Initializes an empty snapshot. */
void snap_file_init(struct snap_file *s);
/* Frees the payload. */
void snap_file_deinit(struct snap_file *s);

/* Appends the file name of a snapshot, "<term>-<index>.snap", with 16 hex digits each. */
void snap_name(struct buf *out, raft_term term, raft_index index);
/* Appends the contents of a `.snap` file: a CRC-32C and a raftpb.Snapshot. */
void snap_encode(struct buf *out, struct slice data, const struct raft_snapshot_meta *meta,
                 enum raftpb_encoding encoding);
/* Decodes a `.snap` file into the initialized `out`, copying the payload. Returns ERR_TRUNCATED
 * (empty snapshot), ERR_CHECKSUM, ERR_MALFORMED or ERR_LIMIT. */
MUST_USE int snap_decode(struct slice in, struct snap_file *out);

/* Atomically and durably writes the `.snap` file for `meta` into `dir`. */
MUST_USE int snap_save(struct env_disk *disk, const char *dir, struct slice data,
                       const struct raft_snapshot_meta *meta, enum raftpb_encoding encoding);
/* Reads the file at `path` and decodes it into the initialized `out`. Returns ERR_TOO_LARGE above
 * SNAP_FILE_BYTES_MAX bytes, or an error of snap_decode(). */
MUST_USE int snap_read(struct env_disk *disk, const char *path, struct snap_file *out);
/* Reads the `.snap` file of the WAL's snapshot record `record` into the initialized `out`. If the
 * file is missing or unusable, logs a warning, and `out` has the record and no payload. A record of
 * etcd 3.4 has no ConfState. A record with index 0 has no file. */
void snap_load(struct env_disk *disk, const char *dir, const struct raft_snapshot_meta *record,
               struct snap_file *out);

/* ---- cleanup ---- */

/* These functions fail only if `dir` cannot be listed. They log a file that they cannot remove. */

/* Removes temporary files left by a crash. Call at startup. */
MUST_USE int snap_clean(struct env_disk *disk, const char *dir);
/* Removes the received databases whose index is below `index`. */
MUST_USE int snap_release_dbs(struct env_disk *disk, const char *dir, raft_index index);
/* Removes the oldest `.snap` files until at most `max` remain. 0 keeps all. */
MUST_USE int snap_purge(struct env_disk *disk, const char *dir, unsigned max);

/* ---- databases received from the leader (storage-formats 4.4) ---- */

/* Returns "<dir>/%016x.snap.db" for `index`. The caller frees it. */
char *snap_db_path(const char *dir, raft_index index);
/* Renames the received database for `index` to <dir>/db and syncs the directory. `db` must not be
 * open for writing. Returns ERR_NOT_FOUND if there is no such database. */
MUST_USE int snap_db_install(struct env_disk *disk, const char *dir, raft_index index);

enum { SNAP_PLACEHOLDER_BYTES_MAX = 256 };

/* Creates a placeholder file at the database path `path`, which must not exist. It marks a restore
 * in progress: neither etcd nor Cairn starts on it. The restore ends by renaming the database over
 * it. */
MUST_USE int snap_create_placeholder(struct env_disk *disk, const char *path);
/* Returns true if the file at `path` is a restore placeholder. */
bool snap_is_placeholder(struct env_disk *disk, const char *path);

/* Writes a received database to a temporary file. End with snap_db_commit() or snap_db_abort(). */
struct snap_db_writer {
    struct env_disk *disk;
    struct env_file *file;
    char *dir;
    char *tmp_path;
    uint64_t size;
    int err;
};

/* Creates the temporary file <dir>/tmp<random> and initializes `w`. */
MUST_USE int snap_db_begin(struct snap_db_writer *w, struct env_disk *disk, const char *dir,
                           uint64_t random);
/* Appends `bytes`. After a failure, every further call returns the same error. */
MUST_USE int snap_db_write(struct snap_db_writer *w, struct slice bytes);
/* Syncs the file and renames it to the path for `index`. If that path exists, keeps it and removes
 * the new file. Always closes the writer. */
MUST_USE int snap_db_commit(struct snap_db_writer *w, raft_index index);
/* Removes the temporary file and closes the writer. Does nothing if it is already closed. */
void snap_db_abort(struct snap_db_writer *w);

#endif
