/* SPDX-License-Identifier: Apache-2.0
 *
 * node/peers: the member among others: driver and service on one side, the transport on the
 * other.
 *
 *     driver --messages, snapshots, changes of members--> transport
 *     transport --messages, snapshots, reports---------> driver
 *     service, driver --questions----------------------> net/ask
 *
 * See         peer-protocol 2, 6; test/e2e/members_test.py.
 */
#include "node/internal.h"
#include "base/log.h"
#include "bolt/bolt.h"
#include "membership/peer_body.h"

/* Headers: as etcd's peer listeners. */
enum { STOP_GRACE_MS = 500, VERSION_TIMEOUT_MS = 3000, HEADER_TIMEOUT_MS = 5000 };

/* ---- transport -> driver ---- */

static int on_message(void *arg, const struct raft_message *m)
{
    struct assembly *a = arg;
    return driver_message(a->parts.driver, m);
}

static int on_snapshot(void *arg, const struct peer_snapshot_in *in)
{
    struct assembly *a = arg;
    return driver_snapshot_received(a->parts.driver, in->message, in->v2_json);
}

static bool is_removed(void *arg, uint64_t id)
{
    struct assembly *a = arg;
    return membership_is_removed(core_members(driver_core(a->parts.driver)), id);
}

static void on_unreachable(void *arg, uint64_t id)
{
    struct assembly *a = arg;
    driver_unreachable(a->parts.driver, id);
}

static void on_snapshot_status(void *arg, uint64_t id, bool has_failed)
{
    struct assembly *a = arg;
    driver_snapshot_status(a->parts.driver, id, has_failed);
}

static void on_active(void *arg, uint64_t id, bool is_active)
{
    struct assembly *a = arg;
    a->peers_changed_ms = env_mono_ms(a->config.env);
    driver_peer_active(a->parts.driver, id, is_active);
}

static void on_gone(void *arg, uint64_t id)
{
    struct assembly *a = arg;
    driver_peer_gone(a->parts.driver, id);
}

/* Said by the log that it applies, or by another member. */
static void on_removed(void *arg)
{
    struct assembly *a = arg;
    log_error("server error", LOG_STR("error", "the member has been permanently removed from the "
                                               "cluster"));
    log_error("data-dir used by this member must be removed");
    if (a->config.events->on_removed != NULL) {
        a->config.events->on_removed(a->config.arg);
    }
    assembly_stop(a);
}

static void on_rtt(void *arg, uint64_t id, uint64_t ns)
{
    struct assembly *a = arg;
    if (a->config.events->on_rtt != NULL) {
        a->config.events->on_rtt(a->config.arg, id, ns);
    }
}

static const struct peer_events events = {
    .on_message = on_message,
    .on_snapshot = on_snapshot,
    .is_removed = is_removed,
    .on_unreachable = on_unreachable,
    .on_snapshot_status = on_snapshot_status,
    .on_active = on_active,
    .on_gone = on_gone,
    .on_removed = on_removed,
    .on_rtt = on_rtt,
};

/* ---- driver -> transport ---- */

static void on_messages(void *arg, const struct raft_message *messages, size_t count)
{
    struct assembly *a = arg;
    if (a->config.events->on_messages != NULL) {
        a->config.events->on_messages(a->config.arg, messages, count);
    } else {
        peer_send(a->parts.transport, messages, count);
    }
}

struct snapshot_source {
    struct backend_view *view;
    struct bolt_scrub verified;
};

/* The sender verifies the pages: an etcd would accept corrupt ones, and the receiver cannot repair them. */
static int view_read(void *arg, uint64_t off, void *dst, size_t len)
{
    struct snapshot_source *source = arg;
    return bolt_copy_read_verified(backend_view_tx(source->view), &source->verified, off, dst, len);
}

static void view_release(void *arg)
{
    struct snapshot_source *source = arg;
    bolt_scrub_deinit(&source->verified);
    backend_view_unpin(source->view);
    mem_free(source);
}

static void on_send_snapshot(void *arg, const struct driver_snapshot *s)
{
    struct assembly *a = arg;
    struct snapshot_source *source = mem_zalloc(sizeof(*source));
    source->view = s->view;
    bolt_scrub_init(&source->verified);
    struct peer_snapshot out = {
        .message = s->message,
        .meta = s->meta,
        .v2_json = s->v2_json,
        .db_bytes = bolt_tx_size_bytes(backend_view_tx(s->view)),
        .is_for_repair = s->is_for_repair,
        .read = view_read,
        .release = view_release,
        .arg = source,
    };
    peer_send_snapshot(a->parts.transport, &out);
}

static const struct strs *own_urls(const struct assembly *a)
{
    struct core *core = driver_core(a->parts.driver);
    const struct member *m = membership_find(core_members(core), core_member_id(core));
    return m != NULL ? &m->peer_urls : NULL;
}

static void on_members_changed(void *arg)
{
    struct assembly *a = arg;
    const struct strs *urls = own_urls(a);
    peer_members_set(a->parts.transport, core_members(driver_core(a->parts.driver)));
    if (urls != NULL) {
        peer_urls_set(a->parts.transport, urls);
    }
}

/* ---- the others' versions (peer-protocol 6.4) ---- */

static void versions_done(struct assembly *a)
{
    struct core_version versions[ASSEMBLY_ASKS_MAX];
    for (size_t i = 0; i < a->ask_count; i++) {
        versions[i] = a->asks[i].version;
    }
    driver_versions(a->parts.driver, versions, a->ask_count);
}

static void on_version(void *arg, const struct net_answer *answer)
{
    struct assembly_version_ask *q = arg;
    struct member_versions v;
    q->ask = NULL;
    if (answer->err == 0 && answer->status == 200 && member_versions_parse(answer->body, &v) == 0) {
        struct semver said;
        if (semver_parse(slice_cstr(v.server), &said) == 0) {
            q->version.version = said;
        }
    }
    if (--q->owner->asks_open == 0) {
        versions_done(q->owner);
    }
}

static void version_ask(struct assembly *a, const struct member *m)
{
    struct assembly_version_ask *q = &a->asks[a->ask_count++];
    *q = (struct assembly_version_ask){.owner = a, .version = {.member_id = m->id}};
    const struct net_question pq = {
        .env = a->config.env,
        .tls = a->config.peer_dial_tls,
        .urls = &m->peer_urls,
        .method = "GET",
        .path = "/version",
        .url_timeout_ms = VERSION_TIMEOUT_MS,
        .on_answer = on_version,
        .arg = q,
    };
    a->asks_open++;
    q->ask = net_ask_start(&pq);
}

static void on_want_versions(void *arg)
{
    struct assembly *a = arg;
    struct core *core = driver_core(a->parts.driver);
    const struct membership *ms = core_members(core);
    if (a->asks_open > 0) {
        return;
    }
    a->ask_count = 0;
    for (size_t i = 0; i < ms->count && a->ask_count < ASSEMBLY_ASKS_MAX; i++) {
        if (ms->members[i].id != core_member_id(core)) {
            version_ask(a, &ms->members[i]);
        }
    }
}

void assembly_hooks_set(struct driver_config *dc)
{
    dc->on_messages = on_messages;
    dc->on_send_snapshot = on_send_snapshot;
    dc->on_members_changed = on_members_changed;
    dc->on_want_versions = on_want_versions;
    dc->on_removed = on_removed;
}

/* ---- questions of the service ---- */

struct question {
    struct net_ask *ask;
    void (*on_reply)(void *user, const struct service_reply *r);
    void *user;
};

static void on_answer(void *arg, const struct net_answer *a)
{
    struct question *q = arg;
    struct service_reply r = {.err = a->err, .status = (unsigned)a->status, .body = a->body};
    q->on_reply(q->user, &r);
    mem_free(q);
}

static const char *content_type(const struct service_question *q)
{
    if (q->is_protobuf) {
        return "application/protobuf";
    }
    return q->body.len > 0 ? "application/json" : NULL;
}

static void *ask(void *arg, const struct service_question *sq,
                 void (*on_reply)(void *user, const struct service_reply *r), void *user)
{
    struct assembly *a = arg;
    struct question *q = mem_alloc(sizeof(*q));
    *q = (struct question){.on_reply = on_reply, .user = user};
    struct net_question pq = {
        .env = a->config.env,
        .pool = sq->is_repeatable ? a->pool : NULL,
        .tls = a->config.peer_dial_tls,
        .urls = sq->urls,
        .method = sq->method,
        .path = sq->path,
        .body = sq->body,
        .content_type = content_type(sq),
        .cluster_id = sq->is_protobuf ? 0 : core_cluster_id(driver_core(a->parts.driver)),
        .token = sq->token,
        .url_timeout_ms = sq->timeout_ms,
        .takes_any_status = sq->takes_any_status,
        .on_answer = on_answer,
        .arg = q,
    };
    q->ask = net_ask_start(&pq);
    return q;
}

static void ask_cancel(void *arg, void *handle)
{
    struct question *q = handle;
    (void)arg;
    net_ask_cancel(q->ask);
    mem_free(q);
}

/* ---- life ---- */

struct peer_config assembly_peer_config(const struct assembly_config *c)
{
    return (struct peer_config){
        .env = c->env,
        .election_ms = c->driver.election_ms,
        .read_ms = c->peer_read_ms,
        .write_ms = c->peer_write_ms,
        .snapshot_check = driver_snapshot_check,
        .tls = c->peer_dial_tls,
        .has_plain_pages = c->has_plain_pages,
    };
}

struct net_server *assembly_peer_server_create(const struct assembly_config *c)
{
    const struct net_server_options o = {.env = c->env,
                                         .header_timeout_ms = HEADER_TIMEOUT_MS,
                                         .share.connections_max = c->peer_connections_max};
    return net_server_create(&o);
}

void assembly_peers_open(struct assembly *a)
{
    const struct assembly_config *c = &a->config;
    struct core *core = driver_core(a->parts.driver);
    static const struct strs none = {NULL, 0};
    const struct strs *urls = own_urls(a);
    struct peer_config pc = assembly_peer_config(c);
    pc.local_id = core_member_id(core);
    pc.cluster_id = core_cluster_id(core);
    pc.level = driver_level(a->parts.driver);
    pc.urls = urls != NULL ? urls : &none;
    pc.snap_dir = driver_snap_dir(a->parts.driver);
    pc.events = &events;
    pc.pages = &assembly_pages;
    pc.arg = a;
    a->parts.transport = peer_transport_create(&pc);
    a->peers_changed_ms = env_mono_ms(c->env);
    a->pool = net_ask_pool_create(c->env);
    a->asker = (struct service_peers){.ask = ask, .cancel = ask_cancel, .arg = a};
    a->peer_rpc = assembly_peer_server_create(c);
    peer_members_set(a->parts.transport, core_members(core));
}

static void asks_cancel(struct assembly *a)
{
    for (size_t i = 0; a->asks_open > 0 && i < a->ask_count; i++) {
        if (a->asks[i].ask != NULL) {
            net_ask_cancel(a->asks[i].ask);
            a->asks[i].ask = NULL;
            a->asks_open--;
        }
    }
}

/* A job may still read the database for a snapshot: the driver must not be closed under it. */
static void on_rpc_stopped(void *arg)
{
    struct assembly *a = arg;
    peer_transport_when_idle(a->parts.transport, a->on_peers_ended, a);
}

void assembly_peers_stop(struct assembly *a, void (*on_ended)(void *arg))
{
    a->on_peers_ended = on_ended;
    asks_cancel(a);
    peer_transport_stop(a->parts.transport);
    net_ask_pool_stop(a->pool);
    net_server_stop(a->peer_rpc, STOP_GRACE_MS, on_rpc_stopped, a);
}

void assembly_peers_close(struct assembly *a)
{
    net_ask_pool_stop(a->pool); /* a member that never served has not been stopped */
    net_ask_pool_destroy(a->pool);
    net_server_destroy(a->peer_rpc);
    peer_transport_destroy(a->parts.transport);
}
