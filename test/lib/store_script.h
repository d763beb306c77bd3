/* SPDX-License-Identifier: Apache-2.0
 *
 * Interpreter for golden scripts of the MVCC store, its watchers and its leases. It runs one store
 * on the fake backend, with a clock that advances only on command. After each command it delivers
 * all pending watch events. test/data/README.md lists the commands.
 */
#ifndef TEST_LIB_STORE_SCRIPT_H
#define TEST_LIB_STORE_SCRIPT_H

#include "test/lib/script.h"

/* Runs one script on an empty store. This is a script_runner. */
int store_script_run(const char *path, bool may_rewrite);

#endif
