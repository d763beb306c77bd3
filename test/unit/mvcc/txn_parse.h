/* SPDX-License-Identifier: Apache-2.0
 *
 * Parser of a compact text notation for Txn operations, used in table-driven tests.
 *
 *   pK      put K
 *   iK      put K with ignore_value
 *   lK7     put K with lease 7
 *   rK      range K
 *   dK      delete K
 *   dK-E    delete [K, E); an E of 0 stands for "\0"
 *   t[A|B]  nested txn without compares: success A, failure B
 *   e       operation without a request
 *
 * A key is one lowercase letter, or "_" for the empty key. Results are allocated in the arena, and
 * their keys point into the text.
 */
#ifndef TEST_TXN_PARSE_H
#define TEST_TXN_PARSE_H

#include "base/arena.h"
#include "wire/kv.h"

/* Parses operations up to ']', '|' or the end of the text, and advances `*text` to that point. */
struct wire_op *txn_parse(struct arena *a, const char **text, size_t *out_count);
/* Builds a txn with the given branches and no compares. */
struct wire_txn_req *txn_make(struct arena *a, const char *success, const char *failure);

#endif
