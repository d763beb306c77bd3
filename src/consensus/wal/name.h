/* SPDX-License-Identifier: Apache-2.0
 *
 * Segment file names, "<sequence>-<index>.wal", and directory listings. Private to wal.
 */
#ifndef WAL_NAME_H
#define WAL_NAME_H

#include "env/env.h"
#include "raft/types.h"
#include "wal/wal.h"

enum { WAL_NAME_MAX = 40 };

struct wal_name {
    uint64_t seq;
    raft_index index; /* index of the next entry when the segment was created */
};

/* Formats the file name of a segment. */
void wal_name_format(char out[WAL_NAME_MAX], struct wal_name name);
/* Returns the path of a segment in `dir`. The caller frees it. */
char *wal_name_path(const char *dir, struct wal_name name);
/* Parses 16 hex digits, '-', 16 hex digits and ".wal". Returns false for anything else. */
bool wal_name_parse(const char *text, struct wal_name *out);

struct wal_names {
    struct wal_name *items;
    size_t count;
    size_t cap;
};

/* Frees the list. */
void wal_names_deinit(struct wal_names *n);
/* Lists the segments of `dir` in ascending order and warns about unrecognized files. Returns
 * ERR_NOT_FOUND if there are no segments. */
MUST_USE int wal_names_list(struct env_disk *disk, const char *dir, struct wal_names *out,
                            struct buf *error);
/* Checks that `dir` is empty except for *.tmp, .touch and lost+found. Otherwise returns
 * ERR_NOT_EMPTY and stores the first other name in `out`. */
MUST_USE int wal_find_foreign_file(struct env_disk *disk, const char *dir, char *out, size_t size);
/* Finds the last segment whose start index is <= `index`. Returns ERR_NOT_FOUND if there is none,
 * or ERR_GAP if a later segment is missing. */
MUST_USE int wal_names_select(const struct wal_names *n, raft_index index, size_t *out_first,
                              struct buf *error);

#endif
