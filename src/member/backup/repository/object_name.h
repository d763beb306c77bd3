/* SPDX-License-Identifier: Apache-2.0
 *
 * Formats and parses the names of the objects in a backup repository.
 *
 * Planning a restore, resuming uploads and `backup ls` work from listings alone. Numbers have a
 * fixed width, so names sort by revision:
 *
 *     0001-9f2c41d07be6a855/image/0000000000047900112-20261219T180000Z-77aa01bc/
 *                                                                  00017-of-00512.zst
 *     0001-9f2c41d07be6a855/log/0000000000048211934-0000000000048209871-
 *                                                     20261219T224403Z-5be0a1c2.zst
 *
 * Anyone with write access can create any name, so a parser accepts a name only if it is byte for
 * byte what the formatter would write. All names are relative to the repository's root. Times are
 * Unix seconds by the repository's clock.
 *
 * Thread: any.
 * See docs/reference/backup-format.md; test/unit/backup, test/fuzz/backup_name_fuzz.c.
 */
#ifndef BACKUP_REPOSITORY_OBJECT_NAME_H
#define BACKUP_REPOSITORY_OBJECT_NAME_H

#include "backup/repository/types.h"

enum {
    BACKUP_PIECES_MAX = 99999,
    BACKUP_TIME_BYTES = 17, /* 20261219T180000Z and a NUL */
};

/* Compares two segments in name order. Returns a negative number, 0 or a positive number. */
int backup_segment_compare(const struct backup_segment *a, const struct backup_segment *b);

/* Writes the name of `child` in a timeline's directory: "image", "log", "check" or "origin". */
void backup_timeline_path(const struct backup_timeline *timeline, const char *child,
                          char out[BACKUP_NAME_BYTES]);
/* Writes the name of a segment. */
void backup_segment_name(const struct backup_timeline *timeline,
                         const struct backup_segment *segment, char out[BACKUP_NAME_BYTES]);
/* Writes the name of piece base->piece. */
void backup_base_name(const struct backup_timeline *timeline, const struct backup_base *base,
                      char out[BACKUP_NAME_BYTES]);
/* Writes the name of a verification record. */
void backup_verify_record_name(const struct backup_timeline *timeline,
                               const struct backup_verify_record *r, char out[BACKUP_NAME_BYTES]);
/* Writes the name of a distrust record. It sorts after all segments, so that every listing of the
 * change log returns it. */
void backup_distrust_name(const struct backup_distrust *d, char out[BACKUP_NAME_BYTES]);
/* Writes the name of the record that the clock went backward at `revision`. It also sorts after all
 * segments. */
void backup_unordered_name(const struct backup_timeline *timeline, int64_t revision,
                           char out[BACKUP_NAME_BYTES]);
/* Writes the start-after key for listing both kinds of records without any segment. */
void backup_log_records_start(const struct backup_timeline *timeline, char out[BACKUP_NAME_BYTES]);
/* Writes the name of the directory of a base backup, without a trailing slash. */
void backup_base_directory(const struct backup_timeline *timeline, const struct backup_base *base,
                           char out[BACKUP_NAME_BYTES]);

/* Parses the name of such a directory, including its trailing slash. Sets both piece numbers to 0.
 * Returns false for any other name. */
bool backup_base_directory_parse(const char *name, struct backup_timeline *timeline,
                                 struct backup_base *out);
/* Parses the name of an `unordered` record. Returns false for any other name. */
bool backup_unordered_parse(const char *name, int64_t *out_revision);
/* Parses the name of a segment. Returns false for any other name. */
bool backup_segment_parse(const char *name, struct backup_timeline *timeline,
                          struct backup_segment *out);
/* Parses the name of a piece. Returns false for any other name. */
bool backup_base_parse(const char *name, struct backup_timeline *timeline, struct backup_base *out);
/* Parses the name of a distrust record. Returns false for any other name. */
bool backup_distrust_parse(const char *name, struct backup_distrust *out);
/* Parses the name of a verification record. Returns false for any other name. */
bool backup_verify_record_parse(const char *name, struct backup_timeline *timeline,
                                struct backup_verify_record *out);

/* Converts {year, month, day, hour, minute, second} in UTC to Unix seconds. Returns false unless it
 * is a valid time in the years 1970 to 9999. */
bool backup_time_from_parts(const int64_t n[6], int64_t *out_s);
/* Formats a time as in object names: "20261219T180000Z". Clamps it to the years 1970 to 9999. */
void backup_time_compact(int64_t time_s, char out[BACKUP_TIME_BYTES]);

#endif
