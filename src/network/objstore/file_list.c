/* SPDX-License-Identifier: Apache-2.0
 *
 * Lists the files below a directory, sorted by full name.
 *
 * The directory "a/" sorts after the file "a-b", because '-' is less than '/'. Each entry is
 * therefore sorted twice, as a file and with a trailing slash. Its real type is read with stat only
 * when the walk reaches it, so one page of a large directory needs stat calls only for that page.
 */
#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "objstore/file_task.h"
#include "objstore/internal.h"

enum { STALE_TEMP_MS = 86400000, TMP_NAME_BYTES = 1 + 16 + 4 };

struct entry {
    char *name;
    bool has_stat, exists;
    struct env_stat stat;
};

/* An entry, treated as either a file or a directory. */
struct item {
    struct entry *entry;
    bool as_dir;
};

struct directory {
    struct file_task *task;
    const char *name; /* "" is the root */
    struct entry *entries;
    size_t count, cap;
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

static int on_name(void *arg, const char *name)
{
    struct directory *f = arg;
    if (f->task->removes_stale_temps && is_temp_name(name)) {
        remove_if_stale(f, name);
    }
    if (!objstore_name_is_valid(name) ||
        strlen(f->name) + 1 + strlen(name) > LIMIT_OBJECT_NAME_BYTES) {
        return 0;
    }
    ARRAY_RESERVE(f->entries, f->count, f->cap, 64);
    f->entries[f->count++] = (struct entry){.name = mem_strdup(name)};
    return 0;
}

static int item_compare(const void *left, const void *right)
{
    const struct item *a = left, *b = right;
    const char *x = a->entry->name, *y = b->entry->name;
    while (*x != '\0' && *x == *y) {
        x++;
        y++;
    }
    int c = *x != '\0' ? *x : (a->as_dir ? '/' : 0), d = *y != '\0' ? *y : (b->as_dir ? '/' : 0);
    return c != d ? c - d : (int)a->as_dir - (int)b->as_dir;
}

/* ---- traversal ---- */

static int dir_walk(struct file_task *t, const char *name);

/* Returns false if earlier pages already covered this name and everything below it. */
static bool is_after_cursor(const struct file_task *t, const char *full_name, bool as_dir)
{
    return strcmp(full_name, t->after) > 0 ||
           (as_dir && !t->dirs_only && strncmp(full_name, t->after, strlen(full_name)) == 0);
}

static int entry_stat(struct directory *f, struct entry *e)
{
    if (e->has_stat) {
        return 0;
    }
    struct buf path = BUF_INIT;
    int err = file_task_stat(f->task, path_in(f, e->name, &path), &e->stat);
    buf_deinit(&path);
    e->has_stat = true;
    e->exists = err == 0;
    return err == 0 || err == ERR_NOT_FOUND ? 0 : file_task_fail(f->task, err, "stat", e->name);
}

static int item_visit(struct directory *f, const struct item *i)
{
    struct file_task *t = f->task;
    char full_name[LIMIT_OBJECT_NAME_BYTES + 2];
    (void)snprintf(full_name, sizeof(full_name), "%s%s%s%s", f->name, f->name[0] == '\0' ? "" : "/",
                   i->entry->name, i->as_dir ? "/" : "");
    if (!is_after_cursor(t, full_name, i->as_dir) || (t->dirs_only && !i->as_dir)) {
        return 0;
    }
    int err = entry_stat(f, i->entry);
    const struct env_stat *st = &i->entry->stat;
    /* A link is listed but not entered.  Hiding it could hide the newest data; reading it fails. */
    bool is_dir = st->is_link ? t->dirs_only : st->is_dir;
    if (err != 0 || !i->entry->exists || is_dir != i->as_dir) {
        return err;
    }
    if (i->as_dir && !t->dirs_only) {
        full_name[strlen(full_name) - 1] = '\0';
        return dir_walk(t, full_name);
    }
    (void)objstore_result_add_entry(&t->result, full_name, i->as_dir || st->is_link ? 0 : st->size);
    return 0;
}

static int items_visit(struct directory *f)
{
    struct item *items = mem_alloc_array(2 * f->count + 1, sizeof(items[0]));
    for (size_t i = 0; i < f->count; i++) {
        items[2 * i] = (struct item){&f->entries[i], false};
        items[2 * i + 1] = (struct item){&f->entries[i], true};
    }
    qsort(items, 2 * f->count, sizeof(items[0]), item_compare);
    int err = 0;
    for (size_t i = 0; err == 0 && i < 2 * f->count; i++) {
        if (f->task->result.has_more || atomic_load(&f->task->is_abandoned)) {
            break;
        }
        err = item_visit(f, &items[i]);
    }
    mem_free(items);
    return err;
}

/* Recurses once per path component, so the name length limit bounds the depth. */
static int dir_walk(struct file_task *t, const char *name)
{
    struct env_disk *disk = t->env->disk;
    struct directory f = {.task = t, .name = name};
    struct buf path = BUF_INIT;
    int err = disk->ops->list(disk, file_task_path(t, name, &path), on_name, &f);
    if (err == ERR_NOT_FOUND) { /* removed concurrently, or never created */
        err = file_task_root_check(t);
    } else if (err != 0) {
        err = file_task_fail(t, err, "list", name);
    } else {
        err = items_visit(&f);
    }
    for (size_t i = 0; i < f.count; i++) {
        mem_free(f.entries[i].name);
    }
    mem_free(f.entries);
    buf_deinit(&path);
    return err;
}

void file_task_list(struct file_task *t)
{
    (void)dir_walk(t, t->name);
}
