/* SPDX-License-Identifier: Apache-2.0
 *
 * Lists the files below a directory, sorted by full name.
 *
 * The directory "a/" sorts after the file "a-b", because '-' is less than '/'. Each entry is
 * therefore sorted twice, as a file and with a trailing slash. Its real type is read with stat only
 * when the walk reaches it, so one page of a large directory needs stat calls only for that page.
 *
 * A file system returns names in no order, so each scan reads the whole directory. It keeps only the
 * first BATCH_ITEMS after the cursor. What a page leaves of them goes into objstore_call.read_ahead,
 * so that the following pages need no scan.
 */
#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "objstore/file_task.h"
#include "objstore/internal.h"

enum { STALE_TEMP_MS = 86400000, TMP_NAME_BYTES = 1 + 16 + 4, BATCH_ITEMS = 32768 };

/* An item is the name of an entry, with a trailing slash if it is treated as a directory. */
struct directory {
    struct file_task *task;
    const char *name;                         /* "" is the root */
    char cursor[LIMIT_OBJECT_NAME_BYTES + 2]; /* a scan keeps the items from this one on */
    char **items;
    size_t count, cap;
    const char *ceiling; /* the last item, if later ones may be missing; otherwise NULL */
    /* The last stat. The two items of an entry are usually adjacent. */
    char stat_name[LIMIT_OBJECT_NAME_BYTES + 2];
    struct env_stat stat;
    bool exists;
};

/* ---- reading one directory ---- */

static bool is_temp_name(const char *name)
{
    return strlen(name) == TMP_NAME_BYTES && name[0] == '.' &&
           strspn(name + 1, "0123456789abcdef") == 16 && strcmp(name + 17, ".tmp") == 0;
}

static const char *path_in(const struct directory *f, const char *name, struct buf *out)
{
    (void)file_task_path(f->task, f->name, out);
    buf_printf(out, "/%s", name);
    return buf_cstr(out);
}

/* Removes the temporary file of an interrupted put after a day. If that put is still running
 * elsewhere, it fails and is retried. */
static void remove_if_stale(const struct directory *f, const char *name)
{
    struct env *env = f->task->env;
    struct buf path = BUF_INIT;
    struct env_stat st;
    int64_t now_ms = env->clock->ops->wall_ns(env->clock) / 1000000;
    if (env->disk->ops->stat(env->disk, path_in(f, name, &path), &st) == 0 && st.mtime_ms != 0 &&
        now_ms - st.mtime_ms > STALE_TEMP_MS) {
        (void)env->disk->ops->unlink(env->disk, buf_cstr(&path));
        if (f->name[0] != '\0') { /* the directory may be empty now */
            (void)env->disk->ops->rmdir(env->disk, file_task_path(f->task, f->name, &path));
        }
    }
    buf_deinit(&path);
}

static int item_compare(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

static void items_truncate(struct directory *f, size_t count)
{
    while (f->count > count) {
        mem_free(f->items[--f->count]);
    }
    f->ceiling = count > 0 ? f->items[count - 1] : NULL;
}

static void items_sort(struct directory *f)
{
    if (f->count > 1) {
        qsort(f->items, f->count, sizeof(f->items[0]), item_compare);
    }
    if (f->count > BATCH_ITEMS) {
        items_truncate(f, BATCH_ITEMS);
    }
}

static void item_add(struct directory *f, const char *item)
{
    ARRAY_RESERVE(f->items, f->count, f->cap, 64);
    f->items[f->count++] = mem_strdup(item);
    if (f->count == 2 * BATCH_ITEMS) {
        items_sort(f);
    }
}

static bool is_in_batch(const struct directory *f, const char *item)
{
    return strcmp(item, f->cursor) >= 0 && (f->ceiling == NULL || strcmp(item, f->ceiling) < 0);
}

static int on_name(void *arg, const char *name)
{
    struct directory *f = arg;
    char as_dir[LIMIT_OBJECT_NAME_BYTES + 2];
    size_t len = strlen(name);
    if (f->task->removes_stale_temps && is_temp_name(name)) {
        remove_if_stale(f, name);
    }
    if (strlen(f->name) + 1 + len > LIMIT_OBJECT_NAME_BYTES) {
        return 0;
    }
    memcpy(as_dir, name, len + 1);
    memcpy(as_dir + len, "/", 2);
    if (is_in_batch(f, name) && objstore_name_is_valid(name)) {
        item_add(f, name);
    }
    if (is_in_batch(f, as_dir) && objstore_name_is_valid(name)) {
        item_add(f, as_dir);
    }
    return 0;
}

static int batch_scan(struct directory *f)
{
    struct file_task *t = f->task;
    struct env_disk *disk = t->env->disk;
    struct buf path = BUF_INIT;
    items_truncate(f, 0);
    int err = disk->ops->scan(disk, file_task_path(t, f->name, &path), on_name, f);
    buf_deinit(&path);
    if (err == ERR_NOT_FOUND) { /* removed concurrently, or never created */
        items_truncate(f, 0);
        return file_task_root_check(t);
    }
    if (err != 0) {
        return file_task_fail(t, err, "list", f->name);
    }
    items_sort(f);
    return 0;
}

/* ---- read-ahead: the directory's name and then its items, each with a NUL ---- */

/* The innermost directory of a full page saves its items, from the one that did not fit. */
static void batch_save(const struct directory *f, size_t first)
{
    struct buf *out = &f->task->result.read_ahead;
    buf_clear(out);
    buf_append(out, f->name, strlen(f->name) + 1);
    for (size_t i = first; i < f->count; i++) {
        buf_append(out, f->items[i], strlen(f->items[i]) + 1);
    }
}

/* Returns false if the previous page saved no items of this directory. */
static bool batch_load(struct directory *f)
{
    struct buf *in = &f->task->result.read_ahead;
    const char *text = (const char *)in->data;
    if (in->len == 0 || strcmp(text, f->name) != 0) {
        return false;
    }
    for (size_t at = strlen(text) + 1; at < in->len; at += strlen(text + at) + 1) {
        item_add(f, text + at);
    }
    buf_deinit(in);
    ensure(f->count > 0);
    f->ceiling = f->items[f->count - 1];
    return true;
}

/* ---- traversal ---- */

static int dir_walk(struct file_task *t, const char *name);

/* Returns false if earlier pages already covered this name and everything below it. */
static bool is_after_cursor(const struct file_task *t, const char *full_name, bool as_dir)
{
    return strcmp(full_name, t->after) > 0 ||
           (as_dir && !t->dirs_only && strncmp(full_name, t->after, strlen(full_name)) == 0);
}

static int entry_stat(struct directory *f, const char *item)
{
    size_t len = strcspn(item, "/");
    if (strlen(f->stat_name) == len && memcmp(f->stat_name, item, len) == 0) {
        return 0;
    }
    struct buf path = BUF_INIT;
    (void)snprintf(f->stat_name, sizeof(f->stat_name), "%.*s", (int)len, item);
    int err = file_task_stat(f->task, path_in(f, f->stat_name, &path), &f->stat);
    buf_deinit(&path);
    f->exists = err == 0;
    return err == 0 || err == ERR_NOT_FOUND ? 0
                                            : file_task_fail(f->task, err, "stat", f->stat_name);
}

static int item_visit(struct directory *f, size_t index)
{
    struct file_task *t = f->task;
    const char *item = f->items[index];
    bool as_dir = strchr(item, '/') != NULL;
    char full_name[LIMIT_OBJECT_NAME_BYTES + 2];
    (void)snprintf(full_name, sizeof(full_name), "%s%s%s", f->name, f->name[0] == '\0' ? "" : "/",
                   item);
    if (!is_after_cursor(t, full_name, as_dir) || (as_dir ? t->files_only : t->dirs_only)) {
        return 0;
    }
    int err = entry_stat(f, item);
    const struct env_stat *st = &f->stat;
    /* A link is listed but not entered.  Hiding it could hide the newest data; reading it fails. */
    bool is_dir = st->is_link ? t->dirs_only : st->is_dir;
    if (err != 0 || !f->exists || is_dir != as_dir) {
        return err;
    }
    if (as_dir && !t->dirs_only) {
        full_name[strlen(full_name) - 1] = '\0';
        return dir_walk(t, full_name);
    }
    if (!objstore_result_add_entry(&t->result, full_name, as_dir || st->is_link ? 0 : st->size)) {
        batch_save(f, index);
    }
    return 0;
}

static bool is_finished(const struct file_task *t)
{
    return t->result.has_more || atomic_load(&t->is_abandoned);
}

/* Visits the batch that `f` holds, and those after it. */
static int batches_visit(struct directory *f)
{
    size_t at = 0;
    int err = 0;
    while (err == 0 && !is_finished(f->task) && (at < f->count || f->ceiling != NULL)) {
        if (at < f->count) {
            err = item_visit(f, at++);
            continue;
        }
        (void)snprintf(f->cursor, sizeof(f->cursor), "%s", f->ceiling);
        err = batch_scan(f);
        at = f->count > 0 && strcmp(f->items[0], f->cursor) == 0 ? 1 : 0;
    }
    return err;
}

/* Starts at the entry that contains t->after, if that is below this directory. */
static void cursor_init(struct directory *f)
{
    const char *after = f->task->after;
    size_t len = strlen(f->name);
    if (len > 0 && (strncmp(after, f->name, len) != 0 || after[len] != '/')) {
        return;
    }
    after += len > 0 ? len + 1 : 0;
    (void)snprintf(f->cursor, sizeof(f->cursor), "%.*s", (int)strcspn(after, "/"), after);
}

/* Recurses once per path component, so the name length limit bounds the depth. */
static int dir_walk(struct file_task *t, const char *name)
{
    struct directory f = {.task = t, .name = name};
    cursor_init(&f);
    int err = batch_load(&f) ? 0 : batch_scan(&f);
    if (err == 0) {
        err = batches_visit(&f);
    }
    items_truncate(&f, 0);
    mem_free(f.items);
    return err;
}

void file_task_list(struct file_task *t)
{
    (void)dir_walk(t, t->name);
}
