/* SPDX-License-Identifier: Apache-2.0
 *
 * http/client_quota: who has how much of what all clients of a server share: connections, streams, bytes
 * of requests that are not complete or not answered, watches.
 *
 * Problem     One client that opens much and ends nothing must not use up what all others need, and
 *             nobody may use up the process's descriptors or memory.
 * Design      Shares are nested: a connection's in its client's, a client's in what there is for
 *             all.  A client is an address, and behind it each name that has proven to be there: a
 *             verified certificate's, or a user's (client_quota_set_identity).  There is one rule (client_quota.c,
 *             `judge`) for every kind and both steps: as long as there is room everybody may have
 *             it; when there is none, only he gets more who has less than an equal part, and so
 *             much is given back by whoever has most (net/eviction.c).  Nobody has less because others
 *             want more.  Whoever takes too much is told so.
 * Invariants  I1 an account's number is the sum of those of its connections.
 * Ownership   The server owns the accounts; a share is embedded in its connection, between join and
 *             leave.
 * Thread      net: all connections of a server are one loop's.
 * Limits      LIMIT_CONNECTIONS, LIMIT_STREAMS*, LIMIT_PENDING_BYTES*, LIMIT_WATCHES*,
 *             LIMIT_RESPONSE_BUFFER_BYTES, LIMIT_UNSENT_GUARANTEED, LIMIT_REJECTION_LOG_MS.
 * See         test/unit/http/client_quota_test.c
 */
#ifndef HTTP_CLIENT_QUOTA_H
#define HTTP_CLIENT_QUOTA_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/assert.h"
#include "base/slice.h"

enum client_quota_kind {
    CLIENT_QUOTA_CONNS,
    CLIENT_QUOTA_STREAMS,
    CLIENT_QUOTA_PARTIAL_BYTES, /* memory of requests that are not complete */
    CLIENT_QUOTA_WATCHES,
    CLIENT_QUOTA_UNSENT_BYTES,   /* bytes of answers that wait for their clients */
    CLIENT_QUOTA_INFLIGHT_BYTES, /* bytes of complete requests that are not answered */
    CLIENT_QUOTA_KINDS
};

/* Which bound was passed. */
enum client_quota_status {
    CLIENT_QUOTA_OK,
    CLIENT_QUOTA_OVER_CONN,
    CLIENT_QUOTA_OVER_ADDRESS,
    CLIENT_QUOTA_OVER_GLOBAL,
    CLIENT_QUOTA_STALLED, /* no bound: what was begun did not go on (for the log) */
};

struct client_quota_limits {
    uint64_t guaranteed; /* so much a connection gets also when memory is short */
    uint64_t conn;
    uint64_t address;
    uint64_t global;
};

/* What flags and the machine say; 0: defaults. */
struct client_quota_options {
    uint64_t connections_max;
    uint64_t streams_max;       /* of one connection: --max-concurrent-streams */
    uint64_t request_bytes_max; /* the largest request that is taken */
    uint64_t memory_max;        /* of the whole process; all clients together have parts of it */
};

struct client_quota_table;
struct client_quota_account;

struct client_quota {
    struct client_quota_table *table; /* NULL: not joined */
    struct client_quota_account *account;
    uint64_t used[CLIENT_QUOTA_KINDS];
    bool is_user;          /* it counts for a user, for good */
    bool has_failed_login; /* the last password checked on this connection was wrong */
};

struct client_quota_table *client_quota_table_create(const struct client_quota_options *opts);
/* All connections have left. */
void client_quota_table_destroy(struct client_quota_table *s);
const struct client_quota_limits *client_quota_table_limits(const struct client_quota_table *s,
                                                            enum client_quota_kind kind);
/* Of all connections. */
uint64_t client_quota_table_used(const struct client_quota_table *s, enum client_quota_kind kind);

/* A connection from peer ("ip:port"; IPv6 addresses of one /64 are one address) is there: it counts
 * whatever the answer is, until it leaves. */
enum client_quota_status client_quota_join(struct client_quota *c, struct client_quota_table *s,
                                           const char *peer);
/* Gives back all it has.  Nothing when it has not joined. */
void client_quota_leave(struct client_quota *c);
bool client_quota_is_same_client(const struct client_quota *a, const struct client_quota *b);

/* What follows does nothing for a share that has not joined (client sessions, tests). */

/* Who is at the other end has proven to be this one: from here on the connection counts for him at
 * his address, and no longer for the address.  The first user stays: a proxy's are many. */
void client_quota_set_identity(struct client_quota *c, struct slice name, bool is_user);

/* Returns a number that identifies the client: the same for all its connections, also for later ones.
 * 0 for a share that has not joined. */
uint64_t client_quota_client_id(const struct client_quota *c);

/* n more count, whatever the answer is, until they are given back. */
enum client_quota_status client_quota_acquire(struct client_quota *c, enum client_quota_kind kind,
                                              uint64_t n);
void client_quota_release(struct client_quota *c, enum client_quota_kind kind, uint64_t n);
/* Only a look: OVER_* when more would be refused. */
enum client_quota_status client_quota_check(const struct client_quota *c,
                                            enum client_quota_kind kind);
/* Memory is short (or no longer): who has more than `own` gets no more, whatever is left. */
void client_quota_table_set_pressure(struct client_quota_table *s, bool is_under_pressure);
/* Somebody has got his part since the last call although there was no room: who has more than his
 * (client_quota_check) must give some back. */
bool client_quota_table_poll_overcommit(struct client_quota_table *s, enum client_quota_kind kind);
/* Of something else that all share, and of which each of this kind takes one: when bound of them are
 * taken, has this connection more than an equal part? */
bool client_quota_exceeds_fair_share(const struct client_quota *c, enum client_quota_kind kind,
                                     uint64_t limit);
/* More than half of what there is for all is used, or memory is short. */
bool client_quota_table_is_scarce(const struct client_quota_table *s, enum client_quota_kind kind);
/* All connections together are above the bound of all: nothing may go on, however little it is. */
bool client_quota_is_exhausted(const struct client_quota *c, enum client_quota_kind kind);
/* Something was refused or closed for want of room: a line in the log, at most one a kind and
 * LIMIT_REJECTION_LOG_MS. */
COLD void client_quota_log_rejection(struct client_quota *c, enum client_quota_kind kind,
                                     enum client_quota_status status, uint64_t now_ms);

#endif
