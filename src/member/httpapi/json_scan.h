/* SPDX-License-Identifier: Apache-2.0
 *
 * Incremental JSON scanner. It validates input that arrives in chunks and finds the end of each
 * value, with the error texts of Go's encoding/json.
 *
 * The scanner is a state machine that consumes one byte per step and keeps its state between
 * chunks, so it reads no byte twice. The caller owns and buffers the input. Nesting is limited to
 * JSON_SCAN_DEPTH_MAX levels, as in Go.
 *
 * Thread: any, one at a time. Source: client-api 5.2, 5.3. Tests:
 * test/unit/httpapi/json_scan_test.c.
 */
#ifndef HTTPAPI_JSON_SCAN_H
#define HTTPAPI_JSON_SCAN_H

#include "base/buf.h"

enum { JSON_SCAN_DEPTH_MAX = 10000, JSON_SCAN_ERROR_BYTES = 96 };

enum json_scan_result {
    JSON_SCAN_MORE,  /* the value is incomplete */
    JSON_SCAN_VALUE, /* a complete value was found */
    JSON_SCAN_EMPTY, /* the input ended after only whitespace */
    JSON_SCAN_ERROR, /* see json_scan.error */
};

struct json_scan {
    size_t offset; /* bytes scanned so far */
    size_t start;  /* offset of the value's first byte */
    int state;
    struct buf stack; /* one byte per open object or array */
    char error[JSON_SCAN_ERROR_BYTES];
};

/* Initializes a scanner. */
void json_scan_init(struct json_scan *s);
/* Frees the scanner's memory. */
void json_scan_deinit(struct json_scan *s);
/* Prepares for the next value. Offsets restart at 0. */
void json_scan_reset(struct json_scan *s);
/* Continues scanning. `in` is all input since the last reset, with the bytes already scanned
 * unchanged. `is_end` means that no more input follows. After JSON_SCAN_VALUE, the value is
 * in[s->start, s->offset). */
enum json_scan_result json_scan_next(struct json_scan *s, struct slice in, bool is_end);
/* Checks that `in` is exactly one JSON value, as json.Unmarshal does. Returns 0, or ERR_MALFORMED
 * with Go's message appended to `error`. */
MUST_USE int json_validate(struct slice in, struct buf *error);

#endif
