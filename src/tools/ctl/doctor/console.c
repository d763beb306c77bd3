/* SPDX-License-Identifier: Apache-2.0
 *
 * `cairnctl console`: serves the web console on localhost, with the caller's credentials.
 *
 * Every path starts with a random token. Unlike a cookie, it is not sent to other ports of localhost.
 *
 *     /TOKEN/console...        the page's files
 *     /TOKEN/console/report    runs `doctor`, and returns its findings, the members, and one
 *                              member's /metrics and /console/history
 *     /TOKEN/console/decode    a Kubernetes value as YAML, or the difference between two
 *     /TOKEN/v3/...            a few methods of the JSON gateway, relayed over gRPC to one member
 *
 * `doctor` blocks by running the event loop, so the command's own loop calls it, and requests wait
 * for that. Relayed calls are asynchronous and continue meanwhile.
 *
 * Tests: test/e2e/commands/console_test.py.
 */
#include <openssl/crypto.h>

#include "base/gocompat.h"
#include "base/list.h"
#include "ctl/doctor/console_assets.h"
#include "ctl/decode.h"
#include "ctl/doctor/doctor_collect.h"
#include "httpapi/json_in.h"
#include "httpapi/json_out.h"
#include "net/server.h"
#include "ctl/doctor/commands.h"
#include "ctl/backup/source_flag.h"

enum { TOKEN_BYTES = 16, POLL_MS = 100 };

#define JSON "application/json"

struct console {
    struct ctl *c;
    struct buf prefix;     /* "/TOKEN" */
    struct client *client; /* to `member_id`; NULL until a member has responded */
    uint64_t member_id;
    struct list calls, reports; /* of struct request */
    struct source source;       /* if it is open, no member is contacted */
    const char *description;    /* of the source, or "" */
    bool writes;
    struct doctor_data_cache comparison;
};

struct request {
    struct list_node node;
    struct net_http_req *http; /* NULL after a disconnect */
    const struct json_route *route;
    struct client_call *call;
    struct buf json;
    bool has_begun;
};

static void error_respond(struct net_http_req *req, int status, enum grpc_code code,
                          struct slice text)
{
    struct buf body = BUF_INIT;
    buf_printf(&body, "{\"code\":%d,\"message\":", (int)code);
    json_put_go_string(&body, text);
    buf_append_cstr(&body, "}\n");
    console_respond(req, status, JSON, buf_slice(&body));
    buf_deinit(&body);
}

/* Appends null if the message is malformed. */
static void message_append(struct buf *out, enum json_message_id id, struct slice message)
{
    struct json_out o;
    size_t start = out->len;
    json_out_init(&o, false);
    json_out_begin(&o, json_message_at(id), message.len, out);
    if (json_out_feed(&o, message) != 0 || !json_out_is_done(&o)) {
        out->len = start;
        buf_append_cstr(out, "null");
    }
    json_out_deinit(&o);
}

static struct request *request_add(struct list *list, struct net_http_req *req)
{
    struct request *r = mem_zalloc(sizeof(*r));
    r->http = req;
    net_http_set_user(req, r);
    list_push_back(list, &r->node);
    return r;
}

static void request_free(struct request *r)
{
    list_remove(&r->node);
    buf_deinit(&r->json);
    mem_free(r);
}

/* ---- relayed calls ---- */

static void on_message(void *arg, struct slice message)
{
    struct request *r = arg;
    bool is_stream = r->route->kind != GRPC_KIND_UNARY;
    buf_clear(&r->json);
    buf_append_cstr(&r->json, is_stream ? "{\"result\":" : "");
    message_append(&r->json, r->route->response, message);
    if (is_stream) {
        if (!r->has_begun) {
            net_http_begin(r->http, 200, &(struct net_http_header){"Content-Type", SLICE_LIT(JSON)},
                           1);
        }
        r->has_begun = true;
        buf_append_cstr(&r->json, "}\n");
        net_http_write(r->http, buf_slice(&r->json));
        if (!net_http_can_write(r->http)) {
            client_call_pause(r->call);
        }
    }
}

static void on_done(void *arg, const struct client_status *status)
{
    struct request *r = arg;
    if (r->http != NULL && r->has_begun) {
        net_http_finish(r->http);
    } else if (r->http != NULL && status->code == GRPC_OK) {
        console_respond(r->http, 200, JSON, buf_slice(&r->json));
    } else if (r->http != NULL) {
        error_respond(r->http, 502, status->code, status->text);
    }
    request_free(r);
}

static bool is_read(const struct json_route *route, struct slice message)
{
    static const char *const paths[] = {"/v3/kv/range",         "/v3/watch",
                                        "/v3/lease/timetolive", "/v3/maintenance/status",
                                        "/v3/cairn/top",        "/v3/cairn/backup"};
    struct wire_txn_req txn;
    struct arena arena;
    arena_init(&arena, 0);
    bool reads = route->request == JSON_MSG_TXN_REQUEST &&
                 wire_txn_req_decode(message, &arena, &txn) == 0 && txn.failure_count == 0;
    for (size_t i = 0; reads && i < txn.success_count; i++) {
        reads = txn.success[i].kind == WIRE_OP_RANGE;
    }
    arena_deinit(&arena);
    for (size_t i = 0; i < ARRAY_LEN(paths); i++) {
        reads = reads || strcmp(route->path, paths[i]) == 0;
    }
    return reads;
}

/* `message` has passed is_read. The page's Txns only combine ranges. */
static int source_txn(struct console *s, struct slice message, struct buf *out)
{
    enum { TXN_RESPONSES = 3, RESPONSE_RANGE = 1 };
    struct wire_txn_req txn;
    struct arena arena;
    struct buf range = BUF_INIT, op = BUF_INIT;
    arena_init(&arena, 0);
    int err = wire_txn_req_decode(message, &arena, &txn);
    if (err == 0 && txn.compare_count > 0) {
        err = ERR_UNSUPPORTED;
    }
    for (size_t i = 0; err == 0 && i < txn.success_count; i++) {
        buf_clear(&range);
        buf_clear(&op);
        err = mvcc_offline_range(s->source.reader, &txn.success[i].range, &range);
        wire_append_message(&op, RESPONSE_RANGE, buf_slice(&range));
        wire_append_message(out, TXN_RESPONSES, buf_slice(&op));
    }
    buf_deinit(&range);
    buf_deinit(&op);
    arena_deinit(&arena);
    return err;
}

static void source_respond(struct console *s, struct net_http_req *req,
                           const struct json_route *route, struct slice message)
{
    struct buf response = BUF_INIT, json = BUF_INIT;
    struct wire_range_req range;
    int err = ERR_UNSUPPORTED;
    if (route->request == JSON_MSG_TXN_REQUEST) {
        err = source_txn(s, message, &response);
    } else if (route->request == JSON_MSG_RANGE_REQUEST &&
               wire_range_req_decode(message, &range) == 0) {
        err = mvcc_offline_range(s->source.reader, &range, &response);
    }
    if (err == 0) {
        message_append(&json, route->response, buf_slice(&response));
        console_respond(req, 200, JSON, buf_slice(&json));
    } else {
        error_respond(req, 400, GRPC_FAILED_PRECONDITION, slice_cstr(err_text(err)));
    }
    buf_deinit(&response);
    buf_deinit(&json);
}

static void relay(struct console *s, struct net_http_req *req, const struct json_route *route)
{
    struct buf message = BUF_INIT, error = BUF_INIT;
    bool is_stream = route->kind != GRPC_KIND_UNARY;
    int err = json_to_proto(JSON_DIALECT_V2, json_message_at(route->request), net_http_body(req),
                            &message, &error);
    bool reads = err == 0 && is_read(route, buf_slice(&message));
    if (err != 0) {
        error_respond(req, 400, GRPC_INVALID_ARGUMENT, buf_slice(&error));
    } else if (!reads && !(s->writes && route->request == JSON_MSG_TXN_REQUEST)) {
        error_respond(req, 403, GRPC_PERMISSION_DENIED,
                      SLICE_LIT("the console only reads; with --write, it also edits keys"));
    } else if (s->source.reader != NULL) {
        source_respond(s, req, route, buf_slice(&message));
    } else if (s->client == NULL) {
        error_respond(req, 502, GRPC_UNAVAILABLE,
                      SLICE_LIT("no member responds; see the overview"));
    } else {
        struct request *r = request_add(&s->calls, req);
        r->route = route;
        r->call = client_call_start(
            s->client,
            &(struct client_call_options){.method = route->method,
                                          .body = buf_slice(&message),
                                          .is_read = reads,
                                          .is_stream = is_stream,
                                          .is_client_stream = is_stream,
                                          .timeout_ms = is_stream ? 0 : ctl_timeout_ms(s->c),
                                          .on_message = on_message,
                                          .on_done = on_done,
                                          .arg = r});
        ensure(r->call != NULL);
    }
    buf_deinit(&message);
    buf_deinit(&error);
}

/* ---- requests ---- */

/* The body is a value. With the header Before-Bytes, it starts with the previous value. */
static void decode_respond(struct net_http_req *req)
{
    const struct kube_shown shown = {.secrets = slice_equal_cstr(net_http_query(req), "secrets")};
    struct slice body = net_http_body(req);
    struct buf out = BUF_INIT;
    uint64_t split;
    if (gocompat_parse_uint(net_http_header(req, "Before-Bytes"), 10, 32, &split) == 0 &&
        split <= body.len) {
        ctl_diff_values(slice_make(body.data, split), slice_skip(body, split), shown, &out);
    } else {
        struct arena arena;
        const char *problem;
        arena_init(&arena, 0);
        struct kube_node *n = kube_decode(&arena, body, 0, &problem);
        if (n != NULL) {
            kube_hide(NULL, n, shown);
            kube_print_yaml(n, &out);
        } else {
            buf_printf(&out, "The value cannot be decoded: %s.", problem);
        }
        arena_deinit(&arena);
    }
    console_respond(req, 200, "text/plain; charset=utf-8", buf_slice(&out));
    buf_deinit(&out);
}

/* Any port passes, because the page may be opened through an SSH tunnel. */
static bool is_authorized(const struct console *s, struct net_http_req *req)
{
    struct slice host = net_http_header(req, "Host"), path = net_http_path(req);
    return (slice_has_prefix(host, SLICE_LIT("127.0.0.1:")) ||
            slice_has_prefix(host, SLICE_LIT("localhost:"))) &&
           !net_http_is_cross_origin(req) && path.len > s->prefix.len &&
           CRYPTO_memcmp(path.data, s->prefix.data, s->prefix.len) == 0;
}

static bool reject_unauthorized(void *arg, struct net_http_req *req)
{
    bool rejects = !is_authorized(arg, req);
    if (rejects) {
        error_respond(req, 403, GRPC_PERMISSION_DENIED,
                      SLICE_LIT("open the URL that `cairnctl console` has printed"));
    }
    return rejects;
}

static void on_request(void *arg, struct net_http_req *req)
{
    struct console *s = arg;
    ensure(is_authorized(s, req));
    struct slice path = slice_skip(net_http_path(req), s->prefix.len);
    const struct json_route *route = json_route_find(path);
    if (route != NULL) {
        relay(s, req, route);
    } else if (slice_equal_cstr(path, "/console/report") && s->source.reader == NULL) {
        (void)request_add(&s->reports, req);
    } else if (slice_equal_cstr(path, "/console/decode")) {
        decode_respond(req);
    } else {
        console_respond_asset(req, path, s->writes, s->description);
    }
}

static void on_disconnect(void *arg, struct net_http_req *req)
{
    struct request *r = net_http_user(req);
    (void)arg;
    if (r != NULL && r->call != NULL) {
        r->http = NULL;
        client_call_cancel(r->call);
    } else if (r != NULL) {
        request_free(r);
    }
}

static void on_writable(void *arg, struct net_http_req *req)
{
    (void)arg;
    client_call_resume(((struct request *)net_http_user(req))->call);
}

/* ---- the report ---- */

/* Stays with one member while it has a leader, so that the charts have no jumps. Returns NULL if no member responds. */
static struct doctor_probe *member_select(const struct console *s, struct doctor_collector *col)
{
    struct doctor_probe *best = NULL;
    for (size_t i = 0, best_rank = 0; i < col->probe_count; i++) {
        const Etcdserverpb__StatusResponse *st = col->probes[i].status;
        size_t rank = st == NULL ? 0
                                 : 1u + 2u * (st->leader != 0 && !st->islearner) +
                                       (st->header->member_id == s->member_id);
        if (rank > best_rank) {
            best = &col->probes[i];
            best_rank = rank;
        }
    }
    return best;
}

/* Relays later calls to the probe's member, and takes the probe's client for that. */
static void member_switch(struct console *s, struct doctor_probe *probe)
{
    if (probe->status->header->member_id == s->member_id) {
        return;
    }
    struct client *old = s->client;
    s->client = NULL;
    LIST_FOREACH (&s->calls, node) {
        client_call_cancel(LIST_ENTRY(node, struct request, node)->call);
    }
    s->client = probe->client;
    s->member_id = probe->status->header->member_id;
    probe->client = old; /* the collector destroys it */
}

static void report_encode(struct console *s, struct doctor_collector *col, struct buf *out)
{
    struct doctor_probe *own = member_select(s, col);
    struct net_response history = {0};
    if (own != NULL) {
        history = doctor_http_get(s->c, own, "/console/history");
        member_switch(s, own);
    }
    struct doctor_findings findings;
    struct buf status = BUF_INIT;
    doctor_evaluate(&col->state, &findings);
    buf_printf(out, "{\"own\":\"%llu\",\"at\":%.0f,\"metrics\":", (unsigned long long)s->member_id,
               own != NULL ? own->metrics_at_s * 1000 : 0);
    json_put_go_string(out, own != NULL ? own->metrics : SLICE_NULL);
    buf_append_cstr(out, ",\"history\":");
    json_put_go_string(out, history.status == 200 ? history.body : SLICE_NULL);
    buf_append_cstr(out, ",\"doctor\":");
    doctor_print_json(&col->state, &findings, out);
    buf_append_cstr(out, ",\"list\":");
    message_append(out, JSON_MSG_MEMBER_LIST_RESPONSE, col->member_list);
    buf_append_cstr(out, ",\"statuses\":[");
    for (size_t i = 0; i < col->probe_count; i++) {
        if (col->probes[i].status != NULL) {
            buf_append_cstr(out, status.len > 0 ? "," : "");
            buf_clear(&status);
            wire_pb_append(&status, &col->probes[i].status->base);
            message_append(out, JSON_MSG_STATUS_RESPONSE, buf_slice(&status));
        }
    }
    buf_append_cstr(out, "]}");
    buf_deinit(&status);
}

/* The collector allocates in the command's arena, so each round gets an empty one. */
static int reports_respond(struct console *s)
{
    struct ctl *c = s->c;
    struct doctor_collector col;
    struct buf json = BUF_INIT;
    const struct arena settings = c->cli->arena;
    arena_init(&c->cli->arena, 0);
    int rc = doctor_collect(&col, c);
    if (rc == 0) {
        doctor_compare_data_cached(&col, &s->comparison);
        ctl_clear_failure(c);
        report_encode(s, &col, &json);
        LIST_FOREACH (&s->reports, node) {
            struct request *r = LIST_ENTRY(node, struct request, node);
            console_respond(r->http, 200, JSON, buf_slice(&json));
            request_free(r);
        }
    }
    doctor_collector_deinit(&col);
    arena_deinit(&c->cli->arena);
    c->cli->arena = settings;
    buf_deinit(&json);
    return rc;
}

/* Once it listens, only a signal ends the process. */
static int serve(struct console *s, struct net_server *server)
{
    struct ctl *c = s->c;
    struct net_listener *listener;
    const char *address = ctl_format(c, "127.0.0.1:%u", (unsigned)cli_number(c->cli, "port"));
    const struct net_http_handler handler = {.prefix = "/",
                                             .buffers_body = true,
                                             .on_request = on_request,
                                             .on_disconnect = on_disconnect,
                                             .on_writable = on_writable,
                                             .arg = s};
    const struct net_listen_options options = {.accept = NET_ACCEPT_HTTP,
                                               .has_plain = true,
                                               .handlers = &handler,
                                               .handler_count = 1,
                                               .http_filter = reject_unauthorized,
                                               .arg = s};
    if (net_server_listen(server, address, &options, &listener) != 0) {
        return cli_fail(&c->fail, CLI_RC_ERROR,
                        "cannot listen on %s. Choose another --port, or omit it", address);
    }
    const char *name = net_listener_name(listener);
    buf_printf(&c->out, "http://%s%s/console\n", name, buf_cstr(&s->prefix));
    buf_printf(&c->err,
               "This URL gives access with your credentials until you press Ctrl-C. If your "
               "browser is on another\n"
               "machine, first run there: ssh -N -L %s:%s THIS_MACHINE\n",
               strchr(name, ':') + 1, name);
    for (;; ctl_sleep(c, POLL_MS)) {
        ctl_flush(c);
        if (!list_is_empty(&s->reports)) {
            (void)reports_respond(
                s); /* it fails only for invalid settings, which the first round has checked */
        }
    }
}

static int data_open(struct console *s)
{
    struct ctl *c = s->c;
    if (s->writes && cli_is_changed(c->cli, "source")) {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS, "a source is read-only. Omit --write");
    }
    int rc = ctl_source_open(c, &s->source);
    if (rc != 0) {
        return rc;
    }
    if (s->source.reader != NULL) {
        s->description = ctl_source_describe(c, &s->source);
        return 0;
    }
    rc = ctl_load_settings(c);
    if (rc != 0) {
        return rc;
    }
    return reports_respond(s);
}

int ctl_run_console(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    struct console s = {.c = c, .description = "", .writes = cli_bool(ctx, "write")};
    uint8_t token[TOKEN_BYTES];
    list_init(&s.calls);
    list_init(&s.reports);
    int rc = ctl_require_args(c, 0, "console command accepts no arguments");
    if (rc != 0) {
        return rc;
    }
    rc = data_open(&s);
    if (rc != 0) {
        source_close(&s.source);
        return rc;
    }
    c->env->rand->ops->fill(c->env->rand, token, sizeof(token));
    buf_append_byte(&s.prefix, '/');
    buf_append_hex(&s.prefix, slice_make(token, sizeof(token)));
    struct net_server *server = net_server_create(&(struct net_server_options){.env = c->env});
    rc = serve(&s, server);
    net_server_destroy(server);
    if (s.client != NULL) {
        client_destroy(s.client);
    }
    source_close(&s.source);
    buf_deinit(&s.prefix);
    return rc;
}
