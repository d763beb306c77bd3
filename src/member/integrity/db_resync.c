/* SPDX-License-Identifier: Apache-2.0
 *
 * Fetches another member's database before startup. db_resync.h describes the design.
 *
 * Invariants: at most one request is in flight, and none starts after a database has arrived. The
 * database is installed on the WAL thread, after polling has ended.
 */
#include "integrity/db_resync.h"

#include <stdio.h>

#include "base/bytes.h"
#include "base/limits.h"
#include "base/log.h"
#include "base/thread_role.h"
#include "integrity/corrupt_db_replace.h"
#include "net/http_request.h"
#include "wire/kv.h"

#define WITHOUT_QUORUM                                                                             \
    "; the other members need a quorum, because this member's WAL cannot be verified as complete " \
    "(if you are sure that it is, use --repair-without-quorum)"

enum {
    POLL_MS = 100,
    REQUEST_TIMEOUT_MS = 3000,
    RETRY_MS = 500, /* after a rejection */
    /* from an accepted request to its first bytes; a later transfer is still used */
    TRANSFER_START_MS = 3000,
    WAIT_ELECTIONS = 5, /* the others may need an election if this member was the leader */
    LOG_INTERVAL_MS = 10000,
    REASON_BYTES = 160,
    STOP_GRACE_MS = 500,
};

struct resync {
    struct db_resync_options options;
    struct env *env;
    struct db_replace replace;
    struct peer_transport *transport;
    struct net_server *net;
    struct env_timer timer;
    struct net_request_handle *request; /* NULL: no request is in flight */
    uint64_t peer_id;                   /* of the last request */
    uint64_t next_request_ms;           /* earliest time of the next request */
    uint64_t wait_ms;
    uint64_t deadline_ms;
    uint64_t next_log_ms;
    unsigned transfers; /* requests that a peer accepted */
    /* The received snapshot. */
    bool is_forbidden; /* `text` is about a response with status 403 */
    bool has_database;
    struct raft_message message;
    struct raft_snapshot snapshot;
    struct buf v2_json;
    struct env_job job;
    /* The result. */
    int err;
    char text[DRIVER_TEXT_BYTES]; /* the reason for the failure so far */
    db_resync_fn on_ended;
    void *arg;
};

/* ---- completion ---- */

static void resync_free(struct resync *r)
{
    net_server_destroy(r->net);
    peer_transport_destroy(r->transport);
    db_replace_close(&r->replace);
    buf_deinit(&r->v2_json);
    mem_free(r);
}

static void install_run(struct env_job *job)
{
    struct resync *r = container_of(job, struct resync, job);
    assert_thread(THREAD_WAL);
    if (!r->has_database) {
        r->err = ERR_TIMED_OUT;
        return;
    }
    r->err = db_replace_install(&r->replace, &r->message, buf_slice(&r->v2_json));
    (void)snprintf(r->text, sizeof(r->text), "received a database but failed to install it: %s",
                   err_text(r->err));
}

static void install_done(struct env_job *job)
{
    struct resync *r = container_of(job, struct resync, job);
    ensure(r->err != 0 || r->has_database);
    const struct resync copy = *r;
    resync_free(r); /* first, because the callback opens the WAL */
    copy.on_ended(copy.arg, copy.err, copy.err != 0 ? copy.text : "");
}

static void on_idle(void *arg)
{
    struct resync *r = arg;
    ensure(!r->timer.is_active && r->job.run == NULL);
    r->job.run = install_run;
    r->job.done = install_done;
    r->env->exec->ops->submit(r->env->exec, ENV_THREAD_WAL, &r->job);
}

static void on_port_closed(void *arg)
{
    struct resync *r = arg;
    peer_transport_when_idle(r->transport, on_idle, r);
}

static void port_close(struct resync *r)
{
    if (r->request != NULL) {
        net_request_cancel(r->request);
    }
    peer_transport_stop(r->transport);
    net_server_stop(r->net, STOP_GRACE_MS, on_port_closed, r);
}

/* ---- transport events ---- */

static int on_snapshot(void *arg, const struct peer_snapshot_in *in)
{
    struct resync *r = arg;
    int err = r->has_database ? ERR_EXISTS : db_replace_check(&r->replace, in->message);
    if (err != 0) {
        return err;
    }
    r->has_database = true;
    r->snapshot.meta = in->message->snapshot->meta;
    r->message = (struct raft_message){
        .from = in->message->from, .term = in->message->term, .snapshot = &r->snapshot};
    buf_append_slice(&r->v2_json, in->v2_json);
    return 0;
}

static int on_message(void *arg, const struct raft_message *m)
{
    (void)arg, (void)m;
    return 0; /* dropped, like a lost message */
}

static bool is_removed(void *arg, uint64_t id)
{
    (void)arg, (void)id;
    return false;
}

/* These reports are for Raft, which is not running. */
static void ignore(void *arg)
{
    (void)arg;
}

static void ignore_member(void *arg, uint64_t id)
{
    (void)arg, (void)id;
}

static void ignore_state(void *arg, uint64_t id, bool state)
{
    (void)arg, (void)id, (void)state;
}

static const struct peer_events events = {
    .on_message = on_message,
    .on_snapshot = on_snapshot,
    .is_removed = is_removed,
    .on_unreachable = ignore_member,
    .on_snapshot_status = ignore_state,
    .on_active = ignore_state,
    .on_removed = ignore,
};

/* ---- requests ---- */

static bool needs_quorum(const struct resync *r)
{
    return !r->replace.is_wal_confirmed && !r->options.repairs_without_quorum;
}

static void record_rejection(struct resync *r, const struct net_response *a)
{
    const struct strv *urls = peer_urls(r->transport, r->peer_id);
    struct buf reason = BUF_INIT;
    /* Without a quorum, the sender's linearizable read fails (400) or outlasts the request. */
    bool lacks_quorum = needs_quorum(r) && (a->status == 400 || a->err == ERR_TIMED_OUT);
    if (a->err != 0 && r->is_forbidden) {
        return; /* a member's refusal explains more than a failed connection */
    }
    r->is_forbidden = a->status == 403;
    if (a->err != 0) {
        buf_append_cstr(&reason, a->tls_error[0] != '\0' ? a->tls_error : err_text(a->err));
    } else if (a->status == 404) {
        buf_append_cstr(&reason, "it runs etcd or an older version of Cairn");
    } else {
        buf_append(&reason, a->body.data, a->body.len < REASON_BYTES ? a->body.len : REASON_BYTES);
    }
    const char *reason_text = buf_cstr(&reason);
    const char *hint = "";
    if (a->status == 403) {
        hint = " (or with --peer-allow-insecure-extensions)";
    } else if (lacks_quorum) {
        hint = WITHOUT_QUORUM;
    }
    (void)snprintf(r->text, sizeof(r->text), "%s did not send its database: %.*s%s", urls->items[0],
                   (int)strcspn(reason_text, "\n"), reason_text, hint);
    buf_deinit(&reason);
}

static void on_response(void *arg, const struct net_response *a)
{
    struct resync *r = arg;
    ensure(r->request != NULL && r->transfers < DB_RESYNC_TRANSFERS_MAX);
    bool is_accepted = a->err == 0 && a->status == 200;
    r->request = NULL;
    r->next_request_ms = env_mono_ms(r->env) + (is_accepted ? TRANSFER_START_MS : RETRY_MS);
    if (is_accepted) {
        r->transfers++;
        (void)snprintf(r->text, sizeof(r->text),
                       "no transfer completed; check the logs of this member and of the sender");
    } else {
        record_rejection(r, a);
    }
}

/* Returns the next connected peer in round-robin order, or 0 if none has connected. */
static uint64_t next_member(const struct resync *r)
{
    struct peer_status all[LIMIT_PEER_REMOTES];
    size_t count = peer_statuses(r->transport, all, ARRAY_LEN(all));
    ensure(count <= ARRAY_LEN(all));
    for (size_t i = 0; i < count; i++) {
        if (all[i].id > r->peer_id) {
            return all[i].id;
        }
    }
    return count > 0 ? all[0].id : 0;
}

static void request_next(struct resync *r)
{
    ensure(r->request == NULL && !r->has_database);
    r->peer_id = next_member(r);
    if (r->peer_id == 0 || peer_urls(r->transport, r->peer_id)->count == 0) {
        return;
    }
    struct buf body = BUF_INIT;
    wire_append_u64(&body, 1, r->replace.ids.node_id);
    wire_append_u64(&body, 2, r->replace.min_index);
    wire_append_u64(&body, 3, needs_quorum(r));
    const struct net_request q = {
        .env = r->env,
        .tls = r->options.peer.tls,
        .urls = peer_urls(r->transport, r->peer_id),
        .method = "POST",
        .path = "/cairn/database",
        .body = buf_slice(&body),
        .cluster_id = r->replace.ids.cluster_id,
        .url_timeout_ms = REQUEST_TIMEOUT_MS,
        .accepts_any_status = true,
        .on_response = on_response,
        .arg = r,
    };
    r->request = net_request_start(&q);
    buf_deinit(&body);
}

static void on_timer(struct env_timer *t)
{
    struct resync *r = container_of(t, struct resync, timer);
    uint64_t now = env_mono_ms(r->env), bytes;
    if (!r->has_database && peer_is_receiving(r->transport, &bytes)) {
        r->deadline_ms = now + r->wait_ms;
        if (now >= r->next_log_ms) {
            r->next_log_ms = now + LOG_INTERVAL_MS;
            log_info("receiving a database from another member", LOG_U64("received-bytes", bytes));
        }
    } else if (r->has_database || now >= r->deadline_ms) {
        port_close(r);
        return;
    } else if (r->request == NULL && now >= r->next_request_ms &&
               r->transfers < DB_RESYNC_TRANSFERS_MAX) {
        request_next(r);
    }
    r->env->exec->ops->timer_start(r->env->exec, &r->timer, POLL_MS);
}

/* ---- start ---- */

static int port_open(struct resync *r, struct buf *error)
{
    static const struct strv none = {NULL, 0};
    struct peer_config pc = r->options.peer;
    pc.local_id = r->replace.ids.node_id;
    pc.cluster_id = r->replace.ids.cluster_id;
    pc.compat = compat_fixed(COMPAT_LATEST);
    pc.urls = &none;
    pc.snap_dir = r->replace.snap_dir;
    pc.is_resyncing = true;
    pc.events = &events;
    pc.arg = r;
    r->transport = peer_transport_create(&pc);
    r->net = net_server_create(&r->options.server);
    return r->options.listen(r->options.listen_arg, r->net, r->transport, error);
}

int db_resync_start(const struct db_resync_options *o, db_resync_fn on_ended, void *arg,
                    struct buf *error)
{
    struct resync *r = mem_zalloc(sizeof(*r));
    int err = db_replace_open(&o->driver, &r->replace, error);
    if (err != 0) {
        mem_free(r);
        return err;
    }
    r->options = *o;
    r->env = o->driver.env;
    r->on_ended = on_ended;
    r->arg = arg;
    err = port_open(r, error);
    if (err != 0) {
        resync_free(r);
        return err;
    }
    (void)snprintf(r->text, sizeof(r->text), "no other member has connected");
    r->wait_ms = u64_max(DB_RESYNC_WAIT_MS, WAIT_ELECTIONS * (uint64_t)o->driver.election_ms);
    r->deadline_ms = env_mono_ms(r->env) + r->wait_ms;
    r->timer.fire = on_timer;
    r->env->exec->ops->timer_start(r->env->exec, &r->timer, POLL_MS);
    return 0;
}
