/* SPDX-License-Identifier: Apache-2.0
 *
 * Observes the newest recovery point in the repository. Every member runs an observer, and the
 * backup's lag comes from them, never from what the uploader believes it has stored.
 *
 * A poll lists the names after the newest known segment, checks that they leave no gap, and
 * verifies the seal of the last one. The seal's revision and Raft index are compared with this
 * member's linearizable reads (backup/repository/time_marks.h). The lag is the time since the start
 * of the last read whose result the repository holds. It uses only the monotonic clock, and it
 * grows if the uploader, the repository or this member's own reads stall.
 *
 * A poll is due when the lag reaches 1.5 upload intervals, which makes about one per interval, and
 * otherwise every third interval. A full poll starts from the newest base backup instead. It runs
 * first, on request, and while `latest` cannot be restored.
 *
 * An invalid segment is read again in each poll until no
 * restore needs it.
 *
 * Ownership: the inputs are borrowed.
 * Thread: main.
 * See docs/internals/backup.md; test/e2e/backup/backup_observed_test.py.
 */
#ifndef BACKUP_UPLOADER_OBSERVER_H
#define BACKUP_UPLOADER_OBSERVER_H

#include "backup/repository/lister.h"
#include "backup/uploader/distrust.h"
#include "backup/uploader/status.h"
#include "backup/uploader/uploader.h"

struct backup_observer {
    /* In. */
    struct backup_repo *repo;
    struct backup_uploader *uploader; /* this member's, whether or not it is elected */
    struct distrust *distrust;
    uint64_t interval_ms;
    /* Out. */
    struct backup_timeline timeline;  /* number 0: none yet */
    int64_t revision;                 /* of the newest recovery point; 0: none */
    struct backup_base base;          /* the newest base backup at the last full poll */
    char error[OBJSTORE_ERROR_BYTES]; /* why `latest` cannot be restored, or "" */
    /* Private. */
    uint64_t timeline_id;
    int64_t uploader_time_s;
    struct backup_segment head;     /* the newest verified segment; `to` 0: none */
    struct backup_segment rejected; /* an invalid one; `to` 0: none */
    int64_t time_s;
    uint64_t raft_index;
    struct backup_lister lister;
    struct backup_read read;
    bool is_busy;
    bool is_full;
    uint64_t since_ms; /* when the observation of this timeline began */
    uint64_t start_ms; /* start of the newest poll */
    uint64_t seen_ms;  /* start of the last poll that had a result */
    uint64_t full_ms;  /* start of the last full poll that ended; 0: none */
};

/* Starts a poll if one is due. `o` begins zeroed, with the inputs and since_ms set. */
void backup_observer_step(struct backup_observer *o);
/* Selects the timeline, whose objects must have the ID `id`. `uploader_time_s` is the time of the
 * uploader's newest segment, or 0. It only helps to find that segment after a clock was wrong. */
void backup_observer_follow(struct backup_observer *o, struct backup_timeline timeline, uint64_t id,
                            int64_t uploader_time_s);
/* Polls now for a client, unless a poll has just run. `is_full` requests a full poll. */
void backup_observer_refresh(struct backup_observer *o, bool is_full);
/* Compares the last observation with this member's reads up to now. */
struct backup_observation backup_observer_result(const struct backup_observer *o);
/* Returns the time since the last completed full poll began; 0 while there is no timeline. */
uint64_t backup_observer_age_ms(const struct backup_observer *o);
/* Cancels the running poll. */
void backup_observer_cancel(struct backup_observer *o);

#endif
