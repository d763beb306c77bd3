/* SPDX-License-Identifier: Apache-2.0
 *
 * The `watch` command, including `-- CMD` and interactive mode (`-i`).
 */
#include <inttypes.h>
#include <stdio.h>

#include "ctl/error_hints.h"
#include "ctl/runtime.h"
#include "ctl/etcd/watch_req.h"
#include "cli/print_text.h"
#include "ctl/etcd/commands.h"

enum { LINE_MAX_BYTES = 1 << 20 };

/* Passed as `arg` with each response of a watch. */
struct watch_context {
    struct ctl_watch_req req;
};

struct watch_cmd {
    struct ctl_runtime run;
    struct ctl_watch_env env;
    struct os_stdin_reader *lines;
    int rc;               /* if not 0, the command exits with it */
    bool has_watch_ended; /* ends the command unless it is interactive */
};

/* ---- events ---- */

static char *env_entry(struct arena *a, const char *name, struct slice value)
{
    struct buf text = BUF_INIT;
    buf_printf(&text, "%s=", name);
    gocompat_quote(&text, value);
    char *s = arena_strndup(a, text.data, text.len);
    buf_deinit(&text);
    return s;
}

/* Prints `command ["sh" "-c"] error (REASON)` on stderr. The command then exits without another
 * message. */
static int program_failed(struct ctl *c, const struct ctl_watch_req *req, const char *error)
{
    buf_append_cstr(&c->err, "command [");
    for (size_t i = 0; i < req->exec_count; i++) {
        buf_append_cstr(&c->err, i > 0 ? " " : "");
        gocompat_quote(&c->err, req->exec[i]);
    }
    buf_printf(&c->err, "] error (%s)\n", error);
    c->is_quiet = true;
    return CLI_RC_ERROR;
}

static int run_program(struct watch_cmd *w, const struct ctl_watch_req *req,
                       const struct wire_watch_resp *r, const struct wire_event *e)
{
    struct ctl *c = w->run.c;
    char revision[64];
    struct arena scratch;
    arena_init(&scratch, 0);
    snprintf(revision, sizeof(revision), "ETCD_WATCH_REVISION=%" PRId64, r->header.revision);
    const char *const extra[] = {
        revision,
        env_entry(&scratch, "ETCD_WATCH_EVENT_TYPE",
                  e->type == WIRE_EVENT_PUT ? SLICE_LIT("PUT") : SLICE_LIT("DELETE")),
        env_entry(&scratch, "ETCD_WATCH_KEY", e->kv.key),
        env_entry(&scratch, "ETCD_WATCH_VALUE", e->kv.value),
        NULL,
    };
    struct os_exit end;
    struct buf error = BUF_INIT;
    int rc = ctl_runtime_exec(&w->run, req->exec, req->exec_count, extra, &end);
    if (rc != 0) {
        rc = program_failed(c, req, buf_cstr(&c->fail.text));
    } else if (end.code != 0 || end.signo != 0) {
        os_exit_text(&end, &error);
        rc = program_failed(c, req, buf_cstr(&error));
    }
    buf_deinit(&error);
    arena_deinit(&scratch);
    return rc;
}

static int show(struct watch_cmd *w, const struct client_watch_response *a)
{
    struct ctl *c = w->run.c;
    const struct watch_context *context = a->arg;
    if (a->is_end) {
        buf_append_cstr(&c->err, "watch was canceled (");
        buf_append_slice(&c->err, buf_slice(&a->error));
        buf_append_cstr(&c->err, ")\n");
    }
    if (a->is_end && !c->is_etcd_name) {
        buf_clear(&c->advice);
        error_hint_server_error(err_rpc_from_text((const char *)a->error.data, a->error.len),
                                &c->advice);
    }
    if (client_watch_is_progress(a)) {
        buf_printf(&c->out, "progress notify: %" PRId64 "\n", a->resp.header.revision);
    }
    int rc = ctl_print_status(c, print_watch(&c->printer, &a->resp));
    for (size_t i = 0; i < a->resp.event_count && rc == 0 && context->req.exec_count > 0; i++) {
        rc = run_program(w, &context->req, &a->resp, &a->resp.events[i]);
    }
    w->has_watch_ended = w->has_watch_ended || a->is_end;
    return rc;
}

/* Prints all queued responses. */
static void show_all(struct watch_cmd *w)
{
    struct client_watch_response *a;
    while (w->rc == 0 && w->run.watcher != NULL &&
           (a = client_watcher_pop(w->run.watcher)) != NULL) {
        w->rc = show(w, a);
        client_watch_response_free(a);
    }
}

static void start(struct watch_cmd *w, const struct ctl_watch_req *req)
{
    struct watch_context *context = arena_alloc(&w->run.c->cli->arena, sizeof(*context));
    context->req = *req;
    (void)ctl_runtime_watch(&w->run,
                            &(struct client_watch_options){.key = req->key,
                                                           .range_end = req->range_end,
                                                           .revision = req->revision,
                                                           .prev_kv = req->prev_kv,
                                                           .progress_notify = req->progress_notify,
                                                           .arg = context});
}

/* ---- interactive mode ---- */

static void on_line(void *arg, struct slice line)
{
    struct watch_cmd *w = arg;
    struct ctl *c = w->run.c;
    struct ctl_watch_req req = {0};
    if (w->rc != 0) {
        return;
    }
    line = slice_make(ctl_cstr(c, line), line.len);
    buf_clear(&c->fail.text);
    switch (ctl_watch_line(line, &w->env, &c->cli->arena, &req, &c->fail)) {
    case CTL_WATCH_LINE_WATCH: start(w, &req); break;
    case CTL_WATCH_LINE_PROGRESS:
        client_watcher_request_progress(ctl_runtime_watcher(&w->run));
        break;
    case CTL_WATCH_LINE_SKIP:
        buf_append_slice(&c->err, buf_slice(&c->fail.text));
        buf_append_byte(&c->err, '\n');
        ctl_flush(c);
        break;
    case CTL_WATCH_LINE_FATAL: w->rc = c->fail.rc; break;
    }
    os_loop_stop(c->env);
}

static void on_end(void *arg, int err)
{
    struct watch_cmd *w = arg;
    struct ctl *c = w->run.c;
    if (w->rc == 0) {
        w->rc = cli_fail(&c->fail, CLI_RC_INVALID_INPUT, "error reading watch request line: %s",
                         err == ERR_END ? "EOF" : err_text(err));
    }
    os_loop_stop(c->env);
}

static int watch_lines(struct watch_cmd *w)
{
    int err = os_stdin_reader_start(w->run.c->env, LINE_MAX_BYTES, on_line, on_end, w, &w->lines);
    if (err != 0) {
        return cli_fail(&w->run.c->fail, CLI_RC_INVALID_INPUT,
                        "error reading watch request line: %s", err_text(err));
    }
    while (w->rc == 0) {
        ctl_runtime_wait(&w->run);
        show_all(w);
    }
    os_stdin_reader_stop(w->lines);
    return w->rc;
}

/* ---- command ---- */

static int watch_one(struct watch_cmd *w, const struct ctl_watch_req *req)
{
    start(w, req);
    while (w->rc == 0 && !w->has_watch_ended) {
        ctl_runtime_wait(&w->run);
        show_all(w);
    }
    if (w->rc != 0) {
        return w->rc;
    }
    return cli_fail(&w->run.c->fail, CLI_RC_INTERRUPTED, "watch is canceled by the server");
}

static struct slice getenv_slice(const char *name)
{
    const char *value = os_getenv(name);
    return value == NULL ? SLICE_NULL : slice_cstr(value);
}

int ctl_run_watch_cmd(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    struct client *client;
    struct ctl_watch_req req = {0};
    struct watch_cmd w = {
        .env = {getenv_slice("ETCDCTL_WATCH_KEY"), getenv_slice("ETCDCTL_WATCH_RANGE_END")}};
    bool is_interactive = cli_bool(ctx, "interactive");
    int rc = ctl_watch_env_check(&w.env, &c->fail);
    if (rc == 0 && !is_interactive) {
        rc = ctl_watch_req(ctx, &w.env, &req, &c->fail);
    }
    if (rc != 0) {
        return rc;
    }
    rc = ctl_connect(c, &client);
    if (rc != 0) {
        return rc;
    }
    ctl_runtime_init(&w.run, c, client);
    rc = ctl_check_reachable(c, client);
    if (rc == 0) {
        rc = is_interactive ? watch_lines(&w) : watch_one(&w, &req);
    }
    ctl_flush(c);
    ctl_runtime_deinit(&w.run);
    client_destroy(client);
    return rc;
}
