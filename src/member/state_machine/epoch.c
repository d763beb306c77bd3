/* SPDX-License-Identifier: Apache-2.0 */
#include "state_machine/epoch.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/bytes.h"
#include "base/lane.h"
#include "base/log.h"
#include "env/env.h"

PRINTF_LIKE(3, 4) static int refuse(char *text, int err, const char *fmt, ...)
{
    ensure(err != 0);
    va_list ap;
    va_start(ap, fmt);
    (void)vsnprintf(text, EPOCH_TEXT_BYTES, fmt, ap);
    va_end(ap);
    return err;
}

void epoch_init(struct epoch *e, const struct epoch_options *options)
{
    *e = (struct epoch){.options = options};
    list_node_init(&e->node);
    membership_init(&e->members);
}

static void on_batch(void *arg, struct backend_batch *batch, uint64_t index, uint64_t term)
{
    ensure_lane(LANE_LOOP);
    const struct epoch_options *o = arg;
    if (index > 0) {
        schema_batch_put_index(batch, index, term);
    }
    if (o->on_batch != NULL) {
        o->on_batch(o->arg, batch);
    }
}

static void records_drop(struct epoch *e)
{
    mvcc_records_destroy(e->records);
    e->records = NULL;
}

static char *index_dir_of(const char *dir)
{
    char *member = env_path_dir(dir);
    char *path = env_path_join(member, "cairn");
    mem_free(member);
    return path;
}

static int open_backend(struct epoch *e, char *text)
{
    ensure(e->backend == NULL);
    ensure(e->records == NULL);
    const struct epoch_options *eo = e->options;
    char *path = env_path_join(eo->dir, "db");
    char error[BOLT_ERROR_TEXT_BYTES] = "";
    e->index_dir = index_dir_of(eo->dir);
    e->records = mvcc_records_create(eo->disk, e->index_dir);
    const struct bolt_items items = {.bucket = SCHEMA_BUCKET_NAMES[SCHEMA_KEY],
                                     .are_wanted = mvcc_records_are_wanted,
                                     .on_item = mvcc_records_add,
                                     .arg = e->records};
    struct backend_options o = {
        .disk = eo->disk,
        .path = path,
        .bucket_names = SCHEMA_BUCKET_NAMES,
        .bucket_count = SCHEMA_BUCKET_COUNT,
        .compaction_end_key = SCHEMA_META_FINISHED_COMPACT,
        .page_cache_bytes = eo->page_cache_bytes,
        .batch_interval_ms = eo->batch_interval_ms,
        .batch_ops = eo->batch_ops,
        .space_memory_ms = eo->space_memory_ms,
        .space_spare_bytes = eo->space_spare_bytes,
        .pace = eo->pace,
        .no_sync = eo->no_sync,
        .on_batch = on_batch,
        .on_batch_arg = (void *)(uintptr_t)eo,
        .items = &items,
        .finds_free = eo->finds_free,
        .error_text = error,
        .error_text_size = sizeof(error),
    };
    int err = backend_open(&o, &e->backend);
    if (err == ERR_LOCKED) {
        err = refuse(text, err,
                     "the data directory %s is in use: another process holds %s; stop it first",
                     eo->data_dir, path);
    } else if (err != 0) {
        err = refuse(text, err,
                     "cannot open the database %s: %s: %s; keep the file, and " EPOCH_BEGIN_ANEW,
                     path, err_text(err), error);
    }
    if (err == 0 && backend_has_lost_records(e->backend)) {
        err =
            refuse(text, ERR_CORRUPT,
                   "cannot open the database %s: its records do not match the checksum of its last "
                   "commit; keep the file, and " EPOCH_BEGIN_ANEW,
                   path);
    }
    mem_free(path);
    return err;
}

/* what, and where, if the file knows more of it. */
static int refuse_damaged(const struct epoch *e, char *text, int err, const char *what)
{
    char error[BOLT_ERROR_TEXT_BYTES] = "";
    backend_error_text(e->backend, error, sizeof(error));
    return refuse(
        text, err,
        "the database %s/db has a damaged bucket %s: %s%s%s; keep the file, and " EPOCH_BEGIN_ANEW,
        e->options->dir, what, err_text(err), error[0] != 0 ? ": " : "", error);
}

static int load_schema(struct epoch *e, char *text)
{
    ensure(!e->has_schema);
    struct backend_view *v = backend_view_pin(e->backend);
    int err = schema_boot_load(backend_view_tx(v), &e->schema);
    e->has_schema = true;
    backend_view_unpin(v);
    if (err != 0) {
        return refuse_damaged(e, text, err, e->schema.what);
    }
    err = membership_load(&e->members, &e->schema);
    return err == 0 ? 0 : refuse_damaged(e, text, err, SCHEMA_BUCKET_NAMES[SCHEMA_MEMBERS]);
}

int epoch_open(struct epoch *e, char *text)
{
    unsigned before = lane_enter(LANE_ALL); /* nobody else has it yet: this thread is its loop */
    int err = open_backend(e, text);
    err = err == 0 ? load_schema(e, text) : err;
    (void)lane_enter(before);
    return err;
}

static int load_leases(struct epoch *e)
{
    ensure(e->has_schema);
    struct buf row = BUF_INIT;
    int err = 0;
    for (size_t i = 0; err == 0 && i < e->schema.lease_count; i++) {
        uint8_t key[SCHEMA_LEASE_KEY_BYTES];
        store_be64(key, (uint64_t)e->schema.leases[i].id);
        buf_clear(&row);
        schema_lease_encode(&row, &e->schema.leases[i]);
        err = lessor_load(e->lessor, slice_make(key, sizeof(key)), buf_slice(&row));
    }
    buf_deinit(&row);
    return err;
}

static int load_auth(struct epoch *e, char *text)
{
    ensure(e->auth == NULL);
    const char *bucket = "";
    struct backend_view *v = backend_view_pin(e->backend);
    e->auth = auth_store_create(e->backend, e->options->tokens);
    int err = auth_store_load(e->auth, backend_view_tx(v), &bucket);
    backend_view_unpin(v);
    return err == 0 ? 0 : refuse_damaged(e, text, err, bucket);
}

/* What the start was made from goes on to belong to the database, until another takes its place. */
static void keep_index(struct epoch *e)
{
    int err;
    struct bolt_index index = mvcc_records_index(e->records, &err, &e->index_behind);
    if (err != 0 && err != ERR_NOT_FOUND) { /* a copied database names one that stayed behind */
        log_warn("the index file of the database cannot be used, all records were read",
                 LOG_STR("dir", e->index_dir), LOG_ERR(err));
    }
    if (index.rev > 0) {
        backend_index_set(e->backend, &index);
        log_info("started from the index file", LOG_U64("keys", mvcc_key_count(e->store)),
                 LOG_U64("later-records", e->index_behind.records),
                 LOG_U64("bytes-of-later-records", e->index_behind.bytes));
    }
}

int epoch_load(struct epoch *e, uint64_t seed, char *text)
{
    ensure(e->store == NULL);
    ensure(e->lessor == NULL);
    e->seed = seed;
    const struct epoch_options *eo = e->options;
    struct lessor_options lo = {
        .backend = e->backend,
        .bucket_lease = SCHEMA_LEASE,
        .min_ttl_s = eo->lease_min_ttl_s,
        .hash_seed = seed,
        .is_checkpointing = eo->lease_checkpoints,
        .checkpoint_ms = eo->lease_checkpoint_ms,
    };
    unsigned before = lane_enter(LANE_ALL); /* as in epoch_open */
    e->lessor = lessor_create(&lo);
    int err = load_leases(e);
    struct mvcc_options mo = {
        .backend = e->backend,
        .lessor = e->lessor,
        .bucket_meta = SCHEMA_META,
        .level = eo->level,
        .refill_items = eo->range_refill_items,
        .write_keys = eo->write_keys,
        .on_event = eo->on_event,
        .on_event_arg = eo->arg,
    };
    e->store = mvcc_create(&mo);
    if (err == 0) {
        struct backend_view *v = backend_view_pin(e->backend);
        err = mvcc_restore_tx(e->store, backend_view_tx(v), e->records);
        backend_view_unpin(v);
    }
    if (err == 0) {
        keep_index(e);
    }
    records_drop(e);
    err = err == 0 ? load_auth(e, text)
                   : refuse_damaged(e, text, err, SCHEMA_BUCKET_NAMES[SCHEMA_KEY]);
    (void)lane_enter(before);
    return err;
}

void epoch_schema_drop(struct epoch *e)
{
    if (e->has_schema) {
        schema_boot_deinit(&e->schema);
        e->has_schema = false;
    }
}

bool epoch_is_read(const struct epoch *e)
{
    ensure(e->store != NULL);
    ensure(e->backend != NULL);
    return mvcc_is_pinned(e->store) || backend_is_read(e->backend);
}

void epoch_close(struct epoch *e)
{
    ensure(!list_node_is_linked(&e->node));
    epoch_schema_drop(e);
    records_drop(e);
    mem_free(e->index_dir);
    if (e->store != NULL) {
        mvcc_destroy(e->store);
    }
    if (e->auth != NULL) {
        auth_store_destroy(e->auth);
    }
    if (e->lessor != NULL) {
        lessor_destroy(e->lessor);
    }
    if (e->backend != NULL) {
        backend_close(e->backend);
    }
    membership_deinit(&e->members);
    epoch_init(e, e->options);
}
