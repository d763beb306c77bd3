/* SPDX-License-Identifier: Apache-2.0
 *
 * Collects what the decision needs about a machine without data: the repository and the peers.
 */

#include "backup/reader/restored_cluster.h"
#include "membership/initial_cluster.h"
#include "startup/internal.h"

enum {
    FIRST_CALL_MS = 15000, /* timeout of a listing: a network file system may hang */
    /* time for a cluster that has just elected its first leader to start serving */
    PUBLISH_MS = 3000,
    PROBE_TRIES = 10,
    DIR_MODE = 0700,
    FILE_MODE = 0600,
};

/* ---- settings ---- */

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

/* ---- the repository ---- */

static int repository_open(struct startup *st)
{
    static const struct backup_setting_names names = {
        "CAIRN_BACKUP_AUTH_KEY_FILE", "--allow-unauthenticated", "--allow-plaintext"};
    const struct node_config *config = st->options.config;
    struct objstore_options o = config->backup_to;
    st->fetch = (struct backup_fetch){.store = st->options.store,
                                      .disk = st->env->disk,
                                      .wait = st->options.wait,
                                      .key_setting = "--backup-key",
                                      .setting_names = &names};
    int err = backup_trust_load(&st->fetch.trust, st->env->disk, config->backup_auth_key_files,
                                st->error);
    if (err != 0 || o.url == NULL || o.url[0] == '\0') {
        return err;
    }
    struct buf reason = BUF_INIT;
    o.env = st->env;
    err = objstore_open(&o, &st->fetch.store, &reason);
    if (err != 0) {
        buf_printf(st->error, "--backup-to: %s", buf_cstr(&reason));
    }
    buf_deinit(&reason);
    return err;
}

void startup_repository_close(struct startup *st)
{
    struct objstore *store = st->fetch.store;
    backup_fetch_deinit(&st->fetch);
    if (store != NULL && store != st->options.store) {
        objstore_close(store);
    }
    mem_free(st->timelines);
}

static int repository_list(struct startup *st, struct buf *error)
{
    struct backup_timeline_info *timelines;
    size_t count;
    int err = backup_fetch_timelines(&st->fetch, &timelines, &count, error);
    if (err != 0) {
        return err;
    }
    err = backup_restored_start_read(&st->fetch, timelines, count, &st->min_start_revision, error);
    if (err != 0) {
        mem_free(timelines);
        return err;
    }
    mem_free(st->timelines);
    st->timelines = timelines;
    st->timeline_count = count;
    return 0;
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
        return STARTUP_REPO_EMPTY;
    }
    st->fetch.call.timeout_ms = FIRST_CALL_MS;
    int err = repository_list(st, error);
    st->fetch.call.timeout_ms = 0;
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
    st->facts.repo = repository_inspect(st, &st->repo_newest, &st->repo_detail);
    st->repo_refresh_ms = env_mono_ms(st->env) + STARTUP_LIST_PERIOD_MS;
    return true;
}

/* ---- the first look at a machine without data ---- */

static int probe_write(struct env_disk *disk, const char *dir, const char *path)
{
    int err = env_mkdir_all(disk, dir, DIR_MODE);
    if (err != 0) {
        return err;
    }
    err = env_write_file(disk, path, SLICE_LIT("\n"), FILE_MODE);
    if (err != 0) {
        return err;
    }
    return disk->ops->unlink(disk, path);
}

/* A mount point without its volume is often not writable. Its member may still have data.
 *
 * The server and `cairnctl restore` can probe at the same time, and remove each other's file or
 * directory. A lock cannot prevent that, because its file would need the directory too. */
static int writable_check(struct startup *st, const char *dir)
{
    struct env_disk *disk = st->staging.disk;
    char *path = env_path_join(dir, ".touch");
    bool existed = env_exists(disk, dir);
    int err = probe_write(disk, dir, path);
    for (int n = 1; n < PROBE_TRIES && (err == ERR_NOT_FOUND || err == ERR_EXISTS); n++) {
        err = probe_write(disk, dir, path);
    }
    if (err != 0) {
        buf_printf(st->error, "cannot write to the directory %s: ", dir);
        env_disk_error(disk, st->error);
    } else if (!existed) {
        (void)disk->ops->rmdir(disk, dir);
    }
    mem_free(path);
    return err;
}

int startup_prepare(struct startup *st)
{
    const struct restore_staging *dirs = &st->staging;
    st->is_prepared = true;
    st->had_data_dir = env_exists(dirs->disk, dirs->data_dir);
    flags_ids_compute(st);
    int err = repository_open(st);
    st->facts.has_repository = st->fetch.store != NULL;
    if (err != 0 || !st->facts.has_join_list) {
        return err;
    }
    ensure(st->options.peer_urls->count == 1);
    st->nonce = startup_random(st) | 1;
    buf_append_cstr(&st->status, "contacting the other machines");
    err = writable_check(st, dirs->data_dir);
    if (err != 0 || dirs->wal_dir[0] == '\0') {
        return err;
    }
    return writable_check(st, dirs->wal_dir);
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

/* The repository is read only while no member responds, so that it cannot delay an admission. */
static void observe_with_join_list(struct startup *st)
{
    bool is_requested = startup_bootstrap_take_request(st);
    startup_poll_peers(st);
    /* A repository that was mounted a moment ago must prevent a new cluster. */
    bool may_stage = is_requested || startup_bootstrap_is_proposed(st);
    if (st->live.url == NULL && !st->facts.is_marker_outdated &&
        startup_repository_refresh(st, may_stage)) {
        startup_poll_peers(st); /* to see a member that has written to the repository */
    }
    if (st->live.url != NULL) {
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
    if (!st->facts.has_join_list) {
        observe_with_initial_flags(st);
        return 0;
    }
    int err = st->net != NULL ? 0 : restore_staging_clear(&st->staging, st->error);
    if (err != 0) {
        return err;
    }
    err = startup_listen(st);
    if (err == 0) {
        observe_with_join_list(st);
    }
    return err;
}
