/* SPDX-License-Identifier: Apache-2.0
 *
 * Time marks map times to revisions for point-in-time recovery.
 *
 * Every member, not only the uploader, records a mark each second after a linearizable read. A
 * paused or partitioned member therefore records nothing wrong, and a member that takes over has
 * the marks that the previous uploader did not store.
 *
 * Marks use the monotonic clock until they are uploaded. One segment converts all of its marks with
 * one offset and starts with the last mark of its predecessor. Two adjacent marks in one segment
 * are thus comparable even if a wall clock jumped.
 *
 * Invariant: neither time nor revision decreases in the history.
 *
 * BACKUP_MARK_HISTORY_MAX covers over two hours of continuous writes. Older marks are dropped.
 * Thread: any, one at a time. No I/O.
 * See docs/reference/backup-format.md; test/unit/backup/time_marks_test.c.
 */
#ifndef BACKUP_REPOSITORY_TIME_MARKS_H
#define BACKUP_REPOSITORY_TIME_MARKS_H

#include "backup/repository/restore_plan.h"

enum {
    BACKUP_MARK_HISTORY_MAX = 8192,
    BACKUP_TIME_PRECISION_S = 2, /* a restored state is at most this much older than requested */
};

/* ---- recording ---- */

/* A mark that has not been converted to the repository's clock yet. */
struct backup_sample {
    uint64_t mono_ms; /* end of the read: the state has no later write */
    int64_t revision;
    uint64_t auth_version;
    uint64_t raft_index;
    uint64_t start_ms; /* start of the read: the state has every earlier write */
};

struct backup_mark_history {
    struct backup_sample *samples; /* oldest first */
    size_t count;
    size_t cap;
};

/* Appends a sample. Of a run of samples with equal state, only the first and the last are kept. */
void backup_marks_add(struct backup_mark_history *h, struct backup_sample sample);
/* Frees the samples and leaves an empty history. */
void backup_marks_deinit(struct backup_mark_history *h);

/* Returns the monotonic time up to which a change log that ends at `revision` has marks. That is
 * `estimate_ms`, from the age of its last segment, unless the revision was reached much later. The
 * repository's clock has then jumped ahead, and older marks would be stored again with new times. */
uint64_t backup_marks_resume_ms(const struct backup_mark_history *h, uint64_t estimate_ms,
                                int64_t revision);

/* Fills header->marks for the segment that starts after revision header->from, and is read at the
 * Raft index header->index. Times are rounded up, so that a restore is never late.
 *
 * sent_ms    monotonic time up to which the repository has marks.
 * offset_ms  the repository's clock minus the monotonic clock.
 * newest     in: the last revision that the object may hold.  Lowered if the marks do not all fit.
 *
 * Returns the monotonic time of the last mark, or sent_ms if there is no newer one. */
uint64_t backup_marks_fill(const struct backup_mark_history *h, uint64_t sent_ms, int64_t offset_ms,
                           int64_t *newest, struct backup_header *header);

/* ---- resolving a time ---- */

/* A mark and the object that holds it. */
struct backup_located_mark {
    struct backup_mark mark;
    struct backup_segment object;
    bool is_set;
};

/* A pair of adjacent marks in one segment that encloses a time. */
struct backup_bracket {
    struct backup_located_mark first;
    int64_t end;      /* the revision of the second mark */
    int64_t conflict; /* another bracket has this revision: a clock was wrong; 0: none */
};

/* The state of a search for the revision at time_s. */
struct backup_time_search {
    int64_t time_s;
    bool has_other_timelines;          /* as in struct backup_target */
    struct backup_located_mark before; /* the latest mark at or before time_s */
    struct backup_located_mark after;  /* the earliest mark after it */
    struct backup_bracket bracket;
    struct backup_bracket agreed; /* the same, from the segments without clock skew */
    bool has_clock_skew;          /* in any segment that was added */
    /* the lowest revision of any mark after time_s + BACKUP_TIME_PRECISION_S; 0: none */
    int64_t lowest_later;
};

/* Returns true if the marks of l->segments[i] may be relevant to `time_s`. */
bool backup_time_is_near(const struct backup_list *l, size_t i, int64_t time_s);
/* Adds the marks of a verified object.  The search begins zeroed, with its first two fields set. */
void backup_time_search_add(struct backup_time_search *s, const struct backup_segment *object,
                            const struct backup_header *header);
/* Returns the mark that gives the revision at time_s.  `l` is the listing for that time.
 * ERR_NOT_FOUND: the marks do not determine it; `error` shows the neighbors. */
MUST_USE int backup_time_search_finish(const struct backup_time_search *s,
                                       const struct backup_list *l, struct backup_located_mark *out,
                                       struct buf *error);

#endif
