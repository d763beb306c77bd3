/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/base_backup: the database file of a pinned view in pieces, and whole again.
 *
 * Design      The pieces behind each other are what `snapshot save` writes: the file and its
 *             SHA-256.  So `cat PIECES | zstd -d > snapshot.db` is a snapshot that any etcdutl
 *             takes.
 * Ownership   The view is borrowed until backup_base_writer_end.
 * Thread      any, one at a time.
 * Limits      a piece in memory.
 * Failure     ERR_CHECKSUM: the pieces are not the file that was sent; others as object_format.h.
 * See         docs/backup-format.md; test/unit/backup/db_builder_test.c
 */
#ifndef BACKUP_BASE_BACKUP_H
#define BACKUP_BASE_BACKUP_H

#include "backend/backend.h"
#include "backup/object_name.h"
#include "backup/object_format.h"
#include "base/hash.h"

struct backup_base_writer {
    struct backend_view *view;
    struct backup_header header; /* ids and revision by the caller */
    struct backup_base name;
    uint32_t piece_bytes;       /* whole pages; 0: BACKUP_PIECE_BYTES, the most */
    struct bolt_scrub verified; /* a base backup with a corrupt page is never completed */
    struct sha256 *sha;
    uint64_t file_bytes;
    uint8_t *buffer;
    struct env_file *copy; /* backup_base_writer_copy; the caller's to close and remove */
    uint64_t copied;
    bool is_copied; /* and read from there */
};

/* ERR_TOO_LARGE: more than BACKUP_PIECES_MAX. */
MUST_USE int backup_base_writer_begin(struct backup_base_writer *m, struct backend_view *view);
/* For a store that is slow: the next part of the file goes to path, which is made anew, and where
 * as much again must be free.  ERR_END: all of it is there, and the view may go. */
MUST_USE int backup_base_writer_copy(struct backup_base_writer *m, struct env_disk *disk,
                                     const char *path);
/* The next piece, which name.piece then names; a reference for the caller.  ERR_END: that was all.
 */
MUST_USE int backup_base_writer_next(struct backup_base_writer *m, struct rcbuf **out);
void backup_base_writer_end(struct backup_base_writer *m);

/* Pieces in order back into a file, without its checksum. */
struct backup_base_join {
    struct env_file *file; /* the caller's */
    struct sha256 *sha;
    uint64_t offset; /* written */
    uint32_t piece;  /* the last that came */
    uint32_t piece_count;
    uint8_t tail[SHA256_BYTES]; /* what came last may be the checksum */
    size_t tail_len;
};

void backup_base_join_begin(struct backup_base_join *j, struct env_file *file);
MUST_USE int backup_base_join_add(struct backup_base_join *j, struct slice object,
                                  const struct backup_base *name);
/* Behind the last piece: is it the file that was sent?  Also to be called when it is given up. */
MUST_USE int backup_base_join_end(struct backup_base_join *j);

#endif
