/* SPDX-License-Identifier: Apache-2.0 */
#include "driver/pin_check.h"

#include "env/data_dir.h"
#include "membership/cluster_update.h"
#include "schema/compat_pin.h"
#include "wal/wal.h"
#include "wire/kv.h"

/* Returns the cluster version after entry `e`, given the version before it. */
static struct semver version_after(const struct raft_entry *e, struct semver version)
{
    struct wire_v2_request v2;
    struct cluster_update u;
    if (e->type != RAFT_ENTRY_NORMAL) {
        return version;
    }
    if (semver_is_undecided(version) && wire_v2_request_decode(e->data, &v2)) {
        return compat_rules(COMPAT_3_5)->version; /* later versions write no v2 entries */
    }
    cluster_update_from_entry(e, &u);
    if (u.kind == CLUSTER_UPDATE_VERSION) {
        version = u.version;
    }
    cluster_update_deinit(&u);
    return version;
}

/* Term 1 never has a leader, so only a restore writes a snapshot in it. */
bool pin_check_is_version_inherited(const struct raft_snapshot_meta *snap,
                                    const struct wal_contents *contents)
{
    bool is_inherited = snap->index > 0 && snap->term == 1;
    for (size_t i = 0; is_inherited && i < contents->count; i++) {
        struct cluster_update u;
        if (contents->entries[i].type == RAFT_ENTRY_NORMAL) {
            cluster_update_from_entry(&contents->entries[i], &u);
            is_inherited = u.kind != CLUSTER_UPDATE_VERSION ||
                           contents->entries[i].index > contents->hard_state.commit;
            cluster_update_deinit(&u);
        }
    }
    return is_inherited;
}

/* After a crash, the latest version change may be only in the WAL. */
static struct semver version_after_replay(const struct wal_options *o, struct compat_db_version db,
                                          bool *out_is_restored)
{
    struct raft_snapshot_meta snap;
    struct wal *wal;
    struct wal_contents contents;
    if (!wal_exists(o->disk, o->dir) || wal_newest_snapshot(o, &snap) != 0 ||
        wal_open(o, (struct raft_entry_id){snap.term, snap.index}, false, &wal) != 0) {
        return db.version;
    }
    struct semver version = db.version;
    wal_contents_init(&contents);
    (void)!wal_read_all(wal, &contents);
    *out_is_restored = pin_check_is_version_inherited(&snap, &contents);
    for (size_t i = 0; i < contents.count; i++) {
        const struct raft_entry *e = &contents.entries[i];
        struct semver next = e->index > db.consistent_index ? version_after(e, version) : version;
        /* An uncommitted entry may still commit, which a lower pin could not undo. */
        if (e->index <= contents.hard_state.commit || next.minor > version.minor) {
            version = next;
        }
    }
    wal_contents_deinit(&contents);
    (void)wal_close(wal);
    return version;
}

int pin_check_directory(const struct driver_config *config, struct buf *error)
{
    if (config->pin == NULL) {
        return 0;
    }
    struct buf subject = BUF_INIT;
    char *db_path = data_dir_path(config->data_dir, DATA_DIR_DB);
    char *wal_dir = data_dir_wal(config->data_dir, config->wal_dir);
    const struct wal_options o = {
        .disk = config->env->disk, .dir = wal_dir, .keep = cluster_update_filter};
    bool is_restored = false;
    struct semver version =
        version_after_replay(&o, compat_db_version_read(o.disk, db_path), &is_restored);
    buf_printf(&subject, "%s %s", is_restored ? "the snapshot restored into" : "the data directory",
               config->data_dir);
    int err = is_restored
                  ? compat_pin_check_snapshot(config->pin, version, buf_cstr(&subject), error)
                  : compat_pin_check(config->pin, version, buf_cstr(&subject), error);
    buf_deinit(&subject);
    mem_free(wal_dir);
    mem_free(db_path);
    return err;
}
