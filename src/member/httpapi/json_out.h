/* SPDX-License-Identifier: Apache-2.0
 *
 * Streaming transcoder from protobuf wire format to JSON.
 *
 * A response can be gigabytes, so it is never buffered as a whole. The caller begins a message and
 * feeds its bytes in chunks of any size, and the JSON is appended to a buffer. The input must look
 * like the output of the member's own services: fields in order of number, and each singular field
 * at most once. Unknown fields and fields with default values are omitted.
 *
 * Messages may nest JSON_OUT_DEPTH_MAX levels deep. A string field (unlike a bytes field) is
 * buffered until it is complete, up to JSON_OUT_STRING_MAX bytes.
 *
 * Thread: any, one at a time. Source: client-api 5.1. Tests: test/unit/httpapi/json_out_test.c.
 */
#ifndef HTTPAPI_JSON_OUT_H
#define HTTPAPI_JSON_OUT_H

#include "base/err.h"
#include "httpapi/desc.h"

enum { JSON_OUT_DEPTH_MAX = 300, JSON_OUT_STRING_MAX = 1 << 20 };

struct json_out_frame;

struct json_out {
    struct buf *out;
    struct json_out_frame *frames;
    size_t depth, cap;              /* of `frames`; depth 0 means that the message is complete */
    const struct json_field *field; /* current field; NULL if it is unknown */
    int state;
    unsigned wire_type;
    unsigned shift;
    uint64_t varint;    /* the varint being decoded */
    uint64_t remaining; /* bytes left in the current bytes, string or skipped field */
    uint8_t carry[3];   /* input bytes of an incomplete base64 group */
    size_t carry_len;
    struct buf text;
    bool is_html_escaped; /* escape < > & as \u003c and so on, like encoding/json */
};

/* Initializes a transcoder, which can convert several messages in sequence. */
void json_out_init(struct json_out *o, bool is_html_escaped);
/* Frees the transcoder's memory. */
void json_out_deinit(struct json_out *o);
/* Begins a message of type `m` and `len` encoded bytes. The previous message must be complete.
 * `out` receives the JSON and is borrowed until the message is complete. */
void json_out_begin(struct json_out *o, const struct json_message *m, uint64_t len,
                    struct buf *out);
/* Transcodes the next bytes of the message. Returns ERR_MALFORMED or ERR_LIMIT on failure, after
 * which the output is unusable. */
MUST_USE int json_out_feed(struct json_out *o, struct slice bytes);
/* Returns true if no message is in progress. */
bool json_out_is_done(const struct json_out *o);
/* Appends `s` as a quoted JSON string, escaped like encoding/json if `is_html_escaped`, otherwise
 * like protojson. */
void json_out_string(struct buf *out, struct slice s, bool is_html_escaped);

#endif
