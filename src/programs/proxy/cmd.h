/* SPDX-License-Identifier: Apache-2.0
 *
 * proxy/cmd: `cairn gateway` and `cairn grpc-proxy`: what stands between clients and a cluster.
 *
 * Design      Command lines are read as the tools read theirs (cli/cli), not as the server does:
 *             that is how etcd has it.  A command starts what `proxy` offers and runs the loop
 *             until it is stopped; a signal stops it in order, then the program dies by the same.
 * See         cli.md 1.10, 1.11; test/e2e/proxy_test.py.
 */
#ifndef PROXY_CMD_H
#define PROXY_CMD_H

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
    int signo; /* that stops it; 0: none yet */
    void (*stop)(void *arg);
    void *arg;
};

extern const struct cli_cmd proxy_root;

/* The first argument alone says so. */
bool proxy_is_command(int argc, char **argv);
int proxy_main(int argc, char **argv);

/* ---- for the commands: return exit statuses ---- */

int proxy_gateway_run(struct cli_ctx *cli);
int proxy_grpc_run(struct cli_ctx *cli);

/* SIGTERM and SIGINT call stop(arg), once; then runs the loop until os_loop_stop. */
void proxy_loop(struct proxy_program *p, void (*stop)(void *arg), void *arg);
/* A text flag, NUL-terminated. */
const char *proxy_flag_text(const struct proxy_program *p, const char *flag);
/* How many clients may be connected, each with so many descriptors, without using them all up. */
uint64_t proxy_connections_max(unsigned fds_per_client);
/* "listen tcp ADDR: bind: address already in use" on stderr; PROXY_RC_ERROR. */
int proxy_listen_failed(struct proxy_program *p, const char *addr);

#endif
