/* SPDX-License-Identifier: Apache-2.0
 *
 * The os environment: clock, randomness, lifecycle, event loop and signals.
 */
#include <errno.h>
#ifdef CAIRN_STATIC
#include <nss.h>
#include <openssl/crypto.h>
#endif
#include <signal.h>
#include <stdlib.h>
#include <sys/random.h>
#include <time.h>
#include <unistd.h>

#include "base/thread_role.h"
#include "os/internal.h"

/* ---- clock, rand ---- */

uint64_t os_mono_ns(void)
{
    struct timespec ts;
    ensure(clock_gettime(CLOCK_MONOTONIC, &ts) == 0);
    return (uint64_t)ts.tv_sec * 1000000000 + (uint64_t)ts.tv_nsec;
}

static uint64_t clock_mono_ns(struct env_clock *c)
{
    (void)c;
    return os_mono_ns();
}

static int64_t clock_wall_ns(struct env_clock *c)
{
    (void)c;
    struct timespec ts;
    ensure(clock_gettime(CLOCK_REALTIME, &ts) == 0);
    return (int64_t)ts.tv_sec * 1000000000 + ts.tv_nsec;
}

void os_rand_fill(void *out, size_t len)
{
    uint8_t *at = out;
    while (len > 0) {
        ssize_t n = getrandom(at, len, 0);
        /* Without randomness, tokens and IDs would be predictable, so abort. */
        ensure(n > 0 || (n < 0 && errno == EINTR));
        at += n > 0 ? n : 0;
        len -= n > 0 ? (size_t)n : 0;
    }
}

static void rand_fill(struct env_rand *r, void *out, size_t len)
{
    (void)r;
    os_rand_fill(out, len);
}

static const struct env_clock_ops clock_ops = {clock_mono_ns, clock_wall_ns};
static const struct env_rand_ops rand_ops = {rand_fill};

/* ---- lifecycle ---- */

#ifdef CAIRN_STATIC
/* The host's nsswitch.conf and openssl.cnf can name shared libraries. Those are built for the
 * host's glibc, and crash a static program. This runs before main, because OpenSSL reads its
 * configuration on first use. */
__attribute__((constructor)) static void host_modules_disable(void)
{
    (void)__nss_configure_lookup("hosts", "files dns");
    ensure(OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, NULL) == 1);
}
#endif

static void on_stop_async(uv_async_t *async)
{
    uv_stop(async->loop);
}

static void tables_init(struct os_env *e)
{
    e->clock.ops = &clock_ops;
    e->rand.ops = &rand_ops;
    e->base = (struct env){&e->clock, &e->rand, &e->disk.base, &e->exec.base, &e->net.base};
}

static void handle_close(uv_handle_t *handle, void *arg)
{
    (void)arg;
    if (!uv_is_closing(handle)) {
        uv_close(handle, NULL);
    }
}

/* Closes all remaining handles and then the loop. */
static void loop_finish(struct os_env *e)
{
    uv_walk(&e->loop, handle_close, NULL);
    (void)uv_run(&e->loop, UV_RUN_DEFAULT);
    ensure(uv_loop_close(&e->loop) == 0);
}

int os_env_create(const struct os_options *opts, struct env **out)
{
    static const struct os_options defaults;
    opts = opts == NULL ? &defaults : opts;
    struct os_env *e = mem_zalloc(sizeof(*e));
    e->exec.done_fd = -1;
    int rc = uv_loop_init(&e->loop);
    if (rc != 0) {
        mem_free(e);
        return os_fail_with(-rc);
    }
    (void)signal(SIGPIPE, SIG_IGN);
    e->owner = pthread_self();
    tables_init(e);
    os_disk_init(&e->disk, opts->no_sync);
    os_net_init(e);
    os_loop_monitor_init(e);
    (void)uv_timer_init(&e->loop, &e->run_timer);
    rc = uv_async_init(&e->loop, &e->stop_async, on_stop_async);
    int err = rc != 0 ? os_fail_with(-rc) : os_exec_init(e, opts);
    if (err != 0) {
        os_env_destroy(&e->base);
        return err;
    }
    *out = &e->base;
    return 0;
}

void os_env_destroy(struct env *env)
{
    struct os_env *e = os_env_of(env);
    os_assert_owner(e);
    os_exec_stop(e);
    os_net_close_all(e);
    loop_finish(e);
    os_net_deinit(e);
    os_exec_deinit(e);
    if (!e->exec.is_abandoned) {
        mem_free(e);
    }
}

/* ---- event loop ---- */

static void run_in_mode(struct env *env, uv_run_mode mode)
{
    struct os_env *e = os_env_of(env);
    os_assert_owner(e);
    /* Without workers this thread also runs the jobs, so it keeps its current roles. */
    unsigned before = thread_role_set(e->exec.has_workers ? THREAD_MAIN : thread_role_current);
    (void)uv_run(&e->loop, mode);
    (void)thread_role_set(before);
}

void os_loop_run(struct env *env)
{
    run_in_mode(env, UV_RUN_DEFAULT);
}

void os_loop_stop(struct env *env)
{
    struct os_env *e = os_env_of(env);
    os_assert_owner(e);
    uv_stop(&e->loop);
}

void os_loop_stop_async(struct env *env)
{
    (void)uv_async_send(&os_env_of(env)->stop_async);
}

static void on_run_timer(uv_timer_t *timer)
{
    uv_stop(timer->loop);
}

void os_loop_run_for(struct env *env, uint64_t ms)
{
    struct os_env *e = os_env_of(env);
    uv_update_time(&e->loop);
    (void)uv_timer_start(&e->run_timer, on_run_timer, ms, 0);
    os_loop_run(env);
    (void)uv_timer_stop(&e->run_timer);
    /* From libuv 1.45 on, a timer that is already due stops the loop before its first iteration. */
    if (ms <= 1 && uv_version() >= 0x012d00) {
        run_in_mode(env, UV_RUN_NOWAIT);
    }
}

static void wait_run(void *arg)
{
    os_loop_run(arg);
}

static void wait_stop(void *arg)
{
    os_loop_stop(arg);
}

static void wait_pause(void *arg, uint64_t ms)
{
    os_loop_run_for(arg, ms);
}

struct env_wait os_wait(struct env *env)
{
    return (struct env_wait){wait_run, wait_stop, wait_pause, env};
}

/* ---- signals ---- */

static void on_signal(uv_signal_t *handle, int signo)
{
    struct os_signal *s = container_of(handle, struct os_signal, handle);
    s->cb(s->arg, signo);
}

static struct os_signal *signal_slot(struct os_env *e, int signo)
{
    for (size_t i = 0; i < OS_SIGNALS_MAX; i++) {
        if (e->signals[i].signo == signo) {
            return &e->signals[i];
        }
    }
    return NULL;
}

int os_signal_watch(struct env *env, int signo, void (*cb)(void *arg, int signo), void *arg)
{
    struct os_env *e = os_env_of(env);
    os_assert_owner(e);
    struct os_signal *s = signal_slot(e, signo);
    if (s == NULL) {
        s = signal_slot(e, 0);
    }
    if (s == NULL) {
        return ERR_LIMIT;
    }
    s->cb = cb;
    s->arg = arg;
    if (s->signo == signo) {
        return 0;
    }
    int rc = s->env == NULL ? uv_signal_init(&e->loop, &s->handle) : 0;
    if (rc == 0) {
        s->env = e; /* the handle stays initialized when the slot is freed */
        rc = uv_signal_start(&s->handle, on_signal, signo);
    }
    if (rc != 0) {
        return os_fail_with(-rc);
    }
    s->signo = signo;
    return 0;
}

void os_signal_unwatch(struct env *env, int signo)
{
    struct os_env *e = os_env_of(env);
    os_assert_owner(e);
    struct os_signal *s = signo == 0 ? NULL : signal_slot(e, signo);
    if (s != NULL) {
        (void)uv_signal_stop(&s->handle);
        s->signo = 0;
    }
}

void os_signal_block(int signo, bool is_blocked)
{
    sigset_t only;
    sigemptyset(&only);
    sigaddset(&only, signo);
    (void)pthread_sigmask(is_blocked ? SIG_BLOCK : SIG_UNBLOCK, &only, NULL);
}

static void on_exit_signal(int signo)
{
    _exit(128 + signo);
}

void os_signal_exit_on(int signo)
{
    (void)signal(signo, on_exit_signal);
}

void os_die_by_signal(int signo)
{
    (void)signal(signo, SIG_DFL);
    os_signal_block(signo, false);
    (void)raise(signo);
    _exit(128 + signo); /* the signal's default action did not terminate the process */
}
