/* SPDX-License-Identifier: Apache-2.0
 *
 * The HTTP and gRPC handlers of a machine while it waits. Only members may read /cairn/restore
 * (peer/access.h).
 */
#include <string.h>

#include "startup/internal.h"
#include "base/log.h"
#include "grpc/status.h"
#include "health/conditions.h"
#include "membership/initial_cluster.h"
#include "wire/join.pb-c.h"
#include "wire/pb.h"

enum { CONNECTIONS_MAX = 256 };

static void respond(struct net_http_req *req, int status, const char *type, struct slice body)
{
    const struct net_http_header headers[] = {{"Content-Type", slice_cstr(type)}};
    net_http_respond(req, status, headers, 1, body);
}

static void add_urls(struct strv *out, const struct strv *urls)
{
    for (size_t i = 0; i < urls->count; i++) {
        strv_add(out, slice_cstr(urls->items[i]));
    }
}

/* The members of --join and of the staged cluster. */
static void member_urls(void *arg, struct strv *out)
{
    const struct startup *st = arg;
    struct initial_cluster ic = {0};
    struct buf ignored = BUF_INIT;
    if (initial_cluster_parse(st->member->initial_cluster, &ic, &ignored) == 0) {
        for (size_t i = 0; i < ic.count; i++) {
            add_urls(out, &ic.items[i].urls);
        }
    }
    for (size_t i = 0; i < st->peer_count; i++) {
        add_urls(out, &st->peers[i].urls);
    }
    initial_cluster_deinit(&ic);
    buf_deinit(&ignored);
}

static void on_restore(void *arg, struct net_http_req *req)
{
    struct startup *st = arg;
    struct buf out = BUF_INIT, markers = BUF_INIT;
    struct machine_status status = {.name = slice_cstr(st->member->name)};
    if (!peer_access_check(&st->access, req)) {
        return;
    }
    if (st->is_staged) {
        status = st->staged;
    } else {
        status.plan.members = slice_cstr(st->member->initial_cluster);
        status.nonce = st->nonce;
        status.problem = buf_slice(&st->problem);
    }
    restore_markers_encode(&st->markers, &markers);
    status.markers = buf_slice(&markers);
    status.machine = node_restore_machine(st->options.config, restore_staging_space(&st->staging));
    status.is_marked = st->facts.marker != STARTUP_UNMARKED;
    status.is_unusable = st->is_unusable;
    bool is_empty = !status.is_marked && !status.is_unusable;
    if (!is_empty) {
        status.has_data = st->is_unusable || startup_has_data(st->facts.state);
        status.replacement = buf_slice(&st->replacement);
        status.position = st->position;
        status.voters = buf_slice(&st->voters);
        status.learners = buf_slice(&st->learners);
    }
    status.request_nonce = st->request_nonce;
    machine_status_encode(&status, &out);
    respond(req, is_empty ? 200 : MACHINE_STATUS_NOT_EMPTY, "text/plain; charset=utf-8",
            buf_slice(&out));
    buf_deinit(&markers);
    buf_deinit(&out);
}

/* The other members take status 404 as the sign of etcd. */
static void on_peer_request(void *arg, struct net_http_req *req)
{
    if (slice_equal_cstr(net_http_path(req), MACHINE_STATUS_PATH)) {
        on_restore(arg, req);
    } else {
        respond(req, 503, "text/plain; charset=utf-8", SLICE_LIT("it waits for its cluster\n"));
    }
}

static void on_live(void *arg, struct net_http_req *req)
{
    (void)arg;
    respond(req, 200, "text/plain; charset=utf-8", SLICE_LIT("ok\n"));
}

/* `doctor` tells the states apart by this name. */
static const char *failed_check(const struct startup *st)
{
    if (st->is_unusable) {
        return "data";
    }
    return st->facts.marker != STARTUP_UNMARKED ? "restore" : "join";
}

static void on_ready(void *arg, struct net_http_req *req)
{
    struct startup *st = arg;
    struct buf out = BUF_INIT;
    buf_printf(&out, "[-]%s failed: %s\n", failed_check(st), buf_cstr(&st->status));
    respond(req, 503, "text/plain; charset=utf-8", buf_slice(&out));
    buf_deinit(&out);
}

/* `cairnctl install` waits while the reason is JOINING, which a learner reports too. */
static const char *health_reason(const struct startup *st)
{
    if (st->is_unusable) {
        return "DATA UNUSABLE";
    }
    bool is_alone = st->has_polled && st->facts.peers < STARTUP_PEERS_RUNNING;
    return is_alone ? "NO CLUSTER" : conditions[CONDITION_JOINING].reason;
}

static void on_health(void *arg, struct net_http_req *req)
{
    struct buf out = BUF_INIT;
    buf_printf(&out, "{\"health\":\"false\",\"reason\":\"%s\"}", health_reason(arg));
    respond(req, 503, "application/json", buf_slice(&out));
    buf_deinit(&out);
}

/* Fails every gRPC call with UNAVAILABLE, so that clients retry. The
 * message has the first reason for waiting; /readyz has all of them. */
static void on_call(void *arg, struct grpc_error *e)
{
    struct startup *st = arg;
    const char *status = buf_cstr(&st->status);
    grpc_error_set(e, GRPC_UNAVAILABLE, "%s %.*s", err_text(ERR_RPC_JOINING),
                   (int)strcspn(status, ";"), status);
}

/* Without client certificates, every client will have full access to the new cluster anyway. */
static void on_bootstrap(struct grpc_call *call, struct slice msg)
{
    struct startup *st = grpc_call_service(call);
    const char *name = grpc_call_peer_common_name(call);
    bool has_name = name != NULL && name[0] != '\0';
    Cairnpb__BootstrapStartResponse response = CAIRNPB__BOOTSTRAP_START_RESPONSE__INIT;
    struct buf body = BUF_INIT;
    struct arena arena;
    (void)msg;
    if (has_name ? strcmp(name, AUTH_ROOT) != 0 : st->options.config->service.client_cert_auth) {
        grpc_call_fail_code(call, GRPC_PERMISSION_DENIED,
                            "cairn: creating a cluster requires a client certificate with the "
                            "common name root, such as pki/admin.pem");
        return;
    }
    if (!st->is_bootstrap_logged) {
        st->is_bootstrap_logged = true;
        log_info("received a request to create a new cluster",
                 LOG_STR("remote-addr", grpc_call_peer(call)),
                 LOG_STR("certificate", has_name ? name : ""));
    }
    if (st->refusal.len == 0) { /* a refused request must not take effect when the cause ends */
        startup_bootstrap_request(st);
    }
    arena_init(&arena, 0);
    response.reason = wire_pb_string(&arena, buf_slice(&st->status));
    response.problem = wire_pb_string(&arena, buf_slice(&st->refusal));
    wire_pb_append(&body, &response.base);
    grpc_call_finish_unary(call, buf_slice(&body));
    buf_deinit(&body);
    arena_deinit(&arena);
}

static const struct grpc_method bootstrap_method = {.service = "cairnpb.Bootstrap",
                                                    .name = "Start",
                                                    .kind = GRPC_KIND_UNARY,
                                                    .on_message = on_bootstrap};

int startup_listen(struct startup *st)
{
    if (st->net != NULL) {
        return 0;
    }
    ensure(st->facts.has_join_list);
    st->is_net_stopped = false;
    st->grpc =
        grpc_server_create(st->env, &(struct grpc_server_options){.unknown_method_error = on_call,
                                                                  .unknown_method_arg = st});
    grpc_server_add(st->grpc, &bootstrap_method, 1, st);
    const struct net_server_options o = {
        .env = st->env, .grpc = st->grpc, .quota = {.connections_max = CONNECTIONS_MAX}};
    const struct net_http_handler health_handlers[STARTUP_HEALTH_HANDLERS] = {
        {.prefix = "/livez", .buffers_body = true, .on_request = on_live, .arg = st},
        {.prefix = "/readyz", .buffers_body = true, .on_request = on_ready, .arg = st},
        {.prefix = "/health", .buffers_body = true, .on_request = on_health, .arg = st}};
    st->peer_handler = (struct net_http_handler){
        .prefix = "/cairn/", .buffers_body = true, .on_request = on_peer_request, .arg = st};
    peer_access_init(&st->access, st->env, st->options.config->allows_insecure_extensions,
                     member_urls, st);
    memcpy(st->health_handlers, health_handlers, sizeof(health_handlers));
    st->net = net_server_create(&o);
    /* etcd's Go client does not retry a rejected write elsewhere. A sole machine's clients have no
     * other endpoint, so they get the error, which explains the wait. */
    if (strchr(st->member->initial_cluster, ',') != NULL) {
        net_server_set_withdrawn(st->net, true);
    }
    return node_listen_early(st->options.config, st->net, &st->peer_handler, st->health_handlers,
                             STARTUP_HEALTH_HANDLERS, st->error);
}

static void on_stopped(void *arg)
{
    struct startup *st = arg;
    ensure(!st->is_net_stopped);
    st->is_net_stopped = true;
    startup_wake(st);
}

void startup_stop_listening(struct startup *st)
{
    if (st->net != NULL) {
        net_server_stop(st->net, 0, on_stopped, st);
        while (!st->is_net_stopped) {
            startup_wait(st);
        }
        net_server_destroy(st->net);
        grpc_server_destroy(st->grpc);
        st->net = NULL;
        startup_pause(st, 1); /* the listeners close in the next loop iteration */
    }
}
