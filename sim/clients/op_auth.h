/* SPDX-License-Identifier: Apache-2.0
 *
 * Generates auth requests, and checks the authorization result of every request.
 *
 * A wrong result fails the run. Thread: single-threaded. See sim/clients/op.h and sim/clients/auth_client.h.
 */
#ifndef SIM_CLIENTS_OP_AUTH_H
#define SIM_CLIENTS_OP_AUTH_H

#include "sim/clients/op.h"

/* Generates an Authenticate request. */
void login_draw(struct run *r, struct run_op *op);
/* Generates a user, role or permission request. While authentication is disabled, it favors the
 * steps needed to enable it. */
void auth_op_draw(struct run *r, struct run_op *op);

/* Checks the token in a login response and adds it to the run's pool. */
void login_check_response(struct run *r, struct run_op *op, struct slice response);
/* Checks that a successful request was permitted. `rev` is the revision of the response, or 0. */
void auth_op_check_success(struct run *r, struct run_op *op, int64_t rev);
/* If `err` is an authentication or authorization error, checks it and returns true. */
bool auth_op_check_error(struct run *r, struct run_op *op, int err);

#endif
