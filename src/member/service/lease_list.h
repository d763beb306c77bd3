/* SPDX-License-Identifier: Apache-2.0
 *
 * service/lease_list: LeaseLeases (client-api 2.3).  Private to service.
 *
 * Problem     There may be a million leases, and anybody may ask for all of them thousands of times.
 * Design      A few are answered at once.  Else they are copied, and the work lane makes one answer
 *             for all who ask by then; who comes later is in the next one.
 * Ownership   The service owns the lists.
 * Limits      One such job at a time; an answer is refused as other large ones are (grpc_call_is_over_response_quota).
 */
#ifndef SERVICE_LEASE_LIST_H
#define SERVICE_LEASE_LIST_H

#include "lease/lessor.h"
#include "service/service.h"

struct lease_lists;

void lease_lists_create(struct service *s);
/* Behind the last call and job. */
void lease_lists_destroy(struct service *s);

/* Of the method. */
void lease_list_on_message(struct grpc_call *call, struct slice msg);
void lease_list_on_cancel(struct grpc_call *call, int err);

/* Somebody, who may read every key of these leases (lease.c). */
int service_check_lease_access(struct grpc_call *call, const struct lease_time *leases,
                               size_t count);

#endif
