/* SPDX-License-Identifier: Apache-2.0
 *
 * httpapi/json_in_internal: what json_in.c and json_in_v1.c share.  Private to the two.
 */
#ifndef HTTPAPI_JSON_IN_INTERNAL_H
#define HTTPAPI_JSON_IN_INTERNAL_H

#include "httpapi/json_in.h"

/* Bytes of the value that begins at the start of s (which is checked JSON). */
size_t json_value_length(struct slice s);
struct slice json_skip_whitespace(struct slice s);

enum { PB_VARINT = 0, PB_BYTES = 2 };

void json_put_tag(struct buf *out, const struct json_field *f, unsigned wire);
/* A field with a varint; zero is left out where the form leaves it out. */
void json_put_varint(struct buf *out, const struct json_field *f, uint64_t v);
void json_put_bytes(struct buf *out, const struct json_field *f, struct slice s);
/* What stands behind mark gets its length in front. */
void json_insert_length(struct buf *out, size_t mark);

int json_to_proto_v1(const struct json_message *m, struct slice value, struct buf *out,
                     struct buf *error);

#endif
