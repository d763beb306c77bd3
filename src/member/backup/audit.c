/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/audit: see the header.
 */
#include "backup/audit.h"

#include <stdio.h>

#include "base/err.h"
#include "base/log.h"

/* What was true when this member shipped is another one's to say now. */
static void forget(struct backup_audit *a)
{
    a->checked_s = 0;
    a->intact_s = 0;
    a->has_failed = false;
    a->has_results = false;
    a->newest = (struct backup_result){0};
    a->told_s = 0;
    a->next_ms = 0;
}

static void rest(struct backup_audit *a)
{
    struct backup_ship_stats st;
    backup_ship_stats(a->ship, &st);
    if (!st.is_shipping) {
        forget(a);
    }
    a->is_busy = false;
    a->has_claim = backup_ship_claims(a->ship, &a->claim);
    a->env->exec->ops->timer_start(a->env->exec, &a->timer, AUDIT_SETTLE_MS);
}

/* ---- results ---- */

static void results_list(struct backup_audit *a);

static void result_take(struct backup_audit *a, const struct backup_result *r)
{
    bool is_good = r->found != BACKUP_DIFFERS;
    if (r->found == BACKUP_EQUAL && r->time_s > a->checked_s) {
        a->checked_s = r->time_s;
    }
    a->intact_s = is_good && r->time_s > a->intact_s ? r->time_s : a->intact_s;
    a->newest = r->time_s >= a->newest.time_s ? *r : a->newest;
}

static void results_judge(struct backup_audit *a)
{
    const struct backup_result *r = &a->newest;
    bool is_new = r->time_s > a->told_s;
    a->told_s = r->time_s;
    a->has_failed = r->time_s > 0 && r->found == BACKUP_DIFFERS;
    if (is_new && a->has_failed) {
        log_error("a check found that the backup is not what the cluster had: the log of the one "
                  "who made it says what is wrong; see docs/operations.md, Backup",
                  LOG_STR("store", a->store->url), LOG_I64("revision", r->revision));
        if (r->time_s >= a->claim.image_s) { /* else there is a newer image already */
            backup_ship_renew(a->ship);
        }
    }
}

static void on_results(struct object_call *c)
{
    struct backup_audit *a = c->arg;
    for (size_t i = 0; c->err == 0 && i < c->count; i++) {
        struct backup_life life;
        struct backup_result r;
        if (backup_result_parse(c->names[i].name, &life, &r)) {
            result_take(a, &r);
            (void)snprintf(a->after, sizeof(a->after), "%s", c->names[i].name);
        }
    }
    if (c->err == 0 && c->is_more && c->count > 0) {
        results_list(a);
        return;
    }
    a->has_results = a->has_results || c->err == 0;
    results_judge(a);
    a->after[0] = '\0'; /* all again: they are by revision, not by time */
    rest(a);
}

static void results_list(struct backup_audit *a)
{
    char under[BACKUP_NAME_BYTES];
    backup_life_under(&a->claim.life, "check", under);
    a->call.on_done = on_results;
    a->call.arg = a;
    a->call.timeout_ms = 0;
    object_list(a->store, under, a->after[0] == '\0' ? NULL : a->after, false, &a->call);
}

/* ---- what was shipped ---- */

static bool is_whole(const struct backup_audit *a)
{
    const struct backup_target latest = {.kind = BACKUP_LATEST};
    struct buf why = BUF_INIT;
    struct backup_plan p;
    bool is_there = backup_plan_make(&a->look.list, latest, &p, &why) == 0;
    if (is_there) {
        is_there = p.revision >= a->claim.revision && p.image.time_s >= a->claim.image_s;
        backup_plan_deinit(&p);
    }
    buf_deinit(&why);
    return is_there;
}

static void on_look(struct backup_look *look)
{
    struct backup_audit *a = look->arg;
    bool is_answered = look->call.err == 0;
    if (is_answered && !is_whole(a)) {
        log_error("something that was in the backup is gone: a new image follows; whoever or "
                  "whatever removes objects there must leave those of the last days",
                  LOG_STR("store", a->store->url), LOG_I64("revision", a->claim.revision));
        backup_ship_renew(a->ship);
    }
    backup_look_deinit(look);
    if (is_answered) {
        a->next_ms = env_mono_ms(a->env) + AUDIT_EACH_MS;
        results_list(a);
    } else {
        rest(a);
    }
}

static void on_timer(struct env_timer *t)
{
    struct backup_audit *a = container_of(t, struct backup_audit, timer);
    struct backup_ship_claim now;
    bool is_same = a->has_claim && backup_ship_claims(a->ship, &now) &&
                   now.life.number == a->claim.life.number;
    bool is_due = env_mono_ms(a->env) >= a->next_ms;
    if (!is_same || (!is_due && !a->is_hurried)) {
        rest(a);
        return;
    }
    a->is_busy = true;
    if (a->is_hurried) {
        a->is_hurried = false;
        results_list(a);
        return;
    }
    a->look = (struct backup_look){.store = a->store,
                                   .life = a->claim.life,
                                   .target = {.kind = BACKUP_LATEST},
                                   .on_done = on_look,
                                   .arg = a};
    backup_look_start(&a->look);
}

/* ---- life ---- */

void backup_audit_start(struct backup_audit *a)
{
    a->timer.fire = on_timer;
    rest(a);
}

void backup_audit_hurry(struct backup_audit *a)
{
    a->is_hurried = true;
    if (!a->is_busy) {
        a->env->exec->ops->timer_start(a->env->exec, &a->timer, 0);
    }
}

void backup_audit_stop(struct backup_audit *a)
{
    a->env->exec->ops->timer_stop(a->env->exec, &a->timer);
    if (a->is_busy) {
        backup_look_cancel(&a->look);
        object_cancel(a->store, &a->call);
        a->is_busy = false;
    }
    backup_look_deinit(&a->look);
    object_call_deinit(&a->call);
}
