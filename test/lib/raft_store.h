/* SPDX-License-Identifier: Apache-2.0
 *
 * In-memory Raft storage for tests. It stands in for a member's WAL and snapshots.
 */
#ifndef TEST_LIB_RAFT_STORE_H
#define TEST_LIB_RAFT_STORE_H

#include "raft/raft.h"

/* An array of consecutive entries. It holds a reference to each entry's data. */
struct store_entries {
    struct raft_entry *data;
    size_t len;
    size_t cap;
};

struct raft_store {
    struct raft_hard_state hard;
    struct raft_entry_id base;
    struct store_entries entries;  /* starting at base.index + 1 */
    struct raft_snapshot snapshot; /* the initial or last installed snapshot */
};

/* Appends entries and takes a reference to their data. */
void store_entries_append(struct store_entries *to, const struct raft_entry *entries, size_t count);
/* Keeps the first `len` entries and releases the rest. */
void store_entries_truncate(struct store_entries *e, size_t len);
/* Releases all entries and frees the array. */
void store_entries_deinit(struct store_entries *e);

/* Initializes an empty log that follows the snapshot `start`. */
void raft_store_init(struct raft_store *s, const struct raft_snapshot *start);
/* Frees the log. */
void raft_store_deinit(struct raft_store *s);
/* Returns the last index, which is the base index if the log is empty. */
raft_index raft_store_last(const struct raft_store *s);
/* Appends entries, replacing any existing suffix from the first new index on. Skips compacted
 * indexes, and aborts on a gap. */
void raft_store_append(struct raft_store *s, const struct raft_entry *entries, size_t count);
/* Replaces the log with `snapshot`, unless the current snapshot is at least as new. */
void raft_store_install(struct raft_store *s, const struct raft_snapshot *snapshot);
/* Discards the entries up to and including `index`. */
void raft_store_compact(struct raft_store *s, raft_index index);
/* Returns the stored entries in [lo, hi) (borrowed) and their count. Returns NULL if `lo` is
 * compacted or beyond the last index. */
const struct raft_entry *raft_store_read(const struct raft_store *s, raft_index lo, raft_index hi,
                                         size_t *out_count);

#endif
