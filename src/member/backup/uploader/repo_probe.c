/* SPDX-License-Identifier: Apache-2.0
 *
 * The periodic probe of the repository. The header describes the design.
 *
 * Invariant: one probe runs at a time (is_busy), with one request in flight.
 */
#include "backup/uploader/repo_probe.h"

#include "base/err.h"
#include "base/log.h"

static void call_prepare(struct backup_probe *s, void (*on_done)(struct objstore_call *c))
{
    ensure(s->is_busy);
    s->call.on_done = on_done;
    s->call.arg = s;
    s->call.timeout_ms = BACKUP_PROBE_RETRY_MS;
}

/* ---- other clusters ---- */

const struct backup_timeline_info *backup_probe_own_timeline(const struct backup_probe *s)
{
    const struct backup_timeline_info *own = NULL;
    for (size_t i = 0; i < s->timeline_count; i++) {
        own = s->timelines[i].timeline.cluster_id == s->cluster_id ? &s->timelines[i] : own;
    }
    return own;
}

static void foreign_timeline_log(const struct backup_probe *s, const struct backup_timeline_info *b,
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
    const struct backup_timeline_info *own = backup_probe_own_timeline(s);
    bool was_superseded = s->is_superseded;
    s->is_superseded = false;
    for (size_t i = 0; own != NULL && i < s->timeline_count; i++) {
        const struct backup_timeline_info *b = &s->timelines[i];
        if (b->timeline.number > own->timeline.number) {
            bool is_child = b->seal.is_accepted &&
                            backup_timeline_descends(s->timelines, s->timeline_count, b, own);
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
    ensure(s->is_busy);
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
    s->is_busy = false;
    s->due_ms = env_mono_ms(s->env) + (is_failing ? BACKUP_PROBE_RETRY_MS : BACKUP_PROBE_PERIOD_MS);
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

static void on_catalog(struct backup_catalog *c)
{
    struct backup_probe *s = c->arg;
    ensure(s->is_busy && c->known == s->timelines);
    if (c->call.err != 0) {
        backup_call_copy(&s->call, &c->call);
        finish(s, true);
        return;
    }
    mem_free(s->timelines);
    s->timelines = c->timelines;
    s->timeline_count = c->count;
    c->timelines = NULL;
    s->has_listed = true;
    timelines_evaluate(s);
    write_test(s);
}

static void timelines_list(struct backup_probe *s)
{
    backup_catalog_cancel(&s->catalog);
    s->catalog = (struct backup_catalog){.store = s->store,
                                         .trust = s->trust,
                                         .is_origins_only = true,
                                         .known = s->timelines,
                                         .known_count = s->timeline_count,
                                         .on_done = on_catalog,
                                         .arg = s,
                                         .call.timeout_ms = BACKUP_PROBE_RETRY_MS};
    backup_catalog_start(&s->catalog);
}

static void about_get(struct backup_probe *s);

static void on_about_put(struct objstore_call *c)
{
    struct backup_probe *s = c->arg;
    if (c->err != 0 && c->err != ERR_EXISTS) {
        finish(s, true);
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
        s->timeline_count = 0;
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
        finish(s, true);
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

void backup_probe_step(struct backup_probe *s)
{
    if (!s->is_busy && env_mono_ms(s->env) >= s->due_ms) {
        s->is_busy = true;
        s->has_put_about = false;
        s->start_ms = env_mono_ms(s->env);
        about_get(s);
    }
}

void backup_probe_stop(struct backup_probe *s)
{
    objstore_cancel(s->store, &s->call);
    objstore_call_deinit(&s->call);
    backup_catalog_cancel(&s->catalog);
    mem_free(s->timelines);
    s->timelines = NULL;
    s->timeline_count = 0;
    s->is_busy = false;
}
