/* SPDX-License-Identifier: Apache-2.0
 *
 * Blocking access to a backup repository: lists it, restores a recovery point to a database file,
 * lists the versions of a key, and verifies a backup. A restore calls:
 *
 *     backup_fetch_timelines -> backup_timeline_choose -> backup_timeline_for_target
 *     -> backup_fetch_point -> backup/reader/restored_cluster.h
 *
 * The caller zeroes a struct backup_fetch, sets its inputs and owns everything that they point to.
 * Reads that fail with ERR_NET or ERR_IO are tried up to five times. On error, `error` names the
 * object and the problem.
 *
 * Thread: the one that owns the event loop, outside any callback. The calls run the loop through
 * `wait` until they complete.
 */
#ifndef BACKUP_READER_FETCH_H
#define BACKUP_READER_FETCH_H

#include "backend/backend.h"
#include "backup/repository/cms.h"
#include "backup/repository/timeline.h"
#include "env/wait.h"
#include "objstore/objstore.h"

/* ---- setup ---- */

/* Changes to a restored database that is only inspected. */
struct backup_overrides {
    bool no_leases; /* remove all leases, so that no key expires */
    bool no_auth;   /* disable authentication */
};

/* How the calling program spells the settings that an error message recommends. */
struct backup_setting_names {
    const char *auth_key;
    const char *allow_unauthenticated;
    const char *allow_plaintext;
};

struct backup_replay;

struct backup_fetch {
    struct env_disk *disk;
    struct objstore *store;
    const struct cms_key *key; /* decryption key; NULL: none */
    const char *key_setting;   /* name of the setting for `key`, for error messages */
    bool allows_plaintext;     /* with `key`: objects that are not encrypted are accepted too */
    struct backup_trust trust;
    const struct backup_setting_names *setting_names; /* may be NULL */
    struct env_wait wait; /* runs the loop while a request is in flight */
    /* Called with done_bytes 0 when a step begins, and after each object. The sizes are stored
     * bytes, estimated from the listing. May be NULL. */
    void (*on_progress)(void *arg, uint64_t done_bytes, uint64_t total_bytes);
    void *arg;
    bool is_background; /* beside a serving member: read only a quarter as far ahead */
    bool is_verifying;  /* a corrupt base backup is an error, with no fallback to an older one */
    /* If set, the file keeps all versions above history_from. */
    bool has_history;
    int64_t history_from;
    struct backup_overrides overrides;
    /* Returns the free space of the file system at `path`. May be NULL, which skips the check
     * before a download. */
    int (*disk_free)(const char *path, uint64_t *out_bytes);
    /* backup_fetch_point keeps what backup_fetch_continue needs. Only for `latest`, without history
     * or overrides. */
    bool keeps_replay;
    bool has_found_encrypted; /* out: it has tried to decrypt an encrypted object */
    /* Private, except that the caller may set call.timeout_ms for all following requests.
     * call.bytes holds the last object that was downloaded. */
    struct objstore_call call;
    struct backup_replay *replay;
    bool is_done;
    bool has_other_key; /* no key matches the origin that backup_fetch_timeline_id read last */
};

/* Frees the last response and a kept replay. Does not close the repository. */
void backup_fetch_deinit(struct backup_fetch *f);

/* ---- listing ---- */

/* Lists the timelines in name order. The caller frees *out_timelines with mem_free. */
MUST_USE int backup_fetch_timelines(struct backup_fetch *f,
                                    struct backup_timeline_info **out_timelines, size_t *out_count,
                                    struct buf *error);
/* Lists what `target` needs of a timeline (backup/repository/lister.h). On success the caller
 * frees *out with backup_list_deinit. */
MUST_USE int backup_fetch_list(struct backup_fetch *f, struct backup_timeline timeline,
                               struct backup_target target, struct backup_list *out,
                               struct buf *error);
/* The same for `latest`, with the pieces of all base backups. Its cost grows with their number. */
MUST_USE int backup_fetch_list_bases(struct backup_fetch *f, struct backup_timeline timeline,
                                     struct backup_list *out, struct buf *error);

/* Sets *out to the ID of a timeline, or to 0 if its origin object is missing or corrupt. Returns
 * ERR_ACCESS if the timeline is authenticated and `f` has no key. */
MUST_USE int backup_fetch_timeline_id(struct backup_fetch *f, struct backup_timeline timeline,
                                      uint64_t *out, struct buf *error);

/* ---- restoring a recovery point ---- */

/* A recovery point that was restored to a file. */
struct backup_point {
    int64_t revision;
    int64_t time_s;
    int64_t last_record; /* main revision of the newest record in the file */
    /* revision of the base backup; with has_history, all later ones are readable */
    int64_t base;
    struct backup_timeline timeline;
    uint64_t timeline_id;
};

/* Builds and syncs the database file of exactly `target` at `path`. On failure the partial file is
 * removed. If the point is unavailable, `error` names the nearest recovery points.
 * Errors: ERR_EXISTS (`path` exists), ERR_NOT_FOUND (the point is not in the backup), ERR_CORRUPT
 * (a required object is rejected), ERR_ACCESS (a key is missing), ERR_VERSION (the format is too
 * new), ERR_NO_SPACE, or those of the disk and the repository. `error` must be empty. */
MUST_USE int backup_fetch_point(struct backup_fetch *f, struct backup_timeline timeline,
                                struct backup_target target, const char *path,
                                struct backup_point *out, struct buf *error);

/* Calls backup_fetch_point on the timeline `number`, or on the one that holds `target` if that is 0.
 * Sets *out_chosen to its index. Errors recommend the flag --timeline. */
MUST_USE int backup_fetch_target(struct backup_fetch *f,
                                 const struct backup_timeline_info *timelines, size_t count,
                                 uint32_t number, struct backup_target target, const char *path,
                                 size_t *out_chosen, struct backup_point *out, struct buf *error);

/* Advances the file that backup_fetch_point has built with f->keeps_replay to the current `latest`,
 * and syncs it. Downloads only the new segments. The file must be unchanged. The arguments and the
 * resulting data are those of backup_fetch_target.
 * Errors: ERR_MISMATCH unless the repository has only appended segments, or those of
 * backup_fetch_target. After any error, remove the file and call backup_fetch_target. */
MUST_USE int backup_fetch_continue(struct backup_fetch *f,
                                   const struct backup_timeline_info *timelines, size_t count,
                                   uint32_t number, const char *path, struct backup_point *out,
                                   struct buf *error);

/* ---- the history of a key or a prefix ---- */

struct backup_key_query {
    struct slice key;
    bool is_prefix; /* selects every key that starts with `key` */
    /* Unix time, or 0 for no limit. The scan ends at the first segment that is entirely older. The
     * callback may change it. */
    int64_t since_s;
};

struct backup_key_version {
    struct backend_rev rev; /* is_tombstone: the key was deleted */
    int64_t time_s;         /* at or shortly after the write */
    struct slice record;    /* an encoded KeyValue */
};

enum { BACKUP_OLDER_BASES_MAX = 10 };

/* How far back the change log reaches. Retention keeps base backups for much longer. */
struct backup_log_start {
    int64_t revision; /* the change log has every change after this one */
    int64_t time_s;
    /* The nearest base backups below `revision`, newest first, one per revision. */
    struct backup_base older[BACKUP_OLDER_BASES_MAX];
    size_t older_count;
};

/* Calls `callback` for each version of the selected keys in the change log, newest first.
 * The version is valid only during the callback. A nonzero result stops the scan and is returned.
 * *out_start is valid if the result is 0 and query->since_s is 0.
 * Errors: ERR_NOT_FOUND at a gap in the change log, ERR_CORRUPT, ERR_ACCESS or ERR_VERSION as in
 * backup_fetch_point, or the repository's, with the reason in `error`. */
MUST_USE int backup_key_history(struct backup_fetch *f, struct backup_timeline timeline,
                                const struct backup_key_query *query,
                                int (*callback)(void *arg, const struct backup_key_version *v),
                                void *arg, struct backup_log_start *out_start, struct buf *error);

/* ---- verification ---- */

struct backup_verify_result {
    enum backup_verify_outcome outcome;
    struct backup_quorum_hash quorum_hash; /* revision 0: none was found */
    int64_t revision;                      /* end of the change log that was checked */
    int64_t base_time_s;                   /* of the base backup that was checked */
};

/* Verifies `timeline` by a trial restore, whose HashKV is compared with that of a majority of the
 * members. Without the decryption key, it checks only that all objects are present and unchanged. A
 * temporary database is created at `path`, which must not exist, and removed again.
 *
 * Returns 0 if there is a result in *out. For BACKUP_DIFFERS, `error` describes the corruption.
 * Returns ERR_NOT_FOUND if there is no trusted base backup with a quorum hash yet. Any other error
 * means that verification could not run. `error` must be empty. */
MUST_USE int backup_verify(struct backup_fetch *f, struct backup_timeline timeline,
                           const char *path, struct backup_verify_result *out, struct buf *error);
/* Records the result in the repository, where the members read it. The object's name holds the
 * outcome. `now_s` is used if the repository does not report its time. Returns 0 or the
 * repository's error. */
MUST_USE int backup_verify_publish(struct backup_fetch *f, struct backup_timeline timeline,
                                   const struct backup_verify_result *v, int64_t now_s,
                                   struct buf *error);

struct backup_dry_run {
    struct backup_fetch *fetch;
    const struct backup_timeline_info *timelines;
    size_t timeline_count;
    uint32_t number;        /* of --timeline; 0: not given */
    size_t chosen;          /* index of the timeline of `latest` */
    int64_t start_revision; /* from backup_restored_start_read */
    const char *path;       /* of a temporary database; it must not exist, and is removed again */
    struct buf *report;     /* gets one line per target */
};

/* Restores `latest` and a time, and checks each file as `cairnctl restore` does. `v` is the result
 * of backup_verify, and is not BACKUP_DIFFERS. With BACKUP_INTACT, no file can be built. A time
 * that is not recorded is reported, and is no error. Never writes to the repository.
 * Errors: those of backup_fetch_target, backup_restored_bump and restore_members_read. */
MUST_USE int backup_dry_run(const struct backup_dry_run *d, const struct backup_verify_result *v,
                            struct buf *error);

#endif
