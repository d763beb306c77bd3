/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides whether the change log after a base backup is complete.
 *
 * The caller verifies the segments of a plan one by one and adds each result. Every segment names
 * its predecessor. Two concurrent uploaders make the log a tree, so a target is restorable if the
 * chain from one segment that reaches it leads back to the base backup:
 *
 *     base 100 <- (90,120] <- (120,150] <- (150,150] <- (150,180]
 *                          <- (120,140]                 a second uploader
 *
 * Revision ranges alone would miss a deleted (150,150], which may hold a change to users. Restores
 * and the presence check share this code, so they agree.
 *
 * Thread: any. No I/O.
 * See docs/reference/backup-format.md; test/unit/backup/model_test.c.
 */
#ifndef BACKUP_REPOSITORY_CHAIN_H
#define BACKUP_REPOSITORY_CHAIN_H

#include "backup/repository/restore_plan.h"
#include "backup/repository/seal.h"

/* One listed segment and the link in its seal (backup/repository/seal.h). */
struct backup_chain_entry {
    struct backup_segment name;
    bool is_valid;
    bool has_previous;
    bool has_successor; /* set by backup_chain_verify */
    struct backup_segment previous;
    uint64_t previous_hash;
    uint64_t previous_index;
    uint64_t hash;
    uint64_t raft_index;
};

struct backup_chain {
    struct backup_base base;
    uint64_t base_index;                /* Raft index of the base backup; 0: unknown */
    struct backup_chain_entry *entries; /* in name order */
    size_t count;
    size_t cap;
    int64_t revision; /* valid objects cover every revision up to this one */
};

/* Starts an empty chain at `base`, whose Raft index is `base_index`. */
void backup_chain_init(struct backup_chain *c, const struct backup_base *base, uint64_t base_index);
/* Frees the entries. Safe on a zeroed struct. */
void backup_chain_deinit(struct backup_chain *c);

/* Builds the entry of a verified object.  `seal` NULL: the object is missing or rejected. */
struct backup_chain_entry backup_chain_entry_of(const struct backup_segment *name,
                                                const struct backup_seal *seal);
/* Appends an entry.  Entries are added in name order. */
void backup_chain_add(struct backup_chain *c, const struct backup_chain_entry *entry);
/* Returns the entry with this name, or NULL.  Valid until the next backup_chain_add. */
struct backup_chain_entry *backup_chain_find(const struct backup_chain *c,
                                             const struct backup_segment *name);

/* The recovery point that backup_chain_verify found. */
struct backup_chain_point {
    int64_t revision;
    int64_t time_s;
};

/* Checks that `p`, whose segments have all been added, can be restored exactly. On ERR_NOT_FOUND,
 * `error` describes the gap and *out is the newest recovery point before it. */
MUST_USE int backup_chain_verify(struct backup_chain *c, const struct backup_plan *p,
                                 struct backup_chain_point *out, struct buf *error);

#endif
