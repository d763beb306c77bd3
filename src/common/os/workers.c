/* SPDX-License-Identifier: Apache-2.0
 *
 * The job queues and threads behind env_exec_ops.submit.
 *
 * Each queue is a list protected by a mutex. A queue with one thread runs its jobs in submission
 * order. No lock is held while a job runs. Finished jobs go to one completion list, and the loop is
 * woken only when that list becomes nonempty.
 *
 * Backup jobs may hang indefinitely, for example on a network file system. Shutdown waits
 * OS_BACKUP_STOP_MS for the backup thread, then abandons it and leaks the environment's memory.
 */
#include <assert.h>
#include <unistd.h>

#include "base/thread_role.h"
#include "os/internal.h"

static_assert(THREAD_WAL == 1 << ENV_THREAD_WAL && THREAD_BACKEND == 1 << ENV_THREAD_BACKEND &&
                  THREAD_WORKER == (1 << ENV_THREAD_WORKER | 1 << ENV_THREAD_BACKUP) &&
                  THREAD_NET == 1 << ENV_THREAD_NET,
              "a worker's role bit is its index");

void os_job_complete(struct os_env *env, struct env_job *job)
{
    struct os_completions *done = &env->exec.done;
    pthread_mutex_lock(&done->mutex);
    bool was_empty = list_is_empty(&done->jobs);
    list_push_back(&done->jobs, &job->node);
    pthread_mutex_unlock(&done->mutex);
    if (was_empty) {
        const uint64_t one = 1;
        /* cannot overflow: the loop resets it for each batch */
        (void)!write(env->exec.done_fd, &one, sizeof(one));
    }
}

/* Waits for the next job. Returns NULL if the queue is stopping and empty, or abandoned. */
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
        os_job_complete(queue->env, job);
    }
    return NULL;
}

/* Like worker_main for the backup thread. If it was abandoned, the loop may no longer exist when a
 * job finishes. */
static void *backup_main(void *arg)
{
    struct os_job_queue *queue = arg;
    thread_role_set(1U << ENV_THREAD_BACKUP);
    for (struct list_node *node; (node = queue_pop(queue)) != NULL;) {
        struct env_job *job = LIST_ENTRY(node, struct env_job, node);
        job->run(job);
        pthread_mutex_lock(&queue->mutex);
        if (!queue->is_abandoned) {
            os_job_complete(queue->env, job);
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
    os_thread_slice_set(OS_SLICE_SHORT_NS); /* for the main thread */
    return 0;
}

static void queue_stop(struct os_job_queue *queue)
{
    pthread_mutex_lock(&queue->mutex);
    queue->is_stopping = true;
    pthread_cond_broadcast(&queue->wake);
    pthread_mutex_unlock(&queue->mutex);
}

/* Returns false if a job hangs. If that job ever finishes, its thread touches only the queue and
 * exits. */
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
