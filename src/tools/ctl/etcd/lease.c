/* SPDX-License-Identifier: Apache-2.0
 *
 * `lease grant`, `revoke`, `timetolive`, `list` and `keep-alive`.
 */
#include "client/session.h"
#include "ctl/etcd/call.h"
#include "cli/print_text.h"
#include "os/os.h"
#include "ctl/etcd/commands.h"

static int lease_id(struct ctl *c, int64_t *out)
{
    struct buf reason = BUF_INIT;
    int rc = 0;
    if (text_parse_i64(c->cli->args[0], 16, out, &reason) != 0) {
        rc = cli_fail(&c->fail, CLI_RC_BAD_ARGS, "bad lease ID arg (%s), expecting ID in Hex",
                      buf_cstr(&reason));
    }
    buf_deinit(&reason);
    return rc;
}

static int fill_grant(struct ctl *c, struct ctl_exchange *x)
{
    Etcdserverpb__LeaseGrantRequest *req = x->req;
    struct buf reason = BUF_INIT;
    int rc = 0;
    if (text_parse_i64(c->cli->args[0], 10, &req->ttl, &reason) != 0) {
        rc = cli_fail(&c->fail, CLI_RC_BAD_ARGS, "bad TTL (%s)", buf_cstr(&reason));
    }
    buf_deinit(&reason);
    return rc;
}

static int show_grant(struct ctl *c, struct ctl_exchange *x)
{
    return ctl_print_status(c, print_lease_grant(&c->printer, x->reply));
}

const struct ctl_call ctl_lease_grant = {
    CTL_METHOD("Lease", "LeaseGrant", lease_grant),
    .flags = CTL_RETRYABLE,
    .arg_count = 1,
    .arg_error = "lease grant command needs TTL argument",
    .fill = fill_grant,
    .show = show_grant,
    .lease_verb = "grant",
};

static int fill_revoke(struct ctl *c, struct ctl_exchange *x)
{
    Etcdserverpb__LeaseRevokeRequest *req = x->req;
    return lease_id(c, &req->id);
}

static int show_revoke(struct ctl *c, struct ctl_exchange *x)
{
    const Etcdserverpb__LeaseRevokeRequest *req = x->req;
    return ctl_print_status(c, print_lease_revoke(&c->printer, req->id, x->reply));
}

const struct ctl_call ctl_lease_revoke = {
    CTL_METHOD("Lease", "LeaseRevoke", lease_revoke),
    .flags = CTL_RETRYABLE,
    .arg_count = 1,
    .arg_error = "lease revoke command needs 1 argument",
    .fill = fill_revoke,
    .show = show_revoke,
    .lease_verb = "revoke",
};

static int fill_time_to_live(struct ctl *c, struct ctl_exchange *x)
{
    Etcdserverpb__LeaseTimeToLiveRequest *req = x->req;
    int rc = ctl_call_connect(c, x);
    req->keys = cli_bool(c->cli, "keys");
    if (rc != 0) {
        return rc;
    }
    return lease_id(c, &req->id);
}

static int show_time_to_live(struct ctl *c, struct ctl_exchange *x)
{
    const Etcdserverpb__LeaseTimeToLiveRequest *req = x->req;
    return ctl_print_status(c, print_lease_time_to_live(&c->printer, x->reply, req->keys));
}

const struct ctl_call ctl_lease_time_to_live = {
    CTL_METHOD("Lease", "LeaseTimeToLive", lease_time_to_live),
    .flags = CTL_RETRYABLE | CTL_NO_TIMEOUT,
    .arg_count = 1,
    .arg_error = "lease timetolive command needs lease ID as argument",
    .fill = fill_time_to_live,
    .show = show_time_to_live,
    .failed_rc = CLI_RC_BAD_CONNECTION,
};

static int show_list(struct ctl *c, struct ctl_exchange *x)
{
    return ctl_print_status(c, print_lease_list(&c->printer, x->reply));
}

const struct ctl_call ctl_lease_list = {
    CTL_METHOD("Lease", "LeaseLeases", lease_leases),
    .flags = CTL_RETRYABLE | CTL_NO_TIMEOUT,
    .show = show_list,
    .failed_rc = CLI_RC_BAD_CONNECTION,
};

/* ---- keep-alive ---- */

struct keep_alive {
    struct ctl *c;
    Etcdserverpb__LeaseKeepAliveResponse resp;
    bool has_reply;
};

static int on_keep_alive(void *arg, struct slice msg)
{
    struct keep_alive *k = arg;
    k->has_reply = true;
    return wire_pb_unpack(&etcdserverpb__lease_keep_alive_response__descriptor, msg,
                          &k->c->cli->arena, &k->resp.base);
}

/* Renews once, with a stream of one request and one response. */
static int renew(struct keep_alive *k, struct client *client, int64_t id)
{
    struct ctl *c = k->c;
    struct buf body = BUF_INIT;
    Etcdserverpb__LeaseKeepAliveRequest msg = ETCDSERVERPB__LEASE_KEEP_ALIVE_REQUEST__INIT;
    msg.id = id;
    wire_pb_append(&body, &msg.base);
    struct client_request req = {
        .method = "/etcdserverpb.Lease/LeaseKeepAlive", .body = buf_slice(&body), .is_read = true};
    k->has_reply = false;
    int err = client_sync_stream(client, &c->runner, &req, on_keep_alive, k, &c->error);
    buf_deinit(&body);
    if (err == 0 && k->has_reply) {
        return 0;
    }
    return cli_fail(&c->fail, CLI_RC_BAD_CONNECTION, "%s",
                    c->error.code != GRPC_OK ? buf_cstr(&c->error.text)
                                             : err_text(err != 0 ? err : ERR_TRUNCATED));
}

/* Renews until the lease is lost, and prints each response. */
struct keep_alive_loop {
    struct ctl *c;
    int rc;
};

static void on_renewed(void *arg, struct slice msg)
{
    struct keep_alive_loop *k = arg;
    struct ctl *c = k->c;
    struct arena scratch;
    Etcdserverpb__LeaseKeepAliveResponse resp;
    arena_init(&scratch, 0);
    if (k->rc == 0 && wire_pb_unpack(&etcdserverpb__lease_keep_alive_response__descriptor, msg,
                                     &scratch, &resp.base) == 0) {
        k->rc = ctl_print_status(c, print_lease_keep_alive(&c->printer, &resp));
        ctl_flush(c);
    }
    arena_deinit(&scratch);
    if (k->rc != 0) {
        os_loop_stop(c->env);
    }
}

static void on_lost(void *arg)
{
    struct keep_alive_loop *k = arg;
    os_loop_stop(k->c->env);
}

static int keep_alive_until_lost(struct ctl *c, struct client *client, int64_t id)
{
    /* Otherwise a wrong endpoint would be reported as an expired lease. */
    struct keep_alive_loop k = {.c = c, .rc = ctl_check_reachable(c, client)};
    if (k.rc != 0) {
        return k.rc;
    }
    buf_clear(&c->advice);
    int64_t dial_ns = cli_number(c->cli, "dial-timeout");
    uint64_t dial_ms = dial_ns > 0 ? (uint64_t)dial_ns / 1000000 : 0;
    struct client_session *s =
        client_session_open(&(struct client_session_options){.client = client,
                                                             .env = c->env,
                                                             .lease = id,
                                                             .first_timeout_ms = dial_ms + 1000,
                                                             .on_renewed = on_renewed,
                                                             .on_lost = on_lost,
                                                             .arg = &k});
    while (k.rc == 0 && !client_session_is_lost(s)) {
        os_loop_run(c->env);
    }
    client_session_close(s);
    if (k.rc == 0 && c->printer.format == PRINT_SIMPLE) {
        buf_append_cstr(&c->out, "lease ");
        print_lease_id(&c->out, id);
        buf_append_cstr(&c->out, " expired or revoked.\n");
    }
    return k.rc;
}

static int keep_alive_once(struct keep_alive *k, struct client *client, int64_t id)
{
    struct ctl *c = k->c;
    int rc = renew(k, client, id);
    if (rc == 0 && k->resp.ttl <= 0) {
        rc = cli_fail(&c->fail, CLI_RC_BAD_CONNECTION, "%s", err_text(ERR_RPC_LEASE_NOT_FOUND));
    }
    if (rc != 0) {
        return rc;
    }
    return ctl_print_status(c, print_lease_keep_alive(&c->printer, &k->resp));
}

int ctl_run_lease_keep_alive(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    struct client *client;
    struct keep_alive k = {.c = c};
    int64_t id = 0;
    int rc = ctl_require_args(c, 1, "lease keep-alive command needs lease ID as argument");
    if (rc != 0) {
        return rc;
    }
    rc = lease_id(c, &id);
    if (rc != 0) {
        return rc;
    }
    rc = ctl_connect(c, &client);
    if (rc != 0) {
        return rc;
    }
    rc = cli_bool(ctx, "once") ? keep_alive_once(&k, client, id)
                               : keep_alive_until_lost(c, client, id);
    client_destroy(client);
    return rc;
}
