/* SPDX-License-Identifier: Apache-2.0
 *
 * Names, retention and compression of rotated log files.
 *
 * Timestamps in names have a fixed length and sort chronologically, so they are compared as text. A
 * rotated file counts once, whether it exists compressed, uncompressed or, after a crash, in both
 * forms.
 */
#include <fcntl.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>
#include <zlib.h>

#include "os/internal.h"
#include "os/log_file.h"

enum { COPY_BYTES = 65536, SECONDS_PER_DAY = 86400 };
#define NS_PER_S INT64_C(1000000000)
static const char gz_suffix[] = ".gz";

/* ---- names ---- */

struct name_parts {
    struct slice stem; /* base name without the extension */
    struct slice ext;  /* such as ".log"; may be empty */
};

static struct name_parts split(const char *path)
{
    const char *slash = strrchr(path, '/');
    const char *base = slash == NULL ? path : slash + 1;
    const char *dot = strrchr(base, '.');
    size_t stem = dot == NULL ? strlen(base) : (size_t)(dot - base);
    return (struct name_parts){slice_make(base, stem), slice_cstr(base + stem)};
}

void os_log_stamp(int64_t wall_ns, bool is_local_time, char out[LOG_STAMP_BYTES + 1])
{
    enum { SECONDS_BYTES = LOG_STAMP_BYTES - 4 };
    struct tm tm;
    time_t s = (time_t)(wall_ns / NS_PER_S);
    unsigned ms = (unsigned)(wall_ns / 1000000 % 1000) % 1000;
    ensure((is_local_time ? localtime_r(&s, &tm) : gmtime_r(&s, &tm)) != NULL);
    ensure(strftime(out, LOG_STAMP_BYTES, "%Y-%m-%dT%H-%M-%S", &tm) == SECONDS_BYTES);
    (void)snprintf(out + SECONDS_BYTES, sizeof(".000"), ".%03u", ms);
}

char *os_log_rotated_path(const char *path, const char *stamp)
{
    struct name_parts p = split(path);
    struct buf out = BUF_INIT;
    buf_append(&out, path, (size_t)((const char *)p.ext.data - path));
    buf_printf(&out, "-%s", stamp);
    buf_append_slice(&out, p.ext);
    char *rotated = mem_strdup(buf_cstr(&out));
    buf_deinit(&out);
    return rotated;
}

static bool is_stamp(const char *s)
{
    static const char form[] = "0000-00-00T00-00-00.000";
    struct tm tm;
    for (size_t i = 0; i < LOG_STAMP_BYTES; i++) {
        bool is_digit = s[i] >= '0' && s[i] <= '9';
        if (form[i] == '0' ? !is_digit : s[i] != form[i]) {
            return false;
        }
    }
    return strptime(s, "%Y-%m-%dT%H-%M-%S", &tm) != NULL;
}

/* Returns the timestamp within `name`, or NULL if it is not a rotated file of this log. */
static const char *find_stamp(const char *name, const struct name_parts *p, bool *out_is_gz)
{
    size_t len = strlen(name), head = p->stem.len + 1;
    if (len < head + LOG_STAMP_BYTES || name[p->stem.len] != '-' ||
        !slice_equal(slice_make(name, p->stem.len), p->stem) || !is_stamp(name + head)) {
        return NULL;
    }
    struct slice rest = slice_cstr(name + head + LOG_STAMP_BYTES);
    *out_is_gz = rest.len == p->ext.len + strlen(gz_suffix);
    if (*out_is_gz && !slice_equal_cstr(slice_skip(rest, p->ext.len), gz_suffix)) {
        return NULL;
    }
    rest.len = *out_is_gz ? p->ext.len : rest.len;
    return slice_equal(rest, p->ext) ? name + head : NULL;
}

/* ---- one file ---- */

int os_log_copy_owner(int fd, const struct stat *st)
{
    struct stat now;
    if (fstat(fd, &now) == 0 && now.st_uid == st->st_uid && now.st_gid == st->st_gid) {
        return 0;
    }
    return fchown(fd, st->st_uid, st->st_gid);
}

static int copy(int from, gzFile to, const atomic_bool *is_stopping)
{
    char *bytes = mem_alloc(COPY_BYTES);
    ssize_t n = 1;
    while (n > 0 && !*is_stopping) {
        n = read(from, bytes, COPY_BYTES);
        if (n > 0 && gzwrite(to, bytes, (unsigned)n) != n) {
            n = -1;
        }
    }
    mem_free(bytes);
    return n == 0 ? 0 : -1;
}

/* Compresses `from` into `to` and syncs it. Returns 0 or -1. */
static int compress_to(int from, int to, const atomic_bool *is_stopping)
{
    /* gzclose closes its descriptor, but `to` must still be synced */
    int dup_fd = fcntl(to, F_DUPFD_CLOEXEC, 0);
    gzFile gz = dup_fd < 0 ? NULL : gzdopen(dup_fd, "wb");
    if (gz == NULL) {
        if (dup_fd >= 0) {
            (void)close(dup_fd);
        }
        return -1;
    }
    int err = copy(from, gz, is_stopping);
    return gzclose(gz) == Z_OK && err == 0 ? fsync(to) : -1;
}

static void compress_file(const char *path, const atomic_bool *is_stopping)
{
    struct stat st;
    struct buf gz = BUF_INIT;
    buf_printf(&gz, "%s%s", path, gz_suffix);
    int from = open(path, O_RDONLY | O_CLOEXEC);
    if (from >= 0 && fstat(from, &st) == 0) {
        /* An existing .gz file is left over from an interrupted compression. */
        int to = open(buf_cstr(&gz), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, st.st_mode & 0777);
        if (to >= 0) {
            bool is_done =
                os_log_copy_owner(to, &st) == 0 && compress_to(from, to, is_stopping) == 0;
            (void)close(to);
            (void)unlink(is_done ? path : buf_cstr(&gz));
        }
    }
    if (from >= 0) {
        (void)close(from);
    }
    buf_deinit(&gz);
}

/* ---- pruning ---- */

struct prune_state {
    struct name_parts parts;
    const struct os_log_rotation *rotation;
    const atomic_bool *is_stopping;
    const char *dir;
    /* files with older timestamps are removed; "" for no age limit */
    char oldest[LOG_STAMP_BYTES + 1];
    uint32_t count; /* distinct timestamps seen; the first `surplus` are removed */
    uint32_t surplus;
    char last[LOG_STAMP_BYTES + 1];
};

/* Counts `stamp` and returns true if it is new. Names arrive sorted, so x-STAMP.log directly
 * precedes its .gz. */
static bool count_stamp(struct prune_state *t, const char *stamp)
{
    if (strncmp(t->last, stamp, LOG_STAMP_BYTES) == 0) {
        return false;
    }
    memcpy(t->last, stamp, LOG_STAMP_BYTES);
    t->count++;
    return true;
}

static int on_count(void *arg, const char *name)
{
    struct prune_state *t = arg;
    bool is_gz;
    const char *stamp = find_stamp(name, &t->parts, &is_gz);
    if (stamp != NULL) {
        (void)count_stamp(t, stamp);
    }
    return 0;
}

static int on_prune(void *arg, const char *name)
{
    struct prune_state *t = arg;
    bool is_gz;
    const char *stamp = find_stamp(name, &t->parts, &is_gz);
    if (stamp == NULL) {
        return 0;
    }
    (void)count_stamp(t, stamp);
    char *path = env_path_join(t->dir, name);
    if (t->count <= t->surplus || strncmp(stamp, t->oldest, LOG_STAMP_BYTES) < 0) {
        (void)unlink(path);
    } else if (t->rotation->is_compressed && !is_gz) {
        compress_file(path, t->is_stopping);
    }
    mem_free(path);
    return *t->is_stopping ? ERR_END : 0;
}

void os_log_retention_prune(const char *path, const struct os_log_rotation *rotation,
                            int64_t wall_ns, const atomic_bool *is_stopping)
{
    struct os_disk disk;
    char *dir = env_path_dir(path);
    struct prune_state t = {
        .parts = split(path), .rotation = rotation, .is_stopping = is_stopping, .dir = dir};
    int64_t age_s = (int64_t)rotation->days_max * SECONDS_PER_DAY;
    if (age_s > 0 && age_s < wall_ns / NS_PER_S) {
        os_log_stamp(wall_ns - age_s * NS_PER_S, rotation->is_local_time, t.oldest);
    }
    os_disk_init(&disk, true);
    if (disk.base.ops->list(&disk.base, dir, on_count, &t) == 0) {
        bool is_over = rotation->files_max > 0 && t.count > rotation->files_max;
        t.surplus = is_over ? t.count - rotation->files_max : 0;
        t.count = 0;
        t.last[0] = '\0';
        /* ERR_END means a stop request. Other failures are retried after the next rotation. */
        (void)!disk.base.ops->list(&disk.base, dir, on_prune, &t);
    }
    mem_free(dir);
}
