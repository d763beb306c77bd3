/* SPDX-License-Identifier: Apache-2.0
 *
 * Applies segments to a base backup. The header describes the design.
 *
 * Invariants: one write transaction is open between calls, unless a call has failed or the build is
 * finished. Nothing is added or committed after two segments contradicted each other.
 */
#include "backup/reader/db_builder.h"

#include <inttypes.h>

#include "backup/repository/change_log.h"
#include "base/arena.h"
#include "base/bytes.h"
#include "base/err.h"
#include "base/error_text.h"
#include "base/map.h"
#include "schema/schema.h"
#include "wire/kv.h"

enum { BUILD_TX_BYTES = 16 << 20, BUILD_CACHE_BYTES = 32 << 20 };
enum { PAGE_BYTES = 4096, ARENA_BYTES = 64 << 10 };

/* A key that the change log has modified. */
struct changed_key {
    struct changed_key *next;     /* hash chain */
    struct changed_key *previous; /* list of all changed keys */
    struct slice key;
    struct backend_rev rev; /* its stored record at or below history_from; main 0: none */
    bool is_replaced;       /* its records in the base backup must be removed */
    bool is_live;
    int64_t lease; /* of the newest version */
};

struct backup_builder {
    struct backup_builder_options o;
    struct bolt_db *db;
    struct bolt_tx *tx;
    struct bolt_bucket *records;
    size_t tx_bytes;
    struct map keys;
    struct arena arena;
    struct changed_key *newest;
    uint64_t state_index;  /* highest Raft index of users and roles so far */
    struct buf lease_list; /* the newest one */
    uint64_t lease_index;  /* its Raft index, or that of the base backup */
    bool has_lease_list;
    struct map lease_ttls; /* ID -> TTL, of the leases that records use */
    bool has_added_lease;
    bool has_replaced;
    bool needs_cleanup; /* a replaced key may still have records in the base backup */
    struct map digests; /* revision -> hash of its records, where segments overlap */
    int64_t forked_at;  /* two segments differ at this revision; 0: none */
    /* The segment that is being read. */
    int64_t after;
    int64_t overlap_after;
    int64_t digest_revision; /* the revision that `digest` is being computed for */
    uint64_t digest;
    uint64_t index;
    bool has_state;
    bool skips_lease_list;
};

/* ---- transactions ---- */

static int tx_begin(struct backup_builder *b)
{
    ensure(b->tx == NULL);
    int err = bolt_tx_begin(b->db, true, &b->tx);
    if (err != 0) {
        b->tx = NULL;
        return err;
    }
    b->tx_bytes = 0;
    err = schema_tx_create_buckets(b->tx);
    if (err != 0) {
        return err;
    }
    err =
        bolt_bucket_open(b->tx, NULL, 0, slice_cstr(SCHEMA_BUCKET_NAMES[SCHEMA_KEY]), &b->records);
    if (err == 0) {
        bolt_bucket_pack(b->records);
    }
    return err;
}

static int tx_commit(struct backup_builder *b)
{
    struct bolt_tx *tx = b->tx;
    b->tx = NULL;
    return bolt_tx_commit(tx);
}

static int tx_account(struct backup_builder *b, size_t bytes)
{
    b->tx_bytes += bytes;
    if (b->tx_bytes < BUILD_TX_BYTES) {
        return 0;
    }
    int err = tx_commit(b);
    if (err != 0) {
        return err;
    }
    return tx_begin(b);
}

static int fail(struct backup_builder *b, int err, const char *what, struct buf *error)
{
    struct buf cause = BUF_INIT;
    bolt_db_error(b->db, &cause);
    buf_printf(error, "%s: %s", what, error_cstr(&cause, err));
    buf_deinit(&cause);
    return err;
}

/* ---- lifecycle ---- */

static int db_open(struct backup_builder *b, const char *path, struct buf *error)
{
    struct buf cause = BUF_INIT;
    struct bolt_options bo = {.disk = b->o.disk,
                              .path = path,
                              .no_sync = true,
                              .page_cache_bytes = BUILD_CACHE_BYTES,
                              .error = &cause};
    int err = bolt_db_open(&bo, &b->db);
    if (err != 0) {
        buf_printf(error, "the base backup is not a valid database: %s", error_cstr(&cause, err));
        buf_deinit(&cause);
        b->db = NULL;
        return err;
    }
    err = tx_begin(b);
    if (err == 0) {
        err = schema_tx_clear_alarms(b->tx);
    }
    return err == 0 ? 0 : fail(b, err, "cannot modify the restored database", error);
}

static void db_close(struct backup_builder *b)
{
    if (b->tx != NULL) {
        bolt_tx_rollback(b->tx);
    }
    if (b->db != NULL) {
        bolt_db_close(b->db);
    }
    b->tx = NULL;
    b->db = NULL;
}

int backup_builder_open(const struct backup_builder_options *o, struct backup_builder **out,
                        struct buf *error)
{
    ensure(o->base_revision <= o->revision);
    struct backup_builder *b = mem_zalloc(sizeof(*b));
    b->o = *o;
    b->o.path = NULL;
    b->state_index = b->lease_index = o->base_index;
    map_init(&b->keys);
    map_init(&b->digests);
    map_init(&b->lease_ttls);
    arena_init(&b->arena, ARENA_BYTES);
    int err = db_open(b, o->path, error);
    if (err != 0) {
        backup_builder_close(b);
        return err;
    }
    *out = b;
    return 0;
}

int backup_builder_resume(struct backup_builder *b, const char *path, int64_t revision,
                          struct buf *error)
{
    ensure(b->db == NULL && b->o.history_from == b->o.revision && revision >= b->o.revision);
    ensure(!b->o.overrides.no_auth);
    /* Without a list that replaces all leases, an added one could outlive its keys. */
    if (b->has_added_lease && !b->has_lease_list) {
        return error_append(error, ERR_MISMATCH, "the change log has no list of the leases");
    }
    b->o.revision = b->o.history_from = revision;
    return db_open(b, path, error);
}

void backup_builder_close(struct backup_builder *b)
{
    db_close(b);
    map_deinit(&b->keys);
    map_deinit(&b->digests);
    map_deinit(&b->lease_ttls);
    buf_deinit(&b->lease_list);
    arena_deinit(&b->arena);
    mem_free(b);
}

/* ---- keys ---- */

static struct changed_key *changed_key_find(const struct backup_builder *b, struct slice key,
                                            uint64_t hash)
{
    struct changed_key *c = map_get(&b->keys, hash);
    while (c != NULL && !slice_equal(c->key, key)) {
        c = c->next;
    }
    return c;
}

static struct changed_key *changed_key_get_or_add(struct backup_builder *b, struct slice key)
{
    uint64_t hash = map_key_of(key);
    struct changed_key *c = changed_key_find(b, key, hash);
    if (c == NULL) {
        c = arena_alloc(&b->arena, sizeof(*c));
        *c = (struct changed_key){.next = map_get(&b->keys, hash), .previous = b->newest};
        c->key = slice_make(arena_strndup(&b->arena, key.data, key.len), key.len);
        (void)map_put(&b->keys, hash, c);
        b->newest = c;
    }
    return c;
}

/* ---- applying a segment ---- */

static int record_remove(struct backup_builder *b, struct backend_rev rev)
{
    uint8_t key[BACKEND_TOMBSTONE_BYTES];
    return bolt_bucket_delete_key(b->records, slice_make(key, backend_rev_encode(rev, key)));
}

static int record_put(struct backup_builder *b, struct backend_rev rev, struct slice value)
{
    uint8_t key[BACKEND_TOMBSTONE_BYTES];
    int err = bolt_bucket_put(b->records, slice_make(key, backend_rev_encode(rev, key)), value);
    if (err != 0) {
        return err;
    }
    return tx_account(b, value.len + BACKEND_TOMBSTONE_BYTES);
}

/* Compares the revision just read with an earlier copy of it. Two uploaders of one history write
 * equal records, so a difference means that two clusters wrote to one timeline. */
static int overlap_check(struct backup_builder *b)
{
    int64_t revision = b->digest_revision;
    uintptr_t digest = (uintptr_t)b->digest | 1;
    b->digest_revision = 0;
    b->digest = 0;
    if (revision == 0) {
        return 0;
    }
    uintptr_t earlier = (uintptr_t)map_get(&b->digests, (uint64_t)revision);
    if (earlier != 0 && earlier != digest) {
        b->forked_at = revision;
        return ERR_CORRUPT;
    }
    if (revision > b->overlap_after) {
        /* NOLINTNEXTLINE(performance-no-int-to-ptr): the map's value is never dereferenced. */
        (void)map_put(&b->digests, (uint64_t)revision, (void *)digest);
    }
    return 0;
}

static int on_record(void *arg, struct backend_rev rev, struct slice value)
{
    struct backup_builder *b = arg;
    struct wire_kv kv;
    if (rev.main > b->o.revision) {
        return 0;
    }
    int err = rev.main == b->digest_revision ? 0 : overlap_check(b);
    b->digest_revision = rev.main;
    b->digest += backup_record_hash(rev, value);
    if (err != 0 || rev.main <= b->after) {
        return err;
    }
    err = wire_kv_decode(value, &kv);
    if (err != 0) {
        return err;
    }
    if (kv.key.len == 0 || (!rev.is_tombstone && kv.mod_revision != rev.main)) {
        return ERR_CORRUPT;
    }
    struct changed_key *c = changed_key_get_or_add(b, kv.key);
    c->is_live = !rev.is_tombstone;
    c->lease = kv.lease;
    if (rev.main > b->o.history_from) {
        return record_put(b, rev, value);
    }
    b->has_replaced = true;
    b->needs_cleanup |= !c->is_replaced;
    c->is_replaced = true;
    err = c->rev.main == 0 ? 0 : record_remove(b, c->rev);
    c->rev = rev.is_tombstone ? (struct backend_rev){0} : rev;
    if (err != 0 || rev.is_tombstone) {
        return err;
    }
    return record_put(b, rev, value);
}

static void on_lease_list(void *arg, struct slice list)
{
    struct backup_builder *b = arg;
    if (!b->skips_lease_list && b->index >= b->lease_index) {
        buf_clear(&b->lease_list);
        buf_append_slice(&b->lease_list, list);
        b->lease_index = b->index;
        b->has_lease_list = true;
    }
}

static int lease_remember(struct backup_builder *b, struct slice row)
{
    struct schema_lease lease;
    int err = schema_lease_decode(row, &lease);
    if (err == 0 && lease.id != 0 && lease.ttl_s > 0) {
        /* NOLINTNEXTLINE(performance-no-int-to-ptr): the map's value is never dereferenced. */
        (void)map_put(&b->lease_ttls, (uint64_t)lease.id, (void *)(uintptr_t)lease.ttl_s);
    }
    return err;
}

static int on_row(void *arg, unsigned bucket, struct slice key, struct slice value)
{
    struct backup_builder *b = arg;
    if (bucket == SCHEMA_LEASE || !b->has_state) {
        return bucket == SCHEMA_LEASE ? lease_remember(b, value) : 0;
    }
    int err = schema_tx_put(b->tx, (enum schema_bucket)bucket, key, value);
    if (err != 0) {
        return err;
    }
    return tx_account(b, key.len + value.len);
}

/* Removes all users, roles, members and versions, which the current segment replaces. */
static int state_clear(struct backup_builder *b)
{
    int err = 0;
    for (unsigned i = 0; err == 0 && i < SCHEMA_BUCKET_COUNT; i++) {
        if (backup_is_state_bucket(i)) {
            err = bolt_bucket_delete(b->tx, NULL, slice_cstr(SCHEMA_BUCKET_NAMES[i]));
        }
    }
    if (err != 0) {
        return err;
    }
    err = schema_tx_create_buckets(b->tx);
    if (err != 0) {
        return err;
    }
    return schema_tx_put_storage_version(b->tx, (struct semver){0});
}

int backup_builder_auth_version(struct backup_builder *b, uint64_t *out, struct buf *error)
{
    int err = backup_auth_version_read(b->tx, out);
    return err == 0 ? 0 : fail(b, err, "cannot read the authentication state", error);
}

int backup_builder_add(struct backup_builder *b, const struct backup_plan_segment *part,
                       struct slice object, struct buf *error)
{
    ensure(b->tx != NULL && b->forked_at == 0);
    ensure(part->after >= b->o.base_revision);
    struct backup_header header;
    struct slice content;
    int err = backup_header_read(object, &header, &content);
    if (err == 0 && (header.kind != BACKUP_KIND_LOG || header.from != part->name.from ||
                     header.to != part->name.to)) {
        err = ERR_CORRUPT;
    }
    b->after = part->after;
    b->overlap_after = part->overlap_after;
    b->skips_lease_list = part->skips_lease_list || part->name.to > b->o.revision;
    b->index = err == 0 ? header.index : 0;
    b->has_state =
        err == 0 && header.has_state && !part->skips_state && header.index >= b->state_index;
    if (b->has_state) {
        b->state_index = header.index;
        err = state_clear(b);
    }
    const struct backup_segment_reader reader = {on_record, on_row, b, on_lease_list};
    if (err != 0) {
        goto out;
    }
    err = backup_segment_read(&header, content, &reader);
    if (err != 0) {
        goto out;
    }
    err = overlap_check(b);
out:
    if (b->forked_at != 0) {
        buf_printf(error,
                   "it contradicts another object at revision %" PRId64
                   ": two different clusters wrote to this timeline",
                   b->forked_at);
        return err;
    }
    if (err == ERR_VERSION) {
        buf_append_cstr(error, "it was written by a newer release of Cairn; use that release");
        return err;
    }
    return err == 0 ? 0 : fail(b, err, "cannot apply its changes", error);
}

/* ---- finishing ---- */

/* Removes the base backup's records of replaced keys, starting at *at. Returns ERR_AGAIN when the
 * transaction is full, and ERR_END when done. */
static int base_cleanup_batch(struct backup_builder *b, struct backend_rev *at)
{
    uint8_t key[BACKEND_TOMBSTONE_BYTES];
    struct bolt_cursor c;
    struct bolt_item item;
    bolt_cursor_init(&c, b->tx, b->records, BOLT_READ_SCAN);
    int err = bolt_cursor_seek(&c, slice_make(key, backend_rev_encode(*at, key)), &item);
    while (err == 0) {
        struct wire_kv kv;
        err = backend_rev_decode(item.key, at);
        if (err == 0) {
            err = wire_kv_decode(item.value, &kv);
        }
        if (err == 0 && at->main > b->o.base_revision) {
            err = ERR_END;
        } else if (err == 0 && b->tx_bytes >= BUILD_TX_BYTES) {
            err = ERR_AGAIN;
        }
        const struct changed_key *k =
            err == 0 ? changed_key_find(b, kv.key, map_key_of(kv.key)) : NULL;
        if (k != NULL && k->is_replaced) {
            err = record_remove(b, *at);
            b->tx_bytes += PAGE_BYTES;
        }
        if (err == 0) {
            err = bolt_cursor_next(&c, &item);
        }
    }
    bolt_cursor_release(&c);
    return err;
}

static int base_cleanup(struct backup_builder *b)
{
    if (!b->needs_cleanup) {
        return 0;
    }
    b->needs_cleanup = false;
    struct backend_rev at = {0};
    int err;
    while ((err = base_cleanup_batch(b, &at)) == ERR_AGAIN) {
        err = tx_account(b, 0);
        if (err != 0) {
            return err;
        }
    }
    return err == ERR_END ? 0 : err;
}

static int lease_ensure(struct backup_builder *b, struct bolt_bucket *leases,
                        struct schema_lease lease)
{
    uint8_t key[SCHEMA_LEASE_KEY_BYTES];
    struct bolt_value v;
    store_be64(key, (uint64_t)lease.id);
    int err = bolt_bucket_get(leases, 0, slice_make(key, sizeof(key)), &v);
    if (err != ERR_NOT_FOUND) {
        bolt_value_release(&v);
        return err;
    }
    struct buf row = BUF_INIT;
    b->has_added_lease = true;
    schema_lease_encode(&row, &lease);
    err = bolt_bucket_put(leases, slice_make(key, sizeof(key)), buf_slice(&row));
    buf_deinit(&row);
    return err;
}

static int leases_complete(struct backup_builder *b)
{
    struct bolt_bucket *leases;
    struct slice list = buf_slice(&b->lease_list);
    struct schema_lease lease = {0};
    int err = b->has_lease_list ? schema_tx_clear_leases(b->tx) : 0;
    if (err != 0) {
        return err;
    }
    err = bolt_bucket_open(b->tx, NULL, 0, slice_cstr(SCHEMA_BUCKET_NAMES[SCHEMA_LEASE]), &leases);
    while (err == 0 && backup_lease_list_next(&list, &lease) == 0) {
        err = lease_ensure(b, leases, lease);
    }
    for (const struct changed_key *c = b->newest; err == 0 && c != NULL; c = c->previous) {
        if (c->is_live && c->lease != 0) {
            int64_t ttl_s = (int64_t)(uintptr_t)map_get(&b->lease_ttls, (uint64_t)c->lease);
            lease = (struct schema_lease){c->lease, ttl_s != 0 ? ttl_s : BACKUP_LEASE_TTL_S};
            err = lease_ensure(b, leases, lease);
        }
    }
    return err;
}

/* Stores the leases, and applies the overrides. */
static int leases_and_auth_finish(struct backup_builder *b)
{
    int err = b->o.overrides.no_leases ? schema_tx_clear_leases(b->tx) : leases_complete(b);
    if (err != 0 || !b->o.overrides.no_auth) {
        return err;
    }
    return schema_tx_put_auth_enabled(b->tx, false);
}

static int final_commit(struct backup_builder *b, int64_t *out_last)
{
    int err;
    if (b->has_replaced) {
        err = base_cleanup(b);
        if (err != 0) {
            return err;
        }
        err = schema_tx_put_scheduled_compact(b->tx, b->o.history_from);
        if (err != 0) {
            return err;
        }
    }
    err = leases_and_auth_finish(b);
    if (err != 0) {
        return err;
    }
    err = schema_last_revision(b->tx, out_last);
    if (err != 0) {
        return err;
    }
    return tx_commit(b);
}

int backup_builder_finish(struct backup_builder *b, int64_t *out_last, struct buf *error)
{
    ensure(b->tx != NULL && b->forked_at == 0);
    int err = final_commit(b, out_last);
    if (err != 0) {
        (void)fail(b, err, "cannot finalize the restored database", error);
    }
    db_close(b);
    return err;
}
