/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/audit_results: reads what verifications have recorded, whichever machine ran them.  With an
 * authentication key, only results that carry a valid HMAC count.
 */
#include <stdio.h>

#include "backup/audit.h"
#include "base/err.h"
#include "base/log.h"

enum { CLOCK_SLACK_S = 10 };

static void result_accept(struct backup_audit *a, const struct backup_result *r)
{
    bool is_good = r->found != BACKUP_DIFFERS;
    if (r->found == BACKUP_EQUAL && r->time_s > a->checked_s) {
        a->checked_s = r->time_s;
    }
    a->intact_s = is_good && r->time_s > a->intact_s ? r->time_s : a->intact_s;
    a->accepted = r->time_s >= a->accepted.time_s ? *r : a->accepted;
}

static void results_end(struct backup_audit *a)
{
    const struct backup_result *r = &a->accepted;
    bool is_new = r->time_s > a->told_s;
    a->newest = *r;
    a->told_s = r->time_s;
    a->has_failed = r->time_s > 0 && r->found == BACKUP_DIFFERS;
    a->has_results = true;
    a->is_busy = false;
    if (is_new && a->has_failed) {
        log_error(
            "a verification found the backup damaged; run `cairnctl backup check` for details",
            LOG_STR("store", a->repo->store->url), LOG_I64("revision", r->revision));
        if (r->time_s >= a->run.claim.image_s) { /* else there is a newer image already */
            backup_ship_renew(a->ship);
        }
    }
}

static void authenticate_next(struct backup_audit *a);

static void on_result(struct object_call *c)
{
    struct backup_audit *a = c->arg;
    const struct backup_result *r = &a->results[a->result_at++];
    char name[BACKUP_NAME_BYTES];
    if (c->err != 0 && c->err != ERR_NOT_FOUND && c->err != ERR_TOO_LARGE) {
        a->is_busy = false;
        return;
    }
    backup_result_name(&a->run.claim.life, r, name);
    if (c->err == 0 && c->bytes->len <= BACKUP_ORIGIN_BYTES_MAX &&
        backup_seal_json_verify(&a->repo->trust, name, rcbuf_slice(c->bytes)).is_accepted) {
        result_accept(a, r);
    } else if (r->time_s > a->told_s) {
        log_warn("a verification result is not authentic and is ignored", LOG_STR("object", name));
    }
    authenticate_next(a);
}

static void authenticate_next(struct backup_audit *a)
{
    char name[BACKUP_NAME_BYTES];
    if (a->result_at == a->result_count || a->accepted.found == BACKUP_EQUAL) {
        results_end(a);
        return;
    }
    backup_result_name(&a->run.claim.life, &a->results[a->result_at], name);
    a->call.on_done = on_result;
    object_get(a->repo->store, name, &a->call);
}

/* Names are ordered by revision; this keeps the newest ones by time. */
static void result_insert(struct backup_audit *a, const struct backup_result *r)
{
    size_t at = 0;
    while (at < a->result_count && a->results[at].time_s > r->time_s) {
        at++;
    }
    if (at < AUDIT_RESULTS_MAX) {
        a->result_count += a->result_count < AUDIT_RESULTS_MAX ? 1 : 0;
        memmove(&a->results[at + 1], &a->results[at], (a->result_count - 1 - at) * sizeof(*r));
        a->results[at] = *r;
    }
}

static void results_list(struct backup_audit *a, const char *after);

static void on_names(struct object_call *c)
{
    struct backup_audit *a = c->arg;
    if (c->err != 0) {
        a->is_busy = false;
        return;
    }
    struct backup_ship_stats stats;
    backup_ship_stats(a->ship, &stats);
    for (size_t i = 0; i < c->count; i++) {
        struct backup_life life;
        struct backup_result r;
        /* A result from the future would hide all later ones. */
        if (backup_result_parse(c->names[i].name, &life, &r) &&
            r.time_s <= stats.now_s + CLOCK_SLACK_S) {
            (a->repo->trust.key_count > 0 ? result_insert : result_accept)(a, &r);
        }
    }
    if (c->is_more && c->count > 0) {
        char *after = mem_strdup(c->names[c->count - 1].name);
        results_list(a, after);
        mem_free(after);
    } else {
        authenticate_next(a);
    }
}

static void results_list(struct backup_audit *a, const char *after)
{
    char under[BACKUP_NAME_BYTES];
    backup_life_under(&a->run.claim.life, "check", under);
    a->call.on_done = on_names;
    a->call.arg = a;
    a->call.timeout_ms = 0;
    object_list(a->repo->store, under, after, false, &a->call);
}

void audit_results_start(struct backup_audit *a)
{
    a->is_busy = true;
    a->wants_results = false;
    a->result_count = 0;
    a->result_at = 0;
    a->accepted = (struct backup_result){0};
    results_list(a, NULL);
}
