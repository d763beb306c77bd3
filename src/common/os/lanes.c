/* SPDX-License-Identifier: Apache-2.0
 *
 * os/lanes: the threads behind env_exec.submit.
 *
 * Design      A lane is a list under a mutex; LOG and BACKEND have one thread, so their order is
 *             the order of submission. A thread takes one job, runs it and gives it back; the loop
 *             is woken once for all that is finished and not yet fetched. BACKUP is for shares and
 *             the like, which may hang for ever: it is waited for OS_BACKUP_STOP_MS at the end,
 *             then its thread is left behind, with the env's memory.
 * Thread      os_lane_push: main loop.  job.run: the lane.  No lock is held while a job runs.
 */
#include <assert.h>
#include <unistd.h>

#include "base/lane.h"
#include "os/impl.h"

static_assert(LANE_LOG == 1 << ENV_LANE_LOG && LANE_BACKEND == 1 << ENV_LANE_BACKEND &&
                  LANE_WORK == (1 << ENV_LANE_WORK | 1 << ENV_LANE_BACKUP) &&
                  LANE_NET == 1 << ENV_LANE_NET,
              "a lane's bit is its number");

enum { BACKUP_NICE = 10 };

static void done_push(struct os_env *env, struct list_node *node)
{
    struct os_done *done = &env->exec.done;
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
static struct list_node *lane_take(struct os_lane *lane)
{
    pthread_mutex_lock(&lane->mutex);
    while (list_is_empty(&lane->jobs) && !lane->is_stopping) {
        lane->idle++;
        pthread_cond_wait(&lane->wake, &lane->mutex);
        lane->idle--;
    }
    struct list_node *node = lane->is_left ? NULL : list_first(&lane->jobs);
    if (node != NULL) {
        list_remove(node);
    }
    pthread_mutex_unlock(&lane->mutex);
    return node;
}

static void *lane_main(void *arg)
{
    struct os_lane *lane = arg;
    size_t number = (size_t)(lane - lane->env->exec.lanes);
    bool is_short = number == ENV_LANE_LOG || number == OS_LANE_SEND;
    lane_enter(number == OS_LANE_SEND ? LANE_NET : 1U << number);
    os_thread_slice_set(is_short ? OS_SLICE_SHORT_NS : OS_SLICE_DEFAULT);
    for (struct list_node *node; (node = lane_take(lane)) != NULL;) {
        struct env_job *job = LIST_ENTRY(node, struct env_job, node);
        job->run(job);
        done_push(lane->env, node);
    }
    return NULL;
}

/* The same for a lane that may be left: its loop may be gone when a job comes back. */
static void *backup_main(void *arg)
{
    struct os_lane *lane = arg;
    lane_enter(1U << ENV_LANE_BACKUP);
    int is_nice = nice(BACKUP_NICE); /* of this thread alone, on Linux; no harm if it cannot */
    (void)is_nice;
    for (struct list_node *node; (node = lane_take(lane)) != NULL;) {
        struct env_job *job = LIST_ENTRY(node, struct env_job, node);
        job->run(job);
        pthread_mutex_lock(&lane->mutex);
        if (!lane->is_left) {
            done_push(lane->env, node);
        }
        pthread_mutex_unlock(&lane->mutex);
    }
    return NULL;
}

void os_lane_push(struct os_lane *lane, struct env_job *job)
{
    pthread_mutex_lock(&lane->mutex);
    list_push_back(&lane->jobs, &job->node);
    bool must_wake = lane->idle > 0;
    pthread_mutex_unlock(&lane->mutex);
    if (must_wake) {
        pthread_cond_signal(&lane->wake);
    }
}

int os_lanes_start(struct os_env *env, unsigned work_threads)
{
    static const char *const names[OS_LANE_COUNT] = {"cairn-log", "cairn-backend", "cairn-work",
                                                     "cairn-net", "cairn-backup",  "cairn-send"};
    for (size_t i = 0; i < OS_LANE_COUNT; i++) {
        struct os_lane *lane = &env->exec.lanes[i];
        unsigned count = i == ENV_LANE_WORK ? work_threads : 1;
        while (lane->thread_count < count) {
            int err = os_pthread_create(&lane->threads[lane->thread_count], names[i],
                                        i == ENV_LANE_BACKUP ? backup_main : lane_main, lane);
            if (err != 0) {
                return err;
            }
            lane->thread_count++;
        }
    }
    os_thread_slice_set(OS_SLICE_SHORT_NS); /* the loop's own */
    return 0;
}

static void lane_stop(struct os_lane *lane)
{
    pthread_mutex_lock(&lane->mutex);
    lane->is_stopping = true;
    pthread_cond_broadcast(&lane->wake);
    pthread_mutex_unlock(&lane->mutex);
}

/* False: a job hangs.  Its thread ends if that ever does, and touches nothing but the lane. */
static bool backup_join(struct os_lane *lane)
{
    for (int ms = 0; ms < OS_BACKUP_STOP_MS; ms++) {
        if (pthread_tryjoin_np(lane->threads[0], NULL) == 0) {
            return true;
        }
        (void)usleep(1000);
    }
    pthread_mutex_lock(&lane->mutex);
    lane->is_left = true;
    pthread_mutex_unlock(&lane->mutex);
    (void)pthread_detach(lane->threads[0]);
    return false;
}

bool os_lanes_stop(struct os_env *env)
{
    struct os_lane *backup = &env->exec.lanes[ENV_LANE_BACKUP];
    lane_stop(backup);
    for (size_t i = 0; i < OS_LANE_COUNT; i++) {
        struct os_lane *lane = &env->exec.lanes[i];
        if (lane == backup) {
            continue;
        }
        lane_stop(lane);
        for (unsigned t = 0; t < lane->thread_count; t++) {
            pthread_join(lane->threads[t], NULL);
        }
        lane->thread_count = 0;
    }
    bool is_through = backup->thread_count == 0 || backup_join(backup);
    backup->thread_count = 0;
    return is_through;
}
