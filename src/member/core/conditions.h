/* SPDX-License-Identifier: Apache-2.0
 *
 * Core state that only the node, the driver and the integrity checks need, mostly for health
 * conditions (health/conditions.def).
 *
 * Thread: main.
 */
#ifndef CORE_CONDITIONS_H
#define CORE_CONDITIONS_H

#include <stdbool.h>

struct core;

/* Sets whether a peer holds other data and no majority decides which is right. While that is so,
 * the member sends its database to no peer, because a copy would count as an independent vote. */
void core_set_disputed(struct core *c, bool is_disputed);

/* Returns true if the WAL or the database file failed to grow. Unlike core_disk_is_full, this
 * ignores the disk reserve. */
bool core_is_short_of_space(const struct core *c);
/* Returns true while a physical compaction request or a hash request is waiting on this member. */
bool core_is_compaction_awaited(const struct core *c);

#endif
