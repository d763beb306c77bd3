/* SPDX-License-Identifier: Apache-2.0
 *
 * Shared fixture of the mvcc tests. A `struct world` has a store on the fake backend and a naive
 * model, which is the list of all changes ever made.
 */
#ifndef TEST_STORE_MODEL_H
#define TEST_STORE_MODEL_H

#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include "base/err.h"
#include "base/prng.h"
#include "lease/lessor.h"
#include "lib/fake_backend.h"
#include "mvcc/hash.h"
#include "mvcc/mvcc.h"
#include "mvcc/txn.h"
#include "mvcc/watch.h"
#include "schema/compat_version.h"
#include "wire/response.h"

enum { WORLD_KEYS = 32, WORLD_VALUE_MAX = 40 };

struct change {
    int64_t main, sub;
    int key;
    bool is_delete;
    char value[WORLD_VALUE_MAX];
    int64_t lease, create_rev, version;
};

struct world {
    struct backend *backend;
    struct lessor *lessor;
    const struct compat_state *level;
    struct mvcc_store *store;
    struct prng prng;
    struct change *changes;
    size_t changes_len;
    size_t changes_cap;
    int64_t rev;
    int64_t compacted;
    size_t events;
    struct watchable_store *hub;            /* receives the store's events; may be NULL */
    void (*on_write_step)(struct world *w); /* called between the steps of a write; may be NULL */
    size_t partial_writes;                  /* times a write paused between steps */
    size_t fetches;
    struct buf body;
    struct arena arena;
};

/* Creates an empty store with the newest compatibility version. */
void world_init(struct world *w, uint64_t seed);
/* Creates an empty store with the given compatibility version. */
void world_init_level(struct world *w, uint64_t seed, enum compat_version level);
/* Frees everything, and asserts that no record reference has leaked. */
void world_deinit(struct world *w);
struct slice world_key(int i); /* test key i; sorted by i, in static storage */

/* ---- the model ---- */

/* Returns the change that is visible for `key` at `rev`, or NULL if the key does not exist
 * there. */
const struct change *model_at(const struct world *w, int key, int64_t rev);
/* Records a change at revision (main, *sub) and increments `*sub`. */
void model_add(struct world *w, int64_t main, int64_t *sub, int key, bool is_delete,
               const char *value, int64_t lease);
/* Collects the keys [from, to) at `rev` in key order. Returns their count. */
size_t model_range(const struct world *w, int from, int to, int64_t rev,
                   const struct change *out[WORLD_KEYS]);
/* Returns whether `kv` is the key-value pair that the change `c` wrote. */
bool kv_equals_change(const struct wire_kv *kv, const struct change *c);

/* ---- operations ---- */

/* Applies a Put to the store (not the model), and fetches the uncached values that it needs.
 * Returns the client's error. The response is in `w->body`. */
int world_put(struct world *w, const struct wire_put_req *req);
/* Like world_put, for a DeleteRange. */
int world_delete(struct world *w, const struct wire_delete_req *req);
/* Like world_put, for a Txn. A read-only txn is also run incrementally, and the results are
 * compared. */
int world_txn(struct world *w, const struct wire_txn_req *req, int64_t *out_rev);
/* Returns whether a write whose step returned `err` is incomplete. If so, checks that readers cannot
 * see any of it, and runs its fetch. */
bool world_write_continues(struct world *w, int err);
/* Applies a random put, delete or lease operation to the store and the model, and checks the
 * response. */
void world_random_step(struct world *w);
/* Compacts at `rev` and runs the compaction to completion. */
void world_compact(struct world *w, int64_t rev);
/* Computes the hash that a new compaction waits for. */
void world_compact_hash(struct world *w);
/* Completes all pending compactions and their hashes, removing at most `records_max` records per
 * step. */
void world_compact_finish(struct world *w, size_t records_max);
/* Returns HashKV at `rev` (0: the current revision). */
struct mvcc_hash_value world_hash(struct world *w, int64_t rev);
/* Checks the invariants, and that the index equals one rebuilt from the records. */
void world_check(struct world *w);
/* Replaces the store and the lessor with ones restored from the backend. */
void world_restart(struct world *w);
/* Builds and sorts a range plan, fetching values as needed. On success the caller ends the plan. */
int world_plan(struct world *w, const struct wire_range_req *req, struct mvcc_plan *plan);
/* Writes a complete Range response to the empty buffer `out`, in chunks of up to `sink_max` bytes.
 * Uncached parts are read through slices. */
int world_range(struct world *w, const struct wire_range_req *req, size_t sink_max,
                struct buf *out);

#endif
