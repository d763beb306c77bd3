/* SPDX-License-Identifier: Apache-2.0 */
#include "env/data_dir.h"

#include "env/env.h"

static const char *const PATHS[] = {
    [DATA_DIR_MEMBER] = "member",
    [DATA_DIR_SNAP] = "member/snap",
    [DATA_DIR_DB] = "member/snap/db",
    [DATA_DIR_DEFAULT_WAL] = "member/wal",
    [DATA_DIR_SEPARATE_WAL] = "member/separate-wal",
    [DATA_DIR_ORIGIN] = "member/origin",
    [DATA_DIR_REPLACEMENT] = "member/replacement",
    [DATA_DIR_QUOTA] = "member/cairn/quota",
    [DATA_DIR_RESYNC_MARKER] = "member/cairn/repair-wanted",
    [DATA_DIR_REMOVED] = "member/cairn/removed",
    [DATA_DIR_STANDBY] = "member/cairn/standby",
    [DATA_DIR_PROMOTED] = "member/cairn/promoted",
    [DATA_DIR_SOURCE_COPY] = "member/snap/tmp.source",
    [DATA_DIR_BACKLOG] = "member/cairn/backlog",
    [DATA_DIR_NEW_BACKLOG] = "restore.backlog",
    [DATA_DIR_OLD_DB] = "member/cairn/db.damaged",
    [DATA_DIR_BACKUP_TIMELINES] = "member/backup-timelines",
    [DATA_DIR_BACKUP_FINGERPRINTS] = "member/backup-fingerprints",
};

char *data_dir_path(const char *data_dir, enum data_dir_entry entry)
{
    ensure((size_t)entry < ARRAY_LEN(PATHS));
    return env_path_join(data_dir, PATHS[entry]);
}

char *data_dir_wal(const char *data_dir, const char *wal_dir_flag)
{
    bool is_set = wal_dir_flag != NULL && wal_dir_flag[0] != '\0';
    return is_set ? mem_strdup(wal_dir_flag) : data_dir_path(data_dir, DATA_DIR_DEFAULT_WAL);
}

char *data_dir_path_from_snap(const char *snap_dir, enum data_dir_entry entry)
{
    ensure(entry != DATA_DIR_MEMBER && (size_t)entry < ARRAY_LEN(PATHS));
    char *member = env_path_dir(snap_dir);
    char *path = env_path_join(member, PATHS[entry] + sizeof("member/") - 1);
    mem_free(member);
    return path;
}

char *data_dir_db_from_snap(const char *snap_dir)
{
    return env_path_join(snap_dir, "db");
}

char *data_dir_cairn_from_snap(const char *snap_dir)
{
    char *member = env_path_dir(snap_dir);
    char *path = env_path_join(member, "cairn");
    mem_free(member);
    return path;
}
