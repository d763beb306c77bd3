/* SPDX-License-Identifier: Apache-2.0 */
#include "audit/fields.h"

#include <inttypes.h>

#include "base/arena.h"
#include "wire/kv.h"

enum { FIELDS_MAX = 4, PATH_DEPTH_MAX = 2 };

/* ---- strings ---- */

static void put_escaped(struct buf *out, struct slice text)
{
    static const char digits[] = "0123456789abcdef";
    buf_reserve(out, text.len * 5);
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.data[i];
        if (c == '\\') {
            buf_append_cstr(out, "\\\\\\\\"); /* two backslashes, each escaped for JSON */
        } else if (c == '"') {
            buf_append_cstr(out, "\\\"");
        } else if (c >= 0x20 && c < 0x7f) {
            buf_append_byte(out, c);
        } else {
            const char escape[] = {'\\', '\\', 'x', digits[c >> 4], digits[c & 15], 0};
            buf_append_cstr(out, escape);
        }
    }
}

static void put_text(struct buf *out, const char *name, struct slice text)
{
    size_t len = text.len < AUDIT_TEXT_BYTES ? text.len : AUDIT_TEXT_BYTES;
    buf_printf(out, "\"%s\":\"", name);
    put_escaped(out, slice_make(text.data, len));
    buf_append_byte(out, '"');
    if (len < text.len) {
        buf_printf(out, ",\"%s_bytes\":%zu", name, text.len);
    }
}

void audit_put(struct buf *out, const char *name, struct slice text)
{
    buf_append_byte(out, ',');
    put_text(out, name, text);
}

/* ---- keys ---- */

static void put_range(struct buf *out, const char *name, struct slice key, struct slice end)
{
    put_text(out, name, key);
    if (end.len > 0) {
        audit_put(out, "end", end);
    }
}

static bool put_kv(struct buf *out, const char *method, struct slice msg)
{
    struct wire_range_req range;
    struct wire_put_req put;
    struct wire_delete_req del;
    buf_append_byte(out, ',');
    if (strcmp(method, "Put") == 0 && wire_put_req_decode(msg, &put) == 0) {
        put_text(out, "key", put.key);
    } else if (strcmp(method, "DeleteRange") == 0 && wire_delete_req_decode(msg, &del) == 0) {
        put_range(out, "key", del.key, del.range_end);
    } else if (strncmp(method, "Range", 5) == 0 && wire_range_req_decode(msg, &range) == 0) {
        put_range(out, "key", range.key, range.range_end);
    } else {
        out->len--;
    }
    return strncmp(method, "Range", 5) != 0;
}

/* ---- transactions ---- */

static bool has_writes(const struct wire_op *ops, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const struct wire_txn_req *txn = ops[i].kind == WIRE_OP_TXN ? ops[i].txn : NULL;
        if (ops[i].kind == WIRE_OP_PUT || ops[i].kind == WIRE_OP_DELETE ||
            (txn != NULL && (has_writes(txn->success, txn->success_count) ||
                             has_writes(txn->failure, txn->failure_count)))) {
            return true;
        }
    }
    return false;
}

static void put_ops(struct buf *out, const char *name, const struct wire_op *ops, size_t count);

static void put_op(struct buf *out, const struct wire_op *op)
{
    buf_append_byte(out, '{');
    switch (op->kind) {
    case WIRE_OP_RANGE: put_range(out, "range", op->range.key, op->range.range_end); break;
    case WIRE_OP_PUT: put_text(out, "put", op->put.key); break;
    case WIRE_OP_DELETE: put_range(out, "delete", op->del.key, op->del.range_end); break;
    case WIRE_OP_TXN:
        buf_append_cstr(out, "\"txn\":true");
        put_ops(out, "then", op->txn->success, op->txn->success_count);
        put_ops(out, "else", op->txn->failure, op->txn->failure_count);
        break;
    case WIRE_OP_NONE: break;
    }
    buf_append_byte(out, '}');
}

static void put_ops(struct buf *out, const char *name, const struct wire_op *ops, size_t count)
{
    if (count == 0) {
        return;
    }
    buf_printf(out, ",\"%s\":[", name);
    for (size_t i = 0; i < count; i++) {
        buf_append_cstr(out, i > 0 ? "," : "");
        put_op(out, &ops[i]);
    }
    buf_append_byte(out, ']');
}

static bool put_txn(struct buf *out, struct slice msg)
{
    struct arena a;
    struct wire_txn_req txn;
    /* a malformed request is rejected, and logged as a rejected write */
    bool is_change = true;
    arena_init(&a, 0);
    if (wire_txn_req_decode(msg, &a, &txn) == 0) {
        is_change = has_writes(txn.success, txn.success_count) ||
                    has_writes(txn.failure, txn.failure_count);
        put_ops(out, "then", txn.success, txn.success_count);
        put_ops(out, "else", txn.failure, txn.failure_count);
    }
    arena_deinit(&a);
    return is_change;
}

void audit_put_summary(struct buf *out, struct slice fields)
{
    /* Quotes inside keys are escaped, so a key cannot contain these patterns. */
    static const char *const kinds[][2] = {
        {"puts", "{\"put\":"}, {"deletes", "{\"delete\":"}, {"ranges", "{\"range\":"}};
    buf_printf(out, ",\"omitted_bytes\":%zu", fields.len);
    for (size_t i = 0; fields.len > 0 && i < ARRAY_LEN(kinds); i++) {
        const uint8_t *at = fields.data, *end = at + fields.len;
        size_t count = 0, len = strlen(kinds[i][1]);
        for (; (at = memmem(at, (size_t)(end - at), kinds[i][1], len)) != NULL; at += len) {
            count++;
        }
        if (count > 0) {
            buf_printf(out, ",\"%s\":%zu", kinds[i][0], count);
        }
    }
}

/* ---- other requests, driven by a table ---- */

/* IDs are formatted as the tools print them, so that they can be searched: members in plain hex,
 * leases in 16 digits. */
enum form { FORM_TEXT = 1, FORM_NUMBER, FORM_MEMBER, FORM_LEASE };

struct field {
    const char *name;
    enum form form;
    uint8_t path[PATH_DEPTH_MAX]; /* protobuf field numbers, outermost first */
};

enum effect { CHANGES, READS, BY_ACTION /* field 1 is 0 for a read */ };

static const struct row {
    const char *service;
    const char *method; /* NULL: all other methods */
    enum effect effect;
    struct field fields[FIELDS_MAX];
} rows[] = {
    {"KV", "Compact", CHANGES, {{"compact", FORM_NUMBER, {1}}}},
    {"Lease", "LeaseGrant", CHANGES, {{"lease", FORM_LEASE, {2}}, {"ttl", FORM_NUMBER, {1}}}},
    {"Lease", "LeaseRevoke", CHANGES, {{"lease", FORM_LEASE, {1}}}},
    {"Lease", NULL, READS, {{"lease", FORM_LEASE, {1}}}},
    {"Cluster", "MemberList", READS, {{0}}},
    {"Cluster", "MemberAdd", CHANGES, {{"url", FORM_TEXT, {1}}}},
    {"Cluster", "MemberUpdate", CHANGES, {{"target", FORM_MEMBER, {1}}, {"url", FORM_TEXT, {2}}}},
    {"Cluster", NULL, CHANGES, {{"target", FORM_MEMBER, {1}}}},
    {"Maintenance",
     "Alarm",
     BY_ACTION,
     {{"action", FORM_NUMBER, {1}}, {"target", FORM_MEMBER, {2}}, {"alarm", FORM_NUMBER, {3}}}},
    {"Maintenance", "Downgrade", BY_ACTION, {{"action", FORM_NUMBER, {1}}, {"to", FORM_TEXT, {2}}}},
    {"Maintenance", "Defragment", CHANGES, {{0}}},
    {"Maintenance", "MoveLeader", CHANGES, {{"target", FORM_MEMBER, {1}}}},
    {"Maintenance", NULL, READS, {{0}}},
    {"Auth", "AuthStatus", READS, {{0}}},
    {"Auth", "Authenticate", READS, {{"login", FORM_TEXT, {1}}}},
    {"Auth", "UserGet", READS, {{"name", FORM_TEXT, {1}}}},
    {"Auth", "UserList", READS, {{0}}},
    {"Auth", "RoleGet", READS, {{"role", FORM_TEXT, {1}}}},
    {"Auth", "RoleList", READS, {{0}}},
    {"Auth", "UserGrantRole", CHANGES, {{"name", FORM_TEXT, {1}}, {"role", FORM_TEXT, {2}}}},
    {"Auth", "UserRevokeRole", CHANGES, {{"name", FORM_TEXT, {1}}, {"role", FORM_TEXT, {2}}}},
    {"Auth", "RoleAdd", CHANGES, {{"role", FORM_TEXT, {1}}}},
    {"Auth", "RoleDelete", CHANGES, {{"role", FORM_TEXT, {1}}}},
    {"Auth",
     "RoleGrantPermission",
     CHANGES,
     {{"role", FORM_TEXT, {1}},
      {"permission", FORM_NUMBER, {2, 1}},
      {"key", FORM_TEXT, {2, 2}},
      {"end", FORM_TEXT, {2, 3}}}},
    {"Auth",
     "RoleRevokePermission",
     CHANGES,
     {{"role", FORM_TEXT, {1}}, {"key", FORM_TEXT, {2}}, {"end", FORM_TEXT, {3}}}},
    {"Auth", NULL, CHANGES, {{"name", FORM_TEXT, {1}}}}, /* UserAdd, UserDelete, ... */
    {"Lock", "Lock", CHANGES, {{"key", FORM_TEXT, {1}}, {"lease", FORM_LEASE, {2}}}},
    {"Lock", "Unlock", CHANGES, {{"key", FORM_TEXT, {1}}}},
    {"Election", "Campaign", CHANGES, {{"key", FORM_TEXT, {1}}, {"lease", FORM_LEASE, {2}}}},
    {"Election", "Proclaim", CHANGES, {{"key", FORM_TEXT, {1, 2}}}},
    {"Election", "Resign", CHANGES, {{"key", FORM_TEXT, {1, 2}}}},
    {"Election", NULL, READS, {{"key", FORM_TEXT, {1}}}},
    {"Watch", NULL, READS, {{0}}},
    {"Health", NULL, READS, {{0}}},
    {"Top", NULL, READS, {{0}}},
    {"Standby", "Promote", CHANGES, {{"force", FORM_NUMBER, {1}}}},
    {"Standby", "Reseed", CHANGES, {{0}}},
    {"Standby", NULL, READS, {{0}}},
    {"Backup", NULL, READS, {{0}}},
    {"Upgrade", "Status", READS, {{0}}},
};

struct found {
    enum wire_type type; /* input: other wire types are ignored, as the services do */
    uint64_t number;
    struct slice text;
    bool is_found;
};

/* Finds the field at `path`. The last occurrence wins, also across repeated embedded messages. */
static void find_field(struct slice msg, const uint8_t *path, size_t left, struct found *f)
{
    struct wire_scan s;
    for (wire_scan_init(&s, msg); wire_scan_next(&s);) {
        bool is_inside = left > 1 && path[1] != 0;
        if (s.field == path[0] && is_inside && s.type == WIRE_LEN) {
            find_field(s.bytes, path + 1, left - 1, f);
        } else if (s.field == path[0] && !is_inside && s.type == f->type) {
            f->number = s.number;
            f->text = s.bytes;
            f->is_found = true;
        }
    }
}

static void put_field(struct buf *out, const struct field *f, struct slice msg)
{
    struct found found = {.type = f->form == FORM_TEXT ? WIRE_LEN : WIRE_VARINT};
    find_field(msg, f->path, PATH_DEPTH_MAX, &found);
    if (!found.is_found) {
        return;
    }
    switch (f->form) {
    case FORM_TEXT: audit_put(out, f->name, found.text); break;
    case FORM_NUMBER: buf_printf(out, ",\"%s\":%" PRId64, f->name, (int64_t)found.number); break;
    case FORM_MEMBER: buf_printf(out, ",\"%s\":\"%" PRIx64 "\"", f->name, found.number); break;
    case FORM_LEASE: buf_printf(out, ",\"%s\":\"%016" PRIx64 "\"", f->name, found.number); break;
    }
}

static const struct row *row_of(const char *service, const char *method)
{
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        if (strcmp(rows[i].service, service) == 0 &&
            (rows[i].method == NULL || strcmp(rows[i].method, method) == 0)) {
            return &rows[i];
        }
    }
    return NULL;
}

bool audit_put_fields(struct buf *out, const char *service, const char *method, struct slice msg)
{
    const char *dot = strrchr(service, '.');
    const char *name = dot == NULL ? service : dot + 1;
    const struct row *row = row_of(name, method);
    struct found action = {.type = WIRE_VARINT};
    if (row == NULL) {
        bool is_txn = strcmp(name, "KV") == 0 && strcmp(method, "Txn") == 0;
        return is_txn ? put_txn(out, msg) : strcmp(name, "KV") != 0 || put_kv(out, method, msg);
    }
    for (size_t i = 0; i < FIELDS_MAX && row->fields[i].name != NULL; i++) {
        put_field(out, &row->fields[i], msg);
    }
    find_field(msg, (const uint8_t[]){1}, 1, &action);
    return row->effect == CHANGES || (row->effect == BY_ACTION && action.number != 0);
}
