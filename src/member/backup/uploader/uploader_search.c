/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides which timeline a new uploader writes to.
 *
 * Equal cluster IDs prove nothing: an empty start, a snapshot restore and a disk rollback all keep
 * the ID. The uploader tries the timelines with its ID, newest first:
 *
 *     list -> verify the head -> linearizable read -> compare (uploader_compare.c)
 *
 * It continues a timeline only if its own history provably extends the head, which is the newest
 * valid segment. Otherwise it starts a new timeline. That timeline has a parent if this cluster is
 * known to have written the parent, was restored from it, shares records with it, or has replaced
 * its cluster on the same machines.
 *
 * An idle member that knows no timeline runs the same steps without writing. It then knows the
 * parent even if a compaction later removes the evidence.
 *
 * Invariants:
 * - The state changes only as state_set allows, or through a reset in uploader.c. In particular,
 *   nothing is written to a new timeline before its origin object was read back.
 * - An idle member neither creates nor continues a timeline.
 */
#include <inttypes.h>
#include <stdio.h>

#include "backup/uploader/internal.h"
#include "base/err.h"
#include "base/log.h"

static bool is_transition(enum uploader_state from, enum uploader_state to)
{
    bool picks_candidate = from == UPLOADER_LIST_TIMELINES || from == UPLOADER_COMPARE;
    switch (to) {
    case UPLOADER_IDLE: return from >= UPLOADER_LIST_TIMELINES && from <= UPLOADER_COMPARE;
    case UPLOADER_LIST_TIMELINES: return picks_candidate || from == UPLOADER_WRITE_ORIGIN;
    case UPLOADER_LIST_CANDIDATE:
    case UPLOADER_WRITE_ORIGIN: return picks_candidate;
    case UPLOADER_READ_HEAD: return from == UPLOADER_LIST_CANDIDATE || from == UPLOADER_READ_HEAD;
    case UPLOADER_READ_ANCHOR: return from == UPLOADER_READ_HEAD;
    case UPLOADER_AWAIT_READ: return from == UPLOADER_READ_HEAD || from == UPLOADER_READ_ANCHOR;
    case UPLOADER_COMPARE: return from == UPLOADER_AWAIT_READ;
    case UPLOADER_CONFIRM_ORIGIN: return from == UPLOADER_WRITE_ORIGIN;
    case UPLOADER_ACTIVE: return from == UPLOADER_COMPARE || from == UPLOADER_CONFIRM_ORIGIN;
    }
    return false;
}

static void state_set(struct backup_uploader *s, enum uploader_state to)
{
    ensure(!s->is_busy && is_transition(s->state, to));
    s->state = to;
}

void uploader_search_reset(struct backup_uploader *s)
{
    ensure(!s->is_in_job);
    backup_catalog_cancel(&s->search.catalog);
    backup_lister_cancel(&s->search.lister);
    backup_lister_deinit(&s->search.lister);
    backup_read_cancel(&s->search.read);
    s->search = (struct uploader_search){0};
}

static void passive_end(struct backup_uploader *s)
{
    ensure(s->term == 0);
    uploader_search_reset(s);
    state_set(s, UPLOADER_IDLE);
    s->passive_ms = uploader_now_ms(s) + UPLOADER_PASSIVE_MS;
}

/* Returns true if the call succeeded.  Otherwise the same state runs again after a backoff. */
static bool search_call_finish(struct backup_uploader *s, const struct objstore_call *call)
{
    ensure(s->is_busy && !s->is_in_job);
    if (s->term == 0) {
        s->is_busy = false;
        s->search.has_failed = call->err != 0;
        return call->err == 0;
    }
    backup_call_copy(&s->call, call);
    return uploader_call_finish(s);
}

static void activate(struct backup_uploader *s)
{
    struct env_rand *rand = s->options.env->rand;
    uploader_known_add(s, s->timeline_id);
    if (s->known.run_id == 0) {
        rand->ops->fill(rand, &s->known.run_id, sizeof(s->known.run_id));
    }
    state_set(s, UPLOADER_ACTIVE);
}

/* ---- a new timeline ---- */

static void on_origin_confirmed(struct objstore_call *c)
{
    struct backup_uploader *s = c->arg;
    char name[BACKUP_NAME_BYTES];
    bool is_ours = uploader_origin_matches(s, c);
    c->err = c->err == ERR_NOT_FOUND ? 0 : c->err;
    bool has_succeeded = uploader_call_finish(s);
    if (has_succeeded && is_ours) {
        activate(s);
        backup_timeline_name(&s->timeline, name);
        log_info("starting backup on a new timeline",
                 LOG_STR("repository", s->options.repo->store->url), LOG_STR("timeline", name));
    } else if (has_succeeded) { /* another member created this timeline first */
        s->must_restart = true;
        s->retry_ms = uploader_now_ms(s) + UPLOADER_RETRY_MS;
    }
    uploader_step(s);
}

static void on_origin_put(struct objstore_call *c)
{
    struct backup_uploader *s = c->arg;
    c->err = c->err == ERR_EXISTS ? 0 : c->err;
    if (uploader_call_finish(s)) {
        state_set(s, UPLOADER_CONFIRM_ORIGIN);
    }
    uploader_step(s);
}

static void origin_put(struct backup_uploader *s)
{
    struct buf text = BUF_INIT;
    char name[BACKUP_NAME_BYTES];
    backup_timeline_path(&s->timeline, BACKUP_ORIGIN_NAME, name);
    backup_origin_write_sealed(&s->origin, &s->options.repo->trust, s->timeline, &text);
    s->timeline_id = backup_timeline_id(buf_slice(&text));
    struct rcbuf *body = rcbuf_from(buf_slice(&text));
    uploader_call_prepare(s, on_origin_put, body->len);
    s->call_kind = UPLOADER_CALL_LOG;
    objstore_put(s->options.repo->store, name, body, &s->call);
    rcbuf_unref(body);
    buf_deinit(&text);
}

/* The next base backup starts the change log. */
static void position_clear(struct backup_uploader *s)
{
    s->has_log = false;
    s->has_base = false;
    s->rev = 0;
    s->point_s = 0;
    s->base_s = 0;
}

/* A member with wrong data would refute the timeline of its own cluster (R7). The decision is
 * repeated after a vote that was lost, because the repository may have changed by then. */
static void origin_step(struct backup_uploader *s)
{
    if (s->vote == UPLOADER_VOTE_WON) {
        origin_put(s);
    } else if (!uploader_vote_step(s, mvcc_rev(s->mvcc))) {
        s->retry_ms = s->vote_ms;
        s->timeline_note[0] = '\0';
        state_set(s, UPLOADER_LIST_TIMELINES);
    }
}

static void timeline_begin(struct backup_uploader *s, struct backup_origin origin)
{
    ensure(s->term != 0);
    const struct backup_catalog *c = &s->search.catalog;
    uint32_t last = c->count == 0 ? 0 : c->timelines[c->count - 1].timeline.number;
    uploader_search_reset(s);
    if (last >= BACKUP_TIMELINES_MAX) {
        uploader_failure_set(
            s, UPLOADER_CALL_LOG,
            "all timeline numbers of this repository are used; set --backup-to to an "
            "empty repository");
        state_set(s, UPLOADER_LIST_TIMELINES);
        s->retry_ms = uploader_now_ms(s) + UPLOADER_ERROR_LOG_MS;
        return;
    }
    s->origin = origin;
    s->origin.time_s = uploader_repo_time_s(s);
    s->origin.machines_id = s->options.machines_id;
    s->origin.member_id = s->options.member_id;
    s->options.env->rand->ops->fill(s->options.env->rand, &s->origin.nonce,
                                    sizeof(s->origin.nonce));
    s->origin.nonce |= 1;
    s->timeline = (struct backup_timeline){last + 1, s->options.cluster_id};
    position_clear(s);
    state_set(s, UPLOADER_WRITE_ORIGIN);
}

static void root_begin(struct backup_uploader *s)
{
    if (s->search.catalog.count > 0 && s->options.origin.parent.number == 0) {
        log_error("the backup repository contains the history of another cluster; this cluster "
                  "starts an unrelated timeline, so a restore must select a timeline. If this "
                  "cluster started empty by mistake, stop it and restore the backup",
                  LOG_STR("repository", s->options.repo->store->url));
    }
    timeline_begin(s, s->options.origin);
}

static bool is_restored_from(const struct backup_uploader *s, const struct backup_timeline_info *e)
{
    const struct backup_origin *o = &s->options.origin;
    return backup_timeline_is_same(e->timeline, o->parent) &&
           (o->parent_id == 0 || !e->has_origin || o->parent_id == e->id);
}

/* Returns true if the candidate differs from this member because its uploader had diverged. */
static bool has_wrong_data(const struct backup_uploader *s)
{
    const struct backup_list *l = &s->search.lister.list;
    const struct backup_listed_base *base = backup_list_base(l, s->search.lister.target);
    return s->search.comparison.is_refuted && l->distrust_count > 0 &&
           (base == NULL || backup_list_lacks_trusted_base(l, &base->name, INT64_MAX));
}

/* Returns a revision that the candidate, or a cluster restored from it, has reached. */
static int64_t revision_reached(const struct backup_uploader *s, int64_t candidate_end)
{
    const struct backup_catalog *c = &s->search.catalog;
    int64_t highest = candidate_end;
    for (const struct backup_timeline_info *e = c->timelines; e < c->timelines + c->count; e++) {
        if (e->origin.start_revision > highest &&
            backup_timeline_descends(c->timelines, c->count, e, s->search.candidate)) {
            highest = e->origin.start_revision;
        }
    }
    return highest;
}

/* Records for the status why `parent` was not continued, and whether its last writes are
 * missing. */
static void timeline_note_set(struct backup_uploader *s, const struct backup_timeline_info *parent,
                              int64_t shared_revision, const char *reason)
{
    /* In any other case, a compaction may only have removed the records to compare. */
    bool has_diverged =
        s->search.comparison.is_refuted || parent->timeline.cluster_id != s->options.cluster_id;
    int64_t reached = revision_reached(s, parent->revision);
    bool has_fallen = mvcc_rev(s->mvcc) < reached;
    s->lacks_parent_writes =
        has_diverged && (shared_revision < parent->revision || has_fallen) && !has_wrong_data(s);
    s->timeline_note_ms = uploader_now_ms(s);
    if (s->lacks_parent_writes) {
        (void)snprintf(s->timeline_note, sizeof(s->timeline_note),
                       "timeline %" PRIu32 " reaches revision %" PRId64
                       ", but matches this cluster only up to revision %" PRId64 ". %s%s",
                       parent->timeline.number, parent->revision, shared_revision,
                       has_fallen ? "The revision has fallen, so the caches of Kubernetes and "
                                    "other watchers are stale"
                                  : "It was not continued: ",
                       has_fallen ? "" : reason);
    } else {
        (void)snprintf(s->timeline_note, sizeof(s->timeline_note),
                       "timeline %" PRIu32 " was not continued: %s", parent->timeline.number,
                       reason);
    }
}

/* Starts a child of the candidate. `reason` is NULL if the cluster was restored from the
 * candidate. */
static void child_begin(struct backup_uploader *s, const char *reason, bool is_same_cluster)
{
    struct uploader_search *f = &s->search;
    struct backup_timeline_info parent = *f->candidate;
    struct backup_origin origin = s->options.origin;
    backup_timeline_set_bounds(&parent, &f->lister.list);
    if (reason != NULL) {
        origin = (struct backup_origin){.parent = parent.timeline,
                                        .revision = is_same_cluster ? parent.revision
                                                                    : f->comparison.shared_revision,
                                        .is_same_cluster = is_same_cluster};
        timeline_note_set(s, &parent, origin.revision, reason);
        log_warn(
            "cannot continue the previous backup timeline; its recovery points remain available",
            LOG_STR("reason", s->timeline_note), LOG_I64("backup-revision", parent.revision),
            LOG_I64("revision", mvcc_rev(s->mvcc)));
    }
    origin.parent_id = parent.id;
    origin.parent_end_revision = parent.revision;
    origin.parent_end_s = parent.time_s;
    timeline_begin(s, origin);
}

/* ---- candidates ---- */

/* Returns true if this cluster wrote `e` or one of its ancestors with the same cluster ID. */
static bool is_related(const struct backup_uploader *s, const struct backup_timeline_info *e)
{
    const struct backup_catalog *c = &s->search.catalog;
    for (uint64_t cluster_id = e->timeline.cluster_id;
         e != NULL && e->timeline.cluster_id == cluster_id;
         e = backup_timeline_parent(c->timelines, c->count, e)) {
        if (uploader_is_known(s, e->id)) {
            return true;
        }
    }
    return false;
}

/* Returns the next timeline of another cluster ID that may be the parent, or NULL. A snapshot may
 * be older than several restores. */
static const struct backup_timeline_info *foreign_candidate(const struct backup_uploader *s)
{
    const struct backup_catalog *c = &s->search.catalog;
    const struct backup_timeline_info *next = NULL;
    size_t tried = s->search.foreign_tried, seen = 0;
    for (size_t i = c->count; i > 0; i--) {
        const struct backup_timeline_info *e = &c->timelines[i - 1];
        if (e->timeline.cluster_id == s->options.cluster_id) {
            continue;
        }
        if (is_restored_from(s, e) || uploader_is_known(s, e->id)) {
            return tried == 0 ? e : NULL;
        }
        next = seen++ == tried ? e : next;
    }
    return s->options.origin.parent.number == 0 ? next : NULL;
}

static const struct backup_timeline_info *candidate_pop(struct backup_uploader *s)
{
    struct uploader_search *f = &s->search;
    while (f->remaining > 0 && f->tried < UPLOADER_CANDIDATES_MAX) {
        const struct backup_timeline_info *e = &f->catalog.timelines[--f->remaining];
        if (e->timeline.cluster_id == s->options.cluster_id &&
            (!f->has_known || is_related(s, e))) {
            f->tried++;
            return e;
        }
    }
    if (f->foreign_tried == UPLOADER_CANDIDATES_MAX || s->term == 0) {
        return NULL;
    }
    const struct backup_timeline_info *foreign = foreign_candidate(s);
    f->foreign_tried++;
    return foreign;
}

static void candidate_next(struct backup_uploader *s)
{
    s->search.candidate = candidate_pop(s);
    s->search.earlier_bases = 0;
    if (s->search.candidate != NULL) {
        state_set(s, UPLOADER_LIST_CANDIDATE);
    } else if (s->term == 0) {
        passive_end(s);
    } else {
        root_begin(s);
    }
}

/* In a file repository a timeline's directory appears before its origin object.  Another member may
 * be creating it right now, and a second new timeline would conflict with that one. */
static bool awaits_origin(struct backup_uploader *s, const struct backup_catalog *c)
{
    const struct backup_timeline_info *newest = c->count == 0 ? NULL : &c->timelines[c->count - 1];
    bool is_pending = newest != NULL && newest->timeline.cluster_id == s->options.cluster_id &&
                      !newest->has_origin;
    s->origin_waits =
        is_pending && s->origin_waits < UPLOADER_CREATOR_WAITS_MAX ? s->origin_waits + 1 : 0;
    if (s->origin_waits > 0) {
        s->retry_ms = uploader_now_ms(s) + UPLOADER_RETRY_MS;
    }
    return s->origin_waits > 0;
}

static void on_catalog(struct backup_catalog *c)
{
    struct backup_uploader *s = c->arg;
    if (search_call_finish(s, &c->call) && !awaits_origin(s, c)) {
        for (size_t i = 0; i < c->count; i++) {
            const struct backup_timeline_info *e = &c->timelines[i];
            s->search.has_known |=
                e->timeline.cluster_id == s->options.cluster_id && uploader_is_known(s, e->id);
            s->vanished_id = e->has_origin && e->id == s->vanished_id ? 0 : s->vanished_id;
        }
        s->search.remaining = c->count;
        candidate_next(s);
    }
    uploader_step(s);
}

static void catalog_start(struct backup_uploader *s)
{
    uploader_search_reset(s);
    s->sent = (struct backup_state_hashes){0};
    uploader_call_prepare(s, NULL, 0);
    s->search.catalog = (struct backup_catalog){.store = s->options.repo->store,
                                                .trust = &s->options.repo->trust,
                                                .is_origins_only = true,
                                                .on_done = on_catalog,
                                                .arg = s,
                                                .call.timeout_ms = UPLOADER_CALL_TIMEOUT_MS};
    backup_catalog_start(&s->search.catalog);
}

/* ---- the candidate's head ---- */

static void read_await(struct backup_uploader *s)
{
    state_set(s, UPLOADER_AWAIT_READ);
    s->read_wanted = s->reads_started + 1;
}

static bool is_continuable(const struct backup_uploader *s)
{
    const struct backup_timeline_info *e = s->search.candidate;
    return e->timeline.cluster_id == s->options.cluster_id && e->has_origin && e->seal.is_accepted;
}

static void on_listed(struct backup_lister *lister)
{
    struct backup_uploader *s = lister->arg;
    struct uploader_search *f = &s->search;
    if (search_call_finish(s, &lister->call)) {
        f->head_at = lister->list.segment_count;
        f->has_head = f->has_anchor = false;
        f->head = (struct backup_seal){0};
        state_set(s, UPLOADER_READ_HEAD);
    }
    uploader_step(s);
}

static void candidate_list(struct backup_uploader *s)
{
    struct uploader_search *f = &s->search;
    backup_lister_deinit(&f->lister);
    uploader_call_prepare(s, NULL, 0);
    f->lister = (struct backup_lister){.store = s->options.repo->store,
                                       .timeline = f->candidate->timeline,
                                       .target = {.kind = BACKUP_LATEST},
                                       .earlier_bases = f->earlier_bases,
                                       .repo = is_continuable(s) ? s->options.repo : NULL,
                                       .timeline_id = f->candidate->id,
                                       .call.timeout_ms = UPLOADER_CALL_TIMEOUT_MS,
                                       .on_done = on_listed,
                                       .arg = s};
    backup_lister_start(&f->lister);
}

static void segment_read_start(struct backup_uploader *s, size_t at,
                               void (*on_done)(struct backup_read *r))
{
    struct uploader_search *f = &s->search;
    ensure(at < f->lister.list.segment_count);
    char name[BACKUP_NAME_BYTES];
    backup_segment_name(&f->candidate->timeline, &f->lister.list.segments[at], name);
    uploader_call_prepare(s, NULL, f->lister.list.segments[at].bytes);
    f->read.repo = s->options.repo;
    f->read.timeline_id = f->candidate->id;
    f->read.call.timeout_ms = s->call.timeout_ms;
    f->read.on_done = on_done;
    f->read.arg = s;
    backup_read_start(&f->read, name);
}

/* Returns true if the read has a result, and sets *out_is_valid. */
static bool read_finish(struct backup_uploader *s, struct backup_read *r, bool *out_is_valid)
{
    *out_is_valid = r->call.err == 0;
    r->call.err = backup_read_is_rejected(r) ? 0 : r->call.err;
    return search_call_finish(s, &r->call);
}

static void on_head(struct backup_read *r)
{
    struct backup_uploader *s = r->arg;
    ensure(s->search.head_at > 0 && !s->search.has_head);
    bool is_valid;
    if (read_finish(s, r, &is_valid)) {
        s->search.head_at--;
        s->search.has_head = is_valid;
        s->search.head = r->seal;
        state_set(s, is_valid ? UPLOADER_READ_ANCHOR : UPLOADER_READ_HEAD);
    }
    uploader_step(s);
}

/* The head is the newest valid segment. Anything after it is forged or corrupt. */
static void head_read(struct backup_uploader *s)
{
    struct uploader_search *f = &s->search;
    if (is_continuable(s) && f->head_at > 0 &&
        f->lister.list.segment_count - f->head_at < UPLOADER_HEAD_READS_MAX) {
        segment_read_start(s, f->head_at - 1, on_head);
    } else {
        read_await(s);
    }
}

static void on_anchor(struct backup_read *r)
{
    struct backup_uploader *s = r->arg;
    struct uploader_search *f = &s->search;
    bool is_valid;
    if (read_finish(s, r, &is_valid)) {
        f->has_anchor = is_valid && r->seal.digest.from == f->head.digest.from;
        f->anchor_digest = r->seal.digest.value;
        read_await(s);
    }
    uploader_step(s);
}

/* The head's digest minus the anchor's covers the records that this member still has. */
static void anchor_read(struct backup_uploader *s)
{
    struct uploader_search *f = &s->search;
    ensure(f->has_head && f->head_at < f->lister.list.segment_count);
    const struct backup_segment *segments = f->lister.list.segments;
    int64_t head = segments[f->head_at].to;
    int64_t lowest = mvcc_history_rev(s->mvcc);
    size_t at = 0;
    lowest =
        lowest > head - UPLOADER_COMPARE_REVISIONS ? lowest : head - UPLOADER_COMPARE_REVISIONS;
    while (at < f->head_at && segments[at].to < lowest) {
        at++;
    }
    if (f->head.digest.from >= lowest) {
        f->has_anchor = true;
        f->anchor_revision = f->head.digest.from;
        f->anchor_digest = 0;
    } else if (segments[at].to < head) {
        f->anchor_revision = segments[at].to;
        segment_read_start(s, at, on_anchor);
        return;
    }
    read_await(s);
}

/* ---- continuing ---- */

static bool has_same_recipients(const struct backup_uploader *s, const struct backup_seal *seal)
{
    return seal->is_encrypted ? seal->recipients_id == cms_recipients_id(s->options.recipients)
                              : s->options.recipients == NULL;
}

/* A restore of the head needs a valid base backup and a log without a gap.  It also uses one
 * decryption key for all objects, so a change of the certificates starts a new base backup. */
static void base_adopt(struct backup_uploader *s)
{
    const struct backup_lister *l = &s->search.lister;
    const struct backup_target head = {.kind = BACKUP_TO_REVISION, .at = s->rev};
    const struct backup_listed_base *base = backup_list_base(&l->list, l->target);
    struct backup_plan p;
    struct buf error = BUF_INIT;
    s->has_base = base != NULL && has_same_recipients(s, &l->base_seal) &&
                  has_same_recipients(s, &s->search.head);
    if (s->has_base && base->name.revision < s->rev) {
        s->has_base = backup_plan_make(&l->list, head, &p, &error) == 0;
        if (s->has_base) {
            backup_plan_deinit(&p);
        }
    }
    buf_deinit(&error);
    s->gapless_from = s->has_base ? base->name.revision : s->rev;
    s->base_s = base == NULL ? 0 : base->name.time_s;
    s->base_rev = base == NULL ? 0 : base->name.revision;
    s->base_bytes = base == NULL ? 0 : base->bytes;
    s->log_segments = l->list.segment_count;
    s->log_bytes = l->list.log_bytes;
}

static void head_adopt(struct backup_uploader *s)
{
    const struct uploader_search *f = &s->search;
    const struct backup_segment *head = &f->lister.list.segments[f->head_at];
    int64_t age_s = uploader_repo_time_s(s) - head->time_s;
    uint64_t age_ms = age_s > 0 ? (uint64_t)age_s * 1000 : 0;
    uint64_t now = uploader_now_ms(s);
    s->rev = head->to;
    s->point_s = head->time_s;
    s->head = (struct backup_link){.hash = f->head.hash, .raft_index = f->head.raft_index};
    backup_segment_name(&s->timeline, head, s->head.name);
    s->digest = f->head.digest;
    /* The head's last mark is up to a second older than its name. */
    uint64_t estimate_ms =
        age_ms + UPLOADER_MARK_SLACK_MS < now ? now - age_ms - UPLOADER_MARK_SLACK_MS : 0;
    s->marks_sent_ms = backup_marks_resume_ms(&s->marks, estimate_ms, head->to);
    s->point_ms -= age_ms < s->point_ms ? age_ms : 0;
    s->has_log = true;
    s->log_ms = 0; /* the next segment is due at once */
    s->wants_hold = true;
    base_adopt(s);
    uploader_known_advance(s, s->timeline_id, s->rev);
}

static void timeline_continue(struct backup_uploader *s)
{
    ensure(s->term != 0 && is_continuable(s) && !s->search.comparison.is_refuted);
    const struct backup_timeline_info *e = s->search.candidate;
    s->timeline = e->timeline;
    s->timeline_id = e->id;
    s->lacks_key = e->seal.has_hmac && s->options.repo->trust.key_count == 0;
    position_clear(s);
    if (s->search.has_head) {
        head_adopt(s);
    }
    uploader_search_reset(s);
    activate(s);
    log_info("resuming backup", LOG_STR("repository", s->options.repo->store->url),
             LOG_I64("revision", s->rev));
    if (s->has_base) {
        /* Finishes the run of the previous uploader, or finds out why it failed. */
        int64_t now_s = uploader_repo_time_s(s);
        uploader_prune(s, s->base_s < now_s ? s->base_s : now_s);
    }
}

/* ---- the decision ---- */

/* Returns true for an empty timeline whose creator, a member of this cluster, stopped before it
 * stored anything. */
static bool is_adoptable(const struct backup_uploader *s,
                         const struct backup_timeline_info *measured)
{
    const struct backup_origin *o = &measured->origin;
    int64_t age_s = uploader_repo_time_s(s) - o->time_s;
    if (measured->revision != 0) {
        return false;
    }
    if (o->parent.number != 0) {
        return is_related(s, s->search.candidate) ||
               backup_timeline_is_same(o->parent, s->options.origin.parent);
    }
    return uploader_is_known(s, measured->id) ||
           (age_s > -UPLOADER_YOUNG_S && age_s < UPLOADER_YOUNG_S);
}

static bool is_proven(const struct backup_uploader *s)
{
    const struct uploader_search *f = &s->search;
    struct backup_timeline_info measured = *f->candidate;
    backup_timeline_set_bounds(&measured, &f->lister.list);
    int64_t head = f->has_head ? f->lister.list.segments[f->head_at].to : measured.revision;
    /* A running member of this cluster uploaded the head, so no rollback can lie between. */
    bool is_same_run = f->has_head && f->head.run_id != 0 && f->head.run_id == s->known.run_id;
    bool is_witnessed =
        s->known.ids[0] == measured.id && (s->known.revision >= head || is_same_run) && head > 0;
    return is_continuable(s) && !f->comparison.is_refuted &&
           ((f->has_head && f->comparison.is_proven) || is_witnessed || is_adoptable(s, &measured));
}

static const char *unproven_reason(const struct backup_uploader *s)
{
    const struct backup_timeline_info *e = s->search.candidate;
    if (has_wrong_data(s)) {
        return "a member uploaded wrong data to it";
    }
    if (s->search.comparison.is_refuted) {
        return "this cluster's history differs from it, as after a snapshot restore or disk "
               "rollback";
    }
    if (e->timeline.cluster_id != s->options.cluster_id) {
        return "this cluster has another ID";
    }
    if (!e->has_origin) {
        return "its origin object is missing or corrupt";
    }
    if (!e->seal.is_accepted) {
        return e->seal.has_hmac ? "it was written with an authentication key that this member lacks"
                                : "it was written without an authentication key";
    }
    return "its end cannot be compared with this cluster, because of a compaction or lost objects";
}

/* Without its origin object, a timeline that this member wrote is not recognized by its ID. */
static bool shares_history(const struct backup_uploader *s)
{
    return s->search.comparison.shared_revision > 0 &&
           (!s->known.started_empty || !s->search.candidate->has_origin);
}

/* A snapshot may share no record with the backup, which keeps only recent changes. Its revision bump
 * shows that this cluster was restored, and did not start empty by mistake. */
static bool has_replaced(const struct backup_uploader *s)
{
    const struct backup_timeline_info *e = s->search.candidate;
    return e->has_origin && e->origin.machines_id != 0 &&
           e->origin.machines_id == s->options.machines_id &&
           mvcc_history_rev(s->mvcc) >= BACKUP_BUMP_STEP;
}

/* A new timeline has a base backup before it has a segment, and only a segment can be compared.
 * Another member may be about to store the first one, and a second timeline would be unrelated. */
static bool awaits_first_segment(const struct backup_uploader *s)
{
    const struct backup_timeline_info *e = s->search.candidate;
    int64_t age_s = uploader_repo_time_s(s) - e->origin.time_s;
    return is_continuable(s) && s->search.lister.list.segment_count == 0 &&
           age_s < UPLOADER_YOUNG_S && s->segment_waits < UPLOADER_CREATOR_WAITS_MAX;
}

/* Returns true if older segments may show where the two histories diverge. */
static bool needs_older_log(const struct uploader_search *f)
{
    const struct backup_list *l = &f->lister.list;
    return f->earlier_bases == 0 ||
           (f->comparison.shared_revision == 0 && f->earlier_bases < l->base_count &&
            l->segment_count < UPLOADER_COMPARE_SEGMENTS);
}

void uploader_search_decide(struct backup_uploader *s)
{
    struct uploader_search *f = &s->search;
    ensure(s->state == UPLOADER_COMPARE);
    bool is_refuted = f->comparison.is_refuted;
    bool is_related_now = is_related(s, f->candidate);
    bool is_own = f->candidate->timeline.cluster_id == s->options.cluster_id;
    if (s->term == 0 && f->has_head && is_proven(s) && f->lister.list.segments[f->head_at].to > 1) {
        uploader_known_add(s, f->candidate->id);
        passive_end(s);
    } else if (s->term == 0) {
        candidate_next(s);
    } else if (is_proven(s)) {
        timeline_continue(s);
    } else if (is_restored_from(s, f->candidate)) {
        child_begin(s, NULL, false);
    } else if (is_related_now && !is_refuted) {
        child_begin(s, unproven_reason(s), is_own);
    } else if (is_related_now && !uploader_is_known(s, f->candidate->id) && f->remaining > 0 &&
               !has_wrong_data(s)) {
        candidate_next(s); /* a copy of this cluster branched off; its parent may still be ours */
    } else if (awaits_first_segment(s)) {
        s->segment_waits++;
        s->retry_ms = uploader_now_ms(s) + UPLOADER_RETRY_MS;
        state_set(s, UPLOADER_LIST_TIMELINES);
    } else if (needs_older_log(f)) {
        f->earlier_bases = 2 * f->earlier_bases + 1;
        state_set(s, UPLOADER_LIST_CANDIDATE);
    } else if (is_related_now || shares_history(s) || has_replaced(s) ||
               (is_own && has_wrong_data(s))) {
        child_begin(s, unproven_reason(s), false);
    } else {
        candidate_next(s);
    }
}

static void step(struct backup_uploader *s)
{
    switch (s->state) {
    case UPLOADER_LIST_TIMELINES: catalog_start(s); break;
    case UPLOADER_LIST_CANDIDATE: candidate_list(s); break;
    case UPLOADER_READ_HEAD: head_read(s); break;
    case UPLOADER_READ_ANCHOR: anchor_read(s); break;
    case UPLOADER_AWAIT_READ:
        if (s->read_done >= s->read_wanted) {
            state_set(s, UPLOADER_COMPARE);
        } else if (s->reads_started < s->read_wanted) {
            uploader_read_start(s);
        }
        break;
    case UPLOADER_COMPARE: uploader_compare(s); break;
    case UPLOADER_WRITE_ORIGIN: origin_step(s); break;
    case UPLOADER_CONFIRM_ORIGIN: uploader_origin_get(s, on_origin_confirmed); break;
    case UPLOADER_IDLE:
    case UPLOADER_ACTIVE: break;
    }
}

void uploader_search_run(struct backup_uploader *s)
{
    ensure(s->state != UPLOADER_IDLE && s->state != UPLOADER_ACTIVE && !s->is_stopping);
    enum uploader_state before;
    if (s->search.has_failed) {
        passive_end(s);
    }
    do {
        before = s->state;
        step(s);
    } while (!s->is_busy && s->state != before && uploader_now_ms(s) >= s->retry_ms);
}
