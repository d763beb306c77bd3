/* SPDX-License-Identifier: Apache-2.0 */
#include "driver/resync_marker.h"

#include "env/data_dir.h"

enum { DIR_MODE = 0700, FILE_MODE = 0600, MARKER_BYTES_MAX = 4096 };

#define CORRUPT_TEXT                                                                               \
    "The database has lost pages. The next start asks the other members for theirs.\n"
#define DIVERGED_TEXT                                                                              \
    "The database differs from the majority. It is not served until it is replaced.\n"

int resync_marker_set(struct env_disk *disk, const char *data_dir, enum resync_marker marker)
{
    const struct slice contents =
        slice_cstr(marker == RESYNC_MARKER_DIVERGED ? DIVERGED_TEXT : CORRUPT_TEXT);
    char *path = data_dir_path(data_dir, DATA_DIR_RESYNC_MARKER), *dir = env_path_dir(path);
    int err;
    if (marker != RESYNC_MARKER_NONE) {
        err = env_mkdir_all(disk, dir, DIR_MODE);
        if (err == 0) {
            err = env_write_file(disk, path, contents, FILE_MODE);
        }
        if (err == ERR_NO_SPACE && marker == RESYNC_MARKER_DIVERGED) {
            /* An empty file needs no data block, and resync_marker_get reads it as DIVERGED. */
            err = env_write_file(disk, path, slice_cstr(""), FILE_MODE);
        }
    } else {
        err = disk->ops->unlink(disk, path);
        err = err == ERR_NOT_FOUND ? 0 : err;
    }
    mem_free(dir);
    mem_free(path);
    return err;
}

static bool has_file(struct env_disk *disk, const char *data_dir, enum data_dir_entry entry)
{
    char *path = data_dir_path(data_dir, entry);
    bool exists = env_exists(disk, path);
    mem_free(path);
    return exists;
}

enum resync_marker resync_marker_get(struct env_disk *disk, const char *data_dir)
{
    if (!has_file(disk, data_dir, DATA_DIR_RESYNC_MARKER)) {
        return RESYNC_MARKER_NONE;
    }
    struct buf text = BUF_INIT;
    char *path = data_dir_path(data_dir, DATA_DIR_RESYNC_MARKER);
    bool is_corrupt = env_read_file(disk, path, MARKER_BYTES_MAX, &text) == 0 &&
                      slice_equal_cstr(buf_slice(&text), CORRUPT_TEXT);
    mem_free(path);
    buf_deinit(&text);
    /* an unreadable marker may be either */
    return is_corrupt ? RESYNC_MARKER_CORRUPT : RESYNC_MARKER_DIVERGED;
}

bool resync_has_old_file(struct env_disk *disk, const char *data_dir)
{
    return has_file(disk, data_dir, DATA_DIR_OLD_DB);
}
