/* SPDX-License-Identifier: Apache-2.0
 *
 * os/workers: the threads behind env_exec.submit.
 *
 * Design      A lane is a list under a mutex; LOG and BACKEND have one thread, so their order is
 *             the order of submission. A thread takes one job, runs it and gives it back; the loop
 *             is woken once for all that is finished and not yet fetched. BACKUP is for shares and
 *             the like, which may hang for ever: it is waited for OS_BACKUP_STOP_MS at the end,
 *             then its thread is left behind, with the env's memory.
 * Thread      os_worker_submit: main loop.  job.run: the lane.  No lock is held while a job runs.
 */
#include <assert.h>
#include <unistd.h>

#include "base/thread_role.h"
#include "os/internal.h"

static_assert(THREAD_WAL == 1 << ENV_THREAD_WAL && THREAD_BACKEND == 1 << ENV_THREAD_BACKEND &&
                  THREAD_WORKER == (1 << ENV_THREAD_WORKER | 1 << ENV_THREAD_BACKUP) &&
                  THREAD_NET == 1 << ENV_THREAD_NET,
              "a lane's bit is its number");

enum { BACKUP_NICE = 10 };

static void done_push(struct os_env *env, struct list_node *node)
{
    struct os_completions *done = &env->exec.done;
    pthread_mutex_lock(&done->mutex);
    bool was_empty = list_is_empty(&done->jobs);
    list_push_back(&done->jobs, node);
    pthread_mutex_unlock(&done->mutex);
    if (was_empty) {
        const uint64_t one = 1;
        (void)!write(env->exec.done_fd, &one, sizeof(one)); /* cannot be full: read before each */
    }
}

/* The next job, or NULL when the lane stops and nothing is left. */
static struct list_node *queue_pop(struct os_job_queue *queue)
{
    pthread_mutex_lock(&queue->mutex);
    while (list_is_empty(&queue->jobs) && !queue->is_stopping) {
        queue->idle++;
        pthread_cond_wait(&queue->wake, &queue->mutex);
        queue->idle--;
    }
    struct list_node *node = queue->is_abandoned ? NULL : list_first(&queue->jobs);
    if (node != NULL) {
        list_remove(node);
    }
    pthread_mutex_unlock(&queue->mutex);
    return node;
}

static void *worker_main(void *arg)
{
    struct os_job_queue *queue = arg;
    size_t thread = (size_t)(queue - queue->env->exec.queues);
    bool wants_short_slice = thread == ENV_THREAD_WAL || thread == OS_THREAD_SEND;
    thread_role_set(thread == OS_THREAD_SEND ? THREAD_NET : 1U << thread);
    os_thread_slice_set(wants_short_slice ? OS_SLICE_SHORT_NS : OS_SLICE_DEFAULT);
    for (struct list_node *node; (node = queue_pop(queue)) != NULL;) {
        struct env_job *job = LIST_ENTRY(node, struct env_job, node);
        job->run(job);
        done_push(queue->env, node);
    }
    return NULL;
}

/* The same for a lane that may be left: its loop may be gone when a job comes back. */
static void *backup_main(void *arg)
{
    struct os_job_queue *queue = arg;
    thread_role_set(1U << ENV_THREAD_BACKUP);
    int is_nice = nice(BACKUP_NICE); /* of this thread alone, on Linux; no harm if it cannot */
    (void)is_nice;
    for (struct list_node *node; (node = queue_pop(queue)) != NULL;) {
        struct env_job *job = LIST_ENTRY(node, struct env_job, node);
        job->run(job);
        pthread_mutex_lock(&queue->mutex);
        if (!queue->is_abandoned) {
            done_push(queue->env, node);
        }
        pthread_mutex_unlock(&queue->mutex);
    }
    return NULL;
}

void os_worker_submit(struct os_job_queue *queue, struct env_job *job)
{
    pthread_mutex_lock(&queue->mutex);
    list_push_back(&queue->jobs, &job->node);
    bool must_wake = queue->idle > 0;
    pthread_mutex_unlock(&queue->mutex);
    if (must_wake) {
        pthread_cond_signal(&queue->wake);
    }
}

int os_workers_start(struct os_env *env, unsigned work_threads)
{
    static const char *const names[OS_THREAD_COUNT] = {"cairn-log", "cairn-backend", "cairn-work",
                                                       "cairn-net", "cairn-backup",  "cairn-send"};
    for (size_t i = 0; i < OS_THREAD_COUNT; i++) {
        struct os_job_queue *queue = &env->exec.queues[i];
        unsigned count = i == ENV_THREAD_WORKER ? work_threads : 1;
        while (queue->thread_count < count) {
            int err = os_pthread_create(&queue->threads[queue->thread_count], names[i],
                                        i == ENV_THREAD_BACKUP ? backup_main : worker_main, queue);
            if (err != 0) {
                return err;
            }
            queue->thread_count++;
        }
    }
    os_thread_slice_set(OS_SLICE_SHORT_NS); /* the loop's own */
    return 0;
}

static void queue_stop(struct os_job_queue *queue)
{
    pthread_mutex_lock(&queue->mutex);
    queue->is_stopping = true;
    pthread_cond_broadcast(&queue->wake);
    pthread_mutex_unlock(&queue->mutex);
}

/* False: a job hangs.  Its thread ends if that ever does, and touches nothing but the lane. */
static bool backup_join(struct os_job_queue *queue)
{
    for (int ms = 0; ms < OS_BACKUP_STOP_MS; ms++) {
        if (pthread_tryjoin_np(queue->threads[0], NULL) == 0) {
            return true;
        }
        (void)usleep(1000);
    }
    pthread_mutex_lock(&queue->mutex);
    queue->is_abandoned = true;
    pthread_mutex_unlock(&queue->mutex);
    (void)pthread_detach(queue->threads[0]);
    return false;
}

bool os_workers_stop(struct os_env *env)
{
    struct os_job_queue *backup = &env->exec.queues[ENV_THREAD_BACKUP];
    queue_stop(backup);
    for (size_t i = 0; i < OS_THREAD_COUNT; i++) {
        struct os_job_queue *queue = &env->exec.queues[i];
        if (queue == backup) {
            continue;
        }
        queue_stop(queue);
        for (unsigned t = 0; t < queue->thread_count; t++) {
            pthread_join(queue->threads[t], NULL);
        }
        queue->thread_count = 0;
    }
    bool is_joined = backup->thread_count == 0 || backup_join(backup);
    backup->thread_count = 0;
    return is_joined;
}
