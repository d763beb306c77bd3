/* SPDX-License-Identifier: Apache-2.0
 *
 * Test bed for the net module: a server with a few HTTP handlers and gRPC methods on the fake
 * environment, and a toy cipher in place of TLS.
 */
#ifndef TEST_RPC_BED_H
#define TEST_RPC_BED_H

#include "fake_env.h"
#include "net/server.h"

/* Configuration of the toy cipher, which XORs every byte with 0x5a. The client's hello is
 * "\x16hello" and the server's is "HELLO". */
struct toy_conf {
    bool is_server;
    const char *alpn;
};

/* TLS factory function for the toy cipher. `arg` is a struct toy_conf. */
struct net_tls *toy_create(void *arg, const char *peer);

struct bed {
    struct fake_env *f;
    struct grpc_server *grpc;
    struct net_server *net;
    struct net_listener *l;
    struct net_http_req *held;
    struct buf body;
    int gone, writables, stopped, ended;
    struct grpc_call *held_call;
    int cancels;
};

/* Starts a server that accepts at most three connections. `tls` may be NULL, `has_plain` allows
 * plaintext, and `accept` is a set of NET_ACCEPT_* flags. */
void bed_make(struct bed *b, const struct net_tls_factory *tls, bool has_plain, unsigned accept);
/* Starts a plaintext server for both gRPC and HTTP. */
void bed_plain(struct bed *b);
/* Stops the server unless the test has done so, and frees everything. */
void bed_free(struct bed *b);
/* Callback for net_server_stop that increments `stopped`. `arg` is the bed. */
void bed_on_stopped(void *arg);
/* Sends `in` on a new connection, once for each of several fragment sizes. Asserts that the
 * response is `want` and that the server closes the connection exactly if `closes` is set. */
void expect_exchange(struct bed *b, const char *in, const char *want, bool closes);

#endif
