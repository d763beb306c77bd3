/* SPDX-License-Identifier: Apache-2.0
 *
 * The replicated state machine of a member: applies committed entries to the database and serves
 * reads.
 *
 * The same entries produce the same keys, leases, users and members. The module knows nothing about
 * the log, the leader or the peers. Applied changes are readable immediately, and are written to
 * the file in batches, up to the index that the caller reports as durable in the WAL.
 *
 *     push -> next -> apply_begin -> apply -> advance ... -> seal -> batch -> file
 *                                      |-> range, txn, hash, view
 *
 * Invariants:
 * - I1: Entries are applied in index order, each exactly once.
 * - I2: No batch contains an index above the durable one.
 * - I3: While the state machine is frozen, nothing is applied or written.
 *
 * Ownership: the caller owns the db generation and keeps it open while it is in use here.
 * Thread: main. Blocking work (fetch, hash, batch, index job) is returned as a value for another
 * thread.
 * Errors: ERR_COLD means that a worker must read values first, ERR_AGAIN that the call must be
 * repeated, and ERR_RPC_* is for the client. Any other error must stop the member.
 * See docs/internals/storage.md; apply/apply.h; state_machine/db_generation.h;
 * test/unit/state_machine.
 */
#ifndef STATE_MACHINE_STATE_MACHINE_H
#define STATE_MACHINE_STATE_MACHINE_H

#include "apply/apply.h"
#include "state_machine/db_generation.h"
#include "mvcc/hash.h"

struct state_machine;

struct state_machine_config {
    uint64_t member_id;
    const struct compat_state *compat_version; /* must outlive the state machine */
    uint32_t max_learners;
    /* records per compaction batch; a large batch is split into slices */
    uint32_t compaction_batch;
    uint64_t compaction_sleep_ms; /* pause per batch, divided among its slices */
    bool ignore_unknown_members;  /* see apply_options */
    /* LeaseCheckpointPersist: persist regardless of the cluster version */
    bool has_persisted_checkpoints;
};

/* ---- lifecycle ---- */

/* Creates a state machine on a loaded generation that still has its schema. `applied` is the index
 * that the database contains, and `committed` >= applied is the WAL's commit index at startup. */
struct state_machine *state_machine_create(const struct state_machine_config *config,
                                           struct db_generation *generation, raft_index applied,
                                           raft_index committed);
/* Frees the state machine, but not its generation. */
void state_machine_destroy(struct state_machine *m);
/* Sets the monotonic time for the following calls. It must not decrease. */
void state_machine_set_time(struct state_machine *m, uint64_t now_ms);
/* Starts the shutdown: batches no longer wait for the interval, and compaction and other background
 * work stop. */
void state_machine_shutdown(struct state_machine *m);
/* Asserts the invariants. */
void state_machine_check(const struct state_machine *m);

/* ---- entries (apply.c) ---- */

/* Queues committed entries with consecutive indexes, and takes references to their buffers. */
void state_machine_push(struct state_machine *m, const struct raft_entry *entries, size_t count);
/* Returns the number of queued entries that are not applied yet. */
size_t state_machine_queue_len(const struct state_machine *m);
/* Raises the commit index, which may be ahead of the queue. A lower index is ignored. */
void state_machine_commit_to(struct state_machine *m, raft_index index);
/* Returns the next entry to apply, or NULL if the queue is empty, the write buffer is full (unless
 * an entry is partly applied), a fetch is in flight or the state machine is frozen. */
const struct raft_entry *state_machine_next(const struct state_machine *m);
/* Decodes a normal, non-empty entry, as apply_begin does. Call state_machine_apply next. */
MUST_USE int state_machine_apply_begin(struct state_machine *m, const struct raft_entry *e,
                                       uint64_t *out_id);
/* Applies the entry. `quota_bytes` includes the reserve (<= 0: none). `body` receives the response
 * and is NULL if no client is waiting.
 *
 * ERR_COLD: run mvcc_write_fetch on a worker, call state_machine_fetch_done, and repeat.
 * ERR_AGAIN: a large entry is partly applied; repeat in a later loop iteration. */
MUST_USE int state_machine_apply(struct state_machine *m, const struct raft_entry *e,
                                 int64_t quota_bytes, struct buf *body, struct apply_result *out);
/* Lets the entry continue after its fetch. */
void state_machine_fetch_done(struct state_machine *m);
/* Returns true while a fetch is in flight. */
bool state_machine_is_fetching(const struct state_machine *m);
/* Validates and applies a membership change. Returns 0, an ERR_RPC_* that rejects it, or a fatal
 * error. */
MUST_USE int state_machine_change_members(struct state_machine *m,
                                          const struct raft_conf_change *cc,
                                          enum member_effect *out);
/* Marks the entry from state_machine_next as applied, and removes it from the queue. */
void state_machine_advance(struct state_machine *m);
/* Ends a step: the changes applied so far may now be put into a batch. */
void state_machine_seal(struct state_machine *m);

/* Returns the index of the last applied entry. */
raft_index state_machine_applied(const struct state_machine *m);
/* Returns the term of the last applied entry. */
raft_term state_machine_applied_term(const struct state_machine *m);
/* Returns the highest index known to be committed. */
raft_index state_machine_committed(const struct state_machine *m);

/* ---- reads (read.c) ---- */

/* Authenticates a caller by token or certificate name. `caller` is NULL for the member itself. Sets
 * *out_revision to the auth revision, or 0 for the member itself. Returns 0 or an auth error. */
MUST_USE int state_machine_identify(struct state_machine *m, const struct auth_credentials *caller,
                                    struct auth_info *identity, uint64_t *out_revision);
/* Returns true if users or roles have changed since `revision`, so that an earlier authorization
 * may no longer hold. */
bool state_machine_is_auth_stale(const struct state_machine *m, uint64_t revision);

/* ---- commits (commit.c) ---- */

/* Returns a new reference to the view of the last commit. */
struct backend_view *state_machine_view(struct state_machine *m);
/* Returns the backend position that covers everything applied so far. */
uint64_t state_machine_position(const struct state_machine *m);
/* Returns true if the changes up to `position` are durable in the file. Otherwise requests a commit
 * without waiting for the batch interval. */
bool state_machine_poll_durable(struct state_machine *m, uint64_t position);
/* Like state_machine_poll_durable, for an applied Raft index. */
bool state_machine_poll_index_durable(struct state_machine *m, raft_index index);
/* Requests a commit without waiting for the batch interval. */
void state_machine_commit_soon(struct state_machine *m);
/* Prepares a batch of the changes up to the WAL's `durable` index, if one is due or `force` is set.
 * Does nothing while a batch is in flight or the state machine is frozen. */
void state_machine_commit_maybe(struct state_machine *m, raft_index durable, bool force);
/* Returns the prepared batch, once, or NULL. The caller runs backend_batch_commit on the backend
 * thread. */
struct backend_batch *state_machine_next_batch(struct state_machine *m);
/* Completes the batch, as backend_batch_finish does. An error is fatal. */
MUST_USE int state_machine_batch_done(struct state_machine *m, struct backend_batch *batch,
                                      int err);
/* Returns the time from which the batch in flight counts as stalled, or UINT64_MAX if there is
 * none. */
uint64_t state_machine_commit_deadline_ms(const struct state_machine *m);
/* Excludes `pause_ms` from the time that the batch in flight has taken. */
void state_machine_commit_deadline_extend(struct state_machine *m, uint64_t pause_ms);
/* Calls backend_defrag_request. The ID is valid for the current generation only. Not allowed after
 * state_machine_shutdown. */
uint64_t state_machine_defrag_request(struct state_machine *m);
/* See backend_defrag_result. */
MUST_USE int state_machine_defrag_result(const struct state_machine *m, uint64_t request_id);
/* Returns true if neither a batch nor a fetch is in flight. */
bool state_machine_is_io_idle(const struct state_machine *m);
/* Returns true while a batch is in flight. */
bool state_machine_is_committing(const struct state_machine *m);
/* Returns true if the state machine is not frozen and every sealed change has been handed to a
 * batch. */
bool state_machine_is_saved(const struct state_machine *m);
/* Returns when the next batch, compaction slice or index job is due, or UINT64_MAX. */
uint64_t state_machine_wake_ms(const struct state_machine *m);

/* ---- compaction (compact.c) ---- */

/* Runs one step of an applied compaction. Returns true if the next step can follow immediately. If
 * *out_hash is set, a worker must compute it over state_machine_view, followed by
 * state_machine_compact_hash_done. */
bool state_machine_compact_step(struct state_machine *m, struct mvcc_hash **out_hash);
/* Lets the current compaction proceed without its hash; a running hash job returns early. Does
 * nothing if no compaction waits for a hash. */
void state_machine_compact_skip_hash(struct state_machine *m);
/* Completes the hash job. `err` is the worker's result. */
void state_machine_compact_hash_done(struct state_machine *m, int err);

/* ---- key index file (index_file.c) ---- */

struct state_machine_index_job;

/* Returns a job for state_machine_index_run, or NULL. Call it after state_machine_compact_step. The
 * state machine owns the job. */
struct state_machine_index_job *state_machine_index_step(struct state_machine *m);
/* Writes a part of an index file, or deletes old files. Thread: worker pool. */
MUST_USE int state_machine_index_run(struct state_machine_index_job *job);
/* Completes the job's run with its result. A failure is logged and is not fatal. */
void state_machine_index_done(struct state_machine *m, int err);

/* ---- replacing the database ---- */

/* Stops applying and discards the queued entries, because a new database will contain everything up
 * to `index`. `index` must be above state_machine_committed. Later entries may be pushed and wait
 * in the queue. */
void state_machine_freeze(struct state_machine *m, raft_index index);
/* Returns true between freeze and replace. */
bool state_machine_is_frozen(const struct state_machine *m);
/* Switches to a new, loaded generation that still has its schema, and resumes. No batch or fetch
 * may be in flight. The caller remains responsible for closing the old generation. */
void state_machine_replace(struct state_machine *m, struct db_generation *generation,
                           raft_index applied, raft_term term);

/* ---- accessors (the pointers are valid until the database is replaced) ---- */

/* Returns the applier, which has the alarms, versions and downgrade state. */
struct apply *state_machine_applier(const struct state_machine *m);
/* Returns the MVCC store. */
struct mvcc_store *state_machine_store(const struct state_machine *m);
/* Returns the backend. */
struct backend *state_machine_backend(const struct state_machine *m);
/* Returns the lessor. */
struct lessor *state_machine_lessor(const struct state_machine *m);
/* Returns the auth store. */
struct auth_store *state_machine_auth(const struct state_machine *m);
/* Returns the cluster membership. */
struct membership *state_machine_members(const struct state_machine *m);
/* Returns the current revision. */
int64_t state_machine_rev(const struct state_machine *m);
/* Returns how many times the database has been replaced. */
uint32_t state_machine_generation(const struct state_machine *m);

#endif
