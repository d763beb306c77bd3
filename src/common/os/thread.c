/* SPDX-License-Identifier: Apache-2.0
 *
 * Thread creation, and an event loop on its own thread (used for gofail's port).
 *
 * os_thread_start and os_thread_join must be called on the same thread. `setup` sees everything
 * that the starter wrote before the call, and the starter afterward sees everything that `setup`
 * wrote.
 */
#include <signal.h>

#include "base/thread_role.h"
#include "os/crash.h"
#include "os/internal.h"

struct os_thread {
    struct os_thread_options opts;
    pthread_t id;
    pthread_mutex_t mutex;
    pthread_cond_t started;
    bool is_started; /* setup has returned, and `err` and `env` are set */
    int err;
    struct env *env;
};

static void signal_started(struct os_thread *t, int err)
{
    pthread_mutex_lock(&t->mutex);
    t->is_started = true;
    t->err = err;
    pthread_cond_signal(&t->started);
    pthread_mutex_unlock(&t->mutex);
}

static void *thread_main(void *arg)
{
    struct os_thread *t = arg;
    static const struct os_options options = {.no_workers = true};
    struct env *env = NULL;
    (void)thread_role_set(THREAD_NET);
    int err = os_env_create(&options, &env);
    if (err == 0) {
        t->env = env;
        err = t->opts.setup(t->opts.arg, env);
    }
    signal_started(t, err);
    if (err == 0) {
        os_loop_run(env);
        t->opts.teardown(t->opts.arg);
    }
    if (env != NULL) {
        os_env_destroy(env);
    }
    return NULL;
}

struct thread_start {
    void *(*run)(void *arg);
    void *arg;
    char signal_stack[OS_CRASH_STACK_BYTES];
};

/* Runs a thread whose faults reach the crash handler. All other signals stay blocked, so that the
 * watchdog's SIGABRT reports the main thread. abort() unblocks SIGABRT for its caller. */
static void *run_with_crash_reports(void *arg)
{
    static const int faults[] = {SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGSYS, SIGTRAP};
    struct thread_start *start = arg;
    stack_t old, stack = {.ss_sp = start->signal_stack, .ss_size = sizeof(start->signal_stack)};
    ensure(sigaltstack(&stack, &old) == 0);
    for (size_t i = 0; i < ARRAY_LEN(faults); i++) {
        os_signal_block(faults[i], false);
    }
    void *result = start->run(start->arg);
    (void)sigaltstack(&old, NULL);
    mem_free(start);
    return result;
}

int os_pthread_create(pthread_t *out, const char *name, void *(*run)(void *arg), void *arg)
{
    struct thread_start *start = mem_alloc(sizeof(*start));
    start->run = run;
    start->arg = arg;
    sigset_t all, old;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &old);
    int rc = pthread_create(out, NULL, run_with_crash_reports, start);
    pthread_sigmask(SIG_SETMASK, &old, NULL);
    if (rc != 0) {
        mem_free(start);
        return os_fail_with(rc);
    }
    (void)pthread_setname_np(*out, name);
    return 0;
}

static void thread_free(struct os_thread *t)
{
    pthread_mutex_destroy(&t->mutex);
    pthread_cond_destroy(&t->started);
    mem_free(t);
}

int os_thread_start(const struct os_thread_options *opts, struct os_thread **out)
{
    struct os_thread *t = mem_zalloc(sizeof(*t));
    t->opts = *opts;
    pthread_mutex_init(&t->mutex, NULL);
    pthread_cond_init(&t->started, NULL);
    int err = os_pthread_create(&t->id, t->opts.name, thread_main, t);
    if (err != 0) {
        thread_free(t);
        return err;
    }
    pthread_mutex_lock(&t->mutex);
    while (!t->is_started) {
        pthread_cond_wait(&t->started, &t->mutex);
    }
    err = t->err;
    pthread_mutex_unlock(&t->mutex);
    if (err != 0) {
        pthread_join(t->id, NULL);
        thread_free(t);
        return err;
    }
    *out = t;
    return 0;
}

void os_thread_join(struct os_thread *t)
{
    os_loop_stop_async(t->env);
    pthread_join(t->id, NULL);
    thread_free(t);
}

struct call {
    void (*run)(void *arg);
    void *arg;
};

static void *call_main(void *arg)
{
    const struct call *call = arg;
    call->run(call->arg);
    return NULL;
}

void os_run_both(void (*here)(void *arg), void (*beside)(void *arg), void *arg)
{
    struct call call = {beside, arg};
    pthread_t id;
    int err = os_pthread_create(&id, "beside", call_main, &call);
    here(arg);
    if (err == 0) {
        pthread_join(id, NULL);
    } else {
        beside(arg);
    }
}
