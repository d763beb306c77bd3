/* SPDX-License-Identifier: Apache-2.0
 *
 * Opens database files for the tools, appends the snapshot checksum, and implements `snapshot
 * status` and `hashkv`.
 */
#include <inttypes.h>

#include "base/error_text.h"
#include "base/hash.h"
#include "base/log.h"
#include "bolt/whole_file.h"
#include "utl/utl.h"
#include "mvcc/hash.h"
#include "os/os.h"
#include "schema/schema.h"
#include "backup/datadir/snapshot_file.h"

enum { LOCK_POLL_MS = 50, PROBLEMS_MAX = 1000 };

/* ---- opening ---- */

struct lock_wait {
    struct env *env;
    uint64_t start_ms;
    uint64_t timeout_ms;
};

static int on_lock_wait(void *arg, unsigned attempt)
{
    struct lock_wait *w = arg;
    (void)attempt;
    if (w->timeout_ms != 0 && env_mono_ms(w->env) - w->start_ms >= w->timeout_ms) {
        return ERR_TIMED_OUT;
    }
    os_loop_run_for(w->env, LOCK_POLL_MS);
    return 0;
}

/* Returns bbolt's text for this error, or NULL if it has none. */
static const char *open_error_text(int err)
{
    switch (err) {
    case ERR_TIMED_OUT:
    case ERR_LOCKED: return "timeout";
    case ERR_VERSION: return "version mismatch";
    case ERR_CHECKSUM: return "checksum error";
    case ERR_CORRUPT:
    case ERR_TRUNCATED:
    case ERR_MALFORMED: return "invalid database";
    default: return NULL;
    }
}

int utl_db_open(struct env *env, const char *path, bool is_read_only, uint64_t lock_timeout_ms,
                struct bolt_db **out, struct buf *error)
{
    struct buf cause = BUF_INIT;
    struct env_stat st;
    struct lock_wait wait = {env, env_mono_ms(env), lock_timeout_ms};
    struct bolt_options opts = {.disk = env->disk,
                                .path = path,
                                .read_only = is_read_only,
                                .on_lock_wait = on_lock_wait,
                                .on_lock_wait_arg = &wait,
                                .error = &cause};
    if (env->disk->ops->stat(env->disk, path, &st) != 0) {
        buf_printf(error, "stat %s: ", path);
        os_append_errno(error);
        return ERR_NOT_FOUND;
    }
    int err = bolt_db_open(&opts, out);
    if (err == 0) {
        return 0;
    }
    const char *text = open_error_text(err);
    if (text == NULL) {
        buf_printf(error, "open %s: ", path);
        os_append_errno(error);
    } else {
        buf_append_cstr(error, text);
    }
    if (cause.len > 0) {
        log_warn("cannot open the database file", LOG_STR("path", path),
                 LOG_STR("error", buf_cstr(&cause)));
    }
    buf_deinit(&cause);
    return err;
}

/* ---- snapshot checksum ---- */

static int checksum_append(struct env *env, struct env_file *f)
{
    enum { BUFFER_BYTES = 1 << 20 };
    uint8_t *buffer = mem_alloc(BUFFER_BYTES);
    uint8_t sum[SHA256_BYTES];
    struct sha256 *sha = sha256_create();
    uint64_t at = 0;
    size_t n;
    uint64_t size = 0;
    struct utl_progress progress = utl_progress_start(env, "adding the checksum");
    int err = f->ops->size(f, &size);
    while (err == 0 && (err = f->ops->read_at(f, buffer, BUFFER_BYTES, at, &n)) == 0 && n > 0) {
        sha256_update(sha, buffer, n);
        at += n;
        utl_progress_show(&progress, at, size);
    }
    sha256_finish(sha, sum);
    mem_free(buffer);
    const struct slice tail = {sum, sizeof(sum)};
    if (err != 0) {
        return err;
    }
    err = f->ops->write_at(f, &tail, 1, at);
    if (err != 0) {
        return err;
    }
    return f->ops->sync(f);
}

int utl_db_append_checksum(struct env *env, const char *path, struct buf *error)
{
    struct env_disk *d = env->disk;
    struct env_file *f;
    int err = d->ops->open(d, path, ENV_OPEN_READ | ENV_OPEN_WRITE, 0, &f);
    if (err == 0) {
        err = checksum_append(env, f);
        f->ops->close(f);
    }
    if (err != 0) {
        buf_printf(error, "cannot write %s: ", path);
        os_append_errno(error);
        (void)d->ops->unlink(d, path);
    }
    return err;
}

/* ---- status ---- */

struct problems {
    struct buf text;
    size_t count;
};

static void on_problem(void *arg, const char *text)
{
    struct problems *p = arg;
    if (p->count++ < PROBLEMS_MAX) {
        buf_printf(&p->text, "\n%s", text);
    }
}

static int check(struct bolt_tx *tx, struct buf *error)
{
    struct problems p = {.text = BUF_INIT};
    int err = bolt_check(tx, on_problem, &p);
    if (p.count > 0) {
        buf_printf(error, "snapshot file integrity check failed. %zu errors found.", p.count);
        buf_append_slice(error, buf_slice(&p.text));
        err = ERR_CORRUPT;
    } else if (err != 0) {
        buf_append_cstr(error, err_text(err));
    }
    buf_deinit(&p.text);
    return err;
}

/* Reads meta/storageVersion, or "" if it is absent. */
static int storage_version(struct bolt_tx *tx, char *out, size_t size)
{
    struct bolt_bucket *meta;
    struct bolt_value v;
    out[0] = '\0';
    int err = bolt_bucket_open(tx, NULL, 0, SLICE_LIT("meta"), &meta);
    if (err == 0) {
        err = bolt_bucket_get(meta, 0, SLICE_LIT(SCHEMA_META_STORAGE_VERSION), &v);
    }
    if (err == 0) {
        size_t n = v.value.len < size ? v.value.len : size - 1;
        memcpy(out, v.value.data, n);
        out[n] = '\0';
        bolt_value_release(&v);
    }
    return err == ERR_NOT_FOUND ? 0 : err;
}

static int status_of(struct bolt_tx *tx, struct utl_status *out, struct buf *error)
{
    struct mvcc_file_status st;
    int err = check(tx, error);
    if (err != 0) {
        return err;
    }
    err = mvcc_file_status(tx, &st);
    if (err == 0) {
        err = storage_version(tx, out->version, sizeof(out->version));
    }
    if (err != 0) {
        buf_append_cstr(error, "error during bucket key iteration: ");
        struct buf cause = BUF_INIT;
        bolt_tx_error(tx, &cause);
        buf_append_cstr(error, error_cstr(&cause, err));
        buf_deinit(&cause);
        return err;
    }
    out->hash = st.hash;
    out->revision = st.revision;
    out->total_key = (int64_t)st.key_count;
    out->total_pair = (int64_t)st.pair_count;
    out->total_size = (int64_t)bolt_tx_size_bytes(tx);
    return 0;
}

/* etcdutl omits this, and so passes snapshots that it cannot restore. */
static int checksum_check(struct env_disk *disk, const char *path, struct buf *error)
{
    struct env_stat st;
    struct env_file *f;
    bool has_checksum;
    if (disk->ops->stat(disk, path, &st) != 0 || st.is_dir) {
        return 0; /* utl_db_open fails with etcd's text */
    }
    int err = disk->ops->open(disk, path, ENV_OPEN_READ, 0, &f);
    if (err != 0) {
        buf_printf(error, "open %s: ", path);
        os_append_errno(error);
        return err;
    }
    err = snapshot_file_inspect(f, path, &has_checksum, error);
    if (err == 0 && has_checksum) {
        err = snapshot_file_verify(f, path, NULL, NULL, error);
    } else if (err == 0) {
        log_warn("this database file has no checksum, so a changed value can go unnoticed",
                 LOG_STR("path", path));
    }
    f->ops->close(f);
    return err;
}

int utl_status(struct env *env, const char *path, struct utl_status *out, struct buf *error)
{
    struct bolt_db *db;
    struct bolt_tx *tx;
    int err = checksum_check(env->disk, path, error);
    if (err != 0) {
        return err;
    }
    err = utl_db_open(env, path, true, 0, &db, error);
    if (err != 0) {
        return err;
    }
    err = bolt_tx_begin(db, false, &tx);
    if (err == 0) {
        err = status_of(tx, out, error);
        bolt_tx_rollback(tx);
    } else {
        buf_append_cstr(error, err_text(err));
    }
    bolt_db_close(db);
    return err;
}

/* ---- hashkv ---- */

/* etcdutl prints these errors without the server's "etcdserver: " prefix. */
static const char *hash_error_text(int err)
{
    switch (err) {
    case ERR_RPC_COMPACTED: return "mvcc: required revision has been compacted";
    case ERR_RPC_FUTURE_REV: return "mvcc: required revision is a future revision";
    default: return err_text(err);
    }
}

int utl_hashkv(struct env *env, const char *path, int64_t rev, uint64_t lock_timeout_ms,
               struct print_db_hashkv *out, struct buf *error)
{
    struct bolt_db *db;
    struct bolt_tx *tx;
    struct mvcc_hash_value h;
    int64_t current;
    int err = utl_db_open(env, path, true, lock_timeout_ms, &db, error);
    if (err != 0) {
        return err;
    }
    err = bolt_tx_begin(db, false, &tx);
    if (err == 0) {
        err = mvcc_hash_file(tx, rev, -1, &h, &current);
        bolt_tx_rollback(tx);
    }
    if (err != 0) {
        buf_append_cstr(error, hash_error_text(err));
    } else {
        *out = (struct print_db_hashkv){
            .hash = h.hash, .hash_revision = h.rev, .compact_revision = h.compact_rev};
    }
    bolt_db_close(db);
    return err;
}
