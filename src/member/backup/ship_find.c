/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/ship_find: decides which timeline a new uploader writes to.
 *
 * Design      Equal cluster IDs prove nothing: an empty start, a snapshot restore and a disk
 *             rollback all keep the ID.  The uploader tries the timelines with its ID, newest first:
 *
 *                 list -> verify the head -> linearizable read -> compare (ship_compare.c)
 *
 *             It continues a timeline only if its own history provably extends the head.  Otherwise
 *             it starts a new one.  The new timeline has a parent if this cluster is known to have
 *             written that one, was restored from it, or shares records with it.
 *
 *             A member that is not the uploader and knows no timeline runs the same steps without
 *             writing.  It then knows the parent even if a compaction later removes the proof.
 * Invariants  Nothing is written before the origin object was read back.
 */
#include <inttypes.h>
#include <stdio.h>

#include "backup/ship_internal.h"
#include "base/err.h"
#include "base/log.h"

void ship_find_drop(struct backup_ship *s)
{
    backup_catalog_cancel(&s->find.catalog);
    backup_look_cancel(&s->find.look);
    backup_look_deinit(&s->find.look);
    backup_read_cancel(&s->find.read);
    s->find = (struct ship_find){0};
}

static void passive_end(struct backup_ship *s)
{
    ship_find_drop(s);
    s->state = SHIP_AWAY;
    s->passive_ms = ship_now_ms(s) + SHIP_PASSIVE_MS;
}

/* Returns true if the call succeeded.  Otherwise the same state runs again after a backoff. */
static bool call_ended(struct backup_ship *s, const struct object_call *call)
{
    if (s->turn == 0) {
        s->is_busy = false;
        s->find.has_failed = call->err != 0;
        return call->err == 0;
    }
    backup_call_copy(&s->call, call);
    return ship_call_ended(s);
}

/* ---- a new timeline ---- */

static void on_origin_confirmed(struct object_call *c)
{
    struct backup_ship *s = c->arg;
    char name[BACKUP_NAME_BYTES];
    bool is_ours = ship_origin_matches(s, c);
    c->err = c->err == ERR_NOT_FOUND ? 0 : c->err;
    bool has_ended = ship_call_ended(s);
    if (has_ended && is_ours) {
        s->state = SHIP_GO;
        ship_known_add(s, s->timeline_id);
        backup_life_name(&s->life, name);
        log_info("a backup begins", LOG_STR("store", s->o.repo->store->url), LOG_STR("life", name));
    } else if (has_ended) { /* another member created this timeline first */
        s->must_restart = true;
        s->retry_ms = ship_now_ms(s) + SHIP_RETRY_MS;
    }
    ship_next(s);
}

static void on_origin_put(struct object_call *c)
{
    struct backup_ship *s = c->arg;
    c->err = c->err == ERR_EXISTS ? 0 : c->err;
    s->state = ship_call_ended(s) ? SHIP_CONFIRM : s->state;
    ship_next(s);
}

static void origin_put(struct backup_ship *s)
{
    struct buf text = BUF_INIT;
    char name[BACKUP_NAME_BYTES];
    backup_life_under(&s->life, BACKUP_ORIGIN_NAME, name);
    backup_origin_write_sealed(&s->origin, &s->o.repo->trust, s->life, &text);
    s->timeline_id = backup_timeline_id(buf_slice(&text));
    struct rcbuf *body = rcbuf_from(buf_slice(&text));
    ship_call_begins(s, on_origin_put, body->len);
    s->call_kind = SHIP_CALL_LOG;
    object_put(s->o.repo->store, name, body, &s->call);
    rcbuf_unref(body);
    buf_deinit(&text);
}

/* The next base backup starts the change log. */
static void position_clear(struct backup_ship *s)
{
    s->has_log = false;
    s->has_base = false;
    s->rev = 0;
    s->point_s = 0;
    s->image_s = 0;
}

static void timeline_begin(struct backup_ship *s, struct backup_origin origin)
{
    const struct backup_catalog *c = &s->find.catalog;
    uint32_t last = c->count == 0 ? 0 : c->ends[c->count - 1].life.number;
    ship_find_drop(s);
    if (last >= BACKUP_LIVES_MAX) {
        ship_failure_set(s, SHIP_CALL_LOG,
                         "all timeline numbers of this repository are used; set --backup-to to an "
                         "empty repository");
        s->state = SHIP_FIND;
        s->retry_ms = ship_now_ms(s) + SHIP_TOLD_MS;
        return;
    }
    s->origin = origin;
    s->origin.time_s = ship_store_s(s);
    s->origin.member_id = s->o.member_id;
    s->o.env->rand->ops->fill(s->o.env->rand, &s->origin.nonce, sizeof(s->origin.nonce));
    s->origin.nonce |= 1;
    s->life = (struct backup_life){last + 1, s->o.cluster_id};
    position_clear(s);
    s->state = SHIP_BEGIN;
}

static void root_begin(struct backup_ship *s)
{
    if (s->find.catalog.count > 0 && s->o.origin.parent.number == 0) {
        log_error("the backup repository holds the history of another cluster; this cluster starts "
                  "an unrelated timeline, and `latest` cannot be restored without choosing one. If "
                  "this cluster started empty by mistake, stop it and restore the backup",
                  LOG_STR("store", s->o.repo->store->url));
    }
    timeline_begin(s, s->o.origin);
}

static bool is_restored_from(const struct backup_ship *s, const struct backup_end *e)
{
    const struct backup_origin *o = &s->o.origin;
    return backup_life_is_same(e->life, o->parent) &&
           (o->parent_id == 0 || !e->has_origin || o->parent_id == e->id);
}

/* `reason` NULL: the cluster was restored from the candidate. */
static void child_begin(struct backup_ship *s, const char *reason, bool is_same_cluster)
{
    struct ship_find *f = &s->find;
    struct backup_end parent = *f->candidate;
    struct backup_origin origin = s->o.origin;
    backup_end_measure(&parent, &f->look.list);
    if (reason != NULL) {
        origin = (struct backup_origin){.parent = parent.life,
                                        .revision = is_same_cluster ? parent.revision
                                                                    : f->comparison.shared_revision,
                                        .is_same_cluster = is_same_cluster};
        (void)snprintf(s->timeline_note, sizeof(s->timeline_note),
                       "timeline %" PRIu32 " was not continued: %s", parent.life.number, reason);
        s->timeline_note_ms = ship_now_ms(s);
        log_warn("the backup starts a new timeline; earlier recovery points stay in its parent",
                 LOG_STR("reason", s->timeline_note), LOG_I64("backup-revision", parent.revision),
                 LOG_I64("revision", mvcc_rev(s->mvcc)));
    }
    origin.parent_id = parent.id;
    origin.parent_end_revision = parent.revision;
    origin.parent_end_s = parent.time_s;
    timeline_begin(s, origin);
}

/* ---- candidates ---- */

/* This cluster wrote `e` or one of its ancestors with the same cluster ID. */
static bool is_related(const struct backup_ship *s, const struct backup_end *e)
{
    const struct backup_catalog *c = &s->find.catalog;
    for (uint64_t cluster_id = e->life.cluster_id; e != NULL && e->life.cluster_id == cluster_id;
         e = backup_end_parent(c->ends, c->count, e)) {
        if (ship_is_known(s, e->id)) {
            return true;
        }
    }
    return false;
}

/* The only timeline of another cluster ID that may be the parent, or NULL. */
static const struct backup_end *foreign_candidate(const struct backup_ship *s)
{
    const struct backup_catalog *c = &s->find.catalog;
    const struct backup_end *newest = NULL;
    for (size_t i = c->count; i > 0; i--) {
        const struct backup_end *e = &c->ends[i - 1];
        if (e->life.cluster_id == s->o.cluster_id) {
            continue;
        }
        if (is_restored_from(s, e) || ship_is_known(s, e->id)) {
            return e;
        }
        newest = newest == NULL ? e : newest;
    }
    return s->o.origin.parent.number == 0 ? newest : NULL;
}

static const struct backup_end *candidate_take(struct backup_ship *s)
{
    struct ship_find *f = &s->find;
    while (f->remaining > 0 && f->tried < SHIP_CANDIDATES_MAX) {
        const struct backup_end *e = &f->catalog.ends[--f->remaining];
        if (e->life.cluster_id == s->o.cluster_id && (!f->has_known || is_related(s, e))) {
            f->tried++;
            return e;
        }
    }
    if (f->is_foreign_tried || s->turn == 0) {
        return NULL;
    }
    f->is_foreign_tried = true;
    return foreign_candidate(s);
}

static void candidate_next(struct backup_ship *s)
{
    s->find.candidate = candidate_take(s);
    s->find.lists_whole_log = false;
    if (s->find.candidate != NULL) {
        s->state = SHIP_LOOK;
    } else if (s->turn == 0) {
        passive_end(s);
    } else {
        root_begin(s);
    }
}

/* In a file repository a timeline's directory appears before its origin object.  Another member may
 * be creating it right now, and a second new timeline would conflict with that one. */
static bool awaits_origin(struct backup_ship *s, const struct backup_catalog *c)
{
    const struct backup_end *newest = c->count == 0 ? NULL : &c->ends[c->count - 1];
    bool is_pending =
        newest != NULL && newest->life.cluster_id == s->o.cluster_id && !newest->has_origin;
    s->origin_waits =
        is_pending && s->origin_waits < SHIP_ORIGIN_WAITS_MAX ? s->origin_waits + 1 : 0;
    if (s->origin_waits > 0) {
        s->retry_ms = ship_now_ms(s) + SHIP_RETRY_MS;
    }
    return s->origin_waits > 0;
}

static void on_catalog(struct backup_catalog *c)
{
    struct backup_ship *s = c->arg;
    if (call_ended(s, &c->call) && !awaits_origin(s, c)) {
        for (size_t i = 0; i < c->count; i++) {
            const struct backup_end *e = &c->ends[i];
            s->find.has_known |= e->life.cluster_id == s->o.cluster_id && ship_is_known(s, e->id);
            s->vanished_id = e->has_origin && e->id == s->vanished_id ? 0 : s->vanished_id;
        }
        s->find.remaining = c->count;
        candidate_next(s);
    }
    ship_next(s);
}

static void catalog_start(struct backup_ship *s)
{
    ship_find_drop(s);
    memset(s->sent, 0, sizeof(s->sent));
    ship_call_begins(s, NULL, 0);
    s->find.catalog = (struct backup_catalog){.store = s->o.repo->store,
                                              .trust = &s->o.repo->trust,
                                              .is_origins_only = true,
                                              .on_done = on_catalog,
                                              .arg = s,
                                              .call.timeout_ms = SHIP_CALL_MS};
    backup_catalog_start(&s->find.catalog);
}

/* ---- the candidate's head ---- */

static void barrier_await(struct backup_ship *s)
{
    s->state = SHIP_BARRIER;
    s->barrier_wanted = s->barriers_started + 1;
}

static bool is_continuable(const struct backup_ship *s)
{
    const struct backup_end *e = s->find.candidate;
    return e->life.cluster_id == s->o.cluster_id && e->has_origin && e->seal.is_accepted;
}

static void on_look(struct backup_look *look)
{
    struct backup_ship *s = look->arg;
    struct ship_find *f = &s->find;
    if (call_ended(s, &look->call)) {
        f->head_at = look->list.log_count;
        f->has_head = f->has_anchor = false;
        f->head = (struct backup_seal){0};
        s->state = SHIP_HEAD;
    }
    ship_next(s);
}

static void look_start(struct backup_ship *s)
{
    struct ship_find *f = &s->find;
    backup_look_deinit(&f->look);
    ship_call_begins(s, NULL, 0);
    f->look = (struct backup_look){.store = s->o.repo->store,
                                   .life = f->candidate->life,
                                   .target = {.kind = BACKUP_LATEST},
                                   .lists_whole_log = f->lists_whole_log,
                                   .repo = is_continuable(s) ? s->o.repo : NULL,
                                   .timeline_id = f->candidate->id,
                                   .call.timeout_ms = SHIP_CALL_MS,
                                   .on_done = on_look,
                                   .arg = s};
    backup_look_start(&f->look);
}

static void log_read_start(struct backup_ship *s, size_t at, void (*on_done)(struct backup_read *r))
{
    struct ship_find *f = &s->find;
    char name[BACKUP_NAME_BYTES];
    backup_log_name(&f->candidate->life, &f->look.list.logs[at], name);
    ship_call_begins(s, NULL, f->look.list.logs[at].bytes);
    f->read.repo = s->o.repo;
    f->read.timeline_id = f->candidate->id;
    f->read.call.timeout_ms = s->call.timeout_ms;
    f->read.on_done = on_done;
    f->read.arg = s;
    backup_read_start(&f->read, name);
}

/* Returns true if the read has a result, and sets *out_is_valid. */
static bool read_ended(struct backup_ship *s, struct backup_read *r, bool *out_is_valid)
{
    *out_is_valid = r->call.err == 0;
    r->call.err = backup_read_is_rejected(r) ? 0 : r->call.err;
    return call_ended(s, &r->call);
}

static void on_head(struct backup_read *r)
{
    struct backup_ship *s = r->arg;
    bool is_valid;
    if (read_ended(s, r, &is_valid)) {
        s->find.head_at--;
        s->find.has_head = is_valid;
        s->find.head = r->seal;
        s->state = is_valid ? SHIP_ANCHOR : SHIP_HEAD;
    }
    ship_next(s);
}

/* The head is the newest valid log object.  Anything after it is forged or corrupt. */
static void head_read(struct backup_ship *s)
{
    struct ship_find *f = &s->find;
    if (is_continuable(s) && f->head_at > 0 &&
        f->look.list.log_count - f->head_at < SHIP_HEAD_READS_MAX) {
        log_read_start(s, f->head_at - 1, on_head);
    } else {
        barrier_await(s);
    }
}

static void on_anchor(struct backup_read *r)
{
    struct backup_ship *s = r->arg;
    struct ship_find *f = &s->find;
    bool is_valid;
    if (read_ended(s, r, &is_valid)) {
        f->has_anchor =
            is_valid && r->seal.is_chained && r->seal.digest.from == f->head.digest.from;
        f->anchor_digest = r->seal.digest.value;
        barrier_await(s);
    }
    ship_next(s);
}

/* The head's digest minus the anchor's covers the records that this member still has. */
static void anchor_read(struct backup_ship *s)
{
    struct ship_find *f = &s->find;
    const struct backup_log *logs = f->look.list.logs;
    int64_t head = logs[f->head_at].to;
    int64_t lowest = mvcc_history_rev(s->mvcc);
    size_t at = 0;
    lowest = lowest > head - SHIP_COMPARE_REVISIONS ? lowest : head - SHIP_COMPARE_REVISIONS;
    while (at < f->head_at && logs[at].to < lowest) {
        at++;
    }
    if (f->head.is_chained && f->head.digest.from >= lowest) {
        f->has_anchor = true;
        f->anchor_revision = f->head.digest.from;
        f->anchor_digest = 0;
    } else if (f->head.is_chained && logs[at].to < head) {
        f->anchor_revision = logs[at].to;
        log_read_start(s, at, on_anchor);
        return;
    }
    barrier_await(s);
}

/* ---- continuing ---- */

static bool is_encrypted_alike(const struct backup_ship *s, const struct backup_seal *seal)
{
    return seal->is_encrypted ? seal->recipients_id == cms_readers_id(s->o.readers)
                              : s->o.readers == NULL;
}

/* A restore of the head needs a valid base backup and a log without a gap.  It also uses one
 * decryption key for all objects, so a change of the certificates starts a new base backup. */
static void base_adopt(struct backup_ship *s)
{
    const struct backup_look *l = &s->find.look;
    const struct backup_target head = {.kind = BACKUP_TO_REVISION, .at = s->rev};
    const struct backup_seen *base = backup_list_base(&l->list, l->target);
    struct backup_plan p;
    struct buf why = BUF_INIT;
    s->has_base = base != NULL && is_encrypted_alike(s, &l->base_seal) &&
                  is_encrypted_alike(s, &s->find.head);
    if (s->has_base && base->name.revision < s->rev) {
        s->has_base = backup_plan_make(&l->list, head, &p, &why) == 0;
        if (s->has_base) {
            backup_plan_deinit(&p);
        }
    }
    buf_deinit(&why);
    s->part_rev = s->has_base ? base->name.revision : s->rev;
    s->image_s = base == NULL ? 0 : base->name.time_s;
    s->image_rev = base == NULL ? 0 : base->name.revision;
    s->image_bytes = base == NULL ? 0 : base->bytes;
    s->log_objects = l->list.log_count;
    s->log_bytes = l->list.log_bytes;
}

static void head_adopt(struct backup_ship *s)
{
    const struct ship_find *f = &s->find;
    const struct backup_log *head = &f->look.list.logs[f->head_at];
    int64_t age_s = ship_store_s(s) - head->time_s;
    uint64_t age_ms = age_s > 0 ? (uint64_t)age_s * 1000 : 0;
    uint64_t now = ship_now_ms(s);
    s->rev = head->to;
    s->point_s = head->time_s;
    s->head = (struct backup_link){.hash = f->head.hash, .raft_index = f->head.raft_index};
    backup_log_name(&s->life, head, s->head.name);
    s->digest = f->head.is_chained ? f->head.digest : (struct backup_digest){.from = head->to};
    /* The head's last mark is up to a second older than its name. */
    s->marks_sent_ms = age_ms + SHIP_MARK_SLACK_MS < now ? now - age_ms - SHIP_MARK_SLACK_MS : 0;
    s->point_ms -= age_ms < s->point_ms ? age_ms : 0;
    s->has_log = true;
    s->log_ms = 0; /* at once */
    s->wants_pin = true;
    base_adopt(s);
    ship_known_advance(s, s->timeline_id, s->rev);
}

static void timeline_continue(struct backup_ship *s)
{
    const struct backup_end *e = s->find.candidate;
    s->life = e->life;
    s->timeline_id = e->id;
    s->lacks_key = e->seal.has_hmac && s->o.repo->trust.key_count == 0;
    position_clear(s);
    if (s->find.has_head) {
        head_adopt(s);
    }
    ship_known_add(s, e->id);
    ship_find_drop(s);
    s->state = SHIP_GO;
    log_info("the backup goes on", LOG_STR("store", s->o.repo->store->url),
             LOG_I64("revision", s->rev));
}

/* ---- the decision ---- */

/* The uploader that created the timeline stopped before it stored anything. */
static bool is_adoptable(const struct backup_ship *s, const struct backup_end *measured)
{
    const struct backup_origin *o = &measured->origin;
    int64_t age_s = ship_store_s(s) - o->time_s;
    if (measured->revision != 0) {
        return false;
    }
    if (o->parent.number != 0) {
        return is_related(s, s->find.candidate) ||
               backup_life_is_same(o->parent, s->o.origin.parent);
    }
    return ship_is_known(s, measured->id) || (age_s > -SHIP_YOUNG_S && age_s < SHIP_YOUNG_S);
}

static bool is_proven(const struct backup_ship *s)
{
    const struct ship_find *f = &s->find;
    struct backup_end measured = *f->candidate;
    backup_end_measure(&measured, &f->look.list);
    int64_t head = f->has_head ? f->look.list.logs[f->head_at].to : measured.revision;
    /* A running member of this cluster uploaded the head, so no rollback can lie between. */
    bool is_witnessed = s->known.ids[0] == measured.id && s->known.revision >= head && head > 0;
    return is_continuable(s) && !f->comparison.is_refuted &&
           ((f->has_head && f->comparison.is_proven) || is_witnessed || is_adoptable(s, &measured));
}

static const char *unproven_reason(const struct backup_ship *s)
{
    const struct backup_end *e = s->find.candidate;
    if (s->find.comparison.is_refuted) {
        return "this cluster's history differs from it, as after a snapshot restore or disk "
               "rollback";
    }
    if (e->life.cluster_id != s->o.cluster_id) {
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

/* After an upgrade no member knows a timeline yet, and a compaction may have removed the records to
 * compare.  Version 0.2.0 would have continued the timeline; a child is the careful equivalent. */
static bool is_upgraded_from(const struct backup_ship *s)
{
    const struct ship_find *f = &s->find;
    return f->candidate->life.cluster_id == s->o.cluster_id && f->candidate->has_origin &&
           !f->candidate->seal.is_sealed && !f->head.is_chained && !f->comparison.is_refuted &&
           s->known.ids[0] == 0 && !s->known.started_empty && s->known.fingerprints.len == 0 &&
           f->look.list.log_count > 0 &&
           f->look.list.logs[f->look.list.log_count - 1].to <= mvcc_history_rev(s->mvcc);
}

/* Without its origin object, a timeline that this member wrote is not recognized by its ID. */
static bool shares_history(const struct backup_ship *s)
{
    return s->find.comparison.shared_revision > 0 &&
           (!s->known.started_empty || !s->find.candidate->has_origin);
}

void ship_find_decide(struct backup_ship *s)
{
    struct ship_find *f = &s->find;
    bool is_refuted = f->comparison.is_refuted;
    bool is_related_now = is_related(s, f->candidate);
    bool is_own = f->candidate->life.cluster_id == s->o.cluster_id;
    if (s->turn == 0 && f->has_head && is_proven(s) && f->look.list.logs[f->head_at].to > 1) {
        ship_known_add(s, f->candidate->id);
        passive_end(s);
    } else if (s->turn == 0) {
        candidate_next(s);
    } else if (is_proven(s)) {
        timeline_continue(s);
    } else if (is_restored_from(s, f->candidate)) {
        child_begin(s, NULL, false);
    } else if ((is_related_now && !is_refuted) || is_upgraded_from(s)) {
        child_begin(s, unproven_reason(s), is_own);
    } else if (is_related_now && !ship_is_known(s, f->candidate->id) && f->remaining > 0) {
        candidate_next(s); /* a copy of this cluster branched off; its parent may still be ours */
    } else if (!f->lists_whole_log) {
        f->lists_whole_log = true; /* to find where the two histories part */
        s->state = SHIP_LOOK;
    } else if (is_related_now || shares_history(s)) {
        child_begin(s, unproven_reason(s), false);
    } else {
        candidate_next(s);
    }
}

static void step(struct backup_ship *s)
{
    switch (s->state) {
    case SHIP_FIND: catalog_start(s); break;
    case SHIP_LOOK: look_start(s); break;
    case SHIP_HEAD: head_read(s); break;
    case SHIP_ANCHOR: anchor_read(s); break;
    case SHIP_BARRIER:
        if (s->barrier_done >= s->barrier_wanted) {
            s->state = SHIP_COMPARE;
        } else if (s->barriers_started < s->barrier_wanted) {
            ship_barrier_start(s);
        }
        break;
    case SHIP_COMPARE: ship_compare(s); break;
    case SHIP_BEGIN: origin_put(s); break;
    case SHIP_CONFIRM: ship_origin_get(s, on_origin_confirmed); break;
    case SHIP_AWAY:
    case SHIP_GO: break;
    }
}

void ship_find(struct backup_ship *s)
{
    enum ship_state before;
    if (s->find.has_failed) {
        passive_end(s);
    }
    do {
        before = s->state;
        step(s);
    } while (!s->is_busy && s->state != before);
}
