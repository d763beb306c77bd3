/* SPDX-License-Identifier: Apache-2.0
 *
 * Renews a lease or looks up its TTL, on this member if it is the leader and otherwise through the
 * leader. Private to service.
 *
 *     leader:    submit to the local core
 *     follower:  POST /leases or /leases/internal to the leader
 *
 * After ERR_RPC_NOT_LEADER, a failed request or a change of the leader, it pauses and retries until
 * the request timeout. A lease's keys always come from this member. At most LEASE_FORWARDS_MAX
 * requests to the leader are in flight, and the others wait.
 *
 * A lease must not expire while writes succeed through this member. Writes need no new connection
 * to the leader, but the POST may. A renewal whose POST fails or is slow therefore also takes the
 * path of the writes, as a MsgReadIndex with a special context. Once a leader has responded that
 * way, renewals try it first. etcd treats the message as a read, which is harmless.
 *
 * Source: client-api 2.3, peer-protocol 2.13.
 */
#ifndef SERVICE_LEASE_FORWARD_H
#define SERVICE_LEASE_FORWARD_H

#include "service/service.h"

enum { LEASE_FORWARDS_MAX = 256 };

struct lease_forward;

struct lease_query {
    int64_t id;
    bool is_renewal;
    bool wants_keys; /* lookups only */
    /* Credentials for a renewal, borrowed until it ends. NULL skips the permission check. */
    const struct auth_credentials *caller;
    /* Identifies the client for its share of the request queue. Valid until the operation ends or
     * is canceled; may be NULL. */
    struct grpc_call *call;
};

/* Starts a renewal or lookup. Calls on_done once, never before returning, and then frees the
 * handle. `response` is borrowed, and NULL on error. A renewal sets only ttl_s.
 *
 * Errors: ERR_RPC_LEASE_NOT_FOUND, _NO_LEADER, _TIMEOUT, _TIMEOUT_WAIT_APPLIED, or an error of
 * admission to the core, such as _TOO_MANY_REQUESTS or _STOPPED. A renewal can also fail with
 * _NOT_PRIMARY_LESSOR or a permission error, and a lookup with _LEADER_CHANGED. */
struct lease_forward *lease_forward_start(struct service *s, const struct lease_query *q,
                                          void (*on_done)(void *user, int err,
                                                          const struct service_lease *response),
                                          void *user);
/* Cancels the operation. on_done is not called. */
void lease_forward_cancel(struct lease_forward *fwd);
/* Fails the operations that wait for the leader. */
void lease_forwards_stop(struct service *s);

/* Looks up a lease on this member (lease_ttl.c). Calls on_done once, possibly before returning.
 * `response` is borrowed, and NULL on error. Fails with ERR_RPC_LEASE_NOT_FOUND, or with
 * `not_primary_err` if that is not 0 and the lessor is not primary. */
void lease_ttl_lookup(struct service *s, const struct lease_query *q, int not_primary_err,
                      void (*on_done)(void *user, int err, const struct service_lease *response),
                      void *user);

#endif
