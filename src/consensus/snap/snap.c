/* SPDX-License-Identifier: Apache-2.0 */
#include "snap/snap.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/gocompat.h"
#include "base/hash.h"
#include "base/thread_role.h"
#include "base/log.h"
#include "base/wire_scan.h"
#include "env/data_dir.h"

enum { HEX_DIGITS = 16 };

/* ---- directory listing ---- */

struct name_list {
    struct buf text; /* NUL-separated */
    size_t count;
    bool (*filter)(const char *name);
    struct env_disk *disk;
    const char *dir;
};

static bool starts_with(const char *s, const char *start)
{
    return strncmp(s, start, strlen(start)) == 0;
}

/* Names are matched strictly, so that unrelated files are never touched (P2). */
static bool is_hex16(const char *s)
{
    return strspn(s, "0123456789abcdef") == HEX_DIGITS;
}

static bool is_snap_name(const char *name)
{
    return is_hex16(name) && name[HEX_DIGITS] == '-' && is_hex16(name + HEX_DIGITS + 1) &&
           strcmp(name + 2 * HEX_DIGITS + 1, ".snap") == 0;
}

static bool is_db_name(const char *name)
{
    return is_hex16(name) && strcmp(name + HEX_DIGITS, ".snap.db") == 0;
}

/* Matches `prefix`, at least one digit, and `suffix`. */
static bool is_numbered(const char *name, const char *prefix, const char *suffix)
{
    if (!starts_with(name, prefix)) {
        return false;
    }
    const char *rest = name + strlen(prefix);
    size_t digits = strspn(rest, "0123456789");
    return digits > 0 && strcmp(rest + digits, suffix) == 0;
}

static bool is_tmp_name(const char *name)
{
    static const char *const fixed[] = {
        "tmp.image",       "tmp.check", /* copies made for backup */
        "tmp.source",                   /* a standby's download from its source */
        "db.tmp.new",                   /* a database being created */
        "db.tmp.restored",              /* a database being restored */
    };
    for (size_t i = 0; i < ARRAY_LEN(fixed); i++) {
        if (strcmp(name, fixed[i]) == 0) {
            return true;
        }
    }
    /* a snapshot being saved, a database being received, and the files of a defragmentation */
    return (starts_with(name, "tmp.") && is_snap_name(name + strlen("tmp."))) ||
           is_numbered(name, "tmp", "") || is_numbered(name, "db.tmp.", "") ||
           is_numbered(name, "db.tmp.", ".tmp.new");
}

static bool is_directory(struct env_disk *disk, const char *dir, const char *name)
{
    struct env_stat st;
    char *path = env_path_join(dir, name);
    bool is_dir = disk->ops->stat(disk, path, &st) == 0 && st.is_dir;
    mem_free(path);
    return is_dir;
}

static int name_add(void *arg, const char *name)
{
    struct name_list *l = arg;
    ensure(l->filter != NULL);
    if (l->filter(name) && !is_directory(l->disk, l->dir, name)) {
        buf_append(&l->text, name, strlen(name) + 1);
        l->count++;
    }
    return 0;
}

/* Lists the files whose names pass `filter`, in ascending order. */
static int names_list(struct env_disk *disk, const char *dir, bool (*filter)(const char *name),
                      struct name_list *l)
{
    *l = (struct name_list){BUF_INIT, 0, filter, disk, dir};
    int err = disk->ops->list(disk, dir, name_add, l);
    if (err != 0) {
        buf_deinit(&l->text);
    }
    return err;
}

/* Returns name `i`. A linear scan is enough for these short lists. */
static const char *name_at(const struct name_list *l, size_t i)
{
    const char *name = (const char *)l->text.data;
    ensure(i < l->count);
    while (i-- > 0) {
        name += strlen(name) + 1;
    }
    return name;
}

/* A file that cannot be removed only wastes space, so the failure is logged, as in etcd. Returns
 * true if the file is gone. */
static bool remove_in(struct env_disk *disk, const char *dir, const char *name)
{
    char *path = env_path_join(dir, name);
    int err = disk->ops->unlink(disk, path);
    bool is_gone = err == 0 || err == ERR_NOT_FOUND;
    if (!is_gone) {
        log_warn("failed to remove file", LOG_STR("path", path), LOG_ERR(err));
    }
    mem_free(path);
    return is_gone;
}

/* ---- encoding ---- */

void snap_file_init(struct snap_file *s)
{
    memset(s, 0, sizeof(*s));
    buf_init(&s->data);
}

void snap_file_deinit(struct snap_file *s)
{
    buf_deinit(&s->data);
}

void snap_name(struct buf *out, raft_term term, raft_index index)
{
    ensure(index > 0);
    buf_printf(out, "%016" PRIx64 "-%016" PRIx64 ".snap", term, index);
}

void snap_encode(struct buf *out, struct slice data, const struct raft_snapshot_meta *meta,
                 enum raftpb_encoding encoding)
{
    struct buf inner = BUF_INIT;
    raftpb_snapshot_encode(&inner, data, meta, encoding);
    buf_append_byte(out, 1 << 3);
    buf_append_varint(out, crc32c(0, inner.data, inner.len));
    buf_append_byte(out, 2 << 3 | 2);
    buf_append_varint(out, inner.len);
    buf_append_slice(out, buf_slice(&inner));
    buf_deinit(&inner);
}

/* Decodes the outer snappb.Snapshot message: the CRC and the data, in any order. */
static int outer_decode(struct slice in, uint32_t *out_crc, struct slice *out_data)
{
    ensure(out_data->len == 0);
    struct wire_scan s;
    for (wire_scan_init(&s, in); wire_scan_next_strict(&s);) {
        if (s.field == 1 && s.type == WIRE_VARINT) {
            *out_crc = (uint32_t)s.number;
        } else if (s.field == 2 && s.type == WIRE_LEN) {
            *out_data = s.bytes;
        }
    }
    return s.err;
}

int snap_decode(struct slice in, struct snap_file *out)
{
    uint32_t crc = 0;
    struct slice data = SLICE_NULL;
    if (in.len == 0) {
        return ERR_TRUNCATED;
    }
    int err = outer_decode(in, &crc, &data);
    if (err != 0) {
        return err;
    }
    if (data.len == 0 || crc == 0) {
        return ERR_TRUNCATED; /* etcd: "snap: empty snapshot" */
    }
    if (crc32c(0, data.data, data.len) != crc) {
        return ERR_CHECKSUM;
    }
    struct raftpb_snapshot snap;
    err = raftpb_snapshot_decode(data, &snap);
    if (err == 0) {
        out->meta = snap.meta;
        buf_clear(&out->data);
        buf_append_slice(&out->data, snap.data);
    }
    return err;
}

/* ---- files ---- */

/* Writes and syncs the temporary file. */
static int write_tmp(struct env_disk *disk, const char *tmp, struct slice bytes)
{
    struct env_file *f;
    int err =
        disk->ops->open(disk, tmp, ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_TRUNC, 0666, &f);
    if (err != 0) {
        return err;
    }
    err = f->ops->write_at(f, &bytes, 1, 0);
    if (err == 0) {
        err = f->ops->sync(f);
    }
    f->ops->close(f);
    return err;
}

int snap_save(struct env_disk *disk, const char *dir, struct slice data,
              const struct raft_snapshot_meta *meta, enum raftpb_encoding encoding)
{
    struct buf bytes = BUF_INIT;
    struct buf name = BUF_INIT;
    struct buf tmp_name = BUF_INIT;
    assert_thread(THREAD_WORKER | THREAD_WAL | THREAD_BACKEND);
    snap_encode(&bytes, data, meta, encoding);
    snap_name(&name, meta->term, meta->index);
    buf_printf(&tmp_name, "tmp.%s", buf_cstr(&name));
    char *path = env_path_join(dir, buf_cstr(&name));
    char *tmp = env_path_join(dir, buf_cstr(&tmp_name));

    int err = write_tmp(disk, tmp, buf_slice(&bytes));
    if (err == 0) {
        err = disk->ops->rename(disk, tmp, path);
    }
    if (err == 0) {
        err = disk->ops->sync_dir(disk, dir);
    } else {
        log_warn("failed to write a snap file", LOG_STR("path", path), LOG_ERR(err));
        (void)disk->ops->unlink(disk, tmp);
    }
    mem_free(path);
    mem_free(tmp);
    buf_deinit(&tmp_name);
    buf_deinit(&name);
    buf_deinit(&bytes);
    return err;
}

int snap_read(struct env_disk *disk, const char *path, struct snap_file *out)
{
    struct buf bytes = BUF_INIT;
    int err = env_read_file(disk, path, SNAP_FILE_BYTES_MAX, &bytes);
    if (err == 0) {
        err = snap_decode(buf_slice(&bytes), out);
    }
    buf_deinit(&bytes);
    return err;
}

void snap_load(struct env_disk *disk, const char *dir, const struct raft_snapshot_meta *record,
               struct snap_file *out)
{
    out->meta = *record;
    if (record->index == 0) {
        return;
    }
    struct buf name = BUF_INIT;
    snap_name(&name, record->term, record->index);
    char *path = env_path_join(dir, buf_cstr(&name));
    int err = snap_read(disk, path, out);
    if (err == 0 && (out->meta.term != record->term || out->meta.index != record->index)) {
        err = ERR_MISMATCH;
    }
    if (err != 0) {
        log_warn("failed to read a snap file", LOG_STR("path", path), LOG_ERR(err));
        out->meta = *record;
        buf_clear(&out->data);
    }
    mem_free(path);
    buf_deinit(&name);
}

/* ---- cleanup ---- */

int snap_clean(struct env_disk *disk, const char *dir)
{
    struct name_list l;
    int err = names_list(disk, dir, is_tmp_name, &l);
    for (size_t i = 0; err == 0 && i < l.count; i++) {
        const char *name = name_at(&l, i);
        log_info(starts_with(name, "db") ? "found orphaned defragmentation file; deleting"
                                         : "found orphaned temporary file; deleting",
                 LOG_STR("path", name));
        (void)remove_in(disk, dir, name);
    }
    buf_deinit(&l.text);
    return err;
}

int snap_release_dbs(struct env_disk *disk, const char *dir, raft_index index)
{
    struct name_list l;
    int err = names_list(disk, dir, is_db_name, &l);
    for (size_t i = 0; err == 0 && i < l.count; i++) {
        const char *name = name_at(&l, i);
        if (strtoull(name, NULL, 16) < index) {
            log_info("found orphaned .snap.db file; deleting", LOG_STR("path", name));
            (void)remove_in(disk, dir, name);
        }
    }
    buf_deinit(&l.text);
    return err;
}

int snap_purge(struct env_disk *disk, const char *dir, unsigned max)
{
    struct name_list l;
    if (max == 0) {
        return 0;
    }
    int err = names_list(disk, dir, is_snap_name, &l);
    for (size_t i = 0; err == 0 && i + max < l.count; i++) {
        if (remove_in(disk, dir, name_at(&l, i))) {
            log_info("purged", LOG_STR("path", name_at(&l, i)));
        }
    }
    buf_deinit(&l.text);
    return err;
}

/* ---- received databases ---- */

char *snap_db_path(const char *dir, raft_index index)
{
    struct buf name = BUF_INIT;
    ensure(index > 0);
    buf_printf(&name, "%016" PRIx64 ".snap.db", index);
    char *path = env_path_join(dir, buf_cstr(&name));
    buf_deinit(&name);
    return path;
}

int snap_db_install(struct env_disk *disk, const char *dir, raft_index index)
{
    char *from = snap_db_path(dir, index);
    char *to = data_dir_db_from_snap(dir);
    assert_thread(THREAD_WORKER | THREAD_WAL | THREAD_BACKEND);
    int err = disk->ops->rename(disk, from, to);
    if (err == 0) {
        err = disk->ops->sync_dir(disk, dir);
    } else if (err == ERR_NOT_FOUND) {
        log_warn("failed to find [SNAPSHOT-INDEX].snap.db", LOG_U64("snapshot-index", index),
                 LOG_STR("snapshot-file-path", from),
                 LOG_STR("error", "snap: snapshot file doesn't exist"));
    }
    mem_free(from);
    mem_free(to);
    return err;
}

/* The text is for an administrator who opens the file. bbolt rejects it as an invalid database. */
static const char placeholder_text[] =
    "A `snapshot restore` into this directory has not come to its end.\n"
    "If none is running any more: remove what is in the data directory and in\n"
    "that of the log, and restore again.\n";

static_assert(sizeof(placeholder_text) <= SNAP_PLACEHOLDER_BYTES_MAX,
              "the marker is distinguished from a database by its size");

int snap_create_placeholder(struct env_disk *disk, const char *path)
{
    const struct slice text = SLICE_LIT(placeholder_text);
    struct env_file *f;
    int err =
        disk->ops->open(disk, path, ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_EXCL, 0600, &f);
    if (err != 0) {
        return err;
    }
    err = f->ops->write_at(f, &text, 1, 0);
    if (err == 0) {
        err = f->ops->sync(f);
    }
    f->ops->close(f);
    return err;
}

bool snap_is_placeholder(struct env_disk *disk, const char *path)
{
    char text[sizeof(placeholder_text)];
    struct env_file *f;
    size_t n = 0;
    if (disk->ops->open(disk, path, ENV_OPEN_READ, 0, &f) != 0) {
        return false;
    }
    int err = f->ops->read_at(f, text, sizeof(text), 0, &n);
    f->ops->close(f);
    return err == 0 && slice_equal_cstr(slice_make(text, n), placeholder_text);
}

int snap_db_begin(struct snap_db_writer *w, struct env_disk *disk, const char *dir, uint64_t random)
{
    struct buf name = BUF_INIT;
    assert_thread(THREAD_WORKER | THREAD_WAL | THREAD_BACKEND);
    buf_printf(&name, "tmp%" PRIu64, random);
    char *path = env_path_join(dir, buf_cstr(&name));
    buf_deinit(&name);
    struct env_file *f;
    int err = disk->ops->open(
        disk, path, ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_EXCL | ENV_OPEN_BACKGROUND, 0600,
        &f);
    if (err != 0) {
        mem_free(path);
        return err;
    }
    *w = (struct snap_db_writer){.disk = disk, .file = f, .dir = mem_strdup(dir), .tmp_path = path};
    return 0;
}

int snap_db_write(struct snap_db_writer *w, struct slice bytes)
{
    ensure(w->file != NULL);
    if (w->err == 0 && bytes.len > 0) {
        w->err = w->file->ops->write_at(w->file, &bytes, 1, w->size);
        w->size += w->err == 0 ? bytes.len : 0;
    }
    return w->err;
}

static void writer_deinit(struct snap_db_writer *w)
{
    ensure(w->tmp_path != NULL);
    mem_free(w->dir);
    mem_free(w->tmp_path);
    *w = (struct snap_db_writer){.disk = NULL};
}

int snap_db_commit(struct snap_db_writer *w, raft_index index)
{
    ensure(w->file != NULL);
    int err = w->err;
    if (err == 0) {
        err = w->file->ops->sync(w->file);
    }
    w->file->ops->close(w->file);
    char *path = snap_db_path(w->dir, index);
    bool must_move = err == 0 && !env_exists(w->disk, path);
    int move_err = must_move ? w->disk->ops->rename(w->disk, w->tmp_path, path) : 0;
    if (!must_move || move_err != 0) {
        (void)w->disk->ops->unlink(w->disk, w->tmp_path);
    }
    if (must_move) {
        err = move_err;
        if (err == 0) {
            err = w->disk->ops->sync_dir(w->disk, w->dir);
        }
    }
    if (err == 0) {
        struct buf size = BUF_INIT;
        gocompat_size(&size, w->size);
        log_info("saved database snapshot to disk", LOG_STR("path", path),
                 LOG_U64("bytes", w->size), LOG_STR("size", buf_cstr(&size)));
        buf_deinit(&size);
    }
    mem_free(path);
    writer_deinit(w);
    return err;
}

void snap_db_abort(struct snap_db_writer *w)
{
    if (w->file == NULL) {
        return;
    }
    (void)w->disk->ops->unlink(w->disk, w->tmp_path);
    w->file->ops->close(w->file);
    writer_deinit(w);
}
