/* SPDX-License-Identifier: Apache-2.0
 *
 * Counts the messages and top-level protobuf fields in a stream of gRPC responses, without storing
 * them.
 *
 * It is a byte-wise state machine that skips length-delimited bodies. A watch event therefore costs
 * a few instructions, regardless of its size and of frame boundaries.
 */
#ifndef BENCH_LOAD_COUNT_H
#define BENCH_LOAD_COUNT_H

#include <stdint.h>

#include "base/slice.h"

enum { LOAD_COUNT_FIELDS = 16 };

struct load_count {
    uint8_t head[5]; /* the gRPC message prefix */
    unsigned head_len;
    uint32_t message_left; /* bytes remaining in the current message */
    uint64_t varint;       /* the varint being decoded */
    unsigned shift;
    unsigned field;                     /* field whose value is being read; 0 while reading a tag */
    uint64_t skip;                      /* bytes remaining in a length-delimited field */
    uint64_t messages;                  /* complete messages so far */
    uint64_t fields[LOAD_COUNT_FIELDS]; /* occurrences, by field number */
    uint64_t values[LOAD_COUNT_FIELDS]; /* last value of each varint field */
    bool is_body;
};

/* Consumes the next bytes of the stream. `n` must start zeroed. Exits on an unsupported tag. */
void load_count_feed(struct load_count *n, struct slice data);

#endif
