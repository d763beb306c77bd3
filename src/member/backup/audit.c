/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/audit: see the header.
 */
#include "backup/audit.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/err.h"
#include "base/log.h"

enum { TICK_MS = 1000, SMALL_OBJECTS = 256, SMALL_BYTES = 16 << 20 };

static uint64_t now_ms(const struct backup_audit *a)
{
    return env_mono_ms(a->repo->env);
}

/* Sets or clears a problem, and logs it when it is new. */
static void problem_set(const struct backup_audit *a, char problem[OBJECT_WHY_BYTES],
                        const char *text, const char *message)
{
    if (text[0] != '\0' && problem[0] == '\0') {
        log_error(message, LOG_STR("store", a->repo->store->url), LOG_STR("error", text));
    }
    (void)snprintf(problem, OBJECT_WHY_BYTES, "%s", text);
}

static void run_free(struct backup_audit *a)
{
    struct audit_run *r = &a->run;
    backup_catalog_cancel(&r->catalog);
    backup_look_cancel(&r->look);
    backup_look_deinit(&r->look);
    backup_read_cancel(&r->read);
    backup_plan_deinit(&r->plan);
    backup_chain_deinit(&r->chain);
}

static void run_abort(struct backup_audit *a)
{
    run_free(a);
    a->is_busy = false;
    a->next_ms = now_ms(a) + AUDIT_SETTLE_MS;
}

/* `damage` "": none.  `is_repairable`: a new base backup would help. */
static void run_end(struct backup_audit *a, const char *damage, bool is_repairable)
{
    struct audit_run *r = &a->run;
    bool is_damaged = damage[0] != '\0';
    problem_set(a, a->damage, damage, "the newest recovery point of the backup cannot be restored");
    problem_set(a, a->rejected, is_damaged ? "" : r->rejected,
                "the backup repository holds an invalid object, which restores ignore");
    if (is_damaged && is_repairable) {
        log_warn("starting a new base backup; objects of the last days must not be removed",
                 LOG_I64("revision", r->claim.revision));
        backup_ship_renew(a->ship);
    }
    bool is_complete = a->settled.timeline_id == r->claim.timeline_id &&
                       a->settled.image_revision == r->claim.image_revision;
    bool is_good = !is_damaged && a->conflict[0] == '\0' && a->rejected[0] == '\0';
    a->next_ms = now_ms(a) + (is_good && is_complete ? AUDIT_EACH_MS : 2 * AUDIT_SETTLE_MS);
    a->runs++;
    run_free(a);
    audit_results_start(a);
}

/* ---- the chain ---- */

/* A branch that this uploader did not write comes from a second uploader, or a second cluster. */
static bool has_new_branch(const struct backup_audit *a)
{
    const struct backup_chain *c = &a->run.chain;
    size_t leaves = 0;
    size_t new_leaves = 0;
    for (size_t i = 0; i < c->count; i++) {
        const struct backup_chain_entry *e = &c->entries[i];
        if (e->is_valid && e->is_chained && !e->has_successor && e->name.to > c->base.revision) {
            const struct backup_chain_entry *old = backup_chain_find(&a->verified, &e->name);
            leaves++;
            new_leaves += old == NULL ? 1 : 0;
        }
    }
    return leaves > 1 && new_leaves > 1;
}

/* Returns true if the uploader's own objects are complete, whatever was added after them. */
static bool own_chain_is_whole(struct backup_audit *a)
{
    struct audit_run *r = &a->run;
    struct backup_ship_claim now;
    struct backup_chain_point point;
    struct buf why = BUF_INIT;
    struct backup_plan own = {.kind = BACKUP_TO_REVISION, .life = r->plan.life};
    own.revision = r->claim.revision;
    bool is_whole = backup_chain_verify(&r->chain, &own, &point, &why) == 0;
    buf_deinit(&why);
    const struct backup_list *l = &r->look.list;
    return is_whole && backup_ship_claims(a->ship, &now) &&
           (r->plan.revision > now.revision ||
            (l->log_count > 0 && l->logs[l->log_count - 1].time_s > now.point_s));
}

static void chain_judge(struct backup_audit *a)
{
    struct audit_run *r = &a->run;
    struct backup_chain_point point;
    struct buf why = BUF_INIT;
    int err = backup_chain_verify(&r->chain, &r->plan, &point, &why);
    bool is_branched = has_new_branch(a);
    bool is_foreign = err != 0 && own_chain_is_whole(a);
    if (err != 0 && r->rejected[0] != '\0') {
        buf_printf(&why, " (%s)", r->rejected);
    }
    if (err == 0 && a->settled.timeline_id == r->claim.timeline_id &&
        point.revision < a->settled.revision) {
        buf_printf(&why, "the change log from revision %" PRId64 " to %" PRId64 " is missing",
                   point.revision + 1, a->settled.revision);
    }
    backup_chain_deinit(&a->verified);
    a->verified = r->chain;
    r->chain = (struct backup_chain){0};
    if (is_branched) {
        backup_ship_restart(a->ship);
    }
    run_end(a, buf_cstr(&why), !is_foreign);
    buf_deinit(&why);
}

static void read_next(struct backup_audit *a);

static void on_log(struct backup_read *read)
{
    struct backup_audit *a = read->arg;
    struct audit_run *r = &a->run;
    const struct backup_log *log = &r->plan.parts[r->chain.count].name;
    if (read->call.err != 0 && !backup_read_is_rejected(read)) {
        run_abort(a);
        return;
    }
    if (read->call.err == 0 && r->look.base_seal.is_encrypted && !read->seal.is_encrypted &&
        r->claim.is_encrypted) {
        read->call.err = ERR_CORRUPT;
        (void)snprintf(read->call.why, sizeof(read->call.why),
                       "%s: it is plaintext, but this backup is encrypted", read->name);
    }
    if (read->call.err != 0 && r->rejected[0] == '\0' &&
        !backup_log_precedes(log, &r->plan.image)) {
        memcpy(r->rejected, read->call.why, sizeof(r->rejected));
    }
    const struct backup_chain_entry entry =
        backup_chain_entry_of(log, read->call.err == 0 ? &read->seal : NULL);
    backup_chain_add(&r->chain, &entry);
    read_next(a);
}

static void on_piece(struct backup_read *read)
{
    struct backup_audit *a = read->arg;
    if (read->call.err == 0) {
        read_next(a);
    } else if (backup_read_is_rejected(read)) {
        run_end(a, read->call.why, true);
    } else {
        run_abort(a);
    }
}

static void read_next(struct backup_audit *a)
{
    struct audit_run *r = &a->run;
    char name[BACKUP_NAME_BYTES];
    if (r->reads_all && r->piece + 1 < r->plan.image.of) { /* the listing verified the last one */
        struct backup_image piece = r->plan.image;
        piece.piece = ++r->piece;
        backup_image_name(&r->plan.life, &piece, name);
        r->read.on_done = on_piece;
        backup_read_start(&r->read, name);
        return;
    }
    while (r->chain.count < r->plan.part_count) {
        const struct backup_log *log = &r->plan.parts[r->chain.count].name;
        const struct backup_chain_entry *old = backup_chain_find(&a->verified, log);
        if (r->reads_all || old == NULL || !old->is_valid || old->name.bytes != log->bytes) {
            backup_log_name(&r->plan.life, log, name);
            r->read.on_done = on_log;
            backup_read_start(&r->read, name);
            return;
        }
        backup_chain_add(&r->chain, old);
    }
    chain_judge(a);
}

/* ---- the listing ---- */

/* The base backup that the uploader relies on is not listed, or is invalid. */
static void base_missing(struct backup_audit *a)
{
    struct audit_run *r = &a->run;
    struct buf why = BUF_INIT;
    if (a->settled.timeline_id != r->claim.timeline_id ||
        a->settled.image_revision != r->claim.image_revision ||
        a->settled.image_s != r->claim.image_s) {
        run_abort(a);
        return;
    }
    buf_printf(&why, "the base backup of revision %" PRId64 " is missing or invalid",
               r->claim.image_revision);
    if (r->look.rejected[0] != '\0') {
        buf_printf(&why, " (%s)", r->look.rejected);
    }
    run_end(a, buf_cstr(&why), true);
    buf_deinit(&why);
}

/* The names alone show a gap.  A new base backup cannot close one above the cluster's revision. */
static void plan_failed(struct backup_audit *a, struct buf *why)
{
    struct audit_run *r = &a->run;
    const struct backup_target own = {.kind = BACKUP_TO_REVISION, .at = r->claim.revision};
    const struct backup_seen *base = backup_list_base(&r->look.list, r->look.target);
    struct buf ignored = BUF_INIT;
    struct buf text = BUF_INIT;
    bool is_own_whole = base->name.revision >= own.at ||
                        backup_plan_make(&r->look.list, own, &r->plan, &ignored) == 0;
    if (r->look.rejected[0] != '\0') {
        buf_printf(&text, "%s; ", r->look.rejected);
    }
    buf_append_slice(&text, buf_slice(why));
    run_end(a, buf_cstr(&text), !is_own_whole);
    buf_deinit(&ignored);
    buf_deinit(&text);
}

static void on_look(struct backup_look *look)
{
    struct backup_audit *a = look->arg;
    struct audit_run *r = &a->run;
    const struct backup_seen *base = backup_list_base(&look->list, look->target);
    struct buf why = BUF_INIT;
    if (look->call.err != 0) {
        run_abort(a);
    } else if (base == NULL || base->name.revision < r->claim.image_revision ||
               (base->name.revision == r->claim.image_revision &&
                base->name.time_s < r->claim.image_s)) {
        base_missing(a);
    } else if (backup_plan_make(&look->list, look->target, &r->plan, &why) != 0) {
        plan_failed(a, &why);
    } else {
        memcpy(r->rejected, look->rejected, sizeof(r->rejected));
        r->reads_all = r->plan.part_count + base->name.of <= SMALL_OBJECTS &&
                       look->list.log_bytes + (uint64_t)base->bytes <= SMALL_BYTES;
        r->read = (struct backup_read){.repo = a->repo, .timeline_id = look->timeline_id, .arg = a};
        backup_chain_init(&r->chain, &r->plan.image, look->base_seal.raft_index);
        read_next(a);
    }
    buf_deinit(&why);
}

/* ---- the timelines ---- */

/* Another member of this cluster could not prove the head and started a child. */
static bool child_follow(struct backup_audit *a, const struct backup_end *own)
{
    const struct backup_catalog *c = &a->run.catalog;
    const struct backup_end *newest = &c->ends[c->count - 1];
    if (newest == own || newest->life.cluster_id != own->life.cluster_id ||
        newest->life.number <= a->followed || !newest->seal.is_accepted ||
        !backup_end_descends(c->ends, c->count, newest, own)) {
        return false;
    }
    a->followed = newest->life.number;
    backup_ship_restart(a->ship);
    return true;
}

static void conflict_judge(struct backup_audit *a, const struct backup_end *own)
{
    const struct backup_catalog *c = &a->run.catalog;
    struct buf why = BUF_INIT;
    size_t chosen = 0;
    int err = backup_end_choose(c->ends, c->count, 0, &chosen, &why);
    if (err == 0 && c->ends[chosen].life.number > own->life.number) {
        buf_printf(&why, "timeline %" PRIu32 " is newer than this cluster's timeline %" PRIu32,
                   c->ends[chosen].life.number, own->life.number);
    }
    problem_set(a, a->conflict, err == ERR_NOT_FOUND ? "" : buf_cstr(&why),
                "a restore of `latest` would not return this cluster's data");
    buf_deinit(&why);
}

static void on_catalog(struct backup_catalog *c)
{
    struct backup_audit *a = c->arg;
    struct audit_run *r = &a->run;
    const struct backup_end *own = NULL;
    for (size_t i = 0; c->call.err == 0 && i < c->count; i++) {
        own = c->ends[i].id == r->claim.timeline_id ? &c->ends[i] : own;
    }
    /* If its origin is gone, the uploader notices that before its next upload. */
    if (own == NULL || child_follow(a, own)) {
        run_abort(a);
        return;
    }
    conflict_judge(a, own);
    r->look = (struct backup_look){.store = a->repo->store,
                                   .life = r->claim.life,
                                   .target = {.kind = BACKUP_LATEST},
                                   .repo = a->repo,
                                   .timeline_id = r->claim.timeline_id,
                                   .on_done = on_look,
                                   .arg = a};
    backup_look_start(&r->look);
}

static void run_start(struct backup_audit *a, const struct backup_ship_claim *claim)
{
    if (claim->timeline_id != a->run.claim.timeline_id) {
        backup_chain_deinit(&a->verified);
    }
    a->is_busy = true;
    a->run = (struct audit_run){.claim = *claim};
    a->run.catalog = (struct backup_catalog){
        .store = a->repo->store, .trust = &a->repo->trust, .on_done = on_catalog, .arg = a};
    backup_catalog_start(&a->run.catalog);
}

/* ---- scheduling ---- */

/* The results are now for another member to report. */
static void forget(struct backup_audit *a)
{
    a->conflict[0] = a->damage[0] = a->rejected[0] = '\0';
    a->checked_s = 0;
    a->intact_s = 0;
    a->has_failed = false;
    a->has_results = false;
    a->newest = (struct backup_result){0};
    a->told_s = 0;
    a->next_ms = 0;
    a->settled = a->recent = (struct backup_ship_claim){0};
    a->recent_ms = 0;
}

static uint64_t timelines_hash(const struct backup_survey *s)
{
    uint64_t hash = 0;
    for (size_t i = 0; i < s->birth_count; i++) {
        hash = hash * 31 + s->births[i].life.number + s->births[i].life.cluster_id;
    }
    return hash;
}

static void claim_judge(struct backup_audit *a, const struct backup_ship_claim *claim)
{
    const struct backup_ship_claim *last = &a->run.claim;
    uint64_t hash = timelines_hash(a->survey);
    if (a->recent_ms == 0 || now_ms(a) - a->recent_ms >= AUDIT_SETTLE_MS) {
        a->settled = a->recent;
        a->recent = *claim;
        a->recent_ms = now_ms(a);
    }
    if (now_ms(a) >= a->next_ms || hash != a->timelines_hash ||
        claim->timeline_id != last->timeline_id || claim->image_s != last->image_s) {
        a->timelines_hash = hash;
        run_start(a, claim);
    } else if (a->wants_results) {
        audit_results_start(a);
    }
}

static void on_timer(struct env_timer *t)
{
    struct backup_audit *a = container_of(t, struct backup_audit, timer);
    struct backup_ship_stats stats;
    struct backup_ship_claim claim;
    backup_ship_stats(a->ship, &stats);
    if (!a->is_busy && !stats.is_shipping) {
        forget(a);
    } else if (!a->is_busy && backup_ship_claims(a->ship, &claim)) {
        claim_judge(a, &claim);
    }
    a->repo->env->exec->ops->timer_start(a->repo->env->exec, t, TICK_MS);
}

void backup_audit_start(struct backup_audit *a)
{
    a->timer.fire = on_timer;
    a->repo->env->exec->ops->timer_start(a->repo->env->exec, &a->timer, TICK_MS);
}

void backup_audit_hurry(struct backup_audit *a)
{
    a->wants_results = true;
}

void backup_audit_stop(struct backup_audit *a)
{
    a->repo->env->exec->ops->timer_stop(a->repo->env->exec, &a->timer);
    run_free(a);
    backup_chain_deinit(&a->verified);
    object_cancel(a->repo->store, &a->call);
    object_call_deinit(&a->call);
    a->is_busy = false;
}
