/* SPDX-License-Identifier: Apache-2.0
 *
 * Helpers shared by json_in.c and json_in_v1.c.
 */
#ifndef HTTPAPI_JSON_IN_INTERNAL_H
#define HTTPAPI_JSON_IN_INTERNAL_H

#include "httpapi/json_in.h"

/* Returns the length in bytes of the value at the start of `s`, which must be valid JSON. */
size_t json_value_length(struct slice s);
/* Returns `s` without leading JSON whitespace. */
struct slice json_skip_whitespace(struct slice s);

enum { PB_VARINT = 0, PB_BYTES = 2 };

/* Appends the field's tag with the given wire type. */
void json_put_tag(struct buf *out, const struct json_field *f, unsigned wire);
/* Appends a varint field. A zero is omitted unless the field is repeated or part of a oneof. */
void json_put_varint(struct buf *out, const struct json_field *f, uint64_t v);
/* Appends a length-delimited field. An empty value is omitted like a zero. */
void json_put_bytes(struct buf *out, const struct json_field *f, struct slice s);
/* Inserts, at offset `mark`, the varint length of the bytes that follow it. */
void json_insert_length(struct buf *out, size_t mark);

/* json_to_proto for JSON_DIALECT_V1. */
int json_to_proto_v1(const struct json_message *m, struct slice value, struct buf *out,
                     struct buf *error);

#endif
