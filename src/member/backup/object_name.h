/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/object_name: how the objects of a backup are called, and reading that back.
 *
 * Problem     A listing is all that planning, going on and `backup ls` have; and whoever can write
 *             to the store can put any name there.
 * Design      Numbers of fixed width, so that the order of the names is the order of revisions:
 *
 *             0001-9f2c41d07be6a855/image/0000000000047900112-20261219T180000Z-77aa01bc/
 *                                                                          00017-of-00512.zst
 *             0001-9f2c41d07be6a855/log/0000000000048211934-0000000000048209871-
 *                                                             20261219T224403Z-5be0a1c2.zst
 *
 *             A name is taken only when it is byte for byte the one that would be written.
 * Thread      any.
 * Limits      BACKUP_REV_MAX: a higher revision is nobody's, and would push those of a restored
 *             cluster out of reach.
 * See         docs/backup-format.md; test/unit/backup, test/fuzz/backup_name_fuzz.c
 */
#ifndef BACKUP_OBJECT_NAME_H
#define BACKUP_OBJECT_NAME_H

#include "base/buf.h"

enum {
    BACKUP_NAME_BYTES = 160, /* with its NUL */
    BACKUP_TIMELINES_MAX = 9999,
    BACKUP_PIECES_MAX = 99999,
    BACKUP_TIME_BYTES = 17,    /* 20261219T180000Z and a NUL */
    BACKUP_RFC3339_BYTES = 21, /* 2026-12-19T18:00:00Z and a NUL */
};
#define BACKUP_REV_MAX (INT64_C(1) << 53)

/* The history of one cluster: a folder.  A cluster that went back in time begins the next. */
struct backup_timeline {
    uint32_t number; /* from 1 */
    uint64_t cluster_id;
};

static inline bool backup_timeline_is_same(struct backup_timeline a, struct backup_timeline b)
{
    return a.number == b.number && a.cluster_id == b.cluster_id;
}

/* All changes of the revisions (from, to]. */
struct backup_segment {
    int64_t to;
    int64_t from;
    int64_t time_s;       /* by the store's clock: the revision was at least `to` then */
    uint32_t fingerprint; /* backup_fingerprint of the records of `to` */
    uint32_t bytes;       /* stored size according to a listing; not part of the name */
};

/* Orders like the names: negative, 0 or positive. */
int backup_segment_compare(const struct backup_segment *a, const struct backup_segment *b);

/* The database as it was at a revision, in pieces. */
struct backup_base {
    int64_t revision;
    int64_t time_s;
    uint32_t random; /* pieces of two members never mix */
    uint32_t piece;  /* from 1 */
    uint32_t piece_count;
};

enum backup_verify_outcome {
    BACKUP_DIFFERS, /* or is damaged */
    BACKUP_EQUAL,   /* it is what a majority of the members had */
    BACKUP_INTACT,  /* encrypted: all objects are there, and as they were written */
};

/* What a check has found, in an object without content. */
struct backup_verify_record {
    int64_t revision; /* that was compared, or up to which the log was read */
    int64_t time_s;
    enum backup_verify_outcome outcome;
};

/* Names from the root of the store on. */
void backup_timeline_name(const struct backup_timeline *timeline, char out[BACKUP_NAME_BYTES]);
/* Its folder and something in it: "image", "log", "check", "origin". */
void backup_timeline_path(const struct backup_timeline *timeline, const char *child,
                          char out[BACKUP_NAME_BYTES]);
void backup_segment_name(const struct backup_timeline *timeline,
                         const struct backup_segment *segment, char out[BACKUP_NAME_BYTES]);
void backup_base_name(const struct backup_timeline *timeline, const struct backup_base *base,
                      char out[BACKUP_NAME_BYTES]);
void backup_verify_record_name(const struct backup_timeline *timeline,
                               const struct backup_verify_record *r, char out[BACKUP_NAME_BYTES]);
/* What stands before the first log object that ends at rev or above: for a list behind it. */
void backup_segment_list_start(const struct backup_timeline *timeline, int64_t rev,
                               char out[BACKUP_NAME_BYTES]);

/* False: not one of ours.  A life with the '/' of a folder. */
bool backup_timeline_parse(const char *name, struct backup_timeline *out);
bool backup_segment_parse(const char *name, struct backup_timeline *timeline,
                          struct backup_segment *out);
bool backup_base_parse(const char *name, struct backup_timeline *timeline, struct backup_base *out);
bool backup_verify_record_parse(const char *name, struct backup_timeline *timeline,
                                struct backup_verify_record *out);

/* Year, month, day, hour, minute, second; false: there is no such date from 1970 to 9999. */
bool backup_time_from_parts(const int64_t n[6], int64_t *out_s);
/* "20261219T180000Z", as in names.  Years 1970 to 9999. */
void backup_time_compact(int64_t time_s, char out[BACKUP_TIME_BYTES]);
/* "2026-12-19T18:00:00Z", for people: as they give it back with --to. */
void backup_time_rfc3339(int64_t time_s, char out[BACKUP_RFC3339_BYTES]);

#endif
