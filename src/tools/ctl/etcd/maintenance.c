/* SPDX-License-Identifier: Apache-2.0
 *
 * `alarm`, `defrag`, `move-leader` and `downgrade`.
 */
#include "base/log.h"
#include "ctl/etcd/call.h"
#include "ctl/member_query.h"
#include "cli/print_text.h"
#include "utl/utl.h"
#include "ctl/etcd/commands.h"

/* ---- alarms ---- */

CTL_SHOW(alarm)

const struct ctl_call ctl_alarm_list = {
    CTL_METHOD("Maintenance", "Alarm", alarm),
    .flags = CTL_RETRYABLE,
    .arg_error = "alarm list command accepts no arguments",
    .show = show_alarm,
};

/* Deactivates every alarm in the list, and prints those that the server removed. */
static int show_disarm(struct ctl *c, struct ctl_exchange *x)
{
    const Etcdserverpb__AlarmResponse *list = x->reply;
    Etcdserverpb__AlarmResponse all = ETCDSERVERPB__ALARM_RESPONSE__INIT;
    all.alarms = arena_alloc(&c->cli->arena, (list->n_alarms + 1) * sizeof(*all.alarms));
    for (size_t i = 0; i < list->n_alarms; i++) {
        Etcdserverpb__AlarmRequest req = ETCDSERVERPB__ALARM_REQUEST__INIT;
        Etcdserverpb__AlarmResponse resp;
        req.action = ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__DEACTIVATE;
        req.memberid = list->alarms[i]->memberid;
        req.alarm = list->alarms[i]->alarm;
        int rc = ctl_rpc_pb(c, x->client, x->call->method, CTL_RETRYABLE, &req.base, x->call->reply,
                            &resp.base, NULL);
        if (rc != 0) {
            return rc;
        }
        if (resp.n_alarms > 0) {
            all.alarms[all.n_alarms++] = resp.alarms[0];
        }
    }
    buf_clear(&x->raw);
    wire_pb_append(&x->raw, &all.base);
    return ctl_print_status(c, print_alarm(&c->printer, buf_slice(&x->raw), &all));
}

const struct ctl_call ctl_alarm_disarm = {
    CTL_METHOD("Maintenance", "Alarm", alarm),
    .flags = CTL_RETRYABLE,
    .arg_error = "alarm disarm command accepts no arguments",
    .show = show_disarm,
};

/* ---- defrag ---- */

static int defrag_one(struct ctl *c, struct slice endpoint, bool *out_ok)
{
    struct client *client;
    Etcdserverpb__DefragmentRequest req = ETCDSERVERPB__DEFRAGMENT_REQUEST__INIT;
    Etcdserverpb__DefragmentResponse resp;
    int rc = ctl_connect_to(c, &endpoint, 1, &client);
    if (rc != 0) {
        return rc;
    }
    struct env_clock *clock = c->env->clock;
    uint64_t start = clock->ops->mono_ns(clock);
    *out_ok = ctl_rpc_pb(c, client, "/etcdserverpb.Maintenance/Defragment", 0, &req.base,
                         &etcdserverpb__defragment_response__descriptor, &resp.base, NULL) == 0;
    struct buf *to = *out_ok ? &c->out : &c->err;
    buf_printf(to, "%s etcd member[%s]",
               *out_ok ? "Finished defragmenting" : "Failed to defragment", ctl_cstr(c, endpoint));
    if (!c->printer.rules.omits_defrag_time) {
        buf_append_cstr(to, ". took ");
        log_duration(to, (int64_t)(clock->ops->mono_ns(clock) - start));
        buf_append_cstr(to, *out_ok ? "" : ".");
    }
    if (!*out_ok) {
        buf_printf(to, " (%s)", buf_cstr(&c->fail.text));
    }
    buf_append_byte(to, '\n');
    ctl_flush(c);
    client_destroy(client);
    return 0;
}

/* Like etcdctl 3.5, waits for the file lock without a limit. */
static int defrag_offline(struct ctl *c, struct slice data_dir)
{
    buf_append_cstr(&c->err, "Use `etcdutl defrag` instead. The --data-dir is going to be "
                             "decomissioned in v3.6.\n\n");
    ctl_flush(c);
    return utl_defrag(c->env, ctl_cstr(c, data_dir), 0, &c->fail.text) == 0 ? 0 : CLI_RC_ERROR;
}

int ctl_run_defrag(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    struct slice *endpoints;
    size_t count;
    size_t failures = 0;
    if (cli_is_changed(ctx, "data-dir") && !c->printer.rules.has_3_5_commands) {
        return cli_fail(&c->fail, CLI_RC_ERROR, "unknown flag: --data-dir");
    }
    if (cli_text(ctx, "data-dir").len > 0) {
        return defrag_offline(c, cli_text(ctx, "data-dir"));
    }
    int rc = ctl_endpoints(c, &endpoints, &count);
    for (size_t i = 0; rc == 0 && i < count; i++) {
        bool is_ok = false;
        rc = defrag_one(c, endpoints[i], &is_ok);
        failures += is_ok ? 0 : 1;
    }
    if (rc == 0 && failures > 0) {
        c->is_quiet = true;
        rc = CLI_RC_ERROR;
    }
    return rc;
}

/* ---- move-leader ---- */

/* Connects to the endpoint that is the leader, or sets *out to NULL. An unreachable endpoint is an
 * error only if no leader is found. */
static int find_leader(struct ctl *c, const struct slice *endpoints, size_t count,
                       struct client **out, uint64_t *out_id)
{
    Etcdserverpb__StatusRequest req = ETCDSERVERPB__STATUS_REQUEST__INIT;
    Etcdserverpb__StatusResponse resp;
    int failed = 0;
    *out = NULL;
    for (size_t i = 0; i < count; i++) {
        struct client *client;
        int rc = ctl_connect_to(c, &endpoints[i], 1, &client);
        if (rc != 0) {
            failed = rc;
            continue;
        }
        rc = ctl_rpc_pb(c, client, "/etcdserverpb.Maintenance/Status", CTL_RETRYABLE, &req.base,
                        &etcdserverpb__status_response__descriptor, &resp.base, NULL);
        if (rc == 0 && resp.header != NULL && resp.header->member_id == resp.leader) {
            *out = client;
            *out_id = resp.leader;
            return 0;
        }
        client_destroy(client);
        failed = rc != 0 ? rc : failed;
    }
    return failed;
}

static int fail_no_leader(struct ctl *c, const struct slice *endpoints, size_t count)
{
    (void)cli_fail(&c->fail, CLI_RC_BAD_ARGS, "no leader endpoint given at [");
    for (size_t i = 0; i < count; i++) {
        buf_append_cstr(&c->fail.text, i > 0 ? " " : "");
        buf_append_slice(&c->fail.text, endpoints[i]);
    }
    buf_append_byte(&c->fail.text, ']');
    return CLI_RC_BAD_ARGS;
}

static int move_to(struct ctl *c, struct client *client, uint64_t leader, uint64_t target)
{
    struct buf raw = BUF_INIT;
    Etcdserverpb__MoveLeaderRequest req = ETCDSERVERPB__MOVE_LEADER_REQUEST__INIT;
    Etcdserverpb__MoveLeaderResponse resp;
    req.targetid = target;
    int rc = ctl_rpc_pb(c, client, "/etcdserverpb.Maintenance/MoveLeader", CTL_RETRYABLE, &req.base,
                        &etcdserverpb__move_leader_response__descriptor, &resp.base, &raw);
    if (rc == 0) {
        rc = ctl_print_status(
            c, print_move_leader(&c->printer, buf_slice(&raw), leader, target, &resp));
    }
    buf_deinit(&raw);
    return rc;
}

int ctl_run_move_leader(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    struct client *client = NULL;
    struct buf reason = BUF_INIT;
    uint64_t target = 0;
    uint64_t leader = 0;
    int rc = ctl_require_args(c, 1, "move-leader command needs 1 argument");
    if (rc == 0 && text_parse_u64(ctx->args[0], 16, &target, &reason) != 0 && c->is_etcd_name) {
        rc = cli_fail(&c->fail, CLI_RC_BAD_ARGS, "%s", buf_cstr(&reason));
    }
    buf_deinit(&reason);
    if (rc != 0) {
        return rc;
    }
    rc = ctl_load_settings(c);
    if (rc == 0 && c->endpoint_count == 0) {
        rc = cli_fail(&c->fail, CLI_RC_BAD_CONNECTION, "etcdclient: no available endpoints");
    }
    if (rc != 0) {
        return rc;
    }
    rc = find_leader(c, c->endpoints, c->endpoint_count, &client, &leader);
    if (rc == 0 && client == NULL) {
        return fail_no_leader(c, c->endpoints, c->endpoint_count);
    }
    if (rc != 0) {
        return rc;
    }
    /* cairnctl also accepts a member name. */
    rc = c->is_etcd_name ? 0 : ctl_resolve_member(c, client, ctx->args[0], &target);
    bool is_already_leader =
        !c->is_etcd_name && leader == target && c->printer.format == PRINT_SIMPLE;
    if (rc == 0 && is_already_leader) {
        buf_append_slice(&c->out, ctx->args[0]);
        buf_append_cstr(&c->out, " is already the leader\n");
    } else if (rc == 0) {
        rc = move_to(c, client, leader, target);
    }
    client_destroy(client);
    return rc;
}

/* ---- downgrade ---- */

static int fill_downgrade(struct ctl *c, struct ctl_exchange *x)
{
    const struct cli_ctx *cli = c->cli;
    Etcdserverpb__DowngradeRequest *req = x->req;
    if (cli->arg_count == 0) {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS, "TARGET_VERSION not provided");
    }
    if (cli->arg_count > 1) {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS, "too many arguments");
    }
    if (cli->args[0].len == 0) {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS, "target version not provided");
    }
    req->version = ctl_cstr(c, cli->args[0]);
    return 0; /* the default action is VALIDATE */
}

static int fill_enable(struct ctl *c, struct ctl_exchange *x)
{
    Etcdserverpb__DowngradeRequest *req = x->req;
    req->action = ETCDSERVERPB__DOWNGRADE_REQUEST__DOWNGRADE_ACTION__ENABLE;
    return fill_downgrade(c, x);
}

static int fill_cancel(struct ctl *c, struct ctl_exchange *x)
{
    Etcdserverpb__DowngradeRequest *req = x->req;
    (void)c;
    req->action = ETCDSERVERPB__DOWNGRADE_REQUEST__DOWNGRADE_ACTION__CANCEL;
    return 0;
}

static int show_downgrade(struct ctl *c, struct ctl_exchange *x)
{
    return ctl_print_status(
        c, print_downgrade(&c->printer, buf_slice(&x->raw), x->call->text, x->reply));
}

#define DOWNGRADE CTL_METHOD("Maintenance", "Downgrade", downgrade), .show = show_downgrade

const struct ctl_call ctl_downgrade_validate = {
    DOWNGRADE,
    .fill = fill_downgrade,
    .text = "validate",
};

const struct ctl_call ctl_downgrade_enable = {
    DOWNGRADE,
    .fill = fill_enable,
    .text = "enable",
};

const struct ctl_call ctl_downgrade_cancel = {
    DOWNGRADE,
    .fill = fill_cancel,
    .text = "cancel",
};
