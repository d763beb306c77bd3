/* SPDX-License-Identifier: Apache-2.0
 *
 * os/turns: the witness of the main loop: which turns were long, and what they did.
 *
 * Problem     Whatever runs long on the loop keeps everybody waiting, heartbeats first. Nobody
 *             sees it from outside: the clients of somebody else are slow, or the leader changes.
 * Design      A turn lasts from the first callback behind the poll to the next poll. Whoever has
 *             done a piece of work says what it was (spent); the longest piece names the turn.
 *             Long turns are counted, and told in one line a minute, with how long the thread computed:
 *             the rest is a machine that has too much to do, or its host, which no setting of ours mends.
 * Thread      main loop.
 * Limits      LIMIT_LOOP_TURN_MS, OS_TURNS_TELL_MS.
 */
#include <time.h>

#include "base/bytes.h"
#include "base/limits.h"
#include "base/log.h"
#include "os/impl.h"

enum { LONG_NS = LIMIT_LOOP_TURN_MS * 1000000 };
/* The thread's own time costs a system call: it is asked for behind so much work, or so many polls, which
 * cost something too.  A long turn is charged with that much at most. */
enum { CPU_LOOK_NS = 1000000, CPU_LOOK_POLLS = 16 };

void os_turn_enter(struct os_env *env)
{
    struct os_turns *t = &env->turns;
    if (t->began_ns == 0) {
        t->began_ns = os_mono_ns();
        t->since_ns = t->lap_ns = t->began_ns;
        t->longest_ns = 0;
    }
}

struct env_lap os_turn_spent(struct os_env *env, const char *what)
{
    struct os_turns *t = &env->turns;
    os_turn_enter(env);
    uint64_t now = os_mono_ns(), ns = now - t->since_ns;
    const struct env_lap lap = {now, now - t->lap_ns};
    t->lap_ns = now;
    if (what == NULL) {
        return lap;
    }
    t->since_ns = now;
    if (ns > t->longest_ns) {
        t->longest_ns = ns;
        t->longest = what;
    }
    return lap;
}

uint64_t os_turns_worked_ns(const struct os_env *env)
{
    const struct os_turns *t = &env->turns;
    return t->worked_ns + (t->began_ns == 0 ? 0 : os_mono_ns() - t->began_ns);
}

static void tell(struct os_turns *t, uint64_t now)
{
    log_warn("the main loop was held up; heartbeats and all clients had to wait",
             LOG_U64("turns", t->told.long_turns), LOG_NS("longest", t->told.longest_ns),
             LOG_NS("computed", t->told.computed_ns), LOG_STR("most-of-it", t->told.what));
    t->told = (struct os_turns_stats){0};
    t->told_ns = now;
}

/* At each poll: what the thread has computed since the last look; 0: it is not time for one.  The first
 * poll has one: the start is no turn. */
static uint64_t cpu_look(struct os_turns *t)
{
    struct timespec ts;
    if (t->polls_left-- > 0 && t->worked_ns - t->cpu_at_ns < CPU_LOOK_NS) {
        return 0;
    }
    t->polls_left = CPU_LOOK_POLLS;
    ensure(clock_gettime(CLOCK_THREAD_CPUTIME_ID, &ts) == 0);
    uint64_t before = t->cpu_ns;
    t->cpu_ns = (uint64_t)ts.tv_sec * 1000000000 + (uint64_t)ts.tv_nsec;
    t->cpu_at_ns = t->worked_ns;
    return t->cpu_ns - before;
}

static void count(struct os_turns_stats *s, uint64_t ns, uint64_t computed_ns, const char *what)
{
    s->long_turns++;
    s->busy_turns += computed_ns > LONG_NS;
    if (ns > s->longest_ns) {
        s->longest_ns = ns;
        s->computed_ns = computed_ns;
        s->what = what;
    }
}

/* Before it sleeps. */
static void on_prepare(uv_prepare_t *prepare)
{
    struct os_env *env = container_of(prepare, struct os_env, turns.prepare);
    struct os_turns *t = &env->turns;
    if (t->began_ns == 0) {
        (void)cpu_look(t);
        return;
    }
    os_turn_spent(env, "other work");
    uint64_t ns = t->since_ns - t->began_ns;
    t->began_ns = 0;
    t->worked_ns += ns;
    uint64_t computed_ns = u64_min(cpu_look(t), ns);
    if (ns > LONG_NS) {
        count(&t->all, ns, computed_ns, t->longest);
        count(&t->told, ns, computed_ns, t->longest);
    }
    if (t->told.long_turns > 0 &&
        t->since_ns - t->told_ns >= OS_TURNS_TELL_MS * UINT64_C(1000000)) {
        tell(t, t->since_ns);
    }
}

void os_turns_init(struct os_env *env)
{
    /* These cannot fail (libuv's documentation). */
    (void)uv_prepare_init(&env->loop, &env->turns.prepare);
    (void)uv_prepare_start(&env->turns.prepare, on_prepare);
    env->turns.told_ns = os_mono_ns();
}

const struct os_turns_stats *os_turns_stats(struct env *env)
{
    return &os_env_of(env)->turns.all;
}
