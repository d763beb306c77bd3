/* SPDX-License-Identifier: Apache-2.0
 *
 * server/run: a member's life in a process: from values to a member that serves, and to its end.
 *
 * Problem     Of several mistakes the one is told that etcd finds first, nothing is touched before
 *             all that can be known is known, and what was opened is closed in every case.
 * Design      A table of steps, each with a name, one after the other; then the loop runs until the
 *             member has ended.  Which step ended a start can be asked.
 * Ownership   server_run_init .. server_run_deinit; env and flags are the caller's.
 * Thread      main; runs the loop of env.
 * Failure     A line in the log with etcd's text, and the exit status (cli.md 1.7).
 * See         cli.md 1.6-1.9; test/unit/server/run_test.c; test/e2e/flags_test.py.
 */
#ifndef SERVER_RUN_H
#define SERVER_RUN_H

#include "membership/join.h"
#include "config/config.h"
#include "server/server.h"
#include "server/tls.h"

enum {
    SERVER_RUN_CONTINUE = -1, /* of a step: the next one */
    SERVER_RUN_ERROR = 1,
    SERVER_RUN_PANIC = 2,
};

struct server_run {
    /* The caller's; before server_run. */
    struct env *env;
    struct flags *flags; /* checked */
    bool is_etcd; /* by its name: etcd's words at an ending, and its cluster rises as etcd's does */
    void (*on_serving)(void *run); /* before it there is nothing to end in order */

    /* To be read. */
    const char *step; /* where it is, or where the start has ended */
    struct config config;
    struct server_tls tls;
    bool is_initialized; /* a WAL is there: the member has been started before */
    struct server *server;

    /* Private. */
    struct buf error;
    struct join_result joined;
    int rc;
};

void server_run_init(struct server_run *r, struct env *env, struct flags *flags);
/* Connections have certificates to the end: after env has gone. */
void server_run_deinit(struct server_run *r);
/* Returns when the member has ended, or could not start: the exit status. */
int server_run(struct server_run *r);
/* From on_serving on. */
void server_run_stop(struct server_run *r);

/* auto_restore.c: a machine without data and with a backup: begins, or comes back.  ERR_*: neither, and
 * r->error says what to do. */
MUST_USE int server_auto_restore(struct server_run *r);

/* db_resync.c: what open gives, with another member's database in the place of a damaged one, once at most.  text:
 * DRIVER_TEXT_BYTES, as open fills it. */
MUST_USE int server_open_with_resync(struct server_run *r,
                                     int (*open)(struct server_run *r, char *text), char *text);

/* Says why the start ends here, and gives the exit status. */
int server_run_failed(const struct server_run *r, const char *etcd_message, const char *text);

/* data_dir.c: steps.  The data directory is looked at, not touched. */
int server_data_dir_check(const struct server_run *r);
/* To be freed. */
char *server_wal_dir(const struct server_run *r);

#endif
