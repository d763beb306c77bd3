/* SPDX-License-Identifier: Apache-2.0
 *
 * The format of a backup object: a header followed by compressed content.
 *
 * Objects must stay readable years later, by other versions and without Cairn. An object is a zstd
 * skippable frame with the header (protobuf), then one zstd frame with a checksum. `zstd -d` skips
 * the header and outputs the content. Readers skip unknown header fields, and reject an object
 * whose header requires a newer format.
 *
 * An object is either a *piece* of a base backup or a *segment* of the change log. The *seal* in
 * its header holds its checksum and the link to the previous object (backup/repository/seal.h).
 *
 * An object has at most LIMIT_OBJECT_BYTES. Input is untrusted: decompression produces at most
 * raw_bytes and uses a window of at most 8 MiB.
 *
 * Errors: ERR_MALFORMED (not an object), ERR_CORRUPT, ERR_VERSION (the format is too new),
 * ERR_LIMIT (more than BACKUP_MARKS_MAX marks), or an error of the protobuf scanner.
 * Thread: any.
 * See docs/reference/backup-format.md; test/unit/backup, test/fuzz/backup_object_fuzz.c.
 */
#ifndef BACKUP_REPOSITORY_OBJECT_FORMAT_H
#define BACKUP_REPOSITORY_OBJECT_FORMAT_H

#include "backup/repository/types.h"
#include "base/rcbuf.h"

enum {
    BACKUP_FORMAT = 1,        /* the format version that a reader must support */
    BACKUP_FORMAT_SEALED = 2, /* the same with a seal, which older readers skip */
    BACKUP_PIECE_BYTES = 4 << 20,
    BACKUP_MARKS_MAX = 512,
    BACKUP_HEADER_BYTES_MAX = 64 << 10,
    BACKUP_WINDOW_LOG_MAX = 23,
    BACKUP_CHUNK_BYTES = 128 << 10, /* largest chunk that backup_unpack passes on */
};

enum backup_kind { BACKUP_KIND_BASE = 1, BACKUP_KIND_LOG = 2 };

/* The cluster's revision at a time, by the repository's clock. */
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
    int64_t from;       /* segment: it holds the revisions (from, to] */
    int64_t to;         /* piece: revision of the base backup */
    uint64_t index;     /* Raft index of the users, roles and members */
    uint64_t raw_bytes; /* size of the content after decompression */
    uint32_t piece;     /* piece number, starting at 1 */
    uint32_t piece_count;
    bool has_state; /* segment: holds all users, roles and members */
    /* Piece: at `to`. Revision 0: none. */
    struct backup_quorum_hash quorum_hash;
    uint64_t auth_version; /* segment: at the time of the upload */
    uint64_t interval_s;   /* segment: the upload interval, rounded up */
    bool has_clock_skew;   /* segment: the uploader's clock contradicted its times */
    uint64_t format;       /* set when reading */
    struct slice seal;     /* set when reading: borrowed from the object; may be empty */
    size_t mark_count;
    struct backup_mark marks[BACKUP_MARKS_MAX]; /* neither time nor revision decreases */
};

struct backup_packer;

/* Creates a streaming compressor for one object. `level` is a zstd compression level. */
struct backup_packer *backup_packer_create(int level);
/* Compresses and appends `bytes`. Returns ERR_TOO_LARGE if the object exceeds its maximum size. */
MUST_USE int backup_packer_add(struct backup_packer *p, struct slice bytes);
/* Returns the compressed size so far, which excludes input that zstd still buffers. */
size_t backup_packer_bytes(const struct backup_packer *p);
/* Sets header->raw_bytes and returns the complete object. The caller owns *out and must still
 * destroy `p`. */
MUST_USE int backup_packer_finish(struct backup_packer *p, struct backup_header *header,
                                  struct rcbuf **out);
/* Frees `p`, which may be NULL. */
void backup_packer_destroy(struct backup_packer *p);

/* Replaces *object, a result of backup_packer_finish, with a copy that has `seal` in its header.
 * Returns the offset at which the seal ends. */
size_t backup_header_insert_seal(struct rcbuf **object, struct slice seal);

/* Parses the header of a plaintext object. *content is the compressed rest and borrows from
 * `object`. */
MUST_USE int backup_header_read(struct slice object, struct backup_header *out,
                                struct slice *content);
/* Decompresses `content` and passes it to `callback` in chunks. Returns a callback's nonzero
 * result, ERR_CORRUPT, or 0 if the content is complete and has the declared size. */
MUST_USE int backup_unpack(const struct backup_header *header, struct slice content,
                           int (*callback)(void *arg, struct slice bytes), void *arg);

#endif
