/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/ship_compare: compares this member's history with a timeline, without decrypting anything.
 *
 * Design      Everything in the repository was committed before it was listed.  After a linearizable
 *             read this member has all of it, unless the histories differ.  Two things are compared:
 *
 *             - the fingerprint in each log object's name, which covers its last revision;
 *             - the head's digest, which covers every record since the anchor.
 *
 *             A compaction removes records, so a mismatch counts only above the compacted revision.
 * Thread      main loop; the comparison runs on a worker.
 * Limits      SHIP_COMPARE_REVISIONS for the digest; one lookup per listed log object.
 */
#include "backup/fingerprints.h"
#include "backup/ship_internal.h"
#include "base/err.h"
#include "base/log.h"

/* Compares the records of the object's last revision with this member's. */
static int fingerprint_compare(struct ship_comparison *c, const struct backup_log *log)
{
    uint32_t own;
    int err = backup_print(c->view, log->to, &own);
    bool is_complete = log->to > c->history_rev;
    bool matches = err == 0 && own == log->print && (is_complete || own != BACKUP_PRINT_EMPTY);
    if (matches && own != BACKUP_PRINT_EMPTY) {
        c->shared_revision = log->to;
    }
    /* The uploader had compacted that revision itself when it wrote an object without records. */
    bool is_binding = log->from < log->to || c->matched_revision != log->to;
    c->has_mismatch = err == 0 && own != log->print && is_complete && is_binding &&
                      log->print != BACKUP_PRINT_EMPTY;
    c->matched_revision = matches ? log->to : c->matched_revision;
    return err;
}

static int digest_compare(const struct ship_find *f, struct ship_comparison *c, int64_t head)
{
    uint64_t digest = f->anchor_digest;
    if (!f->has_anchor || f->anchor_revision < c->history_rev || f->anchor_revision >= head) {
        return 0;
    }
    int err = backup_digest_add(c->view, f->anchor_revision, head, &digest);
    c->is_proven = err == 0 && digest == f->head.digest.value;
    if (err == 0 && !c->is_proven) {
        c->is_refuted = true;
        /* Equal fingerprints after the anchor were a coincidence. */
        c->shared_revision = c->shared_at_anchor;
    }
    return err;
}

static void compare_run(struct env_job *job)
{
    struct backup_ship *s = container_of(job, struct backup_ship, job);
    struct ship_find *f = &s->find;
    struct ship_comparison *c = &f->comparison;
    const struct backup_log *logs = f->look.list.logs;
    size_t count = f->has_head ? f->head_at + 1 : f->look.list.log_count;
    int err = 0;
    for (size_t i = 0; err == 0 && !c->has_mismatch && i < count && logs[i].to <= c->newest; i++) {
        err = fingerprint_compare(c, &logs[i]);
        if (backup_fingerprints_match(buf_slice(&s->known.fingerprints), logs[i].to,
                                      logs[i].print)) {
            c->shared_revision = logs[i].to;
        }
        c->shared_at_anchor =
            logs[i].to <= f->anchor_revision ? c->shared_revision : c->shared_at_anchor;
    }
    c->is_refuted = c->is_refuted || c->has_mismatch;
    if (err == 0 && f->has_head && !c->has_mismatch && logs[f->head_at].to <= c->newest) {
        int64_t head = logs[f->head_at].to;
        c->is_proven = (c->matched_revision == head || head <= 1) && c->history_rev <= head;
        err = digest_compare(f, c, head);
    }
    c->is_proven = c->is_proven && !c->is_refuted;
    s->job_err = err;
}

static void compare_done(struct env_job *job)
{
    struct backup_ship *s = container_of(job, struct backup_ship, job);
    backend_view_unpin(s->find.comparison.view);
    s->find.comparison.view = NULL;
    s->is_busy = false;
    if (s->job_err == 0) {
        ship_find_decide(s);
    } else if (s->turn == 0) {
        s->find.has_failed = true;
    } else {
        ship_read_failed(s, SHIP_CALL_LOG);
    }
    ship_next(s);
}

void ship_compare(struct backup_ship *s)
{
    struct ship_find *f = &s->find;
    const struct backup_list *l = &f->look.list;
    int64_t own = mvcc_rev(s->mvcc);
    int64_t listed = l->log_count == 0 ? 0 : l->logs[l->log_count - 1].to;
    int64_t head = f->has_head ? l->logs[f->head_at].to : listed;
    int64_t newest;
    struct backend_view *view = ship_view(s, &newest);
    if (newest < (head < own ? head : own)) {
        backend_view_unpin(view); /* not in the file yet; try again at the next tick */
        return;
    }
    /* A lower raft index means a new raft log.  Users and roles are ordered by that index. */
    bool is_behind = f->has_head && (own < head || s->applied_index < f->head.raft_index);
    f->comparison = (struct ship_comparison){.view = view,
                                             .newest = newest,
                                             .history_rev = mvcc_history_rev(s->mvcc),
                                             .is_refuted = is_behind};
    ship_job(s, compare_run, compare_done);
}
