/* SPDX-License-Identifier: Apache-2.0
 *
 * Entry point of cairnutl, which is also installed as etcdutl.
 */
#include "base/log.h"
#include "cli/failure.h"
#include "cli/compat_mode.h"
#include "base/wrap.h"
#include "utl/cmds.h"
#include "os/crash.h"
#include "os/log_sink.h"
#include "os/os.h"

enum { FRACTION_AT = 19, FRACTION_END = 26 }; /* offsets in 2026-01-02T03:04:05.678901Z */

struct log_target {
    struct env *env;
    enum os_log_format format;
};

/* Writes a log line. Like etcdutl, the console format omits fractional seconds. */
static void on_line(void *arg, const struct log_line *line)
{
    const struct log_target *target = arg;
    struct env_clock *clock = target->env->clock;
    struct buf text = BUF_INIT;
    os_log_format_line(&text, target->format, line, clock->ops->wall_ns(clock));
    if (target->format == OS_LOG_CONSOLE && text.len > FRACTION_END &&
        text.data[FRACTION_AT] == '.') {
        memmove(text.data + FRACTION_AT, text.data + FRACTION_END, text.len - FRACTION_END);
        text.len -= FRACTION_END - FRACTION_AT;
    }
    (void)!os_write(OS_STDERR, buf_slice(&text));
    buf_deinit(&text);
}

static void write_all(struct utl *u, int rc)
{
    struct buf *err = &u->cli->err;
    if (rc != 0 && u->fail.text.len > 0 && !u->is_quiet) {
        buf_append_cstr(err, "Error: ");
        buf_append_slice(err, buf_slice(&u->fail.text));
        buf_append_byte(err, '\n');
    }
    buf_append_slice(&u->cli->out, buf_slice(&u->out));
    /* There is no way to report a failure of these writes. */
    (void)!os_write(OS_STDERR, buf_slice(err));
    (void)!os_write(OS_STDOUT, buf_slice(&u->cli->out));
}

static const struct cli_suggestion command_hints[] = {
    {"restore", "@ snapshot restore FILE --data-dir=NEW"},
    {"status", "@ snapshot status FILE"},
    {"save", "cairnctl snapshot save FILE"},
    {NULL, NULL},
};

static int run_cli(struct env *env, int argc, char **argv)
{
    bool is_etcd = compat_mode_is_etcd(argc, argv);
    unsigned columns = 0, lines = 0;
    bool is_terminal = os_tty_size(OS_STDOUT, &columns, &lines);
    struct cli_app app = {
        .name = is_etcd ? "etcdutl" : "cairnutl",
        .root = &utl_root,
        .is_etcd = is_etcd,
        .help_width = is_etcd ? 0 : wrap_width(is_terminal ? columns : 0, os_getenv("COLUMNS")),
        .suggestions = is_etcd ? NULL : command_hints,
        .is_help_usage_only = is_etcd,
        .is_error_repeated = is_etcd,
    };
    struct cli_ctx cli;
    struct utl u = {.cli = &cli, .env = env, .is_etcd_name = is_etcd};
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
    cli_failure_init(&u.fail);
    cli.user = &u;
    int err = tool_rules_select(is_etcd, os_getenv, &u.rules, &u.fail.text);
    app.has_3_5_commands = u.rules.has_3_5_commands;
    if (err != 0) {
        rc = CLI_RC_ERROR;
    } else if (cli_parse(&cli, args, count, &rc)) {
        (void)!os_write(OS_STDERR, buf_slice(&cli.err)); /* deprecation warnings */
        buf_clear(&cli.err);
        rc = cli_cmd_of(&cli)->run(&cli);
    }
    write_all(&u, rc);
    cli_failure_deinit(&u.fail);
    buf_deinit(&u.out);
    cli_deinit(&cli);
    mem_free(args);
    return rc;
}

int main(int argc, char **argv)
{
    struct os_options opts = {.no_workers = true};
    struct env *env;
    os_crash_init();
    if (os_env_create(&opts, &env) != 0) {
        (void)!os_write(OS_STDERR, SLICE_LIT("Error: cannot start the event loop\n"));
        return CLI_RC_ERROR;
    }
    struct log_target target = {.env = env, .format = OS_LOG_CONSOLE};
    if (!compat_mode_is_etcd(argc, argv)) {
        target.format = os_log_terminal_format(OS_LOG_CONSOLE);
    }
    log_sink_set(on_line, &target);
    int rc = run_cli(env, argc, argv);
    log_sink_set(NULL, NULL);
    os_env_destroy(env);
    return rc;
}
