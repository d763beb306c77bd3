/* SPDX-License-Identifier: Apache-2.0
 *
 * Repairs a torn tail by saving a copy of the last segment and truncating it (storage-formats
 * 3.10).
 */
#include "base/error_text.h"
#include "base/thread_role.h"
#include "base/log.h"
#include "wal/internal.h"

enum { COPY_BYTES = 1 << 20 };

/* Decodes one segment. `*out_valid_end` is the end of its last valid record. */
static int scan_one(struct wal_source *src, struct buf *error, uint64_t *out_valid_end)
{
    struct wal_decoder d;
    struct wal_record rec;
    int err;
    wal_decoder_init(&d, src, 1);
    do {
        err = wal_decoder_next(&d, &rec);
    } while (err == 0);
    if (err != ERR_END && err != ERR_TRUNCATED) {
        wal_decoder_error(&d, error);
    }
    *out_valid_end = d.valid_off;
    ensure(d.valid_off <= src->size);
    wal_decoder_deinit(&d);
    return err;
}

static int copy_bytes(struct wal_source *src, struct env_file *to)
{
    uint8_t *bytes = mem_alloc(COPY_BYTES);
    int err = 0;
    ensure(src->file != to);
    for (uint64_t off = 0; err == 0 && off < src->size;) {
        size_t n = 0;
        err = src->file->ops->read_at(src->file, bytes, COPY_BYTES, off, &n);
        if (n == 0) {
            break;
        }
        struct slice part = slice_make(bytes, n);
        err = err == 0 ? to->ops->write_at(to, &part, 1, off) : err;
        off += n;
    }
    mem_free(bytes);
    return err;
}

static int save_broken_copy(struct env_disk *disk, struct wal_source *src, const char *path)
{
    struct buf broken = BUF_INIT;
    struct env_file *to;
    ensure(src->file != NULL);
    buf_printf(&broken, "%s.broken", path);
    int err = disk->ops->open(disk, buf_cstr(&broken),
                              ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_TRUNC, 0600, &to);
    if (err == 0) {
        err = copy_bytes(src, to);
        to->ops->close(to);
    }
    if (err != 0) {
        log_warn("failed to copy", LOG_STR("from", path), LOG_STR("to", buf_cstr(&broken)),
                 LOG_ERR(err));
    }
    buf_deinit(&broken);
    return err;
}

static int repair_file(const struct wal_options *opts, struct wal_source *src, const char *path)
{
    uint64_t valid_end;
    log_info("repairing", LOG_STR("path", path));
    int err = scan_one(src, opts->error, &valid_end);
    if (err == ERR_END) {
        log_info("repaired", LOG_STR("path", path), LOG_STR("error", "EOF"));
        return 0;
    }
    if (err != ERR_TRUNCATED) {
        log_warn("failed to repair", LOG_STR("path", path), LOG_ERR(err));
        return err;
    }
    ensure(valid_end < src->size);
    err = save_broken_copy(opts->disk, src, path);
    if (err == 0) {
        err = src->file->ops->truncate(src->file, valid_end);
    }
    if (err == 0 && !opts->no_sync) {
        err = src->file->ops->sync(src->file);
    }
    if (err != 0) {
        (void)error_append(opts->error, err, "failed to repair WAL file %s: ", path);
        env_disk_error(opts->disk, opts->error);
        return err;
    }
    log_info("repaired", LOG_STR("path", path), LOG_STR("error", "unexpected EOF"));
    return 0;
}

int wal_repair(const struct wal_options *opts)
{
    assert_thread(THREAD_WAL);
    struct wal_names names;
    struct wal_source *src;
    size_t count;
    int err = wal_names_list(opts->disk, opts->dir, &names, opts->error);
    if (err != 0) {
        return err;
    }
    err = wal_sources_open(opts->disk, opts->dir, &names, names.count - 1, true, &src, &count,
                           opts->error);
    wal_names_deinit(&names);
    if (err != 0) {
        return err;
    }
    char *path = wal_name_path(opts->dir, src->name);
    err = repair_file(opts, src, path);
    mem_free(path);
    wal_sources_close(src, count);
    return err;
}

int wal_recover(const struct wal_options *opts, struct raft_entry_id snapshot, struct wal **out,
                struct wal_contents *contents)
{
    assert_thread(THREAD_WAL);
    for (bool is_repaired = false;; is_repaired = true) {
        struct wal *w;
        int err = wal_open(opts, snapshot, true, &w);
        if (err != 0) {
            return err;
        }
        err = wal_read_all(w, contents);
        if (err == 0) {
            *out = w;
            return 0;
        }
        if (err != ERR_TRUNCATED || is_repaired) {
            wal_error(w, opts->error);
            wal_free(w);
            return err;
        }
        wal_free(w);
        err = wal_repair(opts);
        if (err != 0) {
            return err;
        }
    }
}
