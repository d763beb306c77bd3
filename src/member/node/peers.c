/* SPDX-License-Identifier: Apache-2.0
 *
 * Connects the driver and the service to the peer transport.
 *
 *     driver ---- messages, snapshots, membership changes ----> transport
 *     transport ---- messages, snapshots, status reports -----> driver
 *     service, driver ---- HTTP requests to peers ------------> net/http_request.h
 *
 * Invariants: one round of version requests runs at a time, and versions_pending counts those in
 * flight. The peer server stops once, after the driver.
 *
 * See peer-protocol 2, 6; test/e2e/members/membership_test.py.
 */
#include "node/internal.h"
#include "base/log.h"
#include "bolt/bolt.h"
#include "bolt/whole_file.h"
#include "membership/peer_body.h"

/* The header timeout is that of etcd's peer listeners. */
enum { STOP_GRACE_MS = 500, VERSION_TIMEOUT_MS = 3000, HEADER_TIMEOUT_MS = 5000 };

/* ---- transport -> driver ---- */

static int on_message(void *arg, const struct raft_message *m)
{
    struct node *n = arg;
    return service_on_peer_message(n->parts.service, m) ? 0 : driver_message(n->parts.driver, m);
}

static int on_snapshot(void *arg, const struct peer_snapshot_in *in)
{
    struct node *n = arg;
    return driver_snapshot_received(n->parts.driver, in->message, in->v2_json);
}

static bool is_removed(void *arg, uint64_t id)
{
    struct node *n = arg;
    return membership_is_removed(core_members(driver_core(n->parts.driver)), id);
}

static void on_unreachable(void *arg, uint64_t id)
{
    struct node *n = arg;
    driver_unreachable(n->parts.driver, id);
}

static void on_snapshot_status(void *arg, uint64_t id, bool has_failed)
{
    struct node *n = arg;
    driver_snapshot_status(n->parts.driver, id, has_failed);
}

static void on_active(void *arg, uint64_t id, bool is_active)
{
    struct node *n = arg;
    n->peers_changed_ms = env_mono_ms(n->config.env);
    driver_peer_active(n->parts.driver, id, is_active);
}

static void on_down(void *arg, uint64_t id)
{
    struct node *n = arg;
    driver_peer_down(n->parts.driver, id);
}

/* The member learned of its removal from an applied entry or from a peer. */
void node_on_removed(void *arg)
{
    struct node *n = arg;
    log_warn("server error",
             LOG_STR("error", "the member has been permanently removed from the cluster"));
    log_warn("data-dir used by this member must be removed");
    if (n->config.events->on_removed != NULL) {
        n->config.events->on_removed(n->config.arg);
    }
    node_stop(n);
}

static void on_rtt(void *arg, uint64_t id, uint64_t ns)
{
    struct node *n = arg;
    if (n->config.events->on_rtt != NULL) {
        n->config.events->on_rtt(n->config.arg, id, ns);
    }
}

static const struct peer_events events = {
    .on_message = on_message,
    .on_snapshot = on_snapshot,
    .is_removed = is_removed,
    .on_unreachable = on_unreachable,
    .on_snapshot_status = on_snapshot_status,
    .on_active = on_active,
    .on_peer_down = on_down,
    .on_removed = node_on_removed,
    .on_rtt = on_rtt,
};

/* ---- driver -> transport ---- */

static void on_messages(void *arg, const struct raft_message *messages, size_t count)
{
    struct node *n = arg;
    peer_cancel_old_snapshots(n->parts.transport, core_term(driver_core(n->parts.driver)));
    if (n->config.events->on_messages != NULL) {
        n->config.events->on_messages(n->config.arg, messages, count);
    } else {
        peer_send(n->parts.transport, messages, count);
    }
}

struct snapshot_source {
    struct backend_view *view;
    struct bolt_scrub verified;
};

/* The sender verifies the pages: an etcd would accept corrupt ones, and the receiver cannot repair
 * them. */
static int view_read(void *arg, uint64_t off, void *dst, size_t len)
{
    struct snapshot_source *source = arg;
    return bolt_copy_read_verified(backend_view_tx(source->view), &source->verified, off, dst, len);
}

static void view_release(void *arg)
{
    struct snapshot_source *source = arg;
    bolt_scrub_deinit(&source->verified);
    backend_view_release(source->view);
    mem_free(source);
}

static void on_send_snapshot(void *arg, const struct driver_snapshot *s)
{
    struct node *n = arg;
    struct snapshot_source *source = mem_zalloc(sizeof(*source));
    source->view = s->view;
    bolt_scrub_init(&source->verified);
    struct peer_snapshot out = {
        .message = s->message,
        .meta = s->meta,
        .v2_json = s->v2_json,
        .db_bytes = bolt_tx_size_bytes(backend_view_tx(s->view)),
        .is_for_resync = s->is_for_resync,
        .read = view_read,
        .release = view_release,
        .arg = source,
    };
    peer_send_snapshot(n->parts.transport, &out);
}

static const struct strv *own_urls(const struct node *n)
{
    struct core *core = driver_core(n->parts.driver);
    const struct member *m = membership_find(core_members(core), core_member_id(core));
    return m != NULL ? &m->peer_urls : NULL;
}

static void on_members_changed(void *arg)
{
    struct node *n = arg;
    const struct strv *urls = own_urls(n);
    peer_members_set(n->parts.transport, core_members(driver_core(n->parts.driver)));
    if (urls != NULL) {
        peer_urls_set(n->parts.transport, urls);
    }
}

/* ---- version polling (peer-protocol 6.4) ---- */

static void versions_done(struct node *n)
{
    struct core_member_version versions[NODE_VERSION_REQUESTS_MAX];
    for (size_t i = 0; i < n->version_count; i++) {
        versions[i] = n->version_requests[i].version;
    }
    driver_versions(n->parts.driver, versions, n->version_count);
}

static void on_version(void *arg, const struct net_response *response)
{
    struct node_version_request *q = arg;
    ensure(q->request != NULL && q->owner->versions_pending > 0);
    struct member_versions v;
    q->request = NULL;
    if (response->err == 0 && response->status == 200 &&
        member_versions_parse(response->body, &v) == 0) {
        struct semver reported;
        if (semver_parse(slice_cstr(v.server), &reported) == 0) {
            q->version.version = reported;
        }
    }
    if (--q->owner->versions_pending == 0) {
        versions_done(q->owner);
    }
}

static void request_version(struct node *n, const struct member *m)
{
    ensure(n->version_count < NODE_VERSION_REQUESTS_MAX && n->versions_pending == n->version_count);
    struct node_version_request *q = &n->version_requests[n->version_count++];
    *q = (struct node_version_request){.owner = n, .version = {.member_id = m->id}};
    const struct net_request pq = {
        .env = n->config.env,
        .tls = n->config.peer_dial_tls,
        .urls = &m->peer_urls,
        .method = "GET",
        .path = "/version",
        .url_timeout_ms = VERSION_TIMEOUT_MS,
        .on_response = on_version,
        .arg = q,
    };
    n->versions_pending++;
    q->request = net_request_start(&pq);
}

static void on_want_versions(void *arg)
{
    struct node *n = arg;
    struct core *core = driver_core(n->parts.driver);
    const struct membership *ms = core_members(core);
    if (n->versions_pending > 0) {
        return;
    }
    n->version_count = 0;
    for (size_t i = 0; i < ms->count && n->version_count < NODE_VERSION_REQUESTS_MAX; i++) {
        if (ms->members[i].id != core_member_id(core)) {
            request_version(n, &ms->members[i]);
        }
    }
}

void node_hooks_set(struct driver_config *dc)
{
    dc->on_messages = on_messages;
    dc->on_send_snapshot = on_send_snapshot;
    dc->on_members_changed = on_members_changed;
    dc->on_want_versions = on_want_versions;
    dc->on_removed = node_on_removed;
}

/* ---- the service's requests to peers ---- */

struct service_call {
    struct net_request_handle *request;
    void (*on_reply)(void *user, const struct service_peer_response *r);
    void *user;
};

static void on_response(void *arg, const struct net_response *response)
{
    struct service_call *q = arg;
    struct service_peer_response r = {
        .err = response->err, .status = (unsigned)response->status, .body = response->body};
    q->on_reply(q->user, &r);
    mem_free(q);
}

static const char *content_type(const struct service_peer_request *q)
{
    if (q->is_protobuf) {
        return "application/protobuf";
    }
    return q->body.len > 0 ? "application/json" : NULL;
}

static void *send_request(void *arg, const struct service_peer_request *sq,
                          void (*on_reply)(void *user, const struct service_peer_response *r),
                          void *user)
{
    struct node *n = arg;
    struct service_call *q = mem_alloc(sizeof(*q));
    *q = (struct service_call){.on_reply = on_reply, .user = user};
    struct net_request pq = {
        .env = n->config.env,
        .pool = n->pool,
        .is_idempotent = sq->is_idempotent,
        .tls = n->config.peer_dial_tls,
        .urls = sq->urls,
        .method = sq->method,
        .path = sq->path,
        .body = sq->body,
        .content_type = content_type(sq),
        .cluster_id = sq->is_protobuf ? 0 : core_cluster_id(driver_core(n->parts.driver)),
        .token = sq->token,
        .url_timeout_ms = sq->timeout_ms,
        .accepts_any_status = sq->accepts_any_status,
        .on_response = on_response,
        .arg = q,
    };
    q->request = net_request_start(&pq);
    return q;
}

static void cancel_request(void *arg, void *handle)
{
    struct service_call *q = handle;
    (void)arg;
    net_request_cancel(q->request);
    mem_free(q);
}

static void send_message(void *arg, const struct raft_message *m)
{
    on_messages(arg, m, 1);
}

/* ---- lifecycle ---- */

static struct peer_config peer_config_of(const struct node_config *c)
{
    return (struct peer_config){
        .env = c->env,
        .election_ms = c->driver.election_ms,
        .read_ms = c->peer_read_ms,
        .write_ms = c->peer_write_ms,
        .snapshot_prepare = driver_snapshot_prepare,
        .tls = c->peer_dial_tls,
        .allows_insecure = c->allows_insecure_extensions,
    };
}

static struct net_server_options server_options_of(const struct node_config *c)
{
    return (struct net_server_options){.env = c->env,
                                       .header_timeout_ms = HEADER_TIMEOUT_MS,
                                       .quota.connections_max = c->peer_connections_max};
}

static int listen_for_resync(const void *config, struct net_server *net,
                             const struct peer_transport *transport, struct buf *error)
{
    return node_listen_peers(config, net, transport, error);
}

int node_resync_start(const struct node_config *config, db_resync_fn on_ended, void *arg,
                      struct buf *error)
{
    struct db_resync_options o = {.driver = config->driver,
                                  .peer = peer_config_of(config),
                                  .server = server_options_of(config),
                                  .repairs_without_quorum = config->repairs_without_quorum,
                                  .listen = listen_for_resync,
                                  .listen_arg = config};
    o.driver.env = config->env;
    return db_resync_start(&o, on_ended, arg, error);
}

void node_peers_open(struct node *n)
{
    const struct node_config *c = &n->config;
    struct core *core = driver_core(n->parts.driver);
    static const struct strv none = {NULL, 0};
    const struct strv *urls = own_urls(n);
    const struct net_server_options so = server_options_of(c);
    struct peer_config pc = peer_config_of(c);
    pc.local_id = core_member_id(core);
    pc.cluster_id = core_cluster_id(core);
    pc.compat = driver_compat_version(n->parts.driver);
    pc.urls = urls != NULL ? urls : &none;
    pc.snap_dir = driver_snap_dir(n->parts.driver);
    pc.events = &events;
    pc.endpoints = &node_peer_handlers;
    pc.arg = n;
    n->parts.transport = peer_transport_create(&pc);
    n->peers_changed_ms = env_mono_ms(c->env);
    n->pool = net_conn_pool_create(c->env, LIMIT_HTTP_IDLE_CONNS, NET_REQUEST_IDLE_MS);
    n->peer_client = (struct service_peers){
        .send = send_request, .cancel = cancel_request, .send_message = send_message, .arg = n};
    n->peer_server = net_server_create(&so);
    peer_members_set(n->parts.transport, core_members(core));
}

static void cancel_version_requests(struct node *n)
{
    for (size_t i = 0; n->versions_pending > 0 && i < n->version_count; i++) {
        if (n->version_requests[i].request != NULL) {
            net_request_cancel(n->version_requests[i].request);
            n->version_requests[i].request = NULL;
            n->versions_pending--;
        }
    }
}

/* Waits for snapshot jobs that still read the database, so that the driver is not closed under
 * them. */
static void on_rpc_stopped(void *arg)
{
    struct node *n = arg;
    peer_transport_when_idle(n->parts.transport, n->on_peers_ended, n);
}

void node_peers_stop(struct node *n, void (*on_ended)(void *arg))
{
    ensure(n->stage == NODE_DISCONNECTING && n->on_peers_ended == NULL); /* I2 of node.h */
    n->on_peers_ended = on_ended;
    cancel_version_requests(n);
    ensure(n->versions_pending == 0);
    peer_transport_stop(n->parts.transport);
    net_conn_pool_stop(n->pool);
    net_server_stop(n->peer_server, STOP_GRACE_MS, on_rpc_stopped, n);
}

void node_peers_close(struct node *n)
{
    net_conn_pool_destroy(n->pool);
    net_server_destroy(n->peer_server);
    peer_transport_destroy(n->parts.transport);
}
