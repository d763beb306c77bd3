/* SPDX-License-Identifier: Apache-2.0
 *
 * A running member in a real process. It adds metrics, systemd notification, TLS certificate
 * rotation, the audit log and memory management to a node (node/node.h).
 *
 * Thread: main. See cli.md 1.6-1.9; client-api 4.1, 4.6; test/e2e.
 */
#ifndef PROCESS_SERVER_H
#define PROCESS_SERVER_H

#include "node/node.h"
#include "config/config.h"

struct server;
struct server_tls;

/* The operating system's functions, for node_config.host. */
extern const struct node_host server_host;

/* Opens the member, binds its sockets and starts it. The env is borrowed. On an error, `error` has
 * the reason.
 *
 * on_end(arg, rc) is called once when the member has stopped. `rc` is 1 after a fatal error and 0
 * otherwise. Call server_destroy afterwards. */
MUST_USE int server_create(const struct server_config *config, void (*on_end)(void *arg, int rc),
                           void *arg, struct server **out, struct buf *error);
/* Starts a graceful shutdown; on_end follows. */
void server_stop(struct server *s);
/* Returns true if the server stopped itself for a restore, or for a standby's reseed or promotion. */
bool server_must_restart(const struct server *s);
/* Returns the fatal error that has stopped the member, or 0, and appends its text. */
int server_failure(const struct server *s, struct buf *error);
/* Returns true if the server stopped because its member was removed from the cluster. */
bool server_is_removed(const struct server *s);
/* Handles SIGHUP: reloads the TLS files and reopens the audit log. */
void server_reload(struct server *s);
/* Returns the effective quota in bytes, or a negative value if there is none. */
int64_t server_quota_bytes(const struct server *s);
/* Returns the member's ID. */
uint64_t server_member_id(const struct server *s);
/* Closes the files and frees the server, after on_end. */
void server_destroy(struct server *s);

/* Sends READY=1 to systemd and logs it (cli.md 1.9). */
void server_notify_init(void);

/* Exit status of the child process that verifies the backup. */
enum server_verify_exit {
    SERVER_VERIFY_DONE, /* the result is in the repository */
    SERVER_VERIFY_ERROR,
    SERVER_VERIFY_NO_SPACE,
    SERVER_VERIFY_NO_MEMORY,
};

#endif
