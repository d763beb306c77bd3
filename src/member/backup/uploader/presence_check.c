/* SPDX-License-Identifier: Apache-2.0
 *
 * The periodic presence check. The header describes the design.
 *
 * Invariants: one run is in progress at a time (is_busy). It adds one chain entry per segment of
 * the plan, in order, and evaluates the chain only when all are added.
 */
#include "backup/uploader/presence_check.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/log.h"

enum { SMALL_OBJECTS = 256, SMALL_BYTES = 16 << 20 };

static uint64_t now_ms(const struct backup_presence_check *a)
{
    return env_mono_ms(a->repo->env);
}

/* Sets or clears a problem, and logs it when it is new. */
static void problem_set(const struct backup_presence_check *a, char problem[OBJSTORE_ERROR_BYTES],
                        const char *text, const char *message)
{
    if (text[0] != '\0' && problem[0] == '\0') {
        log_error(message, LOG_STR("repository", a->repo->store->url), LOG_STR("error", text));
    }
    (void)snprintf(problem, OBJSTORE_ERROR_BYTES, "%s", text);
}

/* Returns true if listings must show the uploader's base backup by now. */
static bool is_settled(const struct backup_presence_check *a)
{
    return now_ms(a) - a->base_ms >= PRESENCE_CHECK_SETTLE_MS;
}

static void run_free(struct backup_presence_check *a)
{
    struct presence_check_run *r = &a->run;
    backup_catalog_cancel(&r->catalog);
    backup_lister_cancel(&r->lister);
    backup_lister_deinit(&r->lister);
    backup_read_cancel(&r->read);
    backup_plan_deinit(&r->plan);
    backup_chain_deinit(&r->chain);
}

static void run_abort(struct backup_presence_check *a)
{
    ensure(a->is_busy);
    run_free(a);
    a->is_busy = false;
    a->next_ms = now_ms(a) + PRESENCE_CHECK_SETTLE_MS;
}

/* Ends a run. `corruption` is the problem found, or "". `is_repairable` means that a new base
 * backup would fix it. */
static void run_end(struct backup_presence_check *a, const char *corruption, bool is_repairable)
{
    struct presence_check_run *r = &a->run;
    ensure(a->is_busy);
    bool is_corrupt = corruption[0] != '\0';
    problem_set(a, a->corruption, corruption,
                "the newest recovery point of the backup cannot be restored");
    problem_set(a, a->rejected, is_corrupt ? "" : r->rejected,
                "the backup repository contains an invalid object, which restores ignore");
    if (is_corrupt && is_repairable) {
        log_warn("starting a new base backup to replace missing or invalid objects; check that "
                 "nothing else deletes objects from the repository",
                 LOG_I64("revision", r->position.revision));
        backup_uploader_force_base(a->uploader);
    }
    bool is_good = !is_corrupt && a->conflict[0] == '\0' && a->rejected[0] == '\0';
    uint64_t pause_ms =
        is_good && is_settled(a) ? PRESENCE_CHECK_PERIOD_MS : 2 * PRESENCE_CHECK_SETTLE_MS;
    a->next_ms = r->is_extra && is_good ? a->next_ms : now_ms(a) + pause_ms;
    a->runs++;
    run_free(a);
    a->is_busy = false;
    a->wants_results = true;
}

/* ---- the chain ---- */

/* Returns true if the log has a new branch. It comes from a second uploader or a second cluster. */
static bool has_new_branch(const struct backup_presence_check *a)
{
    const struct backup_chain *c = &a->run.chain;
    size_t leaves = 0;
    size_t new_leaves = 0;
    for (size_t i = 0; i < c->count; i++) {
        const struct backup_chain_entry *e = &c->entries[i];
        if (e->is_valid && !e->has_successor && e->name.to > c->base.revision) {
            const struct backup_chain_entry *old = backup_chain_find(&a->verified, &e->name);
            leaves++;
            new_leaves += old == NULL ? 1 : 0;
        }
    }
    return leaves > 1 && new_leaves > 1;
}

/* Returns true if the uploader's own objects are complete, whatever was added after them. */
static bool own_chain_is_complete(struct backup_presence_check *a)
{
    struct presence_check_run *r = &a->run;
    struct backup_uploader_position now;
    struct backup_chain_point point;
    struct buf error = BUF_INIT;
    struct backup_plan own = {.kind = BACKUP_TO_REVISION, .timeline = r->plan.timeline};
    own.revision = r->position.revision;
    bool is_whole = backup_chain_verify(&r->chain, &own, &point, &error) == 0;
    buf_deinit(&error);
    const struct backup_list *l = &r->lister.list;
    return is_whole && backup_uploader_get_position(a->uploader, &now) &&
           (r->plan.revision > now.revision ||
            (l->segment_count > 0 && l->segments[l->segment_count - 1].time_s > now.point_s));
}

static void chain_evaluate(struct backup_presence_check *a)
{
    struct presence_check_run *r = &a->run;
    ensure(r->chain.count == r->plan.part_count);
    struct backup_chain_point point;
    struct buf error = BUF_INIT;
    int err = backup_chain_verify(&r->chain, &r->plan, &point, &error);
    bool is_branched = has_new_branch(a);
    bool is_foreign = err != 0 && own_chain_is_complete(a);
    if (err != 0 && r->rejected[0] != '\0') {
        buf_printf(&error, " (%s)", r->rejected);
    }
    backup_chain_deinit(&a->verified);
    a->verified = r->chain;
    r->chain = (struct backup_chain){0};
    if (is_branched) {
        backup_uploader_restart(a->uploader);
    }
    run_end(a, buf_cstr(&error), !is_foreign);
    buf_deinit(&error);
}

static void read_next(struct backup_presence_check *a);

static void on_segment(struct backup_read *read)
{
    struct backup_presence_check *a = read->arg;
    struct presence_check_run *r = &a->run;
    ensure(r->chain.count < r->plan.part_count);
    const struct backup_segment *segment = &r->plan.parts[r->chain.count].name;
    if (read->call.err != 0 && !backup_read_is_rejected(read)) {
        run_abort(a);
        return;
    }
    if (read->call.err == 0 && r->lister.base_seal.is_encrypted && !read->seal.is_encrypted &&
        r->position.is_encrypted) {
        read->call.err = ERR_CORRUPT;
        (void)snprintf(read->call.error, sizeof(read->call.error),
                       "%s: it is plaintext, but this backup is encrypted", read->name);
    }
    if (read->call.err != 0 && r->rejected[0] == '\0' &&
        !backup_segment_precedes(segment, &r->plan.base)) {
        memcpy(r->rejected, read->call.error, sizeof(r->rejected));
    }
    const struct backup_chain_entry entry =
        backup_chain_entry_of(segment, read->call.err == 0 ? &read->seal : NULL);
    backup_chain_add(&r->chain, &entry);
    read_next(a);
}

static void on_piece(struct backup_read *read)
{
    struct backup_presence_check *a = read->arg;
    ensure(a->run.reads_all && a->run.chain.count == 0);
    if (read->call.err == 0) {
        read_next(a);
    } else if (backup_read_is_rejected(read)) {
        run_end(a, read->call.error, true);
    } else {
        run_abort(a);
    }
}

static void read_next(struct backup_presence_check *a)
{
    struct presence_check_run *r = &a->run;
    char name[BACKUP_NAME_BYTES];
    if (r->reads_all &&
        r->piece + 1 < r->plan.base.piece_count) { /* the listing verified the last one */
        struct backup_base piece = r->plan.base;
        piece.piece = ++r->piece;
        backup_base_name(&r->plan.timeline, &piece, name);
        r->read.on_done = on_piece;
        backup_read_start(&r->read, name);
        return;
    }
    while (r->chain.count < r->plan.part_count) {
        const struct backup_segment *segment = &r->plan.parts[r->chain.count].name;
        const struct backup_chain_entry *old = backup_chain_find(&a->verified, segment);
        if (r->reads_all || old == NULL || !old->is_valid || old->name.bytes != segment->bytes) {
            backup_segment_name(&r->plan.timeline, segment, name);
            r->read.on_done = on_segment;
            backup_read_start(&r->read, name);
            return;
        }
        backup_chain_add(&r->chain, old);
    }
    chain_evaluate(a);
}

/* ---- the listing ---- */

/* The base backup that the uploader relies on is not listed, or is invalid. */
static void base_missing(struct backup_presence_check *a)
{
    struct presence_check_run *r = &a->run;
    struct buf error = BUF_INIT;
    if (!is_settled(a)) {
        run_abort(a);
        return;
    }
    buf_printf(&error, "the base backup of revision %" PRId64 " is missing or invalid",
               r->position.base_revision);
    if (r->lister.rejected[0] != '\0') {
        buf_printf(&error, " (%s)", r->lister.rejected);
    }
    run_end(a, buf_cstr(&error), true);
    buf_deinit(&error);
}

/* The names alone show a gap.  A new base backup cannot close one above the cluster's revision. */
static void plan_failed(struct backup_presence_check *a, struct buf *error)
{
    struct presence_check_run *r = &a->run;
    const struct backup_target own = {.kind = BACKUP_TO_REVISION, .at = r->position.revision};
    const struct backup_listed_base *base = backup_list_base(&r->lister.list, r->lister.target);
    struct buf ignored = BUF_INIT;
    struct buf text = BUF_INIT;
    bool is_own_complete = base->name.revision >= own.at ||
                           backup_plan_make(&r->lister.list, own, &r->plan, &ignored) == 0;
    if (r->lister.rejected[0] != '\0') {
        buf_printf(&text, "%s; ", r->lister.rejected);
    }
    buf_append_slice(&text, buf_slice(error));
    run_end(a, buf_cstr(&text), !is_own_complete);
    buf_deinit(&ignored);
    buf_deinit(&text);
}

static void on_listed(struct backup_lister *lister)
{
    struct backup_presence_check *a = lister->arg;
    struct presence_check_run *r = &a->run;
    const struct backup_listed_base *base = backup_list_base(&lister->list, lister->target);
    struct buf error = BUF_INIT;
    if (lister->call.err != 0) {
        run_abort(a);
    } else if (base == NULL || base->name.revision < r->position.base_revision ||
               (base->name.revision == r->position.base_revision &&
                base->name.time_s < r->position.base_s)) {
        base_missing(a);
    } else if (backup_plan_make(&lister->list, lister->target, &r->plan, &error) != 0) {
        plan_failed(a, &error);
    } else {
        size_t older = u64_min((size_t)(base - lister->list.bases), PRESENCE_CHECK_RESULTS_MAX - 1);
        a->recent_revision = (base - older)->name.revision;
        memcpy(r->rejected, lister->rejected, sizeof(r->rejected));
        r->reads_all = !r->is_extra &&
                       r->plan.part_count + base->name.piece_count <= SMALL_OBJECTS &&
                       lister->list.log_bytes + (uint64_t)base->bytes <= SMALL_BYTES;
        r->read =
            (struct backup_read){.repo = a->repo, .timeline_id = lister->timeline_id, .arg = a};
        backup_chain_init(&r->chain, &r->plan.base, lister->base_seal.raft_index);
        read_next(a);
    }
    buf_deinit(&error);
}

/* ---- the timelines ---- */

/* Restarts the uploader and returns true if another member of this cluster could not prove the head
 * and started a child timeline. */
static bool follow_child_timeline(struct backup_presence_check *a,
                                  const struct backup_timeline_info *own)
{
    const struct backup_catalog *c = &a->run.catalog;
    const struct backup_timeline_info *newest = &c->timelines[c->count - 1];
    if (newest == own || newest->timeline.cluster_id != own->timeline.cluster_id ||
        newest->timeline.number <= a->followed_timeline || !newest->seal.is_accepted ||
        !backup_timeline_descends(c->timelines, c->count, newest, own)) {
        return false;
    }
    a->followed_timeline = newest->timeline.number;
    backup_uploader_restart(a->uploader);
    return true;
}

static void conflict_check(struct backup_presence_check *a, const struct backup_timeline_info *own)
{
    const struct backup_catalog *c = &a->run.catalog;
    struct buf error = BUF_INIT;
    size_t chosen = 0;
    int err = backup_timeline_choose(c->timelines, c->count, 0, &chosen, &error);
    if (err == 0 && c->timelines[chosen].timeline.number > own->timeline.number) {
        buf_printf(&error, "timeline %" PRIu32 " is newer than this cluster's timeline %" PRIu32,
                   c->timelines[chosen].timeline.number, own->timeline.number);
    }
    problem_set(a, a->conflict, err == ERR_NOT_FOUND ? "" : buf_cstr(&error),
                "a restore of `latest` would not return this cluster's data");
    buf_deinit(&error);
}

static void on_catalog(struct backup_catalog *c)
{
    struct backup_presence_check *a = c->arg;
    struct presence_check_run *r = &a->run;
    const struct backup_timeline_info *own = NULL;
    for (size_t i = 0; c->call.err == 0 && i < c->count; i++) {
        own = c->timelines[i].id == r->position.timeline_id ? &c->timelines[i] : own;
    }
    /* If its origin is gone, the uploader notices that before its next upload. */
    if (own == NULL || follow_child_timeline(a, own)) {
        run_abort(a);
        return;
    }
    conflict_check(a, own);
    a->oldest_s = own->first_time_s;
    r->lister = (struct backup_lister){.store = a->repo->store,
                                       .timeline = r->position.timeline,
                                       .target = {.kind = BACKUP_LATEST},
                                       .repo = a->repo,
                                       .timeline_id = r->position.timeline_id,
                                       .on_done = on_listed,
                                       .arg = a};
    backup_lister_start(&r->lister);
}

static void run_start(struct backup_presence_check *a,
                      const struct backup_uploader_position *position)
{
    ensure(!a->is_busy);
    if (position->timeline_id != a->run.position.timeline_id) {
        backup_chain_deinit(&a->verified);
        a->oldest_s = 0;
        a->recent_revision = 0;
    }
    a->is_busy = true;
    a->run = (struct presence_check_run){.position = *position, .start_ms = now_ms(a)};
    a->is_requested = false;
    a->run.catalog = (struct backup_catalog){
        .store = a->repo->store, .trust = &a->repo->trust, .on_done = on_catalog, .arg = a};
    backup_catalog_start(&a->run.catalog);
}

/* ---- scheduling ---- */

/* Clears all results, because another member reports them now. */
static void results_reset(struct backup_presence_check *a)
{
    ensure(!a->is_busy);
    a->conflict[0] = a->corruption[0] = a->rejected[0] = '\0';
    a->oldest_s = 0;
    a->equal_s = 0;
    a->intact_s = 0;
    a->has_failed = false;
    a->has_results = false;
    a->newest = (struct backup_verify_record){0};
    a->next_ms = 0;
    a->run.position.base_s = 0;
}

static uint64_t timelines_hash(const struct backup_probe *s)
{
    uint64_t hash = 0;
    for (size_t i = 0; i < s->timeline_count; i++) {
        hash = hash * 31 + s->timelines[i].timeline.number + s->timelines[i].timeline.cluster_id;
    }
    return hash;
}

static void run_if_due(struct backup_presence_check *a,
                       const struct backup_uploader_position *position)
{
    const struct backup_uploader_position *last = &a->run.position;
    uint64_t hash = timelines_hash(a->probe);
    bool has_new_base =
        position->timeline_id != last->timeline_id || position->base_s != last->base_s;
    a->base_ms = has_new_base ? now_ms(a) : a->base_ms;
    if (now_ms(a) >= a->next_ms || hash != a->timelines_hash || has_new_base) {
        a->timelines_hash = hash;
        run_start(a, position);
    } else if ((a->is_requested || (a->observer->error[0] != '\0' && a->corruption[0] == '\0')) &&
               now_ms(a) - a->run.start_ms >= PRESENCE_CHECK_EXTRA_MS) {
        run_start(a, position);
        a->run.is_extra = true;
    }
}

/* The first segment after the base backup is awaited, because listings may lag. */
static void verify_if_due(struct backup_presence_check *a, const struct backup_uploader_stats *st,
                          const struct backup_uploader_position *position)
{
    bool is_overdue =
        a->has_results && (a->newest.time_s + PRESENCE_CHECK_VERIFY_MS / 1000 < st->base_s ||
                           (a->has_failed && a->newest.time_s < st->base_s));
    uint64_t pause_ms = a->has_failed ? PRESENCE_CHECK_VERIFY_FAILED_MS : PRESENCE_CHECK_VERIFY_MS;
    if ((st->bases != a->verification_bases || is_overdue) && st->point_s > st->base_s &&
        (a->verification_ms == 0 || now_ms(a) - a->verification_ms >= pause_ms)) {
        a->verification_ms = now_ms(a);
        a->verification_bases = st->bases;
        a->on_verification_due(a->arg, position);
    }
    /* keeps a failed verification visible after a change of uploader */
    a->wants_results |=
        !a->has_results && !a->is_reading_results && st->uploading_ms < PRESENCE_CHECK_SETTLE_MS;
}

void backup_presence_check_step(struct backup_presence_check *a)
{
    struct backup_uploader_stats stats;
    struct backup_uploader_position position;
    backup_uploader_stats(a->uploader, &stats);
    if (!a->is_busy && !a->is_reading_results && !stats.is_uploading) {
        results_reset(a);
    } else if (backup_uploader_get_position(a->uploader, &position)) {
        if (!a->is_busy) {
            verify_if_due(a, &stats, &position);
            run_if_due(a, &position);
        }
        presence_check_results_step(a, &position);
    }
}

void backup_presence_check_stop(struct backup_presence_check *a)
{
    run_free(a);
    backup_chain_deinit(&a->verified);
    objstore_cancel(a->repo->store, &a->call);
    objstore_call_deinit(&a->call);
    a->is_busy = false;
}
