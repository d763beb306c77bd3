/* SPDX-License-Identifier: Apache-2.0
 *
 * Prepares snapshots for lagging followers and for peers that resync a corrupt database
 * (integrity/corrupt_db_replace.h), and reads old entries from the WAL.
 *
 * A snapshot must show one consistent state while the member keeps applying. It is the newest view,
 * acquired once the file holds everything that was applied at the time of the request. A worker
 * reads the index, term, members and v2 JSON from that same view.
 *
 *     waiting (for the commit) -> a job reads the metadata -> ready -> transport
 *
 * Invariants:
 * - T1 At most CORE_SENDS_MAX snapshots are past the waiting stage.
 * - T2 The log is not compacted during a transfer, for CORE_SEND_HOLD_MS after a successful one, and
 *   then while its recipient lags, for up to CATCH_UP_FACTOR times the duration of the transfer.
 *   Otherwise a large database would be sent again and again under load. A full disk overrides this.
 * - T3 After a failure, the next snapshot for that follower waits with exponential backoff.
 * - T4 No snapshot is started while the data is diverged or disputed.
 */
#include "base/backoff.h"
#include "base/log.h"
#include "core/conditions.h"
#include "core/internal.h"

enum { RETRY_FIRST_MS = 200, RETRY_MAX_MS = 10000 };

/* Enough for a follower that opens the database as fast as it received it, and then applies entries
 * 25 % faster than they arrive. */
enum { CATCH_UP_FACTOR = 10 };

/* ---- snapshots for peers ---- */

void core_snapshot_send_free(struct core_snapshot_send *s)
{
    ensure(!list_node_is_linked(&s->node));
    if (s->view != NULL) {
        backend_view_release(s->view);
    }
    buf_deinit(&s->v2_json);
    mem_free(s);
}

void core_sends_init(struct core *c)
{
    list_init(&c->sends.waiting);
    list_init(&c->sends.ready);
}

static void free_all(struct list *l)
{
    LIST_FOREACH (l, n) {
        list_remove(n);
        core_snapshot_send_free(LIST_ENTRY(n, struct core_snapshot_send, node));
    }
}

void core_sends_deinit(struct core *c)
{
    free_all(&c->sends.waiting);
    free_all(&c->sends.ready);
}

/* The peer's entry; otherwise the least recently used one, cleared. */
static struct core_send_backoff *backoff_of(struct core *c, uint64_t to)
{
    struct core_send_backoff *oldest = &c->sends.backoffs[0];
    for (size_t i = 0; i < ARRAY_LEN(c->sends.backoffs); i++) {
        struct core_send_backoff *b = &c->sends.backoffs[i];
        if (b->to == to) {
            return b;
        }
        oldest = b->to == 0 || b->retry_ms < oldest->retry_ms ? b : oldest;
    }
    *oldest = (struct core_send_backoff){.to = to};
    return oldest;
}

static void send_report(struct core *c, uint64_t to, bool has_failed)
{
    struct core_send_backoff *b = backoff_of(c, to);
    b->failures = has_failed ? b->failures + 1 : 0;
    b->retry_ms = c->now_ms + backoff_ms(b->failures, RETRY_FIRST_MS, RETRY_MAX_MS);
    replica_snapshot_status(c->replica, to, has_failed);
}

static struct core_snapshot_send *send_add(struct core *c, uint64_t to)
{
    ensure(to != c->member_id);
    struct core_snapshot_send *s = mem_zalloc(sizeof(*s));
    list_node_init(&s->node);
    s->to = to;
    s->wait_index = state_machine_applied(c->machine);
    list_push_back(&c->sends.waiting, &s->node);
    return s;
}

void core_send_begin(struct core *c, const struct raft_message *m)
{
    ensure(m->type == RAFT_MSG_SNAP);
    struct core_snapshot_send *s = send_add(c, m->to);
    s->term = m->term;
    s->start_ms = backoff_of(c, m->to)->retry_ms;
}

int core_send_for_resync(struct core *c, uint64_t to, raft_index min_index)
{
    if (to == c->member_id || membership_find(core_members(c), to) == NULL) {
        return ERR_RPC_MEMBER_NOT_FOUND;
    }
    if (core_is_diverged(c) || core_is_disputed(c) ||
        bolt_corruption_is_on_disk(backend_corruption(state_machine_backend(c->machine)))) {
        return ERR_RPC_DAMAGED;
    }
    if (state_machine_applied(c->machine) < min_index) {
        return ERR_GAP;
    }
    if (c->is_stopping || c->fatal != 0 || c->sends.running > 0 || core_wants_sends(c)) {
        return ERR_BUSY; /* one at a time; the peer can try another member */
    }
    send_add(c, to)->is_for_resync = true;
    return 0;
}

static void send_reject(struct core *c, struct core_snapshot_send *s)
{
    ensure(s->view == NULL);
    list_remove(&s->node);
    replica_snapshot_status(c->replica, s->to, true);
    core_snapshot_send_free(s);
}

/* Leadership stays here: the other side of the dispute could not send its database either. */
static void send_reject_disputed(struct core *c, struct core_snapshot_send *s)
{
    log_warn("not sending a snapshot, because the data of this member is disputed; run `cairnctl "
             "doctor`",
             LOG_HEX("to", s->to));
    list_remove(&s->node);
    send_report(c, s->to, true);
    core_snapshot_send_free(s);
}

/* May call Raft, so no Raft messages may be outstanding. */
void core_sends_run(struct core *c)
{
    ensure(!replica_has_messages(c->replica));
    LIST_FOREACH (&c->sends.waiting, n) {
        struct core_snapshot_send *s = LIST_ENTRY(n, struct core_snapshot_send, node);
        bool is_obsolete = (!s->is_for_resync && !replica_is_leader(c->replica)) ||
                           c->is_stopping || state_machine_is_frozen(c->machine);
        if (!is_obsolete && c->now_ms < s->start_ms) {
            continue;
        }
        if (s->start_ms != 0) { /* the log may have been compacted during the backoff */
            s->start_ms = 0;
            s->wait_index = state_machine_applied(c->machine);
        }
        if (is_obsolete || core_is_diverged(c) || c->sends.running >= CORE_SENDS_MAX) {
            send_reject(c, s);
        } else if (core_is_disputed(c)) {
            send_reject_disputed(c, s);
        } else if (state_machine_poll_index_durable(c->machine, s->wait_index)) {
            list_remove(n);
            c->sends.running++;
            backoff_of(c, s->to)->begin_ms = c->now_ms;
            struct core_job *job = core_job_push(c, CORE_JOB_SNAPSHOT_META, NULL);
            ensure(s->view == NULL);
            s->view = state_machine_view(c->machine);
            /* at least the term that committed it */
            s->term = s->is_for_resync ? core_term(c) : s->term;
            job->send = s;
        }
    }
}

void core_send_job_done(struct core *c, struct core_job *job)
{
    struct core_snapshot_send *s = job->send;
    ensure(s->view != NULL);
    ensure(!list_node_is_linked(&s->node));
    if (job->err != 0 || c->is_stopping || c->fatal != 0) {
        log_warn("failed to prepare a snapshot for a peer", LOG_HEX("to", s->to),
                 LOG_ERR(job->err));
        c->sends.running--;
        send_report(c, s->to, true);
        core_snapshot_send_free(s);
        return;
    }
    list_push_back(&c->sends.ready, &s->node);
}

void core_send_status(struct core *c, uint64_t to, bool has_failed)
{
    if (c->sends.running > 0) {
        c->sends.running--;
    }
    if (!has_failed) {
        c->sends.hold_ms = c->now_ms + CORE_SEND_HOLD_MS;
        struct core_send_backoff *b = backoff_of(c, to);
        uint64_t took_ms = b->begin_ms != 0 ? c->now_ms - b->begin_ms : 0;
        b->catch_up_ms = c->sends.hold_ms + CATCH_UP_FACTOR * took_ms;
    }
    send_report(c, to, has_failed);
}

bool core_wants_sends(const struct core *c)
{
    LIST_FOREACH (&c->sends.waiting, n) {
        if (c->now_ms >= LIST_ENTRY(n, struct core_snapshot_send, node)->start_ms) {
            return true;
        }
    }
    return false;
}

void core_sends_collect(struct core *c, struct core_ready *out)
{
    list_init(&out->snapshots);
    list_splice_back(&out->snapshots, &c->sends.ready);
}

/* Returns true if the recipient of a recent snapshot needs more entries than a compaction leaves. */
static bool is_catching_up(const struct core *c, const struct raft_member_status *peer)
{
    for (size_t i = 0; i < ARRAY_LEN(c->sends.backoffs); i++) {
        const struct core_send_backoff *b = &c->sends.backoffs[i];
        if (b->to == peer->id && c->now_ms < b->catch_up_ms) {
            return peer->match + c->config.replica.snapshot_catchup <
                   state_machine_applied(c->machine);
        }
    }
    return false;
}

/* The receiver of a snapshot needs the entries that follow it (T2). */
bool core_is_log_held(const struct core *c)
{
    struct raft_member_status peers[2 * RAFT_MEMBERS_MAX];
    size_t count =
        replica_is_leader(c->replica) ? replica_progress(c->replica, peers, ARRAY_LEN(peers)) : 0;
    bool is_held = c->sends.running > 0 || core_wants_sends(c) || c->now_ms < c->sends.hold_ms;
    for (size_t i = 0; i < count && !is_held; i++) {
        is_held = is_catching_up(c, &peers[i]);
    }
    return is_held && !core_disk_is_full(c);
}

/* ---- old entries ---- */

void core_log_read(struct core *c, const struct raft_log_read *read)
{
    ensure(read->lo < read->hi);
    core_job_push(c, CORE_JOB_LOG_READ, NULL)->read = *read;
}

void core_log_read_done(struct core *c, struct core_job *job)
{
    ensure(job->err == 0 || job->entry_count == 0);
    if (job->err != 0 && job->read.to != c->member_id) {
        core_integrity_log_unreadable(c, &job->read, job->err); /* Raft sends a snapshot instead */
    }
    int err = replica_entries_read(c->replica, &job->read, job->entries, job->entry_count);
    if (err != 0 && job->err == 0) {
        core_fail(c, err, "entries read from the WAL do not match the Raft log");
    } else if (err != 0 && !c->is_fenced) {
        core_fail(c, job->err, "reading committed entries from the WAL");
    }
    for (size_t i = 0; i < job->entry_count; i++) {
        rcbuf_unref(job->entries[i].owner);
    }
    mem_free(job->entries);
}
