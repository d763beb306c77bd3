/* SPDX-License-Identifier: Apache-2.0
 *
 * The in-memory Raft log, with its stable, committed and applied positions.
 *
 *          base     mem_first        applied   applying   committed      last
 *   ........|..........|.................|.........|..........|............|
 *   compacted  evicted    <- in memory, contiguous in one array ->
 *
 *   [.., unstable_first)               durable
 *   [unstable_first, unwritten_first)  being written
 *   [unwritten_first, last]            not yet returned in a Ready
 *
 * This file combines log.go and log_unstable.go of etcd's raft. One array holds both stable and
 * unstable entries, so any range is one pointer and a batch is never copied twice. When the array's
 * end is reached, the entries move to its front, at an amortized cost of less than one move per
 * entry.
 *
 * Durable entries are evicted: applied ones when the log exceeds `bytes_max`, and the others when
 * it exceeds that by `backlog_bytes_max`. `mem_first` then passes `applied`. Terms remain known:
 * terms never decrease along a log, so they are stored as runs of (first index, term), at most one
 * per election.
 *
 * Adjacent entries with the same owner share one rcbuf reference, because reference counting is an
 * atomic operation. When an entry leaves the log, its reference goes to
 * raft_outbox_defer_release(), since a queued message may still point to its payload.
 *
 * Invariants:
 * L1  base.index <= applied <= applying <= committed <= last. While a snapshot is pending, applied
 *     and applying may be below base.index.
 * L2  Nothing is evicted while a snapshot is pending.
 * L3  mem_first <= unstable_first <= unwritten_first <= last + 1.
 * L4  Indexes are contiguous, the runs match the entries, and `bytes` is their total size.
 */
#ifndef RAFT_LOG_H
#define RAFT_LOG_H

#include "raft/trace.h"

struct raft_outbox;

/* Consecutive entries of one term, from index `first` to the start of the next run. */
struct raft_term_run {
    raft_index first;
    raft_term term;
};

struct raft_log {
    struct raft_entry *array; /* array[head] is the entry at mem_first */
    size_t cap;
    size_t head;
    size_t len;
    raft_index mem_first;
    struct raft_entry_id base; /* last compacted entry */
    size_t bytes;              /* sum of raft_entry_memory() over the array */
    size_t bytes_max;
    uint64_t backlog_bytes_max; /* 0 = unlimited */
    raft_index evicted_conf;    /* no conf change after this index was evicted */
    bool is_reading;            /* evicted entries are being read for applying */

    struct raft_term_run *runs; /* runs[0].first <= base.index + 1 */
    size_t run_count;
    size_t run_cap;

    raft_index committed;
    raft_index applying; /* last index returned in a Ready for applying */
    raft_index applied;
    uint64_t applying_bytes; /* encoded size of (applied, applying]; inexact after eviction */
    uint64_t applying_bytes_max;
    bool applying_paused; /* true until more entries are reported applied */

    raft_index unstable_first;
    raft_index unwritten_first;
    bool has_snapshot;        /* a received snapshot is not installed yet */
    bool snapshot_is_written; /* it was already returned in a Ready */
    struct raft_snapshot snapshot;

    struct raft_outbox *outbox; /* receives the references of removed entries */
    const struct raft_tracer *tracer;
};

/* Initializes an empty log that starts after `base`. `applying_bytes_max` must be positive. The
 * caller sets `outbox` and `tracer` afterwards. */
void raft_log_init(struct raft_log *l, struct raft_entry_id base, size_t bytes_max,
                   uint64_t applying_bytes_max);
/* Releases all entries and frees the arrays. */
void raft_log_deinit(struct raft_log *l);

/* ---- queries ---- */
/* Returns the last index, which is base.index if the log is empty. */
raft_index raft_log_last(const struct raft_log *l);
/* Returns the term and index of the last entry. */
struct raft_entry_id raft_log_last_id(const struct raft_log *l);
/* Looks up the term of entry `index`. Returns false outside [base.index, last]. */
bool raft_log_term_at(const struct raft_log *l, raft_index index, raft_term *out_term);
/* Returns the term of entry `index`, or 0 if it is unknown. */
raft_term raft_log_term_or_zero(const struct raft_log *l, raft_index index);
/* Returns true if the log has an entry with this index and term. */
bool raft_log_matches(const struct raft_log *l, struct raft_entry_id id);
/* Returns true if entry `id` of the current leader provably conflicts with the locally committed
 * log, which means that the two histories have diverged. For a compacted index, only a term above
 * base.term proves that. A term of 0 means "unknown" (etcd 3.5 sends it) and never conflicts. */
bool raft_log_conflicts_with_committed(const struct raft_log *l, struct raft_entry_id id);
/* Returns true if a log that ends at `last` is at least as up to date as this one (Raft paper
 * 5.4.1). */
bool raft_log_is_up_to_date(const struct raft_log *l, struct raft_entry_id last);
/* Returns the entry at `index`, which must be in memory. */
struct raft_entry *raft_log_at(const struct raft_log *l, raft_index index);
/* Returns the largest index <= `index` whose term is <= `term` or unknown. Sets `*out_term` to that
 * term, or to 0 if it is unknown. Matches etcd's findConflictByTerm. */
raft_index raft_log_find_by_term(const struct raft_log *l, raft_index index, raft_term term,
                                 raft_term *out_term);
/* Returns how many entries of [lo, hi) fit into `bytes_max` encoded bytes; at least one unless the
 * range is empty. */
size_t raft_log_limit(const struct raft_log *l, raft_index lo, raft_index hi, uint64_t bytes_max);
/* Returns true if the log exceeds bytes_max by more than `factor` times backlog_bytes_max. */
bool raft_log_exceeds_backlog(const struct raft_log *l, unsigned factor);
/* Returns the last index that may be applied. */
raft_index raft_log_appliable(const struct raft_log *l, bool allow_unstable);
/* Returns true if the next entries to apply must be read from the WAL now. */
bool raft_log_needs_read(const struct raft_log *l);
/* Returns true if some entries are not durable yet. */
bool raft_log_has_unstable(const struct raft_log *l);

/* Fills an empty log with evicted entries up to `last`. See raft_boot.outline_last. */
void raft_log_load_outline(struct raft_log *l, const struct raft_entry *entries, size_t count,
                           raft_index last);
/* Returns `count` slots after the last entry. The caller fills them, including index and term, and
 * calls raft_log_publish(). Invalidates earlier entry pointers. */
struct raft_entry *raft_log_reserve(struct raft_log *l, size_t count);
/* Adds `count` reserved slots to the log and takes references to their payloads. */
void raft_log_publish(struct raft_log *l, size_t count);
/* Appends validated entries, first truncating the log at entries[0].index, which must be above the
 * commit index. Takes references to the payloads. */
void raft_log_append(struct raft_log *l, const struct raft_entry *entries, size_t count);
/* Returns the index of the first of `entries` that is missing or has a different term in the log,
 * or 0 if all are present. */
raft_index raft_log_find_conflict(const struct raft_log *l, const struct raft_entry *entries,
                                  size_t count);
/* Discards the whole log and makes `snapshot` the pending snapshot. Its index must be above the
 * commit index. */
void raft_log_restore(struct raft_log *l, const struct raft_snapshot *snapshot);

/* Advances the commit index to `index`. A lower index is ignored. */
void raft_log_commit_to(struct raft_log *l, raft_index index);
/* Returns the next committed entries to apply, within applying_bytes_max. Returns NULL and a count
 * of 0 if there are none. `allow_unstable` includes entries that are not durable locally. */
const struct raft_entry *raft_log_next_committed(const struct raft_log *l, bool allow_unstable,
                                                 size_t *out_count);
/* Returns true if raft_log_next_committed() would return entries. */
bool raft_log_has_next_committed(const struct raft_log *l, bool allow_unstable);
/* Records that the entries up to `index` were returned for applying. */
void raft_log_accept_applying(struct raft_log *l, raft_index index, bool allow_unstable);
/* Advances the applied index. Returns the payload bytes of the newly applied entries. */
uint64_t raft_log_applied_to(struct raft_log *l, raft_index index);
/* Records that all unstable entries and the pending snapshot were passed to storage. */
void raft_log_accept_unstable(struct raft_log *l);
/* Marks the entries up to `id` as durable. Does nothing if that entry was replaced in the
 * meantime. */
void raft_log_stable_to(struct raft_log *l, struct raft_entry_id id);
/* Clears the pending snapshot if its index is `index`. */
void raft_log_snapshot_installed(struct raft_log *l, raft_index index);

/* Discards the entries up to `index`, including their terms. They must be applied and durable. */
void raft_log_compact_to(struct raft_log *l, raft_index index);
/* Evicts durable entries, oldest first, while the log exceeds its limits. */
void raft_log_maybe_evict(struct raft_log *l);

/* Asserts L1 to L3 in constant time. Runs for every Ready. */
void raft_log_check_order(const struct raft_log *l);
/* Asserts L1 to L4. Visits every entry in memory. */
void raft_log_check(const struct raft_log *l);

/* Returns the size of `e` as a raftpb.Entry with all scalar fields present. */
uint64_t raft_entry_encoded_size(const struct raft_entry *e);
/* Returns the memory charged to `e`. The struct counts twice because the array may be half
 * empty. */
static inline size_t raft_entry_memory(const struct raft_entry *e)
{
    return 2 * sizeof(*e) + e->data.len;
}

#endif
