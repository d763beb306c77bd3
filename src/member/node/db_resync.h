/* SPDX-License-Identifier: Apache-2.0
 *
 * node/db_resync: a member whose database is damaged gets another's, before it starts.
 *
 * Problem     Who the others are stands in the file that cannot be read, and flags know only those of the
 *             first day.
 * Design      The others call: they dial a member that is away again and again, and say where they are. So
 *             the peer port is opened with the transport alone. Who has called is asked, one after the other, by
 *             /cairn/database, and sends his database as a leader sends a snapshot; it is read whole before it is
 *             believed.
 *
 *                 open the log -> listen -> ask -> receive, check -> close the port -> driver/db_replace
 *
 *             No raft runs meanwhile: the member neither votes nor acknowledges.
 * Ownership   start .. on_ended; it frees itself.  config outlives it.
 * Thread      the loop of env.
 * Limits      DB_RESYNC_WAIT_MS (or five elections) without a transfer, DB_RESYNC_TRANSFERS_MAX that fail.
 * Failure     ERR_* and a text; the database is as it was, or as R2 of driver/db_replace.h says.
 * See         docs/operations.md, "A disk that damages"; sim/corruption.c; test/e2e/db_resync_test.py
 */
#ifndef NODE_DB_RESYNC_H
#define NODE_DB_RESYNC_H

#include "node/node.h"

enum { DB_RESYNC_WAIT_MS = 10000, DB_RESYNC_TRANSFERS_MAX = 4 };

/* text is borrowed; with err 0 the member can be opened. */
typedef void (*node_resync_fn)(void *arg, int err, const char *text);

/* 0: on_ended follows, from a call of its own. */
MUST_USE int node_resync_start(const struct node_config *config, node_resync_fn on_ended, void *arg,
                               char text[DRIVER_TEXT_BYTES]);

#endif
