/* SPDX-License-Identifier: Apache-2.0
 *
 * Unrestricted access to the components of the core's database, for the driver.
 *
 * The driver is the core's I/O half. It scrubs and defragments the backend, and attaches the
 * watchable store. tools/check/layers.py rejects this header in every other module. Tests and the
 * simulator's checkers may include it. All other callers use core/db_access.h.
 *
 * Ownership: the pointers are borrowed, and become invalid when a snapshot replaces the database
 * (core_ready.db_replaced).
 * Thread: main.
 */
#ifndef CORE_COMPONENTS_H
#define CORE_COMPONENTS_H

#include "core/core.h"

/* Returns the MVCC store. */
struct mvcc_store *core_store(struct core *c);
/* Returns the database backend. */
struct backend *core_backend(struct core *c);
/* Returns the lessor. */
struct lessor *core_lessor(struct core *c);
/* Returns the auth store. */
struct auth_store *core_auth(struct core *c);

#endif
