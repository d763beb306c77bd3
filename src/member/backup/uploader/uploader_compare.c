/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares this member's history with a timeline, without decrypting anything.
 *
 * Everything in the repository was committed before it was listed. After a linearizable read this
 * member has all of it, unless the histories differ. Two things are compared:
 *
 * - The fingerprint in each segment's name, which covers its last revision. This costs one lookup
 *   per listed segment.
 * - The head's digest, which covers every record since the anchor, at most
 *   UPLOADER_COMPARE_REVISIONS.
 *
 * A compaction removes records, so a mismatch counts only above the compacted revision.
 *
 * Thread: main. The comparison itself runs on the worker pool.
 */
#include "backup/repository/snapshot_fingerprints.h"
#include "backup/uploader/internal.h"
#include "base/err.h"
#include "base/log.h"
#include "base/thread_role.h"

/* Compares the records of the segment's last revision with this member's. */
static int fingerprint_compare(struct uploader_comparison *c, const struct backup_segment *segment)
{
    uint32_t own;
    int err = backup_fingerprint(c->view, segment->to, &own);
    bool is_complete = segment->to > c->history_rev;
    bool matches =
        err == 0 && own == segment->fingerprint && (is_complete || own != BACKUP_FINGERPRINT_EMPTY);
    if (matches && own != BACKUP_FINGERPRINT_EMPTY) {
        c->shared_revision = segment->to;
    }
    /* The uploader may have compacted that revision itself before it wrote a segment without
     * records. */
    bool is_binding = segment->from < segment->to || c->matched_revision != segment->to;
    c->has_mismatch = err == 0 && own != segment->fingerprint && is_complete && is_binding &&
                      segment->fingerprint != BACKUP_FINGERPRINT_EMPTY;
    c->matched_revision = matches ? segment->to : c->matched_revision;
    return err;
}

static int digest_compare(const struct uploader_search *f, struct uploader_comparison *c,
                          int64_t head)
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
    struct backup_uploader *s = container_of(job, struct backup_uploader, job);
    struct uploader_search *f = &s->search;
    assert_thread(THREAD_WORKER);
    struct uploader_comparison *c = &f->comparison;
    const struct backup_segment *segments = f->lister.list.segments;
    size_t count = f->has_head ? f->head_at + 1 : f->lister.list.segment_count;
    int err = 0;
    for (size_t i = 0; err == 0 && !c->has_mismatch && i < count && segments[i].to <= c->newest;
         i++) {
        err = fingerprint_compare(c, &segments[i]);
        if (backup_fingerprints_match(buf_slice(&s->known.fingerprints), segments[i].to,
                                      segments[i].fingerprint)) {
            c->shared_revision = segments[i].to;
        }
        c->shared_at_anchor =
            segments[i].to <= f->anchor_revision ? c->shared_revision : c->shared_at_anchor;
    }
    c->is_refuted = c->is_refuted || c->has_mismatch;
    if (err == 0 && f->has_head && !c->has_mismatch && segments[f->head_at].to <= c->newest) {
        int64_t head = segments[f->head_at].to;
        c->is_proven = (c->matched_revision == head || head <= 1) && c->history_rev <= head;
        err = digest_compare(f, c, head);
    }
    c->is_proven = c->is_proven && !c->is_refuted;
    s->job_err = err;
}

static void compare_done(struct env_job *job)
{
    struct backup_uploader *s = container_of(job, struct backup_uploader, job);
    backend_view_release(s->search.comparison.view);
    s->search.comparison.view = NULL;
    s->is_busy = false;
    if (s->job_err == 0) {
        uploader_search_decide(s);
    } else if (s->term == 0) {
        s->search.has_failed = true;
    } else {
        uploader_read_failed(s, UPLOADER_CALL_LOG);
    }
    uploader_step(s);
}

void uploader_compare(struct backup_uploader *s)
{
    struct uploader_search *f = &s->search;
    ensure(s->state == UPLOADER_COMPARE && f->comparison.view == NULL);
    ensure(s->read_done >= s->read_wanted); /* the read began after the listing */
    ensure(!f->has_head || f->head_at < f->lister.list.segment_count);
    const struct backup_list *l = &f->lister.list;
    int64_t own = mvcc_rev(s->mvcc);
    int64_t listed = l->segment_count == 0 ? 0 : l->segments[l->segment_count - 1].to;
    int64_t head = f->has_head ? l->segments[f->head_at].to : listed;
    int64_t newest;
    struct backend_view *view = uploader_acquire_view(s, &newest);
    if (newest < (head < own ? head : own)) {
        backend_view_release(view); /* not committed to the file yet; retry at the next tick */
        return;
    }
    /* A lower Raft index means a new Raft log. Users and roles are ordered by that index. */
    bool is_before_head = f->has_head && (own < head || s->applied_index < f->head.raft_index);
    f->comparison = (struct uploader_comparison){.view = view,
                                                 .newest = newest,
                                                 .history_rev = mvcc_history_rev(s->mvcc),
                                                 .is_refuted = is_before_head};
    uploader_submit_job(s, compare_run, compare_done);
}
