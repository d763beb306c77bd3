/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/uploader: brings everything that a cluster writes into a store, a few seconds later.
 *
 * Problem     A backup must go on across leaders, restarts and a store that is away, without a
 *             state of its own that could be wrong, and the write path must not know of it.
 * Design      All that a shipper has is S, the revision up to which the store has everything; and S
 *             is a name in the store.  Whose turn it is (backup/uploader_election.h) lists the newest names and
 *             goes on:
 *
 *                 find the timeline and prove its head (uploader_search.c) -> log, log, image, log ...
 *
 *             One thing at a time, a job or a call.  Nothing is queued: what could not be sent is
 *             read from the database again, and the next object covers more.  A new image when the
 *             log has grown long, and where the log has a hole.
 * Invariants  R1 an object from S is made only while no record above S was ever removed
 *             (mvcc_history_rev), looked at behind the pinning of the view: else keys that were
 *             deleted would live again.  Otherwise: a hole, and an image.
 *             R2 no view is held for longer than UPLOADER_BASE_TIMEOUT_MS (what takes longer is copied
 *             first), no compaction for longer than a turn of the timer while the store answers,
 *             and UPLOADER_PIN_MS when it does not.
 *             R3 all times are the store's: a clock of a member may jump by years.
 *             R4 an image for which there is no room takes none from the log: what is there of it
 *             goes at once.
 *             R5 the timeline's origin object is read before every upload.  A repository that was
 *             swapped, as by a late mount, gets no object of the wrong timeline.
 * Ownership   The repository belongs to the caller.  Drain it before backup_uploader_destroy.
 * Thread      main loop.  Files are read on ENV_THREAD_WORKER, a piece at a time: the lane of the store
 *             may hang, and a view that waits there would keep the file from being cleaned.
 * Limits      one object in memory, and the piece that it is made of.
 * Failure     Tried again after 1 s, doubling to 30 s, for ever.  The first failure of the change
 *             log and of a base backup is logged at once, then every five minutes.
 * See         docs/operations.md, Backup; docs/backup-format.md; test/unit/backup/uploader_test.c;
 *             sim/backup_checker.c, sim/backup_faults.c
 */
#ifndef BACKUP_UPLOADER_H
#define BACKUP_UPLOADER_H

#include "backup/timeline_origin.h"
#include "backup/cms.h"
#include "backup/plan.h"
#include "mvcc/mvcc.h"
#include "backup/repo.h"

/* The applied state of a member after a linearizable read. */
struct backup_applied_state {
    int64_t revision;
    uint64_t raft_index;
    uint64_t auth_version; /* backup_auth_version */
};

/* What a shipper asks of its member. */
struct backup_source {
    /* Not 0 while this member is the one that ships; another number when it was not in between. */
    uint64_t (*term)(void *arg);
    struct mvcc_store *(*store)(void *arg);
    struct backend *(*backend)(void *arg);
    /* Starts a linearizable read and calls `done` once, later.  Returns false instead if the member
     * knows no leader.  Never called while another one is in flight. */
    bool (*linearizable_read)(void *arg,
                              void (*done)(void *user, int err,
                                           const struct backup_applied_state *at),
                              void *user);
    void *arg;
};

struct backup_uploader_options {
    struct env *env;
    struct backup_repo *repo;
    struct backup_source source;
    uint64_t cluster_id;
    uint64_t member_id;
    bool is_new; /* the member has no data yet, neither in its database nor in its raft log */
    uint64_t interval_ms;
    struct backup_origin origin; /* of this cluster, if a restore has left one */
    int64_t base_max_age_s;      /* a new image at least so often; 0: each day */
    uint32_t piece_bytes;        /* as backup_base_writer has it */
    const char *snap_dir;        /* the member's; borrowed */
    uint64_t copy_above_bytes;   /* a larger file is always copied first; 0: never */
    /* Room is wanted: an image is complete, or there was none for one.  The time is the store's;
     * may be NULL. */
    void (*prune)(void *arg, uint64_t timeline_id, int64_t now_s);
    void *arg;
    const struct cms_recipients *recipients; /* NULL: objects are not encrypted */
};

struct backup_uploader_stats {
    bool is_uploading;
    uint32_t timeline;   /* its number; 0: not found yet */
    bool has_point;      /* revision can be restored */
    int64_t revision;    /* up to it the store has everything */
    int64_t point_s;     /* time of that, by the store's clock; 0: none yet */
    int64_t base_s;      /* of the newest complete image; 0: none */
    uint64_t lag_ms;     /* how old the newest point is; 0 when another ships */
    uint64_t bytes;      /* sent */
    uint64_t objects;    /* sent */
    uint64_t failures;   /* of calls to the store */
    uint64_t failing_ms; /* for so long none has worked; 0: the last one did */
    /* Why uploads fail, in the repository's words; "": they work.  Borrowed from the shipper.  They
     * remain after a handover, until this member uploads again. */
    const char *log_error;
    const char *base_error;
    uint64_t uploading_ms;     /* since this member became the uploader */
    const char *timeline_note; /* why a timeline was not continued in the last day, or "" */
    bool has_vanished;         /* the timeline in use disappeared from the repository */
    bool lacks_key;            /* the timeline is authenticated, and this member has no key */
    int64_t now_s;             /* by the repository's clock */
    uint64_t known_id;         /* for other members: see backup_uploader_learn_timeline */
    int64_t known_revision;
    uint64_t gaps;
    uint64_t bases;         /* complete ones, sent */
    uint64_t quorum_hashes; /* sent */
    /* The image under way, while nothing can be restored without it; of 0: there is none such. */
    uint32_t pieces; /* sent */
    uint32_t pieces_total;
};

struct backup_uploader;

struct backup_uploader *backup_uploader_create(const struct backup_uploader_options *o);
void backup_uploader_start(struct backup_uploader *s);
/* The member is about to stop: this one goes on as if it had its turn, to the end. */
void backup_uploader_prepare_stop(struct backup_uploader *s);
/* Sends what there is, for UPLOADER_STOP_TIMEOUT_MS at most, and gives everything back: then on_stopped, later.
 * Before the driver is closed. */
void backup_uploader_stop(struct backup_uploader *s, void (*on_stopped)(void *arg), void *arg);
/* Never started, or behind on_stopped. */
void backup_uploader_destroy(struct backup_uploader *s);
void backup_uploader_stats(const struct backup_uploader *s, struct backup_uploader_stats *out);

/* ---- for who looks after it (uploader_control.c) ---- */

/* What must be in the store by now. */
struct backup_uploader_position {
    struct backup_timeline timeline;
    int64_t revision; /* it can be restored */
    int64_t point_s;
    int64_t base_s; /* time of the newest image */
    int64_t base_revision;
    uint64_t timeline_id;
    bool is_encrypted;
};

/* False: another one ships, or nothing can be restored yet. */
bool backup_uploader_get_position(const struct backup_uploader *s,
                                  struct backup_uploader_position *out);
/* Uploads the change log without waiting for the interval, but at most once per second. */
void backup_uploader_flush(struct backup_uploader *s);
/* Goes with the next object of the log. */
void backup_uploader_set_quorum_hash(struct backup_uploader *s,
                                     const struct backup_quorum_hash *quorum_hash);
/* Another member reports that this cluster wrote the timeline with this ID, up to `revision`. */
void backup_uploader_learn_timeline(struct backup_uploader *s, uint64_t timeline_id,
                                    int64_t revision, bool is_from_uploader);
/* Chooses the timeline and proves its head again, as after a takeover. */
void backup_uploader_restart(struct backup_uploader *s);
/* What is in the store is good for nothing: a new image, from which the log goes on. */
void backup_uploader_force_base(struct backup_uploader *s);

#endif
