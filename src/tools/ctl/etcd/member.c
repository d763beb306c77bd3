/* SPDX-License-Identifier: Apache-2.0
 *
 * `member list`, `add`, `remove`, `update` and `promote`.
 */
#include <strings.h>

#include "ctl/etcd/call.h"
#include "ctl/kv_req.h"
#include "ctl/member_query.h"
#include "cli/print_text.h"
#include "base/url.h"

/* etcd's client validates the URLs itself, after connecting. */
static int check_urls(struct ctl *c, char *const *urls, size_t count)
{
    struct strv given = {0};
    struct strv checked = {0};
    struct buf error = BUF_INIT;
    for (size_t i = 0; i < count; i++) {
        strv_add(&given, slice_cstr(urls[i]));
    }
    int err = urls_check(&given, &checked, &error);
    int rc = err == 0 ? 0 : cli_fail(&c->fail, CLI_RC_ERROR, "%s", buf_cstr(&error));
    if (err != 0 && !c->is_etcd_name) {
        buf_append_cstr(
            &c->advice,
            "  A peer URL needs a scheme and a port: --peer-urls=https://10.0.0.2:2380\n");
    }
    strv_deinit(&given);
    strv_deinit(&checked);
    buf_deinit(&error);
    return rc;
}

/* ---- list ---- */

static int fill_list(struct ctl *c, struct ctl_exchange *x)
{
    Etcdserverpb__MemberListRequest *req = x->req;
    bool is_serializable;
    /* etcdctl's error message quotes the default of `get`, whatever value was given. */
    int rc = ctl_parse_consistency(cli_text(c->cli, "consistency"), SLICE_LIT("l"),
                                   &is_serializable, &c->fail);
    req->linearizable = rc == 0 && !is_serializable;
    return rc;
}

CTL_SHOW(member_list)

const struct ctl_call ctl_member_list = {
    CTL_METHOD("Cluster", "MemberList", member_list),
    .flags = CTL_RETRYABLE,
    .fill = fill_list,
    .show = show_member_list,
};

/* ---- add ---- */

static int add_args(struct ctl *c)
{
    const struct cli_ctx *cli = c->cli;
    if (cli->arg_count == 0) {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS, "member name not provided");
    }
    if (cli->arg_count == 1) {
        return 0;
    }
    (void)cli_fail(&c->fail, CLI_RC_BAD_ARGS, "too many arguments");
    for (size_t i = 0; i < cli->arg_count; i++) {
        struct slice s = cli->args[i];
        if (s.len >= 4 && strncasecmp((const char *)s.data, "http", 4) == 0) {
            buf_append_cstr(&c->fail.text, ", did you mean --peer-urls=");
            buf_append_slice(&c->fail.text, s);
        }
    }
    return CLI_RC_BAD_ARGS;
}

static int fill_add(struct ctl *c, struct ctl_exchange *x)
{
    Etcdserverpb__MemberAddRequest *req = x->req;
    int rc = add_args(c);
    if (rc != 0) {
        goto out;
    }
    rc = ctl_parse_peer_urls(c, &req->peerurls, &req->n_peerurls);
    if (rc != 0) {
        goto out;
    }
    rc = ctl_call_connect(c, x);
    if (rc != 0) {
        goto out;
    }
    rc = check_urls(c, req->peerurls, req->n_peerurls);
out:
    req->islearner = cli_bool(c->cli, "learner");
    return rc;
}

/* Warns if the new member costs the cluster its quorum until it starts, as a second member does. */
static void print_start_hint(struct ctl *c, const Etcdserverpb__MemberAddResponse *reply)
{
    size_t voters = 0, started = 0;
    for (size_t i = 0; i < reply->n_members; i++) {
        const Etcdserverpb__Member *m = reply->members[i];
        voters += !m->islearner;
        started += !m->islearner && m->name[0] != '\0';
    }
    buf_append_cstr(&c->err, started > voters / 2 ? "Start the new member with these settings.\n"
                                                  : "Start the new member with these settings now: "
                                                    "the cluster has no quorum until it runs.\n");
}

static int show_add(struct ctl *c, struct ctl_exchange *x)
{
    int rc = ctl_print_status(c, print_member_add(&c->printer, buf_slice(&x->raw), x->reply,
                                                  c->cli->args[0], cli_text(c->cli, "peer-urls")));
    if (rc == 0 && c->printer.is_default_format) {
        print_start_hint(c, x->reply);
    }
    return rc;
}

const struct ctl_call ctl_member_add = {
    CTL_METHOD("Cluster", "MemberAdd", member_add),
    .fill = fill_add,
    .show = show_add,
};

/* ---- remove, update, promote ---- */

/* The ID is the first field of all three requests. */
typedef Etcdserverpb__MemberRemoveRequest by_id;
_Static_assert(offsetof(by_id, id) == offsetof(Etcdserverpb__MemberUpdateRequest, id) &&
                   offsetof(by_id, id) == offsetof(Etcdserverpb__MemberPromoteRequest, id),
               "the ID has the same offset in all three requests");

#define CHANGE(name, type)                                                                         \
    CTL_METHOD("Cluster", name, type), .arg_count = 1, .arg_error = "member ID is not provided",   \
                                       .show = show_change

static int fill_id(struct ctl *c, struct ctl_exchange *x)
{
    by_id *req = x->req;
    struct buf reason = BUF_INIT;
    int rc = 0;
    if (text_parse_u64(c->cli->args[0], 16, &req->id, &reason) != 0) {
        rc = c->is_etcd_name
                 ? cli_fail(&c->fail, CLI_RC_BAD_ARGS,
                            "bad member ID arg (%s), expecting ID in Hex", buf_cstr(&reason))
                 : cli_fail(&c->fail, CLI_RC_BAD_ARGS,
                            "no member is named \"%s\". Run `cairnctl member list` for names and "
                            "IDs. A member that was never started has only an ID.",
                            ctl_cstr(c, c->cli->args[0]));
    }
    buf_deinit(&reason);
    return rc;
}

/* cairnctl also accepts a member name. */
static int fill_member(struct ctl *c, struct ctl_exchange *x)
{
    by_id *req = x->req;
    int rc = c->is_etcd_name ? 0 : ctl_call_connect(c, x);
    if (rc == 0 && !c->is_etcd_name) {
        rc = ctl_resolve_member(c, x->client, c->cli->args[0], &req->id);
    }
    /* An unknown ID is sent as it is, and the server rejects it. */
    if (rc != 0 || req->id != 0) {
        return rc;
    }
    return fill_id(c, x);
}

static int show_change(struct ctl *c, struct ctl_exchange *x)
{
    const by_id *req = x->req;
    return ctl_print_status(
        c, print_member_change(&c->printer, buf_slice(&x->raw), req->id, x->call->text, x->reply));
}

const struct ctl_call ctl_member_remove = {
    CHANGE("MemberRemove", member_remove),
    .fill = fill_member,
    .text = "removed from",
};

/* cairnctl retries until the learner has caught up. etcdctl fails at once. */
static int fill_promote(struct ctl *c, struct ctl_exchange *x)
{
    int rc = fill_member(c, x);
    c->transient_err = c->is_etcd_name ? 0 : ERR_RPC_LEARNER_NOT_READY;
    return rc;
}

const struct ctl_call ctl_member_promote = {
    CHANGE("MemberPromote", member_promote),
    .fill = fill_promote,
    .text = "promoted in",
};

static int fill_update(struct ctl *c, struct ctl_exchange *x)
{
    Etcdserverpb__MemberUpdateRequest *req = x->req;
    int rc = fill_member(c, x);
    if (rc != 0) {
        return rc;
    }
    rc = ctl_parse_peer_urls(c, &req->peerurls, &req->n_peerurls);
    if (rc != 0) {
        return rc;
    }
    rc = ctl_load_settings(c);
    if (rc != 0) {
        return rc;
    }
    return check_urls(c, req->peerurls, req->n_peerurls);
}

const struct ctl_call ctl_member_update = {
    CHANGE("MemberUpdate", member_update),
    .fill = fill_update,
    .text = "updated in",
};
