/* SPDX-License-Identifier: Apache-2.0
 *
 * state_machine/state_machine: the state machine of a member: what committed entries have made of its database.
 *
 * Problem     Whoever has the same entries must have the same keys, leases, users and members.
 *             Where entries come from, who leads and who else is there is no business of theirs.
 * Design      Entries go in by machine_push, in order; machine_next and machine_apply take them one
 *             by one; machine_seal ends a step.  What was applied is read at once, and written to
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
 * See         architecture.md, Storage; apply/apply.h; state_machine/epoch.h; test/unit/state_machine.
 */
#ifndef STATE_MACHINE_STATE_MACHINE_H
#define STATE_MACHINE_STATE_MACHINE_H

#include "apply/apply.h"
#include "state_machine/epoch.h"
#include "mvcc/hash.h"

struct machine;

struct machine_config {
    uint64_t member_id;
    const struct level_now *level; /* outlives it */
    uint32_t max_learners;
    uint32_t compaction_batch;      /* records of a batch; a large one goes in slices */
    uint64_t compaction_sleep_ms;   /* pause behind a batch; its slices share it */
    bool ignores_strangers;         /* apply_options */
    bool has_persisted_checkpoints; /* LeaseCheckpointPersist: whatever the cluster version */
};

/* ---- life ---- */

/* applied: what the epoch holds.  committed: >= applied, as the log said at the start. */
struct machine *machine_create(const struct machine_config *config, struct epoch *epoch,
                               raft_index applied, raft_index committed);
void machine_destroy(struct machine *m);
/* Before anything else that happens at now_ms. */
void machine_begin(struct machine *m, uint64_t now_ms);
/* The member ends: everything goes into the file, no more compaction. */
void machine_end(struct machine *m);
void machine_check(const struct machine *m);

/* ---- entries (apply.c) ---- */

/* References are taken. */
void machine_push(struct machine *m, const struct raft_entry *entries, size_t count);
/* Entries that are not applied yet. */
size_t machine_waiting(const struct machine *m);
/* The next one; NULL: none, or not now (the tail is full, values are read, it is frozen). */
const struct raft_entry *machine_next(const struct machine *m);
/* Of a normal entry with data: its request's id, 0 = none.  Then machine_apply. */
MUST_USE int machine_apply_begin(struct machine *m, const struct raft_entry *e, uint64_t *out_id);
/* quota_bytes: of now, <= 0: none.  body NULL: nobody waits.  ERR_COLD: machine_fetch, and again from the beginning.
 * ERR_AGAIN: it has done a part; the same again in a later turn. */
MUST_USE int machine_apply(struct machine *m, const struct raft_entry *e, int64_t quota_bytes,
                           struct buf *body, struct apply_result *out);
/* A job reads what the entry needs; fetched says how it ended. */
struct mvcc_fetch *machine_fetch(struct machine *m);
void machine_fetched(struct machine *m, struct mvcc_fetch *fetch, int err);
bool machine_is_fetching(const struct machine *m);
/* A membership change: 0, the refusal (ERR_RPC_*), or what must stop the member. */
MUST_USE int machine_change_members(struct machine *m, const struct raft_conf_change *cc,
                                    enum member_effect *out);
/* What machine_next gave is applied, or was nothing. */
void machine_advance(struct machine *m);
/* Ends a step: it may go into the file from now on. */
void machine_seal(struct machine *m);

raft_index machine_applied(const struct machine *m);
raft_term machine_applied_term(const struct machine *m);
raft_index machine_committed(const struct machine *m);

/* ---- reading (read.c) ---- */

/* Who asks, out of a token or a certificate's name; what he may.  caller NULL: the member itself.
 * out_revision: of users and roles, 0 for the member itself. */
MUST_USE int machine_identify(struct machine *m, const struct auth_caller *caller,
                              struct auth_who *who, uint64_t *out_revision);
/* Users or roles were changed since: whether it was permitted nobody can tell. */
bool machine_is_permit_old(const struct machine *m, uint64_t revision);

/* What a read needs, from its first step to its end: a NULL pointer at first.  Of one epoch. */
struct mvcc_txn_read;
struct mvcc_values;
/* 0 done, ERR_AGAIN more to do in a later turn, ERR_COLD: mvcc_fetch_create(*values) for a job,
 * then again; else the answer, and the plan is ended. */
MUST_USE int machine_range_step(struct machine *m, struct mvcc_plan *plan,
                                struct mvcc_values **values);
MUST_USE int machine_txn_read(struct machine *m, const struct wire_txn_req *txn,
                              struct mvcc_txn_read **read, struct buf *response, int64_t *out_rev);

/* ---- the file (commit.c) ---- */

/* The newest view: what is in the file; a reference for the caller. */
struct backend_view *machine_view(struct machine *m);
/* Everything that was applied until now is in the file when machine_is_in_file(this position). */
uint64_t machine_position(const struct machine *m);
/* False: it is asked for, without waiting for the interval. */
bool machine_is_in_file(struct machine *m, uint64_t position);
/* The same for a raft index. */
bool machine_is_index_in_file(struct machine *m, raft_index index);
void machine_commit_soon(struct machine *m);
/* Begins a batch when there is something and it is time, or is_wanted. */
void machine_commit_maybe(struct machine *m, raft_index durable, bool is_wanted);
/* The batch that was begun, once; NULL: none. */
struct backend_batch *machine_batch_take(struct machine *m);
MUST_USE int machine_batch_done(struct machine *m, struct backend_batch *batch, int err);
/* Since when a batch is waited for too long; UINT64_MAX: none is. */
uint64_t machine_file_since_ms(const struct machine *m);
/* Time that does not count for it. */
void machine_file_pause(struct machine *m, uint64_t pause_ms);
/* As backend_squeeze: of this epoch. */
uint64_t machine_squeeze(struct machine *m);
MUST_USE int machine_squeezed(const struct machine *m, uint64_t number);
/* No batch, no values being read for an entry. */
bool machine_is_quiet(const struct machine *m);
/* A batch is under way. */
bool machine_is_committing(const struct machine *m);
/* All that was applied is in the file. */
bool machine_is_saved(const struct machine *m);
/* When something is due by time: a batch, a slice of compaction; UINT64_MAX: nothing. */
uint64_t machine_wake_ms(const struct machine *m);

/* ---- compaction (compact.c) ---- */

/* A step of one that was applied.  True: more to do at once.  *out_hash not NULL: a job runs it
 * over machine_view, then machine_compact_hashed. */
bool machine_compact_step(struct machine *m, struct mvcc_hash **out_hash);
/* Lets the current compaction proceed without its hash; a running hash job returns early. Does
 * nothing if no compaction waits for a hash. */
void machine_compact_skip_hash(struct machine *m);
void machine_compact_hashed(struct machine *m, int err);

/* ---- the index file (index.c) ---- */

struct machine_index_job;

/* After machine_compact_step.  Not NULL: a job runs it, then machine_index_ran. */
struct machine_index_job *machine_index_step(struct machine *m);
/* Work lane. */
MUST_USE int machine_index_run(struct machine_index_job *job);
void machine_index_ran(struct machine *m, int err);

/* ---- another database takes its place ---- */

/* From now on nothing is applied: what was pushed until now is part of the new one, which holds
 * everything up to index.  What comes behind it waits. */
void machine_freeze(struct machine *m, raft_index index);
bool machine_is_frozen(const struct machine *m);
/* The new one; the old epoch is the caller's again. */
void machine_replace(struct machine *m, struct epoch *epoch, raft_index applied, raft_term term);

/* ---- queries ---- */

struct apply *machine_state(const struct machine *m); /* alarms, versions, downgrade */
struct mvcc_store *machine_store(const struct machine *m);
struct backend *machine_backend(const struct machine *m);
struct lessor *machine_lessor(const struct machine *m);
struct auth_store *machine_auth(const struct machine *m);
struct membership *machine_members(const struct machine *m);
int64_t machine_rev(const struct machine *m);
/* How often the database was replaced. */
uint32_t machine_epoch(const struct machine *m);

#endif
