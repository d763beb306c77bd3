/* SPDX-License-Identifier: Apache-2.0 */
#include "tracing/otlp.h"

#include "base/utf8.h"
#include "base/version.h"
#include "wire/kv.h"

/* Field numbers, by message. */
enum { REQUEST_RESOURCE_SPANS = 1 };
enum { RESOURCE_SPANS_RESOURCE = 1, RESOURCE_SPANS_SCOPE_SPANS = 2 };
enum { RESOURCE_ATTRIBUTES = 1 };
enum { SCOPE_SPANS_SCOPE = 1, SCOPE_SPANS_SPANS = 2 };
enum { SCOPE_NAME = 1, SCOPE_VERSION = 2 };
enum {
    SPAN_TRACE_ID = 1,
    SPAN_ID = 2,
    SPAN_TRACE_STATE = 3,
    SPAN_PARENT_ID = 4,
    SPAN_NAME = 5,
    SPAN_KIND = 6,
    SPAN_START = 7,
    SPAN_END = 8,
    SPAN_ATTRIBUTES = 9,
    SPAN_STATUS = 15,
    SPAN_FLAGS = 16,
};
enum { STATUS_MESSAGE = 2, STATUS_CODE = 3 };
enum { ATTRIBUTE_KEY = 1, ATTRIBUTE_VALUE = 2 };
enum { VALUE_STRING = 1, VALUE_BOOL = 2, VALUE_INT = 3 };
enum { RESPONSE_PARTIAL_SUCCESS = 1 };
enum { PARTIAL_REJECTED_SPANS = 1, PARTIAL_MESSAGE = 2 };

/* Values of enums. */
enum { KIND_INTERNAL = 1, KIND_SERVER = 2 };
enum { CODE_ERROR = 2 };
enum { FLAG_HAS_IS_REMOTE = 0x100, FLAG_IS_REMOTE = 0x200 };

/* ---- fields ---- */

static void append_tag(struct buf *out, uint32_t field, enum wire_type type)
{
    buf_append_varint(out, (uint64_t)field << 3 | type);
}

static void append_time(struct buf *out, uint32_t field, uint64_t unix_ns)
{
    append_tag(out, field, WIRE_I64);
    store_le64(buf_extend(out, 8), unix_ns);
}

static void append_id(struct buf *out, uint32_t field, const uint64_t *words, size_t count)
{
    wire_append_message_head(out, field, 8 * count);
    for (size_t i = 0; i < count; i++) {
        store_be64(buf_extend(out, 8), words[i]);
    }
}

static void append_text(struct buf *out, uint32_t field, struct slice text)
{
    size_t start = out->len;
    for (size_t at = 0; at < text.len;) {
        uint32_t rune = UTF8_ERROR_RUNE;
        uint8_t encoded[UTF8_BYTES_MAX];
        at += u64_max(1, utf8_decode(text.data + at, text.len - at, &rune));
        size_t len = utf8_encode(encoded, rune);
        if (out->len - start + len > OTLP_TEXT_BYTES_MAX) {
            break;
        }
        buf_append(out, encoded, len);
    }
    wire_close_message(out, start, field);
}

/* ---- attributes ---- */

static void append_text_attribute(struct buf *out, uint32_t field, const char *key,
                                  struct slice value)
{
    size_t start = out->len;
    wire_append_bytes(out, ATTRIBUTE_KEY, slice_cstr(key));
    size_t value_start = out->len;
    append_text(out, VALUE_STRING, value);
    wire_close_message(out, value_start, ATTRIBUTE_VALUE);
    wire_close_message(out, start, field);
}

/* The value is a member of a oneof, so it is written even if it is 0. */
static void append_number_attribute(struct buf *out, const char *key, uint32_t type, uint64_t value)
{
    size_t start = out->len;
    wire_append_bytes(out, ATTRIBUTE_KEY, slice_cstr(key));
    wire_append_message_head(out, ATTRIBUTE_VALUE, 1 + varint_len(value));
    append_tag(out, type, WIRE_VARINT);
    buf_append_varint(out, value);
    wire_close_message(out, start, SPAN_ATTRIBUTES);
}

void otlp_attribute_text(struct buf *out, const char *key, struct slice value)
{
    append_text_attribute(out, SPAN_ATTRIBUTES, key, value);
}

void otlp_attribute_int(struct buf *out, const char *key, int64_t value)
{
    append_number_attribute(out, key, VALUE_INT, (uint64_t)value);
}

void otlp_attribute_bool(struct buf *out, const char *key, bool value)
{
    append_number_attribute(out, key, VALUE_BOOL, value);
}

/* ---- messages ---- */

void otlp_span_append(struct buf *out, const struct otlp_span *span)
{
    size_t start = out->len;
    bool has_remote_parent = span->is_server && span->parent_id != 0;
    append_id(out, SPAN_TRACE_ID, span->context->trace_id, 2);
    append_id(out, SPAN_ID, &span->id, 1);
    wire_append_bytes(out, SPAN_TRACE_STATE, span->trace_state);
    if (span->parent_id != 0) {
        append_id(out, SPAN_PARENT_ID, &span->parent_id, 1);
    }
    wire_append_bytes(out, SPAN_NAME, slice_cstr(span->name));
    wire_append_u64(out, SPAN_KIND, span->is_server ? KIND_SERVER : KIND_INTERNAL);
    append_time(out, SPAN_START, span->start_unix_ns);
    append_time(out, SPAN_END, span->end_unix_ns);
    buf_append_slice(out, span->attributes);
    if (span->is_error) {
        size_t status_start = out->len;
        append_text(out, STATUS_MESSAGE, span->error_message);
        wire_append_u64(out, STATUS_CODE, CODE_ERROR);
        wire_close_message(out, status_start, SPAN_STATUS);
    }
    uint32_t flags = FLAG_HAS_IS_REMOTE | (has_remote_parent ? FLAG_IS_REMOTE : 0);
    append_tag(out, SPAN_FLAGS, WIRE_I32);
    store_le32(buf_extend(out, 4), flags | span->context->flags);
    wire_close_message(out, start, SCOPE_SPANS_SPANS);
}

void otlp_request_append(struct buf *out, const char *service_name, const char *instance_id,
                         struct slice spans)
{
    size_t start = out->len;
    if (instance_id[0] != 0) {
        append_text_attribute(out, RESOURCE_ATTRIBUTES, "service.instance.id",
                              slice_cstr(instance_id));
    }
    append_text_attribute(out, RESOURCE_ATTRIBUTES, "service.name", slice_cstr(service_name));
    wire_close_message(out, start, RESOURCE_SPANS_RESOURCE);

    size_t scope_start = out->len;
    wire_append_bytes(out, SCOPE_NAME, SLICE_LIT("cairn"));
    wire_append_bytes(out, SCOPE_VERSION, SLICE_LIT(VERSION_CAIRN));
    wire_close_message(out, scope_start, SCOPE_SPANS_SCOPE);
    buf_append_slice(out, spans);
    wire_close_message(out, scope_start, RESOURCE_SPANS_SCOPE_SPANS);
    wire_close_message(out, start, REQUEST_RESOURCE_SPANS);
}

static int partial_success_decode(struct slice in, struct otlp_response *r)
{
    struct wire_scan s;
    for (wire_scan_init(&s, in); wire_scan_next(&s);) {
        if (s.field == PARTIAL_REJECTED_SPANS && s.type == WIRE_VARINT) {
            r->rejected_spans = s.number;
        } else if (s.field == PARTIAL_MESSAGE && s.type == WIRE_LEN) {
            r->message = s.bytes;
        }
    }
    return s.err;
}

int otlp_response_decode(struct slice in, struct otlp_response *out)
{
    struct otlp_response r = {0};
    struct wire_scan s;
    int err = 0;
    for (wire_scan_init(&s, in); err == 0 && wire_scan_next(&s);) {
        if (s.field == RESPONSE_PARTIAL_SUCCESS && s.type == WIRE_LEN) {
            err = partial_success_decode(s.bytes, &r);
        }
    }
    if (err != 0) {
        return err;
    }
    err = s.err;
    if (err == 0) {
        *out = r;
    }
    return err;
}
