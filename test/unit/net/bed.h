/* SPDX-License-Identifier: Apache-2.0
 *
 * test/unit/net/bed: fixture of the net tests: a server with a few handlers and methods over the
 * fake env, and a toy cipher behind the TLS seam.
 */
#ifndef TEST_RPC_BED_H
#define TEST_RPC_BED_H

#include "fake_env.h"
#include "net/server.h"

/* Every byte xor 0x5a; the client's hello is "\x16hello", the server's "HELLO". */
struct toy_conf {
    bool is_server;
    const char *alpn;
};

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

void bed_make(struct bed *b, const struct net_tls_factory *tls, bool has_plain, unsigned accept);
void bed_plain(struct bed *b);
void bed_free(struct bed *b);
void bed_on_stopped(void *arg);
/* Sends in, in pieces of several sizes, and compares what comes back. */
void expect_exchange(struct bed *b, const char *in, const char *want, bool closes);

#endif
