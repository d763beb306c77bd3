/* SPDX-License-Identifier: Apache-2.0
 *
 * node/repair: see the header.
 */
#include "node/repair.h"

#include <stdio.h>

#include "node/internal.h"
#include "base/bytes.h"
#include "base/limits.h"
#include "base/log.h"
#include "driver/repair.h"
#include "wire/kv.h"

#define WITHOUT_QUORUM                                                                             \
    "; the others need a quorum, for nothing here shows that the WAL is whole "                    \
    "(who knows that it is: --repair-without-quorum)"

enum {
    LOOK_MS = 100,
    ASK_MS = 3000,
    AGAIN_MS = 500,     /* behind a refusal */
    BEGIN_MS = 3000,    /* from a promise to its first bytes; later ones are welcome, too */
    WAIT_ELECTIONS = 5, /* this member may have led */
    TELL_MS = 10000,
    SAID_BYTES = 160,
    STOP_GRACE_MS = 500,
};

struct repair {
    const struct assembly_config *config;
    struct env *env;
    struct repair_log log;
    struct peer_transport *transport;
    struct net_server *net;
    struct env_timer timer;
    struct net_ask *ask; /* NULL: none is open */
    uint64_t asked;      /* the member, last */
    uint64_t ask_ms;     /* the next one, not before */
    uint64_t wait_ms;
    uint64_t end_ms;
    uint64_t tell_ms;
    unsigned transfers; /* that were promised */
    /* What has come. */
    bool has_database;
    struct raft_message message;
    struct raft_snapshot snapshot;
    struct buf v2_json;
    struct env_job job;
    /* The end. */
    int err;
    char text[DRIVER_TEXT_BYTES]; /* what stands against it so far */
    assembly_repair_fn on_ended;
    void *arg;
};

/* ---- the end ---- */

static void repair_free(struct repair *r)
{
    net_server_destroy(r->net);
    peer_transport_destroy(r->transport);
    repair_log_close(&r->log);
    buf_deinit(&r->v2_json);
    mem_free(r);
}

static void install_run(struct env_job *job)
{
    struct repair *r = container_of(job, struct repair, job);
    if (!r->has_database) {
        r->err = ERR_TIMED_OUT;
        return;
    }
    r->err = repair_log_install(&r->log, &r->message, buf_slice(&r->v2_json));
    (void)snprintf(r->text, sizeof(r->text), "one has come, but cannot be put in place: %s",
                   err_text(r->err));
}

static void install_done(struct env_job *job)
{
    struct repair *r = container_of(job, struct repair, job);
    const struct repair was = *r;
    repair_free(r); /* first: who hears of it wants the log */
    was.on_ended(was.arg, was.err, was.err != 0 ? was.text : "");
}

static void on_idle(void *arg)
{
    struct repair *r = arg;
    r->job.run = install_run;
    r->job.done = install_done;
    r->env->exec->ops->submit(r->env->exec, ENV_LANE_LOG, &r->job);
}

static void on_port_closed(void *arg)
{
    struct repair *r = arg;
    peer_transport_when_idle(r->transport, on_idle, r);
}

static void port_close(struct repair *r)
{
    if (r->ask != NULL) {
        net_ask_cancel(r->ask);
    }
    peer_transport_stop(r->transport);
    net_server_stop(r->net, STOP_GRACE_MS, on_port_closed, r);
}

/* ---- what comes ---- */

static int on_snapshot(void *arg, const struct peer_snapshot_in *in)
{
    struct repair *r = arg;
    int err = r->has_database ? ERR_EXISTS : repair_log_fits(&r->log, in->message);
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
    return 0; /* as if it were lost on the way */
}

static bool is_removed(void *arg, uint64_t id)
{
    (void)arg, (void)id;
    return false;
}

/* Reports are for raft, and there is none. */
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

/* ---- asking ---- */

static bool needs_quorum(const struct repair *r)
{
    return !r->log.is_vouched_for && !r->config->repairs_without_quorum;
}

static void refusal_note(struct repair *r, const struct net_answer *a)
{
    const struct strs *urls = peer_urls(r->transport, r->asked);
    struct buf said = BUF_INIT;
    if (a->err != 0) {
        buf_append_cstr(&said, err_text(a->err));
    } else if (a->status == 404) {
        buf_append_cstr(&said, "it is an etcd or an older Cairn");
    } else {
        buf_append(&said, a->body.data, a->body.len < SAID_BYTES ? a->body.len : SAID_BYTES);
    }
    const char *words = buf_cstr(&said);
    (void)snprintf(r->text, sizeof(r->text), "%s gives none: %.*s%s", urls->items[0],
                   (int)strcspn(words, "\n"), words,
                   a->status == 403  ? " (or with --backup-plain-peers)"
                   : needs_quorum(r) ? WITHOUT_QUORUM
                                     : "");
    buf_deinit(&said);
}

static void on_answer(void *arg, const struct net_answer *a)
{
    struct repair *r = arg;
    bool is_promised = a->err == 0 && a->status == 200;
    r->ask = NULL;
    r->ask_ms = env_mono_ms(r->env) + (is_promised ? BEGIN_MS : AGAIN_MS);
    if (is_promised) {
        r->transfers++;
        (void)snprintf(r->text, sizeof(r->text),
                       "none has come whole; the logs here and there say why");
    } else {
        refusal_note(r, a);
    }
}

/* Of those who have called, the one behind who was asked last; 0: nobody has. */
static uint64_t next_member(const struct repair *r)
{
    struct peer_status all[LIMIT_PEER_REMOTES];
    size_t count = peer_statuses(r->transport, all, ARRAY_LEN(all));
    ensure(count <= ARRAY_LEN(all));
    for (size_t i = 0; i < count; i++) {
        if (all[i].id > r->asked) {
            return all[i].id;
        }
    }
    return count > 0 ? all[0].id : 0;
}

static void ask_next(struct repair *r)
{
    r->asked = next_member(r);
    if (r->asked == 0 || peer_urls(r->transport, r->asked)->count == 0) {
        return;
    }
    struct buf body = BUF_INIT;
    wire_append_u64(&body, 1, r->log.ids.node_id);
    wire_append_u64(&body, 2, r->log.least);
    wire_append_u64(&body, 3, needs_quorum(r));
    const struct net_question q = {
        .env = r->env,
        .tls = r->config->peer_dial_tls,
        .urls = peer_urls(r->transport, r->asked),
        .method = "POST",
        .path = "/cairn/database",
        .body = buf_slice(&body),
        .cluster_id = r->log.ids.cluster_id,
        .url_timeout_ms = ASK_MS,
        .takes_any_status = true,
        .on_answer = on_answer,
        .arg = r,
    };
    r->ask = net_ask_start(&q);
    buf_deinit(&body);
}

static void on_timer(struct env_timer *t)
{
    struct repair *r = container_of(t, struct repair, timer);
    uint64_t now = env_mono_ms(r->env), bytes;
    if (!r->has_database && peer_is_receiving(r->transport, &bytes)) {
        r->end_ms = now + r->wait_ms;
        if (now >= r->tell_ms) {
            r->tell_ms = now + TELL_MS;
            log_info("another member's database is coming", LOG_U64("bytes-so-far", bytes));
        }
    } else if (r->has_database || now >= r->end_ms) {
        port_close(r);
        return;
    } else if (r->ask == NULL && now >= r->ask_ms && r->transfers < REPAIR_TRANSFERS_MAX) {
        ask_next(r);
    }
    r->env->exec->ops->timer_start(r->env->exec, &r->timer, LOOK_MS);
}

/* ---- the beginning ---- */

static int port_open(struct repair *r, char *text)
{
    static const struct strs none = {NULL, 0};
    const struct assembly_config *c = r->config;
    struct peer_config pc = assembly_peer_config(c);
    pc.local_id = r->log.ids.node_id;
    pc.cluster_id = r->log.ids.cluster_id;
    pc.level = level_fixed(LEVEL_NEW);
    pc.urls = &none;
    pc.snap_dir = r->log.snap_dir;
    pc.is_repairing = true;
    pc.events = &events;
    pc.arg = r;
    r->transport = peer_transport_create(&pc);
    r->net = assembly_peer_server_create(c);
    return assembly_listen_peers(c, r->net, r->transport, text);
}

int assembly_repair_start(const struct assembly_config *config, assembly_repair_fn on_ended,
                          void *arg, char text[DRIVER_TEXT_BYTES])
{
    struct driver_config dc = config->driver;
    struct repair *r = mem_zalloc(sizeof(*r));
    dc.env = config->env;
    int err = repair_log_open(&dc, &r->log, text);
    if (err != 0) {
        mem_free(r);
        return err;
    }
    r->config = config;
    r->env = config->env;
    r->on_ended = on_ended;
    r->arg = arg;
    err = port_open(r, text);
    if (err != 0) {
        repair_free(r);
        return err;
    }
    (void)snprintf(r->text, sizeof(r->text), "no other member has called");
    r->wait_ms = u64_max(REPAIR_WAIT_MS, WAIT_ELECTIONS * (uint64_t)dc.election_ms);
    r->end_ms = env_mono_ms(r->env) + r->wait_ms;
    r->timer.fire = on_timer;
    r->env->exec->ops->timer_start(r->env->exec, &r->timer, LOOK_MS);
    return 0;
}
