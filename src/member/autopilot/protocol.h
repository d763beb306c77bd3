/* SPDX-License-Identifier: Apache-2.0
 *
 * The messages of POST /cairn/join (api/join.proto), for the caller and for the member that
 * responds.
 *
 * Ownership: decoded strings are in the caller's arena. Thread: any.
 * See docs/internals/join.md; test/fuzz/join_fuzz.c.
 */
#ifndef AUTOPILOT_PROTOCOL_H
#define AUTOPILOT_PROTOCOL_H

#include "net/http_request.h"
#include "wire/join.pb-c.h"
#include "wire/pb.h"

#define AUTOPILOT_NO_QUORUM_ADVICE                                                                 \
    "Start the members that still have their data. If most members have lost it, see "             \
    "docs/how-to/disaster-recovery.md"

/* Decodes and validates a request. Returns 0, or an error if it is neither a complete request for
 * admission nor one of a learner. */
MUST_USE int autopilot_request_decode(struct slice body, struct arena *arena,
                                      Cairnpb__JoinRequest *out);

/* Returns the HTTP request, which borrows from the empty `body`. The caller adds env, tls, the URLs,
 * url_timeout_ms and the callback. */
struct net_request autopilot_request_encode(const Cairnpb__JoinRequest *request,
                                            uint64_t cluster_id, struct buf *body);

/* Decodes the response of the member at `url`. Every failure becomes out->reason, which then starts
 * with that URL. out->leader_url is a valid URL or "". */
void autopilot_response_decode(const struct net_response *response, const char *url,
                               struct arena *arena, Cairnpb__JoinResponse *out);

/* Appends why a request for one of Cairn's peer endpoints failed, or had a status other than 200,
 * and the remedy. */
void autopilot_failure_describe(const struct net_response *response, struct buf *out);

#endif
