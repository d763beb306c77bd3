/* SPDX-License-Identifier: Apache-2.0
 *
 * Owns a member's distrust state: decides that a distrust record (backup/repository/types.h) is needed, stores it, and
 * has the uploader replace a base backup that precedes one. backup/repository/restore_plan.h says what a record covers.
 *
 * A record is needed when this member is found to hold wrong data, when a peer reports that about itself (it may be
 * replaced before it has stored one), and when a dispute ends. One record is pending at a time. It is extended to
 * all that the timeline holds at the observer's next full poll, and retried until it is stored.
 *
 * Ownership: the inputs are borrowed until distrust_stop. Thread: main.
 * See docs/internals/backup.md; test/e2e/backup/backup_observed_test.py.
 */
#ifndef BACKUP_UPLOADER_DISTRUST_H
#define BACKUP_UPLOADER_DISTRUST_H

#include "backup/uploader/agent.h"
#include "backup/uploader/quorum_check.h"

struct distrust {
    /* In. */
    struct core *core;
    struct backup_repo *repo;
    struct backup_uploader *uploader; /* keeps the need for a record across a restart */
    const struct quorum_check *quorum_check;
    const struct backup_upstream *upstream; /* NULL unless the member is a standby */
    /* Out. */
    bool is_pending; /* `record` is not in the repository yet */
    bool is_own;     /* it is about this member */
    /* Private. */
    struct backup_distrust
        record; /* `from` 0: the newest base backup; timeline 0: the observed one */
    struct objstore_call put;
    bool was_disputed;     /* and no record has followed yet */
    bool had_wrong_data;   /* at any update so far */
    size_t listed_count;   /* records in the last listing */
    unsigned replacements; /* base backups that were requested for these records */
    uint64_t replace_ms;   /* earliest time of the next request */
};

/* Returns true if this member is known to hold wrong data. It must not upload then. */
bool distrust_has_wrong_data(const struct distrust *d);
/* Returns true if it does, and no record says so yet. */
bool distrust_is_unrecorded(const struct distrust *d);
/* Returns true if the status must warn that members differ. */
bool distrust_needs_warning(const struct distrust *d);
/* Looks at the member's state. `has_no_timeline`: the repository is known to hold nothing of this cluster. */
void distrust_update(struct distrust *d, bool has_no_timeline);
/* Requests a record about this member ID. Returns false instead while another one is pending. */
bool distrust_member(struct distrust *d, uint64_t member_id);
/* Starts storing the pending record, if any. `l` is a full listing of the observed timeline. */
void distrust_store(struct distrust *d, const struct backup_list *l);
/* Returns true if the records in `l` prevent a restore from `base` to `revision`, and requests a new base backup then. */
bool distrust_replace_base(struct distrust *d, const struct backup_list *l,
                           const struct backup_base *base, int64_t revision);
/* Cancels the request in flight. */
void distrust_stop(struct distrust *d);

#endif
