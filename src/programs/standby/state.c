/* SPDX-License-Identifier: Apache-2.0
 *
 * The file member/cairn/standby. It has three lines: cluster-id=HEX, source=ENDPOINTS and
 * stopped=REASON. Later versions may add lines.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "env/data_dir.h"
#include "standby/internal.h"

enum { STATE_BYTES_MAX = 1 << 20, DIR_MODE = 0700, FILE_MODE = 0600 };

/* Finds the value of the line that starts with `name`. `text` starts with a newline. */
static bool line_find(const char *text, const char *name, struct slice *out)
{
    const char *start = strstr(text, name);
    const char *end = start == NULL ? NULL : strchr(start + 1, '\n');
    if (end != NULL) {
        start += strlen(name);
        *out = slice_make(start, (size_t)(end - start));
    }
    return end != NULL;
}

static int state_parse(const char *text, struct standby_state *out)
{
    struct slice id, source, stopped;
    char *end;
    if (!line_find(text, "\ncluster-id=", &id) || !line_find(text, "\nsource=", &source) ||
        !line_find(text, "\nstopped=", &stopped)) {
        return ERR_MALFORMED;
    }
    out->cluster_id = strtoull((const char *)id.data, &end, 16);
    buf_append_slice(&out->source, source);
    (void)snprintf(out->stopped, sizeof(out->stopped), "%.*s", (int)stopped.len, stopped.data);
    return out->cluster_id != 0 && end == (const char *)id.data + id.len ? 0 : ERR_MALFORMED;
}

int standby_state_load(struct env_disk *disk, const char *data_dir, struct standby_state *out)
{
    struct buf file = BUF_INIT, text = BUF_INIT;
    char *path = data_dir_path(data_dir, DATA_DIR_STANDBY);
    int err = env_read_file(disk, path, STATE_BYTES_MAX, &file);
    buf_printf(&text, "\n%s", buf_cstr(&file));
    err = err != 0 ? err : state_parse(buf_cstr(&text), out);
    buf_deinit(&file);
    buf_deinit(&text);
    mem_free(path);
    return err;
}

int standby_state_save(struct env_disk *disk, const char *data_dir,
                       const struct standby_state *state)
{
    struct buf text = BUF_INIT;
    char *path = data_dir_path(data_dir, DATA_DIR_STANDBY);
    char *dir = env_path_dir(path);
    buf_printf(&text, "cluster-id=%" PRIx64 "\nsource=%.*s\nstopped=%s\n", state->cluster_id,
               (int)state->source.len, state->source.data, state->stopped);
    int err = env_mkdir_all(disk, dir, DIR_MODE);
    err = err != 0 ? err : env_sync_parent(disk, dir);
    err = err != 0 ? err : env_write_file(disk, path, buf_slice(&text), FILE_MODE);
    buf_deinit(&text);
    mem_free(dir);
    mem_free(path);
    return err;
}
