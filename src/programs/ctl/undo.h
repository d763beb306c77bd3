/* SPDX-License-Identifier: Apache-2.0
 *
 * ctl/undo: what brings keys back to an old state, and how it goes into transactions.
 *
 * Problem     Others write meanwhile, and a run may be cut off: nothing newer than what was seen
 *             may be lost, and a second run goes on where the first has ended.
 * Design      Both states come in the order of keys, and each key is judged by its value. Steps go
 *             in the order in which the keys were created: who owns is there before what it owns,
 *             or Kubernetes takes that away again. What has to go goes last, the other way round.
 *             A transaction asks for the mod revisions that were seen; if one has changed, nothing
 *             is written, and the answer says which.
 *
 *                 then  now
 *                  v     -      add
 *                  v     w      change back
 *                  v     v      the same
 *                  -     w      delete (not by undelete)
 *
 *             Keys with leases are left out: their leases cannot come back, and those that live
 *             belong to somebody who renews them.
 * Ownership   The plan owns its keys.
 * Thread      any. No I/O.
 * Limits      UNDO_TXN_OPS and UNDO_TXN_BYTES a transaction; a value above that goes alone.
 * See         test/unit/ctl/undo_test.c
 */
#ifndef CTL_UNDO_H
#define CTL_UNDO_H

#include "base/arena.h"
#include "wire/response.h"

enum { UNDO_TXN_OPS = 128, UNDO_TXN_BYTES = 1 << 20 };

/* ---- which keys ---- */

/* * stands for any bytes, / too; ? for one. */
bool undo_match(struct slice pattern, struct slice key);
/* What every key begins with that matches. */
struct slice undo_match_prefix(struct slice pattern);

/* ---- what is to be done ---- */

enum undo_kind { UNDO_ADD, UNDO_CHANGE, UNDO_DELETE, UNDO_KINDS };

struct undo_step {
    enum undo_kind kind;
    struct slice key;
    int64_t create_rev;       /* create revision: then, or of what is to go */
    int64_t expected_mod_rev; /* mod revision in the cluster; 0: it is not there */
    size_t bytes;             /* of key and value */
};

struct undo_plan {
    bool has_deletions; /* set by the caller: keys that were not there then have to go */
    struct undo_step *steps;
    size_t count;
    size_t cap;
    size_t kind_counts[UNDO_KINDS]; /* steps of each kind */
    size_t unchanged;
    size_t leased; /* left out */
    struct arena arena;
};

void undo_plan_init(struct undo_plan *p, bool has_deletions);
void undo_plan_deinit(struct undo_plan *p);
/* One key, as it was and as it is; NULL: it is not there. */
void undo_compare(struct undo_plan *p, const struct wire_kv *old, const struct wire_kv *current);
/* When all keys were compared. */
void undo_plan_sort(struct undo_plan *p);
/* "+ /registry/pods/prod/web  1204 bytes" */
void undo_step_format(const struct undo_step *s, struct buf *out);

/* ---- transactions ---- */

/* How many of the first steps go into one; at least 1 of 1. */
size_t undo_batch_size(const struct undo_step *steps, size_t count);
/* values: of the steps that have one, which are borrowed. */
void undo_txn_encode(const struct undo_step *steps, const struct slice *values, size_t count,
                     struct buf *out);
/* Of a transaction that was refused: moves the steps whose keys have changed behind the others;
 * returns how many others there are.  ERR_MALFORMED: no answer to it. */
MUST_USE int undo_partition_conflicts(struct undo_step *steps, size_t count,
                                      const struct wire_txn_resp *resp, size_t *out_remaining);

#endif
