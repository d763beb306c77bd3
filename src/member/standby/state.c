/* SPDX-License-Identifier: Apache-2.0 */
#include "standby/state.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/err.h"
#include "base/gocompat.h"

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

/* A missing line means 0. */
static bool number_parse(const char *text, const char *name, int64_t *out)
{
    struct slice value;
    return !line_find(text, name, &value) ||
           (gocompat_parse_int(value, 10, 63, out) == 0 && *out >= 0);
}

static int state_parse(const char *text, struct standby_state *out)
{
    struct slice id, source, stopped, difference = SLICE_LIT("");
    char *end;
    if (!line_find(text, "\ncluster-id=", &id) || !line_find(text, "\nsource=", &source) ||
        !line_find(text, "\nstopped=", &stopped) ||
        !number_parse(text, "\nequal-time=", &out->equal_s) ||
        !number_parse(text, "\nequal-revision=", &out->equal_rev) ||
        !number_parse(text, "\nhighest-revision=", &out->highest_rev) ||
        !number_parse(text, "\ntrusted-revision=", &out->trusted_rev) ||
        !number_parse(text, "\nsnapshot-time=", &out->snapshot_s) ||
        !number_parse(text, "\ntimeline=", &out->timeline) ||
        !number_parse(text, "\nlast-revision=", &out->last_rev) ||
        !number_parse(text, "\nstart-revision=", &out->start_rev) ||
        !number_parse(text, "\nplaceholder-leases=", &out->placeholder_leases)) {
        return ERR_MALFORMED;
    }
    (void)line_find(text, "\ndifference=", &difference);
    (void)snprintf(out->difference, sizeof(out->difference), "%.*s", (int)difference.len,
                   difference.data);
    out->has_stale_users = strstr(text, "\nstale-users=1\n") != NULL;
    out->cluster_id = strtoull((const char *)id.data, &end, 16);
    buf_append_slice(&out->source, source);
    (void)snprintf(out->stopped, sizeof(out->stopped), "%.*s", (int)stopped.len, stopped.data);
    return out->cluster_id != 0 && end == (const char *)id.data + id.len ? 0 : ERR_MALFORMED;
}

int standby_state_load(struct env_disk *disk, const char *data_dir, enum data_dir_entry entry,
                       struct standby_state *out)
{
    struct buf file = BUF_INIT, text = BUF_INIT;
    char *path = data_dir_path(data_dir, entry);
    int err = env_read_file(disk, path, STATE_BYTES_MAX, &file);
    buf_printf(&text, "\n%s", buf_cstr(&file));
    if (err == 0) {
        err = state_parse(buf_cstr(&text), out);
    }
    buf_deinit(&file);
    buf_deinit(&text);
    mem_free(path);
    return err;
}

int standby_state_save(struct env_disk *disk, const char *data_dir,
                       const struct standby_state *state)
{
    struct buf text = BUF_INIT;
    char *path =
        data_dir_path(data_dir, state->last_rev != 0 ? DATA_DIR_PROMOTED : DATA_DIR_STANDBY);
    char *dir = env_path_dir(path);
    buf_printf(&text, "cluster-id=%" PRIx64 "\nsource=%.*s\nstopped=%s\n", state->cluster_id,
               (int)state->source.len, state->source.data, state->stopped);
    buf_printf(&text,
               "difference=%s\nequal-time=%" PRId64 "\nequal-revision=%" PRId64
               "\nhighest-revision=%" PRId64 "\n",
               state->difference, state->equal_s, state->equal_rev, state->highest_rev);
    buf_printf(&text,
               "timeline=%" PRId64 "\ntrusted-revision=%" PRId64 "\nsnapshot-time=%" PRId64
               "\nstale-users=%d\n",
               state->timeline, state->trusted_rev, state->snapshot_s, state->has_stale_users);
    if (state->last_rev != 0) {
        buf_printf(&text,
                   "last-revision=%" PRId64 "\nstart-revision=%" PRId64
                   "\nplaceholder-leases=%" PRId64 "\n",
                   state->last_rev, state->start_rev, state->placeholder_leases);
    }
    int err = env_mkdir_all(disk, dir, DIR_MODE);
    if (err != 0) {
        goto out;
    }
    err = env_sync_parent(disk, dir);
    if (err != 0) {
        goto out;
    }
    err = env_write_file(disk, path, buf_slice(&text), FILE_MODE);
out:
    buf_deinit(&text);
    mem_free(dir);
    mem_free(path);
    return err;
}

bool standby_state_exists(struct env_disk *disk, const char *data_dir, enum data_dir_entry file)
{
    char *path = data_dir_path(data_dir, file);
    bool exists = env_exists(disk, path);
    mem_free(path);
    return exists;
}
