/* SPDX-License-Identifier: Apache-2.0
 *
 * Fixture of the peer transport tests. It runs one real transport (host "us", ID 1) and a host of
 * raw sockets ("them", ID 2) on the simulated network. Tests write and read the wire bytes by hand.
 */
#ifndef PEER_FIXTURE_H
#define PEER_FIXTURE_H

#include "net/http_request.h"
#include "peer/endpoints.h"
#include "peer/peer.h"
#include "net/server.h"
#include "sim/world/sim.h"

enum { RAW_MAX = 512 };

struct peer_fixture;
/* Limits all links to 8 KiB/s. */
void fixture_slow_link(struct peer_fixture *b);

/* One raw connection, dialed or accepted. */
struct raw_conn {
    struct env_conn *conn;
    struct buf got;
    bool is_eof, is_closed;
};

struct peer_fixture {
    struct sim *sim;
    struct env *local_env, *remote_env;
    struct peer_transport *t;
    struct net_server *net;
    struct net_listener *listener;
    struct env_listener *remote_listener; /* http://them:2380 */
    struct raw_conn accepted[RAW_MAX];
    size_t accepted_count;
    const char *auto_response; /* written to each accepted connection; NULL: nothing */
    uint64_t removed;          /* the ID that is reported as removed */
    int message_result;
    int snapshot_result;
    struct buf messages; /* "type from index;" for each received message */
    unsigned unreachables, snapshots_ok, snapshots_failed, snapshots_in, removed_events, released;
    unsigned actives, inactives, peer_down_events;
    int read_err;
    struct peer_request *request; /* the last HTTP request, awaiting its response */
    int64_t request_number;
    bool request_flag;
    struct buf request_token;
    bool net_stopped;
};

/* Creates the simulator, the transport and both listeners. */
void fixture_make(struct peer_fixture *b);
/* Stops and frees everything that fixture_make created. */
void fixture_free(struct peer_fixture *b);
/* cmocka setup: sets *state to a static, initialized fixture. */
int fixture_setup(void **state);
/* cmocka teardown for fixture_setup. */
int fixture_teardown(void **state);
/* Adds member 2 at http://them:2380 to the transport. */
void fixture_peer_add(struct peer_fixture *b);
/* Stops the transport and its listener, and waits for both. */
void fixture_stop(struct peer_fixture *b);

/* Connects `r` to the transport's peer port. */
void raw_open(struct peer_fixture *b, struct raw_conn *r);
/* Writes `text` and advances time by 10 ms. */
void raw_send(struct peer_fixture *b, struct raw_conn *r, const char *text);
/* Writes `bytes` and advances time by 10 ms. */
void raw_send_bytes(struct peer_fixture *b, struct raw_conn *r, struct slice bytes);
/* Closes the connection and frees the received bytes. */
void raw_close(struct raw_conn *r);
/* Connects and sends `text`. The response is in `r->got`. */
void raw_request(struct peer_fixture *b, struct raw_conn *r, const char *text);
/* Returns true if the received bytes contain `text`. */
bool raw_has(const struct raw_conn *r, const char *text);
/* Appends a request head with the headers of a valid peer (ID 2). `more` holds further header
 * lines, each ending in "\r\n", or is "". */
void peer_request_text(struct buf *out, const char *method, const char *path, const char *more);
/* Requests a stream of `kind` from the transport and asserts that it responds with 200. */
void stream_open(struct peer_fixture *b, struct raw_conn *r, const char *kind);
/* Returns a message from member 1 to member 2 in term 1. */
struct raft_message message_to_2(enum raft_message_type type);
/* Returns the decoded body of a chunked response so far. The caller frees it. */
struct buf raw_chunks(const struct raw_conn *r);
/* Returns the number of accepted connections that have received `text`. */
size_t raw_count_requests(const struct peer_fixture *b, const char *text);

#endif
