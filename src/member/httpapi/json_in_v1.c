/* SPDX-License-Identifier: Apache-2.0
 *
 * The JSON reader of etcd 3.5's gateway (jsonpb under grpc-gateway v1).
 *
 * It first splits an object into raw values by field name. It then converts the fields in .proto
 * order, following the rules of encoding/json.
 */
#include "base/base64.h"
#include "base/echo.h"
#include "base/gocompat.h"
#include "httpapi/json_in_internal.h"
#include "httpapi/json_scan.h"
#include "httpapi/json_text.h"

static const char *kind_of(struct slice value)
{
    switch (value.data[0]) {
    case '{': return "object";
    case '[': return "array";
    case '"': return "string";
    case 't':
    case 'f': return "bool";
    default: return "number";
    }
}

static int fail_type(struct slice value, const char *go_type, struct buf *error)
{
    buf_printf(error, "json: cannot unmarshal %s into Go value of type %s", kind_of(value),
               go_type);
    return ERR_MALFORMED;
}

static bool is_null(struct slice value)
{
    return slice_equal_cstr(value, "null");
}

/* Advances to the next element of an array or object. */
static struct slice skip_comma(struct slice rest)
{
    rest = json_skip_whitespace(rest);
    bool is_comma = rest.len > 0 && rest.data[0] == ',';
    return is_comma ? json_skip_whitespace(slice_skip(rest, 1)) : rest;
}

/* Raw values by field index, as given under the .proto name and under the lowerCamelCase name. */
struct raw_fields {
    struct slice named[JSON_FIELDS_MAX];
    struct slice camel[JSON_FIELDS_MAX];
};

static void raw_put(struct raw_fields *raw, const struct json_message *m, struct slice name,
                    struct slice value)
{
    const struct json_field *f = json_field_by_name(m, name);
    if (f != NULL) {
        bool is_proto = slice_equal_cstr(name, f->name);
        *(is_proto ? &raw->named[f - m->fields] : &raw->camel[f - m->fields]) = value;
    }
}

static void raw_collect(const struct json_message *m, struct slice value, struct raw_fields *raw)
{
    struct slice rest = json_skip_whitespace(slice_skip(value, 1));
    struct buf name = BUF_INIT;
    memset(raw, 0, sizeof(*raw));
    while (rest.len > 0 && rest.data[0] == '"') {
        size_t len = json_value_length(rest);
        buf_clear(&name);
        json_unquote_lenient(slice_make(rest.data, len), &name);
        rest = json_skip_whitespace(slice_skip(rest, len));
        rest = json_skip_whitespace(slice_skip(rest, 1)); /* ':' */
        len = json_value_length(rest);
        raw_put(raw, m, buf_slice(&name), slice_make(rest.data, len));
        rest = skip_comma(slice_skip(rest, len));
    }
    buf_deinit(&name);
}

/* ---- scalars ---- */

/* The text between the quotes is parsed as JSON again. */
static struct slice trim_quotes(struct slice raw)
{
    bool is_quoted = raw.len >= 2 && raw.data[0] == '"';
    return is_quoted ? slice_make(raw.data + 1, raw.len - 2) : raw;
}

static int fail_number(struct slice value, const char *go_type, struct buf *error)
{
    buf_append_cstr(error, "json: cannot unmarshal number ");
    buf_append_slice(error, echo_truncate(value));
    buf_printf(error, " into Go value of type %s", go_type);
    return ERR_MALFORMED;
}

/* Parses an integer like json.Unmarshal. null leaves *out unchanged. */
static int read_integer(struct slice s, int bits, bool is_signed, const char *go_type,
                        uint64_t *out, struct buf *error)
{
    int64_t i = 0;
    if (json_validate(s, error) != 0) {
        return ERR_MALFORMED;
    }
    s = json_skip_whitespace(s);
    s.len = json_value_length(s);
    if (is_null(s)) {
        return 0;
    }
    if (strcmp(kind_of(s), "number") != 0) {
        return fail_type(s, go_type, error);
    }
    if (!is_signed) {
        return gocompat_parse_uint(s, 10, bits, out) == 0 ? 0 : fail_number(s, go_type, error);
    }
    if (gocompat_parse_int(s, 10, bits, &i) != 0) {
        return fail_number(s, go_type, error);
    }
    *out = (uint64_t)i;
    return 0;
}

static int fail_enum(const struct json_field *f, struct slice raw, struct buf *error)
{
    buf_append_cstr(error, "unknown value ");
    gocompat_quote(error, echo_truncate(raw));
    buf_printf(error, " for enum %s", json_enum_at(f->type_id)->name);
    return ERR_MALFORMED;
}

static int read_enum(const struct json_field *f, struct slice raw, uint64_t *out, struct buf *error)
{
    int32_t number = 0;
    if (raw.data[0] != '"') {
        return read_integer(raw, 32, true, "protoreflect.EnumNumber", out, error);
    }
    if (!json_enum_number(json_enum_at(f->type_id), trim_quotes(raw), &number)) {
        return fail_enum(f, raw, error);
    }
    *out = (uint64_t)(int64_t)number;
    return 0;
}

static int read_number(const struct json_field *f, struct slice raw, uint64_t *out,
                       struct buf *error)
{
    struct slice s = trim_quotes(raw);
    switch (f->type) {
    case JSON_TYPE_INT32: return read_integer(s, 32, true, "int32", out, error);
    case JSON_TYPE_INT64: return read_integer(s, 64, true, "int64", out, error);
    case JSON_TYPE_UINT32: return read_integer(s, 32, false, "uint32", out, error);
    case JSON_TYPE_UINT64: return read_integer(s, 64, false, "uint64", out, error);
    case JSON_TYPE_ENUM: return read_enum(f, raw, out, error);
    default: break;
    }
    if (is_null(raw)) {
        return 0;
    }
    if (strcmp(kind_of(raw), "bool") != 0) {
        return fail_type(raw, "bool", error);
    }
    *out = raw.data[0] == 't';
    return 0;
}

/* encoding/json also accepts an array of numbers for a bytes field. */
static int put_byte_list(const struct json_field *f, struct slice raw, struct buf *out,
                         struct buf *error)
{
    struct slice rest = json_skip_whitespace(slice_skip(raw, 1));
    struct buf bytes = BUF_INIT;
    int err = 0;
    while (err == 0 && rest.len > 0 && rest.data[0] != ']') {
        size_t len = json_value_length(rest);
        uint64_t v = 0;
        err = read_integer(slice_make(rest.data, len), 8, false, "uint8", &v, error);
        buf_append_byte(&bytes, (uint8_t)v);
        rest = skip_comma(slice_skip(rest, len));
    }
    if (err == 0) {
        json_put_bytes(out, f, buf_slice(&bytes));
    }
    buf_deinit(&bytes);
    return err;
}

static int put_string(const struct json_field *f, struct slice raw, struct buf *out,
                      struct buf *error)
{
    bool is_bytes = f->type == JSON_TYPE_BYTES;
    struct buf text = BUF_INIT, bytes = BUF_INIT;
    size_t bad_at = 0;
    int err = 0;
    if (is_null(raw)) {
        json_put_bytes(out, f, SLICE_NULL);
        return 0;
    }
    if (is_bytes && raw.data[0] == '[') {
        return put_byte_list(f, raw, out, error);
    }
    if (raw.data[0] != '"') {
        return fail_type(raw, is_bytes ? "[]uint8" : "string", error);
    }
    json_unquote_lenient(raw, &text);
    if (!is_bytes) {
        json_put_bytes(out, f, buf_slice(&text));
    } else if (base64_decode(&bytes, buf_slice(&text), BASE64_STD, &bad_at) == 0) {
        json_put_bytes(out, f, buf_slice(&bytes));
    } else {
        buf_printf(error, "illegal base64 data at input byte %zu", bad_at);
        err = ERR_MALFORMED;
    }
    buf_deinit(&text);
    buf_deinit(&bytes);
    return err;
}

/* ---- messages ---- */

/* Every level of nesting scans its text again, so the total is limited to a multiple of the
 * input. */
enum { RESCAN_FACTOR = 16, RESCAN_FREE_BYTES = 1 << 20 };

struct nesting {
    int depth;
    size_t *budget; /* bytes that may still be scanned */
};

static int put_message(const struct json_message *m, struct slice value, struct nesting nesting,
                       struct buf *out, struct buf *error);

static int put_nested(const struct json_field *f, struct slice raw, struct nesting nesting,
                      struct buf *out, struct buf *error)
{
    json_put_tag(out, f, PB_BYTES);
    size_t mark = out->len;
    nesting.depth++;
    int err = put_message(json_message_at(f->type_id), raw, nesting, out, error);
    if (err == 0) {
        json_insert_length(out, mark);
    }
    return err;
}

static int put_value(const struct json_field *f, struct slice raw, struct nesting nesting,
                     struct buf *out, struct buf *error)
{
    uint64_t v = 0;
    if (f->type == JSON_TYPE_MESSAGE) {
        return put_nested(f, raw, nesting, out, error);
    }
    if (f->type == JSON_TYPE_STRING || f->type == JSON_TYPE_BYTES) {
        return put_string(f, raw, out, error);
    }
    int err = read_number(f, raw, &v, error);
    if (err == 0) {
        json_put_varint(out, f, v);
    }
    return err;
}

static int put_list(const struct json_field *f, struct slice raw, struct nesting nesting,
                    struct buf *out, struct buf *error)
{
    if (raw.data[0] != '[') {
        return fail_type(raw, "[]json.RawMessage", error);
    }
    struct slice rest = json_skip_whitespace(slice_skip(raw, 1));
    int err = 0;
    while (err == 0 && rest.len > 0 && rest.data[0] != ']') {
        size_t len = json_value_length(rest);
        err = put_value(f, slice_make(rest.data, len), nesting, out, error);
        rest = skip_comma(slice_skip(rest, len));
    }
    return err;
}

static int put_message(const struct json_message *m, struct slice value, struct nesting nesting,
                       struct buf *out, struct buf *error)
{
    struct raw_fields raw;
    int err = 0;
    if (is_null(value)) {
        return 0;
    }
    if (nesting.depth == JSON_IN_DEPTH_MAX || value.len > *nesting.budget) {
        buf_append_cstr(error, "exceeded max depth");
        return ERR_MALFORMED;
    }
    if (value.data[0] != '{') {
        return fail_type(value, "map[string]json.RawMessage", error);
    }
    *nesting.budget -= value.len;
    raw_collect(m, value, &raw);
    for (size_t i = 0; err == 0 && i < m->count; i++) {
        const struct json_field *f = &m->fields[i];
        struct slice v = raw.camel[i].len > 0 ? raw.camel[i] : raw.named[i];
        if (v.len == 0 || is_null(v)) {
            continue;
        }
        err = f->cardinality == JSON_REPEATED ? put_list(f, v, nesting, out, error)
                                              : put_value(f, v, nesting, out, error);
    }
    return err;
}

int json_to_proto_v1(const struct json_message *m, struct slice value, struct buf *out,
                     struct buf *error)
{
    size_t budget = RESCAN_FACTOR * value.len + RESCAN_FREE_BYTES;
    return put_message(m, value, (struct nesting){.budget = &budget}, out, error);
}
