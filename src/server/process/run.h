/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs a member in a process, from checked flags to the exit status.
 *
 * Startup is a table of named steps. Their order ensures that, of several errors, the one that etcd
 * finds first is reported, and that the checks run before the data is modified. The event loop then
 * runs until the member has stopped. A failure is logged with etcd's text and mapped to an exit
 * status (cli.md 1.7).
 *
 * Usage: server_run_init, set the inputs, server_run, server_run_deinit.
 *
 * Thread: main. See cli.md 1.6-1.9; test/unit/process/run_test.c; test/e2e/server/flags_test.py.
 */
#ifndef PROCESS_RUN_H
#define PROCESS_RUN_H

#include "membership/cluster_query.h"
#include "client/dial_tls.h"
#include "config/config.h"
#include "process/server.h"
#include "startup/startup.h"
#include "certificates/server_tls.h"

enum {
    SERVER_RUN_CONTINUE = -1, /* a step succeeded; the other values are exit statuses */
    SERVER_RUN_ERROR = 1,
    SERVER_RUN_PANIC = 2,
};

struct server_run {
    /* Input; set before server_run. */
    struct env *env;
    struct flags *flags; /* already validated */
    /* invoked under etcd's name: use etcd's error messages and upgrade automatically */
    bool is_etcd;
    void (*on_serving)(void *run); /* from then on, server_run_stop may be called */

    /* Output. */
    const char *step; /* name of the current step, or of the one that failed */
    struct config config;
    struct server_tls tls;
    struct server_tls_watch renewal; /* of --pki-dir, until the member opens */
    bool is_initialized;             /* the machine had data when the process began */
    struct server *server;           /* NULL while no member is open */
    bool must_restart; /* the caller must execute the program again (server_must_restart) */

    /* Private. */
    struct buf error;
    struct startup_result startup;
    struct cluster_query_result queried;
    struct client_tls standby_tls;
    bool is_stopping;
    int rc;
};

/* Initializes `r`. `env` and `flags` are borrowed. */
void server_run_init(struct server_run *r, struct env *env, struct flags *flags);
/* Frees the configuration and the TLS contexts. Call it after destroying the env, whose connections
 * use them. */
void server_run_deinit(struct server_run *r);
/* Starts the member and runs the event loop. Returns the exit status when the member has stopped or
 * failed to start. */
int server_run(struct server_run *r);
/* Starts a graceful shutdown. Valid only after on_serving. */
void server_run_stop(struct server_run *r);

/* Queries the other members before a member's first start, and configures the driver. On an error,
 * etcd's text is appended to `error`. */
MUST_USE int server_first_start(struct server_run *r, struct buf *error);
/* The open_standby of startup_options. `run` is the server_run. Sets config.server.standby. */
MUST_USE int server_standby_open(void *run, bool has_data, struct buf *error);
/* Tells systemd what a long startup step is doing, and extends its start timeout. */
void server_startup_status(void *arg, const char *text);

/* Logs a fatal startup error and returns the exit status. `etcd_message` is the log message under
 * etcd's program name. */
int server_run_failed(const struct server_run *r, const char *etcd_message, const char *text);

/* Inspects the data directory without modifying it. Returns SERVER_RUN_CONTINUE or an exit
 * status. */
int server_data_dir_check(const struct server_run *r);
/* Returns the path of the WAL directory. The caller frees it. */
char *server_wal_dir(const struct server_run *r);

#endif
