/* SPDX-License-Identifier: Apache-2.0
 *
 * auto_restore/auto_restore: the initial decision, the wait for the peers, and the start.  See auto_restore.h.
 */
#include <inttypes.h>
#include <string.h>

#include "auto_restore/internal.h"
#include "backup/reservation.h"
#include "base/gotext.h"
#include "base/log.h"
#include "membership/initial.h"
#include "wal/wal.h"

enum {
    PAUSE_MS = 1000,       /* between two polls of the peers */
    LOOK_MS = 5000,        /* between two listings of the repository */
    TELL_MS = 10000,       /* between two progress messages */
    FIRST_CALL_MS = 15000, /* timeout of the first listing: a network file system may hang */
    PUBLISH_MS = 3000,     /* for a cluster that has just elected its first leader to serve */
    /* A running cluster uploads at least every 3 intervals. */
    QUIET_INTERVALS = 8,
    QUIET_MAX_MS = 600000,
};

/* ---- settings ---- */

/* A staged directory is reused after a restart only if this text is unchanged. */
static void settings_describe(struct revive *v)
{
    const struct revive_options *o = &v->o;
    buf_printf(&v->asked, "%s without=%s from=%s abandon=%" PRIu64 " start=%" PRId64 " cluster=%s",
               o->restore, o->without, o->has_restore_from ? v->fetch.store->url : "", o->abandon,
               o->start_revision, v->member->initial_cluster);
}

/* none, ask, latest, 2:latest, a revision, a time. */
static int setting_read(struct revive *v)
{
    if (v->o.restore[0] == '\0' || strcmp(v->o.restore, "ask") == 0) {
        v->o.restore = v->o.has_restore_from ? "latest" : "ask";
    }
    const char *text = v->o.restore;
    const char *colon = strchr(text, ':');
    uint64_t life;
    settings_describe(v);
    if (strcmp(text, "none") == 0 || strcmp(text, "ask") == 0) {
        v->setting = strcmp(text, "none") == 0 ? ROLLCALL_NONE : ROLLCALL_ASK;
        return 0;
    }
    v->setting = ROLLCALL_RESTORE;
    if (v->o.abandon > BACKUP_LIVES_MAX) {
        buf_printf(v->why, "--restore-abandon=%" PRIu64 " is not the number of a timeline",
                   v->o.abandon);
        return ERR_INVALID;
    }
    /* A time contains colons too, but after more digits than a timeline number has. */
    if (colon != NULL && colon - text <= 4 &&
        gotext_parse_uint(slice_make(text, (size_t)(colon - text)), 10, 16, &life) == 0) {
        v->life = (uint32_t)life;
        text = colon + 1;
    }
    struct buf why = BUF_INIT;
    int err = backup_target_parse(text, &v->target, &why);
    if (err != 0) {
        buf_printf(v->why, "--restore: %s; or ask, or none", buf_cstr(&why));
    }
    buf_deinit(&why);
    return err;
}

/* ---- the initial decision ---- */

static void newest_say(const struct revive *v, struct buf *out)
{
    const struct backup_end *newest = NULL;
    for (size_t i = 0; i < v->end_count; i++) {
        const struct backup_end *e = &v->ends[i];
        bool is_newer = newest == NULL || e->time_s > newest->time_s;
        newest = e->revision > 0 && is_newer ? e : newest;
    }
    if (newest != NULL) {
        char time[BACKUP_SAID_BYTES];
        backup_time_say(newest->time_s, time);
        buf_printf(out, "revision %lld of %s", (long long)newest->revision, time);
    }
}

static uint64_t flags_cluster_id(const struct revive *v)
{
    struct initial_cluster ic = {0};
    struct membership ms;
    struct buf none = BUF_INIT;
    uint64_t id = 0;
    membership_init(&ms);
    if (initial_cluster_parse(v->member->initial_cluster, &ic, &none) == 0 &&
        initial_cluster_members(&ic, v->member->initial_cluster_token, &ms, &none) == 0) {
        id = membership_cluster_id(&ms);
    }
    membership_deinit(&ms);
    initial_cluster_deinit(&ic);
    buf_deinit(&none);
    return id;
}

/* Fills `newest` for ROLLCALL_STORE_FULL, and `detail` as rollcall_start.store_why. */
static enum rollcall_store repository_inspect(struct revive *v, struct buf *newest,
                                              struct buf *detail)
{
    if (v->fetch.store == NULL) {
        buf_append_cstr(detail, "ETCD_RESTORE is set, but neither ETCD_BACKUP_TO nor "
                                "ETCD_RESTORE_FROM names a repository");
        return ROLLCALL_STORE_AWAY;
    }
    v->fetch.call.timeout_ms = FIRST_CALL_MS;
    int err = revive_look(v, detail);
    v->fetch.call.timeout_ms = 0;
    if (err != 0) {
        return ROLLCALL_STORE_AWAY;
    }
    newest_say(v, newest);
    if (newest->len > 0) {
        return ROLLCALL_STORE_FULL;
    }
    if (v->end_count > 0) {
        char name[BACKUP_NAME_BYTES];
        backup_life_name(&v->ends[0].life, name);
        buf_append_cstr(detail, name);
    } else if (backup_repository_first_object(&v->fetch, detail, detail) != 0) {
        return ROLLCALL_STORE_AWAY;
    }
    return detail->len > 0 ? ROLLCALL_STORE_UNUSABLE : ROLLCALL_STORE_EMPTY;
}

static const char *restoring_peer(const struct revive *v)
{
    for (size_t i = 0; i < v->other_count; i++) {
        if (v->others[i].state == ROLLCALL_WAITS) {
            return v->others[i].urls.items[0];
        }
    }
    return NULL;
}

/* The repository is read first, so that a member that has written to it is seen when polled. */
static enum rollcall_way first(struct revive *v)
{
    struct buf detail = BUF_INIT;
    struct buf newest = BUF_INIT;
    struct buf urls = BUF_INIT;
    enum rollcall_store store = repository_inspect(v, &newest, &detail);
    revive_ask(v);
    strs_join(&urls, v->o.peer_urls, ",");
    struct rollcall_start s = {
        .setting = v->setting,
        .store = store,
        .store_url = v->fetch.store == NULL ? "" : v->fetch.store->url,
        .store_why = buf_cstr(&detail),
        .newest = buf_cstr(&newest),
        .cluster_id = flags_cluster_id(v),
        .is_existing = v->o.is_existing,
        .name = v->member->name,
        .peer_urls = buf_cstr(&urls),
    };
    revive_living(v, &s.living);
    if (s.living.url != NULL && !s.living.is_serving && store != ROLLCALL_STORE_EMPTY) {
        /* A new cluster can begin to upload just before its members publish their client URLs. */
        revive_pause(v, PUBLISH_MS);
        revive_ask(v);
        revive_living(v, &s.living);
    }
    s.restoring_url = restoring_peer(v);
    enum rollcall_way way = rollcall_first(&s, v->why);
    buf_deinit(&detail);
    buf_deinit(&newest);
    buf_deinit(&urls);
    return way;
}

/* ---- progress ---- */

/* Publishes v->status.  Returns false if the last report is too recent. */
static bool status_report(struct revive *v, const char *prefix)
{
    uint64_t now = env_mono_ms(v->env);
    if (v->told_ms != 0 && now - v->told_ms < TELL_MS) {
        return false;
    }
    v->told_ms = now;
    if (v->o.on_status != NULL) {
        struct buf text = BUF_INIT;
        buf_printf(&text, "%s%s", prefix, buf_cstr(&v->status));
        v->o.on_status(v->o.arg, buf_cstr(&text));
        buf_deinit(&text);
    }
    return true;
}

static void on_progress(void *arg, size_t done, size_t count)
{
    struct revive *v = arg;
    v->done = done;
    v->of = count;
    buf_clear(&v->status);
    buf_printf(&v->status, "restoring from the backup, %zu of %zu objects", done, count);
    if (status_report(v, "")) {
        log_info("restoring from the backup", LOG_U64("objects", done), LOG_U64("of", count));
    }
}

static void waiting_report(struct revive *v, struct buf *reason)
{
    buf_clear(&v->status);
    buf_append_slice(&v->status, buf_slice(reason));
    if (status_report(v, "restored, waiting for ")) {
        log_warn("restored, and waiting", LOG_STR("for", buf_cstr(reason)));
    }
}

static void success_report(const struct revive *v)
{
    const struct rollcall_plan *p = &v->page.plan;
    int64_t now_s = v->env->clock->ops->wall_ns(v->env->clock) / 1000000000;
    char time[BACKUP_SAID_BYTES];
    backup_time_say(p->time_s, time);
    log_info("restored", LOG_I64("revision", p->revision), LOG_STR("time", time),
             LOG_I64("age-seconds", now_s - p->time_s), LOG_U64("timeline", v->page.life),
             LOG_U64("next-revision", v->page.fence), LOG_HEX("cluster-id", p->cluster_id),
             LOG_SLICE("members", p->members));
}

/* ---- waiting for the peers ---- */

/* Returns the timeline that the old cluster would upload to now, or NULL.  A running cluster starts
 * a new one when it cannot prove that it continues the previous one. */
static const struct backup_end *old_cluster_end(const struct revive *v)
{
    const struct backup_end *found = NULL;
    for (size_t i = 0; i < v->end_count; i++) {
        const struct backup_end *e = &v->ends[i];
        if (found == NULL ? e->life.number == v->page.life
                          : e->life.cluster_id == found->life.cluster_id && e->revision > 0) {
            found = e;
        }
    }
    return found;
}

/* Checks whether the old cluster still uploads.  Returns true if `latest` is a newer point now. */
static bool is_outdated(struct revive *v)
{
    struct buf why = BUF_INIT;
    uint64_t now = env_mono_ms(v->env);
    if (v->seen_ms != 0 && now - v->looked_ms < LOOK_MS) {
        return false;
    }
    if (revive_look(v, &why) != 0) {
        log_warn("the backup cannot be seen; the restore waits for it",
                 LOG_STR("error", buf_cstr(&why)));
        v->seen_ms = v->looked_ms = now;
    }
    buf_deinit(&why);
    const struct backup_end *e = old_cluster_end(v);
    if (e == NULL) {
        /* Probably unmounted.  An empty directory does not show that the old cluster has stopped. */
        log_warn("the restored timeline is missing from the repository; the restore waits for it",
                 LOG_STR("store", v->fetch.store->url), LOG_U64("timeline", v->page.life));
        v->seen_ms = v->looked_ms;
        return false;
    }
    if (v->seen_ms == 0 || !backup_end_is_same(e, &v->seen)) {
        v->seen = *e;
        v->seen_ms = v->looked_ms;
    }
    if (v->target.kind != BACKUP_LATEST || v->o.is_clone) {
        return false;
    }
    return e->life.number == v->page.life ? rollcall_is_outdated(&v->page.plan, &v->made_from, e)
                                          : v->life == 0;
}

/* The result points into `others` and into the last poll. */
static struct rollcall rollcall_of(const struct revive *v,
                                   struct rollcall_other others[ROLLCALL_MEMBERS_MAX])
{
    /* The source of a clone keeps running, so there is no quiet period to wait for. */
    uint64_t quiet_min = v->o.is_clone ? 0 : v->o.config->backup_interval_ms * QUIET_INTERVALS;
    for (size_t i = 0; i < v->other_count; i++) {
        const struct revive_other *o = &v->others[i];
        others[i] = (struct rollcall_other){.name = o->name,
                                            .url = o->urls.items[0],
                                            .is_left_out = o->is_left_out,
                                            .state = o->state,
                                            .plan = o->page.plan,
                                            .done = o->page.done,
                                            .of = o->page.of};
        if (o->state == ROLLCALL_LIVES) {
            others[i].plan.cluster_id = o->living.cluster_id;
            others[i].has_served_us = o->living.is_published;
        }
    }
    return (struct rollcall){
        .plan = v->page.plan,
        .others = others,
        .count = v->other_count,
        .quiet_ms = v->seen_ms == 0 ? 0 : v->looked_ms - v->seen_ms,
        .quiet_min_ms = quiet_min > QUIET_MAX_MS ? QUIET_MAX_MS : quiet_min,
    };
}

/* Returns 0, ERR_EXISTS if another restore has used the plan's revisions, or ERR_AGAIN. */
static int reserve(struct revive *v, struct buf *reason)
{
    const struct backup_reservation r = {(int64_t)v->page.fence, v->page.plan.cluster_id,
                                         v->member->name, v->page.attempt};
    if (r.fence == 0) {
        return 0; /* staged by version 0.2.0, whose peers do not reserve either */
    }
    buf_append_cstr(reason, "cannot record the restore in the repository: ");
    int err = backup_reservation_claim(revive_home(v), &r, reason);
    if (err != 0 && err != ERR_EXISTS && v->o.start_revision == r.fence) {
        log_warn("the restore is not recorded in the repository; use a higher "
                 "ETCD_RESTORE_START_REVISION for the next restore",
                 LOG_STR("error", buf_cstr(reason)));
        return 0;
    }
    return err == 0 || err == ERR_EXISTS ? err : ERR_AGAIN;
}

/* The staged member is of no use.  A running peer usually gives the better advice. */
static int refuse(struct revive *v, struct buf *reason)
{
    revive_discard(v);
    if (first(v) != ROLLCALL_STOP) {
        buf_append_slice(v->why, buf_slice(reason));
    }
    return ERR_EXISTS;
}

/* Returns ERR_AGAIN when the new plan is staged. */
static int rebuild(struct revive *v, struct buf *reason, struct backup_target target)
{
    log_warn("restoring again", LOG_STR("reason", buf_cstr(reason)));
    int err = revive_make(v, target);
    return err == 0 ? ERR_AGAIN : err == ERR_AGAIN ? ERR_IO : err;
}

/* Plans differ although the settings are equal if the repository changed between two machines'
 * downloads.  The machine with the older view restores again. */
static int reconcile(struct revive *v, const struct rollcall *r, struct buf *reason)
{
    if (!rollcall_is_split(r)) {
        return ERR_AGAIN;
    }
    if (v->o.start_revision == 0 && v->unused_fence > (int64_t)v->page.fence) {
        buf_clear(reason);
        buf_append_cstr(reason, "another restore has used the planned revisions");
        return rebuild(v, reason, v->target);
    }
    const struct rollcall_plan *newer = rollcall_newer_plan(r);
    if (!v->o.is_clone || v->target.kind != BACKUP_LATEST || newer == NULL) {
        return ERR_AGAIN;
    }
    /* `latest` of a running source keeps moving, so take the peer's revision.  If only users or
     * leases differ, a revision cannot select them, and `latest` is fetched again. */
    const struct backup_target pinned = {.kind = BACKUP_TO_REVISION, .at = newer->revision};
    buf_clear(reason);
    buf_append_cstr(reason, "another machine has restored a newer point");
    return rebuild(v, reason, newer->revision > r->plan.revision ? pinned : v->target);
}

/* One poll.  Returns 0 when the member may start, and ERR_AGAIN to keep waiting. */
static int barrier_step(struct revive *v, struct buf *reason)
{
    struct rollcall_other others[ROLLCALL_MEMBERS_MAX];
    /* A plan that is resumed without --restore has no target to rebuild from. */
    bool can_rebuild = v->setting == ROLLCALL_RESTORE;
    bool was_overtaken = is_outdated(v);
    revive_ask(v);
    const struct rollcall r = rollcall_of(v, others);
    enum rollcall_word word = rollcall_judge(&r, reason);
    if (word == ROLLCALL_REFUSE) {
        return refuse(v, reason);
    }
    if (word == ROLLCALL_GO) {
        int err = reserve(v, reason);
        if (err == ERR_EXISTS) {
            int64_t above = backup_fence((int64_t)v->page.fence); /* listings may lag */
            v->unused_fence = above > v->unused_fence ? above : v->unused_fence;
            return can_rebuild ? rebuild(v, reason, v->target) : refuse(v, reason);
        }
        return err;
    }
    if (can_rebuild && was_overtaken) {
        buf_clear(reason);
        buf_append_cstr(reason, "the old cluster has written to the backup since");
        return rebuild(v, reason, v->target);
    }
    return can_rebuild ? reconcile(v, &r, reason) : ERR_AGAIN;
}

static int barrier_wait(struct revive *v)
{
    struct buf reason = BUF_INIT;
    int err;
    v->told_ms = 0;
    while ((err = barrier_step(v, &reason)) == ERR_AGAIN) {
        if (v->o.is_canceled != NULL && v->o.is_canceled(v->o.arg)) {
            buf_append_cstr(v->why, "the restore was canceled");
            err = ERR_CLOSED;
            break;
        }
        waiting_report(v, &reason);
        buf_clear(&reason);
        revive_pause(v, PAUSE_MS);
    }
    buf_deinit(&reason);
    return err;
}

/* ---- the whole restore ---- */

/* Returns true if an earlier start staged a member that is still wanted: the settings are
 * unchanged or removed, or its cluster is already running. */
static bool resume(struct revive *v)
{
    if (!restore_beside_waits(&v->o.beside, &v->plan) ||
        rollcall_page_read(buf_slice(&v->plan), &v->page) != 0) {
        return false;
    }
    v->is_made = true;
    if (v->setting == ROLLCALL_ASK || slice_equal(v->page.asked, buf_slice(&v->asked))) {
        return true;
    }
    bool has_started = false;
    revive_ask(v);
    for (size_t i = 0; i < v->other_count; i++) {
        has_started = has_started || (v->others[i].state == ROLLCALL_LIVES &&
                                      v->others[i].living.cluster_id == v->page.plan.cluster_id);
    }
    v->is_made = has_started;
    return has_started;
}

static int restore(struct revive *v, struct revive_result *out)
{
    int err = revive_open(v);
    err = err != 0 || v->is_made ? err : revive_make(v, v->target);
    err = err != 0 ? err : barrier_wait(v);
    revive_close(v);
    err = err != 0 ? err : restore_beside_take(&v->o.beside, v->why);
    if (err == 0) {
        success_report(v);
        *out = (struct revive_result){true, v->page.plan.cluster_id, v->page.plan.revision,
                                      (int64_t)v->page.fence};
    }
    return err;
}

static int decide(struct revive *v, struct revive_result *out)
{
    bool has_repository = v->fetch.store != NULL;
    int err = setting_read(v);
    if (err != 0 || (!has_repository && v->setting != ROLLCALL_RESTORE)) {
        return err;
    }
    enum rollcall_way way = v->setting == ROLLCALL_NONE   ? ROLLCALL_START
                            : has_repository && resume(v) ? ROLLCALL_RESTORES
                                                          : first(v);
    if (way == ROLLCALL_STOP) {
        return ERR_EXISTS;
    }
    return way == ROLLCALL_START ? restore_beside_clear(&v->o.beside, v->why) : restore(v, out);
}

int revive_run(const struct revive_options *options, struct revive_result *out, struct buf *why)
{
    ensure(options->destination == NULL || options->is_clone);
    ensure(options->has_restore_from ? options->source.store != NULL : !options->is_clone);
    struct revive *v = mem_zalloc(sizeof(*v));
    v->o = *options;
    v->env = options->config->env;
    v->member = &options->config->driver;
    v->had_data_dir = env_exists(options->beside.disk, options->beside.data_dir);
    v->why = why;
    v->fetch = v->destination = options->source;
    v->fetch.on_progress = on_progress;
    v->fetch.arg = v;
    v->destination.store = options->destination;
    *out = (struct revive_result){0};
    int err = decide(v, out);
    revive_others_free(v);
    backup_fetch_deinit(&v->fetch);
    backup_fetch_deinit(&v->destination);
    cms_key_free(v->key);
    mem_free(v->ends);
    buf_deinit(&v->asked);
    buf_deinit(&v->plan);
    buf_deinit(&v->status);
    mem_free(v);
    return err;
}

/* ---- a machine with data ---- */

static bool has_data(const struct restore_beside *b)
{
    struct buf plan = BUF_INIT;
    char *wal =
        b->wal_dir[0] != '\0' ? mem_strdup(b->wal_dir) : env_path_join(b->data_dir, "member/wal");
    char *db = env_path_join(b->data_dir, "member/snap/db");
    /* A restore copies the WAL to --wal-dir before it activates the member. */
    bool has =
        env_exists(b->disk, db) || (wal_exists(b->disk, wal) && !restore_beside_waits(b, &plan));
    mem_free(wal);
    mem_free(db);
    buf_deinit(&plan);
    return has;
}

bool revive_is_needed(const struct restore_beside *b)
{
    if (!has_data(b)) {
        return true;
    }
    struct buf why = BUF_INIT;
    if (restore_beside_clear(b, &why) != 0) {
        log_warn("cannot remove the files of an earlier restore", LOG_STR("error", buf_cstr(&why)));
    }
    buf_deinit(&why);
    return false;
}
