/* SPDX-License-Identifier: Apache-2.0
 *
 * Hash table of tokens with least-recently-used (LRU) eviction. Private to auth.
 *
 * It stores up to a million simple tokens, or the cache of verified JWTs. Simple tokens all have
 * the same TTL, so their LRU order is also their expiry order.
 *
 * The table uses chaining and a secret seed. Clients choose the strings that are looked up, but not
 * those that are inserted, which are random or signed. They therefore cannot create long chains.
 *
 * Invariants:
 * K1  The buckets and the LRU list contain the same entries.
 * K2  bucket_count is a power of two, and count <= count_max.
 *
 * The table owns its entries and copies their strings. Thread: main.
 */
#ifndef AUTH_TOKEN_TABLE_H
#define AUTH_TOKEN_TABLE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"
#include "base/slice.h"

struct token_entry {
    struct list_node node;    /* in the LRU list, oldest first */
    struct token_entry *next; /* in the same bucket */
    struct slice text;        /* `text` and `user` are stored after this struct */
    struct slice user;
    uint64_t hash;
    uint64_t expiry_ms;     /* monotonic for simple tokens, wall clock for JWTs */
    uint64_t not_before_ms; /* JWT only: the nbf claim */
    uint64_t revision;      /* JWT only */
};

struct token_table {
    struct token_entry **buckets;
    size_t bucket_count;
    size_t count;
    size_t count_max;
    uint64_t seed;
    struct list lru;
};

/* Initializes a table for at most `count_max` > 0 tokens. */
void token_table_init(struct token_table *t, size_t count_max, uint64_t seed);
/* Frees the entries and the buckets. */
void token_table_deinit(struct token_table *t);
/* Inserts a token as the most recently used one. Replaces an entry with the same text, or else
 * evicts the oldest if the table is full. */
struct token_entry *token_table_put(struct token_table *t, struct slice text, struct slice user);
/* Returns the entry for `text`, or NULL. */
struct token_entry *token_table_find(const struct token_table *t, struct slice text);
/* Marks `e` as the most recently used entry. */
void token_table_touch(struct token_table *t, struct token_entry *e);
/* Removes and frees `e`. */
void token_table_remove(struct token_table *t, struct token_entry *e);
/* Removes all entries. */
void token_table_clear(struct token_table *t);
/* Asserts K1 and the size limit. */
void token_table_check(const struct token_table *t);

#endif
