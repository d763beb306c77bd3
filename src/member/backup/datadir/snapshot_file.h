/* SPDX-License-Identifier: Apache-2.0
 *
 * Recognizes, verifies and decompresses snapshot files. A snapshot is a database followed by its
 * SHA-256. Functions that fail append a text that starts with `name` to `error`.
 *
 * Thread: any; blocks on the disk. See storage-formats 5.4; test/fuzz/source_fuzz.c.
 */
#ifndef BACKUP_DATADIR_SNAPSHOT_FILE_H
#define BACKUP_DATADIR_SNAPSHOT_FILE_H

#include "backup/datadir/restore.h"

/* Checks the start and the size of a snapshot or database, and says whether it has a checksum.
 * Errors: ERR_UNSUPPORTED (compressed), ERR_INVALID (empty, or another kind of file),
 * ERR_TRUNCATED, or the disk's. */
MUST_USE int snapshot_file_inspect(struct env_file *f, const char *name, bool *out_has_checksum,
                                   struct buf *error);
/* Verifies the checksum of a file that has one. `on_progress` may be NULL. Returns ERR_CHECKSUM or a
 * disk error. */
MUST_USE int snapshot_file_verify(struct env_file *f, const char *name, progress_fn *on_progress,
                                  void *arg, struct buf *error);
/* Appends the text for a wrong checksum, and returns ERR_CHECKSUM. */
int snapshot_file_fail_checksum(const char *name, struct buf *error);

/* The contents of a plain, gzip or zstd input. The caller sets the first fields and zeroes the rest. */
struct snapshot_stream {
    const char *name;
    struct env_file *file; /* NULL: the input comes from `read` */
    restore_read_fn *read;
    void *arg;
    uint64_t offset; /* bytes read from the input; the later fields are private */
    struct buf input;
    size_t input_used;
    void *gzip, *zstd;
    bool is_in_frame;
};

/* A restore_read_fn for a struct snapshot_stream. Appends at most about 1 MiB. Errors: ERR_TRUNCATED,
 * ERR_CORRUPT, or the input's. */
MUST_USE int snapshot_stream_read(void *stream, struct buf *out, struct buf *error);
/* Frees the decoder. Does not close the file. */
void snapshot_stream_deinit(struct snapshot_stream *s);

#endif
