/* SPDX-License-Identifier: Apache-2.0
 *
 * Rewrites the database file of a stopped member without its free pages.
 *
 * The new file is written next to the old one, synced and renamed over it. If a step before the
 * rename fails, the old file is unchanged and the temporary file is removed.
 *
 * See storage-formats 7.4; cli.md 3.4.
 */
#include <inttypes.h>

#include "base/error_text.h"
#include "base/gocompat.h"
#include "base/log.h"
#include "bolt/whole_file.h"
#include "env/data_dir.h"
#include "utl/utl.h"
#include "os/os.h"

enum { PAIRS_PER_COMMIT = 10000 };

static void log_sizes(const char *path, const struct bolt_stats *n)
{
    struct buf size = BUF_INIT;
    struct buf in_use = BUF_INIT;
    gocompat_size(&size, n->size_bytes);
    gocompat_size(&in_use, n->in_use_bytes);
    log_info("defragmenting", LOG_STR("path", path),
             LOG_I64("current-db-size-bytes", n->size_bytes),
             LOG_STR("current-db-size", buf_cstr(&size)),
             LOG_I64("current-db-size-in-use-bytes", n->in_use_bytes),
             LOG_STR("current-db-size-in-use", buf_cstr(&in_use)));
    buf_deinit(&size);
    buf_deinit(&in_use);
}

static void log_finished(const char *path, const struct bolt_stats *before,
                         const struct bolt_stats *after, uint64_t took_ns)
{
    struct buf size = BUF_INIT;
    struct buf in_use = BUF_INIT;
    gocompat_size(&size, after->size_bytes);
    gocompat_size(&in_use, after->in_use_bytes);
    log_info("finished defragmenting directory", LOG_STR("path", path),
             LOG_I64("current-db-size-bytes-diff",
                     (int64_t)after->size_bytes - (int64_t)before->size_bytes),
             LOG_I64("current-db-size-bytes", after->size_bytes),
             LOG_STR("current-db-size", buf_cstr(&size)),
             LOG_I64("current-db-size-in-use-bytes-diff",
                     (int64_t)after->in_use_bytes - (int64_t)before->in_use_bytes),
             LOG_I64("current-db-size-in-use-bytes", after->in_use_bytes),
             LOG_STR("current-db-size-in-use", buf_cstr(&in_use)), LOG_NS("took", took_ns));
    buf_deinit(&size);
    buf_deinit(&in_use);
}

static int copy_into(struct env *env, struct bolt_db *db, const char *tmp, struct bolt_stats *after)
{
    struct bolt_db *to;
    struct bolt_tx *tx;
    struct bolt_options opts = {
        .disk = env->disk, .path = tmp, .create = true, .page_size = bolt_db_page_size(db)};
    int err = bolt_db_open(&opts, &to);
    if (err != 0) {
        return err;
    }
    err = bolt_tx_begin(db, false, &tx);
    if (err == 0) {
        err = bolt_compact_to(tx, to, PAIRS_PER_COMMIT);
        bolt_tx_rollback(tx);
    }
    bolt_db_stats(to, after);
    bolt_db_close(to);
    return err;
}

static char *tmp_name(struct env *env, const char *path)
{
    uint32_t random;
    struct buf name = BUF_INIT;
    env->rand->ops->fill(env->rand, &random, sizeof(random));
    buf_printf(&name, "%s.tmp.%" PRIu32, path, random);
    char *text = mem_strdup(buf_cstr(&name));
    buf_deinit(&name);
    return text;
}

static int rename_durably(struct env_disk *disk, const char *tmp, const char *path)
{
    int err = disk->ops->rename(disk, tmp, path);
    if (err == 0) {
        char *dir = env_path_dir(path);
        err = disk->ops->sync_dir(disk, dir);
        mem_free(dir);
    }
    return err;
}

static int defrag_db(struct env *env, struct bolt_db *db, const char *path, struct buf *error)
{
    struct bolt_stats before;
    struct bolt_stats after;
    char *tmp = tmp_name(env, path);
    uint64_t start = env->clock->ops->mono_ns(env->clock);
    bolt_db_stats(db, &before);
    log_sizes(path, &before);
    int err = copy_into(env, db, tmp, &after);
    if (err == 0) {
        err = rename_durably(env->disk, tmp, path);
    }
    if (err != 0) {
        struct buf cause = BUF_INIT;
        bolt_db_error(db, &cause);
        buf_append_cstr(error, error_cstr(&cause, err));
        buf_deinit(&cause);
        (void)env->disk->ops->unlink(env->disk, tmp);
    } else {
        log_finished(path, &before, &after, env->clock->ops->mono_ns(env->clock) - start);
    }
    mem_free(tmp);
    return err;
}

int utl_defrag(struct env *env, const char *data_dir, uint64_t lock_timeout_ms, struct buf *error)
{
    char *path = data_dir_path(data_dir, DATA_DIR_DB);
    struct bolt_db *db;
    int err = utl_db_open(env, path, false, lock_timeout_ms, &db, error);
    if (err == 0) {
        err = defrag_db(env, db, path, error);
        bolt_db_close(db);
    }
    mem_free(path);
    return err;
}
