/* SPDX-License-Identifier: Apache-2.0
 *
 * Stops the core when the cluster replicates data of etcd's v2 API. See driver/v2_check.h.
 */
#ifndef CORE_V2_DATA_H
#define CORE_V2_DATA_H

#include "core/core.h"

/* etcd 3.6's text, which upgrade scripts look for. */
#define V2_DETECTED                                                                                \
    "detected disallowed custom content in v2store for stage --v2-deprecation=write-only"
#define V2_ADVICE                                                                                  \
    "Cairn cannot keep v2 data. With etcd 3.5, migrate and delete the v2 keys, users and roles, "  \
    "then force a raft snapshot (--snapshot-count=1). To discard them instead, start with "        \
    "--v2-deprecation=write-only-skip-check"

/* Handles v2 data in the committed entry or received snapshot at `index`. Returns true after
 * failing the core; the caller must not apply it. Returns false if it may be discarded. Thread:
 * main. */
MUST_USE bool v2_check_stop(struct core *c, raft_index index);

#endif
