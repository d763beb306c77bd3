/* SPDX-License-Identifier: Apache-2.0
 *
 * Blocking access to a backup repository: lists it, and restores a recovery point to a database
 * file.
 *
 * The caller zeroes a struct backup_fetch, sets its inputs and owns everything that they point to.
 * Reads that fail with ERR_NET or ERR_IO are tried up to five times. On error, `error` names the
 * object and the problem.
 *
 * Thread: the one that owns the event loop, outside any callback. The calls run the loop through
 * `wait` until they complete.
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
    const struct cms_key *key; /* decryption key; NULL: none */
    const char *key_setting;   /* name of the setting for `key`, for error messages */
    bool allows_plaintext;     /* with `key`: objects that are not encrypted are accepted too */
    struct backup_trust trust;
    const struct backup_setting_names *setting_names; /* may be NULL */
    struct env_wait wait; /* runs the loop while a request is in flight */
    /* Called after each object: `done` of `count` are downloaded. May be NULL. */
    void (*on_progress)(void *arg, size_t done, size_t count);
    void *arg;
    bool is_verifying; /* a corrupt base backup is an error, with no fallback to an older one */
    /* If set, the file keeps all versions above history_from. */
    bool has_history;
    int64_t history_from;
    struct backup_overrides overrides;
    /* Returns the free space of the file system at `path`. May be NULL, which skips the check
     * before a download. */
    int (*disk_free)(const char *path, uint64_t *out_bytes);
    /* Private, except that the caller may set call.timeout_ms for all following requests.
     * call.bytes holds the last object that was downloaded. */
    struct objstore_call call;
    bool is_done;
};

/* Lists the timelines in name order. The caller frees *out_timelines with mem_free. */
MUST_USE int backup_fetch_timelines(struct backup_fetch *f,
                                    struct backup_timeline_info **out_timelines, size_t *out_count,
                                    struct buf *error);
/* Lists all base backups of a timeline, and the segments that `target` needs. On success the caller
 * frees *out with backup_list_deinit. */
MUST_USE int backup_fetch_list(struct backup_fetch *f, struct backup_timeline timeline,
                               struct backup_target target, struct backup_list *out,
                               struct buf *error);

/* Sets *out to the ID of a timeline, or to 0 if its origin object is missing or corrupt. */
MUST_USE int backup_fetch_timeline_id(struct backup_fetch *f, struct backup_timeline timeline,
                                      uint64_t *out, struct buf *error);
/* Downloads a piece or segment into call.bytes and verifies its seal. A chained object must belong
 * to *timeline_id; if that is 0, the object sets it.
 * Errors: ERR_NOT_FOUND, those of backup_seal_verify, or the repository's. */
MUST_USE int backup_fetch_object(struct backup_fetch *f, const char *name, uint64_t *timeline_id,
                                 struct backup_seal *out, struct buf *error);
/* Decrypts call.bytes in place if it is encrypted.  Errors: those of cms_decrypt. */
MUST_USE int backup_fetch_decrypt(struct backup_fetch *f, const char *name, struct buf *error);
/* Uploads one object, without retries. Returns 0 or the repository's error. */
MUST_USE int backup_fetch_put(struct backup_fetch *f, const char *name, struct slice bytes,
                              struct buf *error);

/* A recovery point that was restored to a file. */
struct backup_point {
    int64_t revision;
    int64_t time_s;
    int64_t last_record; /* main revision of the newest record in the file */
    /* revision of the base backup; with has_history, all later ones are readable */
    int64_t base;
    struct backup_timeline timeline;
    uint64_t timeline_id;
    bool is_chained; /* false: it uses objects of version 0.2.0, whose order cannot be verified */
};

/* Builds and syncs the database file of exactly `target` at `path`. On failure the partial file is
 * removed. If the point is unavailable, `error` names the nearest recovery points.
 * Errors: ERR_EXISTS (`path` exists), ERR_NOT_FOUND (the point is not in the backup), ERR_CORRUPT
 * (a required object is rejected), ERR_ACCESS (a key is missing), ERR_VERSION (the format is too
 * new), ERR_NO_SPACE, or those of the disk and the repository. `error` must be empty. */
MUST_USE int backup_fetch_point(struct backup_fetch *f, struct backup_timeline timeline,
                                struct backup_target target, const char *path,
                                struct backup_point *out, struct buf *error);
/* Frees the last response. Does not close the repository. */
void backup_fetch_deinit(struct backup_fetch *f);

#endif
