/* SPDX-License-Identifier: Apache-2.0 */
#include "backup/repository/snapshot_fingerprints.h"

#include "backup/repository/change_log.h"
#include "base/bytes.h"
#include "base/err.h"
#include "env/data_dir.h"
#include "schema/schema.h"

enum { FILE_MODE = 0600, HEADER_BYTES = 8, ENTRY_BYTES = 4 };

/* Hashes the records of one revision and leaves the cursor at the first record after them. */
static int revision_append(struct bolt_cursor *c, struct bolt_item *item, int64_t revision,
                           struct buf *out)
{
    struct sha256 *sha = sha256_create();
    struct backend_rev rev;
    uint8_t sum[SHA256_BYTES];
    int err = 0;
    while (err == 0 && (err = backend_rev_decode(item->key, &rev)) == 0 && rev.main == revision) {
        sha256_update(sha, item->key.data, item->key.len);
        sha256_update(sha, item->value.data, item->value.len);
        err = bolt_cursor_next(c, item);
    }
    sha256_finish(sha, sum);
    buf_append(out, sum, ENTRY_BYTES);
    return err;
}

static int fingerprints_read(struct bolt_tx *tx, struct buf *out)
{
    struct bolt_bucket *records;
    struct bolt_cursor c;
    struct bolt_item item;
    uint8_t bytes[BACKEND_TOMBSTONE_BYTES];
    int64_t last;
    int err = schema_last_revision(tx, &last);
    if (err != 0) {
        return err;
    }
    err = bolt_bucket_open(tx, NULL, 0, slice_cstr(SCHEMA_BUCKET_NAMES[SCHEMA_KEY]), &records);
    if (err != 0) {
        return err;
    }
    struct backend_rev first = {
        .main = last > BACKUP_FINGERPRINTS_MAX ? last - BACKUP_FINGERPRINTS_MAX + 1 : 1};
    store_be64(bytes, (uint64_t)first.main);
    buf_append(out, bytes, HEADER_BYTES);
    bolt_cursor_init(&c, tx, records, BOLT_READ_SCAN);
    err = bolt_cursor_seek(&c, slice_make(bytes, backend_rev_encode(first, bytes)), &item);
    for (int64_t revision = first.main; err == 0 && revision <= last; revision++) {
        err = revision_append(&c, &item, revision, out);
    }
    bolt_cursor_release(&c);
    return err == ERR_END ? 0 : err;
}

int backup_fingerprints_save(struct env_disk *disk, const char *snapshot, const char *data_dir)
{
    struct buf content = BUF_INIT;
    struct bolt_tx *tx;
    int err = bolt_open_readonly(disk, snapshot, NULL, &tx);
    if (err != 0) {
        return err;
    }
    err = fingerprints_read(tx, &content);
    bolt_close_readonly(tx);
    char *path = data_dir_path(data_dir, DATA_DIR_BACKUP_FINGERPRINTS);
    if (err == 0) {
        err = env_write_file(disk, path, buf_slice(&content), FILE_MODE);
    }
    mem_free(path);
    buf_deinit(&content);
    return err;
}

void backup_fingerprints_load(struct env_disk *disk, const char *snap_dir, struct buf *out)
{
    char *path = data_dir_path_from_snap(snap_dir, DATA_DIR_BACKUP_FINGERPRINTS);
    if (env_read_file(disk, path, HEADER_BYTES + BACKUP_FINGERPRINTS_MAX * ENTRY_BYTES, out) != 0) {
        buf_clear(out);
    }
    mem_free(path);
}

bool backup_fingerprints_match(struct slice file, int64_t revision, uint32_t fingerprint)
{
    if (file.len < HEADER_BYTES || fingerprint == BACKUP_FINGERPRINT_EMPTY) {
        return false;
    }
    uint64_t at = (uint64_t)revision - load_be64(file.data);
    return at < (file.len - HEADER_BYTES) / ENTRY_BYTES &&
           load_be32(file.data + HEADER_BYTES + at * ENTRY_BYTES) == fingerprint;
}
