/* SPDX-License-Identifier: Apache-2.0
 *
 * v3 discovery: the members of a new cluster find each other through the keys of another etcd or
 * Cairn cluster.
 *
 *     /_etcd/registry/<token>/_config/size     the size of the new cluster; set by the operator
 *     /_etcd/registry/<token>/members/<id>     name=url; written by each member
 *
 * A member checks that the cluster is not full, writes its key, checks again, and then watches
 * until enough members have registered. Those with the lowest create revisions form the cluster, so
 * all members compute the same list even if too many register at once. At most SCHEMA_MEMBERS_MAX
 * members are read per token.
 *
 * See cli.md 1.4; test/e2e/members/discovery_v3_test.py.
 */
#ifndef PROCESS_DISCOVERY_V3_H
#define PROCESS_DISCOVERY_V3_H

#include "config/config.h"

/* Registers this member and runs the event loop until all members are known.
 * config->initial_cluster names only this member on entry, and the whole cluster on success.
 *
 * Transient errors (no response, no permission yet) are retried forever, after 2 s, 4 s, ... 256
 * s. If the token cannot be used, the endpoints or TLS files are invalid, or the initial login
 * fails, returns an error and appends etcd's text to `error`. Thread:
 * main. */
MUST_USE int server_discover_v3(struct env *env, struct config *config, struct buf *error);

#endif
