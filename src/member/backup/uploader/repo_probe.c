/* SPDX-License-Identifier: Apache-2.0
 *
 * The periodic probe of the repository. The header describes the design.
 *
 * Invariant: either one probe is running (is_busy) or the timer is armed, never both.
 */
#include "backup/uploader/repo_probe.h"

#include "base/err.h"
#include "base/log.h"

enum { REFRESH_MS = 1000 };

static void schedule(struct backup_probe *s, uint64_t ms)
{
    s->is_busy = false;
    s->env->exec->ops->timer_start(s->env->exec, &s->timer, ms);
}

static void call_prepare(struct backup_probe *s, void (*on_done)(struct objstore_call *c))
{
    ensure(s->is_busy);
    s->call.on_done = on_done;
    s->call.arg = s;
    s->call.timeout_ms = BACKUP_PROBE_RETRY_MS;
}

/* ---- other clusters ---- */

struct backup_lineage backup_probe_own_timeline(const struct backup_probe *s)
{
    struct backup_lineage own = {0};
    for (size_t i = 0; i < s->lineage_count; i++) {
        own = s->lineages[i].timeline.cluster_id == s->cluster_id ? s->lineages[i] : own;
    }
    return own;
}

static void foreign_timeline_log(const struct backup_probe *s, const struct backup_lineage *b,
                                 bool is_child)
{
    char name[BACKUP_NAME_BYTES];
    char time[BACKUP_RFC3339_BYTES];
    backup_timeline_name(&b->timeline, name);
    backup_time_rfc3339(b->origin.time_s, time);
    if (is_child) {
        log_error("a cluster restored from this backup writes to the same repository; if both "
                  "clusters serve clients, stop one. If the restored cluster is a test, give it a "
                  "different --backup-to",
                  LOG_STR("repository", s->store->url), LOG_STR("timeline", name),
                  LOG_STR("since", time), LOG_I64("revision", b->origin.revision));
    } else {
        log_error("an unrelated cluster writes to the same backup repository; give each cluster "
                  "its own --backup-to",
                  LOG_STR("repository", s->store->url), LOG_STR("timeline", name));
    }
}

/* A timeline after this cluster's is either restored from it or unrelated. Each is logged once,
 * and again if an origin that appears later shows that it supersedes this cluster. */
static void timelines_evaluate(struct backup_probe *s)
{
    struct backup_timeline own = backup_probe_own_timeline(s).timeline;
    bool was_superseded = s->is_superseded;
    s->is_superseded = false;
    for (size_t i = 0; own.number != 0 && i < s->lineage_count; i++) {
        const struct backup_lineage *b = &s->lineages[i];
        if (b->timeline.number > own.number) {
            bool is_child =
                backup_lineage_descends(s->lineages, s->lineage_count, b->timeline, own);
            s->is_superseded = s->is_superseded || is_child;
            if (b->timeline.number > s->logged_timeline || (is_child && !was_superseded)) {
                foreign_timeline_log(s, b, is_child);
            }
            if (b->timeline.number > s->logged_timeline) {
                s->logged_timeline = b->timeline.number;
            }
        }
    }
}

/* ---- one probe ---- */

static void finish(struct backup_probe *s, bool is_failing)
{
    ensure(s->is_busy && !s->timer.is_active);
    if (is_failing && !s->is_failing) {
        log_error("this member cannot use the backup repository",
                  LOG_STR("repository", s->store->url), LOG_STR("error", s->call.error));
    } else if (s->is_failing && !is_failing) {
        log_info("this member can use the backup repository again",
                 LOG_STR("repository", s->store->url));
    }
    memcpy(s->error, s->call.error, sizeof(s->error));
    s->is_failing = is_failing;
    s->has_result = true;
    s->result_ms = s->start_ms;
    schedule(s, is_failing ? BACKUP_PROBE_RETRY_MS : BACKUP_PROBE_PERIOD_MS);
}

static void finish_failed(struct backup_probe *s)
{
    finish(s, true);
}

static void on_write_test(struct objstore_call *c)
{
    struct backup_probe *s = c->arg;
    s->probes_stored = c->err == ERR_EXISTS ? 0 : s->probes_stored + (c->err == 0 ? 1 : 0);
    finish(s, c->err != 0 && c->err != ERR_EXISTS);
}

/* A repository checks permissions before it finds that the name exists, so ERR_EXISTS also proves
 * write access. */
static void write_test(struct backup_probe *s)
{
    struct rcbuf *empty = rcbuf_from(SLICE_LIT(""));
    call_prepare(s, on_write_test);
    objstore_put(s->store, BACKUP_PROBE_NAME, empty, &s->call);
    rcbuf_unref(empty);
}

static void on_origin(struct objstore_call *c);

/* Origins are immutable, so the result of the previous probe is reused. A missing origin is
 * requested again: in a file repository, a timeline's directory appears before its origin. */
static bool origin_from_cache(const struct backup_probe *s, struct backup_lineage *b)
{
    for (size_t i = 0; i < s->lineage_count; i++) {
        if (s->is_origin_read[i] && s->lineages[i].timeline.number == b->timeline.number &&
            s->lineages[i].timeline.cluster_id == b->timeline.cluster_id) {
            *b = s->lineages[i];
            return true;
        }
    }
    return false;
}

static void origins_read(struct backup_probe *s)
{
    char name[BACKUP_NAME_BYTES];
    while (s->read_count < s->next_count && origin_from_cache(s, &s->next[s->read_count])) {
        s->is_next_origin_read[s->read_count++] = true;
    }
    if (s->read_count == s->next_count) {
        memcpy(s->lineages, s->next, sizeof(s->lineages));
        memcpy(s->is_origin_read, s->is_next_origin_read, sizeof(s->is_origin_read));
        s->lineage_count = s->next_count;
        s->has_listed = true;
        timelines_evaluate(s);
        write_test(s);
        return;
    }
    backup_timeline_path(&s->next[s->read_count].timeline, BACKUP_ORIGIN_NAME, name);
    call_prepare(s, on_origin);
    objstore_get(s->store, name, &s->call);
}

static void on_origin(struct objstore_call *c)
{
    struct backup_probe *s = c->arg;
    ensure(s->read_count < s->next_count);
    struct backup_lineage *b = &s->next[s->read_count];
    if (c->err != 0 && c->err != ERR_NOT_FOUND) {
        finish_failed(s);
        return;
    }
    if (c->err == 0 && backup_origin_parse(rcbuf_slice(c->bytes), &b->origin) != 0) {
        /* treat an invalid origin as having no parent */
        b->origin = (struct backup_origin){0};
    }
    b->id = c->err == 0 ? backup_timeline_id(rcbuf_slice(c->bytes)) : 0;
    s->is_next_origin_read[s->read_count++] = c->err == 0;
    origins_read(s);
}

/* Names arrive in order, so a full array drops the oldest timeline. */
static void lineage_add(struct backup_probe *s, struct backup_timeline timeline)
{
    ensure(s->read_count == 0 && s->next_count <= BACKUP_PROBE_TIMELINES_MAX);
    if (s->next_count == BACKUP_PROBE_TIMELINES_MAX) {
        s->next_count--;
        memmove(s->next, s->next + 1, s->next_count * sizeof(s->next[0]));
    }
    s->next[s->next_count++] = (struct backup_lineage){.timeline = timeline};
}

static void on_timelines(struct objstore_call *c)
{
    struct backup_probe *s = c->arg;
    if (c->err != 0) {
        finish_failed(s);
        return;
    }
    for (size_t i = 0; i < c->count; i++) {
        struct backup_timeline timeline;
        if (backup_timeline_parse(c->entries[i].name, &timeline)) {
            lineage_add(s, timeline);
        }
    }
    if (c->has_more) {
        buf_clear(&s->after);
        buf_append_cstr(&s->after, c->entries[c->count - 1].name);
        objstore_list(s->store, "", buf_cstr(&s->after), true, c);
        return;
    }
    origins_read(s);
}

static void timelines_list(struct backup_probe *s)
{
    s->next_count = 0;
    s->read_count = 0;
    call_prepare(s, on_timelines);
    objstore_list(s->store, "", NULL, true, &s->call);
}

static void about_get(struct backup_probe *s);

static void on_about_put(struct objstore_call *c)
{
    struct backup_probe *s = c->arg;
    if (c->err != 0 && c->err != ERR_EXISTS) {
        finish_failed(s);
    } else {
        about_get(s); /* if two members race, the first write wins */
    }
}

static void about_put(struct backup_probe *s)
{
    struct buf text = BUF_INIT;
    uint64_t id;
    s->env->rand->ops->fill(s->env->rand, &id, sizeof(id));
    backup_about_write(id | 1, &text);
    struct rcbuf *body = rcbuf_from(buf_slice(&text));
    call_prepare(s, on_about_put);
    objstore_put(s->store, BACKUP_ABOUT_NAME, body, &s->call);
    rcbuf_unref(body);
    buf_deinit(&text);
}

static void repo_id_update(struct backup_probe *s, struct slice about)
{
    uint64_t old = s->repo_id;
    if (backup_about_parse(about, &s->repo_id) != 0) {
        s->repo_id = 1; /* unparsable: all members use the same placeholder */
    }
    if (old != 0 && old != s->repo_id) {
        s->swaps++;
        s->lineage_count = 0;
        if (s->on_swap != NULL) {
            s->on_swap(s->arg);
        }
        log_error("the backup repository was replaced or emptied; check the mount or the bucket",
                  LOG_STR("repository", s->store->url));
    }
}

static void on_about(struct objstore_call *c)
{
    struct backup_probe *s = c->arg;
    if (c->err == ERR_NOT_FOUND && !s->has_put_about) {
        s->has_put_about = true;
        about_put(s);
    } else if (c->err != 0) {
        finish_failed(s);
    } else {
        repo_id_update(s, rcbuf_slice(c->bytes));
        timelines_list(s);
    }
}

static void about_get(struct backup_probe *s)
{
    call_prepare(s, on_about);
    objstore_get(s->store, BACKUP_ABOUT_NAME, &s->call);
}

/* ---- lifecycle ---- */

static void on_timer(struct env_timer *t)
{
    struct backup_probe *s = container_of(t, struct backup_probe, timer);
    ensure(!s->is_busy);
    s->is_busy = true;
    s->has_put_about = false;
    s->start_ms = env_mono_ms(s->env);
    about_get(s);
}

void backup_probe_start(struct backup_probe *s)
{
    ensure(!s->is_busy && !s->timer.is_active);
    s->timer.fire = on_timer;
    schedule(s, 0);
}

void backup_probe_trigger(struct backup_probe *s)
{
    if (!s->is_busy) {
        schedule(s, 0);
    }
}

void backup_probe_refresh(struct backup_probe *s)
{
    if (s->has_result && env_mono_ms(s->env) - s->start_ms >= REFRESH_MS) {
        backup_probe_trigger(s);
    }
}

uint64_t backup_probe_age_ms(const struct backup_probe *s)
{
    return s->has_result ? env_mono_ms(s->env) - s->result_ms : UINT64_MAX;
}

void backup_probe_stop(struct backup_probe *s)
{
    s->env->exec->ops->timer_stop(s->env->exec, &s->timer);
    objstore_cancel(s->store, &s->call);
    objstore_call_deinit(&s->call);
    buf_deinit(&s->after);
    s->is_busy = false;
}
