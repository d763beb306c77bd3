/* SPDX-License-Identifier: Apache-2.0
 *
 * Decoders for the requests of the Lock and Election services. Private to service.
 *
 * Decoded byte fields point into the message. On failure, the decoders return ERR_MALFORMED or
 * ERR_TRUNCATED and leave `out` unchanged.
 *
 * Source: client-api 1.5, 2.7. Tests: test/unit/service/lock_test.c.
 */
#ifndef SERVICE_ELECTION_REQ_H
#define SERVICE_ELECTION_REQ_H

#include "wire/kv.h"

/* LockRequest, CampaignRequest or LeaderRequest: {1: name, 2: lease, 3: value}. Missing fields are
 * empty. */
struct campaign_req {
    struct slice name;
    int64_t lease;
    struct slice value;
};

/* ProclaimRequest and ResignRequest{1: LeaderKey{1: name, 2: key, 3: rev, 4: lease}, 2: value}. */
struct leader_req {
    bool has_leader;
    struct slice key;
    int64_t rev;
    int64_t lease;
    struct slice value;
};

/* Decodes a LockRequest, CampaignRequest or LeaderRequest. */
MUST_USE int campaign_req_decode(struct slice msg, struct campaign_req *out);
/* Decodes a ProclaimRequest or ResignRequest. */
MUST_USE int leader_req_decode(struct slice msg, struct leader_req *out);

#endif
