/* SPDX-License-Identifier: Apache-2.0
 *
 * Coroutines built from one thread and two semaphores each.
 */
#include "sim/world/task.h"

#include <errno.h>
#include <pthread.h>
#include <semaphore.h>

#include "base/assert.h"
#include "base/buf.h"

struct sim_task {
    struct env_exec *exec;
    struct env_timer pause;
    void (*run)(void *arg);
    void *arg;
    pthread_t thread;
    sem_t task_may_run;
    sem_t simulator_may_run;
    bool is_blocked;
    bool is_done;
};

static void acquire(sem_t *s)
{
    while (sem_wait(s) != 0) {
        ensure(errno == EINTR);
    }
}

static void release(sem_t *s)
{
    int err = sem_post(s);
    ensure(err == 0);
}

static void *thread_main(void *arg)
{
    struct sim_task *t = arg;
    acquire(&t->task_may_run);
    t->run(t->arg);
    t->is_done = true;
    release(&t->simulator_may_run);
    return NULL;
}

static void wait_run(void *arg)
{
    struct sim_task *t = arg;
    t->is_blocked = true;
    release(&t->simulator_may_run);
    acquire(&t->task_may_run);
}

static void wait_stop(void *arg)
{
    ((struct sim_task *)arg)->is_blocked = false;
}

static void on_pause_end(struct env_timer *timer)
{
    wait_stop(container_of(timer, struct sim_task, pause));
}

static void wait_pause(void *arg, uint64_t ms)
{
    struct sim_task *t = arg;
    t->exec->ops->timer_start(t->exec, &t->pause, ms);
    wait_run(t);
    t->exec->ops->timer_stop(t->exec, &t->pause);
}

struct sim_task *sim_task_create(struct env *env, void (*run)(void *arg), void *arg)
{
    struct sim_task *t = mem_zalloc(sizeof(*t));
    t->exec = env->exec;
    t->pause.fire = on_pause_end;
    t->run = run;
    t->arg = arg;
    bool is_created = sem_init(&t->task_may_run, 0, 0) == 0 &&
                      sem_init(&t->simulator_may_run, 0, 0) == 0 &&
                      pthread_create(&t->thread, NULL, thread_main, t) == 0;
    ensure(is_created);
    return t;
}

struct env_wait sim_task_wait(struct sim_task *t)
{
    return (struct env_wait){wait_run, wait_stop, wait_pause, t};
}

void sim_task_poll(struct sim_task **task)
{
    struct sim_task *t = *task;
    if (t == NULL || t->is_blocked) {
        return;
    }
    release(&t->task_may_run);
    acquire(&t->simulator_may_run);
    if (t->is_done) {
        ensure(pthread_join(t->thread, NULL) == 0);
        (void)sem_destroy(&t->task_may_run);
        (void)sem_destroy(&t->simulator_may_run);
        mem_free(t);
        *task = NULL;
    }
}
