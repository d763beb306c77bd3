/* SPDX-License-Identifier: Apache-2.0
 *
 * Plans the transactions that revert keys to an earlier state. It does no I/O.
 *
 * The caller passes each key of the old state, which is compared by value:
 *
 *     old  current
 *      v     -      add
 *      v     w      change back, or keep (UNDO_MISSING)
 *      v     v      unchanged
 *
 * Steps run by stage (undo_kube.h), and within a stage in order of creation.
 * Keys with leases are skipped: an expired lease cannot be restored, and a live one belongs to the
 * client that renews it.
 *
 * Other clients may write meanwhile, so each transaction compares the mod revisions that were
 * observed. If one differs, nothing is written, and the response identifies the key. An interrupted
 * run can be repeated. A transaction has at most UNDO_TXN_OPS steps and UNDO_TXN_BYTES bytes,
 * except that a larger value is sent alone. So is a Kubernetes object, because Kubernetes assumes
 * that no two objects share a revision.
 *
 * Thread: any. Tests: test/unit/ctl/undo_test.c.
 */
#ifndef CTL_BACKUP_UNDO_H
#define CTL_BACKUP_UNDO_H

#include "base/arena.h"
#include "wire/response.h"

enum { UNDO_TXN_OPS = 128, UNDO_TXN_BYTES = 1 << 20 };

/* ---- key patterns ---- */

/* Matches a key against a glob pattern. '*' matches any bytes including '/', and '?' matches one
 * byte. */
bool undo_match(struct slice pattern, struct slice key);
/* Returns the literal prefix of the pattern, which every matching key has. */
struct slice undo_match_prefix(struct slice pattern);

/* ---- the plan ---- */

/* Which keys a plan reverts. Each scope includes the previous one. */
enum undo_scope {
    UNDO_MISSING, /* keys that no longer exist */
    UNDO_CHANGED, /* keys that have another value */
};

/* The last two are never executed. UNDO_KEEP reports a changed key that is out of scope, and
 * UNDO_BLOCKED one that could harm the cluster (undo_hazard.c). */
enum undo_kind { UNDO_ADD, UNDO_CHANGE, UNDO_KEEP, UNDO_BLOCKED, UNDO_KINDS };

struct undo_step {
    enum undo_kind kind;
    struct slice key;
    int64_t create_rev;         /* of the old key */
    int64_t expected_mod_rev;   /* in the cluster; 0 if the key does not exist */
    size_t bytes;               /* key plus value */
    struct undo_object *object; /* NULL unless it is a Kubernetes object */
    const char *hazard;         /* why it must not be written, even with --overwrite; or NULL */
    unsigned stage;
    int64_t written_rev; /* set by the caller; 0 until the step is executed */
};

struct undo_plan {
    enum undo_scope scope;
    struct undo_step *steps;
    size_t count;
    size_t cap;
    size_t kind_counts[UNDO_KINDS];
    size_t unchanged;
    size_t leased; /* skipped because of a lease */
    struct arena arena;
};

/* Initializes an empty plan. */
void undo_plan_init(struct undo_plan *p, enum undo_scope scope);
/* Frees the plan and its copies of the keys. */
void undo_plan_deinit(struct undo_plan *p);
/* Compares the old and the current version of one key, and adds a step if needed. `current` is
 * NULL if the key no longer exists. */
void undo_compare(struct undo_plan *p, const struct wire_kv *old, const struct wire_kv *current);
/* Puts the steps in execution order, followed by those that are skipped. Call it after the last
 * undo_compare. */
void undo_plan_sort(struct undo_plan *p);
/* Returns the number of steps to execute. They are the first ones of a sorted plan. */
size_t undo_plan_writes(const struct undo_plan *p);
/* Appends a line such as "+ /registry/pods/prod/web  1204 bytes". */
void undo_step_format(const struct undo_step *s, struct buf *out);

/* ---- transactions ---- */

/* Returns how many leading steps fit into one transaction: at least 1 if count > 0. */
size_t undo_batch_size(const struct undo_step *steps, size_t count);
/* Appends the TxnRequest for a batch. values[i] is the value to write for steps[i]. */
void undo_txn_encode(const struct undo_step *steps, const struct slice *values, size_t count,
                     struct buf *out);
/* After a transaction whose comparisons failed, moves the steps whose keys have changed to the end,
 * and sets *out_remaining to the number of other steps. Returns ERR_MALFORMED if `resp` does not
 * match the batch or shows no changed key. */
MUST_USE int undo_partition_conflicts(struct undo_step *steps, size_t count,
                                      const struct wire_txn_resp *resp, size_t *out_remaining);

#endif
