/* SPDX-License-Identifier: Apache-2.0
 *
 * Entry point of cairn, which is also installed as etcd: flags, environment, configuration file,
 * log, startup and signals.
 *
 * Exit status (cli.md 1.7): 0 for help and version; 1 for configuration, startup and fatal errors;
 * 2 for syntax errors. After a graceful shutdown, the process dies by the signal that requested it.
 */
#include <malloc.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "base/err.h"
#include "base/log.h"
#include "base/version.h"
#include "cli/commit.h"
#include "cli/compat_mode.h"
#include "base/wrap.h"
#include "cmd/proxy/cmd.h"
#include "cmd/command_line_hints.h"
#include "cmd/backup_verify_main.h"
#include "config/sources.h"
#include "os/crash.h"
#include "os/log_sink.h"
#include "os/os.h"
#include "config/config.h"
#include "process/failpoint.h"
#include "config/redact.h"
#include "schema/compat_pin.h"
#include "process/run.h"

enum { RC_CONTINUE = SERVER_RUN_CONTINUE, RC_ERROR = 1, RC_USAGE = 2, RC_PANIC = 2 };

struct program {
    struct env *env;
    struct failpoint_server *failpoints;
    struct os_log_sink *sink;
    struct flags flags;
    struct server_run run;
    struct buf error; /* message for "failed to verify flags" */
    char *config_file;
    int signo;
    bool is_etcd; /* started under the name etcd */
};

static void write_and_clear(enum os_stream s, struct buf *b)
{
    (void)!os_write(s, buf_slice(b));
    buf_clear(b);
}

/* ---- command line (before the log is open) ---- */

static int usage_error(struct buf *error, bool is_etcd)
{
    struct buf hint = BUF_INIT;
    if (!is_etcd) {
        server_error_hint(&hint);
    }
    buf_append_byte(error, '\n');
    if (is_etcd) {
        flags_usage(error, is_etcd, 0);
    } else {
        buf_printf(error, hint.len > 0 ? "  %s\n" : "%s", buf_cstr(&hint));
        buf_append_cstr(error, "  For all flags, run `cairn --help-all`.\n");
    }
    write_and_clear(OS_STDERR, error);
    buf_deinit(&hint);
    return RC_USAGE;
}

/* etcd writes the synopsis to stderr and the flags to stdout. cairn writes both to stdout, so that
 * `cairn --help | less` shows everything. */
static int show_help(bool is_etcd, bool shows_all)
{
    struct buf out = BUF_INIT;
    unsigned columns = 0, lines = 0;
    bool is_terminal = os_tty_size(OS_STDOUT, &columns, &lines);
    size_t width = is_etcd ? 0 : wrap_width(is_terminal ? columns : 0, os_getenv("COLUMNS"));
    flags_usage(&out, is_etcd, width);
    if (is_etcd) {
        write_and_clear(OS_STDERR, &out);
    }
    if (shows_all) {
        flags_help(&out, width);
    } else {
        flags_help_usual(&out, width);
    }
    write_and_clear(OS_STDOUT, &out);
    buf_deinit(&out);
    return 0;
}

/* Finds the pin for --version, with the precedence of a start. As in etcd, errors in the
 * configuration file do not prevent --version. */
static int find_pin(struct program *p, const struct compat_rules **out)
{
    struct flags *f = &p->flags;
    const char *file = config_file_path(f);
    if (file != NULL && !flag_is_given(f, FLAG_ID_COMPATIBILITY_VERSION) &&
        os_getenv("CAIRN_COMPATIBILITY_VERSION") == NULL &&
        os_env_create(&(struct os_options){0}, &p->env) == 0) {
        p->config_file = mem_strdup(file);
        (void)!config_load_file(f, p->env->disk, p->config_file, &p->error);
        buf_clear(&p->error);
    }
    *out = compat_pin_find(flag_text(f, FLAG_ID_COMPATIBILITY_VERSION));
    return *out != NULL ? 0 : compat_mode_pin(os_getenv, out, &p->error);
}

static int show_version(struct program *p)
{
    const struct compat_rules *pin;
    if (find_pin(p, &pin) != 0) {
        buf_append_byte(&p->error, '\n');
        write_and_clear(OS_STDERR, &p->error);
        return RC_ERROR;
    }
    struct buf out = BUF_INIT;
    buf_printf(&out, "etcd Version: %s\n", pin != NULL ? pin->server_version : VERSION_ETCD);
    buf_append_cstr(&out, "Git SHA: " VERSION_GIT_SHA "\nGo Version: " VERSION_GO
                          "\nGo OS/Arch: linux/" VERSION_ARCH "\n");
    if (!p->is_etcd) {
        buf_append_cstr(&out, "Cairn Version: " VERSION_CAIRN "\n");
        cli_commit_line(&out);
    }
    write_and_clear(OS_STDOUT, &out);
    buf_deinit(&out);
    return 0;
}

static int parse_command(struct program *p, int argc, char **argv)
{
    if (!p->is_etcd && argc == 2 && strcmp(argv[1], "help") == 0) {
        return show_help(false, false);
    }
    if (!p->is_etcd && argc == 2 && strcmp(argv[1], "--help-all") == 0) {
        return show_help(false, true);
    }
    if (!p->is_etcd && argc == 2 &&
        (strcmp(argv[1], "version") == 0 || strcmp(argv[1], "-v") == 0)) {
        return show_version(p);
    }
    p->flags.is_etcd_name = p->is_etcd;
    /* An invalid pin is reported with the other variables. */
    (void)!compat_mode_pin(os_getenv, &p->flags.syntax, &p->error);
    buf_clear(&p->error);
    int err = flags_parse(&p->flags, argv + 1, argc > 0 ? (size_t)argc - 1 : 0, &p->error);
    if (err == ERR_END) {
        return show_help(p->is_etcd, p->is_etcd);
    }
    if (err == ERR_UNSUPPORTED) {
        return RC_CONTINUE; /* p->error is logged later */
    }
    if (err != 0) {
        return usage_error(&p->error, p->is_etcd);
    }
    return flag_bool(&p->flags, FLAG_ID_VERSION) ? show_version(p) : RC_CONTINUE;
}

/* ---- log ---- */

static void recreate_sink(struct program *p, enum os_log_format format)
{
    if (p->sink != NULL) {
        os_log_sink_destroy(p->sink);
    }
    os_log_sink_create(format, &p->sink);
}

/* On a terminal, cairn logs in a human-readable format unless the log is configured explicitly.
 * Otherwise it uses etcd's JSON. */
static enum os_log_format choose_log_format(const struct program *p)
{
    const struct flags *f = &p->flags;
    if (strcmp(flag_text(f, FLAG_ID_LOG_FORMAT), "console") == 0) {
        return OS_LOG_CONSOLE;
    }
    bool is_explicit =
        flag_is_given(f, FLAG_ID_LOG_FORMAT) || flag_is_given(f, FLAG_ID_LOG_OUTPUTS);
    return p->is_etcd || is_explicit ? OS_LOG_JSON : os_log_terminal_format(OS_LOG_JSON);
}

/* Logs to stderr, regardless of --log-outputs. */
static void open_plain_log(struct program *p)
{
    enum os_log_format format = choose_log_format(p);
    recreate_sink(p, format == OS_LOG_CONSOLE ? OS_LOG_JSON : format);
    (void)!os_log_sink_add(p->sink, "default");
    os_log_sink_start_writers(p->sink);
    os_log_sink_install(p->sink, LOG_INFO);
}

static int add_outputs(struct program *p)
{
    const char *o = flag_text(&p->flags, FLAG_ID_LOG_OUTPUTS);
    struct os_log_rotation rotation;
    int err = config_log_rotation(&p->flags, &rotation, &p->error);
    ensure(err == 0); /* validated by config_check_log */
    if (rotation.bytes_max > 0) {
        os_log_sink_rotate(p->sink, &rotation);
    }
    for (bool is_last = false; err == 0 && !is_last;) {
        const char *end = strchr(o, ',');
        size_t len = end == NULL ? strlen(o) : (size_t)(end - o);
        char *one = mem_strndup(o, len);
        err = os_log_sink_add(p->sink, one);
        if (err == ERR_LIMIT) {
            buf_printf(&p->error, "open sink \"%s\": open %s: too many outputs", one, one);
        } else if (err != 0) {
            buf_printf(&p->error, "open sink \"%s\": open %s: ", one, one);
            os_append_errno(&p->error);
        }
        mem_free(one);
        is_last = end == NULL;
        o += len + 1;
    }
    return err == 0 ? RC_CONTINUE : RC_ERROR;
}

static int open_log(struct program *p)
{
    const struct flags *f = &p->flags;
    enum log_level level = LOG_INFO;
    int err = config_check_log(f, &level, &p->error);
    if (err == ERR_UNSUPPORTED) {
        buf_append_byte(&p->error, '\n');
        write_and_clear(OS_STDERR, &p->error);
        return RC_PANIC;
    }
    if (err != 0) {
        return RC_ERROR;
    }
    recreate_sink(p, choose_log_format(p));
    int rc = add_outputs(p);
    if (rc != RC_CONTINUE) {
        open_plain_log(p);
        return rc;
    }
    os_log_sink_start_writers(p->sink);
    os_log_sink_install(p->sink, level);
    return rc;
}

/* ---- settings ---- */

static void log_raised_timeout(const struct flags *f, enum flag_id id)
{
    enum { FLOOR_MS = 5000 };
    if (flag_int(f, id) < (int64_t)FLOOR_MS * 1000000) {
        struct buf msg = BUF_INIT;
        buf_printf(&msg, "%s increased to minimum value: 5s", flag_spec(id)->name);
        log_info(buf_cstr(&msg));
        buf_deinit(&msg);
    }
}

/* Loads the environment or the file, opens the log, and runs the checks of step 1. */
static int load_settings(struct program *p, bool *out_is_missing_urls)
{
    const char *file = config_file_path(&p->flags);
    int rc;
    if (file != NULL) {
        p->config_file = mem_strdup(file);
        rc = config_check_discarded_flags(&p->flags, &p->error);
        if (rc == RC_CONTINUE) {
            rc = config_load_file(&p->flags, p->env->disk, p->config_file, &p->error);
        }
        if (rc == RC_CONTINUE) {
            rc = config_load_extension_variables(&p->flags, &p->error);
        }
    } else {
        rc = config_load_environment(&p->flags, &p->error);
        if (rc == RC_CONTINUE) {
            log_raised_timeout(&p->flags, FLAG_ID_RAFT_READ_TIMEOUT);
            log_raised_timeout(&p->flags, FLAG_ID_RAFT_WRITE_TIMEOUT);
        }
    }
    if (rc == RC_CONTINUE) {
        rc = open_log(p);
    }
    if (rc == RC_CONTINUE) {
        int err = config_expand_join(&p->flags, &p->error);
        if (err == 0) {
            err = config_check(&p->flags, p->is_etcd, &p->error);
        }
        *out_is_missing_urls = err == ERR_NOT_FOUND;
        rc = err == 0 ? RC_CONTINUE : RC_ERROR;
    }
    if (p->config_file != NULL && rc != RC_CONTINUE) {
        open_plain_log(p); /* etcd discards the log settings of an invalid file */
    } else if (p->config_file != NULL) {
        log_info("loaded server configuration, other configuration command line flags and "
                 "environment variables will be ignored if provided",
                 LOG_STR("path", p->config_file));
        config_log_unknown_keys(&p->flags);
    }
    if (rc == RC_CONTINUE) {
        config_warn_deprecated(&p->flags);
    }
    return rc;
}

/* Logs the first line, "Running: ", and the configuration error if there is one. */
static int report_settings(struct program *p, int rc, int argc, char **argv, bool is_missing_urls)
{
    if (rc != RC_CONTINUE && p->error.len == 0) {
        return rc; /* already reported by a panic message or a fatal log line */
    }
    struct strv args = {0};
    redact_arguments(argv, (size_t)argc, &args);
    log_info("Running: ", LOG_STRS("args", args.items, args.count));
    strv_deinit(&args);
    if (rc == RC_CONTINUE && p->error.len == 0) {
        return rc;
    }
    struct buf hint = BUF_INIT, raw = p->error;
    p->error = BUF_INIT;
    redact_urls(buf_cstr(&raw), &p->error);
    buf_deinit(&raw);
    if (!p->is_etcd) {
        server_error_hint(&hint);
    }
    if (hint.len > 0) {
        log_warn("failed to verify flags", LOG_STR("error", buf_cstr(&p->error)),
                 LOG_STR("next", buf_cstr(&hint)));
    } else {
        log_warn("failed to verify flags", LOG_STR("error", buf_cstr(&p->error)));
    }
    if (is_missing_urls && p->is_etcd) {
        log_warn("advertise client URLs are not set", LOG_STR("error", buf_cstr(&p->error)));
    }
    buf_deinit(&hint);
    return RC_ERROR;
}

/* ---- signals ---- */

static void on_signal(void *arg, int signo)
{
    struct program *p = arg;
    if (p->signo != 0) {
        return; /* a second signal is ignored */
    }
    p->signo = signo;
    log_info("received signal; shutting down",
             LOG_STR("signal", signo == SIGINT ? "interrupt" : "terminated"));
    server_run_stop(&p->run);
}

/* Handles SIGHUP (`systemctl reload`). It never stops the member, even if there is nothing to
 * reload. */
static void on_hangup(void *arg, int signo)
{
    struct program *p = arg;
    (void)signo;
    if (p->signo != 0 || p->run.server == NULL) {
        return;
    }
    if (server_tls_is_used(&p->run.tls)) {
        log_info("received signal; reloading TLS files", LOG_STR("signal", "hangup"));
    } else {
        log_info("received signal; there are no TLS files to reload", LOG_STR("signal", "hangup"));
    }
    server_reload(p->run.server);
}

/* Until the member serves, SIGHUP stays pending, so that a reload neither kills the process nor is
 * lost. SIGTERM and SIGINT end the process immediately, because nothing needs a graceful
 * shutdown. */
static void startup_signals_init(void)
{
    os_signal_block(SIGHUP, true);
    if (os_pid() == 1) {
        os_signal_exit_on(SIGTERM);
        os_signal_exit_on(SIGINT);
    }
    os_signal_block(SIGTERM, false); /* either may be pending since before a restart */
    os_signal_block(SIGINT, false);
}

/* Installs the signal handlers. */
static void on_serving(void *run)
{
    struct program *p = container_of(run, struct program, run);
    if (os_signal_watch(p->env, SIGTERM, on_signal, p) != 0 ||
        os_signal_watch(p->env, SIGINT, on_signal, p) != 0) {
        log_warn(
            "cannot handle SIGTERM and SIGINT; the member will stop without a graceful shutdown");
    }
    if (os_signal_watch(p->env, SIGHUP, on_hangup, p) != 0) {
        log_warn("cannot handle SIGHUP; TLS files are only reloaded periodically");
    } else {
        os_signal_block(SIGHUP, false);
    }
}

/* ---- main ---- */

static void recreate_env(struct program *p)
{
    struct os_options oo = {.no_sync = flag_bool(&p->flags, FLAG_ID_UNSAFE_NO_FSYNC)};
    if (p->env != NULL) {
        os_env_destroy(p->env);
    }
    if (os_env_create(&oo, &p->env) != 0) {
        p->env = NULL;
    }
}

static int run(struct program *p, int argc, char **argv)
{
    bool is_missing_urls = false;
    int rc = parse_command(p, argc, argv);
    if (rc != RC_CONTINUE) {
        return rc;
    }
    open_plain_log(p);
    recreate_env(p);
    if (p->env != NULL && p->error.len == 0) {
        rc = load_settings(p, &is_missing_urls);
    }
    rc = report_settings(p, rc, argc, argv, is_missing_urls);
    if (rc == RC_CONTINUE && p->env != NULL) {
        recreate_env(p); /* the file or a variable may have set --unsafe-no-fsync */
    }
    if (p->env == NULL) {
        struct buf cause = BUF_INIT;
        os_append_errno(&cause);
        log_at_(LOG_FATAL, NULL, "discovery failed", LOG_STR("error", buf_cstr(&cause)));
        buf_deinit(&cause);
        return RC_ERROR;
    }
#ifdef CAIRN_FAILPOINTS
    if (rc == RC_CONTINUE && failpoint_open(p->env, &p->failpoints, &p->error) != 0) {
        log_at_(LOG_FATAL, NULL, "cannot enable failpoints", LOG_STR("error", buf_cstr(&p->error)));
        return RC_ERROR;
    }
#endif
    if (rc != RC_CONTINUE) {
        return rc;
    }
    server_run_init(&p->run, p->env, &p->flags);
    /* Started as etcd, the member is a drop-in replacement: the cluster version rises
     * automatically, as with etcd, once the last member is upgraded. Started as cairn, it rises
     * only on request. --compatibility-version overrides both (architecture.md, Compatibility
     * version). */
    p->run.is_etcd = p->is_etcd;
    p->run.on_serving = on_serving;
    return server_run(&p->run);
}

static int restart(char **argv)
{
    struct buf text = BUF_INIT;
    os_exec_self(argv);
    buf_append_cstr(&text, "cannot run the startup again: ");
    os_append_errno(&text);
    buf_append_cstr(&text, ". Start the server again.\n");
    write_and_clear(OS_STDERR, &text);
    buf_deinit(&text);
    return RC_ERROR;
}

static void heap_init(void)
{
    enum { TRIM_THRESHOLD_BYTES = 32 << 20, MMAP_THRESHOLD_BYTES = 6 << 20 };
    /* Use one malloc arena. The main thread frees what other threads allocate, and per-thread
     * arenas would retain that memory (measured: 8 of 43 MB under load). */
    (void)mallopt(M_ARENA_MAX, 1);
    /* Growing the heap stalls all threads, for 4 ms per huge page in a virtual machine. So keep
     * freed memory that will soon be needed again, and map large blocks separately. */
    (void)mallopt(M_TRIM_THRESHOLD, TRIM_THRESHOLD_BYTES);
    (void)mallopt(M_MMAP_THRESHOLD, MMAP_THRESHOLD_BYTES);
}

int main(int argc, char **argv)
{
    struct program p = {.error = BUF_INIT};
    os_crash_init();
    heap_init();
    if (proxy_is_command(argc, argv)) {
        return proxy_main(argc, argv);
    }
    if (backup_verify_is_requested(argc, argv)) {
        return backup_verify_main(argc, argv);
    }
    startup_signals_init();
    p.is_etcd = compat_mode_is_etcd(argc, argv);
    flags_init(&p.flags);
    int rc = run(&p, argc, argv);
    os_signal_block(SIGHUP, true); /* its handler is removed with the environment */
#ifdef CAIRN_FAILPOINTS
    failpoint_close(p.failpoints);
#endif
    if (p.env != NULL) {
        os_env_destroy(p.env);
    }
    if (p.sink != NULL) {
        os_log_sink_destroy(p.sink);
    }
    bool must_restart = p.run.must_restart && p.signo == 0 && rc == 0;
    server_run_deinit(&p.run);
    mem_free(p.config_file);
    buf_deinit(&p.error);
    flags_deinit(&p.flags);
    if (p.signo != 0 && rc == 0 && os_pid() != 1) {
        os_die_by_signal(p.signo);
    }
    return must_restart ? restart(argv) : rc;
}
