/* SPDX-License-Identifier: Apache-2.0
 *
 * `quota`: shows each member's quota usage, and changes the quota of all running members. Not
 * available as etcdctl.
 *
 * The quota is per member, like etcd's flag. All members are queried before any is changed, because
 * one that is down or runs etcd would silently keep its old quota. --running-only skips members
 * that are down or were never started.
 */
#include <inttypes.h>

#include "base/gocompat.h"
#include "base/json.h"
#include "ctl/member_query.h"
#include "cli/size.h"

#define SPACE "/cairnpb.Space/"

struct space {
    int64_t quota; /* bytes; negative for no quota */
    uint64_t used;
    uint64_t file;
    uint64_t full_in_ms; /* at the current growth rate; 0 for never */
    bool is_volatile;    /* the quota will not survive a restart */
    bool is_full;        /* writes that need space are rejected */
    bool is_unreachable; /* the other fields are unknown */
};

static int space_decode(struct ctl *c, struct slice msg, struct space *out)
{
    struct wire_scan s;
    uint64_t n[7] = {0};
    for (wire_scan_init(&s, msg); wire_scan_next(&s);) {
        if (s.type == WIRE_VARINT && s.field < ARRAY_LEN(n)) {
            n[s.field] = s.number;
        }
    }
    *out = (struct space){(int64_t)n[1], n[2], n[3], n[4], n[5] != 0, n[6] != 0, false};
    return s.err != 0 ? ctl_bad_reply(c, s.err) : 0;
}

/* Sets the quota, or only reads it if `new_quota` is 0. */
static int call_member(struct ctl *c, const Etcdserverpb__Member *m, int64_t new_quota,
                       struct space *out)
{
    struct buf body = BUF_INIT, reply = BUF_INIT;
    struct client *client;
    int rc = ctl_connect_member(c, m, &client);
    if (rc != 0) {
        return rc;
    }
    wire_append_u64(&body, 1, (uint64_t)new_quota);
    rc = ctl_rpc(c, client, new_quota == 0 ? SPACE "Status" : SPACE "SetQuota", CTL_RETRYABLE,
                 buf_slice(&body), &reply);
    if (rc != 0 && c->error.code == GRPC_UNIMPLEMENTED) {
        rc = ctl_fail_member(c, m,
                             "runs etcd, which does not support this command. Set its "
                             "--quota-backend-bytes and restart it.");
    }
    rc = rc != 0 ? rc : space_decode(c, buf_slice(&reply), out);
    client_destroy(client);
    buf_deinit(&body);
    buf_deinit(&reply);
    return rc;
}

static void show(struct ctl *c, const Etcdserverpb__Member *m, const struct space *s)
{
    if (m->name[0] == '\0') {
        buf_printf(&c->out, "%" PRIx64 " (unstarted): ", m->id);
    } else {
        buf_printf(&c->out, "%s: ", m->name);
    }
    if (s->is_unreachable) {
        buf_append_cstr(&c->out, "unreachable; its quota is unchanged\n");
        return;
    }
    gocompat_size(&c->out, s->used);
    if (s->quota <= 0) {
        buf_append_cstr(&c->out, " used, no quota");
    } else {
        buf_append_cstr(&c->out, " of ");
        gocompat_size(&c->out, (uint64_t)s->quota);
        buf_printf(&c->out, " used, %.0f %%", 100.0 * (double)s->used / (double)s->quota);
    }
    if (s->is_full) {
        buf_append_cstr(&c->out, ", out of space: new writes are rejected");
    } else if (s->full_in_ms > 0) {
        buf_printf(&c->out, ", at the last hour's growth rate full within %" PRIu64 " h",
                   s->full_in_ms / 3600000 + 1);
    }
    buf_append_cstr(
        &c->out,
        s->is_volatile ? "; the quota could not be saved and reverts at the next restart\n" : "\n");
}

/* One line per member, so that the members before a failure are still reported. */
static void show_json(struct ctl *c, const Etcdserverpb__Member *m, const struct space *s)
{
    struct buf *out = &c->out;
    buf_append_cstr(out, "{\"name\":");
    json_put_go_string(out, slice_cstr(m->name));
    if (s->is_unreachable) {
        buf_append_cstr(out, ",\"silent\":true}\n");
        return;
    }
    buf_printf(out, ",\"used_bytes\":%" PRIu64 ",\"file_bytes\":%" PRIu64, s->used, s->file);
    if (s->quota > 0) {
        buf_printf(out, ",\"quota_bytes\":%" PRId64, s->quota);
    }
    if (s->full_in_ms > 0) {
        buf_printf(out, ",\"full_in_ms\":%" PRIu64, s->full_in_ms);
    }
    buf_printf(out, ",\"full\":%s,\"kept\":%s}\n", s->is_full ? "true" : "false",
               s->is_volatile ? "false" : "true");
}

/* A quota below the current usage would reject all writes at once. */
static int check_new_quota(struct ctl *c, const Etcdserverpb__Member *m, int64_t new_quota,
                           const struct space *s)
{
    if (new_quota == 0 || (uint64_t)new_quota > s->used) {
        return 0;
    }
    struct buf what = BUF_INIT;
    buf_append_cstr(&what, "uses ");
    gocompat_size(&what, s->used);
    buf_append_cstr(&what,
                    " already, so this quota would reject all writes. Choose a larger quota.");
    int rc = ctl_fail_member(c, m, buf_cstr(&what));
    buf_deinit(&what);
    return rc;
}

static int fetch_space(struct ctl *c, const Etcdserverpb__Member *m, bool may_be_unreachable,
                       struct space *out)
{
    if (m->n_clienturls > 0) { /* otherwise it was never started */
        int rc = call_member(c, m, 0, out);
        if (rc == 0 ||
            (c->error.code != GRPC_UNAVAILABLE && c->error.code != GRPC_DEADLINE_EXCEEDED)) {
            return rc;
        }
    }
    *out = (struct space){.is_unreachable = true};
    buf_clear(&c->advice);
    if (may_be_unreachable) {
        c->fail.rc = 0;
        return 0;
    }
    buf_append_cstr(
        &c->advice,
        "  Start the member. Or add --running-only to change the other members now, and\n"
        "  repeat the command when this member is back.\n");
    return ctl_fail_member(c, m, "is unreachable, so no quota was changed");
}

int ctl_run_quota(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    Etcdserverpb__MemberListResponse list;
    int64_t new_quota = 0;
    int rc = ctl_require_args(
        c, 0, "quota command accepts no arguments. To change the quota, use --set=SIZE.");
    if (rc == 0 && cli_is_changed(ctx, "set") &&
        size_parse(cli_text(ctx, "set"), &new_quota) != 0) {
        rc = cli_fail(&c->fail, CLI_RC_BAD_ARGS, "--set must be a size such as 16GiB, not \"%s\"",
                      ctl_cstr(c, cli_text(ctx, "set")));
    }
    struct client *client;
    rc = rc != 0 ? rc : ctl_connect(c, &client);
    if (rc != 0) {
        return rc;
    }
    rc = ctl_fetch_members(c, client, &list);
    client_destroy(client);
    if (rc != 0) {
        return rc;
    }
    struct space *all = arena_zalloc(&c->cli->arena, (list.n_members + 1) * sizeof(*all));
    for (size_t i = 0; rc == 0 && i < list.n_members; i++) {
        rc = fetch_space(c, list.members[i], new_quota == 0 || cli_bool(ctx, "running-only"),
                         &all[i]);
        rc = rc != 0 ? rc : check_new_quota(c, list.members[i], new_quota, &all[i]);
    }
    for (size_t i = 0; rc == 0 && i < list.n_members; i++) {
        rc = new_quota == 0 || all[i].is_unreachable
                 ? 0
                 : call_member(c, list.members[i], new_quota, &all[i]);
        if (rc == 0) {
            (c->printer.format == PRINT_JSON ? show_json : show)(c, list.members[i], &all[i]);
        }
    }
    return rc;
}
