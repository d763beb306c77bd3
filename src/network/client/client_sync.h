/* SPDX-License-Identifier: Apache-2.0
 *
 * Blocking calls for the command-line tools. They run the caller's event loop until the call
 * completes.
 *
 * Thread: the loop's own, but not from inside one of its callbacks.
 */
#ifndef CLIENT_CLIENT_SYNC_H
#define CLIENT_CLIENT_SYNC_H

#include "client/client.h"

/* Drives the event loop: run() handles events until a callback calls stop(). */
struct client_runner {
    void (*run)(void *arg);
    void (*stop)(void *arg);
    void *arg;
};

struct client_error {
    enum grpc_code code;
    bool is_deadline;
    struct buf text; /* as formatted by client_status_text */
    struct buf desc; /* the status message alone */
};

/* Initializes an empty error. */
void client_error_init(struct client_error *e);
/* Frees the error's texts. */
void client_error_deinit(struct client_error *e);

/* The fields have the same meaning as in struct client_call_options. */
struct client_request {
    const char *method;
    struct slice body;
    bool is_read;
    bool no_wait;
    uint64_t timeout_ms;
};

/* Makes a unary call and replaces the contents of `out` with the encoded response.
 *
 * Returns 0, the ERR_RPC_* code of a known etcd error, ERR_NET for any other status, or ERR_NOMEM.
 * On failure *error has the details. */
MUST_USE int client_sync_call(struct client *c, const struct client_runner *r,
                              const struct client_request *req, struct buf *out,
                              struct client_error *error);

/* Makes a server-streaming call and calls on_message for each message. A nonzero result of
 * on_message cancels the call and is returned. Other errors are as for client_sync_call. */
MUST_USE int client_sync_stream(struct client *c, const struct client_runner *r,
                                const struct client_request *req,
                                int (*on_message)(void *arg, struct slice msg), void *arg,
                                struct client_error *error);

/* Authenticates, and uses the token and the credentials for later calls. Also succeeds if the
 * cluster has authentication disabled. Errors are as for client_sync_call, or the scanner's for a
 * malformed response. */
MUST_USE int client_login(struct client *c, const struct client_runner *r, const char *user,
                          const char *password, uint64_t timeout_ms, struct client_error *error);

/* Logs the last connection failure, if any, as one warning in the form of etcd's client. Call it
 * after a timeout. */
void client_log_failure(const struct client *c, const char *method);

#endif
