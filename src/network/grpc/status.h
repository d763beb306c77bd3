/* SPDX-License-Identifier: Apache-2.0
 *
 * Encodings of the gRPC header values: grpc-status, grpc-message, grpc-timeout and binary metadata.
 *
 * All functions are pure and may be called on any thread.
 */
#ifndef GRPC_STATUS_H
#define GRPC_STATUS_H

#include "base/buf.h"
#include "base/err.h"

/* Appends `text` as a grpc-message value: '%' and bytes outside 0x20-0x7E become %XX in upper-case
 * hex. */
void grpc_message_encode(struct buf *out, struct slice text);
/* Appends the decoded form of a grpc-message value. A '%' without two hex digits is kept. */
void grpc_message_decode(struct buf *out, struct slice wire);

enum { GRPC_TIMEOUT_BYTES = 10 }; /* 8 digits, unit, NUL */

/* Parses a grpc-timeout value such as "100m" into nanoseconds, saturating at UINT64_MAX. Returns 0,
 * or ERR_MALFORMED with grpc-go's text appended to `error`. */
MUST_USE int grpc_timeout_parse(struct slice s, uint64_t *out_ns, struct buf *error);
/* Formats `ms` as a grpc-timeout value, rounded up in the finest unit that fits in 8 digits. */
void grpc_timeout_format(char out[GRPC_TIMEOUT_BYTES], uint64_t ms);

/* Parses a grpc-status value. Anything but 0 to 16 gives UNKNOWN. */
enum grpc_code grpc_code_parse(struct slice s);
/* Returns the gRPC code for an HTTP response without grpc-status, following the gRPC
 * specification. */
enum grpc_code grpc_code_from_http(int status);

/* Appends the decoded value of a "-bin" header. Padding is optional. Errors and *out_bad_at are
 * those of base64_decode. */
MUST_USE int grpc_base64_decode(struct buf *out, struct slice s, size_t *out_bad_at);

/* A status with which this layer fails a call. */
struct grpc_error {
    enum grpc_code code;
    char text[256]; /* truncated if longer */
};

/* Sets the code and the formatted text of *e. */
PRINTF_LIKE(3, 4)
COLD void grpc_error_set(struct grpc_error *e, enum grpc_code code, const char *fmt, ...);

#endif
