/* SPDX-License-Identifier: Apache-2.0
 *
 * Test bed for TLS: two CAs, certificates, and a server and a client connected in memory.
 */
#ifndef TEST_TLS_BED_H
#define TEST_TLS_BED_H

#include "certs.h"
#include "tls/conn.h"

struct endpoint {
    struct tls_context *context;
    struct tls_conn *conn;
    struct buf got; /* received plaintext */
    struct buf out; /* ciphertext for the other side */
    int err;
};

struct bed {
    struct certs_env env;
    struct cert ca, other_ca;
    struct tls_config server_conf, client_conf;
    struct tls_conn_options server_opts, client_opts;
    struct endpoint server, client;
};

/* Creates both CAs (ca.crt, other.crt) and the key pairs "server" (127.0.0.1, localhost) and
 * "client" (CN alice). Configures a server that requires client certificates, and a matching
 * client. */
void bed_make(struct bed *b);
/* Frees the connections, contexts and certificates. */
void bed_free(struct bed *b);
/* Issues a certificate from `ca` or `other_ca` and writes it to <name>.crt and <name>.key. */
void bed_issue(struct bed *b, const char *name, const struct certs_spec *spec, bool use_other_ca);
/* Creates new connections, and first the contexts from the configurations if they do not exist. */
void bed_open(struct bed *b);
/* Destroys the connections and keeps the contexts. */
void bed_close(struct bed *b);
/* Destroys the connections and the contexts, so that changed configurations take effect. */
void bed_reset(struct bed *b);
/* Transfers bytes in both directions, at most `chunk` at a time, until no output is left. */
void bed_run(struct bed *b, size_t chunk);
/* Calls bed_open and bed_run. Returns true if both sides completed the handshake. */
bool bed_handshake(struct bed *b);
/* Encrypts `bytes` and queues them for the other side. */
void endpoint_send(struct endpoint *e, struct slice bytes);

#endif
