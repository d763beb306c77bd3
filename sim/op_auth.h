/* SPDX-License-Identifier: Apache-2.0
 *
 * sim/op_auth: requests about users and roles, and what users and roles have to say about any.
 *
 * Thread      One.
 * See         sim/op.h, sim/auth_client.h.
 */
#ifndef SIM_OP_AUTH_H
#define SIM_OP_AUTH_H

#include "sim/op.h"

void login_draw(struct run *r, struct run_op *op);
/* Towards a cluster with users, with authentication on; then anything. */
void auth_op_draw(struct run *r, struct run_op *op);

/* The token. */
void login_check_response(struct run *r, struct run_op *op, struct slice response);
/* rev: that the answer is about, or 0. */
void auth_op_check_success(struct run *r, struct run_op *op, int64_t rev);
/* True: it was refused for reasons of users and roles, and that was looked at. */
bool auth_op_check_error(struct run *r, struct run_op *op, int err);

#endif
