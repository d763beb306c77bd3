/* SPDX-License-Identifier: Apache-2.0
 *
 * Queries the other members over the network before a member's first start. membership/join.h makes
 * the decisions.
 *
 * See peer-protocol 6.1, 6.2.
 */
#ifndef SERVER_JOIN_H
#define SERVER_JOIN_H

#include "membership/join.h"
#include "config/config.h"

/* Runs the event loop until every request has completed or timed out. On success, the caller frees
 * `out` with join_result_deinit. On an error, etcd's text is appended to `error`.
 * `is_etcd`: the program runs under etcd's name. Thread: main. */
MUST_USE int server_join(struct env *env, const struct config *config, bool is_etcd,
                         struct join_result *out, struct buf *error);

#endif
