/* SPDX-License-Identifier: Apache-2.0 */
#include "backup/datadir/marker.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/err.h"
#include "base/hex.h"
#include "env/data_dir.h"

#define MARKER_FILE DATA_DIR_RESTORE_PREFIX "marker"
#define POINT_FILE DATA_DIR_RESTORE_PREFIX "point"
#define LOCK_FILE DATA_DIR_RESTORE_PREFIX "lock"

enum { DIR_MODE = 0700, FILE_MODE = 0600, FILE_BYTES_MAX = 16 << 10, REVISION_BITS = 53 };
enum { TIME_BITS = 37 };

/* ---- the text ---- */

void restore_markers_encode(const struct restore_markers *list, struct buf *out)
{
    for (const struct restore_marker *m = list->items; m < list->items + list->count; m++) {
        const uint64_t numbers[] = {m->cluster_id, m->start_revision, m->phase,  m->supersedes,
                                    m->data_bytes, m->seed,           m->voters, m->request_hash};
        for (size_t i = 0; i < ARRAY_LEN(numbers); i++) {
            buf_printf(out, "%" PRIx64 " ", numbers[i]);
        }
        buf_printf(out, "%s;", m->coordinator);
    }
}

/* Consumes and returns the text before `terminator`. The result is empty if there is none. */
static struct slice field_take(struct slice *text, char terminator)
{
    const uint8_t *end = memchr(text->data, terminator, text->len);
    struct slice field = slice_make(text->data, end == NULL ? 0 : (size_t)(end - text->data));
    *text = slice_skip(*text, end == NULL ? 0 : field.len + 1);
    return field;
}

static int marker_decode(struct slice *text, struct restore_marker *m)
{
    uint64_t *numbers[] = {&m->cluster_id, &m->start_revision, &m->phase,  &m->supersedes,
                           &m->data_bytes, &m->seed,           &m->voters, &m->request_hash};
    for (size_t i = 0; i < ARRAY_LEN(numbers); i++) {
        if (hex_parse(field_take(text, ' '), numbers[i]) != 0) {
            return ERR_MALFORMED;
        }
    }
    struct slice name = field_take(text, ';');
    if (name.len == 0 || name.len >= sizeof(m->coordinator) ||
        memchr(name.data, 0, name.len) != NULL || m->cluster_id == 0 ||
        m->phase > RESTORE_CANCELED || m->start_revision >> REVISION_BITS != 0) {
        return ERR_MALFORMED;
    }
    memcpy(m->coordinator, name.data, name.len);
    return 0;
}

int restore_markers_decode(struct slice text, struct restore_markers *out)
{
    struct restore_markers list = {0};
    while (text.len > 0) {
        if (list.count == RESTORE_MARKERS_MAX ||
            marker_decode(&text, &list.items[list.count++]) != 0) {
            return ERR_MALFORMED;
        }
    }
    *out = list;
    return 0;
}

int restore_point_decode(struct slice text, struct restore_point *out)
{
    uint64_t *numbers[] = {&out->cluster_id, &out->request_hash, &out->revision, &out->drops_leases,
                           &out->time_s,     &out->timeline,     &out->target_s};
    for (size_t i = 0; i < ARRAY_LEN(numbers); i++) {
        if (text.len == 0 || hex_parse(field_take(&text, ' '), numbers[i]) != 0) {
            return ERR_MALFORMED;
        }
    }
    bool is_valid = out->revision >> REVISION_BITS == 0 && out->timeline <= UINT32_MAX &&
                    (out->time_s | out->target_s) >> TIME_BITS == 0;
    return is_valid ? 0 : ERR_MALFORMED;
}

/* ---- the list ---- */

struct restore_marker restore_marker_make(uint64_t cluster_id, const char *coordinator)
{
    struct restore_marker m = {.cluster_id = cluster_id};
    (void)snprintf(m.coordinator, sizeof(m.coordinator), "%s", coordinator);
    return m;
}

struct restore_marker restore_markers_current(const struct restore_markers *list)
{
    for (size_t i = list->count; i-- > 0;) {
        if (list->items[i].phase != RESTORE_CANCELED) {
            return list->items[i];
        }
    }
    return (struct restore_marker){0};
}

const struct restore_marker *restore_markers_find(const struct restore_markers *list,
                                                  uint64_t cluster_id)
{
    for (size_t i = 0; i < list->count; i++) {
        if (list->items[i].cluster_id == cluster_id) {
            return &list->items[i];
        }
    }
    return NULL;
}

static void remove_at(struct restore_markers *list, size_t at)
{
    list->count--;
    memmove(list->items + at, list->items + at + 1, (list->count - at) * sizeof(list->items[0]));
}

void restore_markers_remove(struct restore_markers *list, uint64_t cluster_id)
{
    const struct restore_marker *m = restore_markers_find(list, cluster_id);
    if (m != NULL) {
        remove_at(list, (size_t)(m - list->items));
    }
}

void restore_markers_put(struct restore_markers *list, const struct restore_marker *marker)
{
    restore_markers_remove(list, marker->cluster_id);
    if (list->count == RESTORE_MARKERS_MAX) {
        size_t at = 0;
        while (at < list->count && list->items[at].phase != RESTORE_CANCELED) {
            at++;
        }
        remove_at(list, at < list->count ? at : 0);
    }
    list->items[list->count++] = *marker;
}

/* ---- the files ---- */

int restore_markers_load(const struct restore_staging *dirs, struct restore_markers *out,
                         struct buf *error)
{
    char *path = env_path_join(dirs->data_dir, MARKER_FILE);
    struct buf text = BUF_INIT;
    int err = env_read_file(dirs->disk, path, FILE_BYTES_MAX, &text);
    /* No member starts in a directory that cannot be searched, and that error is more helpful. */
    if (err == ERR_NOT_FOUND || err == ERR_NOT_DIR ||
        (err == ERR_ACCESS && !env_exists(dirs->disk, path))) {
        out->count = 0;
        err = 0;
    } else if (err != 0) {
        buf_printf(error, "cannot read %s: ", path);
        env_disk_error(dirs->disk, error);
    } else if (text.len == 0 || restore_markers_decode(buf_slice(&text), out) != 0) {
        buf_printf(error,
                   "%s is corrupt, so it is unknown whether a restore has replaced this machine's "
                   "cluster. "
                   "Move the contents of the data directory and any --wal-dir aside, and start the "
                   "member again",
                   path);
        err = ERR_MALFORMED;
    }
    buf_deinit(&text);
    mem_free(path);
    return err;
}

/* An empty text removes the file. */
static int file_save(const struct restore_staging *dirs, const char *name, struct slice text,
                     struct buf *error)
{
    char *path = env_path_join(dirs->data_dir, name);
    int err = text.len > 0 ? env_write_file(dirs->disk, path, text, FILE_MODE)
                           : env_remove_all(dirs->disk, path);
    if (err != 0) {
        buf_printf(error, "cannot write %s: ", path);
        env_disk_error(dirs->disk, error);
    }
    mem_free(path);
    return err;
}

int restore_markers_save(const struct restore_staging *dirs, const struct restore_markers *list,
                         struct buf *error)
{
    struct buf text = BUF_INIT;
    restore_markers_encode(list, &text);
    int err = file_save(dirs, MARKER_FILE, buf_slice(&text), error);
    buf_deinit(&text);
    if (err != 0 || restore_markers_current(list).cluster_id != 0) {
        return err;
    }
    return file_save(dirs, POINT_FILE, SLICE_NULL, error);
}

int restore_point_load(const struct restore_staging *dirs, uint64_t cluster_id,
                       struct restore_point *out, struct buf *error)
{
    char *path = env_path_join(dirs->data_dir, POINT_FILE);
    struct buf text = BUF_INIT;
    int err =
        cluster_id == 0 ? ERR_NOT_FOUND : env_read_file(dirs->disk, path, FILE_BYTES_MAX, &text);
    if (err == 0) {
        err = restore_point_decode(buf_slice(&text), out);
    }
    if (err == ERR_NOT_FOUND || (err == 0 && out->cluster_id != cluster_id)) {
        *out = (struct restore_point){0};
        err = 0;
    } else if (err != 0) {
        buf_printf(error,
                   "cannot read the confirmed recovery point in %s: %s. Remove that file, and give "
                   "--to a revision or an absolute time",
                   path, err_text(err));
    }
    buf_deinit(&text);
    mem_free(path);
    return err;
}

int restore_point_save(const struct restore_staging *dirs, const struct restore_point *p,
                       struct buf *error)
{
    const uint64_t numbers[] = {p->cluster_id, p->request_hash, p->revision, p->drops_leases,
                                p->time_s,     p->timeline,     p->target_s};
    struct buf text = BUF_INIT;
    for (size_t i = 0; i < ARRAY_LEN(numbers); i++) {
        buf_printf(&text, "%" PRIx64 " ", numbers[i]);
    }
    int err = file_save(dirs, POINT_FILE, buf_slice(&text), error);
    buf_deinit(&text);
    return err;
}

int restore_markers_lock(const struct restore_staging *dirs, struct env_file **out,
                         struct buf *error)
{
    struct env_disk *disk = dirs->disk;
    char *path = env_path_join(dirs->data_dir, LOCK_FILE);
    struct env_file *file = NULL;
    int err = env_mkdir_all(disk, dirs->data_dir, DIR_MODE);
    if (err != 0) {
        goto out;
    }
    err = disk->ops->open(disk, path, ENV_OPEN_WRITE | ENV_OPEN_CREATE, FILE_MODE, &file);
    if (err != 0) {
        goto out;
    }
    err = file->ops->lock(file, ENV_LOCK_OFD);
    if (err == 0 && file->ops->check_path != NULL && file->ops->check_path(file, path) != 0) {
        err = ERR_LOCKED; /* the previous holder has just removed this file */
    }
out:
    if (err == ERR_LOCKED) {
        buf_append_cstr(error, "`cairnctl restore` or `rejoin` is already running on this machine. "
                               "Wait for it, or end it with Ctrl-C. In a pod, it outlives `kubectl "
                               "exec`; deleting the pod ends it");
    } else if (err != 0) {
        buf_printf(error, "cannot create %s: ", path);
        env_disk_error(disk, error);
    }
    if (err == 0) {
        *out = file;
    } else if (file != NULL) {
        file->ops->close(file);
    }
    mem_free(path);
    return err;
}

/* The file is removed, because `snapshot restore` needs an empty data directory. */
void restore_markers_unlock(const struct restore_staging *dirs, struct env_file **lock)
{
    if (*lock != NULL) {
        char *path = env_path_join(dirs->data_dir, LOCK_FILE);
        (void)dirs->disk->ops->unlink(dirs->disk, path);
        (*lock)->ops->close(*lock);
        *lock = NULL;
        mem_free(path);
    }
}

int restore_markers_end(const struct restore_staging *dirs, uint64_t cluster_id, struct buf *error)
{
    struct env_file *lock = NULL;
    struct restore_markers list;
    int err = restore_markers_lock(dirs, &lock, error);
    if (err != 0) {
        goto out;
    }
    err = restore_markers_load(dirs, &list, error);
    while (err == 0 && restore_markers_find(&list, cluster_id) != NULL) {
        remove_at(&list, 0);
    }
    if (err != 0) {
        goto out;
    }
    err = restore_markers_save(dirs, &list, error);
out:
    restore_markers_unlock(dirs, &lock);
    return err;
}
