/* SPDX-License-Identifier: Apache-2.0
 *
 * Each request permits one attempt, so the command repeats it. Only a linearizable read from a
 * running member counts as success.
 */
#include "ctl/machine/bootstrap.h"

#include <inttypes.h>

#include "ctl/member_query.h"
#include "ctl/machine/pki_cmd.h"
#include "wire/join.pb-c.h"

enum {
    POLL_MS = 500,
    /* A machine checks its repository every 5 s, so it may report a problem that was just fixed. */
    PROBLEM_MS = 8000,
};

struct bootstrap {
    struct ctl *c;
    const struct join_list *expected; /* may be NULL */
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

static void names_append(const Etcdserverpb__MemberListResponse *list, struct buf *out)
{
    for (size_t i = 0; i < list->n_members; i++) {
        const char *name = list->members[i]->name;
        buf_printf(out, "%s %s", i > 0 ? "," : "", name[0] != '\0' ? name : "(not started)");
    }
}

static void result_print(struct bootstrap *b, const Etcdserverpb__MemberListResponse *list,
                         int64_t revision)
{
    struct buf *out = &b->c->out;
    buf_printf(out, "Cluster %" PRIx64 " is %srunning, with the members", list->header->cluster_id,
               b->has_seen_waiting ? "" : "already ");
    names_append(list, out);
    if (revision == 1) {
        buf_append_cstr(out, ".\nIt is empty.\n");
    } else {
        buf_printf(out, ".\nIt has data, at revision %" PRId64 ".\n", revision);
    }
}

static bool has_entry(struct ctl *c, const Etcdserverpb__MemberListResponse *list,
                      const struct join_entry *e)
{
    const char *url = ctl_format(c, "https://%s:%u", e->host, e->peer_port);
    for (size_t i = 0; i < list->n_members; i++) {
        const Etcdserverpb__Member *m = list->members[i];
        if (m->n_peerurls > 0 && strcmp(m->peerurls[0], url) == 0 &&
            strcmp(m->name, e->name) == 0) {
            return true;
        }
    }
    return false;
}

/* A founding member has a name from the start, and client URLs once it has served. */
static int members_check(struct bootstrap *b, const Etcdserverpb__MemberListResponse *list)
{
    struct ctl *c = b->c;
    for (size_t i = 0; i < list->n_members; i++) {
        const Etcdserverpb__Member *m = list->members[i];
        if (m->n_clienturls == 0 && m->name[0] != '\0' && !m->islearner) {
            return cli_fail(&c->fail, CLI_RC_ERROR, "the member %s has not started yet", m->name);
        }
    }
    for (size_t i = 0; b->expected != NULL && i < b->expected->count; i++) {
        if (!has_entry(c, list, &b->expected->items[i])) {
            int rc = cli_fail(&c->fail, CLI_RC_ERROR,
                              "%s is not a member of the running cluster, which has the members",
                              b->expected->items[i].name);
            names_append(list, &c->fail.text);
            return rc;
        }
    }
    return 0;
}

static int member_query(struct bootstrap *b, const struct slice *endpoint)
{
    struct ctl *c = b->c;
    struct client *client;
    Etcdserverpb__MemberListResponse list;
    Etcdserverpb__StatusRequest request = ETCDSERVERPB__STATUS_REQUEST__INIT;
    Etcdserverpb__StatusResponse status;
    int rc = ctl_connect_to(c, endpoint, 1, &client);
    if (rc != 0) {
        return rc;
    }
    rc = ctl_fetch_members(c, client, &list);
    if (rc == 0) {
        rc = ctl_rpc_pb(c, client, "/etcdserverpb.Maintenance/Status", CTL_RETRYABLE, &request.base,
                        &etcdserverpb__status_response__descriptor, &status.base, NULL);
    }
    client_destroy(client);
    if (rc != 0) {
        return rc;
    }
    if (list.header == NULL || status.header == NULL) {
        return ctl_bad_reply(c, ERR_MALFORMED);
    }
    rc = members_check(b, &list);
    b->is_running = rc == 0;
    if (b->is_running) {
        result_print(b, &list, status.header->revision);
    }
    return rc;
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
        ctl_clear_failure(c);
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

int ctl_bootstrap(struct ctl *c, const struct join_list *expected)
{
    struct bootstrap b = {.c = c, .expected = expected};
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
            rc = cli_fail(&c->fail, CLI_RC_ERROR, "the cluster is not ready: %s",
                          buf_cstr(&b.reason));
            buf_append_cstr(&c->advice,
                            "  Remove that cause, check that all listed machines run, and run the "
                            "command again.\n");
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
    if (rc != 0) {
        return rc;
    }
    rc = ctl_load_settings(c);
    if (rc != 0) {
        return rc;
    }
    return ctl_bootstrap(c, NULL);
}
