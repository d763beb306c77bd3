/* SPDX-License-Identifier: Apache-2.0
 *
 * `rejoin`, `restore --cancel`, and the parts that they share with the coordinator.
 */
#include <inttypes.h>
#include <stdarg.h>

#include "membership/initial_cluster.h"
#include "base/progress.h"
#include "restore/manual_restore_internal.h"

enum {
    RETRY_MS = 2000,
    QUIET_POLLS = 15,   /* before a slow restart is reported */
    RESTART_POLLS = 75, /* before an unreachable machine is reported; a restart takes fewer */
    LOCK_TRIES = 10,    /* the server holds the lock only briefly */
};

void manual_print(const struct manual_restore *m, const char *format, ...)
{
    struct buf line = BUF_INIT;
    va_list args;
    va_start(args, format);
    buf_vprintf(&line, format, args);
    va_end(args);
    m->st->options.on_status(m->st->options.arg, buf_cstr(&line));
    buf_deinit(&line);
}

/* ---- the machines ---- */

static void machine_add(struct strv *machines, const char *name, const char *url)
{
    for (size_t i = 0; i < machines->count; i++) {
        if (strcmp(strchr(machines->items[i], '=') + 1, url) == 0) {
            return;
        }
    }
    struct buf entry = BUF_INIT;
    buf_printf(&entry, "%s=%s", name, url);
    strv_add(machines, buf_slice(&entry));
    buf_deinit(&entry);
}

/* `list` has the format of --initial-cluster. */
static int machines_add(struct startup *st, struct slice list)
{
    struct initial_cluster ic = {0};
    struct buf text = BUF_INIT;
    buf_append_slice(&text, list);
    int err = list.len == 0 ? 0 : initial_cluster_parse(buf_cstr(&text), &ic, st->error);
    for (size_t i = 0; err == 0 && i < ic.count; i++) {
        if (ic.items[i].urls.count > 0) {
            machine_add(&st->machines, ic.items[i].name, ic.items[i].urls.items[0]);
        }
    }
    if (err == 0 && st->machines.count > STARTUP_PEERS_MAX) {
        buf_printf(st->error,
                   "the member lists name more than %d machines. Check CAIRN_JOIN on each",
                   STARTUP_PEERS_MAX);
        err = ERR_LIMIT;
    }
    initial_cluster_deinit(&ic);
    buf_deinit(&text);
    return err;
}

int manual_poll(struct manual_restore *m)
{
    struct startup *st = m->st;
    int err = machines_add(st, buf_slice(&m->backup_members));
    for (size_t polled = 0; err == 0 && polled < st->machines.count;) {
        polled = st->machines.count;
        startup_poll_peers(st);
        for (size_t i = 0; err == 0 && i < st->peer_count; i++) {
            const struct machine_status *s = &st->peers[i].status;
            m->unlinked_revision = u64_max(m->unlinked_revision, st->peers[i].unlinked_revision);
            err = machines_add(st, s->plan.members);
            if (err != 0) {
                return err;
            }
            err = machines_add(st, s->voters);
            if (err != 0) {
                return err;
            }
            err = machines_add(st, s->learners);
        }
    }
    return err;
}

bool manual_is_excluded(const struct manual_restore *m, const char *name, const char *url)
{
    return strv_contains(&m->without, name) || strv_contains(&m->without, url);
}

bool manual_is_marked(const struct manual_restore *m, const struct startup_peer *peer)
{
    return peer->state == STARTUP_PEER_MARKED &&
           restore_markers_current(&peer->markers).cluster_id == m->marker.cluster_id;
}

/* ---- this machine ---- */

/* A starting server removes the empty data directory that it has probed, hence ERR_NOT_FOUND. */
static int lock_take(struct manual_restore *m)
{
    struct startup *st = m->st;
    int err = restore_markers_lock(&st->staging, &m->lock, st->error);
    for (int n = 1; n < LOCK_TRIES && (err == ERR_LOCKED || err == ERR_NOT_FOUND); n++) {
        buf_clear(st->error);
        startup_pause(st, MANUAL_POLL_MS);
        err = restore_markers_lock(&st->staging, &m->lock, st->error);
    }
    return err;
}

static void on_progress(void *restore, uint64_t done_bytes, uint64_t total_bytes)
{
    struct manual_restore *m = restore;
    struct startup *st = m->st;
    uint64_t now_ms = env_mono_ms(st->env);
    if (done_bytes == 0) {
        m->step_start_ms = now_ms;
        return;
    }
    buf_clear(&st->status);
    buf_append_cstr(&st->status, "restoring from the backup, ");
    progress_describe(&st->status, done_bytes, total_bytes, now_ms - m->step_start_ms);
    (void)startup_status_report(st, "");
}

static void fetch_configure(struct manual_restore *m)
{
    const struct manual_restore_options *o = m->options;
    const char *encrypt_to = o->member.config->backup_encrypt_to;
    struct backup_fetch *f = &m->st->fetch;
    f->key = o->other_store == NULL ? o->key : NULL;
    f->allows_plaintext = o->allows_plaintext;
    f->trust.allows_unauthenticated = o->allows_unauthenticated;
    /* A cluster that encrypts its backup expects an encrypted one, even without the private key. */
    f->trust.requires_encryption =
        encrypt_to != NULL && encrypt_to[0] != '\0' && !o->allows_plaintext;
    f->disk_free = o->disk_free;
    f->on_progress = on_progress;
    f->arg = m;
}

int manual_open(struct manual_restore *m, const struct manual_restore_options *o, struct buf *error)
{
    struct startup_options member = o->member;
    member.replaced_list = "";
    *m = (struct manual_restore){.options = o};
    struct startup *st = m->st = startup_create(&member, &m->unused_result, error);
    ensure(st->facts.has_join_list);
    st->staging = startup_manual_staging(st);
    if (o->without[0] != '\0') {
        strv_split(&m->without, o->without, ',');
    }
    machine_add(&st->machines, st->member->name, member.peer_urls->items[0]);
    int err = manual_own_server_check(m);
    if (err != 0) {
        return err;
    }
    err = machines_add(st, slice_cstr(st->member->initial_cluster));
    if (err != 0) {
        return err;
    }
    err = startup_prepare(st);
    if (err != 0) {
        return err;
    }
    fetch_configure(m);
    err = lock_take(m);
    if (err != 0) {
        return err;
    }
    return startup_marker_inspect(st);
}

void manual_close(struct manual_restore *m)
{
    restore_markers_unlock(&m->st->staging, &m->lock);
    startup_destroy(m->st);
    strv_deinit(&m->without);
    buf_deinit(&m->printed);
    buf_deinit(&m->refusal);
    buf_deinit(&m->backup_members);
    mem_free(m->file);
}

bool manual_is_undecided(const struct manual_restore *m)
{
    const struct restore_marker own = restore_markers_current(&m->st->markers);
    return own.seed != 0 && own.phase == RESTORE_UNDECIDED &&
           strcmp(own.coordinator, m->st->member->name) == 0;
}

int manual_marker_save(struct manual_restore *m)
{
    ensure(m->lock != NULL && !m->options->is_dry_run); /* M1 */
    restore_markers_put(&m->st->markers, &m->marker);
    return restore_markers_save(&m->st->staging, &m->st->markers, m->st->error);
}

void manual_last_copy_warn(const struct manual_restore *m, uint64_t revision)
{
    manual_print(m,
                 "Warning: revision %" PRIu64
                 " may exist only in running members whose data files were removed or replaced. A "
                 "restore restarts them, which can destroy it. To keep it, first run `cairnctl "
                 "snapshot save FILE` with all members in --endpoints, and restore that file.",
                 revision);
}

/* The files may have been lost since the command began, and `rejoin` knows no source. */
int manual_discard_confirm(struct manual_restore *m)
{
    uint64_t revision = m->st->peers[0].unlinked_revision;
    if (revision <= m->checked_unlinked_revision) {
        return 0;
    }
    m->checked_unlinked_revision = revision;
    manual_last_copy_warn(m, revision);
    return m->options->confirm(m->st->options.arg, RESTORE_ASK_DISCARD, m->st->error);
}

int manual_server_start(struct manual_restore *m)
{
    const struct startup_peer *self = &m->st->peers[0];
    bool has_member = self->state == STARTUP_PEER_RUNNING || self->unlinked_revision != 0;
    if (m->has_started_server) {
        return 0;
    }
    m->has_started_server = true;
    if (has_member && !restore_machine_is_reported(&self->machine)) {
        manual_print(m, "This machine's server is older than 0.5.0. Restart it now with the "
                        "same settings. With systemd, run in another shell: systemctl restart "
                        "--no-block cairn");
        return 0;
    }
    return self->body.len > 0 ? 0 : m->options->start(m->st->options.arg, m->st->error);
}

/* ---- waiting ---- */

int manual_wait(struct manual_restore *m)
{
    struct startup *st = m->st;
    uint64_t now_ms = env_mono_ms(st->env);
    m->wait_end_ms = m->wait_end_ms != 0 ? m->wait_end_ms : now_ms + m->options->wait_ms;
    if (st->reason.len > 0 && !slice_equal(buf_slice(&st->reason), buf_slice(&m->printed))) {
        buf_clear(&m->printed);
        buf_append_slice(&m->printed, buf_slice(&st->reason));
        manual_print(m, "%s", buf_cstr(&m->printed));
    }
    buf_clear(&st->reason);
    if (now_ms >= m->wait_end_ms ||
        (st->options.is_canceled != NULL && st->options.is_canceled(st->options.arg))) {
        buf_append_cstr(st->error, "stopped waiting. `cairnctl doctor` shows the state of "
                                   "each machine. Run this command again to wait longer");
        return ERR_TIMED_OUT;
    }
    startup_pause(st, MANUAL_POLL_MS);
    return 0;
}

bool manual_should_retry(struct manual_restore *m)
{
    struct startup *st = m->st;
    if (!manual_is_undecided(m) || m->options->is_dry_run) {
        return false;
    }
    buf_printf(&st->reason,
               "Retrying: %s. To return to the old cluster instead, press Ctrl-C and run `cairnctl "
               "restore --cancel`.",
               buf_cstr(st->error));
    buf_append_cstr(st->error, "; ");
    if (manual_wait(m) != 0) {
        return false;
    }
    buf_clear(st->error);
    startup_pause(st, RETRY_MS);
    return true;
}

/* Returns true if `reporter` runs in the marker's cluster, and counts `name` as a voter. */
static bool reports_voter(const struct manual_restore *m, const struct startup_peer *reporter,
                          const char *name)
{
    struct buf voters = BUF_INIT;
    struct initial_cluster ic = {0};
    buf_append_slice(&voters, reporter->status.voters);
    bool votes = reporter->live.cluster_id == m->marker.cluster_id && reporter->live.is_serving &&
                 initial_cluster_parse(buf_cstr(&voters), &ic, NULL) == 0 &&
                 initial_cluster_find(&ic, name) != NULL;
    initial_cluster_deinit(&ic);
    buf_deinit(&voters);
    return votes;
}

bool manual_is_quorum_lost(const struct manual_restore *m, const struct startup_peer *reporter)
{
    const struct startup *st = m->st;
    size_t voters = 0, lost = 0;
    for (const struct startup_peer *p = st->peers; p < st->peers + st->peer_count; p++) {
        uint64_t id = p->status.position.cluster_id;
        if (reports_voter(m, reporter, p->name)) {
            voters++;
            lost += p->status.name.len > 0
                        ? !p->status.has_data || (id != 0 && id != m->marker.cluster_id)
                        : manual_is_excluded(m, p->name, p->urls.items[0]);
        }
    }
    return lost > 0 && voters - lost <= voters / 2;
}

static int quorum_check(const struct manual_restore *m, const struct startup_peer *reporter)
{
    if (!manual_is_quorum_lost(m, reporter)) {
        return 0;
    }
    buf_printf(m->st->error,
               "the cluster %" PRIx64
               " has lost its quorum. Run `cairnctl restore --from-disk` on %s",
               m->marker.cluster_id, reporter->name);
    return ERR_NOT_FOUND;
}

static void old_data_print(const struct manual_restore *m)
{
    const struct restore_staging *dirs = &m->st->staging;
    struct buf path = BUF_INIT;
    buf_printf(&path, "%s/" STARTUP_OLD_DATA_PREFIX "%" PRIx64 "-1", dirs->data_dir,
               m->marker.cluster_id);
    if (env_exists(dirs->disk, buf_cstr(&path))) {
        manual_print(m,
                     "The old data is in %s. Delete it on each machine when you no longer need it.",
                     buf_cstr(&path));
    }
    buf_deinit(&path);
}

/* Appends the names of the machines that vote to `voters`, and fills st->reason if others must. */
static void votes_count(struct manual_restore *m, size_t count, bool shows_failures,
                        struct buf *voters)
{
    struct startup *st = m->st;
    struct strv present = {0}, missing = {0};
    struct buf failures = BUF_INIT;
    for (size_t i = 0; i < st->peer_count; i++) {
        struct startup_peer *p = &st->peers[i];
        if (reports_voter(m, p, p->name)) {
            strv_add(&present, slice_cstr(p->name));
        } else if (i < count && !manual_is_excluded(m, p->name, p->urls.items[0])) {
            strv_add(&missing, slice_cstr(p->name));
            if (shows_failures &&
                (p->state == STARTUP_PEER_UNREACHABLE || p->state == STARTUP_PEER_FORBIDDEN)) {
                buf_printf(&failures, "\n  %s (%s): %s.", p->name, p->urls.items[0],
                           buf_cstr(&p->failure));
            }
        }
    }
    strv_sort(&present);
    strv_join(voters, &present, ", ");
    if (missing.count > 0) {
        buf_append_cstr(&st->reason, "Waiting for the vote of ");
        strv_join(&st->reason, &missing, ", ");
        buf_printf(&st->reason, ". The server's log there shows the progress.%s",
                   buf_cstr(&failures));
    }
    buf_deinit(&failures);
    strv_deinit(&present);
    strv_deinit(&missing);
}

/* Without the lock, another command may have marked this machine for a later restore. */
static int marker_check(const struct manual_restore *m)
{
    struct restore_markers saved;
    int err = restore_markers_load(&m->st->staging, &saved, m->st->error);
    uint64_t id = err == 0 ? restore_markers_current(&saved).cluster_id : 0;
    if (id == 0 || id == m->marker.cluster_id ||
        restore_markers_find(&m->st->markers, id) != NULL) {
        return err;
    }
    buf_printf(m->st->error,
               "the restore %" PRIx64 " has replaced this one. Its command shows the progress", id);
    return ERR_EXISTS;
}

int manual_votes_await(struct manual_restore *m, size_t count)
{
    struct buf voters = BUF_INIT;
    uint64_t polls = 0;
    int err;
    restore_markers_unlock(&m->st->staging, &m->lock);
    m->wait_end_ms = 0;
    do {
        buf_clear(&voters);
        err = manual_poll(m);
        votes_count(m, count, ++polls > RESTART_POLLS, &voters);
        if (err == 0) {
            err = marker_check(m);
        }
        if (err == 0) {
            err = quorum_check(m, m->st->peers);
        }
    } while (err == 0 && m->st->reason.len > 0 && (err = manual_wait(m)) == 0);
    if (err == 0) {
        manual_print(m, "Cluster %" PRIx64 " is running with the voters %s.", m->marker.cluster_id,
                     buf_cstr(&voters));
        old_data_print(m);
    }
    buf_deinit(&voters);
    return err;
}

/* Waits until this machine's server responds, and is held by m->marker or not. */
static int server_await(struct manual_restore *m, bool is_marked)
{
    struct startup *st = m->st;
    const struct startup_peer *self = &st->peers[0];
    int err = 0;
    restore_markers_unlock(&st->staging, &m->lock);
    for (int n = 0; err == 0 && (err = manual_poll(m)) == 0; n++) {
        bool is_taking_part =
            manual_is_marked(m, self) || self->status.position.cluster_id == m->marker.cluster_id;
        if ((self->status.name.len > 0 || self->live.url != NULL) && is_taking_part == is_marked) {
            break;
        }
        buf_append_cstr(&st->reason,
                        n < QUIET_POLLS ? "" : "Waiting for this machine's server; see its log.");
        err = manual_wait(m);
    }
    return err;
}

/* ---- restore --cancel ---- */

/* Cancels m->marker, an undecided restore of this machine. */
static int undecided_cancel(struct manual_restore *m)
{
    ensure(m->marker.phase == RESTORE_UNDECIDED && m->marker.seed != 0); /* M5 */
    startup_discard(m->st);
    m->marker.phase = RESTORE_CANCELED;
    return manual_marker_save(m);
}

static int cancel_record(struct manual_restore *m)
{
    struct startup *st = m->st;
    m->marker = restore_markers_current(&st->markers);
    if (manual_is_undecided(m)) {
        return undecided_cancel(m);
    }
    if (st->markers.count > 0 &&
        st->markers.items[st->markers.count - 1].phase == RESTORE_CANCELED) {
        m->marker = st->markers.items[st->markers.count - 1];
        return 0;
    }
    if (m->marker.phase == RESTORE_COMMITTED) {
        buf_printf(st->error,
                   "the restore %" PRIx64 " is committed. To return to the old data, run `cairnctl "
                   "restore --from-disk %s/" STARTUP_OLD_DATA_PREFIX "%" PRIx64 "-1`",
                   m->marker.cluster_id, st->staging.data_dir, m->marker.cluster_id);
    } else if (st->marker.cluster_id != 0) {
        buf_printf(st->error, "%s coordinates the restore %" PRIx64 ". Cancel it there",
                   m->marker.coordinator, m->marker.cluster_id);
    } else {
        startup_discard(st); /* of a command that was killed before its question */
        buf_append_cstr(st->error, "no restore is in progress on this machine");
    }
    return ERR_INVALID;
}

int manual_restore_cancel(const struct manual_restore_options *o, struct buf *error)
{
    struct manual_restore m;
    int err = manual_open(&m, o, error);
    if (err != 0) {
        goto out;
    }
    err = manual_poll(&m);
    if (err != 0) {
        goto out;
    }
    err = cancel_record(&m);
    if (err != 0) {
        goto out;
    }
    manual_print(&m,
                 "Canceled the restore %" PRIx64
                 ". Each machine returns to its previous state when it reaches this one.",
                 m.marker.cluster_id);
    err = m.st->peers[0].state == STARTUP_PEER_UNREACHABLE ? manual_server_start(&m) : 0;
    if (err != 0) {
        goto out;
    }
    err = server_await(&m, false);
out:
    manual_close(&m);
    return err;
}

/* ---- rejoin ---- */

static int rejoin_unknown(const struct startup *st, uint64_t cluster_id)
{
    buf_printf(st->error,
               "no other machine coordinates a restore or runs a cluster with the ID %" PRIx64,
               cluster_id);
    for (size_t i = 1; i < st->peer_count; i++) {
        const struct startup_peer *p = &st->peers[i];
        buf_printf(st->error, "; %s: ", p->name);
        if (p->live.url != NULL) {
            buf_printf(st->error, "runs in cluster %" PRIx64, p->live.cluster_id);
        } else {
            buf_append_slice(st->error, p->failure.len > 0 ? buf_slice(&p->failure)
                                                           : SLICE_LIT("has no data"));
        }
    }
    buf_append_cstr(st->error,
                    ". Nothing was changed. Use the ID that `cairnctl restore` has printed, "
                    "and check that the member runs on that machine");
    return ERR_NOT_FOUND;
}

/* Returns a machine that runs this cluster or coordinates its restore, or NULL. The server polls
 * only its own list, so no other machine counts. */
static const struct startup_peer *rejoin_peer_find(const struct startup *st, size_t listed,
                                                   uint64_t cluster_id)
{
    for (size_t i = 1; i < listed; i++) {
        const struct startup_peer *p = &st->peers[i];
        if (p->live.cluster_id == cluster_id ||
            startup_marker_of_coordinator(p).cluster_id == cluster_id) {
            return p;
        }
    }
    return NULL;
}

static int rejoin_mark(struct manual_restore *m, const struct startup_peer *peer)
{
    struct startup *st = m->st;
    const struct restore_marker *held = &st->marker, offered = startup_marker_of_coordinator(peer);
    uint64_t id = m->marker.cluster_id;
    bool is_member = startup_stored_ids(&st->staging).cluster_id == id;
    if (held->cluster_id == id || (held->cluster_id == 0 && is_member)) {
        return 0;
    }
    /* Returning to the old cluster would be a cancel, which only the coordinator decides. */
    bool may_replace = peer->live.url != NULL
                           ? !is_member
                           : offered.supersedes == held->cluster_id && !manual_is_undecided(m);
    if (held->cluster_id != 0 && !may_replace) {
        buf_printf(
            st->error,
            "this machine takes part in the restore %" PRIx64
            " of %s. Run `cairnctl restore --cancel` there. If %s is lost, "
            "keep this member started, and rejoin while `cairnctl restore --without=%s` waits",
            held->cluster_id, held->coordinator, held->coordinator, held->coordinator);
        return ERR_EXISTS;
    }
    int err = manual_space_check(m, offered.data_bytes);
    if (err != 0) {
        return err;
    }
    if (!manual_is_undecided(m)) {
        return manual_marker_save(m);
    }
    /* Only this machine can release its followers. The cancel is last, to outlive the marker. */
    const struct restore_marker joined = m->marker;
    m->marker = restore_markers_current(&st->markers);
    restore_markers_put(&st->markers, &joined);
    err = undecided_cancel(m);
    m->marker = joined;
    return err;
}

static int rejoin_check(struct manual_restore *m, const struct startup_peer *peer)
{
    int err = quorum_check(m, peer);
    if (err != 0) {
        return err;
    }
    err = manual_own_settings_check(m);
    if (err != 0) {
        return err;
    }
    return manual_discard_confirm(m);
}

static int rejoin(struct manual_restore *m, uint64_t cluster_id)
{
    struct startup *st = m->st;
    size_t listed = st->machines.count;
    int err = manual_poll(m);
    const struct startup_peer *peer = rejoin_peer_find(st, listed, cluster_id),
                              *self = &st->peers[0];
    if (err != 0) {
        return err;
    }
    if (peer == NULL) {
        return rejoin_unknown(st, cluster_id);
    }
    m->marker = restore_marker_make(cluster_id, peer->name);
    err = rejoin_check(m, peer);
    if (err != 0) {
        return err;
    }
    err = rejoin_mark(m, peer);
    if (err == 0 && self->status.position.cluster_id != cluster_id) {
        err = manual_server_start(m);
    }
    if (err != 0) {
        return err;
    }
    if (peer->live.url != NULL) {
        return manual_votes_await(m, 1);
    }
    err = server_await(m, true);
    if (err == 0) {
        manual_print(m,
                     "%s has left the old cluster, and joins %" PRIx64
                     " when %s starts it. `cairnctl restore` there shows the progress.",
                     st->member->name, cluster_id, m->marker.coordinator);
    }
    return err;
}

int manual_restore_rejoin(const struct manual_restore_options *o, uint64_t cluster_id,
                          struct buf *error)
{
    struct manual_restore m;
    ensure(cluster_id != 0);
    int err = manual_open(&m, o, error);
    if (err == 0) {
        err = rejoin(&m, cluster_id);
    }
    manual_close(&m);
    return err;
}
