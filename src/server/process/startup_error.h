/* SPDX-License-Identifier: Apache-2.0
 *
 * Explains a startup error to the operator: what is wrong, where, and what to do next.
 *
 * etcd's "discovery failed: listen tcp 127.0.0.1:2379: bind: address already in use" starts with
 * something that did not happen, and does not name the process that holds the port. A table maps
 * each enum error_cause to a plain sentence and a next step. The original
 * error stays in the log line.
 *
 * Thread: main, at startup; it may read /proc. See test/e2e/commands/user_messages_test.py.
 */
#ifndef PROCESS_STARTUP_ERROR_H
#define PROCESS_STARTUP_ERROR_H

#include "base/error_text.h"

#define STARTUP_DISK_FULL_ADVICE                                                                   \
    "free space on that disk or enlarge it. The member's files are intact; do not delete any of "  \
    "them"

/* The failure and the relevant settings. No field may be NULL. */
struct startup_error {
    struct error_facts facts;
    const char *name;
    const char *data_dir;
    const char *initial_cluster;
    const char *advertise_peer; /* comma-separated */
    const char *backup_to;      /* without credentials; "": no backup */
    const char *wal_dir;        /* "": inside the data directory */
    bool has_join_list;
    bool is_standby;
};

/* Appends the explanation to `problem` and the next step to `next`; both must be empty. Appends nothing for an unknown
 * error. */
void startup_error_explain(const struct startup_error *f, struct buf *problem, struct buf *next);
/* Appends the next steps for a member with --join whose data is unusable. `wal_dir` may be "". */
void startup_error_advise_join(const char *data_dir, const char *wal_dir, struct buf *out);

#endif
