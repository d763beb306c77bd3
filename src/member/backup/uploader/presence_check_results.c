/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the records that verifications have left in the repository, whichever machine ran them.
 * With an authentication key, only records with a valid HMAC count.
 *
 * Invariant: one read runs at a time. It is independent of a run, which may take minutes.
 */
#include <stdio.h>

#include "backup/uploader/presence_check.h"
#include "base/err.h"
#include "base/log.h"

enum { CLOCK_SLACK_S = 10, PAUSE_MS = 100, RETRY_MS = 1000 };

/* Within one second the order is unknown, so a failure counts. */
static bool is_newer(const struct backup_verify_record *a, const struct backup_verify_record *b)
{
    return a->time_s > b->time_s || (a->time_s == b->time_s && a->outcome == BACKUP_DIFFERS);
}

static void result_accept(struct backup_presence_check *a, const struct backup_verify_record *r)
{
    bool is_good = r->outcome != BACKUP_DIFFERS;
    if (r->outcome == BACKUP_EQUAL && r->time_s > a->equal_s) {
        a->equal_s = r->time_s;
    }
    a->intact_s = is_good && r->time_s > a->intact_s ? r->time_s : a->intact_s;
    a->accepted = a->accepted.time_s != 0 && is_newer(&a->accepted, r) ? a->accepted : *r;
}

static void results_end(struct backup_presence_check *a)
{
    ensure(a->is_reading_results);
    const struct backup_verify_record *r = &a->accepted;
    bool is_new = r->time_s > a->newest.time_s || !a->has_failed;
    a->newest = *r;
    a->results_ms = a->results_start_ms;
    a->has_failed = r->time_s > 0 && r->outcome == BACKUP_DIFFERS;
    a->has_results = true;
    a->is_reading_results = false;
    if (is_new && a->has_failed) {
        log_error("backup verification found corruption; run `cairnctl backup check` for details",
                  LOG_STR("repository", a->repo->store->url), LOG_I64("revision", r->revision));
        /* otherwise a newer base backup already exists */
        if (r->time_s >= a->results_position.base_s) {
            backup_uploader_force_base(a->uploader);
        }
    }
}

static void authenticate_next(struct backup_presence_check *a);

static void on_result(struct objstore_call *c)
{
    struct backup_presence_check *a = c->arg;
    ensure(a->is_reading_results && a->result_at < a->result_count);
    const struct backup_verify_record *r = &a->results[a->result_at++];
    char name[BACKUP_NAME_BYTES];
    if (c->err != 0 && c->err != ERR_NOT_FOUND && c->err != ERR_TOO_LARGE) {
        a->is_reading_results = false;
        return;
    }
    backup_verify_record_name(&a->results_position.timeline, r, name);
    if (c->err == 0 && c->bytes->len <= BACKUP_ORIGIN_BYTES_MAX &&
        backup_seal_json_verify(&a->repo->trust, name, rcbuf_slice(c->bytes)).is_accepted) {
        result_accept(a, r);
    } else if (r->time_s > a->newest.time_s) {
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
    backup_verify_record_name(&a->results_position.timeline, &a->results[a->result_at], name);
    a->call.on_done = on_result;
    objstore_get(a->repo->store, name, &a->call);
}

/* Keeps the newest records by time. The listing is ordered by revision. */
static void result_insert(struct backup_presence_check *a, const struct backup_verify_record *r)
{
    ensure(a->result_count <= PRESENCE_CHECK_RESULTS_MAX);
    size_t at = 0;
    while (at < a->result_count && is_newer(&a->results[at], r)) {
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
    ensure(a->is_reading_results && a->result_at == 0);
    if (c->err != 0) {
        a->is_reading_results = false;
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
    backup_timeline_path(&a->results_position.timeline, "check", prefix);
    a->call.on_done = on_names;
    a->call.arg = a;
    a->call.timeout_ms = 0;
    objstore_list(a->repo->store, prefix, after, OBJSTORE_RECURSIVE, &a->call);
}

/* Records are never deleted, so only the first listing has all of them. A verification that ends
 * now may have begun a few base backups ago. */
static void results_list_new(struct backup_presence_check *a)
{
    struct backup_uploader_stats stats;
    char after[BACKUP_NAME_BYTES];
    backup_uploader_stats(a->uploader, &stats);
    if (a->newest.time_s > stats.now_s + CLOCK_SLACK_S) { /* the clock went backward */
        a->newest = (struct backup_verify_record){0};
        a->equal_s = a->intact_s = 0;
        a->verification_ms = 0;
    }
    struct backup_verify_record first = {.revision = a->newest.revision < a->recent_revision
                                                         ? a->newest.revision
                                                         : a->recent_revision};
    backup_verify_record_name(&a->results_position.timeline, &first, after);
    results_list(a, after);
}

void presence_check_results_step(struct backup_presence_check *a,
                                 const struct backup_uploader_position *position)
{
    uint64_t now_ms = env_mono_ms(a->repo->env);
    uint64_t pause_ms = a->results_ms == a->results_start_ms ? PAUSE_MS : RETRY_MS;
    if (!a->wants_results || a->is_reading_results || now_ms - a->results_start_ms < pause_ms) {
        return;
    }
    a->results_start_ms = now_ms;
    a->results_position = *position;
    a->is_reading_results = true;
    a->wants_results = false;
    a->result_count = 0;
    a->result_at = 0;
    a->accepted = (struct backup_verify_record){0};
    results_list_new(a);
}
