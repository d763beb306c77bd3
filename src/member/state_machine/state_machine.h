/* SPDX-License-Identifier: Apache-2.0
 *
 * state_machine/state_machine: the state machine of a member: what committed entries have made of its database.
 *
 * Problem     Whoever has the same entries must have the same keys, leases, users and members.
 *             Where entries come from, who leads and who else is there is no business of theirs.
 * Design      Entries go in by state_machine_push, in order; state_machine_next and state_machine_apply take them one
 *             by one; state_machine_seal ends a step.  What was applied is read at once, and written to
 *             the file in batches, up to the index that the caller knows to be durable elsewhere.
 *
 *               push -> next -> apply ... -> seal -> [batch] -> in the file
 *                                 |-> range, txn, hash, view
 *
 * Invariants  I1 entries are applied in index order, each once.  I2 no batch holds an index above
 *             the durable one.  I3 while it is frozen nothing is applied and nothing is written.
 * Ownership   The epoch is the caller's and outlives its use here.
 * Thread      core.  What blocks is handed out as a value for a work thread (fetch, hash).
 * Failure     ERR_COLD: a job must read first. ERR_RPC_*: for the client. Everything else ends the
 *             member.
 * See         architecture.md, Storage; apply/apply.h; state_machine/db_generation.h; test/unit/state_machine.
 */
#ifndef STATE_MACHINE_STATE_MACHINE_H
#define STATE_MACHINE_STATE_MACHINE_H

#include "apply/apply.h"
#include "state_machine/db_generation.h"
#include "mvcc/hash.h"

struct state_machine;

struct state_machine_config {
    uint64_t member_id;
    const struct compat_state *compat_version; /* outlives it */
    uint32_t max_learners;
    uint32_t compaction_batch;      /* records of a batch; a large one goes in slices */
    uint64_t compaction_sleep_ms;   /* pause behind a batch; its slices share it */
    bool ignore_unknown_members;    /* apply_options */
    bool has_persisted_checkpoints; /* LeaseCheckpointPersist: whatever the cluster version */
};

/* ---- life ---- */

/* applied: what the epoch holds.  committed: >= applied, as the log said at the start. */
struct state_machine *state_machine_create(const struct state_machine_config *config,
                                           struct db_generation *generation, raft_index applied,
                                           raft_index committed);
void state_machine_destroy(struct state_machine *m);
/* Before anything else that happens at now_ms. */
void state_machine_set_time(struct state_machine *m, uint64_t now_ms);
/* The member ends: everything goes into the file, no more compaction. */
void state_machine_shutdown(struct state_machine *m);
void state_machine_check(const struct state_machine *m);

/* ---- entries (apply.c) ---- */

/* References are taken. */
void state_machine_push(struct state_machine *m, const struct raft_entry *entries, size_t count);
/* Entries that are not applied yet. */
size_t state_machine_queue_len(const struct state_machine *m);
/* The next one; NULL: none, or not now (the tail is full, values are read, it is frozen). */
const struct raft_entry *state_machine_next(const struct state_machine *m);
/* Of a normal entry with data: its request's id, 0 = none.  Then state_machine_apply. */
MUST_USE int state_machine_apply_begin(struct state_machine *m, const struct raft_entry *e,
                                       uint64_t *out_id);
/* quota_bytes: of now, <= 0: none.  body NULL: nobody waits.  ERR_COLD: state_machine_fetch_begin, and again from the beginning.
 * ERR_AGAIN: it has done a part; the same again in a later turn. */
MUST_USE int state_machine_apply(struct state_machine *m, const struct raft_entry *e,
                                 int64_t quota_bytes, struct buf *body, struct apply_result *out);
/* A job reads what the entry needs; fetched says how it ended. */
struct mvcc_fetch *state_machine_fetch_begin(struct state_machine *m);
void state_machine_fetch_done(struct state_machine *m, struct mvcc_fetch *fetch, int err);
bool state_machine_is_fetching(const struct state_machine *m);
/* A membership change: 0, the refusal (ERR_RPC_*), or what must stop the member. */
MUST_USE int state_machine_change_members(struct state_machine *m,
                                          const struct raft_conf_change *cc,
                                          enum member_effect *out);
/* What state_machine_next gave is applied, or was nothing. */
void state_machine_advance(struct state_machine *m);
/* Ends a step: it may go into the file from now on. */
void state_machine_seal(struct state_machine *m);

raft_index state_machine_applied(const struct state_machine *m);
raft_term state_machine_applied_term(const struct state_machine *m);
raft_index state_machine_committed(const struct state_machine *m);

/* ---- reading (read.c) ---- */

/* Who asks, out of a token or a certificate's name; what he may.  caller NULL: the member itself.
 * out_revision: of users and roles, 0 for the member itself. */
MUST_USE int state_machine_identify(struct state_machine *m, const struct auth_credentials *caller,
                                    struct auth_info *identity, uint64_t *out_revision);
/* Users or roles were changed since: whether it was permitted nobody can tell. */
bool state_machine_is_auth_stale(const struct state_machine *m, uint64_t revision);

/* What a read needs, from its first step to its end: a NULL pointer at first.  Of one epoch. */
struct mvcc_txn_read;
struct mvcc_values;
/* 0 done, ERR_AGAIN more to do in a later turn, ERR_COLD: mvcc_fetch_create(*values) for a job,
 * then again; else the answer, and the plan is ended. */
MUST_USE int state_machine_range_step(struct state_machine *m, struct mvcc_plan *plan,
                                      struct mvcc_values **values);
MUST_USE int state_machine_txn_read(struct state_machine *m, const struct wire_txn_req *txn,
                                    struct mvcc_txn_read **read, struct buf *response,
                                    int64_t *out_rev);

/* ---- the file (commit.c) ---- */

/* The newest view: what is in the file; a reference for the caller. */
struct backend_view *state_machine_view(struct state_machine *m);
/* Everything that was applied until now is in the file when state_machine_poll_durable(this position). */
uint64_t state_machine_position(const struct state_machine *m);
/* False: it is asked for, without waiting for the interval. */
bool state_machine_poll_durable(struct state_machine *m, uint64_t position);
/* The same for a raft index. */
bool state_machine_poll_index_durable(struct state_machine *m, raft_index index);
void state_machine_commit_soon(struct state_machine *m);
/* Begins a batch when there is something and it is time, or is_wanted. */
void state_machine_commit_maybe(struct state_machine *m, raft_index durable, bool force);
/* The batch that was begun, once; NULL: none. */
struct backend_batch *state_machine_next_batch(struct state_machine *m);
MUST_USE int state_machine_batch_done(struct state_machine *m, struct backend_batch *batch,
                                      int err);
/* Since when a batch is waited for too long; UINT64_MAX: none is. */
uint64_t state_machine_commit_deadline_ms(const struct state_machine *m);
/* Time that does not count for it. */
void state_machine_commit_deadline_extend(struct state_machine *m, uint64_t pause_ms);
/* As backend_defrag_request: of this epoch. */
uint64_t state_machine_defrag_request(struct state_machine *m);
MUST_USE int state_machine_defrag_result(const struct state_machine *m, uint64_t request_id);
/* No batch, no values being read for an entry. */
bool state_machine_is_io_idle(const struct state_machine *m);
/* A batch is under way. */
bool state_machine_is_committing(const struct state_machine *m);
/* All that was applied is in the file. */
bool state_machine_is_saved(const struct state_machine *m);
/* When something is due by time: a batch, a slice of compaction; UINT64_MAX: nothing. */
uint64_t state_machine_wake_ms(const struct state_machine *m);

/* ---- compaction (compact.c) ---- */

/* A step of one that was applied.  True: more to do at once.  *out_hash not NULL: a job runs it
 * over state_machine_view, then state_machine_compact_hash_done. */
bool state_machine_compact_step(struct state_machine *m, struct mvcc_hash **out_hash);
/* Lets the current compaction proceed without its hash; a running hash job returns early. Does
 * nothing if no compaction waits for a hash. */
void state_machine_compact_skip_hash(struct state_machine *m);
void state_machine_compact_hash_done(struct state_machine *m, int err);

/* ---- the index file (index.c) ---- */

struct state_machine_index_job;

/* After state_machine_compact_step.  Not NULL: a job runs it, then state_machine_index_done. */
struct state_machine_index_job *state_machine_index_step(struct state_machine *m);
/* Work lane. */
MUST_USE int state_machine_index_run(struct state_machine_index_job *job);
void state_machine_index_done(struct state_machine *m, int err);

/* ---- another database takes its place ---- */

/* From now on nothing is applied: what was pushed until now is part of the new one, which holds
 * everything up to index.  What comes behind it waits. */
void state_machine_freeze(struct state_machine *m, raft_index index);
bool state_machine_is_frozen(const struct state_machine *m);
/* The new one; the old epoch is the caller's again. */
void state_machine_replace(struct state_machine *m, struct db_generation *generation,
                           raft_index applied, raft_term term);

/* ---- queries ---- */

struct apply *
state_machine_applier(const struct state_machine *m); /* alarms, versions, downgrade */
struct mvcc_store *state_machine_store(const struct state_machine *m);
struct backend *state_machine_backend(const struct state_machine *m);
struct lessor *state_machine_lessor(const struct state_machine *m);
struct auth_store *state_machine_auth(const struct state_machine *m);
struct membership *state_machine_members(const struct state_machine *m);
int64_t state_machine_rev(const struct state_machine *m);
/* How often the database was replaced. */
uint32_t state_machine_generation(const struct state_machine *m);

#endif
