/* SPDX-License-Identifier: Apache-2.0
 *
 * core/conditions: state that only the assembly and the driver exchange with the core, mostly for
 * health conditions.
 *
 * Thread      main loop.
 * See         health/conditions.def
 */
#ifndef CORE_CONDITIONS_H
#define CORE_CONDITIONS_H

#include <stdbool.h>

struct core;

/* Sets whether a peer holds other data and no majority decides which is right. While that is so,
 * the member sends its database to no peer, because a copy would count as an independent vote. */
void core_set_disputed(struct core *c, bool is_disputed);

/* The WAL or the database file could not grow. Unlike core_disk_is_full, this ignores the reserve. */
bool core_is_short_of_space(const struct core *c);
/* True while a physical compaction request or a hash request is waiting on this member. */
bool core_is_compaction_awaited(const struct core *c);

#endif
