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
 *     open the WAL -> listen -> request -> receive, verify -> close the port -> corrupt_db_replace.h
 *
 * Raft does not run meanwhile, so the member neither votes nor acknowledges entries.
 *
 * The resync gives up after DB_RESYNC_WAIT_MS or five election timeouts, whichever is longer,
 * without a transfer, and requests at most DB_RESYNC_TRANSFERS_MAX transfers. After a failure, the
 * database is unchanged or as R2 of integrity/corrupt_db_replace.h describes.
 *
 * Thread: main. See docs/how-to/repair-corruption.md; sim/scenarios/corruption.c;
 * test/e2e/storage/db_resync_test.py.
 */
#ifndef INTEGRITY_DB_RESYNC_H
#define INTEGRITY_DB_RESYNC_H

#include "driver/driver.h"
#include "net/server.h"
#include "peer/peer.h"

enum { DB_RESYNC_WAIT_MS = 10000, DB_RESYNC_TRANSFERS_MAX = 4 };

struct db_resync_options {
    struct driver_config driver;      /* the directories, env and election_ms */
    struct peer_config peer;          /* the resync sets the IDs, URLs, directory and callbacks */
    struct net_server_options server; /* of the peer port */
    bool repairs_without_quorum;      /* waives R4 of integrity/corrupt_db_replace.h */
    /* Binds the peer URLs on `net`, with the transport's handlers. Errors go to `error`. */
    int (*listen)(const void *arg, struct net_server *net, const struct peer_transport *transport,
                  struct buf *error);
    const void *listen_arg;
};

/* Completion callback. With `err` 0, the member can be opened. ERR_TIMED_OUT means that no database
 * arrived. Other errors come from db_replace_install. `text` is borrowed. */
typedef void (*db_resync_fn)(void *arg, int err, const char *text);

/* Starts a resync, which frees itself when it ends. What `o` points to must outlive it. Returns 0
 * if on_ended will be called later. Otherwise returns an error of db_replace_open or of listening,
 * described in `error`. */
MUST_USE int db_resync_start(const struct db_resync_options *o, db_resync_fn on_ended, void *arg,
                             struct buf *error);

#endif
