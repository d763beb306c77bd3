/* SPDX-License-Identifier: Apache-2.0
 *
 * Implements gofail's environment variables and HTTP protocol, for fault injection in tests.
 *
 *     GOFAIL_FAILPOINTS='name=terms;name=terms'    armed at startup
 *     GOFAIL_HTTP=host:port                        GET / (list), GET /name, GET /name/count,
 *                                                  PUT /name (terms), PUT /failpoints (several),
 *                                                  DELETE /name
 *
 * The port has its own thread and event loop, so that a failpoint that sleeps on the main thread
 * can still be disarmed. A PUT takes effect only after its response is sent, so that a client that
 * arms a panic still gets the response.
 *
 * Thread: main, before other threads start and after they have ended. See docs/internals/failpoints.md;
 * github.com/etcd-io/gofail, runtime/http.go; test/e2e.
 */
#ifndef PROCESS_FAILPOINT_H
#define PROCESS_FAILPOINT_H

#include "env/env.h"

struct failpoint_server;

/* Arms the initial failpoints and starts the HTTP server. Sets `*out` to NULL if neither variable
 * is set. An initial failpoint with an unknown name or invalid terms is only logged.
 *
 * Returns ERR_INVALID or a listen error, with the reason appended to `error`. The program must then
 * exit, or a test would pass without its faults. */
MUST_USE int failpoint_open(struct env *env, struct failpoint_server **out, struct buf *error);
/* Stops the HTTP server and frees `s`, which may be NULL. */
void failpoint_close(struct failpoint_server *s);

#endif
