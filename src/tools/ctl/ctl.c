/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/ctl.h"

#include "base/log.h"
#include "ctl/member_query.h"
#include "cli/print_text.h"
#include "os/os.h"

/* Without --command-timeout, an unreachable cluster is reported within a second. That is long
 * enough for a server that has just been started. */
enum { CONNECT_WAIT_MS = 600 };

enum { TRANSIENT_RETRY_MS = 60000, TRANSIENT_POLL_MS = 250 };

/* Adding or removing a member fails with "unhealthy cluster" until the voters have been connected
 * for 5 s. A longer failure means that a member is down. */
enum { UNHEALTHY_RETRY_MS = 15000 };

/* ---- helpers ---- */

char *ctl_cstr(struct ctl *c, struct slice s)
{
    return cli_cstr(c->cli, s);
}

struct sleep_timer {
    struct env_timer timer;
    struct ctl *c;
};

static void on_sleep_timer(struct env_timer *t)
{
    struct sleep_timer *p = container_of(t, struct sleep_timer, timer);
    p->c->runner.stop(p->c->runner.arg);
}

void ctl_sleep(struct ctl *c, uint64_t ms)
{
    struct env_exec *exec = c->env->exec;
    struct sleep_timer p = {.timer = {.fire = on_sleep_timer}, .c = c};
    exec->ops->timer_start(exec, &p.timer, ms);
    c->runner.run(c->runner.arg);
    /* A signal handler may have stopped the loop before the timer fired. */
    exec->ops->timer_stop(exec, &p.timer);
}

void ctl_flush(struct ctl *c)
{
    /* Write errors are ignored, because they cannot be reported anywhere. */
    if (c->err.len > 0) {
        (void)!os_write(OS_STDERR, buf_slice(&c->err));
        buf_clear(&c->err);
    }
    if (c->out.len > 0) {
        (void)!os_write(OS_STDOUT, buf_slice(&c->out));
        buf_clear(&c->out);
    }
}

int ctl_require_args(struct ctl *c, size_t n, const char *text)
{
    return c->cli->arg_count == n ? 0 : cli_fail(&c->fail, CLI_RC_BAD_ARGS, "%s", text);
}

static uint64_t flag_ms(struct ctl *c, const char *flag)
{
    int64_t ns = cli_number(c->cli, flag);
    return ns < 1000000 ? 1 : (uint64_t)ns / 1000000;
}

uint64_t ctl_timeout_ms(struct ctl *c)
{
    /* In Go, such a context expires before the call starts. With a 1 ms timer, a fast response
     * could win. */
    return cli_number(c->cli, "command-timeout") < 1000000 ? CLIENT_TIMEOUT_EXPIRED
                                                           : flag_ms(c, "command-timeout");
}

/* ---- settings ---- */

static void on_unknown_env(void *arg, const char *entry)
{
    (void)arg;
    log_warn("unrecognized environment variable", LOG_STR("environment-variable", entry));
}

static int apply_env(struct ctl *c)
{
    static const char *const known[] = {"ETCDCTL_API", "ETCDCTL_WATCH_KEY",
                                        "ETCDCTL_WATCH_RANGE_END", NULL};
    const char *conflict = cli_env_apply(c->cli, c->environ_list, known, on_unknown_env, NULL);
    if (conflict == NULL) {
        return 0;
    }
    log_at_(LOG_FATAL, NULL,
            "conflicting environment variable is shadowed by corresponding command-line flag "
            "(either unset environment variable or disable flag))",
            LOG_STR("environment-variable", conflict));
    c->is_quiet = true;
    return cli_fail(&c->fail, CLI_RC_ERROR, "conflicting environment variable");
}

/* Without an endpoint, a health check would check nothing and succeed, as etcdctl's does. */
static int check_endpoints(struct ctl *c, const struct slice *endpoints, size_t count)
{
    bool is_accepted = c->is_etcd_name;
    for (size_t i = 0; i < count; i++) {
        is_accepted = is_accepted || gocompat_trim(endpoints[i]).len > 0;
    }
    if (is_accepted) {
        return 0;
    }
    buf_append_cstr(&c->advice, "  --endpoints or ETCDCTL_ENDPOINTS is empty. Set it to the client "
                                "URLs of the members.\n");
    return cli_fail(&c->fail, CLI_RC_BAD_CONNECTION, "etcdclient: no available endpoints");
}

static int check_tls_flags(struct ctl *c)
{
    static const char *const flags[] = {"cert", "key", "cacert"};
    for (size_t i = 0; i < ARRAY_LEN(flags); i++) {
        if (cli_is_changed(c->cli, flags[i]) && cli_text(c->cli, flags[i]).len == 0) {
            return cli_fail(&c->fail, CLI_RC_BAD_ARGS, "empty string is passed to --%s option",
                            flags[i]);
        }
    }
    return 0;
}

static int prompt_password(struct ctl *c, const char *prompt, const char **out)
{
    struct buf typed = BUF_INIT;
    ctl_flush(c);
    int err = os_read_password(prompt, &typed, CTL_STDIN_MAX);
    if (err != 0 && err != ERR_END) {
        buf_deinit(&typed);
        return cli_fail(&c->fail, CLI_RC_ERROR, "%s", err_text(err));
    }
    *out = ctl_cstr(c, buf_slice(&typed));
    buf_deinit(&typed);
    return 0;
}

int ctl_split_user(struct ctl *c, struct slice user, struct slice password, const char *prompt,
                   const char **out_user, const char **out_password)
{
    const uint8_t *colon = user.len == 0 ? NULL : memchr(user.data, ':', user.len);
    if (user.len == 0) {
        return 0;
    }
    *out_user = ctl_cstr(c, user);
    if (password.len > 0) {
        *out_password = ctl_cstr(c, password);
    } else if (colon == NULL) {
        return prompt_password(c, prompt, out_password);
    } else {
        size_t n = (size_t)(colon - user.data);
        *out_user = ctl_cstr(c, slice_make(user.data, n));
        *out_password = ctl_cstr(c, slice_skip(user, n + 1));
    }
    return 0;
}

static int read_user(struct ctl *c)
{
    struct slice token = cli_text(c->cli, "auth-jwt-token");
    if (token.len > 0) {
        c->token = ctl_cstr(c, token);
        return 0;
    }
    /* c->password is already set if the configuration file supplies it. */
    struct slice password =
        c->password != NULL ? slice_cstr(c->password) : cli_text(c->cli, "password");
    return ctl_split_user(c, cli_text(c->cli, "user"), password, "Password: ", &c->user,
                          &c->password);
}

int ctl_apply_env(struct ctl *c)
{
    int rc = c->has_env ? 0 : apply_env(c);
    c->has_env = rc == 0;
    return rc;
}

int ctl_select_format(struct ctl *c)
{
    int rc = 0;
    if (!print_format_parse(cli_text(c->cli, "write-out"), &c->printer.format)) {
        rc = cli_fail(&c->fail, CLI_RC_BAD_FEATURE, "unsupported output format");
        buf_append_cstr(
            &c->advice,
            c->is_etcd_name
                ? ""
                : "  --write-out (-w) must be one of simple, table, json, fields, protobuf.\n");
    }
    c->printer.is_hex = cli_bool(c->cli, "hex");
    c->printer.is_interactive = !c->is_etcd_name && os_is_tty(OS_STDOUT);
    c->printer.is_default_format =
        c->printer.is_interactive && !cli_is_changed(c->cli, "write-out");
    return rc;
}

int ctl_load_settings(struct ctl *c)
{
    if (c->has_settings) {
        return 0;
    }
    int rc = ctl_apply_env(c);
    if (rc != 0) {
        goto out;
    }
    rc = ctl_apply_config(c);
    if (rc == 0 && cli_bool(c->cli, "debug")) {
        buf_append_slice(&c->err, buf_slice(&c->config_note));
        cli_env_dump(c->cli, &c->err);
    }
    if (rc != 0) {
        goto out;
    }
    rc = ctl_discover(c);
    if (rc != 0) {
        goto out;
    }
    rc = check_tls_flags(c);
    if (rc != 0) {
        goto out;
    }
    rc = read_user(c);
    if (rc == 0) {
        rc = ctl_select_format(c);
    }
    if (rc != 0) {
        goto out;
    }
    rc = check_endpoints(c, c->endpoints, c->endpoint_count);
out:
    c->has_settings = rc == 0;
    return rc;
}

/* ---- connections ---- */

static int open_tls(struct ctl *c, const struct ctl_target *t, const struct net_tls_factory **out)
{
    struct buf error = BUF_INIT;
    struct client_tls_options o = {.endpoint = t->count > 0 ? t->endpoints[0] : SLICE_NULL,
                                   .cert = t->cert,
                                   .key = t->key,
                                   .ca = t->ca,
                                   .server_name = t->server_name,
                                   .skips_verify = t->skips_verify,
                                   .is_insecure = t->is_insecure};
    int rc = 0;
    if (client_tls_open(t->tls, c->env, &o, out, &error) != 0) {
        rc = cli_fail(&c->fail, CLI_RC_BAD_ARGS, "%s", buf_cstr(&error));
    }
    if (rc != 0 && !c->is_etcd_name && t->tls == &c->tls) {
        buf_clear(&c->advice);
        buf_append_cstr(&c->advice, "  Check --cacert, --cert and --key, or their ETCDCTL_* "
                                    "variables. Each must be a readable\n"
                                    "  PEM file, and --cert and --key must be a matching pair.\n");
    }
    buf_deinit(&error);
    return rc;
}

void ctl_tls_close(struct ctl *c)
{
    client_tls_close(&c->tls);
    client_tls_close(&c->dest_tls);
}

static int login(struct ctl *c, const struct ctl_target *t, struct client *client)
{
    if (t->token != NULL) {
        client_token_set(client, t->token);
    }
    /* As in etcdctl, an empty password means no login. */
    if (t->user == NULL || t->password == NULL || t->user[0] == '\0' || t->password[0] == '\0') {
        return 0;
    }
    int err = client_login(client, &c->runner, t->user, t->password, flag_ms(c, "dial-timeout"),
                           &c->error);
    if (err != 0) {
        ctl_explain_error(c, client, "/etcdserverpb.Auth/Authenticate");
    }
    return err == 0 ? 0 : cli_fail(&c->fail, CLI_RC_BAD_CONNECTION, "%s", buf_cstr(&c->error.text));
}

static int create(struct ctl *c, const struct slice *endpoints, size_t count,
                  const struct net_tls_factory *tls, struct client **out)
{
    int64_t send = cli_number(c->cli, "max-request-bytes");
    int64_t recv = cli_number(c->cli, "max-recv-bytes");
    bool waits_full_timeout = c->is_etcd_name || cli_is_changed(c->cli, "command-timeout");
    struct client_conf conf = {
        .env = c->env,
        .endpoints = endpoints,
        .endpoint_count = count,
        .tls = tls,
        .ping_interval_ms = flag_ms(c, "keepalive-time"),
        .ping_timeout_ms = flag_ms(c, "keepalive-timeout"),
        .send_bytes_max = send > 0 ? (size_t)send : 0,
        .recv_bytes_max = recv > 0 ? (size_t)recv : 0,
        .fail_fast_ms = waits_full_timeout ? 0 : CONNECT_WAIT_MS,
    };
    int err = client_create(&conf, out);
    if (err == ERR_UNSUPPORTED) {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS,
                        "cannot use an https:// endpoint after a first endpoint without TLS: the "
                        "first endpoint decides whether all connections use TLS. Use the same "
                        "scheme for all of --endpoints.");
    }
    return err == 0
               ? 0
               : cli_fail(&c->fail, CLI_RC_BAD_CONNECTION, "etcdclient: no available endpoints");
}

int ctl_connect_target(struct ctl *c, const struct ctl_target *t, struct client **out)
{
    struct client *client;
    const struct net_tls_factory *tls = NULL;
    int rc = open_tls(c, t, &tls);
    if (rc != 0) {
        return rc;
    }
    rc = create(c, t->endpoints, t->count, tls, &client);
    if (rc != 0) {
        return rc;
    }
    rc = login(c, t, client);
    if (rc != 0) {
        client_destroy(client);
        return rc;
    }
    *out = client;
    return 0;
}

int ctl_connect_to(struct ctl *c, const struct slice *endpoints, size_t count, struct client **out)
{
    /* With --insecure-discovery=false, server certificates must contain the discovery domain. */
    struct slice domain =
        cli_bool(c->cli, "insecure-discovery") ? SLICE_NULL : cli_text(c->cli, "discovery-srv");
    return ctl_connect_target(
        c,
        &(struct ctl_target){.endpoints = endpoints,
                             .count = count,
                             .cert = ctl_cstr(c, cli_text(c->cli, "cert")),
                             .key = ctl_cstr(c, cli_text(c->cli, "key")),
                             .ca = ctl_cstr(c, cli_text(c->cli, "cacert")),
                             .server_name = ctl_cstr(c, domain),
                             .skips_verify = cli_bool(c->cli, "insecure-skip-tls-verify"),
                             .is_insecure = cli_bool(c->cli, "insecure-transport"),
                             .user = c->user,
                             .password = c->password,
                             .token = c->token,
                             .tls = &c->tls},
        out);
}

int ctl_connect(struct ctl *c, struct client **out)
{
    int rc = ctl_load_settings(c);
    if (rc != 0) {
        return rc;
    }
    struct slice *trimmed = arena_alloc(&c->cli->arena, (c->endpoint_count + 1) * sizeof(*trimmed));
    size_t count = 0;
    for (size_t i = 0; i < c->endpoint_count; i++) {
        struct slice one = gocompat_trim(c->endpoints[i]);
        if (one.len > 0 || c->endpoint_count == 1) { /* ",a:1" is the same as "a:1" */
            trimmed[count++] = one;
        }
    }
    return ctl_connect_to(c, trimmed, count, out);
}

static int member_urls(struct ctl *c, struct slice **out, size_t *out_count)
{
    struct client *client;
    int rc = ctl_connect(c, &client);
    if (rc != 0) {
        return c->fail.rc = CLI_RC_ERROR;
    }
    Etcdserverpb__MemberListResponse resp;
    rc = ctl_fetch_members(c, client, &resp);
    client_destroy(client);
    if (rc != 0) {
        return cli_fail(&c->fail, rc, "failed to fetch endpoints from etcd cluster member list: %s",
                        ctl_cstr(c, buf_slice(&c->fail.text)));
    }
    size_t count = 0;
    for (size_t i = 0; i < resp.n_members; i++) {
        count += resp.members[i]->n_clienturls;
    }
    struct slice *list = arena_alloc(&c->cli->arena, (count + 1) * sizeof(*list));
    *out_count = 0;
    for (size_t i = 0; i < resp.n_members; i++) {
        for (size_t k = 0; k < resp.members[i]->n_clienturls; k++) {
            list[(*out_count)++] = slice_cstr(resp.members[i]->clienturls[k]);
        }
    }
    *out = list;
    return 0;
}

int ctl_endpoints(struct ctl *c, struct slice **out, size_t *out_count)
{
    int rc = ctl_load_settings(c);
    if (rc != 0) {
        return rc;
    }
    if (cli_bool(c->cli, "cluster")) {
        return member_urls(c, out, out_count);
    }
    /* Like etcdctl, uses --endpoints here and ignores --discovery-srv. */
    const struct cli_value *v = cli_value(c->cli, "endpoints");
    *out = v->list;
    *out_count = v->list_count;
    return check_endpoints(c, v->list, v->list_count);
}

/* ---- RPCs ---- */

/* Returns how long to retry the call that failed with c->error. */
static int retry_period_ms(const struct ctl *c)
{
    struct slice desc = buf_slice(&c->error.desc);
    int err = err_rpc_from_text((const char *)desc.data, desc.len);
    if (c->transient_err != 0 && err == c->transient_err) {
        return TRANSIENT_RETRY_MS;
    }
    return err == ERR_RPC_UNHEALTHY && !c->is_etcd_name ? UNHEALTHY_RETRY_MS : 0;
}

int ctl_rpc(struct ctl *c, struct client *client, const char *method, unsigned flags,
            struct slice body, struct buf *reply)
{
    struct client_request req = {.method = method,
                                 .body = body,
                                 .is_read = (flags & CTL_RETRYABLE) != 0,
                                 .timeout_ms =
                                     (flags & CTL_NO_TIMEOUT) != 0 ? 0 : ctl_timeout_ms(c)};
    int err = client_sync_call(client, &c->runner, &req, reply, &c->error);
    for (int waited = 0; err != 0 && waited < retry_period_ms(c); waited += TRANSIENT_POLL_MS) {
        ctl_sleep(c, TRANSIENT_POLL_MS);
        err = client_sync_call(client, &c->runner, &req, reply, &c->error);
    }
    if (err != 0) {
        ctl_explain_error(c, client, method);
    }
    return err == 0 ? 0 : cli_fail(&c->fail, CLI_RC_ERROR, "%s", buf_cstr(&c->error.text));
}

void ctl_clear_failure(struct ctl *c)
{
    c->fail.rc = 0;
    buf_clear(&c->fail.text);
    buf_clear(&c->advice);
}

int ctl_bad_reply(struct ctl *c, int err)
{
    return cli_fail(&c->fail, CLI_RC_ERROR,
                    "rpc error: code = Internal desc = grpc: failed to unmarshal the received "
                    "message: %s",
                    err_text(err));
}

int ctl_unpack(struct ctl *c, const ProtobufCMessageDescriptor *desc, struct slice msg,
               ProtobufCMessage *out)
{
    int err = wire_pb_unpack(desc, msg, &c->cli->arena, out);
    return err == 0 ? 0 : ctl_bad_reply(c, err);
}

int ctl_rpc_pb(struct ctl *c, struct client *client, const char *method, unsigned flags,
               const ProtobufCMessage *req, const ProtobufCMessageDescriptor *desc,
               ProtobufCMessage *resp, struct buf *raw)
{
    struct buf body = BUF_INIT;
    struct buf reply = BUF_INIT;
    struct buf *to = raw != NULL ? raw : &reply;
    wire_pb_append(&body, req);
    int rc = ctl_rpc(c, client, method, flags, buf_slice(&body), to);
    if (rc == 0) {
        rc = ctl_unpack(c, desc, buf_slice(to), resp);
    }
    buf_deinit(&body);
    buf_deinit(&reply);
    return rc;
}

int ctl_print_status(struct ctl *c, int err)
{
    if (err == 0) {
        return 0;
    }
    if (err != ERR_UNSUPPORTED) {
        return ctl_bad_reply(c, err);
    }
    (void)cli_fail(&c->fail, CLI_RC_BAD_FEATURE, "%s", "");
    print_unsupported(&c->printer, &c->fail.text);
    return CLI_RC_BAD_FEATURE;
}

const char *ctl_format(struct ctl *c, const char *fmt, ...)
{
    struct buf text = BUF_INIT;
    va_list ap;
    va_start(ap, fmt);
    buf_vprintf(&text, fmt, ap);
    va_end(ap);
    const char *result = ctl_cstr(c, buf_slice(&text));
    buf_deinit(&text);
    return result;
}

int ctl_status_of(struct ctl *c, int err)
{
    c->fail.rc = err == 0 ? 0 : CLI_RC_ERROR;
    return c->fail.rc;
}

int64_t ctl_now_s(struct ctl *c)
{
    return c->env->clock->ops->wall_ns(c->env->clock) / 1000000000;
}
