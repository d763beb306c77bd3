/* SPDX-License-Identifier: Apache-2.0
 *
 * os/stand_in: a job of the log hangs on the loop's own thread, and only the loop can end that.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/lane.h"
#include "os/impl.h"
#include "test/unit/os/tests.h"

enum { TRIES = 1000, HANG_MS = 20000, BUSY_JOBS = 50, SYNC_US = 200, ANSWER_BYTES = 8 << 20 };

static struct env *env;
static pthread_t own_thread;
static int disk[2]; /* a byte in it ends the hang */

static struct scene {
    struct env_job job;
    struct env_job other;
    struct env_timer timer;
    struct env_timer pause; /* between two jobs */
    bool is_queue;          /* there is none */
    void (*beside)(void);   /* in each turn that submits the job */
    bool (*hang)(void);     /* the job, once it is on the loop's own thread; false: in vain */
    int tries;              /* left */
    bool is_done;           /* the one that hung */
    atomic_bool hangs;
    bool was_ended;
    bool was_stood_in;
    char order[8];
} scene;

static bool is_own_thread(void)
{
    return pthread_equal(pthread_self(), own_thread);
}

static void submit(enum env_lane lane, struct env_job *job)
{
    env->exec->ops->submit(env->exec, lane, job);
}

static bool disk_wait(void)
{
    struct pollfd p = {.fd = disk[0], .events = POLLIN};
    return poll(&p, 1, HANG_MS) == 1;
}

static void disk_answer(void)
{
    scene.was_stood_in = !is_own_thread() && lane_now == LANE_LOOP;
    (void)!write(disk[1], "x", 1);
}

static void job_run(struct env_job *job)
{
    (void)job;
    if (is_own_thread() && lane_now == LANE_LOG) {
        scene.hangs = true;
        scene.was_ended = scene.hang();
        strcat(scene.order, "1");
    } else {
        (void)usleep(SYNC_US);
    }
}

static void job_submit(struct env_timer *t)
{
    (void)t;
    submit(ENV_LANE_LOG, &scene.job);
    if (scene.beside != NULL) {
        scene.beside();
    }
}

/* One after the other, as a lone client's, until one has hung. */
static void job_done(struct env_job *job)
{
    (void)job;
    if (scene.hangs || --scene.tries == 0) {
        os_loop_stop(env);
    } else if (scene.is_queue) {
        job_submit(NULL);
    } else {
        scene.pause.fire = job_submit;
        env->exec->ops->timer_start(env->exec, &scene.pause, 1);
    }
}

static void play(void)
{
    submit(ENV_LANE_LOG, &scene.job);
    os_loop_run(env);
    assert_true(scene.was_ended);
    assert_true(scene.was_stood_in);
}

static int setup(void **state)
{
    (void)state;
    own_thread = pthread_self();
    scene = (struct scene){
        .job = {.run = job_run, .done = job_done}, .hang = disk_wait, .tries = TRIES};
    return pipe(disk) != 0 ? -1 : os_env_create(NULL, &env);
}

static int teardown(void **state)
{
    (void)state;
    os_env_destroy(env);
    return close(disk[0]) | close(disk[1]);
}

/* ---- what the stand-in sees to ---- */

static void (*on_hang)(void);

static void timer_fire(struct env_timer *t)
{
    if (scene.hangs) {
        on_hang();
    } else {
        env->exec->ops->timer_start(env->exec, t, 2);
    }
}

static void when_it_hangs(void (*fn)(void))
{
    on_hang = fn;
    scene.timer.fire = timer_fire;
    env->exec->ops->timer_start(env->exec, &scene.timer, 2);
}

static void timers_fire(void **state)
{
    (void)state;
    when_it_hangs(disk_answer);
    play();
}

static void nothing(struct env_job *job)
{
    (void)job;
}

static void deferred(void *arg)
{
    if (arg != NULL) {
        env->exec->ops->defer(env->exec, deferred, NULL);
    } else {
        disk_answer();
    }
}

static void work_done(struct env_job *job)
{
    env->exec->ops->defer(env->exec, deferred, job);
}

static void work_submit(void)
{
    scene.other = (struct env_job){.run = nothing, .done = work_done};
    submit(ENV_LANE_WORK, &scene.other);
}

static void other_lanes_and_deferred_calls_go_on(void **state)
{
    (void)state;
    when_it_hangs(work_submit);
    play();
}

static struct env_conn *served;

/* More than a socket takes: the loop has to watch for room, which it had not done before. */
static void on_data(void *arg, struct slice bytes)
{
    static uint8_t answer[ANSWER_BYTES];
    (void)arg, (void)bytes;
    served->ops->write(served, &(struct slice){answer, sizeof(answer)}, 1);
    disk_answer();
}

static void on_close(void *arg, int err)
{
    (void)arg, (void)err;
}

static void on_accept(void *arg, struct env_conn *conn)
{
    static const struct env_conn_events events = {.on_data = on_data, .on_close = on_close};
    (void)arg;
    served = conn;
    conn->events = &events;
}

static struct sockaddr_un address = {.sun_family = AF_UNIX};

static bool ask(void)
{
    char bytes[65536];
    size_t got = 0;
    struct pollfd p = {.fd = socket(AF_UNIX, SOCK_STREAM, 0), .events = POLLIN};
    bool is_well = connect(p.fd, (struct sockaddr *)&address, sizeof(address)) == 0 &&
                   write(p.fd, "?", 1) == 1;
    while (is_well && got < ANSWER_BYTES) {
        ssize_t n = poll(&p, 1, HANG_MS) == 1 ? read(p.fd, bytes, sizeof(bytes)) : 0;
        is_well = n > 0;
        got += is_well ? (size_t)n : 0;
    }
    return close(p.fd) == 0 && is_well;
}

static void clients_are_served(void **state)
{
    (void)state;
    struct env_listener *l;
    char name[sizeof("unix:") + sizeof(address.sun_path)];
    (void)snprintf(address.sun_path, sizeof(address.sun_path), "%s/s", test_dir_make());
    (void)snprintf(name, sizeof(name), "unix:%s", address.sun_path);
    assert_int_equal(
        env->net->ops->listen(env->net, name, &(struct env_listen_options){0}, on_accept, NULL, &l),
        0);
    scene.hang = ask;
    play();
    l->ops->close(l);
    test_dir_remove();
}

static void on_signal(void *arg, int signo)
{
    (void)arg, (void)signo;
    disk_answer();
}

static void never_idle(void *arg)
{
    env->exec->ops->defer(env->exec, never_idle, arg);
}

static void keep_busy(void)
{
    never_idle(NULL);
    (void)!write(disk[1], "x", 1);
}

/* Who waits for the child of a vfork takes no signal, as who waits for a disk; and the kernel would still choose him. */
static bool signal_and_hang(void)
{
    int status = 1;
    pid_t pid = vfork();
    if (pid == 0) {
        _exit(kill(getppid(), SIGUSR1) == 0 && disk_wait() ? 0 : 1);
    }
    return pid > 0 && waitpid(pid, &status, 0) == pid && status == 0;
}

static void a_signal_wakes_it(void **state)
{
    (void)state;
    assert_int_equal(os_signal_watch(env, SIGUSR1, on_signal, NULL), 0);
    scene.hang = signal_and_hang;
    play();
}

static bool signal_when_busy(void)
{
    char byte;
    return disk_wait() && read(disk[0], &byte, 1) == 1 && signal_and_hang();
}

static void a_signal_reaches_it_if_it_never_sleeps(void **state)
{
    (void)state;
    assert_int_equal(os_signal_watch(env, SIGUSR1, on_signal, NULL), 0);
    when_it_hangs(keep_busy);
    scene.hang = signal_when_busy;
    play();
}

/* ---- order ---- */

static void second_run(struct env_job *job)
{
    (void)job;
    strcat(scene.order, "2");
}

static void second_done(struct env_job *job)
{
    (void)job;
    strcat(scene.order, scene.is_done ? "b" : "?");
    os_loop_stop(env);
}

static void first_done(struct env_job *job)
{
    if (scene.hangs) {
        scene.is_done = true;
    } else {
        job_done(job);
    }
}

static void second_submit(void)
{
    scene.other = (struct env_job){.run = second_run, .done = second_done};
    submit(ENV_LANE_LOG, &scene.other);
    on_hang = disk_answer;
    env->exec->ops->timer_start(env->exec, &scene.timer, 20); /* time enough to overtake */
}

static void the_next_job_waits_for_it(void **state)
{
    (void)state;
    scene.job.done = first_done;
    when_it_hangs(second_submit);
    play();
    assert_string_equal(scene.order, "12b");
}

static void stop_now(void)
{
    os_loop_stop(env);
    disk_answer();
}

static void a_stop_waits_for_it_and_loses_nothing(void **state)
{
    (void)state;
    scene.job.done = first_done;
    when_it_hangs(stop_now);
    play();
    assert_false(scene.is_done);
    os_loop_run_for(env, 20);
    assert_true(scene.is_done);
}

/* ---- when ---- */

static bool no_hang(void)
{
    return true;
}

static void stays(void)
{
    scene.hang = no_hang;
    scene.tries = BUSY_JOBS;
    submit(ENV_LANE_LOG, &scene.job);
    os_loop_run(env);
    assert_false(scene.hangs);
}

/* For as long as the job is away. */
static void work(void)
{
    struct os_done *done = &os_env_of(env)->exec.done;
    const struct os_lane *log = &os_env_of(env)->exec.lanes[ENV_LANE_LOG];
    for (bool is_back = false; !is_back && !log->is_borrowed;) {
        (void)usleep(10 * SYNC_US);
        pthread_mutex_lock(&done->mutex);
        is_back = !list_is_empty(&done->jobs);
        pthread_mutex_unlock(&done->mutex);
    }
}

static void a_busy_loop_stays(void **state)
{
    (void)state;
    scene.beside = work;
    stays();
}

static void jobs_that_queue_are_the_lanes(void **state)
{
    (void)state;
    scene.is_queue = true;
    stays();
}

static bool slow_disk(void)
{
    return usleep(100000) == 0;
}

static void the_time_of_the_disk_is_no_turn(void **state)
{
    (void)state;
    scene.hang = slow_disk;
    uint64_t began_ns = os_mono_ns();
    submit(ENV_LANE_LOG, &scene.job);
    os_loop_run(env);
    assert_true(scene.was_ended);
    assert_true(env_worked_ns(env) + 100000000 <= os_mono_ns() - began_ns);
}

int os_stand_in_tests(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(timers_fire, setup, teardown),
        cmocka_unit_test_setup_teardown(other_lanes_and_deferred_calls_go_on, setup, teardown),
        cmocka_unit_test_setup_teardown(clients_are_served, setup, teardown),
        cmocka_unit_test_setup_teardown(a_signal_wakes_it, setup, teardown),
        cmocka_unit_test_setup_teardown(a_signal_reaches_it_if_it_never_sleeps, setup, teardown),
        cmocka_unit_test_setup_teardown(the_next_job_waits_for_it, setup, teardown),
        cmocka_unit_test_setup_teardown(a_stop_waits_for_it_and_loses_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(a_busy_loop_stays, setup, teardown),
        cmocka_unit_test_setup_teardown(jobs_that_queue_are_the_lanes, setup, teardown),
        cmocka_unit_test_setup_teardown(the_time_of_the_disk_is_no_turn, setup, teardown),
    };
    return cmocka_run_group_tests_name("os/stand_in", tests, NULL, NULL);
}
