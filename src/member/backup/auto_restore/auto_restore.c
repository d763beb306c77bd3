/* SPDX-License-Identifier: Apache-2.0
 *
 * The startup decision, the wait for the peers, and the activation of the restored member.
 *
 * Invariants, in addition to I1 and I2: only a staged member waits for its peers or is activated.
 * The machine listens for as long as it waits, and no longer when the member starts.
 */
#include <inttypes.h>
#include <string.h>

#include "backup/auto_restore/internal.h"
#include "backup/recovery/restored_cluster.h"
#include "base/gocompat.h"
#include "base/log.h"
#include "env/data_dir.h"
#include "membership/initial_cluster.h"
#include "schema/compat_pin.h"
#include "wal/wal.h"

enum {
    REPORT_PERIOD_MS = 10000, /* between two progress messages */
    FIRST_CALL_MS = 15000,    /* timeout of the first listing: a network file system may hang */
    /* time for a cluster that has just elected its first leader to start serving */
    PUBLISH_MS = 3000,
    /* A running cluster uploads at least every 3 intervals. */
    QUIET_INTERVALS = 8,
    QUIET_MAX_MS = 600000,
};

/* ---- settings ---- */

/* A staged directory is reused after a restart only if this text is unchanged. */
static void settings_describe(struct auto_restore *ar)
{
    const struct auto_restore_options *o = &ar->options;
    ensure(!o->has_restore_from || ar->fetch.store != NULL);
    buf_printf(&ar->settings,
               "%s without=%s from=%s abandon=%" PRIu64 " start=%" PRId64 " cluster=%s", o->restore,
               o->without, o->has_restore_from ? ar->fetch.store->url : "", o->abandon,
               o->start_revision, ar->member->initial_cluster);
}

/* Parses --restore: "none", "refuse" (or "ask"), or a target ("latest", a revision or a time) with an optional
 * timeline prefix, as in "2:latest". */
static int mode_parse(struct auto_restore *ar)
{
    if (ar->options.restore[0] == '\0' || strcmp(ar->options.restore, "refuse") == 0 ||
        strcmp(ar->options.restore, "ask") == 0) {
        /* A staged plan of version 0.3.0 has this spelling. */
        ar->options.restore = ar->options.has_restore_from ? "latest" : "ask";
    }
    const char *text = ar->options.restore;
    const char *colon = strchr(text, ':');
    uint64_t timeline;
    settings_describe(ar);
    if (strcmp(text, "none") == 0 || strcmp(text, "ask") == 0) {
        ar->mode = strcmp(text, "none") == 0 ? RESTORE_MODE_NONE : RESTORE_MODE_REFUSE;
        return 0;
    }
    ar->mode = RESTORE_MODE_RESTORE;
    if (ar->options.abandon > BACKUP_TIMELINES_MAX) {
        buf_printf(ar->error, "--restore-abandon=%" PRIu64 " is not a valid timeline number",
                   ar->options.abandon);
        return ERR_INVALID;
    }
    /* A time contains colons too, but after more digits than a timeline number has. */
    if (colon != NULL && colon - text <= 4 &&
        gocompat_parse_uint(slice_make(text, (size_t)(colon - text)), 10, 16, &timeline) == 0) {
        ar->timeline = (uint32_t)timeline;
        text = colon + 1;
    }
    struct buf error = BUF_INIT;
    int err = backup_target_parse(text, &ar->target, &error);
    if (err != 0) {
        buf_printf(ar->error, "--restore: %s; the values refuse and none are also valid",
                   buf_cstr(&error));
    }
    buf_deinit(&error);
    return err;
}

/* ---- the initial decision ---- */

static void newest_describe(const struct auto_restore *ar, struct buf *out)
{
    const struct backup_timeline_info *newest = NULL;
    for (size_t i = 0; i < ar->timeline_count; i++) {
        const struct backup_timeline_info *e = &ar->timelines[i];
        bool is_newer = newest == NULL || e->time_s > newest->time_s;
        newest = e->revision > 0 && is_newer ? e : newest;
    }
    if (newest != NULL) {
        char time[BACKUP_RFC3339_BYTES];
        backup_time_rfc3339(newest->time_s, time);
        buf_printf(out, "revision %lld (%s)", (long long)newest->revision, time);
    }
}

static void flags_ids_compute(struct auto_restore *ar)
{
    struct initial_cluster ic = {0};
    struct membership ms;
    struct buf ignored = BUF_INIT;
    membership_init(&ms);
    if (initial_cluster_parse(ar->member->initial_cluster, &ic, &ignored) == 0 &&
        initial_cluster_members(&ic, ar->member->initial_cluster_token, &ms, &ignored) == 0) {
        const struct member *self = membership_find_name(&ms, ar->member->name);
        ar->flags_cluster_id = membership_cluster_id(&ms);
        ar->flags_member_id = self != NULL ? self->id : 0;
    }
    membership_deinit(&ms);
    initial_cluster_deinit(&ic);
    buf_deinit(&ignored);
}

enum restore_repo_state auto_restore_inspect(struct auto_restore *ar, struct buf *newest,
                                             struct buf *error)
{
    if (ar->fetch.store == NULL) {
        buf_append_cstr(error, "CAIRN_RESTORE is set, but neither CAIRN_BACKUP_TO nor "
                               "CAIRN_RESTORE_FROM names a repository");
        return RESTORE_REPO_UNREACHABLE;
    }
    ar->fetch.call.timeout_ms = ar->destination.call.timeout_ms = FIRST_CALL_MS;
    int err = auto_restore_list(ar, error);
    ar->fetch.call.timeout_ms = ar->destination.call.timeout_ms = 0;
    if (err != 0) {
        return RESTORE_REPO_UNREACHABLE;
    }
    newest_describe(ar, newest);
    if (newest->len > 0) {
        return RESTORE_REPO_HAS_BACKUP;
    }
    if (ar->timeline_count > 0) {
        char name[BACKUP_NAME_BYTES];
        backup_timeline_name(&ar->timelines[0].timeline, name);
        buf_append_cstr(error, name);
    } else if (backup_repository_first_object(&ar->fetch, error, error) != 0) {
        return RESTORE_REPO_UNREACHABLE;
    }
    return error->len > 0 ? RESTORE_REPO_UNUSABLE : RESTORE_REPO_EMPTY;
}

static const char *restoring_peer(const struct auto_restore *ar)
{
    for (size_t i = 0; i < ar->peer_count; i++) {
        if (ar->peers[i].state == BARRIER_PEER_WAITING) {
            return ar->peers[i].urls.items[0];
        }
    }
    return NULL;
}

/* The repository is read first, so that a member that has written to it is seen when polled. */
static enum restore_action startup_decide(struct auto_restore *ar)
{
    struct buf detail = BUF_INIT;
    struct buf newest = BUF_INIT;
    struct buf urls = BUF_INIT;
    enum restore_repo_state repo_state = auto_restore_inspect(ar, &newest, &detail);
    auto_restore_poll_peers(ar);
    strv_join(&urls, ar->options.peer_urls, ",");
    struct restore_startup s = {
        .mode = ar->mode,
        .repo_state = repo_state,
        .repo_url = ar->fetch.store == NULL ? "" : ar->fetch.store->url,
        .repo_detail = buf_cstr(&detail),
        .newest = buf_cstr(&newest),
        .cluster_id = ar->flags_cluster_id,
        .is_existing = ar->member->is_join,
        .name = ar->member->name,
        .peer_urls = buf_cstr(&urls),
    };
    auto_restore_find_live_peer(ar, &s.live_peer);
    if (s.live_peer.url != NULL && !s.live_peer.is_serving && repo_state != RESTORE_REPO_EMPTY) {
        /* A new cluster can begin to upload just before its members publish their client URLs. */
        auto_restore_pause(ar, PUBLISH_MS);
        auto_restore_poll_peers(ar);
        auto_restore_find_live_peer(ar, &s.live_peer);
    }
    s.restoring_url = restoring_peer(ar);
    enum restore_action action = restore_startup_decide(&s, ar->error);
    ensure(action != RESTORE_ACTION_START || s.mode != RESTORE_MODE_RESTORE ||
           s.live_peer.url != NULL); /* I1 */
    ensure(action != RESTORE_ACTION_RESTORE ||
           (s.mode == RESTORE_MODE_RESTORE && s.live_peer.url == NULL));
    buf_deinit(&detail);
    buf_deinit(&newest);
    buf_deinit(&urls);
    return action;
}

/* ---- progress ---- */

bool auto_restore_status_report(struct auto_restore *ar, const char *prefix)
{
    uint64_t now = env_mono_ms(ar->env);
    if (ar->reported_ms != 0 && now - ar->reported_ms < REPORT_PERIOD_MS) {
        return false;
    }
    ar->reported_ms = now;
    if (ar->options.on_status != NULL) {
        struct buf text = BUF_INIT;
        buf_printf(&text, "%s%s", prefix, buf_cstr(&ar->status));
        ar->options.on_status(ar->options.arg, buf_cstr(&text));
        buf_deinit(&text);
    }
    return true;
}

static void on_progress(void *arg, size_t done, size_t count)
{
    struct auto_restore *ar = arg;
    ar->objects_done = done;
    ar->objects_total = count;
    buf_clear(&ar->status);
    buf_printf(&ar->status, "restoring from the backup, %zu of %zu objects", done, count);
    if (auto_restore_status_report(ar, "")) {
        log_info("restoring from the backup", LOG_U64("objects", done),
                 LOG_U64("total-objects", count));
    }
}

void auto_restore_waiting_report(struct auto_restore *ar, struct buf *error)
{
    buf_clear(&ar->status);
    buf_append_slice(&ar->status, buf_slice(error));
    if (auto_restore_status_report(ar, "restored, waiting to start: ")) {
        log_warn("restored data is ready; waiting to start", LOG_STR("reason", buf_cstr(error)));
    }
}

static void success_report(const struct auto_restore *ar)
{
    const struct restore_barrier_plan *p = &ar->staged.plan;
    int64_t now_s = ar->env->clock->ops->wall_ns(ar->env->clock) / 1000000000;
    char time[BACKUP_RFC3339_BYTES];
    if (auto_restore_is_bootstrapping(ar)) {
        log_info("created a new cluster", LOG_HEX("cluster-id", p->cluster_id),
                 LOG_SLICE("members", p->members));
        return;
    }
    backup_time_rfc3339(p->time_s, time);
    log_info("restore completed", LOG_I64("revision", p->revision), LOG_STR("time", time),
             LOG_I64("age-seconds", now_s - p->time_s), LOG_U64("timeline", ar->staged.timeline),
             LOG_U64("next-revision", ar->staged.start_revision),
             LOG_HEX("cluster-id", p->cluster_id), LOG_SLICE("members", p->members));
}

/* ---- waiting for the peers ---- */

/* Returns the timeline that the old cluster would upload to now, or NULL.  A running cluster starts
 * a new one when it cannot prove that it continues the previous one. */
static const struct backup_timeline_info *old_cluster_end(const struct auto_restore *ar)
{
    const struct backup_timeline_info *found = NULL;
    for (size_t i = 0; i < ar->timeline_count; i++) {
        const struct backup_timeline_info *e = &ar->timelines[i];
        if (found == NULL
                ? e->timeline.number == ar->staged.timeline
                : e->timeline.cluster_id == found->timeline.cluster_id && e->revision > 0) {
            found = e;
        }
    }
    return found;
}

/* Checks whether the old cluster still uploads.  Returns true if `latest` is a newer point now. */
static bool is_outdated(struct auto_restore *ar)
{
    struct buf error = BUF_INIT;
    uint64_t now = env_mono_ms(ar->env);
    if (ar->last_end_ms != 0 && now - ar->listed_ms < AUTO_RESTORE_LIST_PERIOD_MS) {
        return false;
    }
    if (auto_restore_list(ar, &error) != 0) {
        log_warn("cannot read the backup repository; the restore waits until it is available",
                 LOG_STR("error", buf_cstr(&error)));
        ar->last_end_ms = ar->listed_ms = now;
    }
    buf_deinit(&error);
    const struct backup_timeline_info *e = old_cluster_end(ar);
    if (e == NULL) {
        /* The repository is probably unmounted. An empty directory does not show that the old
         * cluster has stopped. */
        log_warn("the restored timeline is missing from the repository; the restore waits until it "
                 "is available. Check the mount",
                 LOG_STR("repository", ar->fetch.store->url),
                 LOG_U64("timeline", ar->staged.timeline));
        ar->last_end_ms = ar->listed_ms;
        return false;
    }
    if (ar->last_end_ms == 0 || !backup_timeline_same_end(e, &ar->last_end)) {
        ar->last_end = *e;
        ar->last_end_ms = ar->listed_ms;
    }
    if (ar->target.kind != BACKUP_LATEST || ar->options.is_clone) {
        return false;
    }
    return e->timeline.number == ar->staged.timeline
               ? restore_barrier_is_outdated(&ar->staged.plan, &ar->end_at_download, e)
               : ar->timeline == 0;
}

struct restore_barrier
auto_restore_barrier_of(const struct auto_restore *ar,
                        struct restore_barrier_peer peers[BARRIER_MEMBERS_MAX])
{
    ensure(ar->peer_count <= BARRIER_MEMBERS_MAX && ar->requests_in_flight == 0);
    /* The source of a clone keeps running, so there is no quiet period to wait for. */
    uint64_t quiet_min =
        ar->options.is_clone ? 0 : ar->options.config->backup_interval_ms * QUIET_INTERVALS;
    for (size_t i = 0; i < ar->peer_count; i++) {
        const struct auto_restore_peer *o = &ar->peers[i];
        peers[i] = (struct restore_barrier_peer){.name = o->name,
                                                 .url = o->urls.items[0],
                                                 .is_excluded = o->is_excluded,
                                                 .state = o->state,
                                                 .plan = o->status.plan,
                                                 .objects_done = o->status.objects_done,
                                                 .objects_total = o->status.objects_total};
        if (o->state == BARRIER_PEER_RUNNING) {
            peers[i].plan.cluster_id = o->live.cluster_id;
            peers[i].has_seen_us_serve = o->live.is_published;
        }
    }
    return (struct restore_barrier){
        .plan = ar->staged.plan,
        .peers = peers,
        .count = ar->peer_count,
        .quiet_ms = ar->last_end_ms == 0 ? 0 : ar->listed_ms - ar->last_end_ms,
        .quiet_min_ms = quiet_min > QUIET_MAX_MS ? QUIET_MAX_MS : quiet_min,
    };
}

/* Returns 0, ERR_EXISTS if another restore has used the plan's revisions, or ERR_AGAIN. */
static int reserve(struct auto_restore *ar, struct buf *error)
{
    ensure(ar->is_staged); /* I2: a restore that has failed reserves nothing */
    const struct backup_reservation r = {(int64_t)ar->staged.start_revision,
                                         ar->staged.plan.cluster_id, ar->member->name,
                                         ar->staged.attempt};
    buf_append_cstr(error, "cannot record the restore in the repository: ");
    int err = backup_reservation_claim(auto_restore_reservation_repo(ar), &r, error);
    if (err != 0 && err != ERR_EXISTS && ar->options.start_revision == r.start_revision) {
        log_warn("the restore is not recorded in the repository; use a higher "
                 "CAIRN_RESTORE_START_REVISION for the next restore",
                 LOG_STR("error", buf_cstr(error)));
        return 0;
    }
    return err == 0 || err == ERR_EXISTS ? err : ERR_AGAIN;
}

/* Returns true if this machine is set to join, and a running cluster has added it as a new member. */
static bool is_expected_to_join(const struct auto_restore *ar)
{
    struct restore_live_peer peer;
    auto_restore_find_live_peer(ar, &peer);
    return ar->member->is_join && peer.member_id != 0 && !peer.is_started;
}

/* Discards the staged member. Returns 0 if this machine joins a cluster that was only unreachable,
 * and otherwise refuses to start. The startup decision usually gives better advice than `error`. */
static int abandon_restore(struct auto_restore *ar, struct buf *error)
{
    if (ar->options.config->has_join) {
        /* The machine continues with the running members, which its own list may lack. */
        buf_clear(&ar->backup_members);
        buf_append_slice(&ar->backup_members, ar->staged.plan.members);
        buf_append_slice(ar->error, buf_slice(error));
        auto_restore_discard(ar);
        return ERR_EXISTS;
    }
    auto_restore_discard(ar);
    enum restore_action action = startup_decide(ar);
    if (action == RESTORE_ACTION_START && is_expected_to_join(ar)) {
        log_info("the cluster is still running and expects this member; joining it instead of "
                 "restoring the backup");
        return 0;
    }
    if (action != RESTORE_ACTION_EXIT) {
        buf_append_slice(ar->error, buf_slice(error));
    }
    return ERR_EXISTS;
}

/* Restores again. Returns ERR_AGAIN when the new plan is staged. */
static int rebuild(struct auto_restore *ar, struct buf *error, struct backup_target target)
{
    log_warn("restarting the restore", LOG_STR("reason", buf_cstr(error)));
    int err = auto_restore_stage(ar, target);
    return err == 0 ? ERR_AGAIN : err == ERR_AGAIN ? ERR_IO : err;
}

/* Plans differ although the settings are equal if the repository changed between two machines'
 * downloads.  The machine with the older view restores again. */
static int reconcile(struct auto_restore *ar, const struct restore_barrier *r, struct buf *error)
{
    if (!restore_barrier_is_split(r)) {
        return ERR_AGAIN;
    }
    if (ar->options.start_revision == 0 &&
        ar->min_start_revision > (int64_t)ar->staged.start_revision) {
        buf_clear(error);
        buf_append_cstr(error, "another restore has used the planned revisions");
        return rebuild(ar, error, ar->target);
    }
    const struct restore_barrier_plan *newer = restore_barrier_newer_plan(r);
    if (!ar->options.is_clone || ar->target.kind != BACKUP_LATEST || newer == NULL) {
        return ERR_AGAIN;
    }
    /* `latest` of a running source keeps moving, so take the peer's revision.  If only users or
     * leases differ, a revision cannot select them, and `latest` is fetched again. */
    const struct backup_target exact = {.kind = BACKUP_TO_REVISION, .at = newer->revision};
    buf_clear(error);
    buf_append_cstr(error, "another machine has restored a newer recovery point");
    return rebuild(ar, error, newer->revision > r->plan.revision ? exact : ar->target);
}

int auto_restore_barrier_step(struct auto_restore *ar, struct buf *error)
{
    ensure(ar->is_staged && ar->net != NULL);
    struct restore_barrier_peer peers[BARRIER_MEMBERS_MAX];
    /* A plan that is resumed without --restore has no target to rebuild from. */
    bool can_rebuild = ar->mode == RESTORE_MODE_RESTORE;
    bool was_overtaken = is_outdated(ar);
    auto_restore_poll_peers(ar);
    const struct restore_barrier r = auto_restore_barrier_of(ar, peers);
    enum restore_barrier_decision decision = restore_barrier_evaluate(&r, error);
    if (decision == BARRIER_REFUSE) {
        return abandon_restore(ar, error);
    }
    if (decision == BARRIER_PROCEED) {
        int err = reserve(ar, error);
        if (err == ERR_EXISTS) {
            int64_t above =
                backup_bump_revision((int64_t)ar->staged.start_revision); /* listings may lag */
            ar->min_start_revision =
                above > ar->min_start_revision ? above : ar->min_start_revision;
            return can_rebuild ? rebuild(ar, error, ar->target) : abandon_restore(ar, error);
        }
        return err;
    }
    if (can_rebuild && was_overtaken) {
        buf_clear(error);
        buf_append_cstr(error, "the old cluster has written to the backup since the restore began");
        return rebuild(ar, error, ar->target);
    }
    return can_rebuild ? reconcile(ar, &r, error) : ERR_AGAIN;
}

static int barrier_wait(struct auto_restore *ar, struct auto_restore_result *out)
{
    struct buf reason = BUF_INIT;
    int err;
    ar->reported_ms = 0;
    while ((err = auto_restore_find_data(ar, out) ? 0 : auto_restore_barrier_step(ar, &reason)) ==
           ERR_AGAIN) {
        if (ar->options.is_canceled != NULL && ar->options.is_canceled(ar->options.arg)) {
            buf_append_cstr(ar->error, "the restore was canceled");
            err = ERR_CLOSED;
            break;
        }
        auto_restore_waiting_report(ar, &reason);
        buf_clear(&reason);
        auto_restore_pause(ar, AUTO_RESTORE_POLL_PERIOD_MS);
    }
    buf_deinit(&reason);
    return err;
}

/* ---- the whole restore ---- */

bool auto_restore_resume(struct auto_restore *ar)
{
    ensure(!ar->is_staged && ar->plan.len == 0);
    if (!restore_staging_is_ready(&ar->options.staging, &ar->plan) ||
        restore_barrier_status_decode(buf_slice(&ar->plan), &ar->staged) != 0) {
        return false;
    }
    if (ar->staged.token.len > 0 ? !ar->options.config->has_join : ar->fetch.store == NULL) {
        return false; /* the plan cannot be followed with the current settings */
    }
    ar->is_staged = true;
    if (ar->mode == RESTORE_MODE_REFUSE ||
        slice_equal(ar->staged.settings, buf_slice(&ar->settings))) {
        return true;
    }
    bool has_started = false;
    auto_restore_poll_peers(ar);
    for (size_t i = 0; i < ar->peer_count; i++) {
        has_started = has_started || (ar->peers[i].state == BARRIER_PEER_RUNNING &&
                                      ar->peers[i].live.cluster_id == ar->staged.plan.cluster_id);
    }
    ar->is_staged = has_started;
    return has_started;
}

int auto_restore_staged_pin_check(struct auto_restore *ar)
{
    char *dir = restore_staging_data_dir(&ar->options.staging);
    char *file = data_dir_path(dir, DATA_DIR_DB);
    int err = auto_restore_pin_check(ar, file);
    mem_free(file);
    mem_free(dir);
    return err;
}

int auto_restore_activate(struct auto_restore *ar, struct auto_restore_result *out)
{
    ensure(ar->is_staged && ar->net == NULL);
    if (auto_restore_find_data(ar, out)) {
        return 0;
    }
    int err = restore_staging_install(&ar->options.staging, ar->error);
    if (err == 0) {
        success_report(ar);
        *out = (struct auto_restore_result){.is_restored = true,
                                            .cluster_id = ar->staged.plan.cluster_id,
                                            .revision = ar->staged.plan.revision,
                                            .start_revision = (int64_t)ar->staged.start_revision};
    }
    return err;
}

static int restore(struct auto_restore *ar, struct auto_restore_result *out)
{
    int err = ar->is_staged ? auto_restore_staged_pin_check(ar) : 0;
    err = err != 0 ? err : auto_restore_listen(ar);
    err = err != 0 || ar->is_staged ? err : auto_restore_stage(ar, ar->target);
    err = err != 0 ? err : barrier_wait(ar, out);
    auto_restore_stop_listening(ar);
    if (err == 0 && !ar->is_staged) {
        ensure(out->has_found_data || is_expected_to_join(ar)); /* I1 */
        return restore_staging_clear(&ar->options.staging, ar->error);
    }
    return err != 0 ? err : auto_restore_activate(ar, out);
}

static int decide(struct auto_restore *ar, struct auto_restore_result *out)
{
    bool has_repository = ar->fetch.store != NULL;
    int err = mode_parse(ar);
    if (err == 0 && ar->options.config->has_join) {
        return auto_restore_join(ar, out);
    }
    if (err != 0 || (!has_repository && ar->mode != RESTORE_MODE_RESTORE)) {
        return err;
    }
    enum restore_action action = ar->mode == RESTORE_MODE_NONE ? RESTORE_ACTION_START
                                 : has_repository && auto_restore_resume(ar)
                                     ? RESTORE_ACTION_RESTORE
                                     : startup_decide(ar);
    if (action == RESTORE_ACTION_EXIT) {
        return ERR_EXISTS;
    }
    return action == RESTORE_ACTION_START ? restore_staging_clear(&ar->options.staging, ar->error)
                                          : restore(ar, out);
}

int auto_restore_run(const struct auto_restore_options *options, struct auto_restore_result *out,
                     struct buf *error)
{
    ensure(options->destination == NULL || options->is_clone);
    ensure(options->has_restore_from ? options->source.store != NULL : !options->is_clone);
    struct auto_restore *ar = mem_zalloc(sizeof(*ar));
    ar->options = *options;
    ar->env = options->config->env;
    ar->member = &options->config->driver;
    ar->had_data_dir = env_exists(options->staging.disk, options->staging.data_dir);
    ar->error = error;
    ar->is_restoring = !options->config->has_join;
    ar->fetch = ar->destination = options->source;
    ar->fetch.on_progress = on_progress;
    ar->fetch.arg = ar;
    ar->destination.store = options->destination;
    *out = (struct auto_restore_result){0};
    flags_ids_compute(ar);
    int err = decide(ar, out);
    ensure(ar->net == NULL && (err == 0 || !out->is_restored));
    auto_restore_peers_free(ar);
    backup_fetch_deinit(&ar->fetch);
    backup_fetch_deinit(&ar->destination);
    cms_key_free(ar->key);
    mem_free(ar->timelines);
    buf_deinit(&ar->settings);
    buf_deinit(&ar->plan);
    buf_deinit(&ar->status);
    buf_deinit(&ar->repo_newest);
    buf_deinit(&ar->repo_detail);
    buf_deinit(&ar->restore_error);
    buf_deinit(&ar->backup_members);
    buf_deinit(&ar->problem);
    buf_deinit(&ar->refusal);
    mem_free(ar);
    return err;
}

/* ---- a machine with data ---- */

/* A first start that was interrupted before it created the WAL leaves such a file. */
static bool is_empty_database(struct env_disk *disk, const char *path)
{
    struct env_stat st;
    struct compat_db_version found = compat_db_version_read(disk, path);
    return found.is_readable ? found.consistent_index == 0
                             : disk->ops->stat(disk, path, &st) == 0 && st.size == 0;
}

static bool has_data(const struct restore_staging *b, bool has_join)
{
    char *wal = data_dir_wal(b->data_dir, b->wal_dir);
    char *db = data_dir_path(b->data_dir, DATA_DIR_DB);
    /* A restore copies the WAL to --wal-dir before it activates the member. */
    struct env_stat st;
    bool has_wal = wal_exists(b->disk, wal);
    /* A directory that cannot be searched may hold data, such as a restore before its chown. */
    int err = b->disk->ops->stat(b->disk, db, &st);
    bool has = err == 0 || (has_join && err == ERR_ACCESS)
                   ? has_wal || !has_join || !is_empty_database(b->disk, db)
                   : has_wal && !restore_staging_owns_wal(b);
    mem_free(wal);
    mem_free(db);
    return has;
}

bool auto_restore_find_data(struct auto_restore *ar, struct auto_restore_result *out)
{
    out->has_found_data = has_data(&ar->options.staging, ar->options.config->has_join);
    if (out->has_found_data) {
        log_warn("the member's data has appeared, probably because its volume was mounted; "
                 "starting with it");
        auto_restore_discard(ar);
    }
    return out->has_found_data;
}

bool auto_restore_is_needed(const struct restore_staging *b, bool has_join)
{
    if (!has_data(b, has_join)) {
        return true;
    }
    struct buf error = BUF_INIT;
    if (restore_staging_clear(b, &error) != 0) {
        log_warn("cannot remove the files of an earlier restore",
                 LOG_STR("error", buf_cstr(&error)));
    }
    buf_deinit(&error);
    return false;
}
