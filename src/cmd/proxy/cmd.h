/* SPDX-License-Identifier: Apache-2.0
 *
 * Entry point and shared helpers of `cairn gateway` and `cairn grpc-proxy`.
 *
 * As in etcd, these commands parse flags like the tools (cli/cli.h), not like the server. A command
 * starts its proxy and runs the event loop. A signal stops it gracefully, and the process then
 * exits by the same signal.
 *
 * Thread: main. See cli.md 1.10, 1.11; test/e2e/protocol/proxy_test.py.
 */
#ifndef CMD_PROXY_CMD_H
#define CMD_PROXY_CMD_H

#include "cli/cli.h"
#include "env/env.h"

enum { PROXY_RC_ERROR = 1 };

struct os_log_sink;

struct proxy_program {
    struct cli_ctx *cli;
    struct env *env;
    struct os_log_sink *sink;
    int argc;
    char **argv;
    int signo; /* the signal that requested the stop; 0 if none */
    void (*stop)(void *arg);
    void *arg;
};

extern const struct cli_cmd proxy_root;

/* Returns true if the first argument is `gateway` or `grpc-proxy`. */
bool proxy_is_command(int argc, char **argv);
/* Runs the command in `argv` and returns its exit status. */
int proxy_main(int argc, char **argv);

/* ---- commands and their helpers ---- */

/* Runs `gateway start` and returns the exit status. cli->user is the struct proxy_program. */
int proxy_gateway_run(struct cli_ctx *cli);
/* Runs `grpc-proxy start` in the same way. */
int proxy_grpc_run(struct cli_ctx *cli);

/* Runs the event loop until os_loop_stop. The first SIGTERM or SIGINT calls stop(arg). */
void proxy_loop(struct proxy_program *p, void (*stop)(void *arg), void *arg);
/* Returns a string flag's value, NUL-terminated, in the command's arena. */
const char *proxy_flag_text(const struct proxy_program *p, const char *flag);
/* Returns how many clients may connect without exhausting the file descriptor limit. */
uint64_t proxy_connections_max(unsigned fds_per_client);
/* Prints "listen tcp ADDR: bind: REASON" to stderr and returns PROXY_RC_ERROR. */
int proxy_listen_failed(struct proxy_program *p, const char *addr);

#endif
