/* SPDX-License-Identifier: Apache-2.0
 *
 * A fake environment for gRPC and net tests: a manual clock, timers, deferred calls, worker jobs
 * and in-memory connections.
 *
 * Nothing runs until the test calls one of the functions below. A connection delivers at most
 * `chunk` bytes per step. Unread bytes beyond `window` count as queued at the sender.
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
    struct fake_listener *listener; /* only one is supported */
    size_t chunk;
    size_t window;
    const char *peer_name; /* of new connections; NULL: 127.0.0.1:1234 */
    bool refuse_connect;
    bool is_worker_held[ENV_THREAD_COUNT]; /* the worker's jobs do not run automatically */
    bool is_frozen;                        /* neither data nor EOF is delivered */
    uint64_t writes;                       /* calls of conn->write */
};

/* Creates an environment with a 64 KiB chunk and a 1 MiB window. */
struct fake_env *fake_env_create(void);
/* Runs pending work and frees the environment. No connection or timer may remain. */
void fake_env_destroy(struct fake_env *f);
/* Runs one loop iteration: connection events, deferred calls, then worker jobs. Returns false if
 * nothing happened. */
bool fake_env_run_once(struct fake_env *f);
/* Runs the next job of a worker, even if the worker is held. Returns false if there is none. */
bool fake_env_run_job(struct fake_env *f, enum env_thread worker);
/* Runs loop iterations until nothing happens. */
void fake_env_settle(struct fake_env *f);
/* Advances the clock by `ms`, firing timers in order and settling after each. */
void fake_env_advance(struct fake_env *f, uint64_t ms);
/* A raw client of the listener. It collects the bytes from the server in `got`. */
struct fake_client {
    struct fake_env *f;
    struct env_conn *conn;
    struct buf got;
    bool is_up, is_eof, is_closed;
};
/* Connects to the listener and settles. */
void fake_client_open(struct fake_client *c, struct fake_env *f);
/* Writes `bytes` and settles. */
void fake_client_send(struct fake_client *c, struct slice bytes);
/* Closes the connection if it is still open, and frees `got`. */
void fake_client_close(struct fake_client *c);

#endif
