/* SPDX-License-Identifier: Apache-2.0
 *
 * Naive model of etcd's key index, the reference for the property tests. Each key has a list of
 * generations, and each generation a list of revisions (storage-formats 6.2-6.5).
 */
#ifndef TEST_INDEX_MODEL_H
#define TEST_INDEX_MODEL_H

#include <stdbool.h>
#include <stdint.h>

enum { MODEL_KEYS_MAX = 64, MODEL_GENS_MAX = 64, MODEL_REVS_MAX = 256 };

struct model_rev {
    int64_t main;
    int64_t sub;
    uint32_t len;
    int64_t lease;
};

struct model_gen {
    int64_t create_rev;
    int64_t version;
    int count;
    struct model_rev revs[MODEL_REVS_MAX];
};

struct model_key {
    int gens; /* 0 if the key is unknown */
    struct model_gen gen[MODEL_GENS_MAX];
};

struct model_state {
    int64_t main, sub, create_rev, version;
    uint32_t len;
    int64_t lease;
};

/* Appends a revision to the key's current generation. */
void model_put(struct model_key *k, struct model_rev rev);
/* Appends a tombstone and starts a new, empty generation. The key must be live. */
void model_tombstone(struct model_key *k, struct model_rev rev);
/* Returns the key's state at revision `at`, or false if the key does not exist there. */
bool model_get(const struct model_key *k, int64_t at, struct model_state *out);
/* Restores the first record of a key. */
void model_restore(struct model_key *k, struct model_rev rev, int64_t create_rev, int64_t version);
/* Finds the generation and revision index that etcd's doCompact selects. The index is -1 if there
 * is none. */
void model_find(const struct model_key *k, int64_t at, int *out_gen, int *out_idx);
/* Compacts the key at revision `at`. */
void model_compact(struct model_key *k, int64_t at);
/* Returns the revision in the HashKV keep set at `at`, or false if there is none. */
bool model_keep(const struct model_key *k, int64_t at, struct model_rev *out);
/* Returns whether the key currently exists. */
bool model_is_live(const struct model_key *k);

#endif
