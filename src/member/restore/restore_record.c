/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds the replacement record of `cairnctl restore` (backup/datadir/replacement.h).
 *
 * Every machine that the command polls is either marked or declared lost at the commit. Any cluster
 * that ran on them is therefore replaced. The source's cluster is not, unless it ran on them.
 */
#include "base/bytes.h"
#include "restore/manual_restore_internal.h"

static void markers_add(struct replacement_record *r, const struct restore_markers *list)
{
    for (size_t i = 0; i < list->count; i++) {
        if (list->items[i].phase != RESTORE_CANCELED) {
            replacement_add_cluster(r, list->items[i].cluster_id);
        }
    }
}

/* The newest clusters come first, because a full record ignores the rest. */
void manual_record_update(struct manual_restore *m)
{
    const struct startup *st = m->st;
    struct replacement_record r = {.cluster_id = m->marker.cluster_id}, earlier;
    for (size_t i = 0; i < st->machines.count; i++) {
        replacement_add_machine(&r, slice_cstr(st->machines.items[i]));
    }
    replacement_add_cluster(&r, m->stored_ids.cluster_id);
    replacement_add_cluster(&r, m->disk_cluster_id);
    replacement_add_cluster(&r, manual_backup_end(m).timeline.cluster_id);
    for (size_t i = 0; i < st->peer_count; i++) {
        replacement_add_cluster(&r, st->peers[i].reported_cluster_id);
        markers_add(&r, &st->peers[i].markers);
    }
    for (size_t i = 0; i < st->peer_count; i++) {
        if (replacement_decode(st->peers[i].replacement, &earlier)) {
            replacement_merge(&r, &earlier);
            m->recorded_revision = u64_max(m->recorded_revision, earlier.first_revision);
        }
    }
    uint64_t time_ms = u64_max(r.time_ms, m->record.time_ms);
    replacement_merge(&r, &m->record); /* a machine may have lost its data since an earlier poll */
    r.time_ms = time_ms;
    for (size_t i = st->timeline_count; i-- > 0;) {
        replacement_add_cluster(&r, st->timelines[i].timeline.cluster_id);
    }
    m->record = r;
}

int manual_record_stage(struct manual_restore *m)
{
    struct startup *st = m->st;
    struct env_clock *clock = st->env->clock;
    char *dir = restore_staging_data_dir(&st->staging);
    m->record.coordinator_id = m->stored_ids.node_id;
    m->record.first_revision = m->marker.start_revision;
    m->record.time_ms = u64_max(m->record.time_ms, (uint64_t)clock->ops->wall_ns(clock) / 1000000);
    int err = replacement_save(st->staging.disk, dir, &m->record, st->error);
    mem_free(dir);
    return err;
}
