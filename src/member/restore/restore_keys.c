/* SPDX-License-Identifier: Apache-2.0
 *
 * Counts the keys of the database that `cairnctl restore` has read, and drops those with leases.
 */
#include "base/error_text.h"
#include "mvcc/hash.h"
#include "restore/manual_restore_internal.h"

static int key_count(void *counts, const struct wire_kv *kv)
{
    struct restore_key_counts *c = counts;
    c->all++;
    c->leased += kv->lease != 0;
    c->bytes += wire_kv_size(kv);
    return 0;
}

int manual_keys_count(struct bolt_tx *tx, struct restore_key_counts *out)
{
    *out = (struct restore_key_counts){0};
    return mvcc_file_each_key(tx, key_count, out);
}

struct deletion {
    struct bolt_tx *tx;
    struct backend_rev rev; /* of the next tombstone */
};

static int leased_key_delete(void *deletion, const struct wire_kv *kv)
{
    struct deletion *d = deletion;
    if (kv->lease == 0) {
        return 0;
    }
    const struct wire_kv tombstone = {.key = kv->key};
    uint8_t name[BACKEND_TOMBSTONE_BYTES];
    size_t name_len = backend_rev_encode(d->rev, name), len = wire_kv_size(&tombstone);
    uint8_t *record = mem_alloc(len);
    wire_kv_encode(&tombstone, record);
    int err = schema_tx_put(d->tx, SCHEMA_KEY, slice_make(name, name_len), slice_make(record, len));
    mem_free(record);
    d->rev.sub++;
    return err;
}

/* Tombstones also hide the older versions of a key, which may have had no lease. */
static int leases_delete(struct bolt_db *db, struct bolt_tx *before, int64_t revision)
{
    struct deletion d = {.rev = {.main = revision, .is_tombstone = true}};
    int err = bolt_tx_begin(db, true, &d.tx);
    if (err != 0) {
        return err;
    }
    err = mvcc_file_each_key(before, leased_key_delete, &d);
    if (err == 0) {
        err = schema_tx_clear_leases(d.tx);
    }
    if (err != 0) {
        bolt_tx_rollback(d.tx);
        return err;
    }
    return bolt_tx_commit(d.tx);
}

int manual_leases_drop(struct manual_restore *m)
{
    struct buf cause = BUF_INIT;
    const struct bolt_options o = {.disk = m->st->staging.disk, .path = m->file, .error = &cause};
    struct bolt_db *db;
    struct bolt_tx *before;
    int err = bolt_db_open(&o, &db);
    if (err != 0) {
        goto out;
    }
    err = bolt_tx_begin(db, false, &before);
    if (err == 0) {
        err = leases_delete(db, before, m->point.revision + 1);
        bolt_tx_rollback(before);
    }
    bolt_db_close(db);
    if (m->keys.leased > 0) {
        m->point.last_record = m->point.revision + 1;
    }
out:
    if (err != 0) {
        buf_printf(m->st->error, "cannot drop the leases in %s: %s", m->file,
                   error_cstr(&cause, err));
    }
    buf_deinit(&cause);
    return err;
}
