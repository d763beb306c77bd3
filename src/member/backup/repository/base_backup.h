/* SPDX-License-Identifier: Apache-2.0
 *
 * Splits the database of an open read transaction into the pieces of a base backup, and joins
 * pieces into a file.
 *
 * The concatenated pieces decompress to what `snapshot save` writes: the database file and its
 * SHA-256. `cat PIECES | zstd -d > snapshot.db` therefore yields a snapshot that etcdutl accepts.
 * One piece is in memory at a time.
 *
 * Thread: any, one at a time. Blocks on the disk.
 * See docs/reference/backup-format.md; test/unit/backup/db_builder_test.c.
 */
#ifndef BACKUP_REPOSITORY_BASE_BACKUP_H
#define BACKUP_REPOSITORY_BASE_BACKUP_H

#include "backend/backend.h"
#include "backup/repository/object_name.h"
#include "backup/repository/object_format.h"
#include "base/hash.h"
#include "bolt/whole_file.h"

/* Produces the pieces. The caller zeroes it and sets header, name and piece_bytes. */
struct backup_base_writer {
    struct backend_view *view;
    struct backup_header header; /* the caller sets the IDs and the revision */
    struct backup_base name;
    uint32_t piece_bytes;       /* whole pages, at most BACKUP_PIECE_BYTES; 0 selects that */
    struct bolt_scrub verified; /* a base backup with a corrupt page is never completed */
    struct sha256 *sha;
    uint64_t file_bytes;
    uint8_t *buffer;
    struct env_file *copy; /* temporary copy; the caller closes and removes it */
    uint64_t copied;
    bool is_copied; /* the copy is complete, and pieces are read from it */
};

/* Starts a base backup of `view`, which is borrowed until backup_base_writer_end or until the copy
 * is complete. Returns ERR_TOO_LARGE if it needs more than BACKUP_PIECES_MAX pieces. */
MUST_USE int backup_base_writer_begin(struct backup_base_writer *m, struct backend_view *view);
/* Copies the next piece_bytes of the database to `path`, so that a slow upload does not keep the
 * view open. The first call creates the file and requires free space of twice the database size.
 *
 * Returns 0 if more remains, ERR_END when the copy is complete and the view may be released, or an
 * error of the disk or database. */
MUST_USE int backup_base_writer_copy(struct backup_base_writer *m, struct env_disk *disk,
                                     const char *path);
/* Reads and compresses the next piece, and advances name.piece to it. The caller owns *out. Returns
 * ERR_END after the last piece, or an error of the disk or database. */
MUST_USE int backup_base_writer_next(struct backup_base_writer *m, struct rcbuf **out);
/* Frees the writer's buffers. Does not release the view or close the copy. */
void backup_base_writer_end(struct backup_base_writer *m);

/* Joins pieces, in order, into a database file without the trailing checksum. */
struct backup_base_join {
    struct env_file *file; /* borrowed */
    struct sha256 *sha;
    uint64_t offset; /* bytes written */
    uint32_t piece;  /* last piece added */
    uint32_t piece_count;
    uint8_t tail[SHA256_BYTES]; /* held back, because it may be the checksum */
    size_t tail_len;
};

/* Starts writing at offset 0 of `file`. */
void backup_base_join_begin(struct backup_base_join *j, struct env_file *file);
/* Decompresses the next piece, a plaintext object, into the file. Errors: ERR_CORRUPT if it is out
 * of order or contradicts `name`, those of backup/repository/object_format.h, or the disk's. */
MUST_USE int backup_base_join_add(struct backup_base_join *j, struct slice object,
                                  const struct backup_base *name);
/* Frees the hash state, so it must also be called after a failure. Returns ERR_CHECKSUM unless all
 * pieces were added and their SHA-256 matches. */
MUST_USE int backup_base_join_end(struct backup_base_join *j);

#endif
