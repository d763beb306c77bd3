/* SPDX-License-Identifier: Apache-2.0
 *
 * The uploader copies every committed change to the backup repository within seconds.
 *
 * Uploads must continue across leader changes, restarts and repository outages, and must not
 * involve the write path. The uploader's only position is S, the revision up to which the
 * repository is complete, and S is part of an object name. The elected member
 * (backup/uploader/uploader_election.h) lists the newest names and resumes from there:
 *
 *     find the timeline and prove its head (uploader_search.c)
 *     -> segment, segment, base backup, segment ...
 *
 * One job or request is in flight at a time, and one object is in memory. Nothing is queued: after
 * a failure the changes are read from the database again, and the next segment covers more. A new
 * base backup starts daily, when the change log has grown long, and after a gap.
 *
 * Invariants:
 * - R1: A segment from S is built only if no record above S was compacted (mvcc_history_rev,
 *   checked after the view is acquired). Otherwise deleted keys would reappear in a restore, so the
 *   uploader records a gap and starts a base backup.
 * - R2: A view is held for at most UPLOADER_BASE_TIMEOUT_MS; a slower base backup is copied to a
 *   file first. A compaction is delayed by at most one tick while the repository responds, and by
 *   UPLOADER_HOLD_MS when it does not.
 * - R3: All stored times use the repository's clock, which is read before anything is written. A
 *   time is stored only if a linearizable read has shown that the member was current then. A
 *   standby reads from its source. Without it, a standby only uploads the revisions that it has,
 *   if necessary as a base backup.
 * - R4: A base backup that does not fit never takes space from the change log. Its pieces are
 *   deleted at once.
 * - R5: The timeline's origin object is read before every upload. A repository that was swapped,
 *   for example by a late mount, gets no object of the wrong timeline.
 * - R6: After each segment, a base backup has priority for as long as the segment took, and at most
 *   one interval. On a slow repository the next segment is always due, and would starve it.
 * - R7: Neither a timeline nor a base backup is stored before a majority has confirmed the member's
 *   hash.
 *
 * Failed requests are retried forever, with a backoff from 1 s to 30 s. The first failure of the
 * change log and of a base backup is logged at once, then every five minutes.
 *
 * Thread: main. The database is read on the worker pool, one piece at a time. The repository's own
 * thread may hang, and a view waiting there would keep free pages from being reused.
 * See docs/how-to/continuous-backup.md; docs/reference/backup-format.md;
 * test/unit/backup/uploader_test.c;
 * sim/checkers/backup_checker.c, sim/scenarios/backup_faults.c.
 */
#ifndef BACKUP_UPLOADER_UPLOADER_H
#define BACKUP_UPLOADER_UPLOADER_H

#include "backup/repository/timeline_origin.h"
#include "backup/repository/cms.h"
#include "backup/repository/restore_plan.h"
#include "mvcc/mvcc.h"
#include "backup/repository/repo.h"
#include "backup/repository/time_marks.h"

/* The applied state of a member after a linearizable read. */
struct backup_applied_state {
    int64_t revision; /* on a standby: the source's, or 0 if the standby does not have that */
    uint64_t raft_index;
    uint64_t auth_version; /* backup_auth_version */
    uint64_t end_ms;       /* monotonic; when `revision` was read */
};

/* The uploader's access to its member. */
struct backup_source {
    /* Returns nonzero while this member is the elected uploader. The value changes each time it is
     * elected again. */
    uint64_t (*term)(void *arg);
    struct mvcc_store *(*store)(void *arg);
    /* Acquires a view of the last commit. `*out_first_buffered_rev` is the first revision that is
     * not committed yet, or INT64_MAX if there is none. */
    struct backend_view *(*acquire_view)(void *arg, int64_t *out_first_buffered_rev);
    /* Returns the Raft index of the last applied entry. */
    uint64_t (*applied_index)(void *arg);
    /* Returns true if a view would contain that entry. Otherwise requests a commit. */
    bool (*poll_committed)(void *arg, uint64_t applied_index);
    /* Returns the counts of corrupt pages in the database file. */
    struct bolt_corruption (*corruption)(void *arg);
    /* Returns true if the disk or the quota is nearly full. */
    bool (*is_short_of_space)(void *arg);
    /* Starts a linearizable read and calls `done` once, later. Returns false instead if the member
     * knows no leader. Never called while another read is in flight. */
    bool (*linearizable_read)(void *arg,
                              void (*done)(void *user, int err,
                                           const struct backup_applied_state *at),
                              void *user);
    /* Starts comparing the member's hash at `revision` with the other voters'. The result goes to
     * backup_uploader_hash_done. Returns false instead if the last comparison has not ended. */
    bool (*compare_hash)(void *arg, int64_t revision);
    void *arg;
};

struct backup_uploader_options {
    struct env *env;
    struct backup_repo *repo;
    struct backup_source source;
    uint64_t cluster_id;
    uint64_t member_id;
    uint64_t machines_id; /* see struct backup_origin; 0: unknown */
    bool is_new;          /* the member has no data yet, in its database or in its Raft log */
    /* Time between two segments. An idle cluster uploads every third interval. */
    uint64_t interval_ms;
    struct backup_origin origin; /* of this cluster, if it was restored */
    int64_t base_max_age_s;      /* maximum time between base backups; 0: one day */
    uint32_t piece_bytes;        /* as in struct backup_base_writer */
    const char *snap_dir;        /* the member's snap directory; borrowed */
    uint64_t copy_above_bytes;   /* a larger file is always copied first; 0: never */
    /* Called to apply retention after a base backup or a takeover, or if the repository is full.
     * now_s is the repository's time. May be NULL. */
    void (*prune)(void *arg, uint64_t timeline_id, int64_t now_s);
    void *arg;
    const struct cms_recipients *recipients; /* NULL: objects are not encrypted */
};

struct backup_uploader_stats {
    bool is_uploading;
    uint32_t timeline;   /* timeline number; 0: not chosen yet */
    bool has_point;      /* `revision` can be restored */
    int64_t revision;    /* the repository is complete up to here */
    int64_t point_s;     /* time of `revision`; 0: none yet */
    int64_t base_s;      /* time of the newest complete base backup; 0: none */
    uint64_t lag_ms;     /* since its newest recovery point was read; 0 unless uploading */
    uint64_t bytes;      /* uploaded */
    uint64_t objects;    /* uploaded */
    uint64_t failures;   /* failed requests */
    uint64_t failing_ms; /* time since requests began to fail or to be overdue; 0: neither */
    bool is_current;     /* a linearizable read has completed in the last seconds */
    /* The repository's error text, or "" while uploads succeed. Borrowed from the uploader. The
     * texts remain after a handover, until this member uploads again. */
    const char *log_error;
    const char *base_error;
    uint64_t uploading_ms;     /* since this member became the uploader */
    const char *timeline_note; /* why a timeline was not continued in the last day, or "" */
    bool lacks_parent_writes;  /* the timeline in timeline_note has writes that the cluster lacks */
    bool has_vanished;         /* the timeline in use disappeared from the repository */
    bool needs_distrust;       /* this member held wrong data, and no record says so yet */
    bool lacks_key;            /* the timeline is authenticated, and this member has no key */
    int64_t now_s;             /* by the repository's clock */
    uint64_t known_id;         /* for other members: see backup_uploader_learn_timeline */
    int64_t known_revision;
    uint64_t run_id;
    uint64_t gaps;
    uint64_t bases; /* complete base backups uploaded */
    /* Progress of a base backup without which the current state cannot be restored. pieces_total is
     * 0 if there is none. */
    uint32_t pieces; /* uploaded */
    uint32_t pieces_total;
};

struct backup_uploader;

/* Creates an uploader and reads the member's list of known timelines from disk. Copies `o`,
 * whose pointers must outlive the uploader. Every member has one, because all members record
 * time marks. */
struct backup_uploader *backup_uploader_create(const struct backup_uploader_options *o);
/* Starts the timers. Uploads begin once source.term returns nonzero. */
void backup_uploader_start(struct backup_uploader *s);
/* Announces that the member is shutting down. The uploader keeps its current role until it stops,
 * regardless of the election. */
void backup_uploader_prepare_stop(struct backup_uploader *s);
/* Uploads pending changes for at most UPLOADER_STOP_TIMEOUT_MS, releases all views and holds, and
 * then calls on_stopped, never from inside this call. Call it before the driver is closed. */
void backup_uploader_stop(struct backup_uploader *s, void (*on_stopped)(void *arg), void *arg);
/* Frees `s`, which may be NULL. It must not have been started, or on_stopped must have been called.
 * Drain the repository first (backup_repo_drain). */
void backup_uploader_destroy(struct backup_uploader *s);
/* Returns the current statistics. */
void backup_uploader_stats(const struct backup_uploader *s, struct backup_uploader_stats *out);

/* ---- monitoring and control ---- */

/* What the uploader has stored, and the repository must therefore contain. */
struct backup_uploader_position {
    struct backup_timeline timeline;
    int64_t revision; /* newest recovery point */
    int64_t point_s;
    int64_t base_s; /* time of the newest base backup */
    int64_t base_revision;
    uint64_t timeline_id;
    bool is_encrypted;
};

/* Sets *out and returns true if this member is the uploader and has a recovery point. */
bool backup_uploader_get_position(const struct backup_uploader *s,
                                  struct backup_uploader_position *out);
/* Uploads the change log without waiting for the interval, but at most once per second. */
void backup_uploader_flush(struct backup_uploader *s);
/* Ends source.compare_hash. `hash` is NULL if no majority confirmed this member's hash. */
void backup_uploader_hash_done(struct backup_uploader *s, const struct backup_quorum_hash *hash);
/* Returns the results of this member's linearizable reads; borrowed until the next one. */
const struct backup_mark_history *backup_uploader_reads(const struct backup_uploader *s);
/* Like backup_uploader_force_base, unless the uploader already has a newer base backup than `base`,
 * or is waiting for one. Returns false in that case. */
bool backup_uploader_replace_base(struct backup_uploader *s, const struct backup_base *base);
/* Records another member's report that this cluster wrote the timeline with this ID, up to
 * `revision`, with `run_id` in the seals. A report about another timeline than the current one is ignored, unless it comes from
 * the uploader and this member is not uploading. */
void backup_uploader_learn_timeline(struct backup_uploader *s, uint64_t timeline_id,
                                    int64_t revision, uint64_t run_id, bool is_from_uploader);
/* Returns the restore that created this cluster; borrowed. All zero: none is known. */
const struct backup_origin *backup_uploader_origin(const struct backup_uploader *s);
/* Adopts another member's origin (JSON) unless this member knows a parent timeline. Members that
 * join a restored one lack member/origin, but may upload first. Invalid input is ignored. */
void backup_uploader_learn_origin(struct backup_uploader *s, struct slice json);
/* Sets stats.needs_distrust, which survives a restart. */
void backup_uploader_set_needs_distrust(struct backup_uploader *s, bool is_needed);
/* Chooses the timeline and proves its head again, as after a takeover. A base backup in progress is
 * completed first. */
void backup_uploader_restart(struct backup_uploader *s);
/* Marks the current recovery point as unusable and schedules a new base backup. The change log
 * continues. Does nothing unless this member is uploading. */
void backup_uploader_force_base(struct backup_uploader *s);

#endif
