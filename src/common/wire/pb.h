/* SPDX-License-Identifier: Apache-2.0
 *
 * Packs and unpacks the structs that protoc-c generates (api/<name>.proto -> wire/<name>.pb-c.h).
 *
 * Unlike etcd's Go decoder, protobuf-c's unpacker rejects groups and unexpected wire types and does
 * not validate UTF-8. It also allocates every field separately and has no memory limit. This
 * unpacker uses protobuf-c's descriptors with Go's rules: unknown fields and groups are dropped,
 * the last value of a scalar wins, repeated sub-messages merge, oneof members replace each other,
 * and repeated scalars may be packed or not.
 *
 * Thread: any. Link with proto_dep. See client-api part 1; test/unit/wire/pb_test.c.
 */
#ifndef WIRE_PB_H
#define WIRE_PB_H

#include <protobuf-c/protobuf-c.h>

#include "base/arena.h"
#include "base/buf.h"
#include "base/slice.h"

enum { WIRE_PB_ARENA_MAX = 64 << 20 };

/* Decodes `in` into the caller's struct, which must have the type that `desc` describes:
 *
 *     Etcdserverpb__AlarmRequest req;
 *     err = wire_pb_unpack(&etcdserverpb__alarm_request__descriptor, in, a, &req.base);
 *
 * All data is copied into `a`, so `in` may be freed afterward. Never call protobuf-c's
 * free_unpacked on the result.
 *
 * Returns ERR_MALFORMED (also for a string with invalid UTF-8 or a NUL), ERR_TRUNCATED, ERR_LIMIT
 * (beyond WIRE_TXN_DEPTH_MAX or WIRE_PB_ARENA_MAX) or ERR_NOMEM. */
MUST_USE int wire_pb_unpack(const ProtobufCMessageDescriptor *desc, struct slice in,
                            struct arena *a, ProtobufCMessage *out);

/* Like wire_pb_unpack, but `bytes` fields point into `in`. */
MUST_USE int wire_pb_unpack_borrowed(const ProtobufCMessageDescriptor *desc, struct slice in,
                                     struct arena *a, ProtobufCMessage *out);

/* Copies `text` into `a` for a `string` field. Each NUL or byte of invalid UTF-8 becomes '?',
 * because a decoder would reject the whole message. */
char *wire_pb_string(struct arena *a, struct slice text);
/* Returns the encoded size of `m`. */
size_t wire_pb_size(const ProtobufCMessage *m);
/* Appends the encoding of `m` to `out`. */
void wire_pb_append(struct buf *out, const ProtobufCMessage *m);

/* Converts a slice to a protobuf-c bytes field without copying. */
static inline ProtobufCBinaryData wire_pb_bytes(struct slice s)
{
    return (ProtobufCBinaryData){.len = s.len, .data = (uint8_t *)(uintptr_t)s.data};
}

/* Converts a protobuf-c bytes field to a slice without copying. */
static inline struct slice wire_pb_slice(ProtobufCBinaryData b)
{
    return slice_make(b.data, b.len);
}

#endif
