/* SPDX-License-Identifier: Apache-2.0
 *
 * http/share: who has how much of what all clients of a server share: connections, streams, bytes
 * of requests that are not complete or not answered, watches.
 *
 * Problem     One client that opens much and ends nothing must not use up what all others need, and
 *             nobody may use up the process's descriptors or memory.
 * Design      Shares are nested: a connection's in its client's, a client's in what there is for
 *             all.  A client is an address, and behind it each name that has proven to be there: a
 *             verified certificate's, or a user's (http_share_name).  There is one rule (share.c,
 *             `judge`) for every kind and both steps: as long as there is room everybody may have
 *             it; when there is none, only he gets more who has less than an equal part, and so
 *             much is given back by whoever has most (net/room.c).  Nobody has less because others
 *             want more.  Whoever takes too much is told so.
 * Invariants  I1 an account's number is the sum of those of its connections.
 * Ownership   The server owns the accounts; a share is embedded in its connection, between join and
 *             leave.
 * Thread      net: all connections of a server are one loop's.
 * Limits      LIMIT_CONNECTIONS, LIMIT_STREAMS*, LIMIT_PENDING_BYTES*, LIMIT_WATCHES*,
 *             LIMIT_RESPONSE_BUFFER_BYTES, LIMIT_UNSENT_OWN, LIMIT_REFUSAL_LOG_MS.
 * See         test/unit/http/share_test.c
 */
#ifndef HTTP_SHARE_H
#define HTTP_SHARE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/assert.h"
#include "base/slice.h"

enum http_share_kind {
    HTTP_SHARE_CONNS,
    HTTP_SHARE_STREAMS,
    HTTP_SHARE_BYTES, /* memory of requests that are not complete */
    HTTP_SHARE_WATCHES,
    HTTP_SHARE_UNSENT,    /* bytes of answers that wait for their clients */
    HTTP_SHARE_UNDER_WAY, /* bytes of complete requests that are not answered */
    HTTP_SHARE_KINDS
};

/* Which bound was passed. */
enum http_share_over {
    HTTP_SHARE_OK,
    HTTP_SHARE_OVER_CONN,
    HTTP_SHARE_OVER_ADDRESS,
    HTTP_SHARE_OVER_ALL,
    HTTP_SHARE_STALLED, /* no bound: what was begun did not go on (for the log) */
};

struct http_share_bound {
    uint64_t own; /* so much a connection gets also when memory is short */
    uint64_t conn;
    uint64_t address;
    uint64_t all;
};

/* What flags and the machine say; 0: defaults. */
struct http_share_options {
    uint64_t connections_max;
    uint64_t streams_max;       /* of one connection: --max-concurrent-streams */
    uint64_t request_bytes_max; /* the largest request that is taken */
    uint64_t memory_max;        /* of the whole process; all clients together have parts of it */
};

struct http_shares;
struct http_share_account;

struct http_share {
    struct http_shares *shares; /* NULL: not joined */
    struct http_share_account *account;
    uint64_t used[HTTP_SHARE_KINDS];
    bool is_user;          /* it counts for a user, for good */
    bool has_failed_login; /* the last password checked on this connection was wrong */
};

struct http_shares *http_shares_create(const struct http_share_options *opts);
/* All connections have left. */
void http_shares_destroy(struct http_shares *s);
const struct http_share_bound *http_shares_bound(const struct http_shares *s,
                                                 enum http_share_kind kind);
/* Of all connections. */
uint64_t http_shares_used(const struct http_shares *s, enum http_share_kind kind);

/* A connection from peer ("ip:port"; IPv6 addresses of one /64 are one address) is there: it counts
 * whatever the answer is, until it leaves. */
enum http_share_over http_share_join(struct http_share *c, struct http_shares *s, const char *peer);
/* Gives back all it has.  Nothing when it has not joined. */
void http_share_leave(struct http_share *c);
bool http_share_is_neighbour(const struct http_share *a, const struct http_share *b);

/* What follows does nothing for a share that has not joined (client sessions, tests). */

/* Who is at the other end has proven to be this one: from here on the connection counts for him at
 * his address, and no longer for the address.  The first user stays: a proxy's are many. */
void http_share_name(struct http_share *c, struct slice name, bool is_user);

/* Returns a number that identifies the client: the same for all its connections, also for later ones.
 * 0 for a share that has not joined. */
uint64_t http_share_client_id(const struct http_share *c);

/* n more count, whatever the answer is, until they are given back. */
enum http_share_over http_share_take(struct http_share *c, enum http_share_kind kind, uint64_t n);
void http_share_give(struct http_share *c, enum http_share_kind kind, uint64_t n);
/* Only a look: OVER_* when more would be refused. */
enum http_share_over http_share_look(const struct http_share *c, enum http_share_kind kind);
/* Memory is short (or no longer): who has more than `own` gets no more, whatever is left. */
void http_shares_press(struct http_shares *s, bool is_pressed);
/* Somebody has got his part since the last call although there was no room: who has more than his
 * (http_share_look) must give some back. */
bool http_shares_take_crowded(struct http_shares *s, enum http_share_kind kind);
/* Of something else that all share, and of which each of this kind takes one: when bound of them are
 * taken, has this connection more than an equal part? */
bool http_share_has_most(const struct http_share *c, enum http_share_kind kind, uint64_t bound);
/* More than half of what there is for all is used, or memory is short. */
bool http_shares_is_scarce(const struct http_shares *s, enum http_share_kind kind);
/* All connections together are above the bound of all: nothing may go on, however little it is. */
bool http_share_is_all_used(const struct http_share *c, enum http_share_kind kind);
/* Something was refused or closed for want of room: a line in the log, at most one a kind and
 * LIMIT_REFUSAL_LOG_MS. */
COLD void http_share_refused(struct http_share *c, enum http_share_kind kind,
                             enum http_share_over over, uint64_t now_ms);

#endif
