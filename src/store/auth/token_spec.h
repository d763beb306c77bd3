/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses the value of --auth-token, "kind[,name=value]...". Private to auth.
 *
 * For the kinds "simple" and "", only the syntax of the parameters is checked.
 */
#ifndef AUTH_TOKEN_SPEC_H
#define AUTH_TOKEN_SPEC_H

#include "auth/jwt.h"
#include "auth/token.h"

/* Parses `spec`. For JWT, also reads the key files and sets `*out_jwt`. On ERR_INVALID, appends
 * etcd's message to `error`. As in etcd, the cause of "invalid auth options" is only logged. */
MUST_USE int token_spec_open(const char *spec, struct env_disk *disk, struct buf *error,
                             enum auth_token_kind *out_kind, struct jwt **out_jwt);

#endif
