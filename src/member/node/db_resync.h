/* SPDX-License-Identifier: Apache-2.0
 *
 * Database resync: before startup, fetches another member's database to replace a corrupt one.
 *
 * The member list is in the unreadable file, and the flags name only the initial members. But the
 * other members keep dialing a member that is down, and announce their URLs when they do. The
 * resync therefore opens only the peer port, and requests /cairn/database from each member that
 * connects. The peer sends its database like a snapshot, and it is verified completely before it is
 * used.
 *
 *     open the WAL -> listen -> request -> receive, verify -> close the port -> driver/db_replace.h
 *
 * Raft does not run meanwhile, so the member neither votes nor acknowledges entries.
 *
 * The resync gives up after DB_RESYNC_WAIT_MS or five election timeouts, whichever is longer,
 * without a transfer, and requests at most DB_RESYNC_TRANSFERS_MAX transfers. After a failure, the
 * database is unchanged or as R2 of driver/db_replace.h describes.
 *
 * Thread: main. See docs/operations.md, "A disk that damages"; sim/corruption.c;
 * test/e2e/db_resync_test.py.
 */
#ifndef NODE_DB_RESYNC_H
#define NODE_DB_RESYNC_H

#include "node/node.h"

enum { DB_RESYNC_WAIT_MS = 10000, DB_RESYNC_TRANSFERS_MAX = 4 };

/* Completion callback. With `err` 0, the member can be opened. ERR_TIMED_OUT means that no database
 * arrived. Other errors come from db_replace_install. `text` is borrowed. */
typedef void (*node_resync_fn)(void *arg, int err, const char *text);

/* Starts a resync, which frees itself when it ends. `config` must outlive it. Returns 0 if on_ended
 * will be called later. Otherwise returns an error of db_replace_open or of listening, described in
 * `text`. */
MUST_USE int node_resync_start(const struct node_config *config, node_resync_fn on_ended, void *arg,
                               char text[DRIVER_TEXT_BYTES]);

#endif
