/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the records that verifications have left in the repository, whichever machine ran them.
 * With an authentication key, only records with a valid HMAC count.
 *
 * Invariant: the check stays busy until the last response has been processed.
 */
#include <stdio.h>

#include "backup/uploader/presence_check.h"
#include "base/err.h"
#include "base/log.h"

enum { CLOCK_SLACK_S = 10 };

static void result_accept(struct backup_presence_check *a, const struct backup_verify_record *r)
{
    bool is_good = r->outcome != BACKUP_DIFFERS;
    if (r->outcome == BACKUP_EQUAL && r->time_s > a->equal_s) {
        a->equal_s = r->time_s;
    }
    a->intact_s = is_good && r->time_s > a->intact_s ? r->time_s : a->intact_s;
    a->accepted = r->time_s >= a->accepted.time_s ? *r : a->accepted;
}

static void results_end(struct backup_presence_check *a)
{
    ensure(a->is_busy);
    const struct backup_verify_record *r = &a->accepted;
    bool is_new = r->time_s > a->last_result_s;
    a->newest = *r;
    a->last_result_s = r->time_s;
    a->has_failed = r->time_s > 0 && r->outcome == BACKUP_DIFFERS;
    a->has_results = true;
    a->is_busy = false;
    if (is_new && a->has_failed) {
        log_error("backup verification found corruption; run `cairnctl backup check` for details",
                  LOG_STR("repository", a->repo->store->url), LOG_I64("revision", r->revision));
        /* otherwise a newer base backup already exists */
        if (r->time_s >= a->run.position.base_s) {
            backup_uploader_force_base(a->uploader);
        }
    }
}

static void authenticate_next(struct backup_presence_check *a);

static void on_result(struct objstore_call *c)
{
    struct backup_presence_check *a = c->arg;
    ensure(a->is_busy && a->result_at < a->result_count);
    const struct backup_verify_record *r = &a->results[a->result_at++];
    char name[BACKUP_NAME_BYTES];
    if (c->err != 0 && c->err != ERR_NOT_FOUND && c->err != ERR_TOO_LARGE) {
        a->is_busy = false;
        return;
    }
    backup_verify_record_name(&a->run.position.timeline, r, name);
    if (c->err == 0 && c->bytes->len <= BACKUP_ORIGIN_BYTES_MAX &&
        backup_seal_json_verify(&a->repo->trust, name, rcbuf_slice(c->bytes)).is_accepted) {
        result_accept(a, r);
    } else if (r->time_s > a->last_result_s) {
        log_warn("ignoring a backup verification result that failed authentication",
                 LOG_STR("object", name));
    }
    authenticate_next(a);
}

static void authenticate_next(struct backup_presence_check *a)
{
    char name[BACKUP_NAME_BYTES];
    if (a->result_at == a->result_count || a->accepted.outcome == BACKUP_EQUAL) {
        results_end(a);
        return;
    }
    backup_verify_record_name(&a->run.position.timeline, &a->results[a->result_at], name);
    a->call.on_done = on_result;
    objstore_get(a->repo->store, name, &a->call);
}

/* Keeps the newest records by time. The listing is ordered by revision. */
static void result_insert(struct backup_presence_check *a, const struct backup_verify_record *r)
{
    ensure(a->result_count <= PRESENCE_CHECK_RESULTS_MAX);
    size_t at = 0;
    while (at < a->result_count && a->results[at].time_s > r->time_s) {
        at++;
    }
    if (at < PRESENCE_CHECK_RESULTS_MAX) {
        a->result_count += a->result_count < PRESENCE_CHECK_RESULTS_MAX ? 1 : 0;
        memmove(&a->results[at + 1], &a->results[at], (a->result_count - 1 - at) * sizeof(*r));
        a->results[at] = *r;
    }
}

static void results_list(struct backup_presence_check *a, const char *after);

static void on_names(struct objstore_call *c)
{
    struct backup_presence_check *a = c->arg;
    ensure(a->is_busy && a->result_at == 0);
    if (c->err != 0) {
        a->is_busy = false;
        return;
    }
    struct backup_uploader_stats stats;
    backup_uploader_stats(a->uploader, &stats);
    for (size_t i = 0; i < c->count; i++) {
        struct backup_timeline timeline;
        struct backup_verify_record r;
        /* A result from the future would hide all later ones. */
        if (backup_verify_record_parse(c->entries[i].name, &timeline, &r) &&
            r.time_s <= stats.now_s + CLOCK_SLACK_S) {
            (a->repo->trust.key_count > 0 ? result_insert : result_accept)(a, &r);
        }
    }
    if (c->has_more) {
        char *after = mem_strdup(c->entries[c->count - 1].name);
        results_list(a, after);
        mem_free(after);
    } else {
        authenticate_next(a);
    }
}

static void results_list(struct backup_presence_check *a, const char *after)
{
    char prefix[BACKUP_NAME_BYTES];
    backup_timeline_path(&a->run.position.timeline, "check", prefix);
    a->call.on_done = on_names;
    a->call.arg = a;
    a->call.timeout_ms = 0;
    objstore_list(a->repo->store, prefix, after, false, &a->call);
}

void presence_check_results_start(struct backup_presence_check *a)
{
    a->is_busy = true;
    a->wants_results = false;
    a->result_count = 0;
    a->result_at = 0;
    a->accepted = (struct backup_verify_record){0};
    results_list(a, NULL);
}
