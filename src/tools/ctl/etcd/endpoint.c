/* SPDX-License-Identifier: Apache-2.0
 *
 * `endpoint health`, `endpoint status` and `endpoint hashkv`.
 */
#include "ctl/ctl.h"
#include "os/os.h"
#include "ctl/etcd/commands.h"

/* ---- health: all endpoints in parallel ---- */

struct health;

/* Like etcdctl, does a linearizable read and then lists the alarms. The last step is Cairn's
 * addition: problems that the member reports about itself, such as a full disk. */
enum probe_step { STEP_READ, STEP_ALARMS, STEP_STATUS };

struct probe {
    struct health *health;
    struct client *client; /* NULL if it could not be created */
    struct print_health row;
    struct buf error;
    uint64_t start_ns;
    bool has_reply;
    enum probe_step step;
};

struct health {
    struct ctl *c;
    struct probe *probes;
    struct print_health *rows; /* in order of completion */
    size_t count;
    size_t done;
};

static uint64_t now_ns(struct ctl *c)
{
    return c->env->clock->ops->mono_ns(c->env->clock);
}

static void probe_done(struct probe *p)
{
    struct health *health = p->health;
    p->row.error = p->error.len == 0 ? "" : buf_cstr(&p->error);
    health->rows[health->done++] = p->row;
    if (health->done == health->count) {
        health->c->runner.stop(health->c->runner.arg);
    }
}

static void handle_alarms(struct probe *p, struct slice msg)
{
    static const char *const names[] = {"UNKNOWN ", "NOSPACE ", "CORRUPT "};
    Etcdserverpb__AlarmResponse resp;
    if (wire_pb_unpack(&etcdserverpb__alarm_response__descriptor, msg, &p->health->c->cli->arena,
                       &resp.base) != 0) {
        return;
    }
    p->has_reply = true;
    for (size_t i = 0; i < resp.n_alarms; i++) {
        size_t alarm = (size_t)resp.alarms[i]->alarm;
        buf_append_cstr(&p->error, i == 0 ? "Active Alarm(s): " : "");
        buf_append_cstr(&p->error, names[alarm < ARRAY_LEN(names) ? alarm : 0]);
        p->row.is_healthy = false;
    }
}

/* Uses only Cairn's errors, because the earlier steps cover etcd's. */
static void handle_status(struct probe *p, struct slice msg)
{
    Etcdserverpb__StatusResponse resp;
    if (wire_pb_unpack(&etcdserverpb__status_response__descriptor, msg, &p->health->c->cli->arena,
                       &resp.base) != 0) {
        return;
    }
    for (size_t i = 0; i < resp.n_errors; i++) {
        if (strncmp(resp.errors[i], "cairn: ", 7) == 0) {
            buf_append_cstr(&p->error, p->error.len > 0 ? "; " : "");
            buf_append_cstr(&p->error, resp.errors[i] + 7);
            p->row.is_healthy = false;
        }
    }
}

static void on_message(void *arg, struct slice msg)
{
    struct probe *p = arg;
    if (p->step == STEP_ALARMS) {
        handle_alarms(p, msg);
    } else if (p->step == STEP_STATUS) {
        handle_status(p, msg);
    }
}

static void on_done(void *arg, const struct client_status *status);

static void probe_send(struct probe *p, const char *method, struct slice body)
{
    struct client_call_options opts = {.method = method,
                                       .body = body,
                                       .is_read = true,
                                       .timeout_ms = ctl_timeout_ms(p->health->c),
                                       .on_message = on_message,
                                       .on_done = on_done,
                                       .arg = p};
    if (client_call_start(p->client, &opts) == NULL) {
        buf_append_cstr(&p->error, err_text(ERR_NOMEM));
        probe_done(p);
    }
}

static void on_done(void *arg, const struct client_status *status)
{
    struct probe *p = arg;
    if (p->step == STEP_STATUS) {
        probe_done(p);
        return;
    }
    if (p->step == STEP_ALARMS && (status->code != GRPC_OK || !p->has_reply)) {
        p->row.is_healthy = false;
        buf_clear(&p->error);
        buf_append_cstr(&p->error, "Unable to fetch the alarm list");
        probe_done(p);
        return;
    }
    if (p->step == STEP_ALARMS) {
        p->step = STEP_STATUS;
        probe_send(p, "/etcdserverpb.Maintenance/Status", SLICE_NULL);
        return;
    }
    p->row.took_ns = (int64_t)(now_ns(p->health->c) - p->start_ns);
    /* "Permission denied" also proves that the cluster processed the read. */
    p->row.is_healthy = status->code == GRPC_OK ||
                        slice_equal_cstr(status->text, err_text(ERR_RPC_PERMISSION_DENIED));
    if (!p->row.is_healthy) {
        ctl_explain_status(p->health->c, p->client, "/etcdserverpb.KV/Range", status, &p->error);
        probe_done(p);
        return;
    }
    p->step = STEP_ALARMS;
    probe_send(p, "/etcdserverpb.Maintenance/Alarm", SLICE_NULL);
}

static int health_start(struct health *health, const struct slice *endpoints)
{
    struct ctl *c = health->c;
    struct buf body = BUF_INIT;
    struct wire_range_req req = {.key = SLICE_LIT("health")};
    int rc = 0;
    wire_range_req_encode(&body, &req);
    for (size_t i = 0; i < health->count && rc == 0; i++) {
        struct probe *p = &health->probes[i];
        p->health = health;
        p->row.endpoint = ctl_cstr(c, endpoints[i]);
        rc = ctl_connect_to(c, &endpoints[i], 1, &p->client);
        if (rc == CLI_RC_BAD_CONNECTION) {
            /* A failed login or a bad address fails only this endpoint. */
            buf_append_slice(&p->error, buf_slice(&c->fail.text));
            probe_done(p);
            rc = 0;
        } else if (rc == 0) {
            p->start_ns = now_ns(c);
            probe_send(p, "/etcdserverpb.KV/Range", buf_slice(&body));
        }
    }
    buf_deinit(&body);
    return rc;
}

static bool has_unhealthy(const struct health *health)
{
    for (size_t i = 0; i < health->count; i++) {
        if (health->rows[i].error[0] != '\0') {
            return true;
        }
    }
    return false;
}

/* Adds the explanations that cannot be found from inside a callback. */
static void explain_unreachable(struct health *health)
{
    for (size_t i = 0; i < health->count; i++) {
        struct probe *p = &health->probes[i];
        if (p->client == NULL || p->step != STEP_READ) {
            continue;
        }
        ctl_explain_unreachable(health->c, p->client, &p->error);
        for (size_t k = 0; k < health->count; k++) {
            if (health->rows[k].endpoint == p->row.endpoint) {
                health->rows[k].error = buf_cstr(&p->error);
            }
        }
    }
}

int ctl_run_endpoint_health(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    struct slice *endpoints;
    struct health health = {.c = c};
    int rc = ctl_endpoints(c, &endpoints, &health.count);
    if (rc != 0) {
        return rc;
    }
    health.probes = arena_zalloc(&ctx->arena, (health.count + 1) * sizeof(*health.probes));
    health.rows = arena_zalloc(&ctx->arena, (health.count + 1) * sizeof(*health.rows));
    rc = health_start(&health, endpoints);
    while (rc == 0 && health.done < health.count) {
        c->runner.run(c->runner.arg);
    }
    if (rc == 0) {
        explain_unreachable(&health);
    }
    if (rc == 0) {
        rc = ctl_print_status(c, print_endpoint_health(&c->printer, health.rows, health.count));
    }
    if (rc == 0 && has_unhealthy(&health)) {
        rc = cli_fail(&c->fail, CLI_RC_ERROR, "unhealthy cluster");
    }
    for (size_t i = 0; i < health.count; i++) {
        if (health.probes[i].client != NULL) {
            client_destroy(health.probes[i].client);
        }
        buf_deinit(&health.probes[i].error);
    }
    return rc;
}

/* ---- status and hashkv: one endpoint at a time ---- */

/* If the RPC fails, reports that on stderr, sets *out_ok to false and still returns 0. */
static int query_endpoint(struct ctl *c, struct slice endpoint, const char *method,
                          const char *what, const ProtobufCMessage *req,
                          const ProtobufCMessageDescriptor *desc, ProtobufCMessage *resp,
                          bool *out_ok)
{
    struct client *client;
    int rc = ctl_connect_to(c, &endpoint, 1, &client);
    if (rc != 0 && !(rc == CLI_RC_BAD_CONNECTION && c->printer.rules.skips_failed_logins)) {
        return rc;
    }
    *out_ok = rc == 0 && ctl_rpc_pb(c, client, method, CTL_RETRYABLE, req, desc, resp, NULL) == 0;
    if (!*out_ok) {
        buf_printf(&c->err, "Failed to get the %s of endpoint %s (%s)\n", what,
                   ctl_cstr(c, endpoint), buf_cstr(&c->fail.text));
        ctl_flush(c);
    }
    if (rc == 0) {
        client_destroy(client);
    }
    return 0;
}

int ctl_run_endpoint_status(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    struct slice *endpoints;
    size_t count;
    size_t n = 0;
    bool has_failed = false;
    int rc = ctl_endpoints(c, &endpoints, &count);
    if (rc != 0) {
        return rc;
    }
    struct print_status *rows = arena_alloc(&ctx->arena, (count + 1) * sizeof(*rows));
    Etcdserverpb__StatusRequest req = ETCDSERVERPB__STATUS_REQUEST__INIT;
    for (size_t i = 0; i < count && rc == 0; i++) {
        Etcdserverpb__StatusResponse *resp = arena_alloc(&ctx->arena, sizeof(*resp));
        bool is_ok = false;
        rc =
            query_endpoint(c, endpoints[i], "/etcdserverpb.Maintenance/Status", "status", &req.base,
                           &etcdserverpb__status_response__descriptor, &resp->base, &is_ok);
        if (is_ok) {
            rows[n++] = (struct print_status){ctl_cstr(c, endpoints[i]), resp};
        }
        has_failed = has_failed || !is_ok;
    }
    if (rc != 0) {
        return rc;
    }
    rc = ctl_print_status(c, print_endpoint_status(&c->printer, rows, n));
    if (rc == 0 && has_failed) {
        c->is_quiet = true; /* the errors are already printed */
        rc = CLI_RC_ERROR;
    }
    return rc;
}

int ctl_run_endpoint_hashkv(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    struct slice *endpoints;
    size_t count;
    size_t n = 0;
    bool has_failed = false;
    int rc = ctl_endpoints(c, &endpoints, &count);
    if (rc != 0) {
        return rc;
    }
    struct print_hashkv *rows = arena_alloc(&ctx->arena, (count + 1) * sizeof(*rows));
    Etcdserverpb__HashKVRequest req = ETCDSERVERPB__HASH_KVREQUEST__INIT;
    req.revision = cli_number(ctx, "rev");
    for (size_t i = 0; i < count && rc == 0; i++) {
        Etcdserverpb__HashKVResponse *resp = arena_alloc(&ctx->arena, sizeof(*resp));
        bool is_ok = false;
        rc = query_endpoint(c, endpoints[i], "/etcdserverpb.Maintenance/HashKV", "hash", &req.base,
                            &etcdserverpb__hash_kvresponse__descriptor, &resp->base, &is_ok);
        if (is_ok) {
            rows[n++] = (struct print_hashkv){ctl_cstr(c, endpoints[i]), resp};
        }
        has_failed = has_failed || !is_ok;
    }
    if (rc != 0) {
        return rc;
    }
    rc = ctl_print_status(c, print_endpoint_hashkv(&c->printer, rows, n));
    if (rc == 0 && has_failed) {
        return CLI_RC_ERROR;
    }
    return rc; /* `fail` holds the last error */
}
