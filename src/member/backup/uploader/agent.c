/* SPDX-License-Identifier: Apache-2.0
 *
 * Connects the uploader and the periodic checks to the driver, and starts and stops them in order.
 *
 * Invariants: at most one linearizable read is in flight. Shutdown has a fixed order: resign, stop
 * the uploader, wait for the verification jobs, wait for the quorum hash, close.
 */
#include "backup/uploader/agent_internal.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/err.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/rate_limiter.h"
#include "core/conditions.h"
#include "core/db_access.h"

static struct core *core_of(void *arg)
{
    const struct backup_agent *b = arg;
    return driver_core(b->options.driver);
}

static uint64_t upload_token(void *arg)
{
    const struct backup_agent *b = arg;
    /* A new token makes the uploader read the repository again, which it must after a swap. */
    return b->election.token == 0 || core_is_diverged(core_of(arg))
               ? 0
               : b->election.token + ((uint64_t)b->monitor.probe.swaps << 32);
}

static struct mvcc_store *store(void *arg)
{
    return core_store_for_backup(core_of(arg));
}

static struct backend_view *acquire_view(void *arg, int64_t *out_first_buffered_rev)
{
    *out_first_buffered_rev = core_first_buffered_rev(core_of(arg));
    return core_acquire_view(core_of(arg));
}

static uint64_t applied_index(void *arg)
{
    return core_applied_index(core_of(arg));
}

static bool poll_committed(void *arg, uint64_t index)
{
    return core_poll_index_committed(core_of(arg), index);
}

static struct bolt_corruption corruption(void *arg)
{
    return core_db_corruption(core_of(arg));
}

static bool is_short_of_space(void *arg)
{
    const struct core *c = core_of(arg);
    return core_disk_is_full(c) || core_quota_percent(c) > RATE_LIMITER_QUOTA_LOW;
}

/* A `revision` of 0 means that a standby could not confirm its state with its source. */
static void barrier_end(void *agent, int64_t revision, uint64_t end_ms)
{
    struct backup_agent *b = agent;
    struct core *core = core_of(b);
    const struct backup_applied_state at = {
        revision, core_applied_index(core),
        backup_auth_version(core_auth_revision(core), core_auth_is_enabled(core)), end_ms};
    void (*done)(void *user, int err, const struct backup_applied_state *at) = b->on_barrier;
    b->on_barrier = NULL;
    done(b->barrier_user, b->barrier.req.err, &at);
}

static void on_reply(struct core_request *r)
{
    struct backup_agent *b = r->user;
    const struct backup_upstream *upstream = b->options.upstream;
    if (r->err == 0 && upstream != NULL) {
        upstream->read(upstream->arg, barrier_end, b);
    } else {
        barrier_end(b, core_rev(core_of(b)), env_mono_ms(driver_env(b->options.driver)));
    }
}

static bool barrier(void *arg,
                    void (*done)(void *user, int err, const struct backup_applied_state *at),
                    void *user)
{
    struct backup_agent *b = arg;
    ensure(b->on_barrier == NULL);
    struct core_status st;
    core_status(core_of(b), &st);
    if (st.leader == 0) {
        return false;
    }
    core_request_init(&b->barrier.req, CORE_BARRIER);
    b->barrier.req.on_reply = on_reply;
    b->barrier.req.user = b;
    b->on_barrier = done;
    b->barrier_user = user;
    driver_submit(b->options.driver, &b->barrier.req);
    return true;
}

static void start_prune(void *arg, uint64_t timeline_id, int64_t now_s)
{
    struct backup_agent *b = arg;
    backup_prune_start(&b->prune, timeline_id, now_s);
}

/* Reads the record that a restore leaves: the timeline from which this cluster was restored. */
static void find_origin(const struct backup_agent *b, struct backup_origin *out)
{
    struct env_disk *disk = driver_env(b->options.driver)->disk;
    int err = b->options.data_dir == NULL ? ERR_NOT_FOUND
                                          : backup_origin_load(disk, b->options.data_dir, out);
    if (err != 0 && err != ERR_NOT_FOUND) {
        log_warn(
            "cannot read member/origin; the backup will not record this cluster's parent timeline",
            LOG_ERR(err));
    }
}

static void on_swap(void *arg)
{
    struct backup_agent *b = arg;
    backup_observer_follow(&b->monitor.observer, (struct backup_timeline){0}, 0, 0);
}

static bool compare_hash(void *arg, int64_t revision)
{
    struct backup_agent *b = arg;
    if (core_is_disputed(core_of(b))) {
        backup_uploader_hash_done(b->uploader, NULL);
        return true;
    }
    if (b->options.on_base_backup != NULL && !b->is_draining) {
        b->options.on_base_backup(b->options.base_backup_arg);
    }
    return quorum_check_begin(&b->quorum_check, revision);
}

static void on_verification_due(void *arg, const struct backup_uploader_position *position)
{
    const struct backup_agent *b = arg;
    char name[BACKUP_NAME_BYTES];
    char id[sizeof("0123456789abcdef")];
    if (b->options.on_verifiable != NULL && !b->is_draining) {
        (void)snprintf(id, sizeof(id), "%" PRIx64, position->timeline_id);
        backup_timeline_path(&position->timeline, id, name);
        b->options.on_verifiable(b->options.arg, name);
    }
}

static void monitor_init(struct backup_agent *b)
{
    struct backup_monitor *m = &b->monitor;
    m->probe = (struct backup_probe){.env = b->repo.env,
                                     .store = b->store,
                                     .trust = &b->repo.trust,
                                     .cluster_id = core_cluster_id(core_of(b)),
                                     .on_swap = on_swap,
                                     .arg = b};
    m->observer = (struct backup_observer){.repo = &b->repo,
                                           .uploader = b->uploader,
                                           .distrust = &b->distrust,
                                           .interval_ms = b->options.interval_ms};
    m->presence_check = (struct backup_presence_check){.repo = &b->repo,
                                                       .uploader = b->uploader,
                                                       .probe = &m->probe,
                                                       .observer = &m->observer,
                                                       .on_verification_due = on_verification_due,
                                                       .arg = b};
}

void backup_agent_init(struct backup_agent *b, struct objstore *to)
{
    ensure(b->uploader == NULL);
    struct driver *driver = b->options.driver;
    struct core_status st;
    core_status(driver_core(driver), &st);
    b->store = to;
    b->repo = (struct backup_repo){.env = driver_env(driver), .store = to, .trust = b->trust};
    /* Without a key the member still verifies checksums, and reports that it lacks one. */
    b->repo.trust.allows_unauthenticated = b->trust.key_count == 0;
    struct backup_uploader_options o = {
        .env = driver_env(driver),
        .repo = &b->repo,
        .source = {upload_token, store, acquire_view, applied_index, poll_committed, corruption,
                   is_short_of_space, barrier, compare_hash, b},
        .cluster_id = core_cluster_id(driver_core(driver)),
        .member_id = core_member_id(driver_core(driver)),
        .machines_id = b->options.machines == NULL
                           ? 0
                           : fnv1a64(b->options.machines, strlen(b->options.machines)),
        .is_new = st.rev <= 1 && st.snapshot_index == 0 && st.committed <= RAFT_MEMBERS_MAX,
        .interval_ms = b->options.interval_ms,
        .base_max_age_s = b->options.base_age_s,
        .piece_bytes = b->options.piece_bytes,
        .snap_dir = driver_snap_dir(driver),
        .copy_above_bytes = st.quota > 0 ? (uint64_t)st.quota / 5 * 4 : 0,
        .prune = start_prune,
        .arg = b,
        .recipients = b->recipients,
    };
    find_origin(b, &o.origin);
    b->uploader = backup_uploader_create(&o);
    b->prune = (struct backup_prune){.repo = &b->repo,
                                     .retention = b->options.retention,
                                     .requires_encryption = b->recipients != NULL};
    b->election = (struct agent_election){.driver = driver,
                                          .recipients_id = cms_recipients_id(b->recipients),
                                          .auth_key_id = backup_trust_key_id(&b->trust),
                                          .uploader = b->uploader,
                                          .monitor = &b->monitor,
                                          .distrust = &b->distrust,
                                          .tls = b->options.tls,
                                          .pool = b->options.pool};
    b->distrust = (struct distrust){.core = driver_core(driver),
                                    .repo = &b->repo,
                                    .uploader = b->uploader,
                                    .quorum_check = &b->quorum_check,
                                    .upstream = b->options.upstream};
    monitor_init(b);
    b->quorum_check = (struct quorum_check){.driver = driver,
                                            .uploader = b->uploader,
                                            .hashes.peers = b->options.peers,
                                            .timeout_ms = b->options.request_timeout_ms};
}

/* Invalid certificates fail the startup, so that a mistake never results in an unencrypted
 * backup. */
static int load_recipients(struct backup_agent *b, const struct objstore_options *o,
                           struct buf *error)
{
    if (b->options.encrypt_to == NULL || b->options.encrypt_to[0] == '\0') {
        log_warn(
            "the backup is not encrypted; anyone who can read the repository can read all data, "
            "including Kubernetes Secrets. Set --backup-encrypt-to=CERT.pem to encrypt it",
            LOG_STR("repository", o->url));
        return 0;
    }
    struct buf text = BUF_INIT;
    int err = cms_recipients_load(o->env->disk, b->options.encrypt_to, &b->recipients, &text);
    if (err != 0) {
        buf_printf(error, "--backup-encrypt-to: %s", buf_cstr(&text));
    }
    buf_deinit(&text);
    return err;
}

static int open_repository(struct backup_agent *b, const struct objstore_options *o,
                           struct buf *error)
{
    struct objstore *to;
    struct buf reason = BUF_INIT;
    int err = objstore_open(o, &to, &reason);
    if (err != 0) {
        buf_printf(error, "--backup-to: %s", buf_cstr(&reason));
    } else if ((err = load_recipients(b, o, &reason)) != 0 ||
               (err = backup_trust_load(&b->trust, o->env->disk, b->options.auth_key_files,
                                        &reason)) != 0) {
        cms_recipients_free(b->recipients);
        b->recipients = NULL;
        buf_append_slice(error, buf_slice(&reason));
        objstore_close(to);
    }
    buf_deinit(&reason);
    if (err == 0) {
        backup_agent_init(b, to);
    }
    return err;
}

int backup_agent_open(const struct backup_agent_options *o, struct backup_agent **out,
                      struct buf *error)
{
    struct backup_agent *b = mem_zalloc(sizeof(*b));
    int err = 0;
    b->options = *o;
    if (o->store != NULL) {
        backup_agent_init(b, o->store);
    } else if (o->to.url != NULL && o->to.url[0] != '\0') {
        err = open_repository(b, &o->to, error);
    }
    if (err != 0) {
        mem_free(b);
        return err;
    }
    *out = b;
    return 0;
}

void backup_agent_start(struct backup_agent *b)
{
    if (b->uploader != NULL) {
        backup_monitor_start(&b->monitor);
        agent_election_start(&b->election);
        backup_uploader_start(b->uploader);
    }
}

void backup_agent_prepare_stop(struct backup_agent *b)
{
    if (b->uploader != NULL && !b->is_draining) {
        b->is_draining = true;
        agent_election_resign(&b->election);
        quorum_check_stop(&b->quorum_check); /* while the peers are still reachable */
        backup_uploader_prepare_stop(b->uploader);
    }
}

static void on_quorum_check_drained(void *arg)
{
    struct backup_agent *b = arg;
    b->on_stopped(b->stopped_arg);
}

static void on_drained(void *arg)
{
    struct backup_agent *b = arg;
    ensure(b->repo.job_count == 0);
    quorum_check_drain(&b->quorum_check, on_quorum_check_drained, b);
}

static void on_uploader_stopped(void *arg)
{
    struct backup_agent *b = arg;
    ensure(!b->prune.is_busy && !b->monitor.presence_check.is_busy && !b->monitor.probe.is_busy);
    backup_repo_drain(&b->repo, on_drained, b);
}

void backup_agent_stop(struct backup_agent *b, void (*on_stopped)(void *arg), void *arg)
{
    if (b->uploader != NULL) {
        ensure(b->is_draining);
        agent_election_stop(&b->election);
        backup_monitor_stop(&b->monitor);
        distrust_stop(&b->distrust);
        backup_prune_stop(&b->prune);
        b->on_stopped = on_stopped;
        b->stopped_arg = arg;
        backup_uploader_stop(b->uploader, on_uploader_stopped, b);
    } else {
        on_stopped(arg);
    }
}

void backup_agent_deinit(struct backup_agent *b)
{
    if (b->uploader != NULL) {
        ensure(b->on_barrier == NULL && b->repo.job_count == 0);
        ensure(!b->quorum_check.is_local_pending);
        backup_uploader_destroy(b->uploader);
        objstore_close(b->store);
        cms_recipients_free(b->recipients);
        b->uploader = NULL;
    }
}

void backup_agent_close(struct backup_agent *b)
{
    if (b != NULL) {
        backup_agent_deinit(b);
        mem_free(b);
    }
}

struct tls_context *backup_agent_tls_context(const struct backup_agent *b)
{
    return b->store == NULL ? NULL : b->store->tls;
}

void backup_agent_collect(const struct backup_agent *b, struct metrics *m)
{
    struct backup_uploader_stats st;
    if (b->uploader == NULL) {
        return;
    }
    backup_uploader_stats(b->uploader, &st);
    const char *labels[] = {b->store->url};
    const struct {
        enum metric_id id;
        double value;
    } all[] = {
        {METRIC_BACKUP_CHECK_FAILED, b->monitor.presence_check.has_failed},
        {METRIC_BACKUP_CHECKED_TIMESTAMP_SECONDS, (double)b->monitor.presence_check.equal_s},
        {METRIC_BACKUP_FAILURES_TOTAL, (double)st.failures},
        {METRIC_BACKUP_GAPS_TOTAL, (double)st.gaps},
        {METRIC_BACKUP_BASE_TIMESTAMP_SECONDS, (double)st.base_s},
        {METRIC_BACKUP_INTACT_TIMESTAMP_SECONDS, (double)b->monitor.presence_check.intact_s},
        {METRIC_BACKUP_IS_UPLOADER, st.is_uploading},
        {METRIC_BACKUP_OBJECTS_TOTAL, (double)st.objects},
        {METRIC_BACKUP_SENT_BYTES_TOTAL, (double)st.bytes},
        {METRIC_BACKUP_SUPERSEDED, b->monitor.probe.is_superseded},
    };
    for (size_t i = 0; i < ARRAY_LEN(all); i++) {
        metric_set(metrics_with(m, all[i].id, labels), all[i].value);
    }
    backup_agent_collect_status(b, m);
}
