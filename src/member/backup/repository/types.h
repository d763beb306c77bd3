/* SPDX-License-Identifier: Apache-2.0
 *
 * The values that all users of the backup module share: what a repository contains, which point to
 * restore, and the settings for authentication and retention.
 *
 * A repository holds timelines. Each timeline is one history of one cluster, and consists of base
 * backups (the database at one revision) and a change log of segments. Times are Unix seconds by
 * the repository's clock.
 *
 * Thread: any. Only backup_trust_load does I/O. See docs/reference/backup-format.md.
 */
#ifndef BACKUP_REPOSITORY_TYPES_H
#define BACKUP_REPOSITORY_TYPES_H

#include "base/buf.h"
#include "base/hash.h"
#include "env/env.h"

enum {
    BACKUP_NAME_BYTES = 160, /* of an object name, including the NUL */
    BACKUP_TIMELINES_MAX = 9999,
    BACKUP_RFC3339_BYTES = 21, /* 2026-12-19T18:00:00Z and a NUL */
    BACKUP_DAY_S = 24 * 3600,
    BACKUP_CLOCK_TOLERANCE_S = 3600,           /* of two clocks that differ by more, one is wrong */
    BACKUP_BASE_STEP_MAX_S = 2 * BACKUP_DAY_S, /* between the base backups of a running cluster */
};
/* Highest revision accepted in a name. A forged higher one would push the start revision of a
 * restored cluster out of range. */
#define BACKUP_REV_MAX (INT64_C(1) << 53)

/* Formats a time for display, in a form that --to accepts: "2026-12-19T18:00:00Z". */
void backup_time_rfc3339(int64_t time_s, char out[BACKUP_RFC3339_BYTES]);

/* ---- timelines ---- */

/* Names a timeline: one history of one cluster, stored in one directory. A cluster that goes back
 * in time starts the next one. */
struct backup_timeline {
    uint32_t number; /* starts at 1 */
    uint64_t cluster_id;
};

/* Returns true if both name the same directory. */
static inline bool backup_timeline_is_same(struct backup_timeline a, struct backup_timeline b)
{
    return a.number == b.number && a.cluster_id == b.cluster_id;
}

/* Writes the name of a timeline's directory, without a trailing slash. */
void backup_timeline_name(const struct backup_timeline *timeline, char out[BACKUP_NAME_BYTES]);
/* Parses the name of a timeline's directory, including its trailing slash. Returns false for any
 * other name. */
bool backup_timeline_parse(const char *name, struct backup_timeline *out);

/* Where a timeline comes from; stored as its `origin` object. */
struct backup_origin {
    struct backup_timeline parent; /* number 0: none */
    int64_t revision;              /* last revision that is shared with the parent; 0: unknown */
    int64_t start_revision;        /* first revision after a restore; 0: no revision bump */
    int64_t time_s;                /* start, by the repository's clock; 0: unknown */
    uint64_t member_id;            /* the member that wrote the object */
    /* Since 0.3.0. */
    uint64_t nonce;              /* random: no two timelines have the same ID */
    uint64_t parent_id;          /* backup_timeline_id of the parent; 0: unknown */
    int64_t parent_end_revision; /* the parent's end when this timeline began; 0: unknown */
    int64_t parent_end_s;
    bool is_same_cluster; /* the parent's cluster continued, but could not prove it */
    uint64_t machines_id; /* since 0.4.0: hash of the writer's --join or --initial-cluster */
};

/* The result of verifying the checksum and HMAC of a small JSON object. */
struct backup_json_seal {
    bool is_sealed; /* false: the origin of a timeline that 0.2.0 began */
    bool is_intact; /* not sealed, or name and checksum match */
    bool has_hmac;
    bool is_accepted; /* intact, and authentic if the backup_trust requires that */
};

/* Summary of a timeline.  Revisions and times come from object names and are not verified. */
struct backup_timeline_info {
    struct backup_timeline timeline;
    int64_t revision; /* the highest one, also after a gap; 0: the timeline has no data */
    int64_t time_s;
    struct backup_origin origin; /* the timeline's parent and revision bump, if has_origin */
    bool has_origin;
    uint64_t id;                  /* backup_timeline_id, if has_origin */
    struct backup_json_seal seal; /* of the origin object */
    int64_t first_revision;       /* of the oldest complete base backup; 0: none */
    int64_t first_time_s;
    /* How long before first_time_s a later object is dated, because a clock went backward. */
    int64_t setback_s;
};

/* Returns true if both end at the same revision and time. */
static inline bool backup_timeline_same_end(const struct backup_timeline_info *a,
                                            const struct backup_timeline_info *b)
{
    return a->revision == b->revision && a->time_s == b->time_s;
}

/* ---- the objects of a timeline ---- */

/* Names a segment of the change log: all changes of the revisions (from, to]. */
struct backup_segment {
    int64_t to;
    int64_t from;
    int64_t time_s;       /* the cluster's revision was at least `to` at this time */
    uint32_t fingerprint; /* backup_fingerprint of revision `to` */
    uint32_t bytes;       /* stored size according to a listing; not part of the name */
};

/* Names one piece of a base backup, which is the database at one revision. */
struct backup_base {
    int64_t revision;
    int64_t time_s;
    uint32_t random; /* keeps the pieces of two uploaders apart */
    uint32_t piece;  /* starts at 1 */
    uint32_t piece_count;
};

struct backup_listed_base {
    struct backup_base name; /* name.piece is the number of listed pieces */
    int64_t bytes;           /* stored size of the listed pieces */
    bool is_rejected;        /* it failed verification */
    bool is_verified;        /* retention has read it, with either result */
};

/* Returns true if only the directory of the base backup is known, not its pieces. */
static inline bool backup_is_unlisted(const struct backup_listed_base *base)
{
    return base->name.piece_count == 0;
}

/* Returns true if the times of two consecutive base backups show no clock jump or long outage. */
static inline bool backup_step_is_regular(int64_t earlier_s, int64_t later_s)
{
    return later_s >= earlier_s && later_s - earlier_s <= BACKUP_BASE_STEP_MAX_S;
}

/* Returns true unless a listing has shown that pieces are missing. */
static inline bool backup_is_complete(const struct backup_listed_base *base)
{
    return base->name.piece == base->name.piece_count;
}

/* Names a distrust record: a member was found to hold wrong data. Its segments that end in the
 * revisions (from, to] are not restored, nor are its base backups of [from, to] up to time_s. */
struct backup_distrust {
    struct backup_timeline timeline;
    uint64_t member_id; /* 0: unknown; only a new base backup is needed */
    int64_t from;
    int64_t to;
    int64_t time_s;
};

/* The base backups, segments and distrust records of one timeline. */
struct backup_list {
    struct backup_timeline timeline;
    struct backup_listed_base *bases; /* sorted by revision, time and random part */
    size_t base_count;
    size_t base_cap;
    struct backup_segment *segments; /* sorted by `to`, `from` and time */
    size_t segment_count;
    size_t segment_cap;
    uint64_t log_bytes; /* stored size of all segments */
    struct backup_distrust *distrusts;
    size_t distrust_count;
    size_t distrust_cap;
    int64_t *unordered; /* revisions at which the clock went backward */
    size_t unordered_count;
    size_t unordered_cap;
};

/* Frees the arrays and leaves an empty list. */
void backup_list_deinit(struct backup_list *l);
/* Sets the revision and time of the newest recovery point, judged from object names. Returns
 * ERR_NOT_FOUND, with the reason in `error`, if there is no base backup or the change log has a
 * gap. */
MUST_USE int backup_list_newest(const struct backup_list *l, int64_t *out_revision,
                                int64_t *out_time_s, struct buf *error);

/* ---- recovery targets ---- */

enum backup_target_kind { BACKUP_LATEST, BACKUP_TO_REVISION, BACKUP_TO_TIME };

struct backup_target {
    enum backup_target_kind kind;
    int64_t at; /* revision, or seconds since the epoch */
    /* Use only base backups older than this one, usually because it is corrupt. Revision 0: no
     * restriction. */
    struct backup_base before_base;
    /* For a time target, backup_fetch_point fills these in from the time marks. */
    int64_t revision; /* at that time */
    /* segment with the mark; `to` 0: a base backup has exactly that time */
    struct backup_segment mark_object;
    bool has_other_timelines; /* the timeline was chosen by this time, from several */
};

/* Returns true for a time whose revision is not known yet. */
static inline bool backup_target_is_unresolved(struct backup_target t)
{
    return t.kind == BACKUP_TO_TIME && t.revision == 0;
}

/* Parses "latest", a revision, or an absolute time such as 2026-12-19T22:44:03Z. A time may have an
 * offset or the compact form of object names. Returns ERR_INVALID with the reason in `error`. */
MUST_USE int backup_target_parse(const char *text, struct backup_target *out, struct buf *error);

/* ---- verification ---- */

enum backup_verify_outcome {
    BACKUP_DIFFERS, /* the hash differs, or an object is corrupt or missing */
    BACKUP_EQUAL,   /* the hash equals that of a majority of the members */
    BACKUP_INTACT,  /* not decrypted, but all objects are present and unchanged */
};

/* Names the object that records the result of a verification. */
struct backup_verify_record {
    int64_t revision; /* the compared revision, or else the end of the checked log */
    int64_t time_s;
    enum backup_verify_outcome outcome;
};

/* The HashKV that a majority of the members had at one revision. */
struct backup_quorum_hash {
    int64_t revision;         /* 0: no hash */
    int64_t compact_revision; /* -1: never compacted */
    uint32_t hash;
};

/* ---- settings ---- */

enum { BACKUP_AUTH_KEYS_MAX = 8, BACKUP_AUTH_KEY_BYTES_MIN = 32 };

/* Which objects a reader accepts, and the key that a writer uses.  All zero: no key. */
struct backup_trust {
    uint8_t keys[BACKUP_AUTH_KEYS_MAX][SHA256_BYTES]; /* the first one signs; all verify */
    size_t key_count;
    bool allows_unauthenticated; /* the HMAC is not checked */
    bool requires_encryption;    /* plaintext objects are rejected */
};

/* Loads authentication keys into `trust`.  `files` is a comma-separated list with one key per file;
 * NULL or "" loads none.  Blocks on the disk.
 * Errors: ERR_INVALID (key too short, too many files), ERR_TOO_LARGE (a file exceeds 4 KiB) or the
 * disk's; `error` names the file. */
MUST_USE int backup_trust_load(struct backup_trust *trust, struct env_disk *disk, const char *files,
                               struct buf *error);

/* Keeps every recovery point for points_s, and beyond that the last base backup of each of this
 * many days, weeks and months. */
struct backup_retention {
    int64_t points_s; /* point-in-time recovery window; 0: keep everything forever */
    uint32_t days;
    uint32_t weeks;
    uint32_t months;
};

/* Parses a policy such as "7d,30d,12w,12m", or "all". Omitted counts after the first are 0. Returns
 * ERR_INVALID with an example in `error`. */
MUST_USE int backup_retention_parse(const char *text, struct backup_retention *out,
                                    struct buf *error);

#endif
