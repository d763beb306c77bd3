/* SPDX-License-Identifier: Apache-2.0 */
#include "wal/name.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/array.h"
#include "base/error_text.h"
#include "base/log.h"

enum { HEX_DIGITS = 16 };

void wal_name_format(char out[WAL_NAME_MAX], struct wal_name name)
{
    (void)snprintf(out, WAL_NAME_MAX, "%016" PRIx64 "-%016" PRIx64 ".wal", name.seq, name.index);
}

static bool hex16(const char *s, uint64_t *out)
{
    uint64_t v = 0;
    for (int i = 0; i < HEX_DIGITS; i++) {
        char c = s[i];
        unsigned digit;
        if (c >= '0' && c <= '9') {
            digit = (unsigned)(c - '0');
        } else if (c >= 'a' && c <= 'f') {
            digit = (unsigned)(c - 'a' + 10);
        } else {
            return false;
        }
        v = v << 4 | digit;
    }
    *out = v;
    return true;
}

bool wal_name_parse(const char *text, struct wal_name *out)
{
    struct wal_name n;
    if (strlen(text) != 2 * HEX_DIGITS + 1 + 4 || text[HEX_DIGITS] != '-' ||
        strcmp(text + 2 * HEX_DIGITS + 1, ".wal") != 0 || !hex16(text, &n.seq) ||
        !hex16(text + HEX_DIGITS + 1, &n.index)) {
        return false;
    }
    *out = n;
    return true;
}

void wal_names_deinit(struct wal_names *n)
{
    mem_free(n->items);
    *n = (struct wal_names){NULL, 0, 0};
}

/* Returns true for files that may exist in a WAL directory: preallocated segments, the writability
 * test file and lost+found. */
static bool is_ignorable(const char *text)
{
    size_t len = strlen(text);
    return (len >= 4 && strcmp(text + len - 4, ".tmp") == 0) || strcmp(text, ".touch") == 0 ||
           strcmp(text, "lost+found") == 0;
}

static int names_add(void *arg, const char *text)
{
    struct wal_names *n = arg;
    struct wal_name name;
    if (!wal_name_parse(text, &name)) {
        if (!is_ignorable(text)) {
            log_warn("ignored file in WAL directory", LOG_STR("path", text));
        }
        return 0;
    }
    /* the listing is sorted */
    ensure(n->count == 0 || n->items[n->count - 1].seq <= name.seq);
    ARRAY_RESERVE(n->items, n->count, n->cap, 16);
    n->items[n->count++] = name;
    return 0;
}

int wal_names_list(struct env_disk *disk, const char *dir, struct wal_names *out, struct buf *error)
{
    *out = (struct wal_names){NULL, 0, 0};
    int err = disk->ops->list(disk, dir, names_add, out);
    if (err != 0) {
        (void)error_append(error, err, "[readWALNames] cannot list %s: ", dir);
        env_disk_error(disk, error);
    } else if (out->count == 0) {
        err = error_append(error, ERR_NOT_FOUND, "wal: file not found in %s", dir);
    }
    if (err != 0) {
        wal_names_deinit(out);
    }
    return err;
}

int wal_names_select(const struct wal_names *n, raft_index index, size_t *out_first,
                     struct buf *error)
{
    size_t first = n->count;
    while (first > 0 && n->items[first - 1].index > index) {
        first--;
    }
    if (first == 0) {
        return error_append(error, ERR_NOT_FOUND,
                            "wal: file not found which matches the snapshot index '%" PRIu64 "'",
                            index);
    }
    first--;
    ensure(first < n->count);
    ensure(n->items[first].index <= index);
    for (size_t i = first + 1; i < n->count; i++) {
        if (n->items[i].seq != n->items[i - 1].seq + 1) {
            return error_append(
                error, ERR_GAP,
                "wal: file sequence numbers (starting from %zu) do not increase continuously",
                first);
        }
    }
    *out_first = first;
    return 0;
}

struct foreign {
    char *text;
    size_t size;
};

static int foreign_find(void *arg, const char *name)
{
    struct foreign *f = arg;
    if (is_ignorable(name)) {
        return 0;
    }
    (void)snprintf(f->text, f->size, "%s", name);
    return ERR_NOT_EMPTY;
}

int wal_find_foreign_file(struct env_disk *disk, const char *dir, char *out, size_t size)
{
    struct foreign f = {out, size};
    ensure(size > 0);
    return disk->ops->list(disk, dir, foreign_find, &f);
}

char *wal_name_path(const char *dir, struct wal_name name)
{
    char text[WAL_NAME_MAX];
    wal_name_format(text, name);
    return env_path_join(dir, text);
}

char *wal_first_path(const char *dir)
{
    return wal_name_path(dir, (struct wal_name){0, 0});
}

static int is_wal(void *arg, const char *name)
{
    (void)arg;
    size_t len = strlen(name);
    return len >= 4 && strcmp(name + len - 4, ".wal") == 0;
}

bool wal_exists(struct env_disk *disk, const char *dir)
{
    int rc = disk->ops->list(disk, dir, is_wal, NULL);
    return rc != 0 && rc != ERR_NOT_FOUND && rc != ERR_NOT_DIR;
}
