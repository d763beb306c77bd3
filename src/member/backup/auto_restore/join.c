/* SPDX-License-Identifier: Apache-2.0
 *
 * The startup of an empty machine with --join. Once per second it polls the listed machines and
 * acts on what it sees:
 *
 *     members of one cluster respond              request admission from the leader
 *     none responds; a backup and --restore       restore, and wait at the barrier
 *     all are empty; no backup; a request         bootstrap (bootstrap.c)
 *     anything else                               wait, and report the reason
 *
 * Invariant J1 (docs/internals/join.md): the machine takes a member ID only from the response to
 * its own request, or from a plan that it has staged.
 */
#include <inttypes.h>

#include "autopilot/protocol.h"
#include "backup/auto_restore/internal.h"
#include "base/backoff.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "membership/version.h"
#include "schema/compat_pin.h"

enum {
    ADMISSION_EXTRA_MS = 3000, /* beyond the request timeout, so that a failed step is reported */
    RESTORE_RETRY_MIN_MS = 10000,
    RESTORE_RETRY_MAX_MS = 600000,
    DIR_MODE = 0700,
    FILE_MODE = 0600,
};

/* ---- requests that block ---- */

struct call {
    struct auto_restore *ar;
    struct strv urls;
    struct net_response response; /* its strings point into the buffers below */
    struct buf body;
    struct buf tls_error;
    bool is_done;
};

static void on_response(void *arg, const struct net_response *response)
{
    struct call *c = arg;
    buf_append_slice(&c->body, response->body);
    buf_append_cstr(&c->tls_error, response->tls_error);
    c->response = *response;
    c->response.body = buf_slice(&c->body);
    c->response.tls_error = buf_cstr(&c->tls_error);
    c->is_done = true;
    auto_restore_wake(c->ar);
}

/* Initializes `c`, and returns the fields that every request to `url` has. */
static struct net_request call_init(struct call *c, struct auto_restore *ar, const char *url)
{
    const struct node_config *config = ar->options.config;
    *c = (struct call){.ar = ar};
    strv_add(&c->urls, slice_cstr(url));
    return (struct net_request){
        .env = ar->env,
        .tls = config->peer_dial_tls,
        .urls = &c->urls,
        .url_timeout_ms = config->service.request_timeout_ms + ADMISSION_EXTRA_MS,
        .on_response = on_response,
        .arg = c,
    };
}

static void call_wait(struct call *c)
{
    while (!c->is_done) {
        auto_restore_wait(c->ar);
    }
}

static void call_deinit(struct call *c)
{
    strv_deinit(&c->urls);
    buf_deinit(&c->body);
    buf_deinit(&c->tls_error);
}

/* ---- admission ---- */

/* Runs before the admission, so that no voter is removed for a machine that cannot start. */
static int version_check(struct auto_restore *ar, const char *url, struct semver *out,
                         struct buf *reason)
{
    struct call c;
    struct member_version_info info = {.is_known = true};
    struct net_request q = call_init(&c, ar, url);
    q.method = "GET";
    q.path = "/version";
    (void)net_request_start(&q);
    call_wait(&c);
    int err = c.response.err;
    if (err != 0) {
        buf_printf(reason, "%s: ", url);
        autopilot_failure_describe(&c.response, reason);
    } else if (member_versions_parse(c.response.body, &info.versions) != 0 ||
               strcmp(info.versions.cluster, "not_decided") == 0) {
        buf_printf(
            reason,
            "%s is a member that has never served and has no keys. Start the members that have "
            "data. If there are none, stop that member, move its data directory aside, and start "
            "it again",
            url);
        err = ERR_VERSION;
    } else if ((err = version_of_joined_cluster(&info, 1, out)) != 0) {
        buf_printf(reason, "the cluster version %s is not supported. Upgrade Cairn on this machine",
                   info.versions.cluster);
    } else {
        err = compat_pin_check(ar->member->pin, *out, "the cluster", reason);
    }
    call_deinit(&c);
    return err;
}

/* The nonce is valid only during this call. A delayed earlier request therefore cannot make the
 * leader replace the ID that this one obtains (J2). */
static void admission_request(struct auto_restore *ar, const char *url, uint64_t cluster_id,
                              struct arena *arena, Cairnpb__JoinResponse *out)
{
    struct call c;
    struct net_request via = call_init(&c, ar, url);
    Cairnpb__JoinRequest request = CAIRNPB__JOIN_REQUEST__INIT;
    request.name = wire_pb_string(arena, slice_cstr(ar->member->name));
    request.peer_url = ar->options.peer_urls->items[0];
    request.nonce = ar->request_nonce = auto_restore_random(ar) | 1;
    request.max_learners = ar->member->max_learners;
    via.cluster_id = cluster_id;
    (void)autopilot_request_start(&request, via);
    call_wait(&c);
    ar->request_nonce = 0;
    autopilot_response_decode(&c.response, url, arena, out);
    call_deinit(&c);
}

/* Requests admission from `member`, or from the leader that it names. Replaces `reason` if that
 * fails. Returns true if the leader was reached, so that no other member needs to be tried. */
static bool admission_try(struct auto_restore *ar, const struct restore_live_peer *member,
                          struct auto_restore_result *out, struct buf *reason)
{
    struct semver version;
    struct arena arena;
    Cairnpb__JoinResponse response;
    struct buf problem = BUF_INIT;
    if (version_check(ar, member->url, &version, &problem) != 0) {
        buf_append_slice(reason, reason->len == 0 ? buf_slice(&problem) : SLICE_NULL);
        buf_deinit(&problem);
        return false;
    }
    arena_init(&arena, 0);
    admission_request(ar, member->url, member->cluster_id, &arena, &response);
    bool is_redirected = response.leader_url[0] != '\0';
    if (is_redirected) {
        admission_request(ar, response.leader_url, member->cluster_id, &arena, &response);
    }
    buf_clear(reason);
    buf_append_cstr(reason, response.reason);
    if (response.member_id != 0) {
        out->member_id = response.member_id;
        out->cluster_id = member->cluster_id;
        out->compat_version = compat_lowest(version);
    }
    arena_deinit(&arena);
    return is_redirected || out->member_id != 0;
}

static bool is_one_cluster(const struct auto_restore *ar, const struct restore_live_peer *first,
                           struct buf *reason)
{
    for (size_t i = 0; i < ar->peer_count; i++) {
        const struct restore_live_peer *l = &ar->peers[i].live;
        if (l->url != NULL && l->cluster_id != first->cluster_id) {
            buf_printf(reason,
                       "the listed machines belong to different clusters: %s to %" PRIx64
                       " and %s to %" PRIx64 ". Correct --join, or stop the wrong member",
                       first->url, first->cluster_id, l->url, l->cluster_id);
            return false;
        }
    }
    return true;
}

/* Returns 0 if the machine was admitted, and otherwise ERR_AGAIN. */
static int admission_step(struct auto_restore *ar, const struct restore_live_peer *live,
                          struct auto_restore_result *out, struct buf *reason)
{
    bool is_done = !is_one_cluster(ar, live, reason);
    for (size_t i = 0; !is_done && i < ar->peer_count; i++) {
        is_done =
            ar->peers[i].live.url != NULL && admission_try(ar, &ar->peers[i].live, out, reason);
    }
    if (out->member_id == 0) {
        if (live->added_settings != NULL && !live->is_learner) {
            buf_append_cstr(
                reason, ". `member add` has added this machine as a voter; if the cluster has no "
                        "quorum without it, start it once without --join, with the settings that "
                        "the command printed");
        }
        return ERR_AGAIN;
    }
    log_info("the leader admitted this machine as a learner",
             LOG_HEX("local-member-id", out->member_id), LOG_HEX("cluster-id", out->cluster_id));
    FAILPOINT(joinAfterAdmission);
    return 0;
}

/* ---- no member responds ---- */

static void peers_describe(const struct auto_restore *ar, struct buf *out)
{
    buf_append_cstr(out, "no member responds");
    for (size_t i = 0; i < ar->peer_count; i++) {
        struct slice failure = buf_slice(&ar->peers[i].failure);
        buf_printf(out, "; %s (%s): ", ar->peers[i].name, ar->peers[i].urls.items[0]);
        buf_append_slice(out, failure.len > 0 ? failure : SLICE_LIT("has no data either"));
    }
    buf_append_cstr(out, ". ");
}

/* The download may take long, and its failure may be permanent, for example if the backup does not
 * have this member. The machine keeps waiting, because it can still join later. */
static void restore_failed(struct auto_restore *ar)
{
    ensure(!ar->is_staged);
    ar->retry_at_ms = env_mono_ms(ar->env) + backoff_ms(++ar->restore_failures,
                                                        RESTORE_RETRY_MIN_MS, RESTORE_RETRY_MAX_MS);
    buf_clear(&ar->restore_error);
    buf_append_slice(&ar->restore_error, buf_slice(ar->error));
    buf_clear(ar->error);
}

static void restore_try(struct auto_restore *ar, struct buf *reason)
{
    if (env_mono_ms(ar->env) >= ar->retry_at_ms) {
        ar->is_restoring = true;
        if (auto_restore_stage(ar, ar->target) != 0) {
            restore_failed(ar);
        }
    }
    if (!ar->is_staged) {
        buf_printf(reason,
                   "This machine joins if the others restore the cluster. Its own restore failed "
                   "and will be retried: %s",
                   buf_cstr(&ar->restore_error));
    }
}

static void no_member_step(struct auto_restore *ar, bool is_requested, struct buf *reason)
{
    const char *url = ar->fetch.store == NULL ? "" : ar->fetch.store->url;
    peers_describe(ar, reason);
    if (ar->repo_state == RESTORE_REPO_HAS_BACKUP && ar->mode == RESTORE_MODE_RESTORE) {
        restore_try(ar, reason);
        return;
    }
    if (auto_restore_bootstrap_try(ar, is_requested) != 0) {
        restore_failed(ar);
    }
    if (ar->repo_state == RESTORE_REPO_HAS_BACKUP) {
        buf_printf(reason,
                   "%s contains a backup up to %s. If any member still has its disk, start or "
                   "recover that member. Otherwise set CAIRN_RESTORE=latest on every machine",
                   url, buf_cstr(&ar->repo_newest));
    } else if (ar->repo_state == RESTORE_REPO_UNREACHABLE) {
        buf_printf(reason, "The backup repository cannot be read: %s", buf_cstr(&ar->repo_detail));
    } else if (ar->repo_state == RESTORE_REPO_UNUSABLE) {
        buf_printf(reason,
                   "%s has no usable recovery point although it contains %s. Check the URL and "
                   "the keys with `cairnutl backup ls`",
                   url, buf_cstr(&ar->repo_detail));
    } else if (is_requested) {
        buf_append_cstr(reason, "A new cluster needs all listed machines");
    } else {
        buf_append_cstr(reason,
                        "If the cluster exists, start its members and check that their data "
                        "directories are mounted. To create it, start all listed machines "
                        "and run `cairnctl bootstrap`");
    }
}

/* ---- the loop ---- */

bool auto_restore_repository_refresh(struct auto_restore *ar, bool is_urgent)
{
    if (!is_urgent && env_mono_ms(ar->env) < ar->repo_refresh_ms) {
        return false;
    }
    buf_clear(&ar->repo_newest);
    buf_clear(&ar->repo_detail);
    bool is_ignored = ar->mode == RESTORE_MODE_NONE ||
                      (ar->fetch.store == NULL && ar->mode != RESTORE_MODE_RESTORE);
    ar->repo_state = is_ignored ? RESTORE_REPO_EMPTY
                                : auto_restore_inspect(ar, &ar->repo_newest, &ar->repo_detail);
    ar->repo_refresh_ms = env_mono_ms(ar->env) + AUTO_RESTORE_LIST_PERIOD_MS;
    return true;
}

static int unstaged_step(struct auto_restore *ar, bool is_requested,
                         struct auto_restore_result *out, struct buf *reason)
{
    struct restore_live_peer live;
    auto_restore_poll_peers(ar);
    auto_restore_find_live_peer(ar, &live);
    /* A repository that was mounted a moment ago must prevent a new cluster. */
    bool may_stage = is_requested || auto_restore_bootstrap_is_proposed(ar);
    if (live.url == NULL && auto_restore_repository_refresh(ar, may_stage)) {
        buf_clear(&ar->backup_members);
        /* The peers are polled again, so that a member that has written to the repository is seen. */
        auto_restore_poll_peers(ar);
        auto_restore_find_live_peer(ar, &live);
    }
    if (auto_restore_find_data(ar, out)) { /* checked last, because the polls take seconds */
        return 0;
    }
    auto_restore_bootstrap_check(ar);
    buf_clear(&ar->refusal);
    if (live.url != NULL) {
        ar->repo_refresh_ms = 0;
        return admission_step(ar, &live, out, reason);
    }
    no_member_step(ar, is_requested, reason);
    return ERR_AGAIN;
}

static int staged_step(struct auto_restore *ar, struct auto_restore_result *out, struct buf *reason)
{
    if (auto_restore_find_data(ar, out)) {
        return 0;
    }
    if (auto_restore_is_bootstrapping(ar)) {
        return auto_restore_bootstrap_step(ar, reason);
    }
    int err = auto_restore_barrier_step(ar, reason);
    if (err != 0 && !ar->is_staged) {
        restore_failed(ar);
        buf_clear(reason);
        buf_append_cstr(reason,
                        "the restored data was discarded; contacting the other machines again");
        return ERR_AGAIN;
    }
    return err;
}

static void status_set(struct auto_restore *ar, struct buf *reason)
{
    if (!slice_equal(buf_slice(reason), buf_slice(&ar->status))) {
        ar->reported_ms = 0;
    }
    buf_clear(&ar->status);
    buf_append_slice(&ar->status, buf_slice(reason));
    if (auto_restore_status_report(ar, "waiting to join: ")) {
        log_warn("this machine has no data and waits to join its cluster",
                 LOG_STR("reason", buf_cstr(reason)));
    }
}

static int join_wait(struct auto_restore *ar, struct auto_restore_result *out)
{
    struct buf reason = BUF_INIT;
    int err;
    for (;;) {
        bool was_staged = ar->is_staged;
        bool is_requested = auto_restore_bootstrap_take_request(ar);
        buf_clear(&reason);
        err = was_staged ? staged_step(ar, out, &reason)
                         : unstaged_step(ar, is_requested, out, &reason);
        if (err != ERR_AGAIN) {
            break;
        }
        if (ar->options.is_canceled != NULL && ar->options.is_canceled(ar->options.arg)) {
            buf_append_cstr(ar->error, "the start was canceled");
            err = ERR_CLOSED;
            break;
        }
        if (!was_staged && ar->is_staged) {
            ar->reported_ms = 0;
            continue;
        }
        if (ar->is_restoring && ar->is_staged) {
            auto_restore_waiting_report(ar, &reason);
        } else {
            ar->is_restoring = false;
            status_set(ar, &reason);
        }
        auto_restore_pause(ar, AUTO_RESTORE_POLL_PERIOD_MS);
    }
    buf_deinit(&reason);
    return err;
}

/* A mount point without its volume is often not writable. Its member may still have data. */
static int writable_check(struct auto_restore *ar, const char *dir)
{
    struct env_disk *disk = ar->options.staging.disk;
    char *path = env_path_join(dir, ".touch");
    bool existed = env_exists(disk, dir);
    int err = env_mkdir_all(disk, dir, DIR_MODE);
    err = err != 0 ? err : env_write_file(disk, path, SLICE_LIT("\n"), FILE_MODE);
    err = err != 0 ? err : disk->ops->unlink(disk, path);
    if (err != 0) {
        buf_printf(ar->error, "cannot write to the directory %s: ", dir);
        env_disk_error(disk, ar->error);
    } else if (!existed) {
        (void)disk->ops->rmdir(disk, dir);
    }
    mem_free(path);
    return err;
}

int auto_restore_join(struct auto_restore *ar, struct auto_restore_result *out)
{
    const struct restore_staging *staging = &ar->options.staging;
    ensure(ar->options.peer_urls->count == 1);
    buf_append_cstr(&ar->status, "contacting the other machines");
    int err = writable_check(ar, staging->data_dir);
    err = err != 0 || staging->wal_dir[0] == '\0' ? err : writable_check(ar, staging->wal_dir);
    ar->is_restoring = err == 0 && auto_restore_resume(ar) && !auto_restore_is_bootstrapping(ar);
    ar->nonce = auto_restore_is_bootstrapping(ar) ? ar->staged.nonce : auto_restore_random(ar) | 1;
    err = err != 0 || !ar->is_staged ? err : auto_restore_staged_pin_check(ar);
    err = err != 0 || ar->is_staged ? err : restore_staging_clear(staging, ar->error);
    err = err != 0 ? err : auto_restore_listen(ar);
    err = err != 0 ? err : join_wait(ar, out);
    auto_restore_stop_listening(ar);
    ensure(err != 0 || (out->member_id != 0) + out->has_found_data + ar->is_staged == 1); /* J1 */
    return err == 0 && ar->is_staged ? auto_restore_activate(ar, out) : err;
}
