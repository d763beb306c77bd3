/* SPDX-License-Identifier: Apache-2.0 */
#include "utl/source.h"

#include "backup/datadir/snapshot_file.h"
#include "base/error_text.h"
#include "base/log.h"
#include "bolt/whole_file.h"
#include "env/data_dir.h"
#include "os/os.h"
#include "schema/compat_pin.h"
#include "utl/utl.h"
#include "base/hash.h"

enum { PROGRESS_MS = 2000, FILE_MODE = 0600, COPY_BYTES = 1 << 20 };

/* ---- the database ---- */

int source_reader_open(struct source *s, struct env_disk *disk, const char *name, struct buf *error)
{
    struct buf cause = BUF_INIT;
    enum compat_version version;
    int err = bolt_open_readonly(disk, s->file, &cause, &s->tx);
    if (err == 0) {
        err = mvcc_offline_open(s->tx, &s->reader);
    }
    if (err == ERR_LOCKED) {
        buf_printf(error, "%s belongs to a running member. Use `cairnctl snapshot save` first",
                   name);
    } else if (err != 0) {
        buf_printf(error, "%s holds no intact database of etcd or Cairn: %s. Use another source",
                   name, error_cstr(&cause, err));
    } else if (compat_detect((struct semver){0}, compat_db_version_read(disk, s->file).version,
                             &version) == 0) {
        mvcc_offline_set_compat(s->reader, compat_fixed(version));
    }
    buf_deinit(&cause);
    return err;
}

void source_reader_close(struct source *s)
{
    if (s->reader != NULL) {
        mvcc_offline_close(s->reader);
        s->reader = NULL;
    }
    if (s->tx != NULL) {
        bolt_close_readonly(s->tx);
        s->tx = NULL;
    }
}

static int open_without_checksum(struct source *s, struct env_disk *disk, const char *name,
                                 struct buf *error)
{
    s->verification = "no checksum, so changed or lost data can go unnoticed";
    int err = source_reader_open(s, disk, name, error);
    if (err != 0) {
        return err;
    }
    err = bolt_check(s->tx, NULL, NULL);
    return err == 0
               ? 0
               : error_append(error, err, "%s has a corrupt structure. Use another source", name);
}

struct checked_open {
    struct source *s;
    struct env *env;
    struct env_file *file;
    const char *name;
    struct buf reader_error, *error;
    int reader_err, checksum_err;
};

static void index_build(void *arg)
{
    struct checked_open *o = arg;
    o->reader_err = source_reader_open(o->s, o->env->disk, o->name, &o->reader_error);
}

static void checksum_verify(void *arg)
{
    struct checked_open *o = arg;
    struct utl_progress progress = utl_progress_start(o->env, "verifying the checksum");
    o->checksum_err =
        snapshot_file_verify(o->file, o->name, utl_progress_show, &progress, o->error);
}

/* A wrong checksum is the cause of any other error. */
static int open_with_checksum(struct source *s, struct env_file *file, struct env *env,
                              const char *name, struct buf *error)
{
    struct checked_open o = {.s = s, .env = env, .file = file, .name = name, .error = error};
    os_run_both(index_build, checksum_verify, &o);
    if (o.checksum_err == 0) {
        buf_append_slice(error, buf_slice(&o.reader_error));
    }
    buf_deinit(&o.reader_error);
    s->verification = "checksum verified";
    return o.checksum_err == 0 ? o.reader_err : o.checksum_err;
}

/* ---- files ---- */

static int fail_system(const char *verb, const char *path, int err, struct buf *error)
{
    buf_printf(error, "cannot %s %s: ", verb, path);
    os_append_errno(error);
    return err;
}

static int plain_open(struct source *s, struct env_file *file, struct env *env, const char *name,
                      struct buf *error)
{
    int err = snapshot_file_inspect(file, name, &s->has_checksum, error);
    if (err != 0) {
        return err;
    }
    if (s->has_checksum) {
        return open_with_checksum(s, file, env, name, error);
    }
    log_warn("a member's database file can lack its last writes; its data directory has them",
             LOG_STR("path", name));
    return open_without_checksum(s, env->disk, name, error);
}

static int decompress(struct env *env, struct env_file *from, const char *name, struct env_file *to,
                      struct buf *error)
{
    struct snapshot_stream stream = {.name = name, .file = from};
    struct buf chunk = BUF_INIT;
    uint64_t offset = 0, size = 0;
    struct utl_progress progress = utl_progress_start(env, "decompressing");
    int err = from->ops->size(from, &size);
    while (err == 0 && (err = snapshot_stream_read(&stream, &chunk, error)) == 0 && chunk.len > 0) {
        const struct slice bytes = buf_slice(&chunk);
        err = to->ops->write_at(to, &bytes, 1, offset);
        if (err != 0) {
            (void)fail_system("write the temporary copy of", name, err, error);
            buf_append_cstr(error, ". Set TMPDIR to another directory");
            break;
        }
        offset += chunk.len;
        buf_clear(&chunk);
        os_loop_run_for(env, 0); /* handles Ctrl-C */
        utl_progress_show(&progress, stream.offset, size);
    }
    buf_deinit(&chunk);
    snapshot_stream_deinit(&stream);
    return err;
}

static int compressed_open(struct source *s, struct env *env, struct env_file *from,
                           const char *name, const struct tmpdir *dir, struct buf *error)
{
    struct env_file *copy;
    mem_free(s->file);
    s->file = tmpdir_path(dir, "snapshot.db");
    int err = env->disk->ops->open(env->disk, s->file,
                                   ENV_OPEN_READ | ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_EXCL,
                                   FILE_MODE, &copy);
    if (err != 0) {
        return fail_system("create", s->file, err, error);
    }
    err = decompress(env, from, name, copy, error);
    if (err == 0) {
        err = plain_open(s, copy, env, name, error);
    }
    copy->ops->close(copy);
    return err;
}

/* Opens `dir` as `tmp` if a copy is needed and it is not open yet. */
static int file_open(struct source *s, struct env *env, const char *path, struct tmpdir *dir,
                     const char *tmp, struct buf *error)
{
    struct env_file *file;
    size_t error_len = error->len;
    int err = env->disk->ops->open(env->disk, path, ENV_OPEN_READ, 0, &file);
    if (err != 0) {
        return fail_system("open", path, err, error);
    }
    s->file = mem_strdup(path);
    err = plain_open(s, file, env, path, error);
    if (err == ERR_UNSUPPORTED && s->tx == NULL) {
        error->len = error_len;
        err = dir->copy != NULL ? 0 : tmpdir_open(dir, env, tmp, error);
        if (err == 0) {
            err = compressed_open(s, env, file, path, dir, error);
        }
    }
    file->ops->close(file);
    return err;
}

/* ---- directories ---- */

struct progress {
    struct env *env;
    uint64_t logged_ms;
};

static void on_progress(void *arg, const char *step, uint64_t done, uint64_t total)
{
    struct progress *p = arg;
    if (env_mono_ms(p->env) - p->logged_ms < PROGRESS_MS) {
        return;
    }
    p->logged_ms = env_mono_ms(p->env);
    log_level_set(LOG_INFO);
    if (total > 0) {
        log_info(step, LOG_U64("done", done), LOG_U64("total", total));
    } else {
        log_info(step, LOG_U64("done", done));
    }
    log_level_set(LOG_FATAL);
}

static void signals_poll(void *arg)
{
    const struct progress *p = arg;
    os_loop_run_for(p->env, 0);
}

int utl_rescue(struct rescue_config conf, struct rescue_report *out, struct buf *error)
{
    struct progress progress = {conf.env, env_mono_ms(conf.env)};
    conf.clone = os_file_clone;
    conf.wait = os_wait(conf.env);
    conf.on_progress = on_progress;
    conf.poll = signals_poll;
    conf.arg = &progress;
    log_level_set(LOG_FATAL); /* the temporary member's failure is in `error` */
    int err = rescue_run(&conf, out, error);
    log_level_set(LOG_INFO);
    return err;
}

static int directory_open(struct source *s, struct env *env, const char *path, const char *tmp,
                          struct buf *error)
{
    int err = tmpdir_open(&s->dir, env, tmp, error);
    if (err != 0) {
        return err;
    }
    char *separate_wal = data_dir_path(path, DATA_DIR_SEPARATE_WAL);
    const struct rescue_config conf = {
        .env = env,
        .from = {env->disk, path, env_exists(env->disk, separate_wal) ? separate_wal : ""},
        .to = s->dir.copy};
    struct rescue_report report;
    err = utl_rescue(conf, &report, error);
    if (err == ERR_NOT_FOUND) {
        buf_append_cstr(error, ".\nWith a separate WAL, first write a snapshot: cairnutl recover "
                               "--wal-dir WAL_DIR DATA_DIR FILE");
    } else if (err == 0) {
        s->file = data_dir_path(s->dir.copy, DATA_DIR_DB);
        s->modified_s = report.last_write_ms / 1000;
        s->verification = rescue_verdict_text(report.verdict);
        err = source_reader_open(s, env->disk, path, error);
    }
    rescue_report_deinit(&report);
    mem_free(separate_wal);
    return err;
}

int source_snapshot_open(struct source *s, struct env *env, const char *path, struct tmpdir *dir,
                         struct buf *error)
{
    int err = file_open(s, env, path, dir, "", error);
    if (err == 0 && !s->has_checksum) {
        return error_append(error, ERR_CHECKSUM,
                            "%s has no checksum. Use a file that `snapshot save` wrote", path);
    }
    return err;
}

int source_open(struct source *s, struct env *env, const char *path, const char *tmp,
                struct buf *error)
{
    struct env_stat st;
    int err = env->disk->ops->stat(env->disk, path, &st);
    if (err != 0) {
        return fail_system("open the source", path, err, error);
    }
    s->modified_s = st.mtime_ms / 1000;
    err = st.is_dir ? directory_open(s, env, path, tmp, error)
                    : file_open(s, env, path, &s->dir, tmp, error);
    if (err != 0) {
        return err;
    }
    s->revision = mvcc_rev(mvcc_offline_store(s->reader));
    tmpdir_close_early(&s->dir); /* the open file stays readable, and cannot outlive the process */
    return 0;
}

static int database_copy(struct bolt_tx *tx, struct env_file *to)
{
    uint8_t *chunk = mem_alloc(COPY_BYTES);
    uint64_t size = bolt_tx_size_bytes(tx);
    int err = 0;
    for (uint64_t at = 0; err == 0 && at < size; at += COPY_BYTES) {
        const struct slice part = slice_make(chunk, (size_t)u64_min(size - at, COPY_BYTES));
        err = bolt_copy_read(tx, at, chunk, part.len);
        if (err == 0) {
            err = to->ops->write_at(to, &part, 1, at);
        }
    }
    mem_free(chunk);
    return err;
}

int source_save(const struct source *s, struct env *env, const char *path, struct buf *error)
{
    struct env_file *file;
    int err = env->disk->ops->open(
        env->disk, path, ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_EXCL, FILE_MODE, &file);
    if (err != 0) {
        return fail_system("create", path, err, error);
    }
    err = database_copy(s->tx, file);
    file->ops->close(file);
    err = err == 0 ? utl_db_append_checksum(env, path, error)
                   : fail_system("write", path, err, error);
    if (err != 0) {
        (void)env->disk->ops->unlink(env->disk, path);
    }
    return err;
}

int utl_snapshot_checksum(struct env_disk *disk, const char *path, struct buf *hex,
                          struct buf *error)
{
    struct env_file *file;
    uint8_t sum[SHA256_BYTES];
    uint64_t size = 0;
    size_t n = 0;
    int err = disk->ops->open(disk, path, ENV_OPEN_READ, 0, &file);
    if (err != 0) {
        return fail_system("open", path, err, error);
    }
    err = file->ops->size(file, &size);
    if (err == 0) {
        err = file->ops->read_at(file, sum, sizeof(sum), size - u64_min(size, sizeof(sum)), &n);
    }
    file->ops->close(file);
    buf_append_hex(hex, slice_make(sum, n));
    return err == 0 ? 0 : fail_system("read", path, err, error);
}

void source_close(struct source *s)
{
    source_reader_close(s);
    tmpdir_close(&s->dir);
    mem_free(s->file);
    s->file = NULL;
}
