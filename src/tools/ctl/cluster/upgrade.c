/* SPDX-License-Identifier: Apache-2.0
 *
 * `upgrade finish`: raises the cluster one minor version at a time, to the newest version that all
 * members support (architecture.md, Compatibility version). Not available as etcdctl.
 *
 * Each step raises those below the next version, and waits until the leader
 * has raised the cluster version. Nothing is raised while a member is unreachable, or is pinned to or
 * runs an older etcd version than the target.
 */
#include <inttypes.h>

#include "ctl/member_query.h"
#include "wire/upgrade.pb-c.h"
#include "ctl/cluster/commands.h"

enum { UPGRADE_WAIT_MS = 60000, UPGRADE_POLL_MS = 250 };

#define METHOD_RAISE "/cairnpb.Upgrade/Raise"

struct upgrade_member {
    const Etcdserverpb__Member *member;
    bool is_cairn;
    struct semver version; /* X.Y.0 */
    struct semver highest; /* the pin, or the newest version that its binary supports */
    struct semver cluster; /* Cairn only */
};

struct upgrade {
    struct ctl *c;
    struct upgrade_member *members;
    size_t count;
    struct semver cluster; /* the highest that any member reported */
    bool has_cairn;
};

/* ---- queries ---- */

static int read_versions(struct ctl *c, struct slice msg, struct upgrade_member *m)
{
    struct ctl_versions versions;
    int rc = ctl_versions_decode(c, msg, &versions);
    if (rc == 0) {
        m->version = versions.version;
        m->highest = versions.highest;
        m->cluster = versions.cluster;
        m->is_cairn = true;
    }
    return rc;
}

/* An etcd member reports its version in Maintenance.Status. */
static int query_etcd(struct ctl *c, struct client *client, struct upgrade_member *m)
{
    Etcdserverpb__StatusRequest req = ETCDSERVERPB__STATUS_REQUEST__INIT;
    Etcdserverpb__StatusResponse resp;
    int rc = ctl_rpc_pb(c, client, "/etcdserverpb.Maintenance/Status", CTL_RETRYABLE, &req.base,
                        &etcdserverpb__status_response__descriptor, &resp.base, NULL);
    if (rc == 0) {
        m->is_cairn = false;
        m->version = m->highest = ctl_minor_version(slice_cstr(resp.version));
    }
    return rc;
}

/* Raises the member to version `to`, or only queries it if `to` is NULL. */
static int call_member(struct ctl *c, struct upgrade_member *m, const char *to)
{
    struct buf body = BUF_INIT, reply = BUF_INIT;
    struct client *client;
    int rc = ctl_connect_member(c, m->member, &client);
    if (rc != 0) {
        return rc;
    }
    if (to != NULL) {
        wire_append_bytes(&body, 1, slice_cstr(to));
    }
    rc = ctl_rpc(c, client, to == NULL ? CTL_METHOD_UPGRADE_STATUS : METHOD_RAISE, CTL_RETRYABLE,
                 buf_slice(&body), &reply);
    if (rc != 0 && to == NULL && c->error.code == GRPC_UNIMPLEMENTED) {
        rc = query_etcd(c, client, m);
    } else if (rc == 0) {
        rc = read_versions(c, buf_slice(&reply), m);
    }
    client_destroy(client);
    buf_deinit(&body);
    buf_deinit(&reply);
    return rc;
}

static int query_all(struct upgrade *u)
{
    struct ctl *c = u->c;
    int rc = 0;
    u->has_cairn = false;
    for (size_t i = 0; rc == 0 && i < u->count; i++) {
        struct upgrade_member *m = &u->members[i];
        rc = call_member(c, m, NULL);
        if (rc != 0) {
            struct buf what = BUF_INIT;
            buf_printf(&what, "did not report its version: %s", buf_cstr(&c->fail.text));
            rc = ctl_fail_member(c, m->member, buf_cstr(&what));
            buf_deinit(&what);
        } else if (m->is_cairn) {
            u->has_cairn = true;
            u->cluster = semver_compare(m->cluster, u->cluster) > 0 ? m->cluster : u->cluster;
        }
    }
    return rc;
}

static int find_members(struct upgrade *u)
{
    struct ctl *c = u->c;
    Etcdserverpb__MemberListResponse list;
    int rc = ctl_fetch_started_members(c, &list);
    if (rc != 0) {
        return rc;
    }
    u->count = list.n_members;
    u->members = arena_zalloc(&c->cli->arena, (u->count + 1) * sizeof(*u->members));
    for (size_t i = 0; i < u->count; i++) {
        u->members[i].member = list.members[i];
    }
    return 0;
}

/* ---- one step ---- */

/* Fails if a member cannot run as version `next`. */
static int check_members(struct upgrade *u, struct semver next)
{
    for (size_t i = 0; i < u->count; i++) {
        const struct upgrade_member *m = &u->members[i];
        if (semver_compare(m->highest, next) < 0) {
            struct buf what = BUF_INIT;
            buf_printf(&what, "%s %u.%u, which keeps the cluster version at %u.%u. %s first.",
                       m->is_cairn ? "is pinned to" : "runs etcd", m->highest.major,
                       m->highest.minor, m->highest.major, m->highest.minor,
                       m->is_cairn ? "Change its image or --compatibility-version"
                                   : "Upgrade that member");
            if (semver_compare(m->highest, u->cluster) > 0) {
                buf_printf(&what, " To raise the cluster only that far, add --to=%u.%u.",
                           m->highest.major, m->highest.minor);
            }
            int rc = ctl_fail_member(u->c, m->member, buf_cstr(&what));
            buf_deinit(&what);
            return rc;
        }
    }
    return 0;
}

static int raise_members(struct upgrade *u, struct semver next)
{
    struct ctl *c = u->c;
    struct buf to = BUF_INIT;
    int rc = 0;
    buf_printf(&to, "%u.%u", next.major, next.minor);
    for (size_t i = 0; rc == 0 && i < u->count; i++) {
        struct upgrade_member *m = &u->members[i];
        /* Members never run below 3.5, but a 3.4 cluster still needs the raise to leave 3.4. */
        bool is_raised = semver_compare(m->version, next) >= 0 && next.minor != COMPAT_3_5;
        if (!m->is_cairn || is_raised) {
            continue;
        }
        rc = call_member(c, m, buf_cstr(&to));
        if (rc == 0) {
            buf_printf(&c->out, "Member %16" PRIx64 " raised to %s\n", m->member->id,
                       buf_cstr(&to));
            ctl_flush(c);
        }
    }
    buf_deinit(&to);
    return rc;
}

/* The leader raises the cluster version within seconds once all members support it. */
static int wait_for_cluster(struct upgrade *u, struct semver next)
{
    struct ctl *c = u->c;
    for (int waited = 0; waited < UPGRADE_WAIT_MS; waited += UPGRADE_POLL_MS) {
        int rc = query_all(u);
        if (rc != 0) {
            return rc;
        }
        if (semver_compare(u->cluster, next) >= 0) {
            buf_printf(&c->out, "Cluster version is now %u.%u\n", u->cluster.major,
                       u->cluster.minor);
            ctl_flush(c);
            return 0;
        }
        ctl_sleep(c, UPGRADE_POLL_MS);
    }
    return cli_fail(&c->fail, CLI_RC_ERROR,
                    "the cluster version is still %u.%u after 60 s. Search the leader's log for "
                    "\"failed to get version\", then run the command again.",
                    u->cluster.major, u->cluster.minor);
}

/* ---- command ---- */

static int finish(struct upgrade *u, struct semver target)
{
    struct ctl *c = u->c;
    int rc = find_members(u);
    if (rc != 0) {
        return rc;
    }
    rc = query_all(u);
    if (rc == 0 && !u->has_cairn) {
        return cli_fail(&c->fail, CLI_RC_ERROR,
                        "no member runs Cairn. An etcd cluster raises its version automatically "
                        "after all members are upgraded.");
    }
    if (rc == 0 && semver_compare(u->cluster, target) >= 0) {
        buf_printf(&c->out, "Cluster version is %u.%u: nothing to raise\n", u->cluster.major,
                   u->cluster.minor);
    }
    if (rc == 0 && semver_is_undecided(u->cluster)) { /* the leader is about to decide it */
        rc = wait_for_cluster(u, (struct semver){3, 1, 0});
    }
    /* A step cannot be undone, so all steps are checked before the first. */
    if (rc != 0) {
        return rc;
    }
    if (semver_compare(u->cluster, target) < 0) {
        rc = check_members(u, target);
    }
    while (rc == 0 && semver_compare(u->cluster, target) < 0) {
        const struct semver next = {u->cluster.major, u->cluster.minor + 1, 0};
        rc = raise_members(u, next);
        if (rc != 0) {
            return rc;
        }
        rc = wait_for_cluster(u, next);
    }
    return rc;
}

int ctl_run_upgrade_finish(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    struct upgrade u = {.c = c};
    struct slice to = cli_text(ctx, "to");
    struct semver target = ctl_minor_version(to);
    enum compat_version compat_version;
    int rc = ctl_require_args(c, 0, "upgrade finish command accepts no arguments");
    if (rc == 0 && compat_from_semver(target, &compat_version) != 0) {
        rc = cli_fail(&c->fail, CLI_RC_BAD_ARGS, "--to must be 3.6 or 3.7, not \"%s\"",
                      ctl_cstr(c, to));
    }
    if (rc != 0) {
        return rc;
    }
    return finish(&u, target);
}
