/* SPDX-License-Identifier: Apache-2.0
 *
 * LeaseLeases, which lists all leases (client-api 2.3). Private to service.
 *
 * There may be a million leases, and thousands of concurrent requests for the list. A short list is
 * returned at once. A long list is copied, and one job on the worker pool builds a response that
 * all waiting calls share. Calls that arrive meanwhile wait for the next job. Like other large
 * responses, it is rejected if the client has a backlog (grpc_call_is_over_response_quota).
 */
#ifndef SERVICE_LEASE_LIST_H
#define SERVICE_LEASE_LIST_H

#include "lease/lessor.h"
#include "service/service.h"

struct lease_lists;

/* Creates s->lease_lists. */
void lease_lists_create(struct service *s);
/* Frees s->lease_lists. All calls and jobs must have ended. */
void lease_lists_destroy(struct service *s);

/* Handles LeaseLeases. */
void lease_list_on_message(struct grpc_call *call, struct slice msg);
/* Stops waiting for the list. */
void lease_list_on_cancel(struct grpc_call *call, int err);

/* Returns 0 if authentication is off, or if the caller is authenticated and may read every key of
 * these leases (lease.c). */
int service_check_lease_access(struct grpc_call *call, const struct lease_time *leases,
                               size_t count);

#endif
