/* SPDX-License-Identifier: Apache-2.0
 *
 * Connects the backup uploader to the driver. See backup.h.
 */
#include "node/backup.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/err.h"
#include "base/log.h"
#include "core/db_access.h"

static struct core *core_of(void *arg)
{
    const struct node_backup *b = arg;
    return driver_core(b->driver);
}

static uint64_t upload_token(void *arg)
{
    const struct node_backup *b = arg;
    /* A new token makes the uploader read the repository again, which it must after a swap. */
    return b->election.token == 0 ? 0 : b->election.token + ((uint64_t)b->probe.swaps << 32);
}

static struct mvcc_store *store(void *arg)
{
    return core_store_for_backup(core_of(arg));
}

static struct backend_view *pin_view(void *arg, int64_t *out_first_buffered_rev)
{
    *out_first_buffered_rev = core_first_buffered_rev(core_of(arg));
    return core_pin_view(core_of(arg));
}

static struct bolt_corruption corruption(void *arg)
{
    return core_db_corruption(core_of(arg));
}

static void on_reply(struct core_request *r)
{
    struct node_backup *b = r->user;
    struct core_status st;
    struct core *core = core_of(b);
    core_status(core, &st);
    const struct backup_applied_state at = {
        st.rev, st.applied,
        backup_auth_version(core_auth_revision(core), core_auth_is_enabled(core))};
    b->on_barrier(b->barrier_user, r->err, &at);
}

static bool barrier(void *arg,
                    void (*done)(void *user, int err, const struct backup_applied_state *at),
                    void *user)
{
    struct node_backup *b = arg;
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
    driver_submit(b->driver, &b->barrier.req);
    return true;
}

static void start_prune(void *arg, uint64_t timeline_id, int64_t now_s)
{
    struct node_backup *b = arg;
    backup_prune_start(&b->prune, timeline_id, now_s);
}

/* Reads the record that a restore leaves: the timeline from which this cluster was restored. */
static void find_origin(const struct node_backup *b, struct backup_origin *out)
{
    struct env_disk *disk = driver_env(b->driver)->disk;
    int err = b->data_dir == NULL ? ERR_NOT_FOUND : backup_origin_load(disk, b->data_dir, out);
    if (err != 0 && err != ERR_NOT_FOUND) {
        log_warn("member/origin cannot be read: the backup will not say which one this cluster was "
                 "made of",
                 LOG_ERR(err));
    }
}

static void on_quorum_hash_stored(void *arg)
{
    const struct node_backup *b = arg;
    struct backup_uploader_position claim;
    if (b->on_verifiable != NULL && backup_uploader_get_position(b->uploader, &claim)) {
        char name[BACKUP_NAME_BYTES];
        char id[sizeof("0123456789abcdef")];
        (void)snprintf(id, sizeof(id), "%" PRIx64, claim.timeline_id);
        backup_timeline_path(&claim.timeline, id, name);
        b->on_verifiable(b->on_verifiable_arg, name);
    }
}

void node_backup_init(struct node_backup *b, struct objstore *to, uint64_t interval_ms,
                      struct driver *driver)
{
    struct core_status st;
    core_status(driver_core(driver), &st);
    b->driver = driver;
    b->store = to;
    b->interval_ms = interval_ms;
    b->repo = (struct backup_repo){.env = driver_env(driver), .store = to, .trust = b->trust};
    /* Without a key the member still verifies checksums, and reports that it lacks one. */
    b->repo.trust.allows_unauthenticated = b->trust.key_count == 0;
    struct backup_uploader_options o = {
        .env = driver_env(driver),
        .repo = &b->repo,
        .source = {upload_token, store, pin_view, corruption, barrier, b},
        .cluster_id = core_cluster_id(driver_core(driver)),
        .member_id = core_member_id(driver_core(driver)),
        .is_new = st.rev <= 1 && st.snapshot_index == 0 && st.committed <= RAFT_MEMBERS_MAX,
        .interval_ms = interval_ms,
        .base_max_age_s = b->base_age_s,
        .piece_bytes = b->piece_bytes,
        .snap_dir = driver_snap_dir(driver),
        .copy_above_bytes = st.quota > 0 ? (uint64_t)st.quota / 5 * 4 : 0,
        .prune = start_prune,
        .arg = b,
        .recipients = b->recipients,
    };
    find_origin(b, &o.origin);
    b->uploader = backup_uploader_create(&o);
    b->probe = (struct backup_probe){.env = o.env, .store = to, .cluster_id = o.cluster_id};
    b->prune = (struct backup_prune){
        .repo = &b->repo, .retention = b->retention, .requires_encryption = b->recipients != NULL};
    b->election = (struct node_election){.driver = driver,
                                         .recipients_id = cms_recipients_id(b->recipients),
                                         .auth_key_id = backup_trust_key_id(&b->trust),
                                         .uploader = b->uploader,
                                         .probe = &b->probe,
                                         .presence_check = &b->presence_check,
                                         .tls = b->tls,
                                         .pool = b->pool};
    b->presence_check = (struct backup_presence_check){
        .repo = &b->repo, .uploader = b->uploader, .probe = &b->probe};
    b->quorum_check = (struct quorum_check){.driver = driver,
                                            .uploader = b->uploader,
                                            .presence_check = &b->presence_check,
                                            .peers = b->peers,
                                            .timeout_ms = b->request_timeout_ms,
                                            .on_stored = on_quorum_hash_stored,
                                            .arg = b};
}

/* Invalid certificates fail the startup, so that a mistake never results in an unencrypted
 * backup. */
static int load_recipients(struct node_backup *b, const struct objstore_options *o,
                           struct buf *error)
{
    if (b->encrypt_to == NULL || b->encrypt_to[0] == '\0') {
        log_warn("the backup is not encrypted: whoever can read the store reads every key, Secrets "
                 "of Kubernetes among them; --backup-encrypt-to=CERT.pem changes that",
                 LOG_STR("store", o->url));
        return 0;
    }
    struct buf text = BUF_INIT;
    int err = cms_recipients_load(o->env->disk, b->encrypt_to, &b->recipients, &text);
    if (err != 0) {
        buf_printf(error, "--backup-encrypt-to: %s", buf_cstr(&text));
    }
    buf_deinit(&text);
    return err;
}

int node_backup_open(struct node_backup *b, const struct objstore_options *o, uint64_t interval_ms,
                     struct driver *driver, char text[DRIVER_TEXT_BYTES])
{
    if (o->url == NULL || o->url[0] == '\0') {
        return 0;
    }
    struct objstore *to;
    struct buf reason = BUF_INIT;
    int err = objstore_open(o, &to, &reason);
    if (err != 0) {
        (void)snprintf(text, DRIVER_TEXT_BYTES, "--backup-to: %s", buf_cstr(&reason));
    } else if ((err = load_recipients(b, o, &reason)) != 0 ||
               (err = backup_trust_load(&b->trust, o->env->disk, b->auth_key_files, &reason)) !=
                   0) {
        cms_recipients_free(b->recipients);
        b->recipients = NULL;
        (void)snprintf(text, DRIVER_TEXT_BYTES, "%s", buf_cstr(&reason));
        objstore_close(to);
    }
    buf_deinit(&reason);
    if (err == 0) {
        node_backup_init(b, to, interval_ms, driver);
    }
    return err;
}

void node_backup_start(struct node_backup *b)
{
    if (b->uploader != NULL) {
        backup_probe_start(&b->probe);
        node_election_start(&b->election);
        backup_uploader_start(b->uploader);
        backup_presence_check_start(&b->presence_check);
        quorum_check_start(&b->quorum_check);
    }
}

void node_backup_prepare_stop(struct node_backup *b)
{
    if (b->uploader != NULL && !b->is_draining) {
        b->is_draining = true;
        node_election_resign(&b->election);
        quorum_check_stop(&b->quorum_check); /* while the peers are still reachable */
        backup_uploader_prepare_stop(b->uploader);
    }
}

static void on_quorum_check_drained(void *arg)
{
    struct node_backup *b = arg;
    b->on_stopped(b->stopped_arg);
}

static void on_drained(void *arg)
{
    struct node_backup *b = arg;
    quorum_check_drain(&b->quorum_check, on_quorum_check_drained, b);
}

static void on_uploader_stopped(void *arg)
{
    struct node_backup *b = arg;
    backup_repo_drain(&b->repo, on_drained, b);
}

void node_backup_stop(struct node_backup *b, void (*on_stopped)(void *arg), void *arg)
{
    if (b->uploader != NULL) {
        node_election_stop(&b->election);
        backup_probe_stop(&b->probe);
        backup_prune_stop(&b->prune);
        backup_presence_check_stop(&b->presence_check);
        b->on_stopped = on_stopped;
        b->stopped_arg = arg;
        backup_uploader_stop(b->uploader, on_uploader_stopped, b);
    } else {
        on_stopped(arg);
    }
}

void node_backup_close(struct node_backup *b)
{
    if (b->uploader != NULL) {
        backup_uploader_destroy(b->uploader);
        objstore_close(b->store);
        cms_recipients_free(b->recipients);
        b->uploader = NULL;
    }
}

void node_backup_collect(const struct node_backup *b, struct metrics *m)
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
        {METRIC_BACKUP_CHECK_FAILED, b->presence_check.has_failed},
        {METRIC_BACKUP_CHECKED_TIMESTAMP_SECONDS, (double)b->presence_check.equal_s},
        {METRIC_BACKUP_FAILURES_TOTAL, (double)st.failures},
        {METRIC_BACKUP_HOLES_TOTAL, (double)st.gaps},
        {METRIC_BACKUP_IMAGE_TIMESTAMP_SECONDS, (double)st.base_s},
        {METRIC_BACKUP_INTACT_TIMESTAMP_SECONDS, (double)b->presence_check.intact_s},
        {METRIC_BACKUP_IS_SHIPPING, st.is_uploading},
        {METRIC_BACKUP_LAG_SECONDS, (double)st.lag_ms / 1e3},
        {METRIC_BACKUP_OBJECTS_TOTAL, (double)st.objects},
        {METRIC_BACKUP_REVISION, (double)st.revision},
        {METRIC_BACKUP_SENT_BYTES_TOTAL, (double)st.bytes},
        {METRIC_BACKUP_SUPERSEDED, b->probe.is_superseded},
    };
    for (size_t i = 0; i < ARRAY_LEN(all); i++) {
        metric_set(metrics_with(m, all[i].id, labels), all[i].value);
    }
    node_backup_collect_problems(b, m);
}
