/* SPDX-License-Identifier: Apache-2.0
 *
 * The workloads of cairn_load. Each one builds requests and validates responses.
 *
 * To add a workload, add its two functions and a table row to load_op.c. Connections, timing and
 * reporting are independent of the workload.
 */
#ifndef BENCH_LOAD_OP_H
#define BENCH_LOAD_OP_H

#include "base/prng.h"
#include "load_conn.h"

/* State shared by all requests of a run. */
struct load_ops {
    struct prng prng;
    const char *prefix; /* prefix of every key */
    uint64_t keys;      /* keys are the prefix and a ten-digit number below this */
    uint64_t next;      /* next key number of the sequential workloads */
    uint64_t limit;     /* keys per list request */
    uint64_t batch;     /* puts per fill transaction */
    size_t value_bytes;
    uint8_t *values;     /* random bytes; each value is a slice of them */
    uint64_t *revisions; /* "kube": mod_revision of each object; 0 before its creation */
    struct buf message;  /* the request being built */
    struct buf inner;    /* scratch buffer for nested messages, like `op` */
    struct buf op;
};

struct load_op {
    const char *name;
    /* Builds a request in o->message. Returns its index into load_op_paths. */
    unsigned (*build)(struct load_ops *o, struct load_slot *s);
    /* Returns false if the response is wrong. May be NULL. */
    bool (*check)(struct load_ops *o, struct load_slot *s);
};

/* Seeds the generator and allocates the values of `op`. The option fields must already be set. */
void load_ops_init(struct load_ops *o, const struct load_op *op, uint64_t seed);
/* Frees the values and buffers. */
void load_ops_deinit(struct load_ops *o);
/* Returns the workload with this name, or NULL. */
const struct load_op *load_op_find(const char *name);
/* Returns the i-th workload, or NULL after the last one. */
const struct load_op *load_op_at(size_t i);
/* Builds a request to watch the prefix with prev_kv in o->message. Returns its index into
 * load_op_paths. */
unsigned load_op_build_watch(struct load_ops *o);
/* The gRPC method paths that the workloads use. */
extern const char *const load_op_paths[];

#endif
