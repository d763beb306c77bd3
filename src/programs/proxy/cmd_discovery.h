/* SPDX-License-Identifier: Apache-2.0
 *
 * proxy/cmd_discovery: members out of SRV records (--discovery-srv).  Blocks: for starts only.
 *
 * Failure     PROXY_RC_ERROR with the text on stderr when no record is found.  Members that are
 *             found but not to be trusted are left out with a warning; when none is left, those of
 *             --endpoints count, as in etcd.
 * See         cli.md 1.10; test/e2e/discovery_test.py.
 */
#ifndef PROXY_CMD_DISCOVERY_H
#define PROXY_CMD_DISCOVERY_H

#include "proxy/cmd.h"
#include "base/strv.h"
#include "proxy/targets.h"

/* The same members twice: as URLs, and as host:port with what their records say. */
struct proxy_discovered {
    struct strv urls;
    struct proxy_targets targets;
};

/* Nothing is found without --discovery-srv.  ca: file, "" for the system's. */
MUST_USE int proxy_discover(struct proxy_program *p, const char *ca, struct proxy_discovered *out);
void proxy_discovered_deinit(struct proxy_discovered *f);

#endif
