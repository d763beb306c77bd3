/* SPDX-License-Identifier: Apache-2.0
 *
 * Creates a new cluster from the machines of --join, as the restore of an empty database.
 *
 * Each waiting process publishes a random nonce. On request, one machine stages a member whose
 * cluster token consists of all nonces, and publishes that token. Every other machine that computes
 * the same token stages the same cluster. The restore barrier then starts them.
 *
 * Invariants (docs/internals/join.md):
 * - J1 A wiped machine has a new nonce, so it cannot stage an ID that has run.
 * - J4 No member starts before all listed machines have staged the same cluster.
 * - J5 A machine stages a cluster only on request, or for a plan that names its current nonce.
 */
#include <inttypes.h>

#include "backup/auto_restore/internal.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "membership/initial_cluster.h"

enum { REQUEST_VALID_MS = 10000, FILE_MODE = 0600 };

/* ---- preconditions ---- */

/* Appends why this machine must not be part of a new cluster. An unmounted repository may look
 * empty, so every machine checks its own. */
static void problem_describe(const struct auto_restore *ar, struct buf *out)
{
    const char *url = ar->fetch.store == NULL ? "" : ar->fetch.store->url;
    if (ar->repo_state == RESTORE_REPO_UNREACHABLE) {
        buf_append_cstr(out, "the backup repository cannot be read: ");
        buf_append_slice(out, buf_slice(&ar->repo_detail));
    } else if (ar->repo_state != RESTORE_REPO_EMPTY) {
        buf_printf(out,
                   "%s is not empty. To restore its backup, set CAIRN_RESTORE=latest on every "
                   "machine. To create a new cluster, set CAIRN_BACKUP_TO to another repository",
                   url);
    } else if (ar->options.has_restore_from || ar->timeline != 0 ||
               (ar->mode == RESTORE_MODE_RESTORE && ar->target.kind != BACKUP_LATEST)) {
        buf_printf(
            out,
            "a restore from %s is requested, but that repository is empty. Check its URL and "
            "mount. To create a new cluster, remove CAIRN_RESTORE and CAIRN_RESTORE_FROM",
            url);
    } else if (env_mono_ms(ar->env) < ar->retry_at_ms) {
        buf_append_slice(out, buf_slice(&ar->restore_error));
    }
}

void auto_restore_bootstrap_check(struct auto_restore *ar)
{
    buf_clear(&ar->problem);
    problem_describe(ar, &ar->problem);
    for (size_t i = 0; i < ar->problem.len; i++) { /* the status has one line per value */
        ar->problem.data[i] = ar->problem.data[i] == '\n' ? ' ' : ar->problem.data[i];
    }
}

/* Returns true, and appends the reason, if a waiting machine rules out a new cluster. */
static bool has_peer_problem(const struct auto_restore *ar, struct buf *error)
{
    for (size_t i = 0; i < ar->peer_count; i++) {
        const struct auto_restore_peer *p = &ar->peers[i];
        const struct restore_barrier_status *s = &p->status;
        if (p->state != BARRIER_PEER_WAITING) {
            continue;
        }
        if (s->problem.len > 0) {
            buf_printf(error, "%s: ", p->name);
            buf_append_slice(error, s->problem);
        } else if (s->nonce == 0) {
            buf_printf(error, "%s is restoring a backup, or runs without --join", p->name);
        } else if (!slice_equal_cstr(s->plan.members, ar->member->initial_cluster)) {
            buf_printf(error,
                       "%s lists the machines %.*s, but %s lists %s. Use the same --join on all",
                       p->name, (int)s->plan.members.len, (const char *)s->plan.members.data,
                       ar->member->name, ar->member->initial_cluster);
        } else {
            continue;
        }
        return true;
    }
    return false;
}

/* Appends the token that the current processes would give a new cluster. Returns false unless all
 * listed machines are waiting. */
static bool token_compute(const struct auto_restore *ar, struct buf *out)
{
    struct strv parts = {0};
    struct buf part = BUF_INIT;
    bool is_complete = true;
    for (size_t i = 0; i <= ar->peer_count; i++) {
        const struct auto_restore_peer *p = i < ar->peer_count ? &ar->peers[i] : NULL;
        is_complete = is_complete && (p == NULL || p->state == BARRIER_PEER_WAITING);
        buf_clear(&part);
        buf_printf(&part, "%s=%" PRIx64, p == NULL ? ar->member->name : p->name,
                   p == NULL ? ar->nonce : p->status.nonce);
        strv_add(&parts, buf_slice(&part));
    }
    strv_sort(&parts);
    strv_join(out, &parts, ",");
    strv_deinit(&parts);
    buf_deinit(&part);
    return is_complete;
}

static bool has_peer_staged(const struct auto_restore *ar, struct slice token)
{
    for (size_t i = 0; i < ar->peer_count; i++) {
        if (slice_equal(ar->peers[i].status.token, token)) {
            return true;
        }
    }
    return false;
}

bool auto_restore_bootstrap_is_proposed(const struct auto_restore *ar)
{
    for (size_t i = 0; i < ar->peer_count; i++) {
        if (ar->peers[i].state == BARRIER_PEER_WAITING && ar->peers[i].status.token.len > 0) {
            return true;
        }
    }
    return false;
}

/* ---- staging ---- */

static int plan_write(struct auto_restore *ar, const char *token)
{
    struct initial_cluster ic = {0};
    struct membership members;
    membership_init(&members);
    int err = initial_cluster_parse(ar->member->initial_cluster, &ic, ar->error);
    err = err != 0 ? err : initial_cluster_members(&ic, token, &members, ar->error);
    if (err == 0) {
        const struct restore_barrier_status status = {
            .name = slice_cstr(ar->member->name),
            .settings = buf_slice(&ar->settings),
            .plan = {.cluster_id = membership_cluster_id(&members),
                     .members = slice_cstr(ar->member->initial_cluster)},
            .nonce = ar->nonce,
            .token = slice_cstr(token),
        };
        err = auto_restore_plan_set(ar, &status);
    }
    membership_deinit(&members);
    initial_cluster_deinit(&ic);
    return err;
}

static int stage(struct auto_restore *ar, const char *token)
{
    const struct restore_staging *s = &ar->options.staging;
    char *file = NULL;
    int err = restore_staging_begin(s, &file, ar->error);
    if (err == 0 && (err = env_write_file(s->disk, file, SLICE_NULL, FILE_MODE)) != 0) {
        buf_printf(ar->error, "cannot create %s: ", file);
        env_disk_error(s->disk, ar->error);
    }
    err = err != 0 ? err : plan_write(ar, token);
    if (err == 0) {
        struct restore_conf conf =
            restore_conf_make(s->disk, s->append_errno, ar->member->pin, ar->member->name);
        conf.file = file;
        conf.moves_file = conf.is_new_database = true;
        conf.initial_cluster = ar->member->initial_cluster;
        conf.initial_cluster_token = token;
        conf.initial_advertise_peer_urls = ar->options.peer_urls->items[0];
        err = auto_restore_directory_build(ar, &conf, NULL);
    }
    mem_free(file);
    if (err != 0) {
        auto_restore_discard(ar);
        return err;
    }
    ar->is_staged = true;
    ar->repo_refresh_ms = 0;
    log_info("prepared a new cluster; waiting for the other machines",
             LOG_HEX("cluster-id", ar->staged.plan.cluster_id));
    FAILPOINT(joinAfterBootstrapStaged);
    return 0;
}

int auto_restore_bootstrap_try(struct auto_restore *ar, bool is_requested)
{
    struct buf token = BUF_INIT;
    ensure(!ar->is_staged && ar->nonce != 0 && ar->refusal.len == 0);
    if (ar->problem.len > 0) {
        buf_printf(&ar->refusal, "%s: %s", ar->member->name, buf_cstr(&ar->problem));
        return 0;
    }
    bool is_permitted = !has_peer_problem(ar, &ar->refusal) && token_compute(ar, &token) &&
                        (is_requested || has_peer_staged(ar, buf_slice(&token))); /* J5 */
    int err = is_permitted ? stage(ar, buf_cstr(&token)) : 0;
    buf_deinit(&token);
    return err;
}

/* ---- the barrier ---- */

/* A staged member has never voted, so it is always safe to discard. It is kept while a machine is
 * unreachable, because that one may have started and need it for a quorum. */
static bool is_plan_void(struct auto_restore *ar, struct buf *error)
{
    struct buf token = BUF_INIT;
    bool are_all_waiting = token_compute(ar, &token);
    if (!slice_equal_cstr(ar->staged.plan.members, ar->member->initial_cluster)) {
        buf_append_cstr(error, "--join has changed");
    } else if (are_all_waiting && ar->problem.len > 0) {
        buf_append_slice(error, buf_slice(&ar->problem));
    } else if (are_all_waiting && !has_peer_problem(ar, error) &&
               !slice_equal(buf_slice(&token), ar->staged.token)) {
        buf_append_cstr(error,
                        "a machine was restarted or wiped before it had prepared its member");
    }
    buf_deinit(&token);
    return error->len > 0;
}

static void wait_describe(const struct auto_restore *ar, struct buf *out)
{
    buf_append_cstr(out,
                    "a new cluster is prepared, and starts when all machines have prepared it");
    for (size_t i = 0; i < ar->peer_count; i++) {
        const struct auto_restore_peer *p = &ar->peers[i];
        if (p->failure.len > 0) {
            buf_printf(out, "; %s (%s): ", p->name, p->urls.items[0]);
            buf_append_slice(out, buf_slice(&p->failure));
        }
    }
}

int auto_restore_bootstrap_step(struct auto_restore *ar, struct buf *error)
{
    struct restore_barrier_peer peers[BARRIER_MEMBERS_MAX];
    ensure(auto_restore_is_bootstrapping(ar));
    /* The repository is read first, so that a member that has written to it is seen when polled. */
    bool is_checked = auto_restore_repository_refresh(ar, false);
    auto_restore_bootstrap_check(ar);
    auto_restore_poll_peers(ar);
    struct restore_barrier barrier = auto_restore_barrier_of(ar, peers);
    barrier.quiet_min_ms = 0; /* the repository is empty */
    enum restore_barrier_decision decision = restore_barrier_evaluate(&barrier, error); /* J4 */
    buf_clear(error);
    if (decision == BARRIER_REFUSE) {
        buf_append_cstr(error, "a cluster is already running");
    } else if (decision == BARRIER_PROCEED && !is_checked) {
        ar->repo_refresh_ms = 0;
        wait_describe(ar, error);
        return ERR_AGAIN;
    } else if (decision == BARRIER_PROCEED && (ar->problem.len == 0 || !is_plan_void(ar, error))) {
        FAILPOINT(joinBeforeBootstrapStart);
        return 0;
    } else if (error->len == 0 && !is_plan_void(ar, error)) {
        wait_describe(ar, error);
        return ERR_AGAIN;
    }
    log_warn("discarding the prepared cluster", LOG_STR("reason", buf_cstr(error)));
    auto_restore_discard(ar);
    return ERR_AGAIN;
}

/* ---- the request ---- */

void auto_restore_bootstrap_request(struct auto_restore *ar)
{
    ar->request_end_ms = env_mono_ms(ar->env) + REQUEST_VALID_MS;
}

bool auto_restore_bootstrap_take_request(struct auto_restore *ar)
{
    const struct auto_restore_options *o = &ar->options;
    bool is_requested = env_mono_ms(ar->env) < ar->request_end_ms ||
                        (o->is_bootstrap_requested != NULL && o->is_bootstrap_requested(o->arg));
    ar->request_end_ms = 0;
    return is_requested;
}
