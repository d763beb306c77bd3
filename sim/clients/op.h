/* SPDX-License-Identifier: Apache-2.0
 *
 * One client request: generates it, encodes it and checks its response for linearizability.
 *
 * Revisions make that check cheap. A write's response has the write's revision, and a read's
 * response has the revision that it observed. A response is correct if it matches the model at that
 * revision, and the revision lies between the highest one any client had seen when the request was
 * sent and the one committed when the response arrives. A history that satisfies this is
 * linearizable in revision order.
 *
 * Thread: single-threaded. See docs/internals/simulator.md and test/unit/sim/model_test.c.
 */
#ifndef SIM_CLIENTS_OP_H
#define SIM_CLIENTS_OP_H

#include "sim/run.h"

struct run_op {
    struct run *run;
    enum run_op_kind kind;
    unsigned client;
    unsigned number;
    const char *method;
    struct buf message;
    bool is_keepalive_stream;
    bool is_serializable;
    int64_t acked_rev;         /* run.acked_rev when the request was sent */
    raft_index min_read_index; /* the target's, at that time; UINT64_MAX if it was down */
    uint64_t sent_ns;
    char key[16], end[16], value_tag[24];
    int64_t rev; /* revision to read or to compact at */
    int64_t lease_id, ttl_s;
    struct wire_range_req range; /* for a get; points to `key` and `end` */
    bool is_streamed;            /* uses RangeStream */
    struct run_auth_client auth;
    uint32_t which; /* enum wire_internal_field of its entry; 0 if it is not proposed */
    int user;       /* for a login */
    char password[16];
    struct slice hash; /* bcrypt hash that `password` was last checked against */
    bool password_matches;
    struct arena arena; /* holds values, the transaction and the decoded response */
    struct wire_txn_req txn;
};

/* Generates request `number` of `client`, to be sent to `slot`. Release it with op_deinit. */
void op_draw(struct run *r, struct run_op *op, const struct run_slot *slot, unsigned client,
             unsigned number);
/* Frees the request's buffers. */
void op_deinit(struct run_op *op);
/* Checks a successful response and fails the run if it is wrong. For a streamed range, `response`
 * is the concatenation of all RangeResponses. */
void op_check_response(struct run *r, struct run_op *op, struct slice response);
/* Checks that the error with this code and message is justified. */
void op_check_error(struct run *r, struct run_op *op, enum grpc_code code, struct slice text);
/* Defined in failover.c. */
struct grpc_status;
/* Fails the run if a write was lost although the only faults are graceful shutdowns and leadership
 * transfers. `was_connected`: the member had accepted the connection. */
void failover_check_error(struct run *r, const struct run_op *op, const struct grpc_status *status,
                          bool was_connected);
/* Returns the name used in traces and statistics. */
const char *op_name(enum run_op_kind kind);

#endif
