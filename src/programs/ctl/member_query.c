/* SPDX-License-Identifier: Apache-2.0
 *
 * Member list, lookup by name, and connections to single members. See member_query.h.
 */
#include <inttypes.h>

#include "ctl/member_query.h"
#include "cli/print_text.h"

int ctl_fail_member(struct ctl *c, const Etcdserverpb__Member *m, const char *what)
{
    return cli_fail(&c->fail, CLI_RC_ERROR, "member %" PRIx64 " (%s) %s", m->id,
                    m->name[0] == '\0' ? "unstarted" : m->name, what);
}

static int member_list_call(struct ctl *c, struct client *client, bool is_linearizable,
                            Etcdserverpb__MemberListResponse *out, struct buf *raw)
{
    Etcdserverpb__MemberListRequest req = ETCDSERVERPB__MEMBER_LIST_REQUEST__INIT;
    req.linearizable = is_linearizable;
    return ctl_rpc_pb(c, client, "/etcdserverpb.Cluster/MemberList", CTL_RETRYABLE, &req.base,
                      &etcdserverpb__member_list_response__descriptor, &out->base, raw);
}

int ctl_fetch_members(struct ctl *c, struct client *client, Etcdserverpb__MemberListResponse *out)
{
    return member_list_call(c, client, true, out, NULL);
}

int ctl_fetch_local_members(struct ctl *c, struct client *client,
                            Etcdserverpb__MemberListResponse *out, struct buf *raw)
{
    return member_list_call(c, client, false, out, raw);
}

const Etcdserverpb__Member *ctl_member_find(const Etcdserverpb__MemberListResponse *list,
                                            struct slice name_or_id)
{
    struct buf reason = BUF_INIT;
    const Etcdserverpb__Member *named = NULL;
    uint64_t id = 0;
    size_t names = 0;
    (void)!text_parse_u64(name_or_id, 16, &id, &reason);
    buf_deinit(&reason);
    for (size_t i = 0; i < list->n_members; i++) {
        const Etcdserverpb__Member *m = list->members[i];
        if (m->id == id) {
            return m;
        }
        if (name_or_id.len > 0 && slice_equal_cstr(name_or_id, m->name)) {
            named = m;
            names++;
        }
    }
    return names == 1 ? named : NULL;
}

int ctl_resolve_member(struct ctl *c, struct client *client, struct slice name_or_id, uint64_t *id)
{
    Etcdserverpb__MemberListResponse list;
    int rc = ctl_fetch_members(c, client, &list);
    const Etcdserverpb__Member *m = rc != 0 ? NULL : ctl_member_find(&list, name_or_id);
    *id = m != NULL ? m->id : *id;
    return rc;
}

int ctl_fetch_started_members(struct ctl *c, Etcdserverpb__MemberListResponse *out)
{
    struct client *client;
    int rc = ctl_connect(c, &client);
    if (rc != 0) {
        return rc;
    }
    rc = ctl_fetch_members(c, client, out);
    client_destroy(client);
    for (size_t i = 0; rc == 0 && i < out->n_members; i++) {
        if (out->members[i]->n_clienturls == 0) {
            rc = ctl_fail_member(
                c, out->members[i],
                "has never been started. Start it or remove it, then run the command again.");
        }
    }
    return rc;
}

int ctl_connect_member(struct ctl *c, const Etcdserverpb__Member *m, struct client **out)
{
    struct slice *urls = arena_alloc(&c->cli->arena, (m->n_clienturls + 1) * sizeof(*urls));
    for (size_t i = 0; i < m->n_clienturls; i++) {
        urls[i] = slice_cstr(m->clienturls[i]);
    }
    return ctl_connect_to(c, urls, m->n_clienturls, out);
}
