/* SPDX-License-Identifier: Apache-2.0
 *
 * Member list, lookup by name, and connections to single members. See member_query.h.
 */
#include <inttypes.h>

#include "ctl/member_query.h"
#include "cli/print_text.h"
#include "wire/upgrade.pb-c.h"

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

struct semver ctl_minor_version(struct slice text)
{
    struct semver v = {0};
    if (semver_parse(text, &v) != 0) {
        return (struct semver){0};
    }
    v.patch = 0;
    return v;
}

int ctl_versions_decode(struct ctl *c, struct slice msg, struct ctl_versions *out)
{
    Cairnpb__UpgradeState m = CAIRNPB__UPGRADE_STATE__INIT;
    int rc = ctl_unpack(c, m.base.descriptor, msg, &m.base);
    *out = (struct ctl_versions){ctl_minor_version(slice_cstr(m.version)),
                                 ctl_minor_version(slice_cstr(m.highest)),
                                 ctl_minor_version(slice_cstr(m.cluster_version))};
    bool is_incomplete = semver_is_none(out->version) || semver_is_none(out->cluster);
    if (rc == 0 && is_incomplete) {
        return ctl_bad_reply(c, ERR_MALFORMED);
    }
    return rc;
}

int ctl_parse_peer_urls(struct ctl *c, char ***out, size_t *out_count)
{
    struct slice text = cli_text(c->cli, "peer-urls");
    if (text.len == 0) {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS, "member peer urls not provided");
    }
    struct strv list = {0};
    strv_split(&list, ctl_cstr(c, text), ',');
    *out = arena_alloc(&c->cli->arena, list.count * sizeof(**out));
    *out_count = list.count;
    for (size_t i = 0; i < list.count; i++) {
        (*out)[i] = ctl_cstr(c, slice_cstr(list.items[i]));
    }
    strv_deinit(&list);
    return 0;
}
