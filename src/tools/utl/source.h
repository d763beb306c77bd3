/* SPDX-License-Identifier: Apache-2.0
 *
 * Opens a snapshot file (plain, gzip or zstd), a database file or a stopped member's directory as a
 * verified, read-only database. ctl/backup/recovery_point.h does the same for a backup.
 *
 * The input is never modified. A plain file is read in place, and anything else through a private
 * copy (utl/tmpdir.h). Functions return ERR_*, with a text in `error`.
 *
 * Thread: main; blocks. Tests: test/e2e/commands/source_test.py.
 */
#ifndef UTL_SOURCE_H
#define UTL_SOURCE_H

#include "mvcc/offline_reader.h"
#include "utl/tmpdir.h"
#include "rescue/rescue.h"

struct source {
    struct mvcc_offline_reader *reader;
    int64_t revision;         /* to read; a caller may lower it */
    const char *verification; /* how far it was verified, as a static phrase */
    int64_t modified_s;       /* Unix time of the input's last change; 0: unknown */
    bool has_checksum;        /* it is a snapshot file */
    struct tmpdir dir;
    char *file; /* the database that `reader` reads */
    struct bolt_tx *tx;
};

/* Opens `path` into the zeroed `s`, which must not move. `tmp` is as for tmpdir_open. Call
 * source_close also after a failure. */
MUST_USE int source_open(struct source *s, struct env *env, const char *path, const char *tmp,
                         struct buf *error);
/* Like source_open, only for a snapshot with a checksum. s->file is `path`, or a plain copy in
 * the open `dir`. */
MUST_USE int source_snapshot_open(struct source *s, struct env *env, const char *path,
                                  struct tmpdir *dir, struct buf *error);
/* Opens s->reader on s->file, which the caller verifies. Errors call the file `name`. */
MUST_USE int source_reader_open(struct source *s, struct env_disk *disk, const char *name,
                                struct buf *error);
/* Writes the open source to the new, private snapshot file `path`. */
MUST_USE int source_save(const struct source *s, struct env *env, const char *path,
                         struct buf *error);
/* Appends the checksum that a plain snapshot ends with, in hexadecimal. */
MUST_USE int utl_snapshot_checksum(struct env_disk *disk, const char *path, struct buf *hex,
                                   struct buf *error);
/* Closes only s->reader, if it is open. */
void source_reader_close(struct source *s);
/* Closes the database and removes any copy. `s` may be zeroed. */
void source_close(struct source *s);

/* Calls rescue_run, with callbacks that log its progress and handle signals. */
MUST_USE int utl_rescue(struct rescue_config conf, struct rescue_report *out, struct buf *error);

#endif
