/* SPDX-License-Identifier: Apache-2.0
 *
 * Reference model of the key-value store, computed from committed entries only.
 *
 * Members and client responses are compared with this deliberately simple implementation. Entries
 * are applied in index order to an append-only list of records. Compaction only updates a number,
 * so the state at any revision stays available. Keys are searched linearly, because runs have few
 * of them.
 *
 * The model supports only what the simulator's clients send: no ignore_value and no compares over a
 * range. It owns the records and leases that it returns, and model_apply may move them.
 *
 * Thread: single-threaded. See client-api 2. Tests: test/unit/sim/model_test.c.
 */
#ifndef SIM_CHECKERS_MODEL_H
#define SIM_CHECKERS_MODEL_H

#include "base/arena.h"
#include "raft/types.h"
#include "wire/response.h"

struct auth_model;
struct model;

struct model_record {
    int64_t rev;
    uint32_t sub;
    bool is_delete;
    struct wire_kv kv; /* for a deletion, only key and mod_revision */
    size_t prev;       /* position of the key's previous record, or MODEL_NONE */
    raft_index index;  /* entry that wrote it */
};

#define MODEL_NONE SIZE_MAX

struct model_lease {
    int64_t id;
    int64_t ttl_s;
    bool is_alive;
    raft_index granted_index;
    raft_index revoked_index; /* 0 while the lease is alive */
};

/* Creates an empty model at revision 1. */
struct model *model_create(void);
/* Frees the model. */
void model_destroy(struct model *m);

/* Carries the contents into a restored cluster whose log starts with `index` membership entries. A
 * nonzero `bump` acts as --bump-revision with --mark-compacted. */
void model_restart(struct model *m, raft_index index, int64_t bump);
/* Applies the next committed entry. Returns false if no correct member could have written it. */
MUST_USE bool model_apply(struct model *m, const struct raft_entry *e);

/* Returns the current revision. */
int64_t model_rev(const struct model *m);
/* Returns the compacted revision, or -1 before the first compaction. */
int64_t model_compact_rev(const struct model *m);
/* Returns the index of the last applied entry. */
raft_index model_index(const struct model *m);
/* Returns the revision after the entry at `index`, which must not exceed model_index. */
int64_t model_rev_at(const struct model *m, raft_index index);
/* The same for the compacted revision. */
int64_t model_compact_rev_at(const struct model *m, raft_index index);
/* Returns a hash of all records up to `rev`. Equal histories have equal hashes. */
uint64_t model_digest_at(const struct model *m, int64_t rev);

/* Returns the number of records. */
size_t model_record_count(const struct model *m);
/* One put or deletion of one key. */
/* Returns record `i`, in revision order. */
const struct model_record *model_record(const struct model *m, size_t i);
/* Returns the position of the first record with a revision >= rev. */
size_t model_find(const struct model *m, int64_t rev);
/* Returns true if `k` is in the range. As in requests, an empty range_end means the single key and
 * "\0" means all keys from `key` on. */
bool model_in_range(struct slice key, struct slice range_end, struct slice k);
/* Returns the key's record as of `rev`, or NULL if it did not exist then. */
const struct model_record *model_get(const struct model *m, struct slice key, int64_t rev);
/* Writes up to `max` live records of the range at `rev` to `out`, in key order. Returns the total
 * count, which may exceed `max`. */
size_t model_range(const struct model *m, struct slice key, struct slice range_end, int64_t rev,
                   const struct model_record **out, size_t max);

/* Returns the latest lease with this ID, or NULL if it was never granted. */
const struct model_lease *model_lease(const struct model *m, int64_t id);
/* Returns the number of leases, including revoked ones. */
size_t model_lease_count(const struct model *m);
/* Returns lease `i`, in grant order. */
const struct model_lease *model_lease_at(const struct model *m, size_t i);

/* Returns true if a CORRUPT alarm is active. */
bool model_is_corrupt(const struct model *m);
/* Appends a request that deactivates one active alarm. Returns false if there is none. */
bool model_encode_disarm(const struct model *m, struct buf *body);
/* Returns true if this member's NOSPACE alarm is active. */
bool model_has_nospace(const struct model *m, uint64_t member_id);
/* Returns the last index at which a NOSPACE alarm was active, or 0. */
raft_index model_nospace_until(const struct model *m);

/* Returns the model of users and roles. */
const struct auth_model *model_auth(const struct model *m);

/* Three-way comparison: returns -1, 0 or 1. */
static inline int model_sign(int64_t a, int64_t b)
{
    return (a > b) - (a < b);
}

/* Returns true if all compares of `txn` hold at `rev`. */
bool model_compare(const struct model *m, const struct wire_txn_req *txn, int64_t rev);

#endif
