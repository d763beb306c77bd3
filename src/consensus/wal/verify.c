/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks that the open segments are still the files that a restart would read.
 */
#include "base/thread_role.h"
#include "wal/internal.h"

bool wal_is_unlinked(struct env_file *f, const char *path, int *out_err)
{
    int err = f->ops->check_path != NULL ? f->ops->check_path(f, path) : 0;
    /* other errors are inconclusive */
    bool is_unlinked = err == ERR_NOT_FOUND || err == ERR_EXISTS;
    if (is_unlinked && out_err != NULL) {
        *out_err = err;
    }
    return is_unlinked;
}

static int segment_verify(const struct wal *w, const struct wal_source *s)
{
    int err = 0;
    char *path = wal_name_path(w->dir, s->name);
    (void)wal_is_unlinked(s->file, path, &err);
    mem_free(path);
    return err;
}

/* `cp` and shell redirection keep the inode, so only the contents reveal an overwrite. */
static int last_write_verify(const struct wal *w, struct env_file *f)
{
    uint8_t bytes[sizeof(w->last_write.bytes)];
    size_t len = w->last_write.len, got;
    if (len == 0 || f->ops->read_at(f, bytes, len, w->last_write.offset, &got) != 0) {
        return 0;
    }
    return got == len && memcmp(bytes, w->last_write.bytes, len) == 0 ? 0 : ERR_MISMATCH;
}

int wal_verify_active(struct wal *w)
{
    assert_thread(THREAD_WAL);
    const struct wal_source *tail = wal_tail(w);
    if (tail->file->ops->check_path == NULL) {
        return 0;
    }
    int err = segment_verify(w, tail);
    /* After a failure the last write may have gone to a segment that was never published. */
    if (err != 0 || w->failed != 0) {
        return err;
    }
    return last_write_verify(w, tail->file);
}

bool wal_has_lost_segment(const struct wal *w)
{
    assert_thread(THREAD_WAL);
    for (size_t i = 0; i + 1 < w->segment_count; i++) {
        if (segment_verify(w, &w->segments[i]) != 0) {
            return true;
        }
    }
    return false;
}
