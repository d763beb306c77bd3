/* SPDX-License-Identifier: Apache-2.0
 *
 * Entry point of cairnctl, which is also installed as etcdctl.
 */
#include "base/log.h"
#include "ctl/ctl.h"
#include "cli/compat_mode.h"
#include "base/wrap.h"
#include "os/crash.h"
#include "os/log_sink.h"
#include "os/os.h"
#include "cmd/ctl_commands.h"

extern char **environ;

static void loop_run(void *arg)
{
    os_loop_run(arg);
}

static void loop_stop(void *arg)
{
    os_loop_stop(arg);
}

static const struct cli_suggestion command_hints[] = {
    {"ls", "@ get \"\" --prefix --keys-only"},
    {"list", "@ get \"\" --prefix --keys-only"},
    {"keys", "@ get \"\" --prefix --keys-only"},
    {"cat", "@ get KEY"},
    {"read", "@ get KEY"},
    {"set", "@ put KEY VALUE"},
    {"write", "@ put KEY VALUE"},
    {"create", "@ put KEY VALUE"},
    {"rm", "@ del KEY"},
    {"delete", "@ del KEY"},
    {"remove", "@ del KEY"},
    {"status", "@ endpoint status --cluster"},
    {"leader", "@ endpoint status --cluster"},
    {"health", "@ endpoint health --cluster"},
    {"members", "@ member list"},
    {"save", "@ snapshot save FILE"},
    {"login", "@ --user=NAME get KEY"},
    {NULL, NULL},
};

static int run(struct ctl *c, struct cli_ctx *cli)
{
    int rc = cli_cmd_of(cli)->run(cli);
    if (rc != 0) {
        buf_append_slice(&c->err, buf_slice(&c->fail.preamble));
        if (rc == CLI_RC_BAD_ARGS && !c->is_etcd_name && c->advice.len == 0) {
            cli_usage_hint(cli, &c->advice); /* fall back to the command's usage */
        }
        if (!c->is_quiet) {
            buf_append_cstr(&c->err, "Error: ");
            buf_append_slice(&c->err, buf_slice(&c->fail.text));
            buf_append_byte(&c->err, '\n');
        }
        buf_append_slice(&c->err, buf_slice(&c->advice));
        if (c->config_note.len > 0) {
            buf_printf(&c->err, "  %s", buf_cstr(&c->config_note));
        }
    }
    return rc;
}

/* etcdctl 3.5 is a different program with ETCDCTL_API=2. Running its commands, such as `get`, with
 * API v3 would silently use other data. */
static int check_api_variable(const struct tool_rules *rules, struct buf *error)
{
    const char *api = os_getenv("ETCDCTL_API");
    if (!rules->reads_api_variable || api == NULL || api[0] == '\0' || strcmp(api, "3") == 0) {
        return 0;
    }
    buf_printf(error, "unsupported API version: %s. Unset ETCDCTL_API to use API v3.", api);
    if (strcmp(api, "2") == 0) {
        buf_append_cstr(error, "\nA job that runs `etcdctl backup` needs etcd's own etcdctl. "
                               "`etcdctl snapshot save` backs up all data without that step.");
    }
    return ERR_UNSUPPORTED;
}

/* Returns false after it has printed the reason why no command can run. */
static bool select_rules(bool is_etcd, struct tool_rules *out)
{
    struct buf error = BUF_INIT;
    buf_append_cstr(&error, "Error: ");
    int err = tool_rules_select(is_etcd, os_getenv, out, &error);
    if (err == 0) {
        err = check_api_variable(out, &error);
    }
    if (err != 0) {
        buf_append_byte(&error, '\n');
        (void)!os_write(OS_STDERR, buf_slice(&error));
    }
    buf_deinit(&error);
    return err == 0;
}

static int run_cli(struct env *env, int argc, char **argv)
{
    bool is_etcd = compat_mode_is_etcd(argc, argv);
    struct tool_rules rules;
    if (!select_rules(is_etcd, &rules)) {
        return CLI_RC_ERROR;
    }
    unsigned columns = 0, lines = 0;
    bool is_terminal = os_tty_size(OS_STDOUT, &columns, &lines);
    const struct cli_app app = {
        .name = is_etcd ? "etcdctl" : "cairnctl",
        .root = ctl_root(),
        .is_etcd = is_etcd,
        .help_width = is_etcd ? 0 : wrap_width(is_terminal ? columns : 0, os_getenv("COLUMNS")),
        .suggestions = is_etcd ? NULL : command_hints,
        .groups = ctl_groups,
        .help_footer =
            "Use \"@ options\" for a list of global command-line options (applies to all "
            "commands).",
        .env_prefix = "ETCDCTL",
        .has_3_5_commands = rules.has_3_5_commands,
        .is_error_repeated = rules.repeats_usage_errors,
        .is_root_flags_hidden = true,
    };
    struct cli_ctx cli;
    struct ctl c = {.cli = &cli,
                    .env = env,
                    .runner = {loop_run, loop_stop, env},
                    .environ_list = (const char *const *)environ,
                    .is_etcd_name = is_etcd};
    size_t count = argc > 0 ? (size_t)argc - 1 : 0;
    struct slice *args = mem_alloc_array(count + 1, sizeof(*args));
    int rc;
    for (size_t i = 0; i < count; i++) {
        args[i] = slice_cstr(argv[i + 1]);
    }
    if (!is_etcd && count == 1 && slice_equal_cstr(args[0], "--version")) {
        args[0] = SLICE_LIT("version");
    }
    cli_init(&cli, &app);
    client_error_init(&c.error);
    cli_failure_init(&c.fail);
    c.printer.rules = rules;
    c.printer.out = &c.out;
    c.printer.err = &c.err;
    cli.user = &c;
    if (cli_parse(&cli, args, count, &rc)) {
        (void)!os_write(OS_STDERR, buf_slice(&cli.err)); /* deprecation warnings */
        buf_clear(&cli.err);
        rc = run(&c, &cli);
    } else {
        buf_append_slice(&c.out, buf_slice(&cli.out));
        buf_append_slice(&c.err, buf_slice(&cli.err));
    }
    ctl_flush(&c);
    ctl_tls_close(&c);
    cli_failure_deinit(&c.fail);
    client_error_deinit(&c.error);
    buf_deinit(&c.advice);
    buf_deinit(&c.config_note);
    buf_deinit(&c.out);
    buf_deinit(&c.err);
    cli_deinit(&cli);
    mem_free(args);
    return rc;
}

int main(int argc, char **argv)
{
    struct os_options opts = {.no_workers = true};
    struct env *env;
    struct os_log_sink *sink;
    os_crash_init();
    if (os_env_create(&opts, &env) != 0) {
        (void)!os_write(OS_STDERR, SLICE_LIT("Error: cannot start the event loop\n"));
        return CLI_RC_ERROR;
    }
    os_log_sink_create(
        compat_mode_is_etcd(argc, argv) ? OS_LOG_JSON : os_log_terminal_format(OS_LOG_JSON), &sink);
    if (os_log_sink_add(sink, "stderr") == 0) {
        os_log_sink_install(sink, LOG_INFO);
    }
    int rc = run_cli(env, argc, argv);
    os_log_sink_destroy(sink);
    os_loop_run_for(env, 0); /* lets the event loop free closed connections */
    os_env_destroy(env);
    return rc;
}
