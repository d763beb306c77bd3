/* SPDX-License-Identifier: Apache-2.0
 *
 * The `standby` commands (api/standby.proto). Not available as etcdctl.
 *
 * The server does the work, and these commands poll its status. Interrupting one therefore cancels
 * nothing.
 */
#include <inttypes.h>

#include "base/gocompat.h"
#include "base/json.h"
#include "ctl/ctl.h"
#include "os/os.h"
#include "wire/standby.pb-c.h"
#include "ctl/cluster/commands.h"

#define STANDBY "/cairnpb.Standby/"
#define TEXT(field) (int)(field).len, (field).len > 0 ? (const char *)(field).data : ""

enum { POLL_MS = 200, PROGRESS_MS = 2000, RESTART_MS = 600000, ANSWER_BYTES_MAX = 64 };

struct session {
    struct ctl *c;
    struct client *client;
    Cairnpb__StandbyStatus status; /* the last response; all its messages are present */
};

static bool is_promoted(const struct session *s)
{
    return s->status.promotion->voters > 0;
}

static int call(struct session *s, const char *method, bool is_forced)
{
    Cairnpb__StandbyRequest req = CAIRNPB__STANDBY_REQUEST__INIT;
    Cairnpb__StandbyStatus st;
    struct ctl *c = s->c;
    req.force = is_forced;
    int rc = ctl_rpc_pb(c, s->client, method, CTL_RETRYABLE, &req.base,
                        &cairnpb__standby_status__descriptor, &st.base, NULL);
    if (rc != 0 && c->error.code == GRPC_UNIMPLEMENTED) {
        buf_clear(&c->fail.text);
        return cli_fail(&c->fail, CLI_RC_ERROR, "%s", err_text(ERR_RPC_NOT_STANDBY));
    }
    if (rc == 0 && (st.promotion == NULL ||
                    (st.promotion->voters == 0 &&
                     (st.leases == NULL || st.users == NULL || st.verification == NULL)))) {
        return ctl_bad_reply(c, ERR_MALFORMED);
    }
    s->status = rc == 0 ? st : s->status;
    return rc;
}

/* Connects and calls `method`. */
static int session_open(struct cli_ctx *ctx, const char *method, struct session *s)
{
    struct ctl *c = ctl_of(ctx);
    *s = (struct session){.c = c};
    c->targets_one_member = true;
    int rc = ctl_require_args(
        c, 0, "standby commands take no arguments. Name the standby with --endpoints.");
    if (rc != 0) {
        return rc;
    }
    rc = ctl_load_settings(c);
    if (rc == 0 && c->endpoint_count != 1) {
        rc = cli_fail(&c->fail, CLI_RC_BAD_ARGS,
                      "a standby is one server. Give only its URL in --endpoints");
    }
    if (rc != 0) {
        return rc;
    }
    rc = ctl_connect(c, &s->client);
    if (rc != 0) {
        return rc;
    }
    return call(s, method, false);
}

static int session_close(struct session *s, int rc)
{
    if (s->client != NULL) {
        client_destroy(s->client);
    }
    return rc;
}

/* ---- status ---- */

static int64_t lag_revisions(const Cairnpb__StandbyStatus *st)
{
    return st->source_revision > st->revision ? st->source_revision - st->revision : 0;
}

static void lag_print(const Cairnpb__StandbyStatus *st, struct buf *out)
{
    buf_printf(out, "revision      %" PRId64 "\nlag           ", st->revision);
    if (st->lag_ms < 0) {
        buf_append_cstr(out, "unknown, because the standby has not caught up since it started\n");
    } else {
        buf_printf(out, "%s%" PRId64 " revisions, at most %.1f s\n",
                   st->problem.len > 0 ? "at least " : "", lag_revisions(st),
                   (double)st->lag_ms / 1000);
    }
}

static void copy_print(const char *name, const Cairnpb__StandbyCopy *copy, struct buf *out)
{
    buf_printf(out, "%-14s", name);
    if (copy->problem.len > 0) {
        buf_printf(out, "stale: %.*s\n", TEXT(copy->problem));
    } else if (copy->age_ms < 0) {
        buf_append_cstr(out, "not compared yet\n");
    } else {
        buf_printf(out, "equal %" PRId64 " s ago\n", copy->age_ms / 1000);
    }
}

static void verification_print(const struct session *s, struct buf *out)
{
    const Cairnpb__StandbyVerification *v = s->status.verification;
    struct env_clock *clock = s->c->env->clock;
    int64_t age_s = clock->ops->wall_ns(clock) / 1000000000 - v->equal_s;
    buf_append_cstr(out, "verification  ");
    if (v->difference.len > 0) {
        buf_printf(out, "the standby differs: %.*s", TEXT(v->difference));
    } else if (v->failure.len > 0) {
        buf_printf(out, "failed: %.*s", TEXT(v->failure));
    } else if (v->equal_s == 0) {
        buf_append_cstr(out, "none yet; run `cairnctl standby verify`");
    } else {
        buf_printf(out, "equal at revision %" PRId64 ", %" PRId64 " s ago", v->equal_revision,
                   age_s > 0 ? age_s : 0);
    }
    buf_append_cstr(out, v->is_running ? " (one is running)\n" : "\n");
}

static void standby_print(const struct session *s, struct buf *out)
{
    const Cairnpb__StandbyStatus *st = &s->status;
    buf_printf(out, "source        %.*s (cluster %" PRIx64 ")\n", TEXT(st->source),
               st->source_cluster_id);
    buf_printf(out, "following     %s%.*s\n", st->problem.len > 0 ? "no: " : "yes",
               TEXT(st->problem));
    lag_print(st, out);
    copy_print("leases", st->leases, out);
    copy_print("users", st->users, out);
    verification_print(s, out);
    if (st->promotion->stage.len > 0) {
        buf_printf(out, "promotion     %.*s\n", TEXT(st->promotion->stage));
    }
}

static void promoted_print(const Cairnpb__StandbyStatus *st, struct buf *out)
{
    const Cairnpb__StandbyPromotion *p = st->promotion;
    buf_printf(out, "Promoted. The last revision from the source is %" PRId64 ".\n",
               p->last_revision);
    if (p->start_revision != 0) {
        buf_printf(out,
                   "The promotion was forced, so later writes of the source are lost. Revisions "
                   "continue at %" PRId64 ", and watchers must list again.\n",
                   p->start_revision);
    }
    if (p->start_revision != 0 && p->placeholder_leases > 0) {
        buf_printf(out, "Leases whose TTL was not known yet, and is now 3601 s: %" PRIu64 ".\n",
                   p->placeholder_leases);
    }
    if (p->voters == 1) {
        buf_append_cstr(out, "The cluster has one member and tolerates no failure. Keep the source "
                             "stopped, remove --standby-of, and add members.\n");
    }
}

static void json_text(struct buf *out, const char *name, ProtobufCBinaryData text)
{
    buf_printf(out, ",\"%s\":", name);
    json_put_go_string(out, wire_pb_slice(text));
}

static void json_print(const struct session *s, bool is_ok, struct buf *out)
{
    const Cairnpb__StandbyStatus *st = &s->status;
    const Cairnpb__StandbyPromotion *p = st->promotion;
    buf_printf(out,
               "{\"ok\":%s,\"promoted\":%s,\"revision\":%" PRId64
               ",\"source_cluster_id\":\"%" PRIx64 "\"",
               is_ok ? "true" : "false", is_promoted(s) ? "true" : "false", st->revision,
               st->source_cluster_id);
    json_text(out, "source", st->source);
    if (is_promoted(s)) {
        buf_printf(out,
                   ",\"last_revision\":%" PRId64 ",\"start_revision\":%" PRId64
                   ",\"placeholder_leases\":%" PRIu64 ",\"voters\":%" PRIu64 "}\n",
                   p->last_revision, p->start_revision, p->placeholder_leases, p->voters);
        return;
    }
    buf_printf(out,
               ",\"source_revision\":%" PRId64 ",\"lag_revisions\":%" PRId64 ",\"lag_ms\":%" PRId64
               ",\"leases_age_ms\":%" PRId64 ",\"users_age_ms\":%" PRId64,
               st->source_revision, st->source_revision == 0 ? -1 : lag_revisions(st), st->lag_ms,
               st->leases->age_ms, st->users->age_ms);
    buf_printf(out, ",\"verified_s\":%" PRId64 ",\"verified_revision\":%" PRId64,
               st->verification->equal_s, st->verification->equal_revision);
    json_text(out, "problem", st->problem);
    json_text(out, "leases_problem", st->leases->problem);
    json_text(out, "users_problem", st->users->problem);
    json_text(out, "verification_failure", st->verification->failure);
    json_text(out, "difference", st->verification->difference);
    json_text(out, "promotion_stage", p->stage);
    buf_append_cstr(out, "}\n");
}

/* Returns the exit status. */
static int status_print(const struct session *s)
{
    const Cairnpb__StandbyStatus *st = &s->status;
    struct ctl *c = s->c;
    bool is_ok = is_promoted(s) || st->problem.len + st->leases->problem.len +
                                           st->users->problem.len + st->verification->failure.len +
                                           st->verification->difference.len ==
                                       0;
    if (c->printer.format == PRINT_JSON) {
        json_print(s, is_ok, &c->out);
    } else if (is_promoted(s)) {
        promoted_print(st, &c->out);
    } else {
        standby_print(s, &c->out);
    }
    return is_ok ? 0
                 : cli_fail(&c->fail, CLI_RC_ERROR,
                            "the standby has a problem. `cairnctl doctor` gives the next step");
}

static int run_status(struct cli_ctx *ctx)
{
    struct session s;
    int rc = session_open(ctx, STANDBY "Status", &s);
    if (rc == 0) {
        rc = status_print(&s);
    }
    return session_close(&s, rc);
}

/* ---- verify ---- */

static int run_verify(struct cli_ctx *ctx)
{
    struct session s;
    int rc = session_open(ctx, STANDBY "Verify", &s);
    uint64_t start_id = s.status.start_id;
    if (rc == 0 && is_promoted(&s)) {
        rc = cli_fail(&s.c->fail, CLI_RC_ERROR,
                      "this member was promoted, and has no source to compare with");
    } else if (rc == 0) {
        buf_append_cstr(
            &s.c->err,
            "Copying leases and users, and hashing the data of the source and the standby\n");
        ctl_flush(s.c);
    }
    while (rc == 0 && s.status.verification->is_running) {
        ctl_sleep(s.c, POLL_MS);
        rc = call(&s, STANDBY "Status", false);
        if (rc == 0 && s.status.start_id != start_id) {
            rc = cli_fail(&s.c->fail, CLI_RC_ERROR,
                          "the standby restarted during the verification. Run the command again");
        }
    }
    if (rc == 0) {
        rc = status_print(&s);
    }
    return session_close(&s, rc);
}

/* ---- promote and reseed ---- */

static int force_confirm(struct session *s)
{
    const Cairnpb__StandbyStatus *st = &s->status;
    struct ctl *c = s->c;
    struct buf answer = BUF_INIT;
    lag_print(st, &c->err);
    buf_printf(&c->err,
               "A forced promotion loses the source's writes after revision %" PRId64
               ", and cannot be undone.\n",
               st->revision);
    if (st->problem.len == 0) {
        buf_append_cstr(&c->err, "Warning: the source responded in the last 5 s. If it keeps "
                                 "running, there will be two writable clusters.\n");
    }
    if (st->verification->difference.len > 0) {
        buf_printf(&c->err, "Warning: the standby differs from its source: %.*s\n",
                   TEXT(st->verification->difference));
    }
    if (st->has_stale_users) {
        buf_append_cstr(&c->err, "Warning: the standby's users, roles and authentication setting "
                                 "are out of date, and take effect "
                                 "again. Repeat the source's recent changes of them at once.\n");
    }
    if (cli_bool(c->cli, "yes")) {
        return 0;
    }
    buf_append_cstr(&c->err, "Type \"promote\" to continue: ");
    ctl_flush(c);
    bool is_confirmed = os_read_line(&answer, ANSWER_BYTES_MAX) == 0 &&
                        slice_equal_cstr(gocompat_trim(buf_slice(&answer)), "promote");
    buf_deinit(&answer);
    return is_confirmed ? 0
                        : cli_fail(&c->fail, CLI_RC_ERROR,
                                   "not confirmed, so nothing was changed. In a script, add --yes");
}

/* The server restarts to complete either, so it may be unreachable for a while. */
static int status_await(struct session *s)
{
    struct ctl *c = s->c;
    uint64_t end_ms = env_mono_ms(c->env) + RESTART_MS;
    for (;;) {
        ctl_sleep(c, POLL_MS);
        int rc = call(s, STANDBY "Status", false);
        bool is_down = c->error.code == GRPC_UNAVAILABLE ||
                       c->error.code == GRPC_DEADLINE_EXCEEDED || c->error.code == GRPC_CANCELLED;
        if (rc == 0) {
            return 0;
        }
        buf_clear(&c->advice);
        if (!is_down || env_mono_ms(c->env) >= end_ms) {
            buf_append_cstr(&c->advice, "  The command may have succeeded. Check the server's "
                                        "log, and run `cairnctl standby status`.\n");
            return rc;
        }
        ctl_clear_failure(c);
    }
}

static struct slice stage_of(const struct session *s, bool is_reseed)
{
    return wire_pb_slice(is_reseed ? s->status.reseed_stage : s->status.promotion->stage);
}

static int stages_await(struct session *s, bool is_reseed)
{
    struct ctl *c = s->c;
    struct slice printed = SLICE_NULL;
    uint64_t printed_ms = 0;
    int rc = 0;
    for (; rc == 0 && stage_of(s, is_reseed).len > 0; rc = status_await(s)) {
        struct slice stage = stage_of(s, is_reseed);
        bool is_same_step = printed.len > 0 && memchr(stage.data, ',', stage.len) != NULL &&
                            stage.data[0] == printed.data[0];
        if (!slice_equal(stage, printed) &&
            (!is_same_step || env_mono_ms(c->env) - printed_ms >= PROGRESS_MS)) {
            buf_printf(&c->err, "%s: %.*s\n", is_reseed ? "Reseeding" : "Promoting", TEXT(stage));
            ctl_flush(c);
            printed = stage;
            printed_ms = env_mono_ms(c->env);
        }
    }
    return rc;
}

static int run_reseed(struct cli_ctx *ctx)
{
    struct session s;
    int rc = session_open(ctx, STANDBY "Reseed", &s);
    uint64_t cluster_id = s.status.cluster_id;
    if (rc != 0) {
        return session_close(&s, rc);
    }
    rc = stages_await(&s, true);
    if (rc == 0 && is_promoted(&s)) {
        rc = cli_fail(&s.c->fail, CLI_RC_ERROR, "this member was promoted, and has no source");
    } else if (rc == 0 && s.status.cluster_id == cluster_id) {
        rc = cli_fail(&s.c->fail, CLI_RC_ERROR, "the standby was not reseeded: %.*s%s",
                      TEXT(s.status.reseed_failure),
                      s.status.reseed_failure.len == 0 ? "it has restarted. Run the command again"
                                                       : "");
    } else if (rc == 0) {
        buf_append_cstr(
            &s.c->out,
            "Reseeded. `cairnctl standby status` shows when the standby has caught up.\n");
    }
    return session_close(&s, rc);
}

static int promotion_await(struct session *s)
{
    struct ctl *c = s->c;
    int rc = stages_await(s, false);
    if (rc != 0 || is_promoted(s)) {
        return rc;
    }
    if (s->status.promotion->failure.len == 0) {
        return cli_fail(&c->fail, CLI_RC_ERROR,
                        "the standby restarted before it was promoted. Run the command again");
    }
    if (s->status.problem.len > 0 && !cli_bool(c->cli, "force")) {
        buf_append_cstr(&c->advice, "  `cairnctl doctor` gives the next step. Only if the source "
                                    "is lost for good, add --force.\n");
    }
    return cli_fail(&c->fail, CLI_RC_ERROR, "the standby was not promoted: %.*s",
                    TEXT(s->status.promotion->failure));
}

static int run_promote(struct cli_ctx *ctx)
{
    struct session s;
    bool is_forced = cli_bool(ctx, "force");
    int rc = session_open(ctx, STANDBY "Status", &s);
    if (rc == 0 && !is_promoted(&s)) {
        rc = is_forced ? force_confirm(&s) : 0;
        if (rc != 0) {
            goto out;
        }
        rc = call(&s, STANDBY "Promote", is_forced);
        if (rc != 0) {
            goto out;
        }
        rc = promotion_await(&s);
    }
out:
    if (rc == 0) {
        rc = status_print(&s);
    }
    return session_close(&s, rc);
}

static const struct cli_flag promote_flags[] = {
    {"force", 0, CLI_BOOL, NULL,
     "promote without the source, and lose the writes that the standby lacks"},
    {"yes", 0, CLI_BOOL, NULL, "do not ask for confirmation of --force"},
    {.name = NULL},
};

const struct cli_cmd ctl_standby_cmds[] = {
    {.use = "status",
     .brief = "Show the standby's lag and its problems",
     .detail =
         "Shows whether the standby follows its source, its lag in revisions and seconds, the "
         "age of its leases and users, and the last verification. Exits with status 1 if "
         "there is a problem.",
     .example = "  @ standby status",
     .run = run_status},
    {.use = "verify",
     .brief = "Compare the standby's data with its source's",
     .detail =
         "Copies the source's leases, users and roles now, and then compares the hashes of all "
         "keys. Each endpoint of the source reads its whole database for that, one after another. "
         "If the source has users or roles, one may also send a snapshot. "
         "Exits with status 1 unless all hashes are equal.\n\n"
         "For a schedule, start the standby with --standby-verify-interval.",
     .example = "  @ standby verify",
     .run = run_verify},
    {.use = "reseed",
     .brief = "Replace the standby's data with a new snapshot of its source",
     .detail =
         "Use it when the standby has stopped following, or differs from its source. The standby "
         "does not follow but serves its old data during the download, restarts once, and keeps "
         "that data in "
         "member.old-REVISION, in place of earlier such directories. It continues if this command "
         "is interrupted.",
     .example = "  @ standby reseed",
     .run = run_reseed},
    {.use = "promote",
     .brief = "Turn the standby into a writable cluster",
     .detail =
         "Stop all writers of the source first. The standby waits for the last revision, "
         "verifies its data, and restarts as an ordinary cluster of one member. It refuses if "
         "the source takes a write meanwhile. It cannot stop the source, so do that "
         "afterward.\n\n"
         "After the loss of the source, add --force. The revision then jumps ahead and is "
         "marked as compacted, so that watchers list again.\n\n"
         "A promotion is final. It needs free space for a copy of the database, and continues "
         "if this command is interrupted.",
     .example = "  @ standby promote\n\n"
                "  # After a disaster\n"
                "  @ standby promote --force",
     .flags = promote_flags,
     .run = run_promote},
    {.use = NULL},
};
