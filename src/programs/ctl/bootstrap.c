/* SPDX-License-Identifier: Apache-2.0
 *
 * Each request permits one attempt, so the command repeats it. Only a linearizable read from a
 * running member counts as success.
 */
#include "ctl/bootstrap.h"

#include <inttypes.h>

#include "ctl/member_query.h"
#include "wire/join.pb-c.h"

enum {
    POLL_MS = 500,
    /* A machine checks its repository every 5 s, so it may report a problem that was just fixed. */
    PROBLEM_MS = 8000,
};

struct bootstrap {
    struct ctl *c;
    bool has_seen_waiting;
    bool is_running;
    struct buf reason;  /* of the current round */
    struct buf problem; /* of the current round */
    struct buf printed; /* the last reason */
};

static void reason_set(struct bootstrap *b, struct slice endpoint, const char *text)
{
    if (b->reason.len == 0) {
        buf_printf(&b->reason, "%.*s: %s", (int)endpoint.len, (const char *)endpoint.data, text);
    }
}

static void result_print(struct bootstrap *b, const Etcdserverpb__MemberListResponse *list)
{
    struct buf *out = &b->c->out;
    buf_printf(out, "Cluster %" PRIx64 " is %srunning, with the members", list->header->cluster_id,
               b->has_seen_waiting ? "" : "already ");
    for (size_t i = 0; i < list->n_members; i++) {
        const char *name = list->members[i]->name;
        buf_printf(out, "%s %s", i > 0 ? "," : "", name[0] != '\0' ? name : "(not started)");
    }
    buf_append_cstr(out, b->has_seen_waiting ? ".\n" : ". Nothing was changed.\n");
}

/* A member has client URLs once it has served. */
static int member_query(struct bootstrap *b, const struct slice *endpoint)
{
    struct client *client;
    Etcdserverpb__MemberListResponse list;
    int rc = ctl_connect_to(b->c, endpoint, 1, &client);
    if (rc != 0) {
        return rc;
    }
    rc = ctl_fetch_members(b->c, client, &list);
    client_destroy(client);
    if (rc != 0 || list.header == NULL) {
        return rc != 0 ? rc : ctl_bad_reply(b->c, ERR_MALFORMED);
    }
    for (size_t i = 0; b->has_seen_waiting && i < list.n_members; i++) {
        if (list.members[i]->n_clienturls == 0 && !list.members[i]->islearner) {
            return cli_fail(&b->c->fail, CLI_RC_ERROR, "the member %s has not started yet",
                            list.members[i]->name);
        }
    }
    b->is_running = true;
    result_print(b, &list);
    return 0;
}

/* A waiting machine has no users, so this call is made without a login. */
static int start_request(struct bootstrap *b, const struct slice *endpoint)
{
    struct ctl *c = b->c;
    Cairnpb__BootstrapStartRequest req = CAIRNPB__BOOTSTRAP_START_REQUEST__INIT;
    Cairnpb__BootstrapStartResponse resp;
    struct client *client;
    const char *user = c->user;
    c->user = NULL;
    c->error.code = GRPC_INVALID_ARGUMENT; /* stays if the settings are unusable */
    int rc = ctl_connect_to(c, endpoint, 1, &client);
    c->user = user;
    if (rc != 0) {
        return rc;
    }
    rc = ctl_rpc_pb(c, client, "/cairnpb.Bootstrap/Start", CTL_RETRYABLE, &req.base,
                    &cairnpb__bootstrap_start_response__descriptor, &resp.base, NULL);
    client_destroy(client);
    if (rc == 0) {
        b->has_seen_waiting = true;
        reason_set(b, *endpoint, resp.reason);
        buf_append_cstr(&b->problem, b->problem.len == 0 ? resp.problem : "");
    }
    return rc;
}

/* Returns an exit status only for an error that waiting cannot resolve. */
static int round_run(struct bootstrap *b)
{
    struct ctl *c = b->c;
    buf_clear(&b->reason);
    buf_clear(&b->problem);
    for (size_t i = 0; !b->is_running && i < c->endpoint_count; i++) {
        int rc = start_request(b, &c->endpoints[i]);
        if (rc != 0 && c->error.code == GRPC_UNIMPLEMENTED) {
            buf_clear(&c->fail.text);
            rc = member_query(b, &c->endpoints[i]);
        }
        if (rc != 0 &&
            (c->error.code == GRPC_PERMISSION_DENIED || c->error.code == GRPC_INVALID_ARGUMENT)) {
            return rc;
        }
        if (rc != 0) {
            reason_set(b, c->endpoints[i], buf_cstr(&c->fail.text));
        }
        c->fail.rc = 0;
        buf_clear(&c->fail.text);
        buf_clear(&c->advice);
    }
    return 0;
}

static void progress_print(struct bootstrap *b)
{
    if (!slice_equal(buf_slice(&b->reason), buf_slice(&b->printed))) {
        buf_clear(&b->printed);
        buf_append_slice(&b->printed, buf_slice(&b->reason));
        buf_printf(&b->c->err, "Waiting for %s\n", buf_cstr(&b->reason));
        ctl_flush(b->c);
    }
}

int ctl_bootstrap(struct ctl *c)
{
    struct bootstrap b = {.c = c};
    int64_t wait_ms = cli_number(c->cli, "wait") / 1000000;
    uint64_t start_ms = env_mono_ms(c->env), no_problem_ms = start_ms;
    int rc;
    while ((rc = round_run(&b)) == 0 && !b.is_running) {
        uint64_t now_ms = env_mono_ms(c->env);
        bool is_late = (int64_t)(now_ms - start_ms) >= wait_ms;
        no_problem_ms = b.problem.len == 0 ? now_ms : no_problem_ms;
        if (b.problem.len > 0 && (is_late || now_ms - no_problem_ms >= PROBLEM_MS)) {
            rc = cli_fail(&c->fail, CLI_RC_ERROR, "cannot create a cluster: %s",
                          buf_cstr(&b.problem));
            break;
        }
        if (is_late) {
            rc = cli_fail(&c->fail, CLI_RC_ERROR, "no cluster is running yet: %s",
                          buf_cstr(&b.reason));
            buf_append_cstr(&c->advice,
                            "  Start all listed machines, and run the command again.\n");
            break;
        }
        progress_print(&b);
        ctl_sleep(c, POLL_MS);
    }
    buf_deinit(&b.reason);
    buf_deinit(&b.problem);
    buf_deinit(&b.printed);
    return rc;
}

int ctl_run_bootstrap(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    int rc =
        ctl_require_args(c, 0, "bootstrap takes no arguments. Name a machine with --endpoints.");
    rc = rc != 0 ? rc : ctl_load_settings(c);
    return rc != 0 ? rc : ctl_bootstrap(c);
}
