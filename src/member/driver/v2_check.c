/* SPDX-License-Identifier: Apache-2.0 */
#include "driver/v2_check.h"

#include <string.h>

#include "base/log.h"
#include "base/strv.h"
#include "core/v2_data.h"
#include "env/data_dir.h"
#include "membership/v2store.h"
#include "snap/snap.h"
#include "wal/wal.h"

/* No etcd 3.5 can use a directory of a newer cluster, so most starts need not read the WAL
 * twice. */
static bool is_newer_than_3_5(struct env_disk *disk, const char *snap_dir)
{
    struct bolt_tx *tx;
    struct schema_boot schema;
    char *path = data_dir_db_from_snap(snap_dir);
    bool is_newer = false;
    if (bolt_open_readonly(disk, path, NULL, &tx) == 0) {
        is_newer = schema_boot_load(tx, &schema) == 0 &&
                   semver_compare(schema.cluster_version, (struct semver){3, 6, 0}) >= 0;
        schema_boot_deinit(&schema);
        bolt_close_readonly(tx);
    }
    mem_free(path);
    return is_newer;
}

/* Checks the snapshot that etcd 3.5 would start from: the newest readable `.snap` file that is
 * not ahead of the WAL's newest snapshot record. *out_start is its position, or zero if there is
 * none. */
static bool snapshot_has_data(struct env_disk *disk, const char *snap_dir, raft_index index_max,
                              struct raft_entry_id *out_start)
{
    struct strv names = {0};
    bool has_data = false;
    *out_start = (struct raft_entry_id){0};
    (void)env_list_names(disk, snap_dir, &names);
    strv_sort(&names);
    for (size_t i = names.count; i-- > 0 && !has_data && out_start->index == 0;) {
        const char *suffix = strrchr(names.items[i], '.');
        if (suffix == NULL || strcmp(suffix, ".snap") != 0) {
            continue;
        }
        struct snap_file file;
        char *path = env_path_join(snap_dir, names.items[i]);
        snap_file_init(&file);
        int err = snap_read(disk, path, &file);
        has_data = err == ERR_TOO_LARGE; /* only v2 data can make it too large to read */
        if (err == 0 && file.meta.index <= index_max) {
            *out_start = (struct raft_entry_id){file.meta.term, file.meta.index};
            has_data = v2store_has_user_data(buf_slice(&file.data));
        }
        snap_file_deinit(&file);
        mem_free(path);
    }
    strv_deinit(&names);
    return has_data;
}

/* Tracks the index of the first v2 write that was not overwritten, or 0. Keeps no entry. */
static bool track_first_write(void *arg, const struct raft_entry *e)
{
    raft_index *first = arg;
    if (*first == 0 || e->index <= *first) {
        *first = e->type == RAFT_ENTRY_NORMAL && v2store_is_user_write(e->data) ? e->index : 0;
    }
    return false;
}

/* Uncommitted entries count too, because they may still commit. */
static bool wal_has_data(struct wal_options o, struct raft_entry_id start)
{
    struct wal *wal;
    struct wal_contents contents;
    raft_index first = 0;
    o.keep = track_first_write;
    o.keep_arg = &first;
    if (wal_open(&o, start, false, &wal) != 0) {
        return false;
    }
    wal_contents_init(&contents);
    (void)!wal_read_all(wal, &contents);
    wal_contents_deinit(&contents);
    (void)wal_close(wal);
    return first != 0;
}

/* Returns where v2 data was found, or NULL. */
static const char *find_data(struct env_disk *disk, const char *snap_dir, const char *wal_dir)
{
    const struct wal_options o = {.disk = disk, .dir = wal_dir};
    struct raft_snapshot_meta snap;
    struct raft_entry_id start;
    if (!wal_exists(disk, wal_dir) || is_newer_than_3_5(disk, snap_dir) ||
        wal_newest_snapshot(&o, &snap) != 0) {
        return NULL;
    }
    if (snapshot_has_data(disk, snap_dir, snap.index, &start)) {
        return "raft snapshot";
    }
    /* The segments of an older snapshot may have been purged. */
    const struct raft_entry_id newest = {snap.term, snap.index};
    bool is_in_wal =
        wal_has_data(o, start) || (start.index != newest.index && wal_has_data(o, newest));
    return is_in_wal ? "WAL" : NULL;
}

int v2_check_directory(const struct driver_config *config, struct buf *error)
{
    char *snap_dir = data_dir_path(config->data_dir, DATA_DIR_SNAP);
    char *wal_dir = data_dir_wal(config->data_dir, config->wal_dir);
    const char *place = find_data(config->env->disk, snap_dir, wal_dir);
    mem_free(snap_dir);
    mem_free(wal_dir);
    if (place == NULL) {
        return 0;
    }
    if (config->discards_v2_data) {
        log_warn("the data directory holds data of the v2 API, which is discarded",
                 LOG_STR("found-in", place));
        return 0;
    }
    buf_printf(error,
               V2_DETECTED ": found in the %s; nothing was changed. " V2_ADVICE
                           ". Data directory: %s",
               place, config->data_dir);
    return ERR_UNSUPPORTED;
}
