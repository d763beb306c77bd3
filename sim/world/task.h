/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs blocking code (env/wait.h) as a coroutine, so that several simulated machines can block at
 * the same time.
 *
 * Each task has a thread for its stack. The simulator and the task pass control to each other, so
 * exactly one of them runs and a seed replays exactly. Threads are used instead of ucontext because
 * the sanitizers support them.
 *
 * Thread: the simulator calls everything except the task's function.
 */
#ifndef SIM_WORLD_TASK_H
#define SIM_WORLD_TASK_H

#include "env/wait.h"
#include "sim/world/sim.h"

struct sim_task;

/* Creates a task that calls run(arg) in the first sim_task_poll. It pauses on the timers of `env`. */
struct sim_task *sim_task_create(struct env *env, void (*run)(void *arg), void *arg);

/* Returns the wait functions for the code inside the task. */
struct env_wait sim_task_wait(struct sim_task *t);

/* If *task is not NULL, and was woken or its pause has ended, runs it until it blocks again. Frees
 * it and sets *task to NULL when its function has returned. */
void sim_task_poll(struct sim_task **task);

#endif
