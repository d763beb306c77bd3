/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/object_format: what is in an object: a head that says what it is, then compressed bytes.
 *
 * Problem     Objects are read years later by other versions, by people without Cairn, and after
 *             somebody has had his hands on them.
 * Design      A zstd skippable frame with the head (protobuf), then one zstd frame with a checksum:
 *             `cat ... | zstd -d` ignores the first and gives the bytes.  Unknown fields of the
 *             head are skipped; `needs` refuses a reader that would not understand the rest.
 * Ownership   backup_packer_finish gives a reference to its caller.
 * Thread      any.
 * Limits      LIMIT_OBJECT_BYTES an object; what a reader makes of one: the head's raw_bytes, and
 *             8 MiB of zstd's window.
 * Failure     ERR_MALFORMED, ERR_CORRUPT: not an object, or damaged; ERR_VERSION: made by a newer
 *             release, in a format that this one cannot read.
 * See         docs/backup-format.md; test/unit/backup, test/fuzz/backup_object_fuzz.c
 */
#ifndef BACKUP_OBJECT_FORMAT_H
#define BACKUP_OBJECT_FORMAT_H

#include "backup/quorum_hash.h"
#include "base/rcbuf.h"

enum {
    BACKUP_FORMAT = 1,        /* that a reader must know */
    BACKUP_FORMAT_SEALED = 2, /* the same with a seal, which older readers skip */
    BACKUP_PIECE_BYTES = 4 << 20,
    BACKUP_MARKS_MAX = 512,
    BACKUP_HEADER_BYTES_MAX = 64 << 10,
    BACKUP_WINDOW_LOG_MAX = 23,
    BACKUP_CHUNK_BYTES = 128 << 10, /* of what unpacking hands out */
};

enum backup_kind { BACKUP_KIND_BASE = 1, BACKUP_KIND_LOG = 2 };

/* The cluster's revision at a time, by the repository's clock.  In an unchained object it is only a
 * lower bound. */
struct backup_mark {
    int64_t time_s;
    int64_t revision;
    uint64_t auth_version; /* backup_auth_version; 0: not recorded */
};

/* Changes whenever users, roles or the authentication switch change.  Never 0. */
static inline uint64_t backup_auth_version(uint64_t auth_revision, bool is_enabled)
{
    return 2 * auth_revision + (is_enabled ? 2 : 1);
}

struct backup_header {
    enum backup_kind kind;
    uint64_t cluster_id;
    uint64_t member_id;
    int64_t from;       /* log: its revisions are (from, to] */
    int64_t to;         /* image: what it shows */
    uint64_t index;     /* of raft, that users, roles and members are of */
    uint64_t raw_bytes; /* of the content */
    uint32_t piece;     /* image: from 1 */
    uint32_t piece_count;
    bool has_state; /* log: users, roles and members are in it, all of them */
    struct backup_quorum_hash quorum_hash; /* log: of a revision up to `to`; revision 0: none */
    uint64_t auth_version; /* log: of the users and roles at the time of the upload */
    uint64_t interval_s;   /* log: the upload interval, rounded up */
    uint64_t format;       /* set when reading */
    struct slice seal;     /* set when reading: borrowed from the object; may be empty */
    size_t mark_count;
    struct backup_mark marks[BACKUP_MARKS_MAX]; /* neither time nor revision goes back */
};

struct backup_packer;

struct backup_packer *backup_packer_create(int level);
/* ERR_TOO_LARGE: more than an object can hold. */
MUST_USE int backup_packer_add(struct backup_packer *p, struct slice bytes);
/* What is compressed so far; a window lies still before it. */
size_t backup_packer_bytes(const struct backup_packer *p);
/* raw_bytes of the head is set here.  p lives on, for backup_packer_destroy. */
MUST_USE int backup_packer_finish(struct backup_packer *p, struct backup_header *header,
                                  struct rcbuf **out);
void backup_packer_destroy(struct backup_packer *p);

/* Replaces *object, a result of backup_packer_finish, with a copy that has `seal` in its header.
 * Returns the offset at which the seal ends. */
size_t backup_header_insert_seal(struct rcbuf **object, struct slice seal);

/* Reads the head; *content is what lies behind it. */
MUST_USE int backup_header_read(struct slice object, struct backup_header *out,
                                struct slice *content);
/* For objects without a seal: does the header agree with everything in the name that it repeats? */
bool backup_header_matches_name(const struct backup_header *header, const char *name);
/* The content in pieces, until each returns what is not 0, which is returned.  0: it was whole. */
MUST_USE int backup_unpack(const struct backup_header *header, struct slice content,
                           int (*callback)(void *arg, struct slice bytes), void *arg);

#endif
