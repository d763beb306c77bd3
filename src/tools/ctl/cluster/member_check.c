/* SPDX-License-Identifier: Apache-2.0
 *
 * `member check`. It asks each endpoint for its own member list, so it needs no quorum. A stale
 * list can only make it fail.
 */
#include <inttypes.h>

#include "ctl/member_query.h"
#include "membership/join_list.h"
#include "ctl/cluster/commands.h"

static bool is_listed(struct ctl *c, const struct join_list *list, const Etcdserverpb__Member *m)
{
    const char *address = m->n_peerurls == 1 ? strstr(m->peerurls[0], "://") : NULL;
    for (size_t i = 0; address != NULL && i < list->count; i++) {
        const struct join_entry *e = &list->items[i];
        if (strcmp(address, ctl_format(c, "://%s:%u", e->host, e->peer_port)) == 0 &&
            (m->name[0] == '\0' || strcmp(m->name, e->name) == 0)) {
            return true;
        }
    }
    return false;
}

static int members_check(struct ctl *c, const struct join_list *list,
                         const Etcdserverpb__MemberListResponse *members)
{
    int rc = 0;
    for (size_t i = 0; i < members->n_members; i++) {
        const Etcdserverpb__Member *m = members->members[i];
        if (is_listed(c, list, m)) {
            continue;
        }
        if (rc == 0) {
            rc = cli_fail(&c->fail, CLI_RC_ERROR, "the list omits members of the cluster:");
            buf_append_cstr(
                &c->advice,
                "  List them with exactly these names and addresses, or remove them first:\n");
        }
        const char *name = m->name[0] != '\0' ? m->name : ctl_format(c, "%" PRIx64, m->id);
        buf_printf(&c->fail.text, " %s (%s)", name, m->n_peerurls > 0 ? m->peerurls[0] : "");
        buf_printf(&c->advice, "    cairnctl member remove %s\n", name);
    }
    return rc;
}

static int members_fetch(struct ctl *c, const struct slice *endpoint,
                         Etcdserverpb__MemberListResponse *out)
{
    struct client *client;
    c->error.code = GRPC_INVALID_ARGUMENT; /* stays if the settings are unusable */
    int rc = ctl_connect_to(c, endpoint, 1, &client);
    if (rc != 0) {
        return rc;
    }
    rc = ctl_fetch_local_members(c, client, out, NULL);
    client_destroy(client);
    return rc;
}

/* This includes a learner, and a machine that waits without data. */
static bool is_unreachable(const struct ctl *c)
{
    return c->error.code == GRPC_UNAVAILABLE || c->error.code == GRPC_DEADLINE_EXCEEDED;
}

static int endpoints_check(struct ctl *c, const struct join_list *list, size_t *out_responses)
{
    for (size_t i = 0; i < c->endpoint_count; i++) {
        Etcdserverpb__MemberListResponse members;
        int rc = members_fetch(c, &c->endpoints[i], &members);
        if (rc != 0 && is_unreachable(c)) {
            buf_printf(&c->err, "No member list from %s: %s\n", ctl_cstr(c, c->endpoints[i]),
                       buf_cstr(&c->fail.text));
            ctl_flush(c);
            ctl_clear_failure(c);
            continue;
        }
        if (rc != 0) {
            return rc;
        }
        rc = members_check(c, list, &members);
        if (rc != 0) {
            return rc;
        }
        ++*out_responses;
    }
    return 0;
}

int ctl_run_member_check(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    int rc = ctl_require_args(c, 1, "member check needs one argument, the new value of --join");
    if (rc != 0) {
        return rc;
    }
    rc = ctl_load_settings(c);
    if (rc != 0) {
        return rc;
    }
    struct join_list list;
    struct buf reason = BUF_INIT;
    if (join_list_parse(ctl_cstr(c, ctx->args[0]), &list, &reason) != 0) {
        rc = cli_fail(&c->fail, CLI_RC_BAD_ARGS, "invalid list: %s", buf_cstr(&reason));
    }
    buf_deinit(&reason);
    size_t responses = 0;
    if (rc == 0) {
        rc = endpoints_check(c, &list, &responses);
    }
    join_list_deinit(&list);
    if (rc == 0 && responses == 0 && !cli_bool(ctx, "allow-unreachable")) {
        rc = cli_fail(&c->fail, CLI_RC_ERROR, "no member responds, so the list cannot be checked");
        buf_append_cstr(&c->advice, "  Start the members, and run the command again.\n");
    }
    if (rc == 0) {
        buf_append_cstr(&c->out, responses > 0 ? "The list has every member of the cluster.\n"
                                               : "No member responds. Nothing was checked.\n");
    }
    return rc;
}
