/* SPDX-License-Identifier: Apache-2.0
 *
 * server/tls: from the security flags to what listeners and dialling need, with etcd's texts; and
 * the watch that renews certificates while the member runs.
 *
 * Design      server_tls_open_peer and _open_client are called where etcd makes its listeners, so
 *             of several mistakes the same one is told. Every LIMIT_TLS_RELOAD_MS, and on SIGHUP, a
 *             job on a work thread reads the files; the loop never waits for them.
 * Ownership   struct server_tls lives in the program, longer than the server and its env's loop.
 * Thread      main; the job on a work thread.
 * Failure     enum server_tls_result says with which line etcd ends. See cli.md 1.3, 1.6;
 *             test/e2e/tls_test.py.
 */
#ifndef SERVER_TLS_H
#define SERVER_TLS_H

#include "net/tls_profile.h"
#include "config/config.h"

enum server_tls_result {
    SERVER_TLS_OK,
    SERVER_TLS_DISCOVERY_FAILED, /* fatal "discovery failed" */
    SERVER_TLS_BOOTSTRAP_FAILED, /* error "bootstrap failed", then the same */
    SERVER_TLS_LISTENER_FAILED,  /* fatal "listener failed" */
    SERVER_TLS_LOGGED,           /* the fatal line is written */
};

enum { SERVER_TLS_CONTEXTS = 3 };

/* Where certificates come from, after --auto-tls was carried out. */
struct server_tls_files {
    const char *cert, *key, *client_cert, *client_key, *ca, *crl;
    char *own_cert, *own_key; /* --auto-tls */
    const char *dial_name;    /* of who is dialled, in certificates; NULL: the host */
    bool needs_client_cert;
    bool is_self_signed;
};

struct server_tls {
    struct env *env;
    const char *const *names; /* of the contexts, in the log; NULL: as below */
    struct server_tls_files client, peer;
    struct tls_context *contexts[SERVER_TLS_CONTEXTS]; /* client, peer listen, peer dial; or NULL */
    struct net_tls_profile client_source;              /* gRPC ports: h2 */
    struct net_tls_profile client_http_source;         /* HTTP-only ports */
    struct net_tls_profile metrics_source;
    struct net_tls_profile peer_source;
    struct net_tls_profile dial_source;
    bool has_open_peer_url; /* a peer listener without TLS can be reached from other machines */
    /* Clients need a certificate, but the peer port accepts theirs too, or requires none.  A reload
     * changes it on a work thread. */
    atomic_bool clients_pass_as_peers;
};

/* Peers first, as etcd.  Fills the factories of c->server that are wanted. */
enum server_tls_result server_tls_open_peer(struct server_tls *t, struct env *env, struct config *c,
                                            struct buf *error);
enum server_tls_result server_tls_open_client(struct server_tls *t, struct env *env,
                                              struct config *c, struct buf *error);
/* After config_discover_srv.  Secure peers found in a domain are verified by the domain's name, unless
 * --peer-trusted-ca-file says whom to trust. */
enum server_tls_result server_tls_set_peer_name(struct server_tls *t, struct env *env,
                                                struct config *c, struct buf *error);
void server_tls_close(struct server_tls *t);

/* Reads all files again, on any thread; is_asked: also what was refused before is told. */
void server_tls_reload(struct server_tls *t, bool is_forced);
/* The name of contexts[i] in messages; static. */
const char *server_tls_context_name(const struct server_tls *t, size_t i);
bool server_tls_is_used(const struct server_tls *t);

/* ---- the watch ---- */

struct server_tls_watch {
    struct server_tls *tls;
    struct env *env;
    struct env_timer timer;
    struct env_job job;
    bool is_running;    /* the job is */
    bool is_forced;     /* SIGHUP came: for the next job */
    bool is_job_forced; /* for the job that runs */
    bool is_stopped;
    void (*on_stopped)(void *arg);
    void *arg;
};

void server_tls_watch_start(struct server_tls_watch *w, struct env *env, struct server_tls *t);
/* Look at once. */
void server_tls_watch_trigger(struct server_tls_watch *w);
/* on_stopped(arg) when no job runs any more: at once or later, on the loop. */
void server_tls_watch_stop(struct server_tls_watch *w, void (*on_stopped)(void *arg), void *arg);

#endif
