/* SPDX-License-Identifier: Apache-2.0 */
#include "os/cgroup.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/strv.h"
#include "os/internal.h"

enum { TEXT_BYTES = 8192 };

static const struct version {
    const char *fs_type;
    const char *controller; /* in /proc/self/cgroup and the mount options; v2 has none */
    const char *limit_file;
    const char *usage_file;
    const char *cache_key; /* in memory.stat */
} versions[] = {
    {"cgroup2", "", "memory.max", "memory.current", "\ninactive_file "},
    {"cgroup", "memory", "memory.limit_in_bytes", "memory.usage_in_bytes",
     "\ntotal_inactive_file "},
};

/* Returns the number after `key` in a file, or `missing` if there is none or it is "max". */
static uint64_t read_number(const char *dir, const char *file, const char *key, uint64_t missing)
{
    char text[TEXT_BYTES];
    char *path = env_path_join(dir, file);
    (void)os_small_file_read(path, text, sizeof(text));
    mem_free(path);
    const char *at = strstr(text, key);
    if (at == NULL) {
        return missing;
    }
    char *end;
    uint64_t number = strtoull(at + strlen(key), &end, 10);
    return end == at + strlen(key) ? missing : number;
}

static void add_group(const struct version *v, const char *dir, struct os_cgroup_memory *m)
{
    /* cgroup v1 also reports the limit of ancestors that a container cannot see. */
    uint64_t limit =
        u64_min(read_number(dir, v->limit_file, "", UINT64_MAX),
                read_number(dir, "memory.stat", "\nhierarchical_memory_limit ", UINT64_MAX));
    if (limit == UINT64_MAX) {
        return;
    }
    uint64_t used = read_number(dir, v->usage_file, "", 0);
    used -= u64_min(used, read_number(dir, "memory.stat", v->cache_key, 0));
    m->limit_bytes = u64_min(m->limit_bytes, limit);
    m->available_bytes = u64_min(m->available_bytes, limit - u64_min(limit, used));
}

/* A container may mount only its own part of the hierarchy (mount_root). Returns the path of the
 * group below that part, or "" for the mount point itself. */
static const char *path_in_mount(const char *group, const char *mount_root)
{
    size_t len = strcmp(mount_root, "/") == 0 ? 0 : strlen(mount_root);
    bool is_below = strncmp(group, mount_root, len) == 0 && group[len] == '/';
    return is_below && strncmp(group + len, "/..", 3) != 0 ? group + len : "";
}

static void add_ancestors(const struct version *v, const char *mount_point, const char *path,
                          struct os_cgroup_memory *m)
{
    struct strv names = {0};
    struct buf dir = BUF_INIT;
    buf_append_cstr(&dir, mount_point);
    strv_split(&names, path, '/'); /* the first name is empty: the mount point */
    for (size_t i = 0; i < names.count; i++) {
        buf_printf(&dir, "%s/", names.items[i]);
        add_group(v, buf_cstr(&dir), m);
    }
    buf_deinit(&dir);
    strv_deinit(&names);
}

static bool list_contains(const char *list, const char *item)
{
    struct strv items = {0};
    strv_split(&items, list, ',');
    bool is_found = strv_contains(&items, item);
    strv_deinit(&items);
    return is_found;
}

static void read_lines(const char *root, const char *file, struct strv *out)
{
    struct buf path = BUF_INIT;
    buf_printf(&path, "%s%s", root, file);
    FILE *f = fopen(buf_cstr(&path), "re");
    buf_deinit(&path);
    if (f == NULL) {
        return;
    }
    char *line = NULL;
    size_t cap = 0;
    while (getline(&line, &cap, f) > 0) {
        strv_add(out, slice_make(line, strcspn(line, "\n")));
    }
    free(line);
    (void)fclose(f);
}

/* Lines are "ID:CONTROLLERS:PATH". Returns the path, or NULL if the version is not in use. */
static const char *find_group(const struct strv *lines, const struct version *v)
{
    for (size_t i = 0; i < lines->count; i++) {
        const char *first = strchr(lines->items[i], ':');
        const char *second = first == NULL ? NULL : strchr(first + 1, ':');
        if (second == NULL) {
            continue;
        }
        char *controllers = mem_strndup(first + 1, (size_t)(second - first - 1));
        bool is_match = list_contains(controllers, v->controller);
        mem_free(controllers);
        if (is_match) {
            return second + 1;
        }
    }
    return NULL;
}

/* A line of mountinfo is "ID PARENT DEVICE ROOT MOUNT-POINT ... - TYPE SOURCE OPTIONS". */
static void add_mount(const char *root, const char *line, const struct version *v,
                      const char *group, struct os_cgroup_memory *m)
{
    enum { MOUNT_ROOT = 3, MOUNT_POINT = 4, FIELDS_MIN = 10 };
    struct strv fields = {0};
    strv_split(&fields, line, ' ');
    size_t n = fields.count;
    if (n >= FIELDS_MIN && strcmp(fields.items[n - 3], v->fs_type) == 0 &&
        (v->controller[0] == 0 || list_contains(fields.items[n - 1], v->controller))) {
        struct buf point = BUF_INIT;
        buf_printf(&point, "%s%s", root, fields.items[MOUNT_POINT]);
        add_ancestors(v, buf_cstr(&point), path_in_mount(group, fields.items[MOUNT_ROOT]), m);
        buf_deinit(&point);
    }
    strv_deinit(&fields);
}

struct os_cgroup_memory os_cgroup_memory(const char *root)
{
    struct os_cgroup_memory m = {UINT64_MAX, UINT64_MAX};
    struct strv groups = {0}, mounts = {0};
    read_lines(root, "/proc/self/cgroup", &groups);
    read_lines(root, "/proc/self/mountinfo", &mounts);
    for (size_t i = 0; i < ARRAY_LEN(versions); i++) {
        const char *group = find_group(&groups, &versions[i]);
        for (size_t k = 0; group != NULL && k < mounts.count; k++) {
            add_mount(root, mounts.items[k], &versions[i], group, &m);
        }
    }
    strv_deinit(&groups);
    strv_deinit(&mounts);
    return m;
}
