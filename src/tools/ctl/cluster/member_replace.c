/* SPDX-License-Identifier: Apache-2.0
 *
 * `member replace`: replaces a lost member with a new one. Not available as etcdctl.
 *
 * The command keeps no state outside the cluster, so an interrupted run can be repeated:
 *
 *     unreachable --remove--> removed --add--> unstarted learner --> print script
 *
 * Between the two changes, the old peer URLs are unknown, so a repeated run then needs --peer-urls.
 * The removal comes first, because a cluster with an unreachable member rejects additions. The new
 * member is a learner, because an empty member must not count toward the quorum.
 *
 * The output is a commented shell script for the new member's machine. With -w json, it is the
 * response of `member add`.
 */
#include <inttypes.h>

#include "ctl/doctor/doctor_collect.h"
#include "ctl/runtime.h"
#include "ctl/member_query.h"
#include "ctl/cluster/commands.h"

#define SERVICE "/etcdserverpb.Cluster/"

struct replace {
    struct ctl *c;
    struct doctor_collector collector;
    Etcdserverpb__MemberListResponse list;
    const Etcdserverpb__Member *old; /* NULL if it is already removed */
    const char *name;
    char **urls; /* peer URLs of the new member */
    size_t url_count;
};

static const struct doctor_member *facts_of(const struct replace *r, uint64_t id)
{
    for (size_t i = 0; i < r->collector.state.count; i++) {
        if (r->collector.state.members[i].id == id) {
            return &r->collector.state.members[i];
        }
    }
    return NULL;
}

/* Connects to the reachable voters other than `id`, because learners and the member being removed
 * cannot make the changes. If there are none, uses the given endpoints, whose errors explain the
 * problem. */
static int connect_without(struct replace *r, uint64_t id, struct client **out)
{
    struct ctl *c = r->c;
    const struct doctor_state *s = &r->collector.state;
    struct slice *urls = arena_alloc(&c->cli->arena, (s->count + 1) * sizeof(*urls));
    size_t count = 0;
    for (size_t i = 0; i < s->count; i++) {
        const struct doctor_member *m = &s->members[i];
        if (m->has_status && !m->is_learner && m->id != id) {
            urls[count++] = slice_cstr(m->endpoint);
        }
    }
    return count == 0 ? ctl_connect(c, out) : ctl_connect_to(c, urls, count, out);
}

/* ---- safety checks ---- */

static int check_stopped(struct replace *r)
{
    struct ctl *c = r->c;
    const struct doctor_member *m = facts_of(r, r->old->id);
    if (m == NULL || !m->has_status || (m->alarms & DOCTOR_CORRUPT) != 0) {
        return 0;
    }
    if (m->is_learner) {
        buf_printf(
            &c->advice,
            "  It is a learner. To make it a voting member, run `cairnctl member promote %s`.\n",
            r->name);
    } else {
        buf_append_cstr(&c->advice, "  To replace it anyway, stop it first. The other voting "
                                    "members must be a majority.\n");
    }
    return cli_fail(&c->fail, CLI_RC_ERROR, "cannot replace %s: it is still running at %s", r->name,
                    m->endpoint);
}

/* The reachable voters must be a quorum of the remaining ones. */
static int check_quorum(struct replace *r)
{
    struct ctl *c = r->c;
    const struct doctor_state *s = &r->collector.state;
    size_t others = 0, responding = 0;
    for (size_t i = 0; i < s->count; i++) {
        const struct doctor_member *m = &s->members[i];
        if (m->id == 0 || m->id == r->old->id || m->is_learner) {
            continue;
        }
        others++;
        responding += m->has_status;
        if (!m->has_status) {
            buf_printf(&c->advice, "  %s is unreachable: %s\n", m->name, m->failure);
        }
    }
    if (others == 0) {
        buf_append_cstr(
            &c->advice,
            "  Restore it from a backup, or recover its data with `cairnutl recover DATA-DIR`.\n");
        return cli_fail(&c->fail, CLI_RC_ERROR, "cannot replace %s: it is the only voting member",
                        r->name);
    }
    if (!r->old->islearner && responding < others / 2 + 1) {
        buf_append_cstr(
            &c->advice,
            "  Start the unreachable members. If they are lost, see `cairnutl recover --help`.\n");
        return cli_fail(&c->fail, CLI_RC_ERROR,
                        "cannot replace %s: there would be no quorum, because only %zu of the %zu "
                        "other voting members are reachable",
                        r->name, responding, others);
    }
    buf_clear(&c->advice);
    return 0;
}

/* ---- membership changes ---- */

static int remove_old(struct replace *r, struct client *client)
{
    struct ctl *c = r->c;
    Etcdserverpb__MemberRemoveRequest req = ETCDSERVERPB__MEMBER_REMOVE_REQUEST__INIT;
    Etcdserverpb__MemberRemoveResponse resp;
    buf_printf(&c->err,
               "removing member %s (%" PRIx64 "); it will be added again with peer URL %s\n",
               r->name, r->old->id, r->urls[0]);
    ctl_flush(c); /* after an interruption, the user needs this URL */
    req.id = r->old->id;
    return ctl_rpc_pb(c, client, SERVICE "MemberRemove", 0, &req.base,
                      &etcdserverpb__member_remove_response__descriptor, &resp.base, NULL);
}

static int add_new(struct replace *r, struct client *client, Etcdserverpb__MemberAddResponse *out)
{
    struct ctl *c = r->c;
    Etcdserverpb__MemberAddRequest req = ETCDSERVERPB__MEMBER_ADD_REQUEST__INIT;
    req.peerurls = r->urls;
    req.n_peerurls = r->url_count;
    req.islearner = true;
    int rc = ctl_rpc_pb(c, client, SERVICE "MemberAdd", 0, &req.base,
                        &etcdserverpb__member_add_response__descriptor, &out->base, NULL);
    if (rc != 0) {
        buf_printf(&c->advice,
                   "  %s was removed but not added again. To continue, run:\n"
                   "  cairnctl member replace %s --peer-urls=%s",
                   r->name, r->name, r->urls[0]);
        for (size_t i = 1; i < r->url_count; i++) {
            buf_printf(&c->advice, ",%s", r->urls[i]);
        }
        buf_append_byte(&c->advice, '\n');
    }
    return rc;
}

static int remove_and_add(struct replace *r, Etcdserverpb__MemberAddResponse *out)
{
    struct ctl *c = r->c;
    struct client *client;
    struct ctl_runtime run;
    int rc = connect_without(r, r->old == NULL ? 0 : r->old->id, &client);
    if (rc != 0) {
        return rc;
    }
    /* Catch signals, so that Ctrl-C cannot stop the command between the two changes. */
    ctl_runtime_init(&run, c, client);
    rc = ctl_runtime_catch_signals(&run);
    /* Members reject changes until they have been connected for a few seconds. */
    c->transient_err = ERR_RPC_UNHEALTHY;
    if (rc != 0) {
        goto out;
    }
    if (r->old != NULL) {
        rc = remove_old(r, client);
    }
    if (rc != 0) {
        goto out;
    }
    rc = add_new(r, client, out);
out:
    c->transient_err = 0;
    ctl_runtime_deinit(&run);
    client_destroy(client);
    return rc;
}

/* ---- command ---- */

/* Returns the member that an earlier run added and that was never started. Returns NULL unless
 * there is exactly one. */
static Etcdserverpb__Member *find_unstarted(const struct replace *r)
{
    Etcdserverpb__Member *found = NULL;
    size_t count = 0;
    for (size_t i = 0; i < r->list.n_members; i++) {
        Etcdserverpb__Member *m = r->list.members[i];
        bool matches_url =
            r->url_count == 0 || (m->n_peerurls > 0 && strcmp(m->peerurls[0], r->urls[0]) == 0);
        if (m->name[0] == '\0' && matches_url) {
            found = m;
            count++;
        }
    }
    return count == 1 ? found : NULL;
}

static int fail_unknown(struct replace *r)
{
    struct ctl *c = r->c;
    buf_append_cstr(&c->advice, "  Members:");
    for (size_t i = 0; i < r->list.n_members; i++) {
        const Etcdserverpb__Member *m = r->list.members[i];
        buf_printf(&c->advice, " %s", m->name[0] == '\0' ? "(unstarted)" : m->name);
    }
    buf_printf(&c->advice,
               "\n"
               "  If it was already removed, run: cairnctl member replace %s "
               "--peer-urls=https://HOST:2380\n",
               r->name);
    return cli_fail(&c->fail, CLI_RC_ERROR, "no member is named %s", r->name);
}

static int replace(struct replace *r, Etcdserverpb__MemberAddResponse *out)
{
    Etcdserverpb__Member *unstarted = r->old == NULL ? find_unstarted(r) : NULL;
    if (unstarted != NULL) {
        *out = (Etcdserverpb__MemberAddResponse)ETCDSERVERPB__MEMBER_ADD_RESPONSE__INIT;
        out->header = r->list.header;
        out->member = unstarted;
        out->members = r->list.members;
        out->n_members = r->list.n_members;
        return 0;
    }
    if (r->old == NULL && r->url_count == 0) {
        return fail_unknown(r);
    }
    if (r->old != NULL && r->url_count == 0) {
        r->urls = r->old->peerurls;
        r->url_count = r->old->n_peerurls;
    }
    int rc = r->old == NULL ? 0 : check_stopped(r);
    if (rc != 0) {
        return rc;
    }
    if (r->old != NULL) {
        rc = check_quorum(r);
    }
    if (rc != 0) {
        return rc;
    }
    return remove_and_add(r, out);
}

/* The script can be pasted or piped into a shell on the new member's machine. */
static void print_script(struct replace *r, const Etcdserverpb__MemberAddResponse *added)
{
    struct buf *out = &r->c->out;
    struct buf urls = BUF_INIT;
    for (size_t i = 0; i < added->member->n_peerurls; i++) {
        buf_printf(&urls, "%s%s", i > 0 ? "," : "", added->member->peerurls[i]);
    }
    buf_printf(
        out,
        "# The replacement for %s was added with ID %" PRIx64
        ". Run this script as root on its machine.\n"
        "# The other settings in /etc/default/cairn must match those of the other members.\n"
        "systemctl stop cairn\n"
        "if [ -e /var/lib/cairn/default ]; then mv /var/lib/cairn/default "
        "/var/lib/cairn/old-$(date +%%s); fi\n"
        "wal=$(sed -n 's/^ETCD_WAL_DIR=//p' /etc/default/cairn | tail -n 1 | tr -d \"\\\"'\")\n"
        "if [ -d \"$wal\" ]; then find \"$wal/\" -maxdepth 1 -name '*.wal*' -exec mv -t "
        "\"$(mktemp -d /var/lib/cairn/old-wal-XXXXXX)\" {} +; fi\n"
        "cat >> /etc/default/cairn <<'EOF'\n",
        r->name, added->member->id);
    print_member_settings(out, added, slice_cstr(r->name), buf_slice(&urls));
    buf_append_cstr(out, "EOF\nsystemctl enable --now cairn\n");
    if (added->member->islearner && (r->old == NULL || !r->old->islearner)) {
        buf_printf(out, "# Then make it a voting member: cairnctl member promote %s\n", r->name);
    }
    buf_deinit(&urls);
}

static int show(struct replace *r, const Etcdserverpb__MemberAddResponse *added)
{
    struct ctl *c = r->c;
    struct buf raw = BUF_INIT;
    int rc = 0;
    if (added->member == NULL) {
        return ctl_bad_reply(c, ERR_MALFORMED);
    }
    if (c->printer.format == PRINT_SIMPLE) {
        print_script(r, added);
    } else {
        wire_pb_append(&raw, &added->base);
        rc = ctl_print_status(c, print_member_add(&c->printer, buf_slice(&raw), added,
                                                  slice_cstr(r->name), SLICE_NULL));
        buf_deinit(&raw);
    }
    return rc;
}

/* Requires loaded settings and collected facts. */
static int run(struct replace *r)
{
    struct ctl *c = r->c;
    Etcdserverpb__MemberAddResponse added = ETCDSERVERPB__MEMBER_ADD_RESPONSE__INIT;
    struct client *client;
    int rc = connect_without(r, 0, &client);
    if (rc != 0) {
        return rc;
    }
    rc = ctl_fetch_members(c, client, &r->list);
    client_destroy(client);
    if (rc != 0) {
        return rc;
    }
    r->old = ctl_member_find(&r->list, c->cli->args[0]);
    r->name = r->old == NULL ? ctl_cstr(c, c->cli->args[0]) : r->old->name;
    if (r->old != NULL && r->old->name[0] == '\0') {
        return ctl_fail_member(c, r->old,
                               "has never been started, so there is nothing to replace. Start it, "
                               "or remove it with `cairnctl member remove`.");
    }
    rc = replace(r, &added);
    if (rc != 0) {
        return rc;
    }
    return show(r, &added);
}

int ctl_run_member_replace(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    struct replace r = {.c = c};
    int rc = ctl_require_args(c, 1, "member name or ID is not provided");
    if (rc != 0) {
        return rc;
    }
    rc = ctl_load_settings(c);
    if (rc == 0 && cli_is_changed(ctx, "peer-urls")) {
        rc = ctl_parse_peer_urls(c, &r.urls, &r.url_count);
    }
    if (rc != 0) {
        return rc;
    }
    rc = doctor_collect(&r.collector, c);
    buf_clear(&c->advice);
    if (rc == 0) {
        rc = run(&r);
    }
    doctor_collector_deinit(&r.collector);
    return rc;
}
