/* SPDX-License-Identifier: Apache-2.0
 *
 * Decoders that merge into an existing message, as protobuf requires when a sub-message occurs
 * twice. Private to src/common/wire.
 *
 * On failure the target's contents are unspecified, but safe to use.
 */
#ifndef WIRE_MERGE_INTERNAL_H
#define WIRE_MERGE_INTERNAL_H

#include "wire/kv.h"

/* Merges an encoded KeyValue into *kv. */
MUST_USE int wire_kv_merge(struct slice in, struct wire_kv *kv);
/* Merges an encoded ResponseHeader into *h. */
MUST_USE int wire_header_merge(struct slice in, struct wire_header *h);
/* Merges an encoded RangeRequest into *r. */
MUST_USE int wire_range_req_merge(struct slice in, struct wire_range_req *r);
/* Merges an encoded PutRequest into *r. */
MUST_USE int wire_put_req_merge(struct slice in, struct wire_put_req *r);
/* Merges an encoded DeleteRangeRequest into *r. */
MUST_USE int wire_delete_req_merge(struct slice in, struct wire_delete_req *r);

/* Allocates a zeroed array with one element of `size` bytes for each length-delimited occurrence of
 * `field` in `in`. Sets *err, and returns NULL if there is none or on an error. Each occurrence
 * takes at least two input bytes, which bounds the allocation. */
void *wire_alloc_repeated(struct arena *a, struct slice in, uint32_t field, size_t size, int *err);

#endif
