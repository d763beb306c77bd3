/* SPDX-License-Identifier: Apache-2.0
 *
 * sim/task: runs blocking code (env/wait.h) as a coroutine, so that several simulated machines can
 * block at the same time.
 *
 * Design      Each task has a thread for its stack.  The simulator and the task hand control to
 *             each other, so exactly one of them runs and a seed replays exactly.  Threads are used
 *             instead of ucontext because the sanitizers understand them.
 * Thread      Everything but the task's function is called by the simulator.
 */
#ifndef SIM_TASK_H
#define SIM_TASK_H

#include "env/wait.h"
#include "sim/sim.h"

struct sim_task;

/* Creates a task that calls run(arg) in the first sim_task_poll. */
struct sim_task *sim_task_create(struct sim *s, void (*run)(void *arg), void *arg);

/* Returns the wait functions for the code inside the task. */
struct env_wait sim_task_wait(struct sim_task *t);

/* If the task was woken or its pause is over, runs it until it blocks again.  Not from inside an
 * event.  Returns true once the task's function has returned. */
bool sim_task_poll(struct sim_task *t);

/* Frees a task whose function has returned. */
void sim_task_destroy(struct sim_task *t);

#endif
