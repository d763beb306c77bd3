/* SPDX-License-Identifier: Apache-2.0
 *
 * Cluster-wide safety checks, run after every step of a member.
 *
 * The first four are from Figure 3 and section 5.2 of the Raft paper.
 *
 *     one leader per term                   check_leader
 *     one vote per term, across restarts    check_vote, check_hard_state
 *     log matching                          check_log
 *     committed entries never change        check_committed
 *     acknowledged entries are durable      state_checker_on_start
 *     state equals the model                check_applied, state_checker_compare
 *     users and roles equal the model       state_checker_check_auth
 *     database is never ahead of the WAL    check_applied
 *     leases never expire early             check_lease
 */
#include "integrity/divergence_check.h"
#include "base/array.h"
#include "core/internal.h"

#include <inttypes.h>

#include "base/hash.h"
#include "bolt/bolt.h"
#include "bolt/whole_file.h"
#include "core/components.h"
#include "mvcc/hash.h"
#include "sim/world/disk.h"
#include "sim/run.h"
#include "wal/wal.h"

enum { TAG_SHOWN = 12, TERM_BITS = 40, EARLY_ELECTIONS = 3 };

static uint64_t entry_digest(const struct raft_entry *e, raft_term before)
{
    const uint64_t numbers[] = {e->term, e->index, (uint64_t)e->type, before};
    uint64_t h = fnv1a64(numbers, sizeof(numbers));
    return fnv1a64_update(h, e->data.data, e->data.len) | 1;
}

/* An entry seen in some log. All entries with the same term and index must be identical. */
struct seen_entry {
    uint64_t digest;
    struct raft_entry entry; /* owns a copy of the data */
};

static struct seen_entry *seen_add(struct run *r, const struct raft_entry *e, uint64_t digest)
{
    struct seen_entry *k = mem_alloc(sizeof(*k) + e->data.len);
    uint8_t *data = (uint8_t *)(k + 1);
    if (e->data.len > 0) {
        memcpy(data, e->data.data, e->data.len);
    }
    *k = (struct seen_entry){digest, *e};
    k->entry.data = slice_make(data, e->data.len);
    k->entry.owner = NULL;
    ARRAY_RESERVE(r->seen, r->seen_count, r->seen_cap, 1024);
    r->seen[r->seen_count++] = k;
    (void)map_put(&r->log, e->term << TERM_BITS | e->index, k);
    return k;
}

void state_checker_init(struct run *r)
{
    r->model = model_create();
    map_init(&r->log);
    map_init(&r->leaders);
    map_init(&r->puts);
    map_init(&r->rejected);
}

void state_checker_deinit(struct run *r)
{
    model_destroy(r->model);
    map_deinit(&r->log);
    map_deinit(&r->leaders);
    map_deinit(&r->puts);
    map_deinit(&r->rejected);
    for (size_t i = 0; i < r->seen_count; i++) {
        mem_free(r->seen[i]);
    }
    mem_free(r->seen);
    mem_free(r->committed);
}

/* ---- leaders, votes ---- */

static void check_leader(struct run *r, struct run_slot *s, const struct raft_status *st)
{
    if (st->role != RAFT_LEADER) {
        return;
    }
    /* if it forgot this term, it could lead it twice */
    if (st->hard.term > s->acked_term) {
        s->acked_term = st->hard.term;
    }
    void *me = (void *)(uintptr_t)st->id;
    void *previous = map_get(&r->leaders, st->hard.term);
    if (previous == NULL) {
        trace(r, "%s leads term %" PRIu64, s->name, st->hard.term);
        (void)map_put(&r->leaders, st->hard.term, me);
        faults_isolate_leader(r, s, st->hard.term, true);
        s->must_kill = r->o.kills_new_leaders && r->has_faults && run_chance(r, 30);
    } else if (previous != me) {
        run_fail(r, "election safety: %" PRIx64 " and %" PRIx64 " lead term %" PRIu64,
                 (uint64_t)(uintptr_t)previous, st->id, st->hard.term);
    }
}

static void check_vote(struct run *r, const struct raft_message *m)
{
    size_t count = r->vote_count < RUN_VOTES_MAX ? r->vote_count : RUN_VOTES_MAX;
    for (size_t i = 0; i < count; i++) {
        const struct run_vote *v = &r->votes[i];
        if (v->from == m->from && v->term == m->term && v->to != m->to) {
            run_fail(r,
                     "double vote: %" PRIx64 " votes for %" PRIx64 " and %" PRIx64
                     " in term %" PRIu64,
                     m->from, v->to, m->to, m->term);
            return;
        }
    }
    r->votes[r->vote_count++ % RUN_VOTES_MAX] = (struct run_vote){m->from, m->to, m->term};
}

static bool is_on_majority(const struct run *r, raft_index index, raft_term term)
{
    unsigned count = 0;
    for (unsigned i = 0; i < r->slot_count; i++) {
        const struct run_slot *s = &r->slots[i];
        count += s->is_used && index < s->term_count && s->terms[index] == term;
    }
    return count > r->o.members / 2;
}

void state_checker_on_send(struct run *r, struct run_slot *s, const struct raft_message *m)
{
    bool waits_for_sync = m->type == RAFT_MSG_VOTE_RESP || m->type == RAFT_MSG_APP_RESP;
    if (waits_for_sync && !m->reject && m->term > s->acked_term) {
        s->acked_term = m->term;
    }
    if (m->type == RAFT_MSG_VOTE_RESP && !m->reject) {
        check_vote(r, m);
    } else if (m->type == RAFT_MSG_APP_RESP && !m->reject && m->index > 0) {
        raft_term term;
        int err = raft_log_term(replica_raft(slot_core(s)->replica), m->index, &term);
        if (err == 0 && term > m->term) {
            return; /* the entry was overwritten while this response waited for its sync */
        }
        if (err == 0 && (term > s->acked_entry.term ||
                         (term == s->acked_entry.term && m->index > s->acked_entry.index))) {
            s->acked_entry = (struct raft_entry_id){.term = term, .index = m->index};
        }
        if (err == 0 && term < m->term && is_on_majority(r, m->index, term)) {
            faults_isolate_leader(r, slot_of_id(r, m->to), m->term, false);
        }
    }
}

/* ---- logs ---- */

static void terms_reserve(struct run_slot *s, raft_index last)
{
    if (last >= s->term_count) {
        size_t count = s->term_count == 0 ? 1024 : s->term_count;
        while (count <= last) {
            count *= 2;
        }
        s->terms = mem_realloc(s->terms, count * sizeof(s->terms[0]));
        memset(s->terms + s->term_count, 0, (count - s->term_count) * sizeof(s->terms[0]));
        s->term_count = count;
    }
}

static bool check_log_entry(struct run *r, struct run_slot *s, const struct raft *raft,
                            raft_index i)
{
    raft_term term, before;
    if (raft_log_term(raft, i, &term) != 0 || raft_log_term(raft, i - 1, &before) != 0 ||
        s->terms[i] == term) {
        return false;
    }
    const struct raft_entry *e = raft_log_entries(raft, i, i + 1);
    if (e == NULL) {
        return false;
    }
    s->terms[i] = term;
    uint64_t digest = entry_digest(e, before);
    const struct seen_entry *previous = map_get(&r->log, term << TERM_BITS | i);
    if (previous == NULL) {
        (void)seen_add(r, e, digest);
    } else if (previous->digest != digest) {
        run_fail(r, "log matching: entry %" PRIu64 " of term %" PRIu64 " differs on %s", i, term,
                 s->name);
    }
    return true;
}

static void check_log(struct run *r, struct run_slot *s, const struct raft *raft)
{
    raft_index last = raft_log_last_index(raft);
    raft_term term;
    if (raft_log_term(raft, last, &term) != 0 || (last == s->last_index && term == s->last_term)) {
        return;
    }
    s->last_index = last;
    s->last_term = term;
    terms_reserve(s, last);
    for (raft_index i = last; i > 0 && check_log_entry(r, s, raft, i); i--) {
    }
}

/* ---- leases ---- */

static struct run_lease *lease_of(struct run *r, int64_t id)
{
    for (size_t i = 0; i < r->lease_count; i++) {
        if (r->leases[i].id == id) {
            return &r->leases[i];
        }
    }
    return NULL;
}

/* The slack covers a clock that runs 5 % fast, and a partitioned leader that keeps renewing for two
 * more election timeouts without its successor knowing. */
static void check_lease(struct run *r, const struct run_lease *l)
{
    uint64_t ttl_ns = (uint64_t)l->ttl_s * 1000000000;
    uint64_t slack = ttl_ns / 10;
    if (l->is_renewed) {
        slack += (uint64_t)EARLY_ELECTIONS * r->o.election_ms * 1000000;
    }
    if (l->ended_ns != 0 && !l->is_revoked && l->ended_ns + slack < l->since_ns + ttl_ns) {
        run_fail(r,
                 "early lease expiry: %" PRIx64 " of %" PRId64 " s is revoked %" PRId64
                 " ms after it was %s",
                 (uint64_t)l->id, l->ttl_s, ((int64_t)l->ended_ns - (int64_t)l->since_ns) / 1000000,
                 l->is_renewed ? "renewed" : "granted");
    }
}

static void on_lease_revoked(struct run *r, int64_t id)
{
    struct run_lease *l = lease_of(r, id);
    if (l != NULL) {
        l->ended_ns = sim_now_ns(r->sim);
        check_lease(r, l);
    }
}

/* The response may arrive after the lease has ended. */
void state_checker_on_renew(struct run *r, int64_t id, uint64_t sent_ns)
{
    struct run_lease *l = lease_of(r, id);
    if (l != NULL && sent_ns > l->since_ns) {
        l->since_ns = sent_ns;
        l->is_renewed = true;
        check_lease(r, l);
    }
}

/* ---- committed entries ---- */

static void committed_add(struct run *r, const struct raft_entry *e, uint64_t digest)
{
    ARRAY_RESERVE(r->committed, r->committed_count, r->committed_cap, 1024);
    r->committed[r->committed_count++] = (struct run_committed){e->term, digest};
    size_t leases = model_lease_count(r->model);
    bool *alive = mem_alloc_array(leases + 1, sizeof(*alive));
    for (size_t i = 0; i < leases; i++) {
        alive[i] = model_lease_at(r->model, i)->is_alive;
    }
    if (!model_apply(r->model, e)) {
        run_fail(r, "entry %" PRIu64 " is not a valid request", e->index);
    }
    if (model_is_corrupt(r->model)) {
        run_fail(r, "false alarm: entry %" PRIu64 " raises the CORRUPT alarm", e->index);
    }
    for (size_t i = 0; i < leases; i++) {
        if (alive[i] && !model_lease_at(r->model, i)->is_alive) {
            on_lease_revoked(r, model_lease_at(r->model, i)->id);
        }
    }
    mem_free(alive);
}

/* Encodes the "c<client>.<number> " prefix of a client's value. Returns 0 for other values. */
static uint64_t tag_of(struct slice value)
{
    uint64_t tag = 0;
    if (value.len == 0 || value.data[0] != 'c') {
        return 0;
    }
    for (size_t k = 1; k < value.len && value.data[k] != ' '; k++) {
        tag = tag * 11 + (value.data[k] == '.' ? 10 : value.data[k] - '0' + 0u);
    }
    return tag + 1;
}

static void check_rejected_write(struct run *r, uint64_t tag)
{
    if (map_get(&r->rejected, tag) != NULL && map_get(&r->puts, tag) != NULL) {
        run_fail(r,
                 "a write that was rejected for lack of space was applied in entry "
                 "%" PRIu64,
                 (uint64_t)(uintptr_t)map_get(&r->puts, tag));
    }
}

void state_checker_on_no_space(struct run *r, struct slice value)
{
    uint64_t tag = tag_of(value);
    if (tag != 0) {
        (void)map_put(&r->rejected, tag, r);
        check_rejected_write(r, tag);
    }
}

/* No request may be applied twice. */
static void check_puts(struct run *r, raft_index index)
{
    size_t i = model_record_count(r->model);
    for (; i > 0 && model_record(r->model, i - 1)->index == index; i--) {
        const struct model_record *rec = model_record(r->model, i - 1);
        uint64_t tag = rec->is_delete ? 0 : tag_of(rec->kv.value);
        if (tag == 0) {
            continue;
        }
        void *previous = map_put(&r->puts, tag, (void *)(uintptr_t)index);
        if (previous != NULL && (uintptr_t)previous != index) {
            run_fail(r, "request applied twice: %.*s is in entries %" PRIu64 " and %" PRIu64,
                     TAG_SHOWN, (const char *)rec->kv.value.data, (uint64_t)(uintptr_t)previous,
                     index);
        }
        check_rejected_write(r, tag);
    }
}

static void check_committed(struct run *r, struct run_slot *s, const struct raft *raft,
                            raft_index index)
{
    raft_term term;
    if (index < raft_log_first_index(raft) || raft_log_term(raft, index, &term) != 0) {
        return; /* received in a snapshot */
    }
    const struct seen_entry *seen = map_get(&r->log, term << TERM_BITS | index);
    if (seen == NULL) {
        run_fail(r, "%s has committed %" PRIu64 ", which was in no log", s->name, index);
        return;
    }
    const struct raft_entry *e = &seen->entry;
    uint64_t digest = seen->digest;
    if (index == r->committed_count + 1) {
        committed_add(r, e, digest);
        check_puts(r, index);
    } else if (index > r->committed_count) {
        run_fail(r, "%s has committed %" PRIu64 ", but no member committed %zu", s->name, index,
                 r->committed_count + 1);
    } else if (r->committed[index - 1].digest != digest) {
        run_fail(r,
                 "committed entry changed: %" PRIu64 " is of term %" PRIu64
                 " on %s and was of term %" PRIu64,
                 index, e->term, s->name, r->committed[index - 1].term);
    }
}

/* ---- state ---- */

static void check_applied(struct run *r, struct run_slot *s, const struct core *c)
{
    if (core_applied_index(c) == s->applied || state_machine_is_frozen(c->machine) ||
        state_machine_is_fetching(c->machine)) {
        return;
    }
    s->applied = core_applied_index(c);
    if (state_machine_generation(c->machine) != s->db_generation) {
        s->db_generation = state_machine_generation(c->machine);
        s->base_index = replica_snapshot_index(c->replica);
    }
    if (core_applied_index(c) > model_index(r->model)) {
        run_fail(r, "%s has applied %" PRIu64 ", which is not committed", s->name,
                 core_applied_index(c));
        return;
    }
    int64_t rev = mvcc_rev(state_machine_store(c->machine)),
            compact = mvcc_compact_rev(state_machine_store(c->machine));
    int64_t want = model_rev_at(r->model, core_applied_index(c));
    int64_t want_compact = model_compact_rev_at(r->model, core_applied_index(c));
    if (rev != want || compact != want_compact) {
        run_fail(r,
                 "state differs from model: %s is at revision %" PRId64 " (compacted %" PRId64
                 ") at index %" PRIu64 ", which gives %" PRId64 " (%" PRId64 ")",
                 s->name, rev, compact, core_applied_index(c), want, want_compact);
    }
    state_checker_check_auth(r, s);
    if (backend_committed_index(state_machine_backend(c->machine)) >
        replica_durable_index(c->replica)) {
        run_fail(r,
                 "database is ahead of the WAL: %s has %" PRIu64 " committed, but only %" PRIu64
                 " durable",
                 s->name, backend_committed_index(state_machine_backend(c->machine)),
                 replica_durable_index(c->replica));
    }
}

void state_checker_check(struct run *r, struct run_slot *s)
{
    const struct core *c = slot_core(s);
    struct raft_status st;
    raft_status(replica_raft(c->replica), &st);
    check_leader(r, s, &st);
    check_log(r, s, replica_raft(c->replica));
    for (; s->checked_index < state_machine_committed(c->machine) && !r->is_failed;
         s->checked_index++) {
        check_committed(r, s, replica_raft(c->replica), s->checked_index + 1);
    }
    check_applied(r, s, c);
    if (core_is_diverged(c) || s->member->parts->divergence->is_disputed) {
        run_fail(r, "divergence: %s reports that its data differs from a peer's", s->name);
    }
    if (r->steps >= s->next_check) {
        s->next_check = r->steps + RUN_CHECK_STEPS;
        r->stats.checks++;
        sim_process_check(s->member);
        if (node_stage(s->member->node) == NODE_SERVING) {
            db_checker_check(s);
        }
    }
    if (node_stage(s->member->node) != NODE_SERVING) {
        db_checker_release(s);
    }
}

/* Terms and votes that the member has sent must survive a restart. */
static void check_hard_state(struct run *r, const struct run_slot *s, const struct raft_status *st)
{
    if (st->hard.term < s->acked_term) {
        run_fail(r,
                 "acknowledged term lost: %s had used term %" PRIu64
                 " but restarted in term %" PRIu64,
                 s->name, s->acked_term, st->hard.term);
    }
    size_t count = r->vote_count < RUN_VOTES_MAX ? r->vote_count : RUN_VOTES_MAX;
    for (size_t i = 0; i < count; i++) {
        const struct run_vote *v = &r->votes[i];
        if (v->from == s->id && v->term == st->hard.term && v->to != st->hard.vote) {
            run_fail(r, "double vote: %s has forgotten its vote for %" PRIx64 " in term %" PRIu64,
                     s->name, v->to, v->term);
        }
    }
}

void state_checker_forget_acks(struct run *r, struct run_slot *s)
{
    s->acked_entry = (struct raft_entry_id){0, 0};
    s->acked_term = 0;
    s->applied_at_stop = 0;
    for (size_t i = 0; i < ARRAY_LEN(r->votes); i++) {
        if (r->votes[i].from == s->id) {
            r->votes[i].from = 0;
        }
    }
}

void state_checker_on_start(struct run *r, struct run_slot *s)
{
    const struct core *c = slot_core(s);
    struct raft_status st;
    raft_status(replica_raft(c->replica), &st);
    check_hard_state(r, s, &st);
    raft_index last = raft_log_last_index(replica_raft(c->replica));
    raft_term term = 0;
    int err = raft_log_term(replica_raft(c->replica), last, &term);
    ensure(err == 0);
    s->checked_index = raft_log_first_index(replica_raft(c->replica)) - 1;
    s->last_index = 0;
    s->last_term = 0;
    s->applied = UINT64_MAX;
    s->db_generation = state_machine_generation(c->machine);
    s->base_index = core_applied_index(c);
    s->auth_seen = NULL;
    s->next_check = 0;
    if (s->term_count > 0) {
        memset(s->terms, 0, s->term_count * sizeof(s->terms[0]));
    }
    if (term < s->acked_entry.term ||
        (term == s->acked_entry.term && last < s->acked_entry.index)) {
        run_fail(r,
                 "acknowledged entry lost: %s had stored %" PRIu64 " of term %" PRIu64
                 ", its log ends with %" PRIu64 " of term %" PRIu64,
                 s->name, s->acked_entry.index, s->acked_entry.term, last, term);
    }
    state_checker_check(r, s);
}

const struct raft_entry *state_checker_entry(const struct run *r, raft_index index)
{
    raft_term term = r->committed[index - 1].term;
    const struct seen_entry *seen = map_get(&r->log, term << TERM_BITS | index);
    ensure(seen != NULL);
    return &seen->entry;
}

void state_checker_restart(struct run *r, raft_index index)
{
    ensure(r->committed_count == 0);
    r->committed_cap = 1024;
    r->committed = mem_realloc(r->committed, r->committed_cap * sizeof(r->committed[0]));
    memset(r->committed, 0, index * sizeof(r->committed[0]));
    r->committed_count = index;
}

/* ---- files ---- */

struct problem {
    struct run *run;
    struct run_slot *slot;
};

static void on_problem(void *arg, const char *text)
{
    const struct problem *p = arg;
    run_fail(p->run, "database check failed at startup: %s: %s", p->slot->name, text);
}

void state_checker_check_files(struct run *r, struct run_slot *s)
{
    struct env_disk *disk = sim_disk_env(sim_host_disk(s->host));
    struct bolt_options o = {.disk = disk, .path = "d/member/snap/db", .read_only = true};
    struct bolt_db *db;
    struct bolt_tx *tx;
    struct problem p = {r, s};
    if (!env_exists(disk, o.path) || s->corrupt_file[0] != 0) {
        return;
    }
    db_checker_check_metas(r, s, o.path);
    int err = bolt_db_open(&o, &db);
    if (err != 0) {
        run_fail(r, "database check failed at startup: %s: %s", s->name, err_text(err));
        return;
    }
    err = bolt_tx_begin(db, false, &tx);
    if (err == 0) {
        err = bolt_check(tx, on_problem, &p);
        bolt_tx_rollback(tx);
    }
    if (err != 0) {
        run_fail(r, "database check failed at startup: %s: %s", s->name, err_text(err));
    }
    bolt_db_close(db);
}

/* ---- final comparison ---- */

static bool content_equal(const struct run *r, struct core *c, const struct model_record *rec)
{
    struct backend_view *view = backend_view_acquire(core_backend(c));
    struct backend_record got;
    const struct backend_rev rev = {.main = rec->rev, .sub = (int64_t)rec->sub};
    struct wire_kv kv;
    int err = backend_record_get(core_backend(c), rev, &got);
    if (err == ERR_COLD) {
        err = backend_view_record_get(view, rev, &got);
    }
    bool is_equal = err == 0 && wire_kv_decode(got.value, &kv) == 0 &&
                    slice_equal(kv.key, rec->kv.key) && slice_equal(kv.value, rec->kv.value) &&
                    kv.create_revision == rec->kv.create_revision &&
                    kv.mod_revision == rec->kv.mod_revision && kv.version == rec->kv.version &&
                    kv.lease == rec->kv.lease;
    if (err == 0) {
        backend_record_release(&got);
    }
    backend_view_release(view);
    (void)r;
    return is_equal;
}

bool state_checker_compare(struct run *r)
{
    const struct model_record *live[512];
    static const uint8_t open[] = {0};
    int64_t rev = model_rev(r->model);
    size_t n =
        model_range(r->model, slice_make(open, 1), slice_make(open, 1), rev, live, ARRAY_LEN(live));
    ensure(n <= ARRAY_LEN(live));
    uint64_t keys = n + (r->bump > 0); /* the revision bump record counts as one key */
    for (unsigned i = 0; i < r->slot_count; i++) {
        struct run_slot *s = &r->slots[i];
        /* an unstartable member is about to exit */
        if (!s->is_used || s->member == NULL || s->is_unstartable) {
            continue;
        }
        struct core *c = slot_core(s);
        if (mvcc_rev(core_store(c)) != rev || mvcc_key_count(core_store(c)) != keys) {
            run_fail(r,
                     "wrong final state: %s has %" PRIu64 " keys at %" PRId64 ", expected %" PRIu64
                     " at %" PRId64,
                     s->name, mvcc_key_count(core_store(c)), mvcc_rev(core_store(c)), keys, rev);
            return false;
        }
        for (size_t k = 0; k < n; k++) {
            if (!content_equal(r, c, live[k])) {
                run_fail(r, "wrong final state: %s has a wrong %.*s at %" PRId64, s->name,
                         (int)live[k]->kv.key.len, (const char *)live[k]->kv.key.data,
                         live[k]->rev);
                return false;
            }
        }
        sim_process_check(s->member);
    }
    return true;
}

void state_checker_hash(struct run *r, uint64_t *h)
{
    for (unsigned i = 0; i < r->slot_count; i++) {
        const struct run_slot *s = &r->slots[i];
        if (!s->is_used || s->member == NULL) {
            continue;
        }
        const struct core *c = slot_core(s);
        struct raft_status st;
        raft_status(replica_raft(c->replica), &st);
        const uint64_t numbers[] = {i,
                                    s->id,
                                    st.hard.term,
                                    st.hard.vote,
                                    st.hard.commit,
                                    (uint64_t)st.role,
                                    st.last_index,
                                    core_applied_index(c),
                                    replica_durable_index(c->replica),
                                    backend_committed_index(state_machine_backend(c->machine)),
                                    (uint64_t)mvcc_rev(state_machine_store(c->machine)),
                                    (uint64_t)mvcc_compact_rev(state_machine_store(c->machine)),
                                    backend_size_bytes(state_machine_backend(c->machine))};
        *h = fnv1a64_update(*h, numbers, sizeof(numbers));
    }
    uint64_t digest = model_digest_at(r->model, model_rev(r->model));
    *h = fnv1a64_update(*h, &digest, sizeof(digest));
}
