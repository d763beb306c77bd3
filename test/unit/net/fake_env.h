/* SPDX-License-Identifier: Apache-2.0
 *
 * test/unit/net/fake_env: an env for tests of grpc and net: a clock that stands, timers, deferred
 * calls and byte pipes, all run by hand.  Pipes deliver at most `chunk` bytes a step and take at
 * most `window` unread bytes.
 */
#ifndef TEST_FAKE_ENV_H
#define TEST_FAKE_ENV_H

#include "base/list.h"
#include "env/env.h"

struct fake_pipe;

struct fake_env {
    struct env env;
    struct env_clock clock;
    struct env_exec exec;
    struct env_net net;
    uint64_t now_ms;
    struct list timers;
    struct list jobs[ENV_THREAD_COUNT];
    struct {
        void (*fn)(void *arg);
        void *arg;
    } deferred[1024];
    size_t deferred_count;
    struct list conns;
    struct fake_listener *listener; /* one */
    size_t chunk;
    size_t window;
    bool refuse_connect;
    bool is_worker_held[ENV_THREAD_COUNT]; /* its jobs wait */
    bool is_frozen;                        /* data and ends of input do not arrive */
    uint64_t writes;                       /* calls of conn->write */
};

struct fake_env *fake_env_create(void);
void fake_env_destroy(struct fake_env *f);
/* One turn: delivers what can be delivered, then the deferred calls.  False: nothing happened. */
bool fake_env_run_once(struct fake_env *f);
/* Does the next job of a lane, held or not.  False: there is none. */
bool fake_env_run_job(struct fake_env *f, enum env_thread worker);
/* Turns until nothing happens. */
void fake_env_settle(struct fake_env *f);
/* Moves the clock, firing timers in order, settling after each. */
void fake_env_advance(struct fake_env *f, uint64_t ms);
/* A raw client: connects to the listener; bytes that the server sent are gathered in out. */
struct fake_client {
    struct fake_env *f;
    struct env_conn *conn;
    struct buf got;
    bool is_up, is_eof, is_closed;
};
void fake_client_open(struct fake_client *c, struct fake_env *f);
void fake_client_send(struct fake_client *c, struct slice bytes);
void fake_client_close(struct fake_client *c);

#endif
