/* SPDX-License-Identifier: Apache-2.0
 *
 * os/stand_in: the log's jobs on the loop's own thread, when nobody else is there.
 *
 * Problem     A lone write wakes the log's thread, and that one the loop again: where a sleeping CPU is slow to get
 *             up, as in any virtual machine, a fifth of the write's time and CPU. But the loop must not wait for a disk:
 *             one that hangs would stop heartbeats, reads and health pages with it.
 * Design      The loop's thread leaves the loop between two turns and runs the job itself. Meanwhile another thread
 *             stands in: it sleeps on the loop's descriptor and its next timer, and takes the turns if anything
 *             comes. Mostly nothing does, and nobody is woken. Only while jobs do not queue and the loop has
 *             little to do beside them: a busy one stays where its caches are.
 *
 *                 loop's thread   turn | write, sync . . . . . . . . . . . | turn
 *                 stand-in        . . .| . . . (a get: turn) . . . . . . . | . .
 *
 * Invariants  S1 one thread has the loop, env.owner: the stand-in only under the mutex while is_away. S2 the lane's
 *             jobs run one at a time and in order, whoever runs them (os_lane_borrow).
 * Thread      main loop; stand_in_main is it for its turns.
 * Limits      OS_ALONE_JOBS, OS_ALONE_SHARE.
 */
#include <signal.h>
#include <sys/epoll.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "base/lane.h"
#include "os/impl.h"

/* ---- what wakes the stand-in ---- */

static void loop_watch(struct os_env *env, uint32_t events)
{
    struct epoll_event e = {.events = events};
    ensure(epoll_ctl(env->stand_in.poll_fd, EPOLL_CTL_MOD, uv_backend_fd(&env->loop), &e) == 0);
}

/* Never taken back, and only moved nearer: to set one may cost as much as is to be won. */
static void alarm_set(struct os_stand_in *s, uint64_t at_ns)
{
    if (at_ns < s->alarm_ns) {
        const struct itimerspec when = {
            .it_value = {(time_t)(at_ns / 1000000000), (long)(at_ns % 1000000000)}};
        ensure(timerfd_settime(s->alarm_fd, TFD_TIMER_ABSTIME, &when, NULL) == 0);
        s->alarm_ns = at_ns;
    }
}

/* Whoever has the loop lets it sleep. */
static void loop_leave(struct os_env *env)
{
    os_turns_leave(env);
    uv_update_time(&env->loop);
    int wait_ms = uv_backend_timeout(&env->loop);
    if (wait_ms >= 0) {
        /* libuv's clock may be the coarse one, up to a millisecond behind. */
        uint64_t at_ms = uv_now(&env->loop) + (uint64_t)wait_ms + (wait_ms > 0);
        alarm_set(&env->stand_in, at_ms * 1000000);
    }
    loop_watch(env, EPOLLIN | EPOLLONESHOT);
}

static void loop_take(struct os_env *env)
{
    env->owner = pthread_self();
    os_turns_take(env);
}

/* ---- the stand-in ---- */

/* One turn at a time: the loop's own thread is not kept waiting for more. */
static void turn_take(struct os_env *env)
{
    loop_take(env);
    (void)uv_run(&env->loop, UV_RUN_NOWAIT);
    loop_leave(env);
}

static void *stand_in_main(void *arg)
{
    struct os_env *env = arg;
    struct os_stand_in *s = &env->stand_in;
    (void)lane_enter(LANE_LOOP);
    os_thread_slice_set(OS_SLICE_SHORT_NS);
    (void)pthread_sigmask(SIG_SETMASK, &s->signals, NULL);
    for (bool is_over = false; !is_over;) {
        struct epoll_event events[2];
        uint64_t rings;
        (void)epoll_wait(s->poll_fd, events, 2, -1);
        pthread_mutex_lock(&s->mutex);
        if (read(s->alarm_fd, &rings, sizeof(rings)) > 0) {
            s->alarm_ns = UINT64_MAX;
        }
        if (atomic_load(&s->is_away) && !env->is_stopping) {
            turn_take(env);
        }
        is_over = s->is_over;
        pthread_mutex_unlock(&s->mutex);
    }
    return NULL;
}

/* ---- the loop's own thread ---- */

/* Of the job that is submitted now.  Counts and shares, not times: those differ tenfold between machines. */
static bool is_alone(struct os_env *env)
{
    struct os_stand_in *s = &env->stand_in;
    bool has_waited = s->done_turn_ns == env->turns.began_ns;
    s->in_row = has_waited ? 0 : s->in_row + (s->in_row < OS_ALONE_JOBS);
    return s->in_row == OS_ALONE_JOBS && !s->was_busy;
}

void os_stand_in_submit(struct os_env *env, struct env_job *job)
{
    struct os_stand_in *s = &env->stand_in;
    struct os_lane *lane = &env->exec.lanes[ENV_LANE_LOG];
    s->job = job;
    s->submitted_ns = os_mono_ns();
    s->worked_ns = os_turns_worked_ns(env);
    if (is_alone(env) && lane_now == LANE_LOOP && os_lane_borrow(lane)) {
        uv_stop(&env->loop); /* os_loop_run comes to os_stand_in_run behind this turn */
    }
    os_lane_push(lane, job);
}

void os_stand_in_done(struct os_env *env, const struct env_job *job)
{
    struct os_stand_in *s = &env->stand_in;
    if (job == s->job) {
        uint64_t worked_ns = os_turns_worked_ns(env) - s->worked_ns;
        s->was_busy = worked_ns * OS_ALONE_SHARE > os_mono_ns() - s->submitted_ns;
        s->done_turn_ns = env->turns.began_ns;
        s->job = NULL;
    }
}

/* Without signals: the kernel would give them to this thread also while it hangs in there. */
static void run_as_the_lane(struct env_job *job)
{
    sigset_t all, before;
    sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    (void)lane_enter(LANE_LOG);
    job->run(job);
    (void)lane_enter(LANE_LOOP);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
}

static void job_run(struct os_env *env, struct env_job *job)
{
    struct os_stand_in *s = &env->stand_in;
    pthread_mutex_lock(&s->mutex);
    atomic_store(&s->is_away, true);
    loop_leave(env);
    pthread_mutex_unlock(&s->mutex);

    run_as_the_lane(job);

    atomic_store(&s->is_away, false); /* before the mutex, which a busy stand-in would take again */
    pthread_mutex_lock(&s->mutex);
    loop_watch(env, 0);
    loop_take(env);
    pthread_mutex_unlock(&s->mutex);
}

void os_stand_in_run(struct os_env *env)
{
    struct os_lane *lane = &env->exec.lanes[ENV_LANE_LOG];
    if (!lane->is_borrowed) {
        return;
    }
    if (!env->is_stopping && uv_backend_timeout(&env->loop) != 0) {
        struct env_job *job = os_lane_pop(lane);
        job_run(env, job);
        os_done_push(env, job);
    }
    os_lane_give_back(lane);
}

/* ---- life ---- */

int os_stand_in_start(struct os_env *env)
{
    struct os_stand_in *s = &env->stand_in;
    struct epoll_event never = {0}, rings = {.events = EPOLLIN};
    s->alarm_ns = UINT64_MAX;
    s->poll_fd = epoll_create1(EPOLL_CLOEXEC);
    s->alarm_fd = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC);
    if (s->poll_fd < 0 || s->alarm_fd < 0 ||
        epoll_ctl(s->poll_fd, EPOLL_CTL_ADD, s->alarm_fd, &rings) != 0 ||
        epoll_ctl(s->poll_fd, EPOLL_CTL_ADD, uv_backend_fd(&env->loop), &never) != 0) {
        return os_fail();
    }
    (void)pthread_sigmask(SIG_SETMASK, NULL, &s->signals);
    int err = os_pthread_create(&s->thread, "cairn-stand-in", stand_in_main, env);
    s->has_thread = err == 0;
    return err;
}

void os_stand_in_init(struct os_stand_in *s)
{
    s->poll_fd = s->alarm_fd = -1;
    pthread_mutex_init(&s->mutex, NULL);
}

void os_stand_in_deinit(struct os_stand_in *s)
{
    if (s->has_thread) {
        pthread_mutex_lock(&s->mutex);
        s->is_over = true;
        alarm_set(s, 1);
        pthread_mutex_unlock(&s->mutex);
        pthread_join(s->thread, NULL);
    }
    if (s->poll_fd >= 0) {
        (void)close(s->poll_fd);
    }
    if (s->alarm_fd >= 0) {
        (void)close(s->alarm_fd);
    }
    pthread_mutex_destroy(&s->mutex);
}
