/* SPDX-License-Identifier: Apache-2.0
 *
 * The `doctor` command: collects facts (doctor_collect.h), evaluates them (doctor.h), prints the
 * findings, and optionally writes a bundle for a bug report. Not available as etcdctl.
 *
 * The bundle contains what members report about themselves. It contains no key, password, token,
 * file or command line.
 */
#include <stdio.h>

#include "base/version.h"
#include "ctl/doctor/bundle.h"
#include "cli/commit.h"
#include "ctl/doctor/doctor_collect.h"
#include "os/os.h"
#include "ctl/doctor/commands.h"

enum { BUNDLE_MODE = 0600 };

/* ---- bundle ---- */

static void add_buf(struct bundle *b, const char *name, struct buf *content)
{
    bundle_add(b, name, buf_slice(content));
    buf_clear(content);
}

static void add_responses(struct bundle *b, struct doctor_collector *col)
{
    struct ctl *c = col->c;
    struct buf text = BUF_INIT;
    struct printer json = {.format = PRINT_JSON, .out = &text, .err = &text};
    Etcdserverpb__MemberListResponse members;
    struct print_status *rows = arena_alloc(&c->cli->arena, (col->probe_count + 1) * sizeof(*rows));
    size_t count = 0;
    if (col->member_list.len > 0 &&
        wire_pb_unpack(&etcdserverpb__member_list_response__descriptor, col->member_list,
                       &c->cli->arena, &members.base) == 0 &&
        print_member_list(&json, col->member_list, &members) == 0) {
        add_buf(b, "members.json", &text);
    }
    for (size_t i = 0; i < col->probe_count; i++) {
        if (col->probes[i].status != NULL) {
            rows[count++] = (struct print_status){col->probes[i].endpoint, col->probes[i].status};
        }
    }
    if (print_endpoint_status(&json, rows, count) == 0) {
        add_buf(b, "status.json", &text);
    }
    buf_deinit(&text);
}

static void add_metrics(struct bundle *b, const struct doctor_collector *col)
{
    for (size_t i = 0; i < col->probe_count; i++) {
        const Etcdserverpb__StatusResponse *st = col->probes[i].status;
        char name[40];
        if (col->probes[i].metrics.len > 0) {
            (void)snprintf(name, sizeof(name), "metrics-%llx.txt",
                           (unsigned long long)st->header->member_id);
            bundle_add(b, name, col->probes[i].metrics);
        }
    }
}

static int write_bundle(struct doctor_collector *col, const struct doctor_findings *f,
                        const char *path)
{
    struct ctl *c = col->c;
    struct bundle b = {.time_s = c->env->clock->ops->wall_ns(c->env->clock) / 1000000000};
    struct buf text = BUF_INIT, file = BUF_INIT;
    int rc = 0;
    buf_append_cstr(&text, "cairnctl version: " VERSION_CAIRN "\n");
    cli_commit_line(&text);
    add_buf(&b, "version.txt", &text);
    doctor_print(&col->state, f, &text);
    add_buf(&b, "doctor.txt", &text);
    doctor_print_json(&col->state, f, &text);
    add_buf(&b, "doctor.json", &text);
    add_responses(&b, col);
    add_metrics(&b, col);
    if (!bundle_finish(&b, &file)) {
        rc = cli_fail(&c->fail, CLI_RC_ERROR, "%s", err_text(ERR_NOMEM));
    } else if (env_write_file(c->env->disk, path, buf_slice(&file), BUNDLE_MODE) != 0) {
        rc = cli_fail(&c->fail, CLI_RC_ERROR, "cannot write the bundle %s: ", path);
        os_append_errno(&c->fail.text);
    } else {
        buf_printf(&c->err,
                   "Wrote %s. It contains member names, addresses, status and metrics, but no "
                   "keys, values or secrets.\n",
                   path);
    }
    buf_deinit(&text);
    buf_deinit(&file);
    return rc;
}

/* ---- command ---- */

static int show(struct doctor_collector *col, const struct doctor_findings *f)
{
    switch (col->c->printer.format) {
    case PRINT_SIMPLE: doctor_print(&col->state, f, &col->c->out); return 0;
    case PRINT_JSON: doctor_print_json(&col->state, f, &col->c->out); return 0;
    case PRINT_FIELDS:
    case PRINT_TABLE:
    case PRINT_PROTOBUF: break;
    }
    return ctl_print_status(col->c, ERR_UNSUPPORTED);
}

int ctl_run_doctor(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    struct doctor_collector collector;
    struct doctor_findings findings;
    struct slice path = cli_text(ctx, "bundle");
    int rc = ctl_require_args(c, 0, "doctor command accepts no arguments");
    if (rc != 0) {
        return rc;
    }
    rc = ctl_load_settings(c);
    if (rc != 0) {
        return rc;
    }
    rc = doctor_collect(&collector, c);
    if (rc == 0) {
        doctor_compare_data(&collector, cli_bool(ctx, "hash"));
        if (cli_bool(ctx, "migration")) {
            doctor_collect_migration(&collector);
        }
    }
    buf_clear(&c->advice); /* the findings include it */
    if (rc == 0) {
        doctor_evaluate(&collector.state, &findings);
        rc = show(&collector, &findings);
        if (rc == 0 && path.len != 0) {
            rc = write_bundle(&collector, &findings, ctl_cstr(c, path));
        }
        if (rc == 0) {
            rc = doctor_exit_status(&findings);
            c->is_quiet = rc != 0; /* the findings replace the error line */
        }
    }
    doctor_collector_deinit(&collector);
    return rc;
}
