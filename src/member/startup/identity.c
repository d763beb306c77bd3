/* SPDX-License-Identifier: Apache-2.0 */
#include "startup/identity.h"

#include "base/log.h"
#include "bolt/whole_file.h"
#include "env/data_dir.h"
#include "membership/initial_cluster.h"
#include "wal/wal.h"

enum { DIR_MODE = 0700, FILE_MODE = 0600 };

/* Keeps the record that has the ID of *self. */
static int member_select(void *self, struct slice key, struct slice value)
{
    struct member *out = self, m;
    (void)key;
    member_init(&m);
    bool is_self = member_json_parse(value, &m) == 0 && m.id == out->id;
    member_deinit(is_self ? out : &m);
    if (is_self) {
        *out = m;
    }
    return 0;
}

/* Returns false if the member's record cannot be read. The caller frees *out in any case. */
static bool self_read(const struct restore_staging *dirs, struct member *out)
{
    char *wal = data_dir_wal(dirs->data_dir, dirs->wal_dir);
    char *db = data_dir_path(dirs->data_dir, DATA_DIR_DB);
    struct buf ignored = BUF_INIT;
    const struct wal_options options = {.disk = dirs->disk, .dir = wal, .error = &ignored};
    struct wal_metadata ids;
    struct bolt_tx *tx;
    member_init(out);
    int err = wal_read_metadata(&options, &ids);
    if (err == 0) {
        err = bolt_open_readonly(dirs->disk, db, NULL, &tx);
    }
    if (err == 0) {
        out->id = ids.node_id;
        err = schema_bucket_walk(tx, SCHEMA_MEMBERS, member_select, out);
        bolt_close_readonly(tx);
    }
    buf_deinit(&ignored);
    mem_free(db);
    mem_free(wal);
    return err == 0 && out->peer_urls.count > 0;
}

/* A member publishes its client URLs just before it first serves. */
static bool has_served(const struct member *m)
{
    return m->client_urls.count > 0;
}

static enum startup_identity identity_of(const struct member *m, const struct initial_cluster *list,
                                         const char *name)
{
    const struct initial_member *own = initial_cluster_find(list, name);
    const struct initial_member *named = initial_cluster_find(list, m->name);
    if (own != NULL && member_has_any_peer_url(m, &own->urls)) {
        return STARTUP_IDENTITY_OWN; /* under another name, it is being renamed */
    }
    if (!has_served(m)) {
        return STARTUP_IDENTITY_UNLISTED;
    }
    return initial_cluster_find_url(list, &m->peer_urls) != NULL || (named != NULL && named != own)
               ? STARTUP_IDENTITY_OTHER_ENTRY
               : STARTUP_IDENTITY_MOVED;
}

enum startup_identity startup_identify(const struct restore_staging *dirs, const char *name,
                                       const char *list, struct buf *stored)
{
    char *marker = data_dir_path(dirs->data_dir, DATA_DIR_REMOVED);
    enum startup_identity identity = STARTUP_IDENTITY_UNKNOWN;
    struct initial_cluster ic = {0};
    struct member self;
    if (self_read(dirs, &self) && initial_cluster_parse(list, &ic, NULL) == 0) {
        buf_printf(stored, "%s=%s", self.name, self.peer_urls.items[0]);
        identity = identity_of(&self, &ic, name);
    }
    identity = env_exists(dirs->disk, marker) ? STARTUP_IDENTITY_REMOVED : identity;
    initial_cluster_deinit(&ic);
    member_deinit(&self);
    mem_free(marker);
    return identity;
}

/* ---- a removed member ---- */

bool startup_removal_record(const struct restore_staging *dirs)
{
    char *marker = data_dir_path(dirs->data_dir, DATA_DIR_REMOVED), *dir = env_path_dir(marker);
    struct member self;
    /* A learner is excluded, so that `member remove` ends a join for good. */
    bool is_marked = self_read(dirs, &self) && !has_served(&self) && !self.is_learner &&
                     env_mkdir_all(dirs->disk, dir, DIR_MODE) == 0 &&
                     env_write_file(dirs->disk, marker, SLICE_NULL, FILE_MODE) == 0;
    if (is_marked) {
        log_warn("this member was replaced before it ever served; it restarts to join its cluster");
    } else {
        log_error(
            "this member was replaced or removed, and keeps its data. To rejoin, move its "
            "data directory and any --wal-dir aside (in Kubernetes, delete its volume claim), "
            "and start it again",
            LOG_STR("data-dir", dirs->data_dir));
    }
    member_deinit(&self);
    mem_free(dir);
    mem_free(marker);
    return is_marked;
}

/* --wal-dir may be a mount point, so its segments are copied. So are the records that a repair has
 * saved beside them, because they would prevent a new WAL. */
static int wal_take(const struct restore_staging *dirs)
{
    struct env_disk *disk = dirs->disk;
    char *to = data_dir_path(dirs->data_dir, DATA_DIR_SEPARATE_WAL);
    struct strv names = {0};
    int err = env_mkdir_all(disk, to, DIR_MODE);
    if (err != 0) {
        goto out;
    }
    err = env_mkdir_all(disk, dirs->wal_dir, DIR_MODE);
    if (err != 0) {
        goto out;
    }
    err = env_list_names(disk, dirs->wal_dir, &names);
    for (size_t i = 0; err == 0 && i < names.count; i++) {
        if (strstr(names.items[i], ".wal") != NULL) {
            char *segment = env_path_join(dirs->wal_dir, names.items[i]);
            err = restore_wal_copy(disk, dirs->wal_dir, to, names.items[i]);
            if (err == 0) {
                err = disk->ops->unlink(disk, segment);
            }
            mem_free(segment);
        }
    }
out:
    strv_deinit(&names);
    mem_free(to);
    if (err != 0) {
        return err;
    }
    return disk->ops->sync_dir(disk, dirs->wal_dir);
}

int startup_set_aside(const struct restore_staging *dirs, const char *prefix, const char *suffix,
                      struct buf *error)
{
    struct env_disk *disk = dirs->disk;
    char *member = data_dir_path(dirs->data_dir, DATA_DIR_MEMBER);
    struct buf aside = BUF_INIT;
    for (unsigned n = 1; n == 1 || env_exists(disk, buf_cstr(&aside)); n++) {
        buf_clear(&aside);
        buf_printf(&aside, "%s/%s%u%s", dirs->data_dir, prefix, n, suffix);
    }
    char *parent = env_path_dir(buf_cstr(&aside));
    int err = dirs->wal_dir[0] != '\0' ? wal_take(dirs) : 0;
    if (err != 0) {
        goto out;
    }
    err = env_mkdir_all(disk, parent, DIR_MODE);
    if (err != 0) {
        goto out;
    }
    err = disk->ops->sync_dir(disk, dirs->data_dir);
    if (err != 0) {
        goto out;
    }
    err = disk->ops->rename(disk, member, buf_cstr(&aside));
    if (err != 0) {
        goto out;
    }
    err = disk->ops->sync_dir(disk, parent);
    if (err != 0) {
        goto out;
    }
    err = disk->ops->sync_dir(disk, dirs->data_dir);
out:
    if (err != 0) {
        buf_printf(error, "cannot move the old data of this member to %s: ", buf_cstr(&aside));
        env_disk_error(disk, error);
    } else {
        log_warn("moved the old data of this member aside; delete it when you no longer need it",
                 LOG_STR("path", buf_cstr(&aside)));
    }
    buf_deinit(&aside);
    mem_free(parent);
    mem_free(member);
    return err;
}
