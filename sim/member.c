/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/member.h"

#include "auth/auth.h"
#include "auth/password.h"
#include "core/components.h"
#include "backup/uploader/agent_internal.h"
#include "base/err.h"
#include "base/thread_role.h"
#include "core/internal.h"
#include "mvcc/watch_internal.h"
#include "peer/peer.h"
#include "sim/bucket.h"
#include "sim/sim.h"

enum {
    REQUEST_TIMEOUT_MS = 7000,
    WATCH_PROGRESS_MS = 2000,
    BACKUP_MS = 4000,
    DIVERGENCE_CHECK_MS = 5000,
    BASE_BACKUP_AGE_S = 60,
    BACKUP_RETENTION_S = 86400,
    SEND_MAX = 512, /* capacity for one batch of filtered messages */
};

static void on_serving(void *arg)
{
    struct sim_member *m = arg;
    if (!m->is_retired) {
        m->events->on_ready(m->arg);
    }
}

/* slots_reap polls for this after each step. */
static void on_ended(void *arg)
{
    (void)arg;
}

static void on_fatal(void *arg, int err, const char *text)
{
    struct sim_member *m = arg;
    if (!m->is_retired) {
        m->events->on_fatal(m->arg, err, text);
    }
}

static void on_removed(void *arg)
{
    struct sim_member *m = arg;
    if (!m->is_retired) {
        m->events->on_removed(m->arg);
    }
}

static void on_messages(void *arg, const struct raft_message *messages, size_t count)
{
    struct sim_member *m = arg;
    /* too large for the stack; safe with one thread */
    static struct raft_message out[SEND_MAX];
    if (!m->is_retired && count <= SEND_MAX / 2) {
        count = m->events->on_send(m->arg, messages, count, out, SEND_MAX);
        messages = out;
    }
    peer_send(m->parts->transport, messages, count);
}

static const struct node_events events = {
    .on_serving = on_serving,
    .on_ended = on_ended,
    .on_fatal = on_fatal,
    .on_removed = on_removed,
    .on_messages = on_messages,
};

/* ---- S3: the index at startup, loaded or rebuilt, matches the records ---- */

struct record_reader {
    struct mvcc_source records;
    int err; /* last read result; may be an injected disk error */
};

static int next_record(void *arg, struct slice *key, struct slice *value)
{
    struct record_reader *r = arg;
    r->err = r->records.next(r->records.arg, key, value);
    return r->err;
}

static void check_index_at_start(const struct sim_member *m)
{
    struct core *c = driver_core(m->parts->driver);
    unsigned before = thread_role_set(THREAD_ALL);
    struct backend_view *v = backend_view_acquire(core_backend(c));
    struct mvcc_tx_source *src;
    if (mvcc_tx_source_open(backend_view_tx(v), &src) == 0) {
        struct record_reader r = {.records = mvcc_tx_source_of(src)};
        const struct mvcc_source records = {next_record, &r};
        ensure(mvcc_check_records(core_store(c), &records) || r.err != ERR_END);
        mvcc_tx_source_close(src);
    }
    backend_view_release(v);
    (void)thread_role_set(before);
}

int sim_member_create(const struct sim_member_config *config, struct sim_member **out,
                      struct buf *error)
{
    struct sim_member *m = mem_zalloc(sizeof(*m));
    m->host = config->host;
    m->events = config->events;
    m->arg = config->arg;
    struct node_config ac = {
        .env = sim_host_env(config->host),
        .driver = config->driver,
        .service = {.request_timeout_ms = REQUEST_TIMEOUT_MS,
                    .watch_progress_ms = WATCH_PROGRESS_MS,
                    .bcrypt_cost = AUTH_BCRYPT_COST_MIN},
        .corrupt_check_ms = config->corrupt_check_ms,
        .compact_hash_check_ms = config->compact_hash_check_ms,
        .tokens = {.spec = "simple"},
        .client_urls = {{config->is_hidden ? "http://0.0.0.0:12379" : "http://0.0.0.0:2379"}, 1},
        .peer_urls = {{"http://0.0.0.0:2380"}, 1},
        .backup_interval_ms = BACKUP_MS,
        .backup_base_age_s = BASE_BACKUP_AGE_S,
        .backup_piece_bytes = config->backup_piece_bytes,
        .backup_retention = {.points_s = BACKUP_RETENTION_S},
        .allows_insecure_extensions = true,
        .divergence_pause_ms = DIVERGENCE_CHECK_MS,
        .client_connections_max = config->connections_max,
        .events = &events,
        .arg = m,
    };
    if (config->bucket != NULL) {
        ac.backup_store = sim_bucket_open(config->bucket, ac.env, false);
    }
    int err = node_open(&ac, &m->node, error);
    if (err != 0) {
        if (ac.backup_store != NULL) {
            objstore_close(ac.backup_store);
        }
        mem_free(m);
        return err;
    }
    m->parts = node_parts(m->node);
    if (config->watch_scans_max != 0) {
        driver_watch_hub(m->parts->driver)->visits_max = config->watch_scans_max;
    }
    check_index_at_start(m);
    err = node_listen(m->node, error);
    ensure(err == 0); /* nothing else listens on this host */
    node_start(m->node);
    *out = m;
    return 0;
}

void sim_member_retire(struct sim_member *m)
{
    m->is_retired = true;
    if (m->parts->backup->store != NULL) {
        sim_bucket_cut(m->parts->backup->store, true);
    }
    node_stop(m->node);
}

void sim_member_destroy(struct sim_member *m)
{
    node_close(m->node);
    mem_free(m);
}

void sim_member_check(const struct sim_member *m)
{
    struct core *c = driver_core(m->parts->driver);
    core_check(c);
    mvcc_check(core_store(c));
    backend_check(core_backend(c));
    lessor_check(core_lessor(c));
    auth_store_check(core_auth(c));
    auth_tokens_check(m->parts->tokens);
    membership_check(core_members(c));
    watchable_check(driver_watch_hub(m->parts->driver));
    peer_transport_check(m->parts->transport);
}
