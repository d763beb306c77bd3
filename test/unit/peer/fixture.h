/* SPDX-License-Identifier: Apache-2.0
 *
 * test/unit/peer/fixture: one transport ("us", id 1) and a host of raw sockets ("them", id 2) in the
 * simulated network: what is on the wire is written and read by hand.
 */
#ifndef PEER_FIXTURE_H
#define PEER_FIXTURE_H

#include "net/http_request.h"
#include "peer/endpoints.h"
#include "peer/peer.h"
#include "net/server.h"
#include "sim/sim.h"

enum { RAW_MAX = 512 };

/* One raw connection, of either side. */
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
    const char
        *auto_response; /* sent once to each accepted connection that has asked; NULL: none */
    uint64_t removed;   /* this id is */
    int message_result;
    int snapshot_result;
    struct buf messages; /* "type from index;" of what arrived */
    unsigned unreachables, snapshots_ok, snapshots_failed, snapshots_in, removed_events, released;
    unsigned actives, inactives, peer_down_events;
    int read_err;
    struct peer_request *request; /* the last page's, not answered yet */
    int64_t request_number;
    bool request_flag;
    struct buf request_token;
    bool net_stopped;
};

void fixture_make(struct peer_fixture *b);
void fixture_free(struct peer_fixture *b);
/* The same for cmocka: *state is the program's own bed. */
int fixture_setup(void **state);
int fixture_teardown(void **state);
void fixture_peer_add(struct peer_fixture *b);
/* Stops the transport and the listener, and waits. */
void fixture_stop(struct peer_fixture *b);

void raw_open(struct peer_fixture *b, struct raw_conn *r); /* to us */
void raw_send(struct peer_fixture *b, struct raw_conn *r, const char *text);
void raw_send_bytes(struct peer_fixture *b, struct raw_conn *r, struct slice bytes);
void raw_close(struct raw_conn *r);
/* Opens, sends, runs a while; got is what came back. */
void raw_request(struct peer_fixture *b, struct raw_conn *r, const char *text);
bool raw_has(const struct raw_conn *r, const char *text);
/* "GET path" with the headers of a correct peer (id 2) and more, a "\r\n"-ended list or "". */
void peer_request_text(struct buf *out, const char *method, const char *path, const char *more);
/* Asks for a stream of ours; the answer's head is there when this returns. */
void stream_open(struct peer_fixture *b, struct raw_conn *r, const char *kind);
struct raft_message message_to_2(enum raft_message_type type);
/* The body of a chunked answer so far. */
struct buf raw_chunks(const struct raw_conn *r);
size_t raw_count_requests(const struct peer_fixture *b, const char *text);

#endif
