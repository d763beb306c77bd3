/* SPDX-License-Identifier: Apache-2.0
 *
 * Descriptors for the JSON gateway: the fields of each protobuf message, the values of each enum,
 * and the routes from URL paths to gRPC methods.
 *
 * routes.def is written by hand. tools/generate/api_tables.py generates messages.def from api/. These tables
 * drive both transcoders, so no other code knows a field.
 *
 * Thread: any, because all data is constant. Source: client-api part 1 and 5.1.
 */
#ifndef HTTPAPI_DESC_H
#define HTTPAPI_DESC_H

#include "base/buf.h"
#include "base/slice.h"
#include "grpc/grpc.h"

enum json_type {
    JSON_TYPE_BOOL,
    JSON_TYPE_INT32,
    JSON_TYPE_INT64,
    JSON_TYPE_UINT32,
    JSON_TYPE_UINT64,
    JSON_TYPE_STRING,
    JSON_TYPE_BYTES,
    JSON_TYPE_ENUM,
    JSON_TYPE_MESSAGE,
};

enum json_cardinality { JSON_SINGLE, JSON_REPEATED, JSON_ONEOF };

enum json_message_id {
#define MESSAGE(id, name, oneof, ...) JSON_MSG_##id,
#include "httpapi/messages.def"
#undef MESSAGE
    JSON_MSG_COUNT
};

enum json_enum_id {
#define ENUM(id, name, ...) JSON_ENUM_##id,
#include "httpapi/messages.def"
#undef ENUM
    JSON_ENUM_COUNT
};

enum { JSON_FIELDS_MAX = 20 /* per message */ };

struct json_field {
    const char *name; /* as in the .proto file */
    uint16_t number;
    uint8_t type;        /* enum json_type */
    uint8_t cardinality; /* enum json_cardinality */
    uint8_t type_id;     /* json_message_id or json_enum_id, depending on `type` */
};

struct json_message {
    const char *name;
    const char *oneof;               /* name of its oneof, or "" */
    const struct json_field *fields; /* sorted by field number */
    size_t count;
};

struct json_enum_value {
    int32_t number;
    const char *name;
};

struct json_enum {
    const char *name;
    const struct json_enum_value *values;
    size_t count;
};

struct json_route {
    const char *path;   /* "/v3/kv/range" */
    const char *method; /* "/etcdserverpb.KV/Range" */
    enum grpc_kind kind;
    enum json_message_id request, response;
};

/* Returns the descriptor of a message. */
const struct json_message *json_message_at(enum json_message_id id);
/* Returns the descriptor of an enum. */
const struct json_enum *json_enum_at(enum json_enum_id id);
/* Finds a field by its .proto name or its lowerCamelCase name. Returns NULL if there is none. */
const struct json_field *json_field_by_name(const struct json_message *m, struct slice name);
/* Finds a field by number. Returns NULL if there is none. */
const struct json_field *json_field_by_number(const struct json_message *m, uint32_t number);
/* Appends the lowerCamelCase name of the field. */
void json_field_append_camel_name(const struct json_field *f, struct buf *out);
/* Returns the name of an enum value, or NULL if the number is unknown. */
const char *json_enum_name(const struct json_enum *e, int32_t number);
/* Looks up an enum value by name. Returns false if the name is unknown. */
bool json_enum_number(const struct json_enum *e, struct slice name, int32_t *out);
/* Returns the route for a decoded path such as "/v3/kv/range", or NULL. */
const struct json_route *json_route_find(struct slice path);
/* Returns the number of routes. */
size_t json_route_count(void);
/* Returns route `i`, which must be below json_route_count(). */
const struct json_route *json_route_at(size_t i);

#endif
