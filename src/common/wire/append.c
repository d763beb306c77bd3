/* SPDX-License-Identifier: Apache-2.0
 *
 * Appends single protobuf fields to a buffer.
 */
#include "wire/field_internal.h"

void wire_append_u64(struct buf *out, uint32_t field, uint64_t v)
{
    size_t size = wire_u64_size(field, v);
    if (size > 0) {
        (void)wire_put_u64(buf_extend(out, size), field, v);
    }
}

void wire_append_message(struct buf *out, uint32_t field, struct slice s)
{
    (void)wire_put_message(buf_extend(out, wire_message_size(field, s.len)), field, s);
}

void wire_append_bytes(struct buf *out, uint32_t field, struct slice s)
{
    if (s.len > 0) {
        wire_append_message(out, field, s);
    }
}

void wire_append_message_head(struct buf *out, uint32_t field, size_t len)
{
    size_t size = wire_tag_size(field) + varint_len(len);
    (void)wire_put_message_head(buf_extend(out, size), field, len);
}

void wire_append_header(struct buf *out, const struct wire_header *h)
{
    size_t len = wire_header_size(h);
    wire_append_message_head(out, 1, len);
    wire_header_encode(h, buf_extend(out, len));
}

void wire_close_message(struct buf *out, size_t start, uint32_t field)
{
    ensure(start <= out->len);
    size_t len = out->len - start;
    size_t head = wire_tag_size(field) + varint_len(len);
    (void)buf_extend(out, head);
    memmove(out->data + start + head, out->data + start, len);
    (void)wire_put_message_head(out->data + start, field, len);
}
