/* SPDX-License-Identifier: Apache-2.0
 *
 * One operation of a recorded client history: its request, its response and its output line.
 *
 * A line has twelve tab-separated columns:
 *
 *     client  call us  return us  put|get|cas  key  value  expected  outcome
 *     revision  seen value  seen version  error
 *
 * Times are from the machine's monotonic clock. "-" means absent. The outcome is `ok` (for a cas:
 * it matched), `no` (a cas that did not match) or `unknown` (it may have taken effect, or may
 * still).
 *
 * Thread: any.
 */
#ifndef TEST_HISTORY_OP_H
#define TEST_HISTORY_OP_H

#include "base/buf.h"

enum history_kind { HISTORY_PUT, HISTORY_GET, HISTORY_CAS };

enum { HISTORY_TEXT_MAX = 64 };

struct history_op {
    unsigned client;
    enum history_kind kind;
    char key[HISTORY_TEXT_MAX];
    char value[HISTORY_TEXT_MAX];    /* put and cas: the value to write */
    char expected[HISTORY_TEXT_MAX]; /* cas: "-" if the key must not exist */
    uint64_t call_us;
    uint64_t return_us;
    /* From the response. */
    bool has_response;
    bool has_matched;
    int64_t revision;
    char seen[HISTORY_TEXT_MAX]; /* get or failed cas: the value read, or "-" */
    int64_t seen_version;
};

/* Returns the gRPC method path. */
const char *history_method(enum history_kind kind);
/* Appends the encoded request to `out`. */
void history_request(const struct history_op *op, struct buf *out);
/* Stores the response in `op`. Returns false, and leaves `op` unchanged, if `msg` is not a valid
 * response. */
bool history_parse_response(struct history_op *op, struct slice msg);
/* Appends the operation's line to `out`. `error` is empty if there was a response. */
void history_line(const struct history_op *op, struct slice error, struct buf *out);

#endif
