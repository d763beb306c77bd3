/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/runtime.h"
#include "cli/print_text.h"

#include <signal.h>

void ctl_runtime_init(struct ctl_runtime *r, struct ctl *c, struct client *client)
{
    *r = (struct ctl_runtime){.c = c, .client = client};
}

void ctl_runtime_deinit(struct ctl_runtime *r)
{
    client_watcher_destroy(r->watcher);
    client_session_close(r->session);
    if (r->has_signals) {
        os_signal_unwatch(r->c->env, SIGINT);
        os_signal_unwatch(r->c->env, SIGTERM);
    }
}

static void on_event(void *arg)
{
    struct ctl_runtime *r = arg;
    os_loop_stop(r->c->env);
}

void ctl_runtime_wait(struct ctl_runtime *r)
{
    ctl_flush(r->c);
    os_loop_run(r->c->env);
}

static void on_signal(void *arg, int signo)
{
    struct ctl_runtime *r = arg;
    (void)signo;
    r->is_interrupted = true;
    on_event(r);
}

int ctl_runtime_catch_signals(struct ctl_runtime *r)
{
    r->has_signals = true;
    int err = os_signal_watch(r->c->env, SIGINT, on_signal, r);
    if (err == 0) {
        err = os_signal_watch(r->c->env, SIGTERM, on_signal, r);
    }
    return err == 0 ? 0 : cli_fail(&r->c->fail, CLI_RC_ERROR, "%s", err_text(err));
}

struct client_watcher *ctl_runtime_watcher(struct ctl_runtime *r)
{
    if (r->watcher == NULL) {
        r->watcher = client_watcher_create(r->client, r->c->env, on_event, r);
    }
    return r->watcher;
}

struct client_watch *ctl_runtime_watch(struct ctl_runtime *r,
                                       const struct client_watch_options *opts)
{
    return client_watch_start(ctl_runtime_watcher(r), opts);
}

int ctl_runtime_open_session(struct ctl_runtime *r, int64_t ttl_s)
{
    struct ctl *c = r->c;
    Etcdserverpb__LeaseGrantRequest req = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    Etcdserverpb__LeaseGrantResponse resp;
    req.ttl = ttl_s;
    int rc =
        ctl_rpc_pb(c, r->client, "/etcdserverpb.Lease/LeaseGrant", CTL_RETRYABLE | CTL_NO_TIMEOUT,
                   &req.base, &etcdserverpb__lease_grant_response__descriptor, &resp.base, NULL);
    if (rc != 0) {
        return rc;
    }
    uint64_t ttl = resp.ttl > 0 && resp.ttl < INT32_MAX ? (uint64_t)resp.ttl : 1;
    r->session =
        client_session_open(&(struct client_session_options){.client = r->client,
                                                             .env = c->env,
                                                             .lease = resp.id,
                                                             .first_timeout_ms = ttl * 1000,
                                                             .on_lost = on_event,
                                                             .arg = r});
    return 0;
}

/* ---- requests ---- */

int ctl_runtime_range(struct ctl_runtime *r, const struct wire_range_req *req, struct arena *arena,
                      struct buf *raw, struct wire_range_resp *resp)
{
    struct buf body = BUF_INIT;
    wire_range_req_encode(&body, req);
    int rc = ctl_rpc(r->c, r->client, "/etcdserverpb.KV/Range", CTL_RETRYABLE | CTL_NO_TIMEOUT,
                     buf_slice(&body), raw);
    int err = 0;
    if (rc == 0) {
        err = wire_range_resp_decode(buf_slice(raw), arena, resp);
    }
    buf_deinit(&body);
    return err != 0 ? ctl_bad_reply(r->c, err) : rc;
}

/* ---- child processes ---- */

static void on_child(void *arg, int signo)
{
    (void)signo;
    on_event(arg);
}

static int fail_exec(struct ctl *c, const char *name, int err)
{
    ensure(name != NULL);
    if (strchr(name, '/') != NULL) {
        (void)cli_fail(&c->fail, CLI_RC_ERROR, "fork/exec %s: ", name);
        os_append_errno(&c->fail.text);
        return CLI_RC_ERROR;
    }
    (void)cli_fail(&c->fail, CLI_RC_ERROR, "exec: ");
    gocompat_quote(&c->fail.text, slice_cstr(name));
    buf_append_cstr(&c->fail.text, ": ");
    if (err == ERR_NOT_FOUND) {
        buf_append_cstr(&c->fail.text, "executable file not found in $PATH");
    } else {
        os_append_errno(&c->fail.text);
    }
    return CLI_RC_ERROR;
}

int ctl_runtime_exec(struct ctl_runtime *r, const struct slice *argv, size_t argc,
                     const char *const env_extra[], struct os_exit *out)
{
    struct ctl *c = r->c;
    struct arena scratch;
    arena_init(&scratch, 0);
    char **words = arena_alloc(&scratch, (argc + 1) * sizeof(*words));
    int pid = -1;
    for (size_t i = 0; i < argc; i++) {
        words[i] = arena_strndup(&scratch, argv[i].len == 0 ? "" : (const char *)argv[i].data,
                                 argv[i].len);
    }
    words[argc] = NULL;
    ctl_flush(c); /* earlier output must precede the program's */
    int err = os_signal_watch(c->env, SIGCHLD, on_child, r);
    if (err == 0) {
        err = os_spawn(words, env_extra, &pid);
    }
    int rc = err == 0 ? 0 : fail_exec(c, words[0], err);
    while (rc == 0 && !os_child_try_wait(pid, out)) {
        os_loop_run(c->env);
    }
    os_signal_unwatch(c->env, SIGCHLD);
    arena_deinit(&scratch);
    return rc;
}
