/* SPDX-License-Identifier: Apache-2.0
 *
 * service/lease_forward: one lease renewed or looked at, here or by the leader (client-api 2.3,
 * peer-protocol 2.13).  Private to service.
 *
 *     leads here: own core --NOT_LEADER--+
 *     else: the leader's /leases or /leases/internal --no use--> pause --> again   until T is over
 *           its keys: as this member has them
 *
 * Ownership   The asker holds the ask until on_done (once, never from inside start); cancel ends it
 *             without on_done.
 * Limits      LEASE_FORWARDS_MAX questions to the leader at a time; others wait for their turn.
 * Failure     ERR_RPC_LEASE_NOT_FOUND, _NO_LEADER, _TIMEOUT, _TIMEOUT_WAIT_APPLIED, _STOPPED; a
 *             renewal also _NOT_PRIMARY_LESSOR and why it is not permitted, a look _LEADER_CHANGED.
 */
#ifndef SERVICE_LEASE_FORWARD_H
#define SERVICE_LEASE_FORWARD_H

#include "service/service.h"

enum { LEASE_FORWARDS_MAX = 256 };

struct lease_forward;

struct lease_query {
    int64_t id;
    bool is_renewal;
    bool wants_keys; /* not of a renewal */
    /* Who renews; lives as long as the ask. NULL: another member, which has looked at it. */
    const struct auth_credentials *caller;
    struct grpc_call
        *call; /* for its share of the queue; valid until the ask is canceled; or NULL */
};

/* answer: borrowed, NULL when err is not 0; of a renewal only ttl_s. */
struct lease_forward *lease_forward_start(struct service *s, const struct lease_query *q,
                                          void (*on_done)(void *user, int err,
                                                          const struct service_lease *response),
                                          void *user);
void lease_forward_cancel(struct lease_forward *fwd);
/* Ends those that wait for the leader. */
void lease_forwards_stop(struct service *s);

/* lease_ttl.c: the lease as this member knows it, to on_done, from inside or later.  not_primary_err:
 * why not, when it does not lead; 0: that does not matter. */
void lease_ttl_lookup(struct service *s, const struct lease_query *q, int not_primary_err,
                      void (*on_done)(void *user, int err, const struct service_lease *response),
                      void *user);

#endif
