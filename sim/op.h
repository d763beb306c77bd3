/* SPDX-License-Identifier: Apache-2.0
 *
 * sim/op: one request of a client: drawn, encoded, and its answer judged.
 *
 * Problem     The history of all clients must be linearizable.
 * Design      Revisions make that easy to tell: a write's answer names its own revision, a read's
 *             the one that it shows. So an answer is right when it is what the model has at that
 *             revision, and that revision is not below what any client had seen when it asked, nor
 *             above what is committed when the answer comes. Every history with such revisions is
 *             linearizable in their order, and no other history is right.
 * Ownership   op_draw .. op_deinit. Thread one.
 * See         docs/simulator.md, test/unit/sim/model_test.c.
 */
#ifndef SIM_OP_H
#define SIM_OP_H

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
    int64_t acked_rev;         /* when it was asked */
    raft_index min_read_index; /* of its member, then; UINT64_MAX: it was down */
    uint64_t sent_ns;
    char key[16], end[16], value_tag[24];
    int64_t rev; /* asked for; or of a compaction */
    int64_t lease_id, ttl_s;
    struct wire_range_req range; /* of a get; its key and end are those above */
    bool is_streamed;            /* its answer comes in several messages */
    struct run_auth_client auth;
    uint32_t which; /* of its entry (enum wire_internal_field); 0: it has none */
    int user;       /* of a login */
    char password[16];
    struct slice hash; /* that it was last compared with */
    bool password_matches;
    struct arena arena; /* of the transaction */
    struct wire_txn_req txn;
};

/* slot: who will be asked. */
void op_draw(struct run *r, struct run_op *op, const struct run_slot *slot, unsigned client,
             unsigned number);
void op_deinit(struct run_op *op);
/* The whole answer of a successful request; a streamed one: its RangeResponses, one behind the
 * other. */
void op_check_response(struct run *r, struct run_op *op, struct slice response);
/* It failed with this text: was that right? */
void op_check_error(struct run *r, struct run_op *op, enum grpc_code code, struct slice text);
/* failover.c: the same, where nothing has happened that may fail a write.  was_up: the member had
 * accepted the connection. */
struct grpc_status;
void failover_check_error(struct run *r, const struct run_op *op, const struct grpc_status *status,
                          bool was_connected);
const char *op_name(enum run_op_kind kind);

#endif
