/* SPDX-License-Identifier: Apache-2.0
 *
 * Error codes for the whole product.
 *
 * A function that can fail returns 0 or a negative ERR_* code. After a failure, do not rely on its
 * output parameters unless its comment describes them. The codes come from two tables:
 * - err.def: system and format errors, from -1 downward.
 * - api/errors.def: errors that clients see (ERR_RPC_*), below -1000, each with its gRPC code and
 *   etcd's exact text.
 *
 * Library code returns errors without logging them. The caller that finally handles an error logs
 * it once. Thread: any.
 */
#ifndef BASE_ERR_H
#define BASE_ERR_H

#include <stdbool.h>

#include "base/assert.h"

/* Positive table positions, from which the negative codes below are derived. */
enum err_pos {
    ERR_POS_OK = 0,
#define ERR(name, text) ERR_POS_##name,
#include "base/err.def"
#undef ERR
};

enum {
#define ERR(name, text) ERR_##name = -(int)ERR_POS_##name,
#include "base/err.def"
#undef ERR
};

enum { ERR_RPC_FIRST_POS = 1000 };
enum err_rpc_pos {
    ERR_RPC_POS_NONE = ERR_RPC_FIRST_POS,
#define ETCD_ERR(name, code, text) ERR_RPC_POS_##name,
#include "api/errors.def"
#undef ETCD_ERR
    ERR_RPC_POS_END
};
enum {
#define ETCD_ERR(name, code, text) ERR_RPC_##name = -(int)ERR_RPC_POS_##name,
#include "api/errors.def"
#undef ETCD_ERR
};

/* gRPC status codes, with their values on the wire. */
enum grpc_code {
    GRPC_OK = 0,
    GRPC_CANCELLED = 1,
    GRPC_UNKNOWN = 2,
    GRPC_INVALID_ARGUMENT = 3,
    GRPC_DEADLINE_EXCEEDED = 4,
    GRPC_NOT_FOUND = 5,
    GRPC_ALREADY_EXISTS = 6,
    GRPC_PERMISSION_DENIED = 7,
    GRPC_RESOURCE_EXHAUSTED = 8,
    GRPC_FAILED_PRECONDITION = 9,
    GRPC_ABORTED = 10,
    GRPC_OUT_OF_RANGE = 11,
    GRPC_UNIMPLEMENTED = 12,
    GRPC_INTERNAL = 13,
    GRPC_UNAVAILABLE = 14,
    GRPC_DATA_LOSS = 15,
    GRPC_UNAUTHENTICATED = 16,
};

/* Returns the error's message, as used in logs and in grpc-message. Never NULL. */
const char *err_text(int err);
/* Returns the name of the constant, such as "ERR_IO". Never NULL. */
const char *err_name(int err);
/* Returns whether `err` is an ERR_RPC_* code. */
int err_is_rpc(int err);
/* Returns the gRPC code: OK for 0, the table's code for ERR_RPC_*, and UNKNOWN otherwise. */
enum grpc_code err_grpc_code(int err);
/* Returns the ERR_RPC_* code with this message, or 0. Details may follow a final colon. */
int err_rpc_from_text(const char *text, unsigned long len);

/* Returns true for ERR_NET and for its specific causes, such as ERR_NO_ROUTE. */
static inline bool err_is_network(int err)
{
    return err == ERR_NET || (err <= ERR_RESET && err >= ERR_NO_ADDRESS);
}

#endif
