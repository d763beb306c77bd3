/* SPDX-License-Identifier: Apache-2.0
 *
 * Core state that only the node, the driver, the backup, the autopilot and the integrity checks need, mostly for
 * health conditions (health/conditions.def).
 *
 * Thread: main.
 */
#ifndef CORE_CONDITIONS_H
#define CORE_CONDITIONS_H

#include <stdbool.h>
#include <stdint.h>

struct core;

/* Sets whether a peer holds other data and no majority decides which is right. While that is so,
 * the member sends its database to no peer, because a copy would count as an independent vote. */
void core_set_disputed(struct core *c, bool is_disputed);
/* Returns the state set by core_set_disputed. */
bool core_is_disputed(const struct core *c);
/* Records that this member's records up to `rev` matched those of the other members. */
void core_set_agreed_rev(struct core *c, int64_t rev);
/* Returns the highest such revision since the process started, or 0. */
int64_t core_agreed_rev(const struct core *c);

/* Returns true if the WAL or the database file failed to grow. Unlike core_disk_is_full, this
 * ignores the disk reserve. */
bool core_is_short_of_space(const struct core *c);
/* Returns true while a physical compaction request or a hash request is waiting on this member. */
bool core_is_compaction_awaited(const struct core *c);
/* Returns since when (env_mono_ms) member `id` has been continuously connected to this one, or 0 if
 * it is disconnected. */
uint64_t core_peer_connected_since_ms(const struct core *c, uint64_t id);

#endif
