/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses the KV commands of golden scripts (test/data/README.md) into requests. The results point
 * into `cmd` and `a`. A mistake in the script ends the program.
 */
#ifndef TEST_LIB_SCRIPT_REQUESTS_H
#define TEST_LIB_SCRIPT_REQUESTS_H

#include "script.h"
#include "wire/kv.h"

enum { SCRIPT_OPS_MAX = 8 }; /* compares, and operations per branch */

/* Returns the number in the option `key`, or 0 if it is absent. */
int64_t script_option(const struct script_cmd *cmd, const char *key);
/* Returns the index of `word` in `words`, which ends with NULL. */
int32_t script_choice(const struct script_cmd *cmd, const char *word, const char *const *words);
/* Returns the range end that the option `end` or `prefix` gives for `key`, or SLICE_NULL. */
struct slice script_parse_end(struct arena *a, const struct script_cmd *cmd, struct slice key);
/* Parses `get KEY`. */
struct wire_range_req script_parse_get(struct arena *a, const struct script_cmd *cmd);
/* Parses `put KEY VALUE`. */
struct wire_put_req script_parse_put(const struct script_cmd *cmd);
/* Parses `del KEY`. */
struct wire_delete_req script_parse_del(struct arena *a, const struct script_cmd *cmd);
/* Parses the input lines of `txn`. */
struct wire_txn_req script_parse_txn(struct arena *a, const struct script_cmd *cmd);

#endif
