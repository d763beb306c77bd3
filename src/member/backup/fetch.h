/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/fetch: reads a store for somebody who waits: what is there, and a point of it as a file.
 *
 * Ownership   struct backup_fetch and what it points to are the caller's.
 * Thread      that of the loop, which wait drives; not from inside an event.
 * Failure     ERR_*, the text in why: what is wrong, with which object.  What may be over in a
 *             moment is tried five times.  ERR_NO_SPACE: the disk is too small, and nothing was
 *             read.
 */
#ifndef BACKUP_FETCH_H
#define BACKUP_FETCH_H

#include "backup/db_builder.h"
#include "backup/cms.h"
#include "backup/timeline.h"
#include "env/wait.h"
#include "objstore/objstore.h"

/* How the calling program spells the settings that an error message recommends. */
struct backup_setting_names {
    const char *auth_key;
    const char *allow_unauthenticated;
    const char *allow_plaintext;
};

struct backup_fetch {
    struct env_disk *disk;
    struct objstore *store;
    const struct cms_key *key; /* of encrypted objects; NULL: none */
    const char *key_setting;   /* where one is given, for the text that wants it */
    bool allows_plaintext;     /* with `key`: objects that are not encrypted are accepted too */
    struct backup_trust trust;
    const struct backup_setting_names *setting_names; /* may be NULL */
    struct env_wait wait;                             /* for the store's answers */
    /* done of count objects are here; called for each.  May be NULL. */
    void (*on_progress)(void *arg, size_t done, size_t count);
    void *arg;
    bool is_verifying; /* a damaged image is an error; else the one before it is taken */
    /* What was written behind keep_from is in the file with all its versions. */
    bool has_history;
    int64_t history_from;
    struct backup_overrides overrides;
    /* Bytes free beside path; the database must fit there before anything is read.  May be NULL. */
    int (*disk_free)(const char *path, uint64_t *out_bytes);
    /* Private; call.bytes is the object of the last get. */
    struct objstore_call call;
    bool is_done;
};

/* What is in the store; *out_timelines by their numbers, freed by the caller. */
MUST_USE int backup_fetch_timelines(struct backup_fetch *f,
                                    struct backup_timeline_info **out_timelines, size_t *out_count,
                                    struct buf *why);
/* The images of a life, and the log that the target needs. */
MUST_USE int backup_fetch_list(struct backup_fetch *f, struct backup_timeline timeline,
                               struct backup_target target, struct backup_list *out,
                               struct buf *why);

/* Sets *out to the ID of a timeline, or to 0 if its origin object is missing or corrupt. */
MUST_USE int backup_fetch_timeline_id(struct backup_fetch *f, struct backup_timeline timeline,
                                      uint64_t *out, struct buf *why);
/* Downloads a piece or log object into call.bytes and verifies its seal.  A chained object must
 * belong to *timeline_id; if that is 0, the object sets it.
 * Errors: ERR_NOT_FOUND, those of backup_seal_verify, or the repository's. */
MUST_USE int backup_fetch_object(struct backup_fetch *f, const char *name, uint64_t *timeline_id,
                                 struct backup_seal *out, struct buf *why);
/* Decrypts call.bytes in place if it is encrypted.  Errors: those of cms_decrypt. */
MUST_USE int backup_fetch_decrypt(struct backup_fetch *f, const char *name, struct buf *why);
/* Writes one: what a check has found. */
MUST_USE int backup_fetch_put(struct backup_fetch *f, const char *name, struct slice bytes,
                              struct buf *why);

struct backup_point {
    int64_t revision;
    int64_t time_s;
    int64_t last_record; /* main revision of the newest record in the file */
    int64_t base;        /* revision of the image: with has_history each behind it can be read */
    struct backup_timeline timeline;
    uint64_t timeline_id;
    bool is_chained; /* false: it uses objects of version 0.2.0, whose order cannot be verified */
};

/* Builds and syncs the database file of exactly `target` at `path`, which must not exist.  On
 * failure the file is removed, and `why` names the nearest recovery points.
 * Errors: ERR_NOT_FOUND (the point is not in the backup), ERR_CORRUPT (an object that it needs is
 * rejected), ERR_ACCESS (a key is missing), or those of the disk and the repository. */
MUST_USE int backup_fetch_point(struct backup_fetch *f, struct backup_timeline timeline,
                                struct backup_target target, const char *path,
                                struct backup_point *out, struct buf *why);
void backup_fetch_deinit(struct backup_fetch *f);

#endif
