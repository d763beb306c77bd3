/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the server's startup steps on the real OS: which step reports which error, that the data
 * directory is untouched before the member opens, and that a stopped server can start again.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>
#include <string.h>

#include "base/log.h"
#include "os/os.h"
#include "process/run.h"

enum { ARGS_MAX = 8, TEXT_BYTES = 512 };

/* A server with its own directory and loopback address. */
struct instance {
    struct server_run run;
    struct env *env;
    struct flags flags;
    char dir[32];
    char data[48];
    char text[ARGS_MAX][TEXT_BYTES]; /* storage for `args` */
    char *args[2 * ARGS_MAX];
    size_t arg_count;
    unsigned served;
    bool was_initialized;
};

static char fatal[TEXT_BYTES]; /* the error of the last fatal line */

static void on_log(void *arg, const struct log_line *line)
{
    (void)arg;
    for (size_t i = 0; line->level == LOG_FATAL && i < line->count; i++) {
        const struct log_field *f = &line->fields[i];
        if (strcmp(f->key, "error") == 0 && f->kind == LOG_KIND_STR) {
            (void)snprintf(fatal, sizeof(fatal), "%s", (const char *)f->ptr);
        }
    }
}

static void arg_add(struct instance *l, const char *flag, const char *value, const char *port)
{
    char *text = l->text[l->arg_count];
    (void)snprintf(text, TEXT_BYTES, "%s%s%s", flag, value, port);
    l->args[l->arg_count++] = text;
}

static void instance_init(struct instance *l)
{
    char host[32];
    unsigned pid = (unsigned)getpid();
    *l = (struct instance){.dir = "/tmp/cairn-run.XXXXXX"};
    fatal[0] = 0;
    assert_non_null(mkdtemp(l->dir));
    (void)snprintf(l->data, sizeof(l->data), "%s/data", l->dir);
    (void)snprintf(host, sizeof(host), "127.%u.%u.%u", 1 + pid / 62500 % 250, pid / 250 % 250,
                   1 + pid % 250);
    arg_add(l, "--data-dir=", l->data, "");
    arg_add(l, "--listen-client-urls=http://", host, ":2379");
    arg_add(l, "--advertise-client-urls=http://", host, ":2379");
    arg_add(l, "--listen-peer-urls=http://", host, ":2380");
    arg_add(l, "--initial-advertise-peer-urls=http://", host, ":2380");
    arg_add(l, "--initial-cluster=default=http://", host, ":2380");
}

static void stop_soon(void *arg)
{
    struct instance *l = arg;
    server_run_stop(&l->run);
}

static void on_serving(void *run)
{
    struct instance *l = container_of(run, struct instance, run);
    l->served++;
    l->was_initialized = l->run.is_initialized;
    l->env->exec->ops->defer(l->env->exec, stop_soon, l);
}

/* Runs the server until it stops. `more` holds flags to append, or is NULL. */
static int instance_run(struct instance *l, const char *const *more)
{
    struct os_options oo = {.no_sync = false};
    struct buf error = BUF_INIT;
    size_t count = l->arg_count;
    for (; more != NULL && *more != NULL; more++) {
        l->args[count++] = (char *)(uintptr_t)*more;
    }
    flags_init(&l->flags);
    assert_int_equal(flags_parse(&l->flags, l->args, count, &error), 0);
    assert_int_equal(os_env_create(&oo, &l->env), 0);
    server_run_init(&l->run, l->env, &l->flags);
    l->run.on_serving = on_serving;
    int rc = server_run(&l->run);
    os_env_destroy(l->env);
    buf_deinit(&error);
    return rc;
}

static void instance_reset(struct instance *l)
{
    server_run_deinit(&l->run);
    flags_deinit(&l->flags);
}

static void instance_free(struct instance *l)
{
    struct os_options oo = {.no_sync = false};
    struct env *env;
    assert_int_equal(os_env_create(&oo, &env), 0);
    assert_int_equal(env_remove_all(env->disk, l->dir), 0);
    os_env_destroy(env);
}

static const struct {
    const char *args[ARGS_MAX];
    const char *step;
    const char *error; /* expected prefix */
} error_cases[] = {
    {{"--peer-client-cert-auth", "--peer-trusted-ca-file=/nowhere"}, "peer TLS", ""},
    {{"--listen-client-urls=https://127.0.0.1:1"}, "client TLS", ""},
    {{"--listen-metrics-urls=http://203.0.113.1:1"},
     "addresses",
     "listen tcp 203.0.113.1:1: bind: cannot assign requested address"},
    /* With two errors, the one that etcd finds first is reported. */
    {{"--listen-metrics-urls=http://203.0.113.1:1", "--initial-cluster=a=http://127.0.0.1:1"},
     "addresses",
     "listen tcp 203.0.113.1:1: bind: cannot assign requested address"},
    {{"--auto-compaction-retention=x"}, "cluster", "error parsing"},
    {{"--initial-cluster-state=existing"}, "member", ""},
    {{"--auth-token=bad"}, "member", "auth: invalid auth options"},
    {{"--initial-cluster=a=http://127.0.0.1:1"}, "member", "couldn't find local name \"default\""},
};

static void startup_fails_at_the_expected_step(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(error_cases); i++) {
        struct instance l;
        instance_init(&l);
        assert_int_equal(instance_run(&l, error_cases[i].args), SERVER_RUN_ERROR);
        assert_string_equal(l.run.step, error_cases[i].step);
        assert_int_equal(l.served, 0);
        if (strncmp(fatal, error_cases[i].error, strlen(error_cases[i].error)) != 0) {
            fail_msg("\"%s\" and not \"%s\"", fatal, error_cases[i].error);
        }
        bool is_touched = access(l.data, F_OK) == 0;
        assert_true(!is_touched || strcmp(l.run.step, "member") == 0);
        instance_reset(&l);
        instance_free(&l);
    }
}

static void server_stops_and_restarts_in_one_process(void **state)
{
    (void)state;
    struct instance l;
    instance_init(&l);
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(instance_run(&l, NULL), 0);
        assert_string_equal(l.run.step, "running");
        assert_int_equal(l.served, i + 1);
        assert_int_equal(l.was_initialized, i > 0);
        assert_string_equal(fatal, "");
        instance_reset(&l);
    }
    instance_free(&l);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(startup_fails_at_the_expected_step),
        cmocka_unit_test(server_stops_and_restarts_in_one_process),
    };
    log_sink_set(on_log, NULL);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
