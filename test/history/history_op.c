/* SPDX-License-Identifier: Apache-2.0 */
#include "history_op.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/arena.h"
#include "wire/kv.h"
#include "wire/response.h"

enum { FIELD_COMPARE_VERSION = 4, FIELD_COMPARE_VALUE = 7 };

static bool is_absent(const char *text)
{
    return strcmp(text, "-") == 0;
}

const char *history_method(enum history_kind kind)
{
    static const char *const methods[] = {
        [HISTORY_PUT] = "/etcdserverpb.KV/Put",
        [HISTORY_GET] = "/etcdserverpb.KV/Range",
        [HISTORY_CAS] = "/etcdserverpb.KV/Txn",
    };
    return methods[kind];
}

static void cas_request(const struct history_op *op, struct buf *out)
{
    struct slice key = slice_cstr(op->key);
    bool is_new = is_absent(op->expected);
    struct wire_compare compare = {
        .result = WIRE_EQUAL,
        .target = is_new ? WIRE_COMPARE_VERSION : WIRE_COMPARE_VALUE,
        .key = key,
        .operand_field = is_new ? FIELD_COMPARE_VERSION : FIELD_COMPARE_VALUE,
        .value = is_new ? SLICE_NULL : slice_cstr(op->expected),
    };
    struct wire_op put = {.kind = WIRE_OP_PUT, .put = {.key = key, .value = slice_cstr(op->value)}};
    struct wire_op get = {.kind = WIRE_OP_RANGE, .range = {.key = key}};
    struct wire_txn_req txn = {
        .compares = &compare,
        .compare_count = 1,
        .success = &put,
        .success_count = 1,
        .failure = &get,
        .failure_count = 1,
    };
    wire_txn_req_encode(out, &txn);
}

void history_request(const struct history_op *op, struct buf *out)
{
    struct slice key = slice_cstr(op->key);
    switch (op->kind) {
    case HISTORY_PUT:
        wire_put_req_encode(out,
                            &(struct wire_put_req){.key = key, .value = slice_cstr(op->value)});
        break;
    case HISTORY_GET: wire_range_req_encode(out, &(struct wire_range_req){.key = key}); break;
    case HISTORY_CAS: cas_request(op, out); break;
    }
}

static bool record_seen_value(struct history_op *op, const struct wire_range_resp *r)
{
    if (r->kv_count > 1 || (r->kv_count == 1 && r->kvs[0].value.len >= HISTORY_TEXT_MAX)) {
        return false;
    }
    (void)snprintf(op->seen, sizeof(op->seen), "-");
    op->seen_version = 0;
    if (r->kv_count == 1) {
        struct slice v = r->kvs[0].value;
        (void)snprintf(op->seen, sizeof(op->seen), "%.*s", (int)v.len, (const char *)v.data);
        op->seen_version = r->kvs[0].version;
    }
    return true;
}

static bool parse_put_response(struct history_op *op, struct slice msg)
{
    struct wire_put_resp r;
    if (wire_put_resp_decode(msg, &r) != 0 || !r.has_header) {
        return false;
    }
    op->revision = r.header.revision;
    return true;
}

static bool parse_get_response(struct history_op *op, struct slice msg, struct arena *a)
{
    struct wire_range_resp r;
    if (wire_range_resp_decode(msg, a, &r) != 0 || !r.has_header || !record_seen_value(op, &r)) {
        return false;
    }
    op->revision = r.header.revision;
    return true;
}

static bool parse_cas_response(struct history_op *op, struct slice msg, struct arena *a)
{
    struct wire_txn_resp r;
    if (wire_txn_resp_decode(msg, a, &r) != 0 || !r.has_header || r.response_count != 1) {
        return false;
    }
    if (r.responses[0].kind != (r.succeeded ? WIRE_OP_PUT : WIRE_OP_RANGE) ||
        (!r.succeeded && !record_seen_value(op, &r.responses[0].range))) {
        return false;
    }
    op->revision = r.header.revision;
    op->has_matched = r.succeeded;
    return true;
}

bool history_parse_response(struct history_op *op, struct slice msg)
{
    struct arena a;
    arena_init(&a, 0);
    bool is_valid = false;
    switch (op->kind) {
    case HISTORY_PUT: is_valid = parse_put_response(op, msg); break;
    case HISTORY_GET: is_valid = parse_get_response(op, msg, &a); break;
    case HISTORY_CAS: is_valid = parse_cas_response(op, msg, &a); break;
    }
    arena_deinit(&a);
    op->has_response = op->has_response || is_valid;
    return is_valid;
}

static const char *or_absent(const char *text)
{
    return text[0] == '\0' ? "-" : text;
}

void history_line(const struct history_op *op, struct slice error, struct buf *out)
{
    static const char *const kinds[] = {"put", "get", "cas"};
    const char *outcome = "ok";
    if (!op->has_response) {
        outcome = "unknown";
    } else if (op->kind == HISTORY_CAS && !op->has_matched) {
        outcome = "no";
    }
    buf_printf(out,
               "%u\t%" PRIu64 "\t%" PRIu64 "\t%s\t%s\t%s\t%s\t%s\t%" PRId64 "\t%s\t%" PRId64
               "\t%.*s\n",
               op->client, op->call_us, op->return_us, kinds[op->kind], op->key,
               or_absent(op->value), or_absent(op->expected), outcome, op->revision,
               or_absent(op->seen), op->seen_version, (int)error.len, (const char *)error.data);
}
