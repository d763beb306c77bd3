/* SPDX-License-Identifier: Apache-2.0
 *
 * Coroutines built from one thread and two semaphores each.
 */
#include "sim/task.h"

#include <errno.h>
#include <pthread.h>
#include <semaphore.h>

#include "base/assert.h"
#include "base/buf.h"

struct sim_task {
    struct sim *sim;
    void (*run)(void *arg);
    void *arg;
    pthread_t thread;
    sem_t task_may_run;
    sem_t simulator_may_run;
    uint64_t resume_ns; /* UINT64_MAX: blocked until wait.stop */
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

static void block_until(struct sim_task *t, uint64_t resume_ns)
{
    t->resume_ns = resume_ns;
    release(&t->simulator_may_run);
    acquire(&t->task_may_run);
}

static void wait_run(void *arg)
{
    block_until(arg, UINT64_MAX);
}

static void wait_stop(void *arg)
{
    struct sim_task *t = arg;
    t->resume_ns = 0;
}

static void wait_pause(void *arg, uint64_t ms)
{
    struct sim_task *t = arg;
    block_until(t, sim_now_ns(t->sim) + ms * 1000000);
}

struct sim_task *sim_task_create(struct sim *s, void (*run)(void *arg), void *arg)
{
    struct sim_task *t = mem_zalloc(sizeof(*t));
    t->sim = s;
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

bool sim_task_poll(struct sim_task *t)
{
    if (!t->is_done && sim_now_ns(t->sim) >= t->resume_ns) {
        release(&t->task_may_run);
        acquire(&t->simulator_may_run);
    }
    return t->is_done;
}

void sim_task_destroy(struct sim_task *t)
{
    ensure(t->is_done);
    int err = pthread_join(t->thread, NULL);
    ensure(err == 0);
    (void)sem_destroy(&t->task_may_run);
    (void)sem_destroy(&t->simulator_may_run);
    mem_free(t);
}

bool sim_task_reap(struct sim_task **t)
{
    if (*t == NULL || !sim_task_poll(*t)) {
        return false;
    }
    sim_task_destroy(*t);
    *t = NULL;
    return true;
}
