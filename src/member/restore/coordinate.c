/* SPDX-License-Identifier: Apache-2.0
 *
 * The coordinator of `cairnctl restore`. Each iteration collects the facts, asks coordinator_decide
 * and performs one step, until the commit. The machine's server then installs the staged member.
 *
 * Invariant: the marker and the confirmed point are the only state that outlives the command before
 * the commit. A repeated command keeps the ID, and verifies its source and asks again.
 */
#include <inttypes.h>

#include "backup/reader/restored_cluster.h"
#include "backup/datadir/new_cluster.h"
#include "base/bytes.h"
#include "membership/initial_cluster.h"
#include "restore/manual_restore_internal.h"

enum { TIMELINE_WAIT_MS = 20000, TIMELINE_POLL_MS = 1000, SILENCE_MS = 5000 };

/* ---- facts ---- */

static bool is_excluded(const struct manual_restore *m, const struct startup_peer *p)
{
    return manual_is_excluded(m, p->name, p->urls.items[0]);
}

/* Returns the highest revision of any machine's data. */
static uint64_t machines_revision(const struct manual_restore *m)
{
    const struct startup *st = m->st;
    uint64_t highest = m->unlinked_revision;
    for (size_t i = 0; i < st->peer_count; i++) {
        highest = u64_max(highest, st->peers[i].status.position.revision);
    }
    return highest;
}

/* Returns the lowest start revision that is safely above all that clients may have seen. */
static uint64_t start_revision_min(const struct manual_restore *m)
{
    const struct startup *st = m->st;
    uint64_t highest = u64_max(machines_revision(m), (uint64_t)m->point.revision);
    highest = u64_max(highest, m->recorded_revision);
    for (size_t i = 0; i < st->peer_count; i++) {
        const struct restore_markers *list = &st->peers[i].markers;
        for (const struct restore_marker *e = list->items; e < list->items + list->count; e++) {
            bool may_have_served =
                e->cluster_id != m->marker.cluster_id && e->phase != RESTORE_CANCELED;
            highest = u64_max(highest, may_have_served ? e->start_revision : 0);
        }
    }
    return u64_max((uint64_t)backup_bump_revision((int64_t)highest),
                   (uint64_t)st->min_start_revision);
}

/* Returns true if the coordinator of `other` may still commit it. Silence is no permission. */
static bool is_active(const struct manual_restore *m, const struct restore_marker *other)
{
    if (strcmp(other->coordinator, m->st->member->name) == 0) {
        return false; /* this command would have resumed it */
    }
    for (size_t i = 1; i < m->st->peer_count; i++) {
        const struct startup_peer *p = &m->st->peers[i];
        if (strcmp(p->name, other->coordinator) == 0) {
            return p->status.name.len > 0
                       ? startup_marker_of_coordinator(p).cluster_id == other->cluster_id
                       : !is_excluded(m, p);
        }
    }
    return !strv_contains(&m->without, other->coordinator);
}

static void other_marker_assess(struct manual_restore *m, struct restore_marker other)
{
    if (other.cluster_id == 0 || other.cluster_id == m->marker.cluster_id) {
        return;
    }
    if (!is_active(m, &other)) {
        m->marker.supersedes = other.cluster_id;
        return;
    }
    m->facts.has_competitor = true;
    buf_clear(&m->refusal);
    buf_printf(
        &m->refusal,
        "%s coordinates another restore, %" PRIx64
        ". Complete it, or run `cairnctl restore --cancel` there. If %s is lost, add --without=%s",
        other.coordinator, other.cluster_id, other.coordinator, other.coordinator);
}

/* `voters` has the format of --initial-cluster. */
static bool excludes_quorum_of(const struct manual_restore *m, struct slice voters)
{
    struct initial_cluster ic = {0};
    struct buf text = BUF_INIT;
    size_t excluded = 0;
    buf_append_slice(&text, voters);
    int err = initial_cluster_parse(buf_cstr(&text), &ic, NULL);
    for (size_t i = 0; err == 0 && i < ic.count; i++) {
        excluded += ic.items[i].urls.count > 0 &&
                    manual_is_excluded(m, ic.items[i].name, ic.items[i].urls.items[0]);
    }
    bool is_quorum = excluded > ic.count / 2;
    initial_cluster_deinit(&ic);
    buf_deinit(&text);
    return is_quorum;
}

static void machine_assess(struct manual_restore *m, const struct startup_peer *p)
{
    struct coordinator_facts *f = &m->facts;
    const struct restore_marker held = restore_markers_current(&p->markers);
    f->excludes_quorum |= excludes_quorum_of(m, p->status.voters);
    if (p->state == STARTUP_PEER_MARKED) {
        other_marker_assess(m, held);
    }
    if (!is_excluded(m, p)) {
        f->are_all_marked &= manual_is_marked(m, p);
        f->is_revision_recorded &= held.start_revision == m->marker.start_revision;
    } else if (p->state == STARTUP_PEER_RUNNING) {
        f->is_excluded_serving = true;
        buf_clear(&m->refusal);
        buf_printf(&m->refusal,
                   "%s (%s) is in --without, but its member is running. Stop it, or remove it from "
                   "--without",
                   p->name, p->urls.items[0]);
    }
}

static void facts_update(struct manual_restore *m)
{
    const struct startup *st = m->st;
    struct coordinator_facts *f = &m->facts;
    const struct restore_marker saved = restore_markers_current(&st->markers);
    f->has_competitor = f->is_excluded_serving = false;
    f->are_all_marked = f->is_revision_recorded = true;
    f->excludes_quorum = excludes_quorum_of(m, slice_cstr(st->member->initial_cluster)) ||
                         excludes_quorum_of(m, buf_slice(&m->backup_members));
    if (saved.cluster_id != m->marker.cluster_id) {
        other_marker_assess(m, st->marker);
    }
    for (size_t i = 0; i < st->peer_count; i++) {
        machine_assess(m, &st->peers[i]);
    }
    f->excludes_quorum &= !m->is_quorum_confirmed;
    const struct restore_point point = manual_source_point(m);
    f->is_marker_current = memcmp(&saved, &m->marker, sizeof(saved)) == 0 &&
                           memcmp(&point, &m->confirmed, sizeof(point)) == 0;
    uint64_t chosen =
        f->is_staged ? m->marker.start_revision : (uint64_t)m->options->start_revision;
    f->is_revision_too_low = chosen != 0 && chosen < start_revision_min(m);
    if (f->is_revision_too_low) {
        buf_clear(&m->refusal);
        buf_printf(&m->refusal,
                   "clients may have seen the revision %" PRIu64 ". Use --start-revision=%" PRIu64,
                   chosen, start_revision_min(m));
    }
}

/* ---- the repository ---- */

/* Fails unless the administrator has chosen the start revision. */
static int repository_failure(struct manual_restore *m, const char *verb, const char *cause)
{
    struct startup *st = m->st;
    if (m->options->start_revision != 0) {
        manual_print(m, "Warning: cannot %s the backup repository: %s.", verb, cause);
        return 0;
    }
    buf_printf(st->error,
               "cannot %s the backup repository: %s. It records the revisions that restores have "
               "used. Fix the access, or add --start-revision=%" PRId64
               "; choose a higher value if clients may have seen that revision",
               verb, cause, backup_bump_revision((int64_t)start_revision_min(m)));
    return ERR_IO;
}

static int repository_read(struct manual_restore *m)
{
    struct startup *st = m->st;
    (void)startup_repository_refresh(st, true);
    if (st->facts.repo == STARTUP_REPO_EMPTY && m->backup_end.revision != 0) {
        buf_printf(st->error, "%s has become empty. Check its mount", st->fetch.store->url);
        return ERR_IO;
    }
    if (st->facts.repo != STARTUP_REPO_UNREACHABLE) {
        return 0;
    }
    if (manual_is_own_backup(m->options)) {
        buf_printf(st->error, "cannot read the backup repository: %s", buf_cstr(&st->repo_detail));
        return ERR_IO;
    }
    return repository_failure(m, "read", buf_cstr(&st->repo_detail));
}

/* Repeats `operation` while the repository is unavailable, if the machine is fenced. */
static int repository_retry(struct manual_restore *m, int (*operation)(struct manual_restore *m))
{
    int err;
    do {
        err = operation(m);
    } while (err == ERR_IO && manual_should_retry(m));
    return err;
}

/* Reserves the start revision. Until there is a staged member, it only checks that it could. */
static int repository_write(struct manual_restore *m)
{
    struct startup *st = m->st;
    struct buf cause = BUF_INIT;
    if (st->fetch.store == NULL || st->facts.repo == STARTUP_REPO_UNREACHABLE) {
        return 0;
    }
    int err = m->facts.is_staged
                  ? backup_reservation_claim(&st->fetch, (int64_t)m->marker.start_revision,
                                             m->marker.cluster_id, &cause)
                  : backup_reservation_probe(&st->fetch, startup_random(st), &cause);
    if (err == ERR_EXISTS) {
        buf_append_slice(st->error, buf_slice(&cause));
    } else if (err != 0) {
        err = repository_failure(m, "write to", buf_cstr(&cause));
    }
    buf_deinit(&cause);
    return err;
}

static void timeline_await(struct manual_restore *m)
{
    struct startup *st = m->st;
    uint64_t end_ms = env_mono_ms(st->env) + TIMELINE_WAIT_MS;
    while (startup_repository_refresh(st, true) && st->facts.repo != STARTUP_REPO_UNREACHABLE &&
           env_mono_ms(st->env) < end_ms) {
        const struct backup_timeline_info end = manual_backup_end(m);
        if (end.timeline.cluster_id == m->marker.cluster_id && end.first_revision != 0) {
            manual_print(m, "The backup continues on timeline %" PRIu32 ".", end.timeline.number);
            return;
        }
        startup_pause(st, TIMELINE_POLL_MS);
    }
    manual_print(m, "Warning: the restored cluster has no complete backup yet. Check `cairnctl "
                    "backup status`.");
}

/* ---- steps ---- */

static int cluster_derive(const struct manual_restore *m, struct restore_new_cluster *out)
{
    const struct startup *st = m->st;
    struct buf seed = BUF_INIT;
    buf_printf(&seed, "manual %" PRIx64, m->marker.seed);
    int err = restore_new_cluster_init(slice_cstr(st->machines.items[0]), buf_cstr(&seed),
                                       st->member->name, out, st->error);
    buf_deinit(&seed);
    return err;
}

static int verify(struct manual_restore *m)
{
    m->facts.is_verified = true;
    int err = repository_retry(m, repository_read);
    if (err != 0) {
        return err;
    }
    err = manual_source_verify(m);
    manual_last_copy_check(m); /* also after an error: --from-disk fails on such a member */
    if (err != 0) {
        return err;
    }
    err = manual_machines_check(m);
    if (err != 0) {
        return err;
    }
    err = manual_disk_quorum_check(m);
    if (err != 0) {
        return err;
    }
    err = manual_running_wal_check(m);
    if (err != 0) {
        return err;
    }
    return repository_retry(m, repository_write);
}

static void silence_describe(const struct startup *st, const struct startup_peer *p,
                             struct buf *out)
{
    size_t namesakes = 0;
    for (size_t i = 0; i < st->peer_count; i++) {
        namesakes += strcmp(st->peers[i].name, p->name) == 0;
    }
    buf_printf(out, "\n  %s (%s): %.*s. ", p->name, p->urls.items[0], (int)p->failure.len,
               (const char *)p->failure.data);
    if (p == st->peers) {
        buf_append_cstr(out, "See the server's log here.");
    } else if (!restore_machine_is_reported(&p->machine)) {
        buf_printf(out, "If it is lost, run this command with --without=%s.",
                   namesakes > 1 ? p->urls.items[0] : p->name);
    }
}

static bool is_silent(const struct startup_peer *p)
{
    return p->state == STARTUP_PEER_UNREACHABLE || p->state == STARTUP_PEER_FORBIDDEN;
}

static void mistakes_print(const struct manual_restore *m)
{
    const struct startup *st = m->st;
    char *origin = data_dir_path(st->staging.data_dir, DATA_DIR_ORIGIN);
    struct env_stat stat;
    char time[BACKUP_RFC3339_BYTES];
    if (st->peers[0].state == STARTUP_PEER_RUNNING &&
        st->staging.disk->ops->stat(st->staging.disk, origin, &stat) == 0) {
        backup_time_rfc3339(stat.mtime_ms / 1000, time);
        manual_print(m, "The restore of %s has succeeded. This is a new one.", time);
    }
    mem_free(origin);
    if (m->record.id_count == 0) {
        manual_print(m, "Warning: no machine or backup reports the ID of an old cluster. If one "
                        "returns with its disks, nothing will stop it.");
    }
    if (m->options->source == RESTORE_FROM_DISK && m->options->path[0] != '\0') {
        manual_print(m,
                     "Warning: another machine may have a newer copy of this directory. Run this "
                     "command with --dry-run on each, and restore the highest verified revision.");
    }
    for (size_t i = 0; i < m->without.count; i++) {
        const char *name = m->without.items[i];
        bool is_known = false;
        for (const struct startup_peer *p = st->peers; p < st->peers + st->peer_count; p++) {
            is_known |= strcmp(p->name, name) == 0 || strcmp(p->urls.items[0], name) == 0;
        }
        if (!is_known) {
            manual_print(m, "Warning: %s in --without is not the name or peer URL of any machine.",
                         name);
        }
    }
}

static void leases_print(const struct manual_restore *m)
{
    if (m->options->drops_leases) {
        manual_print(m, "All leases and their %" PRIu64 " keys will be omitted.", m->keys.leased);
    } else if (m->keys.leased > 0) {
        manual_print(
            m,
            "Warning: %" PRIu64
            " keys have leases. Their old holders get their locks and leader keys back, so "
            "a stale node, for example of Patroni, can become the primary. To omit these "
            "keys, add --drop-leases.",
            m->keys.leased);
    }
}

static void consequences_print(const struct manual_restore *m)
{
    const struct startup *st = m->st;
    int64_t newest =
        (int64_t)u64_max(machines_revision(m), (uint64_t)manual_backup_end(m).revision);
    struct buf names = BUF_INIT, silent = BUF_INIT;
    if (m->options->source == RESTORE_FROM_DISK && m->options->path[0] == '\0') {
        manual_print(
            m, "The new cluster gets the data in %s, including the uncommitted end of its log.",
            st->staging.data_dir);
    } else if (newest == 0) {
        manual_print(m, "No machine or backup reports the cluster's revision. If it was restored "
                        "before, choose a --start-revision above it.");
    } else if (newest > m->point.revision && m->options->other_store == NULL &&
               backup_bump_revision(newest) == backup_bump_revision(m->point.revision)) {
        manual_print(
            m, "The cluster is at revision %" PRId64 ", so %" PRId64 " revisions will be undone.",
            newest, newest - m->point.revision);
    } else {
        manual_print(m, "The cluster is at revision %" PRId64 ". All its data will be replaced.",
                     newest);
    }
    for (const struct startup_peer *p = st->peers; p < st->peers + st->peer_count; p++) {
        if (is_excluded(m, p)) {
            continue;
        }
        buf_printf(&names, "%s%s", names.len > 0 ? ", " : "", p->name);
        if (p != st->peers && is_silent(p)) {
            silence_describe(st, p, &silent);
        } else if (p->state == STARTUP_PEER_WAITING) {
            buf_printf(
                &silent,
                "\n  %s has no data. If its volume is only unmounted, answer no and mount it, "
                "or the old cluster can return.",
                p->name);
        }
    }
    manual_print(m,
                 "The restore needs %s. The old cluster takes writes while it has a quorum; "
                 "the new one starts when all have left.%s",
                 buf_cstr(&names), buf_cstr(&silent));
    manual_print(m, "With Kubernetes, stop kube-controller-manager until the restore has finished. "
                    "It can delete restored objects.");
    buf_deinit(&names);
    buf_deinit(&silent);
}

static int ask(struct manual_restore *m, enum restore_question question)
{
    return m->options->confirm(m->st->options.arg, question, m->st->error);
}

/* The server obeys the marker at once, and much may have happened during the question. */
static int fence_check(struct manual_restore *m)
{
    if (manual_is_undecided(m)) {
        return 0;
    }
    int err = manual_disk_quorum_check(m);
    if (err != 0) {
        return err;
    }
    return manual_discard_confirm(m);
}

static int mark(struct manual_restore *m)
{
    ensure(m->facts.is_verified && m->facts.is_confirmed); /* M2 */
    int err = fence_check(m);
    if (err != 0) {
        return err;
    }
    m->confirmed = manual_source_point(m);
    err = restore_point_save(&m->st->staging, &m->confirmed, m->st->error);
    if (err != 0) {
        return err;
    }
    return manual_marker_save(m);
}

static int markers_await(struct manual_restore *m)
{
    struct startup *st = m->st;
    struct buf names = BUF_INIT, silent = BUF_INIT;
    bool is_self_marked = manual_is_marked(m, st->peers), has_silent = false;
    int err = manual_server_start(m);
    /* Every restart is a short silence, and an empty machine marks itself. */
    bool is_overdue =
        m->silent_since_ms != 0 && env_mono_ms(st->env) - m->silent_since_ms >= SILENCE_MS;
    for (size_t i = 0; i < (is_self_marked ? st->peer_count : 1); i++) {
        const struct startup_peer *p = &st->peers[i];
        if (manual_is_marked(m, p) &&
            p->machine.space.free_bytes < p->machine.space.overhead_bytes) {
            buf_printf(&st->reason, "The disk of %s is nearly full; free space there. ", p->name);
        }
        if (is_excluded(m, p) || manual_is_marked(m, p)) {
            continue;
        }
        has_silent |= is_silent(p) || p->state == STARTUP_PEER_WAITING || i == 0;
        if (i > 0 && (p->state != STARTUP_PEER_WAITING || is_overdue)) {
            buf_printf(&names, "%s%s", names.len > 0 ? ", " : "", p->name);
        }
        if (is_silent(p) && is_overdue) {
            silence_describe(st, p, &silent);
        }
    }
    if (!has_silent) {
        m->silent_since_ms = 0;
    } else if (m->silent_since_ms == 0) {
        m->silent_since_ms = env_mono_ms(st->env);
    }
    if (names.len > 0) {
        buf_printf(&st->reason, "Waiting for %s. Run on each: cairnctl rejoin %" PRIx64 "%s",
                   buf_cstr(&names), m->marker.cluster_id, buf_cstr(&silent));
    } else if (!is_self_marked && is_overdue) {
        buf_printf(&st->reason, "Waiting until this machine's server reports the restore.%s",
                   buf_cstr(&silent));
    }
    buf_deinit(&names);
    buf_deinit(&silent);
    if (err != 0) {
        return err;
    }
    return manual_wait(m);
}

static int resolve(struct manual_restore *m)
{
    ensure(m->facts.are_all_marked && manual_is_undecided(m)); /* M3 */
    m->facts.is_resolved = true;
    /* The cluster is down now, so a repository that has failed before gets no second timeout. */
    int err =
        m->st->facts.repo == STARTUP_REPO_UNREACHABLE ? 0 : repository_retry(m, repository_read);
    if (err != 0) {
        return err;
    }
    return manual_source_resolve(m);
}

/* Data that is not from the backup becomes a child of the timeline that it replaces. */
static struct backup_origin origin_of(const struct manual_restore *m)
{
    const struct backup_timeline_info end = manual_backup_end(m);
    int64_t start_revision = (int64_t)m->marker.start_revision;
    if (!manual_is_own_backup(m->options)) {
        return (struct backup_origin){
            .parent = end.timeline, .parent_id = end.id, .start_revision = start_revision};
    }
    return (struct backup_origin){.parent = m->point.timeline,
                                  .parent_id = m->point.timeline_id,
                                  .revision = m->point.revision,
                                  .start_revision = start_revision,
                                  .time_s = m->point.time_s};
}

static int member_build(struct manual_restore *m)
{
    struct startup *st = m->st;
    const struct backup_origin origin = origin_of(m);
    struct restore_new_cluster cluster;
    struct restore_conf conf = restore_conf_make(st->staging.disk, st->staging.append_errno,
                                                 st->member->pin, st->member->name);
    int err =
        backup_restored_bump(&m->point, origin.start_revision, &conf.bump_revision, st->error);
    if (err != 0) {
        return err;
    }
    err = cluster_derive(m, &cluster);
    if (err != 0) {
        return err;
    }
    ensure(cluster.cluster_id == m->marker.cluster_id);
    conf.file = m->file;
    conf.initial_cluster = buf_cstr(&cluster.members);
    conf.initial_cluster_token = buf_cstr(&cluster.token);
    conf.initial_advertise_peer_urls = buf_cstr(&cluster.urls);
    conf.is_mark_compacted = conf.moves_file = true;
    conf.is_skip_hash_check = true; /* verified when the source was read */
    err = startup_directory_build(st, &conf, &origin);
    restore_new_cluster_deinit(&cluster);
    return err;
}

static int stage(struct manual_restore *m)
{
    m->marker.start_revision = u64_max(start_revision_min(m), (uint64_t)m->options->start_revision);
    m->facts.is_staged = true;
    int err;
    do {
        err = manual_space_check(m, 0);
    } while (err != 0 && manual_should_retry(m));
    if (err != 0) {
        return err;
    }
    err = m->options->drops_leases ? manual_leases_drop(m) : 0;
    if (err != 0) {
        return err;
    }
    return member_build(m);
}

static int commit(struct manual_restore *m)
{
    ensure(m->facts.is_staged && m->facts.are_all_marked && m->facts.is_revision_recorded); /* M4 */
    ensure(m->marker.start_revision >= start_revision_min(m));
    ensure(manual_is_undecided(m)); /* M5 */
    int err = manual_record_stage(m);
    if (err != 0) {
        return err;
    }
    err = repository_write(m);
    if (err == ERR_IO && manual_should_retry(m)) {
        return 0; /* the machines are polled again before the next attempt */
    }
    if (err != 0) {
        return err;
    }
    for (size_t i = 0; i < m->st->peer_count; i++) {
        m->marker.voters += !is_excluded(m, &m->st->peers[i]);
    }
    m->marker.phase = RESTORE_COMMITTED;
    m->marker.request_hash = m->options->request_hash;
    err = manual_marker_save(m);
    if (err == 0) {
        manual_print(m,
                     "Starting cluster %" PRIx64 " at revision %" PRIu64
                     ". Until a second machine votes, writes have only one copy.",
                     m->marker.cluster_id, m->marker.start_revision);
    }
    return err;
}

static int perform(struct manual_restore *m, enum coordinator_step step)
{
    switch (step) {
    case COORDINATOR_OBSERVE: return manual_poll(m);
    case COORDINATOR_VERIFY: return verify(m);
    case COORDINATOR_ASK_START:
        mistakes_print(m);
        leases_print(m);
        consequences_print(m);
        m->facts.is_confirmed = true;
        return m->options->is_dry_run ? 0 : ask(m, RESTORE_ASK_START);
    case COORDINATOR_ASK_QUORUM:
        manual_print(
            m,
            "The excluded machines are a quorum of the old cluster. Their members will stop when "
            "they reach the restored cluster. If they run until then, there will be two clusters.");
        m->is_quorum_confirmed = true;
        return ask(m, RESTORE_ASK_QUORUM);
    case COORDINATOR_MARK: return mark(m);
    case COORDINATOR_WAIT: return markers_await(m);
    case COORDINATOR_RESOLVE: return resolve(m);
    case COORDINATOR_ASK_OLDER:
        m->facts.lacks_newest_data = false;
        return ask(m, RESTORE_ASK_OLDER);
    case COORDINATOR_STAGE: return stage(m);
    case COORDINATOR_COMMIT: return commit(m);
    case COORDINATOR_REFUSE: break;
    }
    buf_append_slice(m->st->error, buf_slice(&m->refusal));
    return ERR_EXISTS;
}

/* ---- the command ---- */

/* Resumes this machine's undecided restore, or draws a new ID. */
static int attempt_begin(struct manual_restore *m)
{
    struct startup *st = m->st;
    struct restore_new_cluster cluster;
    m->marker = manual_is_undecided(m) ? st->marker : restore_marker_make(0, st->member->name);
    m->confirmed = manual_is_undecided(m) ? m->confirmed : (struct restore_point){0};
    m->marker.seed = m->marker.seed != 0 ? m->marker.seed : startup_random(st) | 1;
    int err = cluster_derive(m, &cluster);
    if (err == 0 && m->marker.cluster_id != 0 && m->marker.cluster_id != cluster.cluster_id) {
        buf_append_cstr(st->error, "this machine's address has changed during the restore");
        err = ERR_INVALID;
    } else if (err == 0 &&
               manual_is_excluded(m, st->member->name, st->options.peer_urls->items[0])) {
        buf_append_cstr(st->error,
                        "--without names this machine. Run the command on a machine that stays");
        err = ERR_INVALID;
    }
    m->marker.cluster_id = cluster.cluster_id;
    m->stored_ids = startup_stored_ids(&st->staging);
    restore_new_cluster_deinit(&cluster);
    return err;
}

static int attempt_run(struct manual_restore *m)
{
    int err = attempt_begin(m);
    while (err == 0 && m->marker.phase != RESTORE_COMMITTED &&
           !(m->options->is_dry_run && m->facts.is_confirmed)) {
        manual_record_update(m);
        facts_update(m);
        enum coordinator_step step = coordinator_decide(&m->facts);
        err = perform(m, step);
        /* A wait, and so a poll, always lies between these steps and the commit. */
        m->facts.is_observed =
            step == COORDINATOR_OBSERVE || step == COORDINATOR_MARK || step == COORDINATOR_RESOLVE;
        if (step != COORDINATOR_OBSERVE && step != COORDINATOR_WAIT && step != COORDINATOR_COMMIT) {
            m->wait_end_ms = 0;
        }
    }
    if (m->marker.phase == RESTORE_COMMITTED) {
        return err;
    }
    startup_discard(m->st);
    if (err != 0 && manual_is_undecided(m)) {
        buf_append_cstr(
            m->st->error,
            ".\nThe restore is not committed, and its machines do not serve. Run `cairnctl "
            "restore` again, with any source, or `cairnctl restore --cancel`");
    } else if (err != 0) {
        buf_append_cstr(m->st->error, ".\nNothing was changed");
    } else {
        manual_print(m, "This was a dry run. Nothing was changed.");
    }
    return err;
}

static bool is_same_request(const struct manual_restore *m, uint64_t request_hash)
{
    return request_hash == m->options->request_hash &&
           m->confirmed.drops_leases == m->options->drops_leases;
}

/* Returns 0 to resume, or ERR_REJECTED for a new restore. Equal arguments do not prove that the
 * administrator means the same data: the marker stays until the last machine has joined. */
static int resume_confirm(struct manual_restore *m)
{
    struct startup *st = m->st;
    if (m->marker.phase != RESTORE_COMMITTED || !is_same_request(m, m->marker.request_hash) ||
        m->options->is_dry_run || st->facts.marker == STARTUP_MARKED ||
        manual_is_quorum_lost(m, st->peers)) {
        return ERR_REJECTED;
    }
    struct buf point = BUF_INIT;
    manual_point_describe(&m->confirmed, &point);
    manual_print(m,
                 "An earlier command with these arguments has committed the restore %" PRIx64
                 " of %s. Resuming it only waits for its machines, and restores nothing again.",
                 m->marker.cluster_id, buf_cstr(&point));
    buf_deinit(&point);
    return ask(m, RESTORE_ASK_RESUME);
}

/* Resumes a committed restore, or takes another one to its commit. */
static int commit_reach(struct manual_restore *m)
{
    struct startup *st = m->st;
    m->marker = restore_markers_current(&st->markers);
    int err = restore_point_load(&st->staging, m->marker.cluster_id, &m->confirmed, st->error);
    if (err != 0) {
        return err;
    }
    err = resume_confirm(m);
    if (err == 0) {
        manual_print(m, "Resuming the restore %" PRIx64 ".", m->marker.cluster_id);
        return is_silent(st->peers) ? manual_server_start(m) : 0;
    }
    if (err != ERR_REJECTED) {
        return err;
    }
    buf_clear(st->error);
    bool continues = manual_is_undecided(m) && is_same_request(m, m->confirmed.request_hash);
    if (m->options->only_resumes && !continues) {
        buf_append_cstr(st->error,
                        "no restore with these arguments is in progress here. It may "
                        "have finished; `cairnctl doctor` shows the cluster. Nothing was changed");
        return ERR_NOT_FOUND;
    }
    if (st->facts.marker == STARTUP_MARKED_COMMITTED) {
        buf_printf(st->error,
                   "the restore %" PRIx64
                   " is committed, but has not started. Start this machine's member first",
                   m->marker.cluster_id);
        return ERR_EXISTS;
    }
    return attempt_run(m);
}

static void finish(struct manual_restore *m)
{
    struct startup *st = m->st;
    /* The server does this too, but it does not know which machines a resumed run has excluded. */
    (void)!restore_markers_end(&st->staging, m->marker.cluster_id, &st->reason);
    if (m->options->without[0] != '\0') {
        manual_print(
            m, "If a machine of %s returns with its old data, run there: cairnctl rejoin %" PRIx64,
            m->options->without, m->marker.cluster_id);
    }
    if (st->fetch.store != NULL) {
        timeline_await(m);
    }
}

int manual_restore_run(const struct manual_restore_options *o, struct buf *error)
{
    struct manual_restore m;
    int err = manual_open(&m, o, error);
    if (err == 0) {
        err = manual_poll(&m);
    }
    m.facts.is_observed = true;
    if (err == 0) {
        err = commit_reach(&m);
    }
    if (err == 0 && !o->is_dry_run && (err = manual_votes_await(&m, SIZE_MAX)) == 0) {
        finish(&m);
    }
    manual_close(&m);
    return err;
}
