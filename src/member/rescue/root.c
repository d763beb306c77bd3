/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads and writes the small buckets. After a lost write, a bucket can point at a valid page of
 * another bucket or another time, so each item must have its bucket's shape.
 */
#include <inttypes.h>

#include "base/array.h"
#include "base/error_text.h"
#include "rescue/internal.h"

enum {
    ARENA_BYTES = 16 << 10,
    FIRST_CAP = 64,
    LEASE_TTL_MIN_S = 2, /* with the default election timeout */
};

struct root_reader {
    struct bolt_salvage *file;
    struct root *root;
    enum schema_bucket bucket;
    struct buf *fault;
};

/* ---- reading ---- */

static bool meta_item_read(struct root *root, struct slice key, struct slice value)
{
    bool is_scheduled = slice_equal_cstr(key, SCHEMA_META_SCHEDULED_COMPACT);
    struct backend_rev rev;
    root->has_term = root->has_term || slice_equal_cstr(key, SCHEMA_META_TERM);
    if (slice_equal_cstr(key, SCHEMA_META_CONSISTENT_INDEX)) {
        root->index = value.len == sizeof(uint64_t) ? load_be64(value.data) : UINT64_MAX;
        return root->index < INT64_MAX;
    }
    if (is_scheduled || slice_equal_cstr(key, SCHEMA_META_FINISHED_COMPACT)) {
        if (backend_rev_decode(value, &rev) != 0 || rev.main == INT64_MAX) {
            return false;
        }
        *(is_scheduled ? &root->scheduled : &root->finished) = rev.main;
    }
    return backend_rev_decode(key, &rev) != 0;
}

/* After its name, a role has permissions, and a user a password hash, roles or options. */
static bool is_auth_record(struct slice message, struct slice name, bool is_user)
{
    struct wire_scan s;
    wire_scan_init(&s, message);
    if (!wire_scan_next(&s) || s.type != WIRE_LEN || !slice_equal(s.bytes, name)) {
        return false;
    }
    while (wire_scan_next(&s)) {
        if (s.field > 2 || slice_has_prefix(s.bytes, SLICE_LIT("$"))) {
            return is_user;
        }
    }
    return !is_user;
}

/* Returns false if the item cannot belong to `bucket`. */
static bool item_read(struct root *root, enum schema_bucket bucket, struct slice key,
                      struct slice value)
{
    struct schema_lease lease;
    struct schema_alarm alarm;
    uint64_t number;
    bool is_valid, is_enabled = false;
    switch (bucket) {
    case SCHEMA_META: return meta_item_read(root, key, value);
    case SCHEMA_LEASE:
        return key.len == SCHEMA_LEASE_KEY_BYTES && schema_lease_decode(value, &lease) == 0 &&
               load_be64(key.data) == (uint64_t)lease.id;
    case SCHEMA_ALARM: root->may_reject = true; return schema_alarm_decode(key, &alarm) == 0;
    case SCHEMA_AUTH:
        is_valid = schema_auth_decode(key, value, &is_enabled, &number) == 0;
        root->may_reject = root->may_reject || is_enabled;
        return is_valid;
    case SCHEMA_AUTH_USERS:
    case SCHEMA_AUTH_ROLES: return is_auth_record(value, key, bucket == SCHEMA_AUTH_USERS);
    case SCHEMA_MEMBERS:
    case SCHEMA_MEMBERS_REMOVED: return schema_id_parse(key, &number) == 0;
    case SCHEMA_KEY:
    case SCHEMA_CLUSTER:
    case SCHEMA_BUCKET_COUNT: break;
    }
    return true;
}

static struct slice slice_keep(struct root *root, struct slice s)
{
    return slice_make(arena_strndup(&root->arena, s.data, s.len), s.len);
}

static int on_item(void *arg, struct slice key, struct slice value, const struct bolt_tree *bucket)
{
    struct root_reader *rd = arg;
    struct root *root = rd->root;
    if (bucket != NULL || !item_read(root, rd->bucket, key, value)) {
        return error_append(rd->fault, ERR_CORRUPT, "the bucket `%s` has an invalid item",
                            SCHEMA_BUCKET_NAMES[rd->bucket]);
    }
    ARRAY_RESERVE(root->items, root->count, root->cap, FIRST_CAP);
    root->items[root->count++] =
        (struct root_item){rd->bucket, slice_keep(root, key), slice_keep(root, value)};
    return 0;
}

static int on_bucket(void *arg, struct slice name, struct slice value, const struct bolt_tree *tree)
{
    struct root_reader *rd = arg;
    (void)value;
    if (tree == NULL) {
        return error_append(rd->fault, ERR_CORRUPT, "its root page belongs to another bucket");
    }
    if (slice_equal_cstr(name, SCHEMA_BUCKET_NAMES[SCHEMA_KEY])) {
        rd->root->keys = *tree;
        rd->root->keys.inline_page = slice_keep(rd->root, tree->inline_page);
        return 0;
    }
    for (rd->bucket = SCHEMA_META; rd->bucket < SCHEMA_BUCKET_COUNT; rd->bucket++) {
        if (slice_equal_cstr(name, SCHEMA_BUCKET_NAMES[rd->bucket])) {
            bool is_auth = rd->bucket == SCHEMA_AUTH_USERS || rd->bucket == SCHEMA_AUTH_ROLES;
            rd->root->has_unchecked_users |= is_auth && tree->page != 0 && tree->checksum == 0;
            return bolt_salvage_walk(rd->file, *tree, on_item, rd, rd->fault);
        }
    }
    return 0;
}

/* ---- leases ---- */

static bool is_lease_change(const struct logged_change *c)
{
    return c->kind == LOGGED_GRANT || c->kind == LOGGED_REVOKE;
}

/* Maps each lease to the change that decides its state after entry `index`, or else to its first
 * later change. A second grant has no effect. */
static struct map deciding_changes(const struct log_summary *log, raft_index index)
{
    struct map changes = {0};
    for (size_t i = 0; i < log->change_count; i++) {
        struct logged_change *c = &log->changes[i];
        const struct logged_change *known = map_get(&changes, (uint64_t)c->number);
        if (is_lease_change(c) &&
            (known == NULL || (c->index <= index && c->kind != known->kind))) {
            (void)map_put(&changes, (uint64_t)c->number, c);
        }
    }
    return changes;
}

static struct map stored_leases(const struct root *root)
{
    struct map leases = {0};
    for (size_t i = 0; i < root->count; i++) {
        if (root->items[i].bucket == SCHEMA_LEASE) {
            (void)map_put(&leases, load_be64(root->items[i].key.data), &root->items[i]);
        }
    }
    return leases;
}

/* Only changes that nothing can have rejected are compared. */
static int leases_check(const struct root *root, const struct log_summary *log, struct buf *fault)
{
    if (root->may_reject || !root->has_term || root->index > log->last) {
        return 0;
    }
    raft_index barrier = log_summary_barrier(log, root->index);
    struct map stored = stored_leases(root), deciding = deciding_changes(log, root->index);
    int err = 0;
    for (size_t i = 0; err == 0 && i < log->change_count; i++) {
        const struct logged_change *c = &log->changes[i];
        uint64_t id = (uint64_t)c->number;
        if (c->index > barrier && c->index <= root->index && map_get(&deciding, id) == c &&
            (map_get(&stored, id) != NULL) != (c->kind == LOGGED_GRANT)) {
            err = error_append(fault, ERR_CORRUPT,
                               "lease %" PRIx64 " contradicts entry %" PRIu64 " of the WAL", id,
                               c->index);
        }
    }
    map_deinit(&stored);
    map_deinit(&deciding);
    return err;
}

int root_read(struct bolt_salvage *file, struct bolt_tree tree, const struct log_summary *log,
              struct root *out, struct buf *fault)
{
    struct root_reader rd = {.file = file, .root = out, .fault = fault};
    arena_init(&out->arena, ARENA_BYTES);
    int err = bolt_salvage_walk(file, tree, on_bucket, &rd, fault);
    if (err != 0) {
        return err;
    }
    out->scheduled = out->scheduled > out->finished ? out->scheduled : out->finished;
    return leases_check(out, log, fault);
}

void root_deinit(struct root *root)
{
    mem_free(root->items);
    arena_deinit(&root->arena);
    *root = (struct root){0};
}

/* ---- writing ---- */

static int lease_write(struct bolt_bucket *bucket, const struct logged_change *c, bool exists)
{
    const struct schema_lease lease = {
        .id = c->number, .ttl_s = c->ttl_s > LEASE_TTL_MIN_S ? c->ttl_s : LEASE_TTL_MIN_S};
    uint8_t key[SCHEMA_LEASE_KEY_BYTES];
    store_be64(key, (uint64_t)lease.id);
    if (!exists) {
        return bolt_bucket_delete_key(bucket, slice_make(key, sizeof(key)));
    }
    struct buf value = BUF_INIT;
    schema_lease_encode(&value, &lease);
    int err = bolt_bucket_put(bucket, slice_make(key, sizeof(key)), buf_slice(&value));
    buf_deinit(&value);
    return err;
}

/* Undoes or repeats the changes between root->index and `index`. */
static int leases_move(const struct root *root, const struct log_summary *log, raft_index index,
                       struct bolt_tx *tx)
{
    struct bolt_bucket *bucket;
    struct map deciding = deciding_changes(log, index);
    int err = bolt_bucket_open(tx, NULL, 0, slice_cstr(SCHEMA_BUCKET_NAMES[SCHEMA_LEASE]), &bucket);
    for (size_t i = 0; err == 0 && i < log->change_count; i++) {
        const struct logged_change *c = &log->changes[i];
        if (is_lease_change(c) && (c->index <= index) != (c->index <= root->index)) {
            const struct logged_change *d = map_get(&deciding, (uint64_t)c->number);
            /* It exists after a grant, and before a revocation. */
            err = lease_write(bucket, d, (d->kind == LOGGED_GRANT) == (d->index <= index));
        }
    }
    map_deinit(&deciding);
    return err;
}

int root_write(const struct root *root, const struct log_summary *log, raft_index index,
               struct bolt_tx *tx)
{
    int err = schema_tx_create_buckets(tx);
    for (size_t i = 0; err == 0 && i < root->count; i++) {
        err = schema_tx_put(tx, root->items[i].bucket, root->items[i].key, root->items[i].value);
    }
    if (err == 0 && root->scheduled > 0) {
        err = schema_tx_put_scheduled_compact(tx, root->scheduled);
    }
    if (err != 0) {
        return err;
    }
    return leases_move(root, log, index, tx);
}
