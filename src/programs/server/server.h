/* SPDX-License-Identifier: Apache-2.0
 *
 * server/server: a member in a process: what node/node has not and a simulated world needs
 * not: metrics, systemd, TLS files that are renewed.
 *
 * Ownership   server_create .. server_destroy; the env is the caller's. Thread main loop.
 * Failure     server_create: ERR_* and a text for the log; later on_end(code).
 * See         cli.md 1.6-1.9; client-api 4.1, 4.6; test/e2e.
 */
#ifndef SERVER_SERVER_H
#define SERVER_SERVER_H

#include "node/node.h"
#include "config/config.h"

struct server;
struct server_tls;

/* For node_config. */
extern const struct node_host server_host;

/* on_end(arg, rc) once: 0 after server_stop, 1 after a fatal failure; then destroy. */
MUST_USE int server_create(const struct server_config *config, void (*on_end)(void *arg, int rc),
                           void *arg, struct server **out, char text[DRIVER_TEXT_BYTES]);
void server_stop(struct server *s);
/* SIGHUP: reads the TLS files again now. */
void server_reload(struct server *s);
/* The flag of the quota says something else now, perhaps. */
void server_quota_reload(struct server *s, int64_t quota_bytes);
/* The one that rules; < 0: none. */
int64_t server_quota_bytes(const struct server *s);
uint64_t server_member_id(const struct server *s);
void server_destroy(struct server *s);

/* Tells systemd that the program serves, and the log (cli.md 1.9). */
void server_notify_init(void);

/* Exit status of the child process that verifies the backup. */
enum server_verify_exit {
    SERVER_VERIFY_DONE, /* the result is in the repository */
    SERVER_VERIFY_ERROR,
    SERVER_VERIFY_NO_SPACE,
    SERVER_VERIFY_NO_MEMORY,
};

#endif
