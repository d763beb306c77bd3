/* SPDX-License-Identifier: Apache-2.0
 *
 * Collects what the decision needs about a machine without data: its restore settings, its staged
 * plan, the repository and the peers.
 */
#include <inttypes.h>
#include <string.h>

#include "backup/recovery/restored_cluster.h"
#include "base/gocompat.h"
#include "membership/initial_cluster.h"
#include "startup/internal.h"

enum {
    FIRST_CALL_MS = 15000, /* timeout of a listing: a network file system may hang */
    /* time for a cluster that has just elected its first leader to start serving */
    PUBLISH_MS = 3000,
    DIR_MODE = 0700,
    FILE_MODE = 0600,
};

/* ---- settings ---- */

/* A staged directory is reused after a restart only if this text is unchanged. */
static void settings_describe(struct startup *st)
{
    const struct startup_options *o = &st->options;
    ensure(!st->has_restore_from || st->fetch.store != NULL);
    buf_printf(&st->settings,
               "%s without=%s from=%s abandon=%" PRIu64 " start=%" PRId64 " cluster=%s", o->restore,
               o->without, st->has_restore_from ? st->fetch.store->url : "", o->abandon,
               o->start_revision, st->member->initial_cluster);
}

/* Parses --restore: "none", "refuse" (or "ask"), or a target ("latest", a revision or a time) with an optional
 * timeline prefix, as in "2:latest". */
static int mode_parse(struct startup *st)
{
    if (st->options.restore[0] == '\0' || strcmp(st->options.restore, "refuse") == 0 ||
        strcmp(st->options.restore, "ask") == 0) {
        /* A staged plan of version 0.3.0 has this spelling. */
        st->options.restore = st->has_restore_from ? "latest" : "ask";
    }
    const char *text = st->options.restore;
    const char *colon = strchr(text, ':');
    uint64_t timeline;
    settings_describe(st);
    if (strcmp(text, "none") == 0 || strcmp(text, "ask") == 0) {
        st->facts.mode = strcmp(text, "none") == 0 ? STARTUP_MODE_NONE : STARTUP_MODE_REFUSE;
        return 0;
    }
    st->facts.mode = STARTUP_MODE_RESTORE;
    if (st->options.abandon > BACKUP_TIMELINES_MAX) {
        buf_printf(st->error, "--restore-abandon=%" PRIu64 " is not a valid timeline number",
                   st->options.abandon);
        return ERR_INVALID;
    }
    /* A time contains colons too, but after more digits than a timeline number has. */
    if (colon != NULL && colon - text <= 4 &&
        gocompat_parse_uint(slice_make(text, (size_t)(colon - text)), 10, 16, &timeline) == 0) {
        st->timeline = (uint32_t)timeline;
        text = colon + 1;
    }
    struct buf error = BUF_INIT;
    int err = backup_target_parse(text, &st->target, &error);
    if (err != 0) {
        buf_printf(st->error, "--restore: %s; the values refuse and none are also valid",
                   buf_cstr(&error));
    }
    buf_deinit(&error);
    return err;
}

static void flags_ids_compute(struct startup *st)
{
    struct initial_cluster ic = {0};
    struct membership ms;
    struct buf ignored = BUF_INIT;
    membership_init(&ms);
    if (initial_cluster_parse(st->member->initial_cluster, &ic, &ignored) == 0 &&
        initial_cluster_members(&ic, st->member->initial_cluster_token, &ms, &ignored) == 0) {
        const struct member *self = membership_find_name(&ms, st->member->name);
        st->flags_cluster_id = membership_cluster_id(&ms);
        st->flags_member_id = self != NULL ? self->id : 0;
    }
    membership_deinit(&ms);
    initial_cluster_deinit(&ic);
    buf_deinit(&ignored);
}

/* ---- the repositories ---- */

static struct slice without_trailing_slashes(const char *url)
{
    struct slice s = slice_cstr(url);
    while (s.len > 0 && s.data[s.len - 1] == '/') {
        s.len--;
    }
    return s;
}

/* An empty URL leaves *out unchanged. */
static int repository_open(struct startup *st, const char *flag, const char *url,
                           struct objstore **out)
{
    struct objstore_options o = st->options.config->backup_to;
    struct buf reason = BUF_INIT;
    o.env = st->env;
    o.url = url;
    int err = url[0] == '\0' ? 0 : objstore_open(&o, out, &reason);
    if (err != 0) {
        buf_printf(st->error, "%s: %s", flag, buf_cstr(&reason));
    }
    buf_deinit(&reason);
    return err;
}

static int repositories_open(struct startup *st)
{
    static const struct backup_setting_names names = {"CAIRN_BACKUP_AUTH_KEY_FILE",
                                                      "CAIRN_RESTORE_ALLOW_UNAUTHENTICATED=true",
                                                      "CAIRN_RESTORE_ALLOW_PLAINTEXT=true"};
    const struct startup_options *o = &st->options;
    const char *to = o->config->backup_to.url == NULL ? "" : o->config->backup_to.url;
    const char *encrypt_to = o->config->backup_encrypt_to;
    st->has_restore_from = o->restore_from[0] != '\0';
    st->is_clone = st->has_restore_from && !slice_equal(without_trailing_slashes(o->restore_from),
                                                        without_trailing_slashes(to));
    st->fetch = (struct backup_fetch){.disk = st->env->disk,
                                      .wait = o->wait,
                                      .key_setting = "CAIRN_RESTORE_KEY_FILE",
                                      .allows_plaintext = o->allows_plaintext,
                                      .trust.allows_unauthenticated = o->allows_unauthenticated,
                                      .setting_names = &names,
                                      .disk_free = o->disk_free};
    /* A cluster that encrypts its backup expects an encrypted one, even without the private key. */
    st->fetch.trust.requires_encryption = encrypt_to != NULL && encrypt_to[0] != '\0' &&
                                          !st->has_restore_from && !o->allows_plaintext;
    int err = backup_trust_load(&st->fetch.trust, st->env->disk, o->config->backup_auth_key_files,
                                st->error);
    st->destination = st->fetch;
    st->fetch.store = o->store;
    st->fetch.on_progress = startup_on_progress;
    st->fetch.arg = st;
    if (err == 0 && st->is_clone && o->store == NULL) {
        err = repository_open(st, "--restore-from", o->restore_from, &st->fetch.store);
    }
    struct backup_fetch *own = st->is_clone ? &st->destination : &st->fetch;
    return err != 0 ? err : repository_open(st, "--backup-to", to, &own->store);
}

void startup_repositories_close(struct startup *st)
{
    struct backup_fetch *all[] = {&st->fetch, &st->destination};
    for (size_t i = 0; i < ARRAY_LEN(all); i++) {
        struct objstore *store = all[i]->store;
        backup_fetch_deinit(all[i]);
        if (store != NULL && store != st->options.store) {
            objstore_close(store);
        }
    }
    cms_key_free(st->key);
    mem_free(st->timelines);
}

static void newest_describe(const struct startup *st, struct buf *out)
{
    const struct backup_timeline_info *newest = NULL;
    for (size_t i = 0; i < st->timeline_count; i++) {
        const struct backup_timeline_info *e = &st->timelines[i];
        bool is_newer = newest == NULL || e->time_s > newest->time_s;
        newest = e->revision > 0 && is_newer ? e : newest;
    }
    if (newest != NULL) {
        char time[BACKUP_RFC3339_BYTES];
        backup_time_rfc3339(newest->time_s, time);
        buf_printf(out, "revision %lld (%s)", (long long)newest->revision, time);
    }
}

static enum startup_repo repository_inspect(struct startup *st, struct buf *newest,
                                            struct buf *error)
{
    if (st->fetch.store == NULL) {
        buf_append_cstr(error, "CAIRN_RESTORE is set, but neither CAIRN_BACKUP_TO nor "
                               "CAIRN_RESTORE_FROM names a repository");
        return STARTUP_REPO_UNREACHABLE;
    }
    st->fetch.call.timeout_ms = st->destination.call.timeout_ms = FIRST_CALL_MS;
    int err = startup_list(st, error);
    st->fetch.call.timeout_ms = st->destination.call.timeout_ms = 0;
    if (err != 0) {
        return STARTUP_REPO_UNREACHABLE;
    }
    newest_describe(st, newest);
    if (newest->len > 0) {
        return STARTUP_REPO_HAS_BACKUP;
    }
    if (st->timeline_count > 0) {
        char name[BACKUP_NAME_BYTES];
        backup_timeline_name(&st->timelines[0].timeline, name);
        buf_append_cstr(error, name);
    } else if (backup_repository_first_object(&st->fetch, error, error) != 0) {
        return STARTUP_REPO_UNREACHABLE;
    }
    return error->len > 0 ? STARTUP_REPO_UNUSABLE : STARTUP_REPO_EMPTY;
}

bool startup_repository_refresh(struct startup *st, bool is_urgent)
{
    if (!is_urgent && env_mono_ms(st->env) < st->repo_refresh_ms) {
        return false;
    }
    buf_clear(&st->repo_newest);
    buf_clear(&st->repo_detail);
    bool is_ignored = st->facts.mode == STARTUP_MODE_NONE ||
                      (st->fetch.store == NULL && st->facts.mode != STARTUP_MODE_RESTORE);
    st->facts.repo = is_ignored ? STARTUP_REPO_EMPTY
                                : repository_inspect(st, &st->repo_newest, &st->repo_detail);
    st->repo_refresh_ms = env_mono_ms(st->env) + STARTUP_LIST_PERIOD_MS;
    return true;
}

/* ---- the first look at a machine without data ---- */

/* A mount point without its volume is often not writable. Its member may still have data. */
static int writable_check(struct startup *st, const char *dir)
{
    struct env_disk *disk = st->staging.disk;
    char *path = env_path_join(dir, ".touch");
    bool existed = env_exists(disk, dir);
    int err = env_mkdir_all(disk, dir, DIR_MODE);
    err = err != 0 ? err : env_write_file(disk, path, SLICE_LIT("\n"), FILE_MODE);
    err = err != 0 ? err : disk->ops->unlink(disk, path);
    if (err != 0) {
        buf_printf(st->error, "cannot write to the directory %s: ", dir);
        env_disk_error(disk, st->error);
    } else if (!existed) {
        (void)disk->ops->rmdir(disk, dir);
    }
    mem_free(path);
    return err;
}

/* A plan that cannot be decoded is not followed. */
static int plan_load(struct startup *st)
{
    int err = restore_staging_read_plan(&st->staging, &st->plan);
    if (err != 0) {
        buf_printf(st->error, "cannot read " RESTORE_STAGING_DIR " in %s: ", st->staging.data_dir);
        env_disk_error(st->env->disk, st->error);
        return err;
    }
    st->is_staged = restore_barrier_status_decode(buf_slice(&st->plan), &st->staged) == 0;
    st->facts.is_plan_current = slice_equal(st->staged.settings, buf_slice(&st->settings));
    return 0;
}

int startup_prepare(struct startup *st, bool has_plan)
{
    const struct restore_staging *dirs = &st->staging;
    st->is_prepared = true;
    st->had_data_dir = env_exists(dirs->disk, dirs->data_dir);
    flags_ids_compute(st);
    int err = repositories_open(st);
    st->facts.has_repository = st->fetch.store != NULL;
    err = err != 0 ? err : mode_parse(st);
    if (err == 0 && st->facts.has_join_list) {
        ensure(st->options.peer_urls->count == 1);
        st->nonce = startup_random(st) | 1;
        buf_append_cstr(&st->status, "contacting the other machines");
        err = writable_check(st, dirs->data_dir);
        err = err != 0 || dirs->wal_dir[0] == '\0' ? err : writable_check(st, dirs->wal_dir);
    }
    return err == 0 && has_plan ? plan_load(st) : err;
}

/* ---- one observation ---- */

/* The repository is read first, so that a member that has written to it is seen when polled. */
static void observe_with_initial_flags(struct startup *st)
{
    (void)startup_repository_refresh(st, true);
    startup_poll_peers(st);
    if (st->live.url != NULL && !st->live.is_serving && st->facts.repo != STARTUP_REPO_EMPTY) {
        /* A new cluster can begin to upload just before its members publish their client URLs. */
        startup_pause(st, PUBLISH_MS);
        startup_poll_peers(st);
    }
}

/* Returns what the repository of --restore-from shows about the running cluster. */
static enum startup_peers source_compare(struct startup *st)
{
    (void)startup_repository_refresh(st, false);
    if (st->facts.repo == STARTUP_REPO_UNREACHABLE || st->timeline_count == 0) {
        return STARTUP_PEERS_MAYBE_SOURCE;
    }
    for (size_t i = 0; i < st->timeline_count; i++) {
        if (st->timelines[i].timeline.cluster_id == st->live.cluster_id) {
            return STARTUP_PEERS_SOURCE;
        }
    }
    return STARTUP_PEERS_RUNNING;
}

/* Without --restore-from, the repository is read only while no member responds, so that it cannot
 * delay an admission. */
static void observe_with_join_list(struct startup *st)
{
    bool is_requested = startup_bootstrap_take_request(st);
    startup_poll_peers(st);
    /* A repository that was mounted a moment ago must prevent a new cluster. */
    bool may_stage = is_requested || startup_bootstrap_is_proposed(st);
    if (st->live.url == NULL && !st->facts.is_marker_outdated &&
        startup_repository_refresh(st, may_stage)) {
        buf_clear(&st->backup_members);
        startup_poll_peers(st); /* to see a member that has written to the repository */
    }
    if (st->facts.peers == STARTUP_PEERS_RUNNING && st->has_restore_from &&
        st->facts.mode == STARTUP_MODE_RESTORE) {
        st->facts.peers = source_compare(st);
    } else if (st->live.url != NULL) {
        st->repo_refresh_ms = 0;
    }
    startup_bootstrap_assess(st, is_requested);
}

int startup_observe(struct startup *st)
{
    if (st->facts.marker != STARTUP_UNMARKED) {
        int err = startup_listen(st);
        startup_poll_peers(st);
        return err;
    }
    if (st->is_staged) {
        startup_poll_peers(st);
        return 0;
    }
    if (!st->facts.has_join_list) {
        observe_with_initial_flags(st);
        return 0;
    }
    int err = st->net != NULL ? 0 : restore_staging_clear(&st->staging, st->error);
    err = err != 0 ? err : startup_listen(st);
    if (err == 0) {
        observe_with_join_list(st);
    }
    return err;
}
