/* SPDX-License-Identifier: Apache-2.0
 *
 * Creates a new cluster from the machines of --join, as the restore of an empty database.
 *
 * Each waiting process publishes a random nonce. On request, one machine stages a member whose
 * cluster token consists of all nonces, and publishes that token. Every other machine that computes
 * the same token stages the same cluster. They then wait at a barrier: a staged member starts when
 * all machines have staged it, or when one runs in it, because that one has seen them all.
 *
 * Invariants (docs/internals/join.md):
 * - J1 A wiped machine has a new nonce, so it cannot stage an ID that has run.
 * - J4 No member starts before all listed machines have staged the same cluster.
 * - J5 A machine stages a cluster only on request, or for a plan that names its current nonce.
 */
#include <inttypes.h>

#include "startup/internal.h"
#include "base/backoff.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "membership/initial_cluster.h"

enum { REQUEST_VALID_MS = 10000, RETRY_MIN_MS = 10000, RETRY_MAX_MS = 600000, FILE_MODE = 0600 };

/* ---- preconditions ---- */

/* Appends why this machine must not be part of a new cluster. An unmounted repository may look
 * empty, so every machine checks its own. */
static void problem_describe(const struct startup *st, struct buf *out)
{
    const char *url = st->fetch.store == NULL ? "" : st->fetch.store->url;
    if (st->facts.repo == STARTUP_REPO_UNREACHABLE) {
        buf_append_cstr(out, "the backup repository cannot be read: ");
        buf_append_slice(out, buf_slice(&st->repo_detail));
    } else if (st->facts.repo != STARTUP_REPO_EMPTY) {
        buf_printf(
            out,
            "%s is not empty. To restore its backup, run `cairnctl restore --to latest` on one "
            "machine. To create a new cluster, set CAIRN_BACKUP_TO to another repository",
            url);
    } else if (st->facts.is_set_to_restore) {
        buf_append_cstr(
            out, "it is set to restore a backup, so data is expected. To restore, check the mounts "
                 "and run `cairnctl restore`. To create a new cluster, remove CAIRN_RESTORE and "
                 "CAIRN_RESTORE_FROM on every machine, and restart the servers");
    } else if (env_mono_ms(st->env) < st->retry_at_ms) {
        buf_append_slice(out, buf_slice(&st->failure));
    }
}

static void problem_update(struct startup *st)
{
    buf_clear(&st->problem);
    problem_describe(st, &st->problem);
    for (size_t i = 0; i < st->problem.len; i++) { /* the status has one line per value */
        st->problem.data[i] = st->problem.data[i] == '\n' ? ' ' : st->problem.data[i];
    }
}

/* Returns true, and appends the reason, if a waiting machine rules out a new cluster. */
static bool has_peer_problem(const struct startup *st, struct buf *error)
{
    for (size_t i = 0; i < st->peer_count; i++) {
        const struct startup_peer *p = &st->peers[i];
        const struct machine_status *s = &p->status;
        if (p->state != STARTUP_PEER_WAITING) {
            continue;
        }
        if (s->problem.len > 0) {
            buf_printf(error, "%s: ", p->name);
            buf_append_slice(error, s->problem);
        } else if (s->nonce == 0) {
            buf_printf(error, "%s runs an older version, and is restoring a backup", p->name);
        } else if (!slice_equal_cstr(s->plan.members, st->member->initial_cluster)) {
            buf_printf(error,
                       "%s lists the machines %.*s, but %s lists %s. Use the same --join on all",
                       p->name, (int)s->plan.members.len, (const char *)s->plan.members.data,
                       st->member->name, st->member->initial_cluster);
        } else {
            continue;
        }
        return true;
    }
    return false;
}

/* Appends the token that the current processes would give a new cluster. Returns false unless all
 * listed machines are waiting. */
static bool token_compute(const struct startup *st, struct buf *out)
{
    struct strv parts = {0};
    struct buf part = BUF_INIT;
    bool is_complete = true;
    for (size_t i = 0; i <= st->peer_count; i++) {
        const struct startup_peer *p = i < st->peer_count ? &st->peers[i] : NULL;
        is_complete = is_complete && (p == NULL || p->state == STARTUP_PEER_WAITING);
        buf_clear(&part);
        buf_printf(&part, "%s=%" PRIx64, p == NULL ? st->member->name : p->name,
                   p == NULL ? st->nonce : p->status.nonce);
        strv_add(&parts, buf_slice(&part));
    }
    strv_sort(&parts);
    strv_join(out, &parts, ",");
    strv_deinit(&parts);
    buf_deinit(&part);
    return is_complete;
}

static bool has_peer_staged(const struct startup *st, struct slice token)
{
    for (size_t i = 0; i < st->peer_count; i++) {
        if (slice_equal(st->peers[i].status.token, token)) {
            return true;
        }
    }
    return false;
}

bool startup_bootstrap_is_proposed(const struct startup *st)
{
    for (size_t i = 0; i < st->peer_count; i++) {
        if (st->peers[i].state == STARTUP_PEER_WAITING && st->peers[i].status.token.len > 0) {
            return true;
        }
    }
    return false;
}

/* ---- staging ---- */

static int plan_write(struct startup *st, const char *token)
{
    struct initial_cluster ic = {0};
    struct membership members;
    membership_init(&members);
    int err = initial_cluster_parse(st->member->initial_cluster, &ic, st->error);
    if (err == 0) {
        err = initial_cluster_members(&ic, token, &members, st->error);
    }
    if (err == 0) {
        const struct machine_status status = {
            .name = slice_cstr(st->member->name),
            .plan = {.cluster_id = membership_cluster_id(&members),
                     .members = slice_cstr(st->member->initial_cluster)},
            .nonce = st->nonce,
            .token = slice_cstr(token),
        };
        buf_clear(&st->plan);
        machine_status_encode(&status, &st->plan);
        err = machine_status_decode(buf_slice(&st->plan), &st->staged);
        buf_append_cstr(st->error, err == 0 ? "" : "the list in --join is too long");
    }
    membership_deinit(&members);
    initial_cluster_deinit(&ic);
    return err;
}

static int stage(struct startup *st, const char *token)
{
    const struct restore_staging *s = &st->staging;
    char *file = NULL;
    ensure(!st->is_staged); /* st->staged borrows from the plan, which is rewritten */
    int err = startup_leftovers_remove(s, st->error);
    if (err != 0) {
        return err;
    }
    err = restore_staging_begin(s, &file, st->error);
    if (err == 0 && (err = env_write_file(s->disk, file, SLICE_NULL, FILE_MODE)) != 0) {
        buf_printf(st->error, "cannot create %s: ", file);
        env_disk_error(s->disk, st->error);
    }
    if (err == 0) {
        err = plan_write(st, token);
    }
    if (err == 0) {
        struct restore_conf conf =
            restore_conf_make(s->disk, s->append_errno, st->member->pin, st->member->name);
        conf.file = file;
        conf.moves_file = conf.is_new_database = true;
        conf.initial_cluster = st->member->initial_cluster;
        conf.initial_cluster_token = token;
        conf.initial_advertise_peer_urls = st->options.peer_urls->items[0];
        err = startup_directory_build(st, &conf, NULL);
    }
    mem_free(file);
    if (err != 0) {
        startup_discard(st);
        return err;
    }
    st->is_staged = true;
    st->repo_refresh_ms = 0;
    log_info("prepared a new cluster; waiting for the other machines",
             LOG_HEX("cluster-id", st->staged.plan.cluster_id));
    FAILPOINT(joinAfterBootstrapStaged);
    return 0;
}

void startup_bootstrap_assess(struct startup *st, bool is_requested)
{
    struct buf token = BUF_INIT;
    struct startup_facts *f = &st->facts;
    ensure(!st->is_staged && st->nonce != 0);
    problem_update(st);
    buf_clear(&st->refusal);
    if (st->problem.len > 0) {
        buf_printf(&st->refusal, "%s: %s", st->member->name, buf_cstr(&st->problem));
    }
    f->is_bootstrap_opposed = st->problem.len > 0 || has_peer_problem(st, &st->refusal);
    (void)token_compute(st, &token);
    f->is_bootstrap_wanted = is_requested || has_peer_staged(st, buf_slice(&token)); /* J5 */
    if (st->live.url != NULL) {
        buf_clear(&st->refusal); /* the caller will get a cluster without a bootstrap */
    }
    buf_deinit(&token);
}

void startup_bootstrap_stage(struct startup *st)
{
    struct buf token = BUF_INIT;
    (void)token_compute(st, &token);
    if (stage(st, buf_cstr(&token)) != 0) {
        st->retry_at_ms =
            env_mono_ms(st->env) + backoff_ms(++st->failures, RETRY_MIN_MS, RETRY_MAX_MS);
        buf_clear(&st->failure);
        buf_append_slice(&st->failure, buf_slice(st->error));
        buf_clear(st->error);
    }
    buf_deinit(&token);
}

int startup_bootstrap_resume(struct startup *st)
{
    int err = restore_staging_read_plan(&st->staging, &st->plan);
    if (err != 0) {
        buf_printf(st->error, "cannot read " RESTORE_STAGING_DIR " in %s: ", st->staging.data_dir);
        env_disk_error(st->env->disk, st->error);
        return err;
    }
    /* A plan without a token is an unattended restore of version 0.4.0. */
    if (machine_status_decode(buf_slice(&st->plan), &st->staged) != 0 ||
        st->staged.token.len == 0) {
        return 0;
    }
    st->is_staged = true;
    st->nonce = st->staged.nonce;
    /* An earlier start may have built the member with another pin. */
    char *dir = restore_staging_data_dir(&st->staging);
    char *file = data_dir_path(dir, DATA_DIR_DB);
    err = startup_pin_check(st, file);
    mem_free(file);
    mem_free(dir);
    return err;
}

/* ---- the barrier ---- */

/* A staged member has never voted, so it is always safe to discard. It is kept while a machine is
 * unreachable, because that one may have started and need it for a quorum. */
static bool is_plan_void(struct startup *st, struct buf *error)
{
    struct buf token = BUF_INIT;
    bool are_all_waiting = token_compute(st, &token);
    if (!slice_equal_cstr(st->staged.plan.members, st->member->initial_cluster)) {
        buf_append_cstr(error, "--join has changed");
    } else if (are_all_waiting && st->problem.len > 0) {
        buf_append_slice(error, buf_slice(&st->problem));
    } else if (are_all_waiting && !has_peer_problem(st, error) &&
               !slice_equal(buf_slice(&token), st->staged.token)) {
        buf_append_cstr(error,
                        "a machine was restarted or wiped before it had prepared its member");
    }
    buf_deinit(&token);
    return error->len > 0;
}

static void wait_describe(const struct startup *st, struct buf *out)
{
    buf_append_cstr(out,
                    "a new cluster is prepared, and starts when all machines have prepared it");
    for (size_t i = 0; i < st->peer_count; i++) {
        const struct startup_peer *p = &st->peers[i];
        if (p->failure.len > 0) {
            buf_printf(out, "; %s (%s): ", p->name, p->urls.items[0]);
            buf_append_slice(out, buf_slice(&p->failure));
        }
    }
}

/* A member that has served, and is staged nevertheless, has lost its Raft state. */
static bool must_discard(struct startup *st, struct buf *reason)
{
    for (size_t i = 0; i < st->peer_count; i++) {
        const struct startup_live_peer *l = &st->peers[i].live;
        if (l->url != NULL && (l->cluster_id != st->staged.plan.cluster_id || l->is_published)) {
            buf_append_cstr(reason, "a cluster is already running");
            return true;
        }
    }
    return st->live.url == NULL && is_plan_void(st, reason);
}

static bool have_all_staged(const struct startup *st)
{
    for (const struct startup_peer *p = st->peers; p < st->peers + st->peer_count; p++) {
        if (p->state != STARTUP_PEER_WAITING ||
            p->status.plan.cluster_id != st->staged.plan.cluster_id) {
            return false;
        }
    }
    return true;
}

static int activate(struct startup *st)
{
    FAILPOINT(joinBeforeBootstrapStart);
    startup_stop_listening(st);
    if (startup_has_data(startup_inspect(&st->staging))) {
        return 0; /* a volume was mounted during the last poll */
    }
    int err = startup_leftovers_remove(&st->staging, st->error);
    if (err != 0) {
        return err;
    }
    err = restore_staging_install(&st->staging, st->error);
    if (err != 0) {
        return err;
    }
    log_info("created a new cluster", LOG_HEX("cluster-id", st->staged.plan.cluster_id),
             LOG_SLICE("members", st->staged.plan.members));
    st->is_staged = false;
    st->facts.state = STARTUP_MEMBER;
    st->result->has_data = true;
    return 0;
}

int startup_bootstrap_step(struct startup *st)
{
    ensure(st->is_staged && st->reason.len == 0);
    (void)startup_bootstrap_take_request(st); /* it has had its effect */
    /* The repository is read first, so that a member that has written to it is seen when polled. */
    bool is_checked = startup_repository_refresh(st, false);
    problem_update(st);
    startup_poll_peers(st);
    if (must_discard(st, &st->reason)) {
        log_warn("discarding the prepared cluster", LOG_STR("reason", buf_cstr(&st->reason)));
        startup_discard(st);
        return ERR_AGAIN;
    }
    if (st->live.url != NULL || have_all_staged(st)) { /* J4 */
        if (is_checked) {
            return activate(st);
        }
        st->repo_refresh_ms = 0;
    }
    wait_describe(st, &st->reason);
    return ERR_AGAIN;
}

/* ---- the request ---- */

void startup_bootstrap_request(struct startup *st)
{
    st->request_end_ms = env_mono_ms(st->env) + REQUEST_VALID_MS;
}

bool startup_bootstrap_take_request(struct startup *st)
{
    const struct startup_options *o = &st->options;
    bool is_requested = env_mono_ms(st->env) < st->request_end_ms ||
                        (o->is_bootstrap_requested != NULL && o->is_bootstrap_requested(o->arg));
    st->request_end_ms = 0;
    return is_requested;
}
