/* SPDX-License-Identifier: Apache-2.0
 *
 * Signals, watches, leases and child processes for long-running commands such as watch, lock, elect
 * and make-mirror.
 *
 * Callbacks only record an event and stop the event loop. A command calls ctl_runtime_wait in a
 * loop and checks its condition after each return. Functions that can fail return 0, or an exit
 * status with ctl.fail set.
 *
 * Thread: main.
 */
#ifndef CTL_RUNTIME_H
#define CTL_RUNTIME_H

#include "client/session.h"
#include "client/watch.h"
#include "ctl/ctl.h"
#include "os/os.h"

struct ctl_runtime {
    struct ctl *c;
    struct client *client;
    struct client_watcher *watcher; /* created on first use */
    struct client_session *session;
    bool has_signals;
    bool is_interrupted; /* SIGINT or SIGTERM was received */
};

/* Initializes the runtime. `client` is borrowed. */
void ctl_runtime_init(struct ctl_runtime *r, struct ctl *c, struct client *client);
/* Closes the watcher and the session, and stops catching signals. */
void ctl_runtime_deinit(struct ctl_runtime *r);
/* Makes SIGINT and SIGTERM set is_interrupted instead of ending the process. */
MUST_USE int ctl_runtime_catch_signals(struct ctl_runtime *r);
/* Flushes the output and runs the event loop until a watch response, a signal or the loss of the
 * lease. */
void ctl_runtime_wait(struct ctl_runtime *r);

/* Returns the watcher, which is created on the first call. */
struct client_watcher *ctl_runtime_watcher(struct ctl_runtime *r);
/* Starts a watch. Its responses are queued in the watcher. */
struct client_watch *ctl_runtime_watch(struct ctl_runtime *r,
                                       const struct client_watch_options *opts);

/* Makes a Range call without a timeout. `raw` receives the encoded response. `resp` points into
 * `raw` and `arena`. */
MUST_USE int ctl_runtime_range(struct ctl_runtime *r, const struct wire_range_req *req,
                               struct arena *arena, struct buf *raw, struct wire_range_resp *resp);

/* Grants a lease of `ttl_s` seconds and keeps it alive in r->session. */
MUST_USE int ctl_runtime_open_session(struct ctl_runtime *r, int64_t ttl_s);

/* Runs a program and waits for it while the event loop continues. `env_extra` is a NULL-terminated
 * list of additional NAME=value entries. Sets *out to how it exited. Fails with exit status 1 if it
 * cannot be started. */
MUST_USE int ctl_runtime_exec(struct ctl_runtime *r, const struct slice *argv, size_t argc,
                              const char *const env_extra[], struct os_exit *out);

#endif
