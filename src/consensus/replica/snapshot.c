/* SPDX-License-Identifier: Apache-2.0
 *
 * Raft snapshots: local ones that allow log compaction, and those received from the leader
 * (storage-formats 4.2, 4.4; peer-protocol 5.11).
 *
 * The database, the `.snap` file and the WAL are separate files, and a power failure can occur
 * between any two writes. A local snapshot at index i therefore follows a fixed order: commit the
 * database up to i, write the `.snap` file, write the WAL record, compact the log. Only one is in
 * progress at a time:
 *
 *   NONE -> WAITING (for the database commit) -> WRITING (on the WAL thread) -> NONE
 *
 * A received snapshot is passed to raft once its database is on disk. If raft accepts it, it is
 * written with the next append and installed when that is durable.
 *
 * Invariants:
 * S1  The index of the newest snapshot only increases.
 * S2  No local snapshot starts while a received one is being installed.
 */
#include "replica/internal.h"

void replica_snapshots_init(struct replica *r, raft_index index)
{
    list_init(&r->snapshots.received);
    r->snapshots.index = index;
}

static void save_free(struct replica_save *save)
{
    buf_deinit(&save->v2_json);
    mem_free(save);
}

void replica_install_free(struct replica_install *install)
{
    ensure(!list_node_is_linked(&install->node));
    buf_deinit(&install->v2_json);
    mem_free(install);
}

void replica_snapshots_deinit(struct replica *r)
{
    replica_received_clear(r);
    if (r->snapshots.save != NULL) {
        save_free(r->snapshots.save);
    }
}

raft_index replica_snapshot_index(const struct replica *r)
{
    return r->snapshots.index;
}

/* ---- local snapshots ---- */

bool replica_should_save(const struct replica *r, raft_index applied)
{
    const struct replica_snapshots *s = &r->snapshots;
    ensure(s->stage != REPLICA_SAVE_WAITING || s->save != NULL);
    return s->stage == REPLICA_SAVE_NONE && !r->is_stopping && !s->is_installing &&
           applied > s->index && (s->is_forced || applied - s->index > r->config.snapshot_count);
}

void replica_force_save(struct replica *r, bool compact_all)
{
    r->snapshots.is_forced = true;
    r->snapshots.compact_all = r->snapshots.compact_all || compact_all;
}

void replica_save_begin(struct replica *r, raft_index applied, raft_term term, struct buf *v2_json,
                        bool is_log_held)
{
    struct replica_save *save = mem_zalloc(sizeof(*save));
    ensure(r->snapshots.stage == REPLICA_SAVE_NONE);
    ensure(r->snapshots.save == NULL);
    ensure(!r->snapshots.is_installing);
    ensure(applied > r->snapshots.index);
    ensure(term > 0); /* a log that ends in term 0 would make this member vote for any candidate */
    save->meta.index = applied;
    save->meta.term = term;
    save->meta.conf = r->conf;
    save->keeps_log = is_log_held && !r->snapshots.compact_all;
    save->v2_json = *v2_json;
    *v2_json = BUF_INIT;
    r->snapshots.save = save;
    r->snapshots.stage = REPLICA_SAVE_WAITING;
    r->snapshots.is_forced = false;
}

static void save_drop(struct replica *r)
{
    ensure(r->snapshots.stage == REPLICA_SAVE_WAITING);
    save_free(r->snapshots.save);
    r->snapshots.save = NULL;
    r->snapshots.stage = REPLICA_SAVE_NONE;
}

void replica_save_step(struct replica *r, raft_index db_index)
{
    if (r->snapshots.stage != REPLICA_SAVE_WAITING) {
        return;
    }
    ensure(r->snapshots.save != NULL);
    if (r->is_stopping) {
        save_drop(r);
    } else if (db_index >= r->snapshots.save->meta.index) {
        r->snapshots.stage = REPLICA_SAVE_WRITING;
    }
}

bool replica_save_is_waiting(const struct replica *r)
{
    return r->snapshots.stage == REPLICA_SAVE_WAITING;
}

bool replica_save_is_writing(const struct replica *r)
{
    return r->snapshots.stage == REPLICA_SAVE_WRITING;
}

struct replica_save *replica_save_take(struct replica *r)
{
    struct replica_save *save = replica_save_is_writing(r) ? r->snapshots.save : NULL;
    if (save != NULL) {
        r->snapshots.save = NULL;
    }
    return save;
}

/* Keeps snapshot_catchup entries for slow followers. With compact_all it keeps none, because the
 * log contains entries that would crash a follower. */
static void compact_log(struct replica *r)
{
    ensure(!r->snapshots.is_installing);
    raft_index keep = r->snapshots.compact_all ? 0 : r->config.snapshot_catchup;
    raft_index index = r->snapshots.index;
    r->snapshots.compact_all = false;
    if (index > keep && index - keep >= raft_log_first_index(r->raft)) {
        raft_log_compact(r->raft, index - keep);
    }
}

void replica_saved(struct replica *r, struct replica_save *save, int err)
{
    struct replica_snapshots *s = &r->snapshots;
    ensure(s->stage == REPLICA_SAVE_WRITING);
    ensure(!replica_has_messages(r));
    ensure(s->save == NULL); /* the caller took it */
    s->stage = REPLICA_SAVE_NONE;
    if (err == 0 && !s->is_installing && save->meta.index > s->index) {
        struct raft_snapshot snapshot = {.meta = save->meta};
        s->index = save->meta.index;
        raft_set_snapshot(r->raft, &snapshot);
        if (!save->keeps_log) {
            compact_log(r);
        }
    }
    save_free(save);
}

/* ---- snapshots from the leader ---- */

void replica_received_clear(struct replica *r)
{
    LIST_FOREACH (&r->snapshots.received, n) {
        list_remove(n);
        replica_install_free(LIST_ENTRY(n, struct replica_install, node));
    }
}

int replica_snapshot_received(struct replica *r, const struct raft_message *m, struct slice v2_json)
{
    if (m->type != RAFT_MSG_SNAP || m->snapshot == NULL ||
        m->snapshot->meta.conf.voters.count == 0) {
        return ERR_MALFORMED;
    }
    if (r->snapshots.is_installing || r->is_stopping) {
        return ERR_DROPPED; /* only one installation at a time */
    }
    ensure(!replica_has_messages(r));
    struct replica_install *install = mem_zalloc(sizeof(*install));
    list_node_init(&install->node);
    install->meta = m->snapshot->meta;
    buf_append_slice(&install->v2_json, v2_json);
    list_push_back(&r->snapshots.received, &install->node);
    struct raft_snapshot snapshot = {.meta = install->meta, .handle = install};
    struct raft_message copy = *m;
    copy.snapshot = &snapshot;
    struct raft_event ev = {.type = RAFT_EV_MESSAGE, .message = &copy};
    return raft_step(r->raft, &ev);
}

struct replica_install *replica_install_accept(struct replica *r, const struct raft_snapshot *s)
{
    struct replica_install *install = s->handle;
    ensure(!r->snapshots.is_installing && install != NULL);
    ensure(install->meta.index == s->meta.index);
    ensure(install->meta.index > r->snapshots.index);
    list_remove(&install->node);
    r->snapshots.is_installing = true;
    if (replica_save_is_waiting(r)) {
        save_drop(r);
    }
    return install;
}

void replica_installed(struct replica *r, const struct raft_snapshot_meta *meta)
{
    struct raft_snapshot snapshot = {.meta = *meta};
    ensure(r->snapshots.is_installing);
    ensure(!replica_has_messages(r));
    ensure(meta->index > r->snapshots.index);
    r->snapshots.is_installing = false;
    r->snapshots.index = meta->index;
    raft_conf_state(r->raft, &r->conf);
    raft_set_snapshot(r->raft, &snapshot);
}

void replica_snapshot_status(struct replica *r, uint64_t to, bool has_failed)
{
    ensure(!replica_has_messages(r));
    struct raft_event ev = {.type = RAFT_EV_SNAPSHOT_STATUS, .member = to, .failed = has_failed};
    int err = raft_step(r->raft, &ev);
    ensure(err == 0);
}
