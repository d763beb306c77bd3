/* SPDX-License-Identifier: Apache-2.0
 *
 * Entry point of both proxy commands: logging, flag parsing, signals and the event loop.
 */
#include <signal.h>

#include "base/limits.h"
#include "base/log.h"
#include "cli/compat_mode.h"
#include "base/wrap.h"
#include "cmd/proxy/cmd.h"
#include "os/log_sink.h"
#include "os/os.h"

bool proxy_is_command(int argc, char **argv)
{
    return argc > 1 && (strcmp(argv[1], "gateway") == 0 || strcmp(argv[1], "grpc-proxy") == 0);
}

/* ---- running ---- */

static void on_signal(void *arg, int signo)
{
    struct proxy_program *p = arg;
    if (p->signo == 0) {
        p->signo = signo;
        log_info("received signal; shutting down",
                 LOG_STR("signal", signo == SIGINT ? "interrupt" : "terminated"));
        p->stop(p->arg);
    }
}

void proxy_loop(struct proxy_program *p, void (*stop)(void *arg), void *arg)
{
    p->stop = stop;
    p->arg = arg;
    if (os_signal_watch(p->env, SIGTERM, on_signal, p) != 0 ||
        os_signal_watch(p->env, SIGINT, on_signal, p) != 0) {
        log_warn("failed to install signal handlers; stopping the proxy will drop connections");
    }
    os_loop_run(p->env);
}

/* Reserves some descriptors, so that running out of them never makes a member appear down. */
uint64_t proxy_connections_max(unsigned fds_per_client)
{
    enum { RESERVED_FDS = 64 };
    uint64_t fds = os_fd_limit_get();
    uint64_t max = (fds > 2 * RESERVED_FDS ? fds - RESERVED_FDS : RESERVED_FDS) / fds_per_client;
    uint64_t limit = LIMIT_CONNECTIONS / fds_per_client;
    return max < limit ? max : limit;
}

const char *proxy_flag_text(const struct proxy_program *p, const char *flag)
{
    struct slice s = cli_text(p->cli, flag);
    return arena_strndup(&p->cli->arena, s.len == 0 ? "" : (const char *)s.data, s.len);
}

int proxy_listen_failed(struct proxy_program *p, const char *addr)
{
    buf_printf(&p->cli->err, "listen tcp %s: bind: ", addr);
    os_append_errno(&p->cli->err);
    buf_append_byte(&p->cli->err, '\n');
    return PROXY_RC_ERROR;
}

/* ---- command line ---- */

/* etcd repeats a syntax error after the usage text, without "Error: " and without a newline. */
static void repeat_error(struct cli_ctx *cli)
{
    static const char mark[] = "Error: ";
    struct slice text = buf_slice(&cli->err);
    const uint8_t *end = text.len == 0 ? NULL : memchr(text.data, '\n', text.len);
    if (end != NULL && slice_has_prefix(text, slice_cstr(mark))) {
        size_t len = (size_t)(end - text.data) - strlen(mark);
        char *line = mem_strndup(text.data + strlen(mark), len);
        buf_append_cstr(&cli->err, line);
        mem_free(line);
    }
}

static int run(struct proxy_program *p, bool is_etcd)
{
    unsigned columns = 0, lines = 0;
    bool is_terminal = os_tty_size(OS_STDOUT, &columns, &lines);
    const struct cli_app app = {
        .name = is_etcd ? "etcd" : "cairn",
        .root = &proxy_root,
        .help_width = is_etcd ? 0 : wrap_width(is_terminal ? columns : 0, os_getenv("COLUMNS")),
    };
    struct cli_ctx cli;
    struct slice *args = mem_alloc_array((size_t)p->argc, sizeof(*args));
    int rc;
    for (int i = 1; i < p->argc; i++) {
        args[i - 1] = slice_cstr(p->argv[i]);
    }
    cli_init(&cli, &app);
    cli.user = p;
    p->cli = &cli;
    if (cli_parse(&cli, args, (size_t)p->argc - 1, &rc)) {
        rc = cli_cmd_of(&cli)->run(&cli);
    } else if (rc != 0) {
        repeat_error(&cli);
    }
    /* A failure of these writes cannot be reported. */
    (void)!os_write(OS_STDERR, buf_slice(&cli.err));
    (void)!os_write(OS_STDOUT, buf_slice(&cli.out));
    cli_deinit(&cli);
    mem_free(args);
    return rc;
}

int proxy_main(int argc, char **argv)
{
    struct proxy_program p = {.argc = argc, .argv = argv};
    if (os_env_create(NULL, &p.env) != 0) {
        (void)!os_write(OS_STDERR, SLICE_LIT("Error: cannot start the event loop\n"));
        return PROXY_RC_ERROR;
    }
    os_log_sink_create(OS_LOG_JSON, &p.sink);
    if (os_log_sink_add(p.sink, "stderr") == 0) {
        os_log_sink_start_writers(p.sink);
        os_log_sink_install(p.sink, LOG_INFO);
    }
    (void)os_fd_limit_raise();
    int rc = run(&p, compat_mode_is_etcd(argc, argv));
    os_env_destroy(p.env);
    os_log_sink_destroy(p.sink);
    if (p.signo != 0 && os_pid() != 1) {
        os_die_by_signal(p.signo);
    }
    return rc;
}
