/* SPDX-License-Identifier: Apache-2.0 */
#include "tracing/operation.h"

#include "base/wire_scan.h"
#include "tracing/otlp.h"

enum {
    FIELD_NUMBERS = 10,    /* no recorded field has a higher number */
    FIELDS_MAX = 32,       /* per message other than a Txn */
    TXN_FIELDS_MAX = 1024, /* comparisons and operations; the default limit allows 384 */
    ATTRIBUTES_MAX = 6,
};

enum { TXN_COMPARE = 1, TXN_SUCCESS = 2, TXN_FAILURE = 3 };
enum { OP_RANGE = 1, OP_PUT = 2, OP_DELETE = 3, OP_TXN = 4 };
enum { COMPARE_KEY = 3, REQUEST_KEY = 1, PUT_LEASE = 3 };

/* The last value of each field of a message, by field number. */
struct fields {
    uint64_t numbers[FIELD_NUMBERS];
    struct slice bytes[FIELD_NUMBERS];
};

static bool fields_read(struct slice msg, struct fields *out)
{
    struct wire_scan s;
    size_t count = 0;
    *out = (struct fields){0};
    for (wire_scan_init(&s, msg); wire_scan_next(&s);) {
        if (++count > FIELDS_MAX) {
            return false;
        }
        if (s.field < FIELD_NUMBERS && s.type == WIRE_LEN) {
            out->bytes[s.field] = s.bytes;
        } else if (s.field < FIELD_NUMBERS && s.type == WIRE_VARINT) {
            out->numbers[s.field] = s.number;
        }
    }
    return s.err == 0;
}

/* ---- Txn ---- */

struct txn_summary {
    int64_t counts[TXN_FAILURE + 1]; /* by field number */
    struct slice compare_key;
    struct slice success_key;
    uint32_t success_type; /* OP_*, or 0 */
    int64_t success_lease;
    bool has_success_put;
    bool is_read_only;
};

static bool txn_add_compare(struct txn_summary *t, struct slice compare)
{
    struct fields f;
    bool is_valid = fields_read(compare, &f);
    t->compare_key = t->compare_key.len > 0 ? t->compare_key : f.bytes[COMPARE_KEY];
    return is_valid;
}

static bool txn_add_op(struct txn_summary *t, struct slice op, bool is_success)
{
    struct fields f;
    if (!fields_read(op, &f)) {
        return false;
    }
    uint32_t type = OP_TXN;
    while (type > 0 && f.bytes[type].data == NULL) {
        type--;
    }
    t->is_read_only = t->is_read_only && type == OP_RANGE;
    if (!is_success) {
        return true;
    }
    t->success_type = t->success_type != 0 ? t->success_type : type;
    if (type == 0 || type == OP_TXN) {
        return true;
    }
    bool is_valid = fields_read(f.bytes[type], &f);
    t->success_key = t->success_key.len > 0 ? t->success_key : f.bytes[REQUEST_KEY];
    if (type == OP_PUT && !t->has_success_put) {
        t->has_success_put = true;
        t->success_lease = (int64_t)f.numbers[PUT_LEASE];
    }
    return is_valid;
}

static bool txn_read(struct slice msg, struct txn_summary *t)
{
    struct wire_scan s;
    size_t count = 0;
    bool is_valid = true;
    *t = (struct txn_summary){.success_lease = -1, .is_read_only = true};
    for (wire_scan_init(&s, msg); is_valid && wire_scan_next(&s);) {
        is_valid = ++count <= TXN_FIELDS_MAX;
        if (is_valid && s.field <= TXN_FAILURE && s.type == WIRE_LEN) {
            t->counts[s.field]++;
            is_valid = s.field == TXN_COMPARE ? txn_add_compare(t, s.bytes)
                                              : txn_add_op(t, s.bytes, s.field == TXN_SUCCESS);
        }
    }
    return is_valid && s.err == 0;
}

static void txn_describe(struct slice msg, struct buf *out)
{
    static const char *const types[] = {"", "range", "put", "delete_range", "txn"};
    struct txn_summary t;
    if (!txn_read(msg, &t)) {
        return;
    }
    otlp_attribute_text(out, "compare_first_key", t.compare_key);
    otlp_attribute_text(out, "success_first_key", t.success_key);
    otlp_attribute_text(out, "success_first_type", slice_cstr(types[t.success_type]));
    otlp_attribute_int(out, "success_first_lease", t.success_lease);
    otlp_attribute_int(out, "compare_len", t.counts[TXN_COMPARE]);
    otlp_attribute_int(out, "success_len", t.counts[TXN_SUCCESS]);
    otlp_attribute_int(out, "failure_len", t.counts[TXN_FAILURE]);
    otlp_attribute_bool(out, "read_only", t.is_read_only);
}

/* ---- other requests ---- */

enum attribute_type { TEXT, INT, BOOL };

struct attribute {
    const char *key; /* NULL ends the list */
    uint32_t field;
    enum attribute_type type;
};

static const struct operation {
    const char *service;
    const char *method;
    const char *name;
    struct attribute attributes[ATTRIBUTES_MAX];
} operations[] = {
    {"etcdserverpb.KV",
     "Range",
     "range",
     {{"range_begin", 1, TEXT},
      {"range_end", 2, TEXT},
      {"rev", 4, INT},
      {"limit", 3, INT},
      {"count_only", 9, BOOL},
      {"keys_only", 8, BOOL}}},
    {"etcdserverpb.KV", "Put", "put", {{"key", 1, TEXT}}},
    {"etcdserverpb.KV",
     "DeleteRange",
     "delete_range",
     {{"range_begin", 1, TEXT}, {"range_end", 2, TEXT}}},
    {"etcdserverpb.KV", "Compact", "compact", {{"is_physical", 2, BOOL}, {"rev", 1, INT}}},
    {"etcdserverpb.Lease", "LeaseGrant", "lease_grant", {{"id", 2, INT}, {"ttl", 1, INT}}},
    {"etcdserverpb.Lease", "LeaseRevoke", "lease_revoke", {{"id", 1, INT}}},
};

static void operation_describe(const struct operation *op, struct slice msg, struct buf *out)
{
    struct fields f;
    if (!fields_read(msg, &f)) {
        return;
    }
    for (size_t i = 0; i < ATTRIBUTES_MAX && op->attributes[i].key != NULL; i++) {
        const struct attribute *a = &op->attributes[i];
        switch (a->type) {
        case TEXT: otlp_attribute_text(out, a->key, f.bytes[a->field]); break;
        case INT: otlp_attribute_int(out, a->key, (int64_t)f.numbers[a->field]); break;
        case BOOL: otlp_attribute_bool(out, a->key, f.numbers[a->field] != 0); break;
        }
    }
}

const char *trace_operation_describe(const char *service, const char *method, struct slice request,
                                     struct buf *attributes)
{
    if (strcmp(method, "Txn") == 0 && strcmp(service, "etcdserverpb.KV") == 0) {
        txn_describe(request, attributes);
        return "txn";
    }
    for (size_t i = 0; i < ARRAY_LEN(operations); i++) {
        const struct operation *op = &operations[i];
        if (strcmp(method, op->method) == 0 && strcmp(service, op->service) == 0) {
            operation_describe(op, request, attributes);
            return op->name;
        }
    }
    return NULL;
}
