/* SPDX-License-Identifier: Apache-2.0 */
#include "state_machine/db_generation.h"

#include "base/bytes.h"
#include "base/error_text.h"
#include "base/thread_role.h"
#include "base/log.h"
#include "env/data_dir.h"
#include "env/env.h"

void db_generation_init(struct db_generation *e, const struct db_generation_options *options)
{
    *e = (struct db_generation){.options = options};
    list_node_init(&e->node);
    membership_init(&e->members);
}

static void on_batch(void *arg, struct backend_batch *batch, uint64_t index, uint64_t term)
{
    assert_thread(THREAD_MAIN);
    const struct db_generation_options *o = arg;
    if (index > 0) {
        schema_batch_put_index(batch, index, term);
    }
    if (o->on_batch != NULL) {
        o->on_batch(o->arg, batch);
    }
}

static void records_drop(struct db_generation *e)
{
    mvcc_loader_destroy(e->records);
    e->records = NULL;
}

static int open_backend(struct db_generation *e, struct buf *error)
{
    ensure(e->backend == NULL);
    ensure(e->records == NULL);
    const struct db_generation_options *opts = e->options;
    char *path = data_dir_db_from_snap(opts->dir);
    struct buf cause = BUF_INIT;
    e->index_dir = data_dir_cairn_from_snap(opts->dir);
    e->records = mvcc_loader_create(opts->disk, e->index_dir);
    const struct bolt_item_visitor items = {.bucket = SCHEMA_BUCKET_NAMES[SCHEMA_KEY],
                                            .wants_items = mvcc_loader_needs_records,
                                            .on_item = mvcc_loader_add_record,
                                            .arg = e->records};
    struct backend_options o = {
        .disk = opts->disk,
        .path = path,
        .bucket_names = SCHEMA_BUCKET_NAMES,
        .bucket_count = SCHEMA_BUCKET_COUNT,
        .compaction_end_key = SCHEMA_META_FINISHED_COMPACT,
        .compaction_end_bucket = SCHEMA_META,
        .page_cache_bytes = opts->page_cache_bytes,
        .batch_interval_ms = opts->batch_interval_ms,
        .batch_ops = opts->batch_ops,
        .write_buffer_bytes = opts->write_buffer_bytes,
        .defrag_window_ms = opts->defrag_window_ms,
        .defrag_spare_bytes = opts->defrag_spare_bytes,
        .rate_limiter = opts->rate_limiter,
        .no_sync = opts->no_sync,
        .on_batch = on_batch,
        .on_batch_arg = (void *)(uintptr_t)opts,
        .items = &items,
        .force_freelist_scan = opts->force_freelist_scan,
        .error = &cause,
    };
    int err = backend_open(&o, &e->backend);
    if (err == ERR_LOCKED) {
        err = error_append(
            error, err, "the data directory %s is in use: another process holds %s; stop it first",
            opts->data_dir, path);
    } else if (err == ERR_NO_SPACE) {
        err = error_append(error, err, "cannot write to the database %s: %s", path, err_text(err));
    } else if (err != 0) {
        err = error_append(error, err, "cannot open the database %s: %s: %s", path, err_text(err),
                           buf_cstr(&cause));
    }
    buf_deinit(&cause);
    if (err == 0 && backend_has_record_mismatch(e->backend)) {
        err = error_append(
            error, ERR_CORRUPT,
            "cannot open the database %s: its records do not match the checksum of its last "
            "commit",
            path);
    }
    if (err != 0) {
        enum error_cause kind = CAUSE_DATABASE_UNUSABLE;
        if (err == ERR_LOCKED) {
            kind = CAUSE_DIRECTORY_LOCKED;
        } else if (err == ERR_NO_SPACE) {
            kind = CAUSE_DISK_FULL;
        }
        error_facts_set(kind, path);
    }
    mem_free(path);
    return err;
}

/* Formats an error about bucket `what`, with the backend's description of the page if there is
 * one. */
static int report_corrupt_bucket(const struct db_generation *e, struct buf *error, int err,
                                 const char *what)
{
    struct buf cause = BUF_INIT;
    error_facts_set(CAUSE_DATABASE_UNUSABLE, "");
    backend_error(e->backend, &cause);
    buf_printf(error, "the database %s/db has a corrupt bucket %s: %s%s%s", e->options->dir, what,
               err_text(err), cause.len > 0 ? ": " : "", buf_cstr(&cause));
    buf_deinit(&cause);
    return err;
}

static int load_schema(struct db_generation *e, struct buf *error)
{
    ensure(!e->has_schema);
    struct backend_view *v = backend_view_acquire(e->backend);
    int err = schema_boot_load(backend_view_tx(v), &e->schema);
    e->has_schema = true;
    backend_view_release(v);
    if (err != 0) {
        return report_corrupt_bucket(e, error, err, e->schema.failed_bucket);
    }
    err = membership_load(&e->members, &e->schema);
    return err == 0 ? 0 : report_corrupt_bucket(e, error, err, SCHEMA_BUCKET_NAMES[SCHEMA_MEMBERS]);
}

int db_generation_open(struct db_generation *e, struct buf *error)
{
    /* no other thread has the generation yet, so this one acts in every role */
    unsigned old_role = thread_role_set(THREAD_ALL);
    int err = open_backend(e, error);
    if (err == 0) {
        err = load_schema(e, error);
    }
    (void)thread_role_set(old_role);
    return err;
}

static int load_leases(struct db_generation *e)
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

static int load_auth(struct db_generation *e, struct buf *error)
{
    ensure(e->auth == NULL);
    const char *bucket = "";
    struct backend_view *v = backend_view_acquire(e->backend);
    e->auth = auth_store_create(e->backend, e->options->tokens);
    int err = auth_store_load(e->auth, backend_view_tx(v), &bucket);
    backend_view_release(v);
    return err == 0 ? 0 : report_corrupt_bucket(e, error, err, bucket);
}

/* Keeps the reference to the index file that the load used, until a newer file replaces it. */
static void adopt_index_file(struct db_generation *e)
{
    int err;
    struct bolt_index_ref index = mvcc_loader_index_used(e->records, &err, &e->written_after_index);
    /* a copied database refers to an index file that was not copied */
    if (err != 0 && err != ERR_NOT_FOUND) {
        log_warn("the index file is unusable; rebuilt the key index from the database",
                 LOG_STR("dir", e->index_dir), LOG_ERR(err));
    }
    if (index.rev > 0) {
        backend_index_set(e->backend, &index);
        log_info("loaded the key index from the index file",
                 LOG_U64("keys", mvcc_key_count(e->store)),
                 LOG_U64("records-after-index", e->written_after_index.records),
                 LOG_U64("bytes-after-index", e->written_after_index.bytes));
    }
}

int db_generation_load(struct db_generation *e, uint64_t seed, struct buf *error)
{
    ensure(e->store == NULL);
    ensure(e->lessor == NULL);
    e->seed = seed;
    const struct db_generation_options *opts = e->options;
    struct lessor_options lo = {
        .backend = e->backend,
        .bucket_lease = SCHEMA_LEASE,
        .min_ttl_s = opts->lease_min_ttl_s,
        .is_checkpointing = opts->lease_checkpoints,
        .checkpoint_ms = opts->lease_checkpoint_ms,
    };
    unsigned old_role = thread_role_set(THREAD_ALL); /* as in db_generation_open */
    e->lessor = lessor_create(&lo);
    int err = load_leases(e);
    struct mvcc_options mo = {
        .backend = e->backend,
        .lessor = e->lessor,
        .bucket_meta = SCHEMA_META,
        .compat = opts->compat_version,
        .refill_items = opts->range_refill_items,
        .request_memory_max = opts->request_memory_max,
        .write_keys = opts->write_keys,
        .on_event = opts->on_event,
        .on_event_arg = opts->arg,
    };
    e->store = mvcc_create(&mo);
    if (err == 0) {
        struct backend_view *v = backend_view_acquire(e->backend);
        err = mvcc_restore_tx(e->store, backend_view_tx(v), e->records);
        backend_view_release(v);
    }
    if (err == 0) {
        adopt_index_file(e);
        e->lacks_revisions = mvcc_loader_found_gap(e->records, e->store);
    }
    records_drop(e);
    err = err == 0 ? load_auth(e, error)
                   : report_corrupt_bucket(e, error, err, SCHEMA_BUCKET_NAMES[SCHEMA_KEY]);
    (void)thread_role_set(old_role);
    return err;
}

void db_generation_schema_drop(struct db_generation *e)
{
    if (e->has_schema) {
        schema_boot_deinit(&e->schema);
        e->has_schema = false;
    }
}

bool db_generation_has_readers(const struct db_generation *e)
{
    ensure(e->store != NULL);
    ensure(e->backend != NULL);
    return mvcc_has_holds(e->store) || backend_has_readers(e->backend);
}

void db_generation_close(struct db_generation *e)
{
    ensure(!list_node_is_linked(&e->node));
    db_generation_schema_drop(e);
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
    db_generation_init(e, e->options);
}
