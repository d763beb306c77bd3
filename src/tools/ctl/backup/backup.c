/* SPDX-License-Identifier: Apache-2.0
 *
 * `backup status` and `backup wait`. Not available as etcdctl.
 *
 * `wait` returns when a member has found a recovery point in the repository that holds everything
 * from before the command started.
 */
#include "ctl/backup/backup.h"

#include <inttypes.h>

#include "base/json.h"
#include "ctl/endpoint_select.h"
#include "ctl/backup/commands.h"

enum {
    POLL_MS = 200,
    CUT_MS = 1000,           /* applied changes are in the uploader's database file by then */
    EXPLAIN_AFTER_MS = 5000, /* `wait` then prints what is blocking it */
    WAIT_MAX_MS = 3600000,
};

static const struct backup_report *shown_report(const struct backup_status *s)
{
    return s->uploader != NULL ? s->uploader : &s->reports[0];
}

/* Reports "ok" only for an area that is known to work. */
static const char *area_state(const struct backup_status *s, enum backup_area area)
{
    if (s->areas[area] != BACKUP_OK) {
        return backup_severity_name(s->areas[area]);
    }
    if (area == BACKUP_AREA_REPOSITORY) {
        return "ok";
    }
    if (s->uploader == NULL) {
        return "unknown";
    }
    const struct backup_member_state *w = &s->uploader->state;
    bool has_result = area == BACKUP_AREA_VERIFICATION ? w->verification.time_s > 0 : w->has_point;
    return has_result ? "ok" : "pending";
}

/* ---- status as text ---- */

static void show_findings(const struct backup_status *s, enum backup_severity min_severity,
                          struct buf *out)
{
    for (size_t i = 0; i < s->count; i++) {
        const struct backup_cause *p = &backup_causes[s->findings[i].id];
        if (p->severity >= min_severity) {
            buf_printf(out, "%-14s", backup_severity_name(p->severity));
            backup_finding_text(&s->findings[i], out);
            buf_printf(out, "\n              %s\n", p->problem->advice);
        }
    }
}

static void show_verification(const struct backup_verify_record *r, struct buf *out)
{
    static const char *const found[] = {
        [BACKUP_DIFFERS] = "corrupt",
        [BACKUP_EQUAL] = "matches the cluster",
        [BACKUP_INTACT] = "encrypted; all objects are present and unchanged",
    };
    char time[BACKUP_RFC3339_BYTES];
    if (r->time_s > 0) {
        backup_time_rfc3339(r->time_s, time);
        buf_printf(out, ": revision %" PRId64 ", %s: %s", r->revision, time, found[r->outcome]);
    }
}

static void show_point(const struct backup_status *s, struct buf *out)
{
    const struct backup_observation *o = &s->observer->observed;
    char time[BACKUP_RFC3339_BYTES];
    if (o->revision == 0) {
        buf_append_cstr(
            out,
            s->uploader != NULL && !s->uploader->state.has_point
                ? "nothing uploaded yet"
                : "newest revision unknown; `cairnctl backup ls URL` reads it from the repository");
        return;
    }
    backup_time_rfc3339(o->time_s, time);
    buf_printf(out, "revision %" PRId64 " (%s)", o->revision, time);
    if (s->uploader != NULL && o->is_confirmed) {
        buf_printf(out, ", %" PRIu64 " s ago", o->lag_ms / 1000);
    }
    if (s->uploader != NULL) {
        buf_append_cstr(out, ", uploaded by ");
        buf_append_slice(out, s->uploader->name);
    }
}

static void show(const struct backup_status *s, struct buf *out)
{
    const struct backup_report *r = shown_report(s);
    const struct backup_member_state *w = &r->state;
    char time[BACKUP_RFC3339_BYTES];
    buf_printf(out, "repository    %s: ", area_state(s, BACKUP_AREA_REPOSITORY));
    buf_append_slice(out, r->url.len > 0 ? r->url : s->reports[0].url);
    if (s->observer->observed.timeline > 0) {
        buf_printf(out, ", timeline %" PRIu32, s->observer->observed.timeline);
    }
    buf_printf(out, "\nchange log    %s: ", area_state(s, BACKUP_AREA_LOG));
    show_point(s, out);
    buf_printf(out, "\nbase backup   %s", area_state(s, BACKUP_AREA_BASE));
    if (s->uploader != NULL && r->base_s > 0) {
        backup_time_rfc3339(r->base_s, time);
        buf_printf(out, ": %s", time);
    }
    buf_printf(out, "\nverification  %s", area_state(s, BACKUP_AREA_VERIFICATION));
    show_verification(&w->verification, out);
    buf_append_cstr(out, s->count > 0 ? "\n\n" : "\n");
    show_findings(s, BACKUP_NOTE, out);
}

/* ---- status as JSON ---- */

static void show_json_findings(const struct backup_status *s, struct buf *out)
{
    struct buf text = BUF_INIT;
    buf_append_cstr(out, ",\"findings\":[");
    for (size_t i = 0; i < s->count; i++) {
        const struct backup_finding *f = &s->findings[i];
        const struct backup_cause *p = &backup_causes[f->id];
        buf_printf(out, "%s{\"problem\":\"%s\",\"cause\":\"%s\",\"severity\":\"%s\",\"member\":",
                   i > 0 ? "," : "", p->problem->name, p->name, backup_severity_name(p->severity));
        json_put_go_string(out, f->member != NULL ? f->member->name : SLICE_NULL);
        buf_append_cstr(out, ",\"text\":");
        buf_clear(&text);
        backup_finding_text(f, &text);
        json_put_go_string(out, buf_slice(&text));
        buf_append_byte(out, '}');
    }
    buf_append_byte(out, ']');
    buf_deinit(&text);
}

static void show_json(const struct backup_status *s, struct buf *out)
{
    static const char *const found[] = {
        [BACKUP_DIFFERS] = "damaged", [BACKUP_EQUAL] = "equal", [BACKUP_INTACT] = "intact"};
    const struct backup_report *r = shown_report(s);
    const struct backup_member_state *w = &r->state;
    const struct backup_observation *o = &s->observer->observed;
    char time[BACKUP_RFC3339_BYTES];
    buf_append_cstr(out, "{\"store\":");
    json_put_go_string(out, r->url.len > 0 ? r->url : s->reports[0].url);
    buf_printf(out, ",\"life\":%" PRIu32 ",\"revision\":%" PRId64, o->timeline, o->revision);
    if (o->revision > 0) {
        backup_time_rfc3339(o->time_s, time);
        buf_printf(out, ",\"time\":\"%s\",\"age_ms\":%" PRIu64, time, o->lag_ms);
    }
    buf_append_cstr(out, ",\"confirmed_by\":");
    json_put_go_string(out, o->is_confirmed ? s->observer->name : SLICE_NULL);
    buf_append_cstr(out, ",\"shipper\":");
    json_put_go_string(out, s->uploader != NULL ? r->name : SLICE_NULL);
    if (w->pieces_total > 0) {
        buf_printf(out, ",\"pieces\":%" PRIu32 ",\"pieces_of\":%" PRIu32, w->pieces,
                   w->pieces_total);
    }
    if (w->verification.time_s > 0) {
        backup_time_rfc3339(w->verification.time_s, time);
        buf_printf(out, ",\"checked\":{\"revision\":%" PRId64 ",\"time\":\"%s\",\"found\":\"%s\"}",
                   w->verification.revision, time, found[w->verification.outcome]);
    }
    buf_printf(out,
               ",\"severity\":\"%s\",\"repository\":\"%s\",\"change_log\":\"%s\","
               "\"base_backup\":\"%s\",\"verification\":\"%s\"",
               backup_severity_name(s->severity), area_state(s, BACKUP_AREA_REPOSITORY),
               area_state(s, BACKUP_AREA_LOG), area_state(s, BACKUP_AREA_BASE),
               area_state(s, BACKUP_AREA_VERIFICATION));
    show_json_findings(s, out);
    buf_append_cstr(out, "}\n");
}

/* Fails if the endpoints belong to different clusters, because the status describes only one of
 * them. Endpoints that do not respond are logged and skipped. */
static int require_one_cluster(struct ctl *c)
{
    struct ctl_endpoint_selector p;
    int rc = 0;
    if (ctl_endpoint_select(&p, c) != 0) {
        c->fail.rc = 0;
        buf_clear(&c->fail.text);
    }
    buf_clear(&c->advice);
    for (size_t i = 1; rc == 0 && i < p.count; i++) {
        const struct ctl_candidate *first = &p.rows[0], *other = &p.rows[i];
        if (other->cluster_id != first->cluster_id) {
            rc = cli_fail(&c->fail, CLI_RC_ERROR,
                          "the endpoints belong to different clusters: %s has cluster ID %" PRIx64
                          ", and %s has %" PRIx64 ". Check --endpoints. If it is correct, run "
                          "`cairnctl doctor` with the same endpoints",
                          first->endpoint, first->cluster_id, other->endpoint, other->cluster_id);
        }
    }
    ctl_endpoint_selector_deinit(&p);
    return rc;
}

static int status_run(struct ctl *c, struct ctl_backup *b)
{
    const struct backup_status *s = &b->status;
    int rc = ctl_backup_check_access(b);
    if (rc != 0) {
        return rc;
    }
    if (c->endpoint_count >= 2) {
        rc = require_one_cluster(c);
    }
    if (rc != 0) {
        return rc;
    }
    (c->printer.format == PRINT_JSON ? show_json : show)(s, &c->out);
    if (s->severity >= BACKUP_WARNING) {
        rc = cli_fail(&c->fail, CLI_RC_ERROR, "the backup needs attention: ");
        backup_finding_text(&s->findings[0], &c->fail.text);
    }
    return rc;
}

/* ---- wait ---- */

/* The uploader must have cut a segment, because only that stores the time marks up to then. */
static bool has_point_since(const struct backup_status *s, int64_t revision, uint64_t waited_ms)
{
    const struct backup_observation *o = &s->observer->observed;
    const struct backup_member_state *w = s->uploader != NULL ? &s->uploader->state : NULL;
    return w != NULL && w->has_point && waited_ms >= CUT_MS && w->lag_ms <= waited_ms - CUT_MS &&
           o->is_confirmed && o->timeline == w->timeline && o->revision >= revision &&
           o->lag_ms <= waited_ms;
}

int ctl_backup_await(struct ctl_backup *b, int64_t revision, uint64_t max_ms)
{
    struct ctl *c = b->c;
    const struct backup_status *s = &b->status;
    uint64_t started_ms = env_mono_ms(c->env);
    bool has_explained = false;
    bool is_listed = false; /* only an access check notices that older objects are missing */
    ctl_sleep(c, CUT_MS);
    while (env_mono_ms(c->env) - started_ms < max_ms) {
        uint64_t waited_ms = env_mono_ms(c->env) - started_ms;
        int rc = ctl_backup_poll(b, false,
                                 BACKUP_REQUEST_UPLOAD | (is_listed ? 0 : BACKUP_REQUEST_ACCESS));
        if (rc != 0) {
            return rc;
        }
        if (backup_status_has_finding(s, BACKUP_CAUSE_KEY_MISSING)) {
            return cli_fail(
                &c->fail, CLI_RC_ERROR,
                "the uploader has no authentication key, so a restore would reject its "
                "uploads. Set CAIRN_BACKUP_AUTH_KEY_FILE or CAIRN_PKI_DIR on every member");
        }
        is_listed = s->observer->access_age_ms <= waited_ms;
        if (is_listed && has_point_since(s, revision, waited_ms)) {
            return 0;
        }
        if (!has_explained && waited_ms >= EXPLAIN_AFTER_MS && s->severity >= BACKUP_WARNING) {
            has_explained = true;
            buf_append_cstr(&c->err, "still waiting for the backup:\n");
            show_findings(s, BACKUP_WARNING, &c->err);
            ctl_flush(c);
        }
        ctl_sleep(c, POLL_MS);
    }
    return cli_fail(&c->fail, CLI_RC_ERROR,
                    "revision %" PRId64 " is not in the backup after %" PRIu64
                    " s. Run `cairnctl backup status` to find the cause",
                    revision, max_ms / 1000);
}

static int wait_run(struct ctl *c, struct ctl_backup *b)
{
    int rc = ctl_backup_poll(b, true, 0);
    int64_t revision = b->cluster_revision;
    if (rc != 0) {
        return rc;
    }
    rc = ctl_backup_await(b, revision, WAIT_MAX_MS);
    if (rc != 0) {
        return rc;
    }
    show_findings(&b->status, BACKUP_WARNING, &c->err);
    buf_printf(&c->out, "revision %" PRId64 " is in the backup\n", revision);
    return rc;
}

/* ---- commands ---- */

static int run(struct ctl *c, const char *usage, int (*body)(struct ctl *c, struct ctl_backup *b))
{
    struct client *client;
    int rc = ctl_require_args(c, 0, usage);
    if (rc != 0) {
        return rc;
    }
    rc = ctl_connect(c, &client);
    if (rc != 0) {
        return rc;
    }
    struct ctl_backup *b = ctl_backup_create(c, client, true);
    rc = body(c, b);
    ctl_backup_destroy(b);
    client_destroy(client);
    return rc;
}

int ctl_run_backup_status(struct cli_ctx *ctx)
{
    return run(ctl_of(ctx), "backup status command accepts no arguments", status_run);
}

int ctl_run_backup_wait(struct cli_ctx *ctx)
{
    return run(ctl_of(ctx), "backup wait command accepts no arguments", wait_run);
}
