/* SPDX-License-Identifier: Apache-2.0
 *
 * node/backup: see the header.
 */
#include "node/backup.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/err.h"
#include "base/log.h"

static struct core *core_of(void *arg)
{
    const struct assembly_backup *b = arg;
    return driver_core(b->driver);
}

static uint64_t turn(void *arg)
{
    const struct assembly_backup *b = arg;
    /* Another number makes the uploader read the repository again, which it must after a swap. */
    return b->turn.now == 0 ? 0 : b->turn.now + ((uint64_t)b->survey.swaps << 32);
}

static struct mvcc_store *store(void *arg)
{
    return core_store(core_of(arg));
}

static struct backend *backend(void *arg)
{
    return core_backend(core_of(arg));
}

static void on_reply(struct core_request *r)
{
    struct assembly_backup *b = r->user;
    struct core_status st;
    const struct auth_store *auth = core_auth(core_of(b));
    core_status(core_of(b), &st);
    const struct backup_position at = {
        st.rev, st.applied, backup_auth_version(auth_revision(auth), auth_is_enabled(auth))};
    b->on_barrier(b->barrier_user, r->err, &at);
}

static bool barrier(void *arg, void (*done)(void *user, int err, const struct backup_position *at),
                    void *user)
{
    struct assembly_backup *b = arg;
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

static void sweep(void *arg, uint64_t timeline_id, int64_t now_s)
{
    struct assembly_backup *b = arg;
    backup_sweep_start(&b->sweep, timeline_id, now_s);
}

/* What a restore has left behind: this cluster was made of that life. */
static void origin_find(const struct assembly_backup *b, struct backup_origin *out)
{
    struct env_disk *disk = driver_env(b->driver)->disk;
    int err = b->data_dir == NULL ? ERR_NOT_FOUND : backup_origin_find(disk, b->data_dir, out);
    if (err != 0 && err != ERR_NOT_FOUND) {
        log_warn("member/origin cannot be read: the backup will not say which one this cluster was "
                 "made of",
                 LOG_ERR(err));
    }
}

static void on_proved(void *arg)
{
    const struct assembly_backup *b = arg;
    struct backup_ship_claim claim;
    if (b->on_proved != NULL && backup_ship_claims(b->ship, &claim)) {
        char name[BACKUP_NAME_BYTES];
        char id[sizeof("0123456789abcdef")];
        (void)snprintf(id, sizeof(id), "%" PRIx64, claim.timeline_id);
        backup_life_under(&claim.life, id, name);
        b->on_proved(b->on_proved_arg, name);
    }
}

void assembly_backup_begin(struct assembly_backup *b, struct object_store *to, uint64_t interval_ms,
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
    struct backup_ship_options o = {
        .env = driver_env(driver),
        .repo = &b->repo,
        .source = {turn, store, backend, barrier, b},
        .cluster_id = core_cluster_id(driver_core(driver)),
        .member_id = core_member_id(driver_core(driver)),
        .is_new = st.rev <= 1 && st.snapshot_index == 0 && st.committed <= RAFT_MEMBERS_MAX,
        .interval_ms = interval_ms,
        .image_age_s = b->image_age_s,
        .piece_bytes = b->piece_bytes,
        .snap_dir = driver_snap_dir(driver),
        .copy_above_bytes = st.quota > 0 ? (uint64_t)st.quota / 5 * 4 : 0,
        .sweep = sweep,
        .arg = b,
        .readers = b->readers,
    };
    origin_find(b, &o.origin);
    b->ship = backup_ship_create(&o);
    b->survey = (struct backup_survey){.env = o.env, .store = to, .cluster_id = o.cluster_id};
    b->sweep = (struct backup_sweep){
        .repo = &b->repo, .keep = b->keep, .requires_encryption = b->readers != NULL};
    b->turn = (struct assembly_turn){.driver = driver,
                                     .recipients_id = cms_readers_id(b->readers),
                                     .auth_key_id = backup_trust_key_id(&b->trust),
                                     .ship = b->ship,
                                     .survey = &b->survey,
                                     .audit = &b->audit,
                                     .tls = b->tls,
                                     .pool = b->pool};
    b->audit = (struct backup_audit){.repo = &b->repo, .ship = b->ship, .survey = &b->survey};
    b->prove = (struct assembly_prove){.driver = driver,
                                       .ship = b->ship,
                                       .audit = &b->audit,
                                       .peers = b->peers,
                                       .timeout_ms = b->ask_timeout_ms,
                                       .on_proved = on_proved,
                                       .arg = b};
}

/* Never plain because of a mistake: what cannot be encrypted to does not start. */
static int readers_open(struct assembly_backup *b, const struct object_options *o, struct buf *why)
{
    if (b->encrypt_to == NULL || b->encrypt_to[0] == '\0') {
        log_warn("the backup is not encrypted: whoever can read the store reads every key, Secrets "
                 "of Kubernetes among them; --backup-encrypt-to=CERT.pem changes that",
                 LOG_STR("store", o->url));
        return 0;
    }
    struct buf text = BUF_INIT;
    int err = cms_readers_load(o->env->disk, b->encrypt_to, &b->readers, &text);
    if (err != 0) {
        buf_printf(why, "--backup-encrypt-to: %s", buf_cstr(&text));
    }
    buf_deinit(&text);
    return err;
}

int assembly_backup_open(struct assembly_backup *b, const struct object_options *o,
                         uint64_t interval_ms, struct driver *driver, char text[DRIVER_TEXT_BYTES])
{
    if (o->url == NULL || o->url[0] == '\0') {
        return 0;
    }
    struct object_store *to;
    struct buf why = BUF_INIT;
    int err = object_open(o, &to, &why);
    if (err != 0) {
        (void)snprintf(text, DRIVER_TEXT_BYTES, "--backup-to: %s", buf_cstr(&why));
    } else if ((err = readers_open(b, o, &why)) != 0 ||
               (err = backup_trust_load(&b->trust, o->env->disk, b->auth_key_files, &why)) != 0) {
        cms_readers_free(b->readers);
        b->readers = NULL;
        (void)snprintf(text, DRIVER_TEXT_BYTES, "%s", buf_cstr(&why));
        object_close(to);
    }
    buf_deinit(&why);
    if (err == 0) {
        assembly_backup_begin(b, to, interval_ms, driver);
    }
    return err;
}

void assembly_backup_start(struct assembly_backup *b)
{
    if (b->ship != NULL) {
        backup_survey_start(&b->survey);
        assembly_turn_start(&b->turn);
        backup_ship_start(b->ship);
        backup_audit_start(&b->audit);
        assembly_prove_start(&b->prove);
    }
}

void assembly_backup_leave(struct assembly_backup *b)
{
    if (b->ship != NULL && !b->is_leaving) {
        b->is_leaving = true;
        assembly_turn_leave(&b->turn);
        assembly_prove_stop(&b->prove); /* while the others can still be reached */
        backup_ship_leave(b->ship);
    }
}

static void on_prove_idle(void *arg)
{
    struct assembly_backup *b = arg;
    b->on_stopped(b->stopped_arg);
}

static void on_drained(void *arg)
{
    struct assembly_backup *b = arg;
    assembly_prove_end(&b->prove, on_prove_idle, b);
}

static void on_ship_stopped(void *arg)
{
    struct assembly_backup *b = arg;
    backup_repo_drain(&b->repo, on_drained, b);
}

void assembly_backup_stop(struct assembly_backup *b, void (*on_stopped)(void *arg), void *arg)
{
    if (b->ship != NULL) {
        assembly_turn_stop(&b->turn);
        backup_survey_stop(&b->survey);
        backup_sweep_stop(&b->sweep);
        backup_audit_stop(&b->audit);
        b->on_stopped = on_stopped;
        b->stopped_arg = arg;
        backup_ship_stop(b->ship, on_ship_stopped, b);
    } else {
        on_stopped(arg);
    }
}

void assembly_backup_close(struct assembly_backup *b)
{
    if (b->ship != NULL) {
        backup_ship_destroy(b->ship);
        object_close(b->store);
        cms_readers_free(b->readers);
        b->ship = NULL;
    }
}

void assembly_backup_collect(const struct assembly_backup *b, struct metrics *m)
{
    struct backup_ship_stats st;
    if (b->ship == NULL) {
        return;
    }
    backup_ship_stats(b->ship, &st);
    const char *labels[] = {b->store->url};
    const struct {
        enum metric_id id;
        double value;
    } all[] = {
        {METRIC_BACKUP_CHECK_FAILED, b->audit.has_failed},
        {METRIC_BACKUP_CHECKED_TIMESTAMP_SECONDS, (double)b->audit.checked_s},
        {METRIC_BACKUP_FAILURES_TOTAL, (double)st.failures},
        {METRIC_BACKUP_HOLES_TOTAL, (double)st.holes},
        {METRIC_BACKUP_IMAGE_TIMESTAMP_SECONDS, (double)st.image_s},
        {METRIC_BACKUP_INTACT_TIMESTAMP_SECONDS, (double)b->audit.intact_s},
        {METRIC_BACKUP_IS_SHIPPING, st.is_shipping},
        {METRIC_BACKUP_LAG_SECONDS, (double)st.lag_ms / 1e3},
        {METRIC_BACKUP_OBJECTS_TOTAL, (double)st.objects},
        {METRIC_BACKUP_REVISION, (double)st.revision},
        {METRIC_BACKUP_SENT_BYTES_TOTAL, (double)st.bytes},
        {METRIC_BACKUP_SUPERSEDED, b->survey.is_superseded},
    };
    for (size_t i = 0; i < ARRAY_LEN(all); i++) {
        metric_set(metrics_with(m, all[i].id, labels), all[i].value);
    }
    assembly_backup_collect_problems(b, m);
}
