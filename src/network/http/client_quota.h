/* SPDX-License-Identifier: Apache-2.0
 *
 * Per-client quotas on a server's connections, streams, watches and buffer memory.
 *
 * They keep one client from starving the others or exhausting the process's descriptors or memory.
 * Usage is counted per connection, per client and globally. A client is an IP address, subdivided
 * by authenticated identity (certificate name or user).
 *
 * Resources are shared max-min fairly. The per-connection limit is strict. Below the client and
 * global limits, every request is admitted. At a limit, only consumers under their fair share are
 * admitted, and net/eviction.c disconnects the largest consumer.
 *
 * Connections are shared between addresses, not clients, because a new connection has no identity
 * yet.
 *
 * Invariant I1: a client's usage is the sum of the usage of its connections.
 * Ownership: the server owns the table. Each connection embeds a struct client_quota, from join to
 * leave.
 * Limits: LIMIT_CONNECTIONS, LIMIT_STREAMS*, LIMIT_PENDING_BYTES*, LIMIT_WATCHES*,
 * LIMIT_RESPONSE_BUFFER_BYTES, LIMIT_UNSENT_GUARANTEED, LIMIT_FORWARDED_CALLS.
 * Thread: the server's event loop.
 * See test/unit/http/client_quota_test.c.
 */
#ifndef HTTP_CLIENT_QUOTA_H
#define HTTP_CLIENT_QUOTA_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/assert.h"
#include "base/list.h"
#include "base/slice.h"

enum client_quota_kind {
    CLIENT_QUOTA_CONNS,
    CLIENT_QUOTA_STREAMS,
    CLIENT_QUOTA_PARTIAL_BYTES, /* memory held by incomplete requests */
    CLIENT_QUOTA_WATCHES,
    CLIENT_QUOTA_UNSENT_BYTES,    /* responses that the client has not read */
    CLIENT_QUOTA_INFLIGHT_BYTES,  /* complete requests that have no response yet */
    CLIENT_QUOTA_FORWARDED_CALLS, /* calls of a proxy that need a stream to a member */
    CLIENT_QUOTA_KINDS
};

/* Result of a quota check: which limit was exceeded. */
enum client_quota_status {
    CLIENT_QUOTA_OK,
    CLIENT_QUOTA_OVER_CONN,
    CLIENT_QUOTA_OVER_ADDRESS, /* above its fair share at the client limit or the global limit */
    CLIENT_QUOTA_OVER_GLOBAL,  /* memory is short, or the connection limit is reached */
    CLIENT_QUOTA_STALLED,      /* not a limit: a request timed out; only for logging */
};

struct client_quota_limits {
    uint64_t guaranteed; /* per connection, even under memory pressure */
    uint64_t conn;
    uint64_t address;
    uint64_t global;
};

/* Inputs for computing the limits. 0 selects the default. */
struct client_quota_options {
    uint64_t connections_max;
    uint64_t streams_max;       /* per connection: --max-concurrent-streams */
    uint64_t request_bytes_max; /* largest accepted request */
    uint64_t memory_max;        /* bytes for the whole process; the limits are fractions of it */
};

struct client_quota_table;
struct client_quota_account;
struct client_quota_address;

/* The usage of one connection. */
struct client_quota {
    struct client_quota_table *table; /* NULL: not joined */
    struct client_quota_account *account;
    uint64_t used[CLIENT_QUOTA_KINDS];
    struct client_quota_address *address; /* NULL: exempt from eviction */
    struct list_node address_node;        /* in the list of client_quota_eviction_candidates */
    bool is_user;                         /* assigned to a user, permanently */
    bool has_failed_login; /* the last password checked on this connection was wrong */
};

/* Creates the quota table of a server. */
struct client_quota_table *client_quota_table_create(const struct client_quota_options *opts);
/* Frees the table, which may be NULL. All connections must have left. */
void client_quota_table_destroy(struct client_quota_table *s);
/* Returns the total usage of all connections. */
uint64_t client_quota_table_used(const struct client_quota_table *s, enum client_quota_kind kind);

/* Registers a connection from `peer` ("ip:port"; an IPv6 /64 counts as one address). It is counted
 * until client_quota_leave, even if the result is not OK. */
enum client_quota_status client_quota_join(struct client_quota *c, struct client_quota_table *s,
                                           const char *peer);
/* Releases everything that the connection holds. Does nothing if it has not joined. */
void client_quota_leave(struct client_quota *c);
/* Returns the connections of the address that must give one up, because `c` has just joined above
 * the connection limit. That is the address with the most connections. It is the address of `c` if
 * no other has more, unless `c` is its only connection.
 *
 * The list is linked through address_node, oldest first, and is never empty. The caller may reorder
 * it. It is valid until one of its connections leaves or is exempted. */
struct list *client_quota_eviction_candidates(const struct client_quota *c);
/* Returns how many eviction candidates the connection's address has, or 0 if it is exempt. */
size_t client_quota_address_count(const struct client_quota *c);
/* Stops counting the connection for its address and removes it from the eviction candidates. It
 * still counts against the limits. Idempotent. */
void client_quota_exempt_from_eviction(struct client_quota *c);

/* The following functions do nothing for a quota that is NULL or has not joined (client sessions,
 * tests). */

/* Moves the connection to the account of the authenticated `name` at its address. The first user is
 * permanent, because a proxy's connection carries many users. */
void client_quota_set_identity(struct client_quota *c, struct slice name, bool is_user);

/* Returns a number that identifies the client. It is the same for all its connections, including
 * later ones, and 0 for a quota that has not joined. */
uint64_t client_quota_client_id(const struct client_quota *c);

/* Charges `n` units and checks the limits. The charge stays until it is released, even if the
 * result is not OK. */
enum client_quota_status client_quota_acquire(struct client_quota *c, enum client_quota_kind kind,
                                              uint64_t n);
/* Releases `n` previously acquired units. */
void client_quota_release(struct client_quota *c, enum client_quota_kind kind, uint64_t n);
/* Checks the current usage against the limits without charging anything. */
enum client_quota_status client_quota_check(const struct client_quota *c,
                                            enum client_quota_kind kind);
/* Sets whether memory is short. If so, connections above their guaranteed amount are over quota. */
void client_quota_table_set_pressure(struct client_quota_table *s, bool is_under_pressure);
/* Returns whether a charge was admitted above a limit since the previous call, because its owner
 * was under its fair share. The caller should then evict a connection that fails
 * client_quota_check. */
bool client_quota_table_poll_overcommit(struct client_quota_table *s, enum client_quota_kind kind);
/* For another shared resource with `limit` units, one per unit of `kind`: returns whether both the
 * client and this connection use more than their fair share. */
bool client_quota_exceeds_fair_share(const struct client_quota *c, enum client_quota_kind kind,
                                     uint64_t limit);
/* Returns whether a new call on this connection must be rejected for lack of memory. That is the case
 * if the server's `open_calls` and unread responses use a quarter of memory_max, and the connection
 * exceeds its fair share of a small reserve of calls. */
bool client_quota_exceeds_call_memory(const struct client_quota *c, uint64_t open_calls);
/* Returns whether more than half of the global limit is used, or memory is short. */
bool client_quota_table_is_scarce(const struct client_quota_table *s, enum client_quota_kind kind);
/* Returns whether the total usage exceeds the global limit. */
bool client_quota_is_exhausted(const struct client_quota *c, enum client_quota_kind kind);
/* Logs a rejection or an eviction, at most once per kind every LIMIT_REJECTION_LOG_MS. */
COLD void client_quota_log_rejection(struct client_quota *c, enum client_quota_kind kind,
                                     enum client_quota_status status, uint64_t now_ms);

#endif
