/* SPDX-License-Identifier: Apache-2.0
 *
 * What `cairnctl restore` and `rejoin` check before they stop a member. Nothing here changes a
 * machine.
 */
#include <inttypes.h>

#include "base/error_text.h"
#include "base/gocompat.h"
#include "membership/initial_cluster.h"
#include "restore/manual_restore_internal.h"

enum {
    START_WAIT_MS = 15000, /* for a server that has locked its data, but has not opened its ports */
    STEP_DOWN_ELECTIONS =
        4, /* timeouts until no member reports a leader that has lost its quorum */
};

#define OWN_SETTINGS_ADVICE                                                                        \
    ". Run the command with the settings of that server. If you have changed them, restart the "   \
    "server first"

/* ---- this machine's server ---- */

static bool is_database_locked(const struct restore_staging *dirs)
{
    char *path = data_dir_path(dirs->data_dir, DATA_DIR_DB);
    struct bolt_tx *tx;
    int err = bolt_open_readonly(dirs->disk, path, NULL, &tx);
    if (err == 0) {
        bolt_close_readonly(tx);
    }
    mem_free(path);
    return err == ERR_LOCKED;
}

/* A server with other settings would obey the marker too, so one that is silent must be down. */
static int own_server_poll(struct manual_restore *m)
{
    struct startup *st = m->st;
    const struct startup_peer *self = &st->peers[0];
    uint64_t end_ms = env_mono_ms(st->env) + START_WAIT_MS;
    startup_poll_peers(st);
    while (self->body.len == 0 && self->live.url == NULL && is_database_locked(&st->staging)) {
        if (env_mono_ms(st->env) >= end_ms) {
            return error_append(st->error, ERR_LOCKED,
                                "a server uses %s, but does not respond at %s: %s. If it is still "
                                "starting, try again. If it hangs, stop it. Otherwise compare its "
                                "name and its --join with the settings of this command",
                                st->staging.data_dir, self->urls.items[0],
                                buf_cstr(&st->peers[0].failure));
        }
        startup_pause(st, MANUAL_POLL_MS);
        startup_poll_peers(st);
    }
    return 0;
}

static bool is_same_list(const char *own, struct slice reported)
{
    struct buf text = BUF_INIT;
    buf_append_slice(&text, reported);
    bool is_same = initial_cluster_is_subset(own, buf_cstr(&text)) &&
                   initial_cluster_is_subset(buf_cstr(&text), own);
    buf_deinit(&text);
    return is_same;
}

static int mismatch_report(const struct startup *st, const char *setting, struct slice reported,
                           struct slice own)
{
    buf_printf(st->error, "the server at %s has the %s ", st->peers[0].urls.items[0], setting);
    gocompat_quote(st->error, reported);
    buf_append_cstr(st->error, ", but this command has ");
    gocompat_quote(st->error, own);
    return error_append(st->error, ERR_INVALID, OWN_SETTINGS_ADVICE);
}

/* With another machine's name, the command reaches that machine, whose paths may be equal. */
static bool runs_on_own_data(const struct startup *st, const struct startup_peer *self)
{
    uint64_t running_id =
        restore_machine_is_reported(&self->machine) ? self->status.member_id : self->live.member_id;
    if (running_id == 0) {
        return true;
    }
    uint64_t stored_id = startup_stored_ids(&st->staging).node_id; /* 0 if the WAL is damaged */
    return stored_id == 0 ? is_database_locked(&st->staging) : stored_id == running_id;
}

int manual_own_server_check(struct manual_restore *m)
{
    struct startup *st = m->st;
    const struct startup_peer *self = &st->peers[0];
    const struct restore_machine own =
        node_restore_machine(st->options.config, (struct restore_space){0});
    int err = own_server_poll(m);
    if (err != 0) {
        return err;
    }
    if (self->reported_name.len > 0 && !slice_equal_cstr(self->reported_name, st->member->name)) {
        return mismatch_report(st, "name", self->reported_name, slice_cstr(st->member->name));
    }
    if (restore_machine_is_reported(&self->machine)) {
        if (!slice_equal(self->machine.data_dir, own.data_dir)) {
            return mismatch_report(st, "data directory", self->machine.data_dir, own.data_dir);
        }
        if (!is_same_list(st->member->initial_cluster, self->machine.join_list)) {
            return mismatch_report(st, "--join list", self->machine.join_list, own.join_list);
        }
    }
    if (!runs_on_own_data(st, self)) {
        return error_append(
            st->error, ERR_INVALID,
            "the member %s at %s does not run on this machine's %s. Check ETCD_NAME, "
            "ETCD_DATA_DIR and ETCD_WAL_DIR",
            st->member->name, self->urls.items[0], st->staging.data_dir);
    }
    return 0;
}

/* ---- whether a machine can run the restored member ---- */

static int space_check(const struct manual_restore *m, const char *name,
                       const struct restore_machine *machine, uint64_t bytes)
{
    const struct restore_space *space = &machine->space;
    struct buf *error = m->st->error;
    if (space->overhead_bytes == 0 || space->free_bytes >= bytes + space->overhead_bytes) {
        return 0;
    }
    buf_printf(error, "not enough disk space in %.*s on %s: the restore needs ",
               (int)machine->data_dir.len, (const char *)machine->data_dir.data, name);
    gocompat_size(error, bytes + space->overhead_bytes);
    buf_append_cstr(error, " beside the old data, but only ");
    gocompat_size(error, space->free_bytes);
    return error_append(error, ERR_NO_SPACE, " are free. Free space, or enlarge the disk");
}

static struct restore_machine own_machine(const struct startup *st)
{
    return node_restore_machine(st->options.config, restore_staging_space(&st->staging));
}

int manual_space_check(const struct manual_restore *m, uint64_t bytes)
{
    const struct restore_machine own = own_machine(m->st);
    return space_check(m, m->st->member->name, &own, bytes);
}

/* The quota counts pages in use. Those are at least the live records, and at most the file. */
static int quota_check(const struct manual_restore *m, const char *name, uint64_t quota_bytes)
{
    if (m->keys.bytes > quota_bytes) {
        return error_append(m->st->error, ERR_LIMIT,
                            "the keys need more than %" PRIu64
                            " bytes, but the quota of %s is %" PRIu64
                            ", so the restored cluster would reject writes. Raise "
                            "ETCD_QUOTA_BACKEND_BYTES there, and restart its server",
                            m->keys.bytes, name, quota_bytes);
    }
    if (m->marker.data_bytes > quota_bytes) {
        manual_print(m,
                     "Warning: the database has %" PRIu64 " bytes, but the quota of %s is %" PRIu64
                     ". The restored cluster may reject writes until you raise "
                     "ETCD_QUOTA_BACKEND_BYTES.",
                     m->marker.data_bytes, name, quota_bytes);
    }
    return 0;
}

static int settings_check(const struct manual_restore *m, const char *name,
                          const struct restore_machine *machine)
{
    if (machine->join_list.len == 0) {
        return error_append(m->st->error, ERR_INVALID,
                            "%s runs without --join, so it cannot join the restored cluster. Set "
                            "CAIRN_JOIN there, and restart its server",
                            name);
    }
    if (machine->has_standby_source) {
        return error_append(m->st->error, ERR_INVALID,
                            "%s has --standby-of, so it would refuse the restored data. Remove "
                            "CAIRN_STANDBY_OF there, and restart its server",
                            name);
    }
    return quota_check(m, name, machine->quota_bytes);
}

/* A running server keeps its settings, even if the files have changed since its start. */
int manual_own_settings_check(const struct manual_restore *m)
{
    const struct restore_machine *reported = &m->st->peers[0].machine, own = own_machine(m->st);
    return settings_check(m, m->st->member->name,
                          restore_machine_is_reported(reported) ? reported : &own);
}

static int peer_check(const struct manual_restore *m, const struct startup_peer *p)
{
    if (!restore_machine_is_reported(&p->machine)) {
        manual_print(m,
                     "Warning: %s does not report its free space, --join, --standby-of and "
                     "quota, so they were not checked.",
                     p->name);
        return 0;
    }
    int err = settings_check(m, p->name, &p->machine);
    if (err != 0) {
        return err;
    }
    struct buf list = BUF_INIT;
    buf_append_slice(&list, p->machine.join_list);
    bool lists_coordinator = initial_cluster_is_subset(m->st->machines.items[0], buf_cstr(&list));
    buf_deinit(&list);
    if (!lists_coordinator) {
        return error_append(m->st->error, ERR_INVALID,
                            "the --join of %s (%s) lacks this machine, so it cannot follow this "
                            "restore. If it belongs to another cluster, correct CAIRN_JOIN and "
                            "CAIRN_BACKUP_TO here. Otherwise add this machine to CAIRN_JOIN there, "
                            "and restart its server",
                            p->name, p->urls.items[0]);
    }
    if (!is_same_list(m->st->member->initial_cluster, p->machine.join_list)) {
        manual_print(m,
                     "Warning: %s runs with another --join list than this machine. If its settings "
                     "have changed since its start, restart its server before `rejoin`.",
                     p->name);
    }
    if (p->machine.space.overhead_bytes == 0) {
        manual_print(m, "Warning: %s does not report its free space.", p->name);
    }
    return space_check(m, p->name, &p->machine, m->marker.data_bytes);
}

int manual_machines_check(struct manual_restore *m)
{
    struct startup *st = m->st;
    /* A running member reports the free space of its last poll. */
    startup_pause(st, NODE_MARKER_POLL_MS + MANUAL_POLL_MS);
    int err = manual_poll(m);
    if (err != 0) {
        return err;
    }
    err = manual_own_settings_check(m);
    for (size_t i = 1; err == 0 && i < st->peer_count; i++) {
        if (!manual_is_excluded(m, st->peers[i].name, st->peers[i].urls.items[0])) {
            err = peer_check(m, &st->peers[i]);
        }
    }
    return err;
}

/* ---- whether the cluster of a disk still works ---- */

enum quorum_state { QUORUM_LOST, QUORUM_NOT_WRITING, QUORUM_WRITING };

static bool has_running_majority(const struct startup *st, const struct startup_peer *reporter)
{
    struct initial_cluster voters = {0};
    struct buf text = BUF_INIT;
    size_t running = 0;
    buf_append_slice(&text, reporter->status.voters);
    int err = initial_cluster_parse(buf_cstr(&text), &voters, NULL);
    for (size_t i = 0; err == 0 && i < st->peer_count; i++) {
        running += st->peers[i].live.cluster_id == reporter->live.cluster_id &&
                   initial_cluster_find(&voters, st->peers[i].name) != NULL;
    }
    bool is_majority = running > voters.count / 2;
    initial_cluster_deinit(&voters);
    buf_deinit(&text);
    return is_majority;
}

/* Version 0.4.0 does not report whether it accepts writes, so a running majority counts as that. */
static enum quorum_state quorum_state_of(const struct startup *st, uint64_t cluster_id)
{
    enum quorum_state state = QUORUM_LOST;
    for (const struct startup_peer *p = st->peers; p < st->peers + st->peer_count; p++) {
        if (p->live.url == NULL || p->live.cluster_id != cluster_id) {
            continue;
        }
        bool is_majority = has_running_majority(st, p);
        if (restore_machine_is_reported(&p->machine) ? p->status.accepts_writes : is_majority) {
            return QUORUM_WRITING;
        }
        state = is_majority ? QUORUM_NOT_WRITING : state;
    }
    return state;
}

/* One poll proves nothing: a leader may just have lost its quorum, or an election may be running. */
int manual_disk_quorum_check(struct manual_restore *m)
{
    struct startup *st = m->st;
    uint64_t end_ms =
        env_mono_ms(st->env) + (uint64_t)STEP_DOWN_ELECTIONS * st->member->election_ms;
    enum quorum_state state;
    while ((state = quorum_state_of(st, m->disk_cluster_id)) != QUORUM_LOST &&
           env_mono_ms(st->env) < end_ms) {
        startup_pause(st, MANUAL_POLL_MS);
        int err = manual_poll(m);
        if (err != 0) {
            return err;
        }
    }
    if (state != QUORUM_WRITING) {
        return 0;
    }
    return error_append(
        st->error, ERR_EXISTS,
        "the cluster %" PRIx64
        " of this disk has a quorum and accepts writes, which --from-disk would lose. If only a "
        "member has failed, see docs/how-to/replace-member.md. To restore the current data anyway, "
        "stop the clients, run `cairnctl snapshot save FILE`, and restore that file",
        m->disk_cluster_id);
}
