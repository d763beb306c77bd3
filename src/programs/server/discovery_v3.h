/* SPDX-License-Identifier: Apache-2.0
 *
 * server/discovery_v3: v3 discovery: the members of a new cluster find each other through the keys of
 * another one, which may be etcd or Cairn.
 *
 *     /_etcd/registry/<token>/_config/size     how many members the new cluster has; the user's
 *     /_etcd/registry/<token>/members/<id>     name=url, written by each member that comes
 *
 * Design      Look whether there is room, write the own key, look again, then watch until there are
 *             as many as the size says.  Those with the lowest create revisions are the cluster, so
 *             all come to the same list, however many come at once.
 * Ownership   config keeps the list as its initial cluster.
 * Thread      main; runs the loop of env, for as long as the others are missing.
 * Limits      SCHEMA_MEMBERS_MAX members of a token.
 * Failure     ERR_* and etcd's text in *error when the token cannot be used.  What may pass (nobody
 *             answers, no permission yet) is tried again for ever, after 2 s, 4 s, ... 256 s.
 * See         cli.md 1.4; docs/operations.md; test/e2e/discovery_v3_test.py.
 */
#ifndef SERVER_DISCOVERY_V3_H
#define SERVER_DISCOVERY_V3_H

#include "config/config.h"

/* config.initial_cluster: this member alone before, the whole cluster after. */
MUST_USE int server_discover_v3(struct env *env, struct config *config, struct buf *error);

#endif
