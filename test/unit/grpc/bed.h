/* SPDX-License-Identifier: Apache-2.0
 *
 * Test bed for gRPC calls: a test service with methods of every kind, and a client and a server
 * connected in memory.
 *
 * Bytes are delivered in fragments of `step` bytes. The test drives all I/O and the clock.
 */
#ifndef TEST_GRPC_BED_H
#define TEST_GRPC_BED_H

#include "../net/fake_env.h"
#include "grpc/client.h"
#include "grpc/server.h"

/* State of the test service "t.S". */
struct svc {
    struct buf log;
    /* the most recent call that the service left open for the test to finish */
    struct grpc_call *held;
    int cancels, cancel_err;
    bool finishes_in_cancel; /* on_cancel finishes the call */
    int writables;
    struct rcbuf *kept;
};

/* A streamed message body that produces the bytes 0, 1, 2, ... */
struct pattern_source {
    struct grpc_source src;
    uint8_t next;
    bool returns_again; /* every other pull returns ERR_AGAIN */
    bool waits;
    int fail_after; /* successful pulls before ERR_IO; negative means never */
    struct grpc_call *call;
    int closes;
    uint64_t pulls;
};

extern struct pattern_source the_source;
extern const struct grpc_source_ops pattern_ops;

enum { BED_METHODS = 9 };
extern const struct grpc_method bed_methods[BED_METHODS];
extern const struct grpc_conn_ops bed_conn_ops;
extern const struct grpc_client_call_ops call_ops;

struct bed {
    struct fake_env *f;
    struct svc svc;
    struct grpc_server *server;
    struct pool *pool;
    struct grpc_conn *conn;
    struct grpc_client *client;
    size_t step;
    int recv_err;
};

/* What the client observed for one call. */
struct result {
    struct buf got; /* received messages, concatenated */
    int messages;
    bool is_done, is_sent;
    enum grpc_code code;
    char text[200];
};

/* Initializes the bed with the given server options. */
void bed_make_with(struct bed *b, size_t step, const struct grpc_server_options *opts);
/* Like bed_make_with, and charges the connection to the given client quota, which may be NULL. */
void bed_make_shared(struct bed *b, size_t step, const struct grpc_server_options *opts,
                     struct client_quota *share);
/* Initializes the bed with default server options. */
void bed_make(struct bed *b, size_t step);
/* Destroys the client, the server and the fake environment. */
void bed_free(struct bed *b);
/* Delivers one batch of the client's output. Returns its size in bytes. */
size_t client_to_server(struct bed *b);
/* Delivers one batch of the server's output. Returns its size in bytes. */
size_t server_to_client(struct bed *b);
/* Exchanges bytes until neither side has anything to send. */
void settle(struct bed *b);
/* Starts a call whose outcome is recorded in `r`. A `timeout_ms` of 0 means no deadline. */
struct grpc_client_call *start(struct bed *b, const char *path, struct result *r,
                               uint64_t timeout_ms);
/* Starts a call, sends `msg` and half-closes. */
struct grpc_client_call *unary(struct bed *b, const char *path, struct slice msg, struct result *r);
/* Asserts that the call has finished with this status code and message. */
void expect(struct result *r, enum grpc_code code, const char *text);
/* Returns the statistics of the named method, or NULL. */
const struct grpc_method_stats *stats_of(struct bed *b, const char *name);
/* Asserts that `b` holds `len` bytes with the values 0, 1, 2, ... (modulo 256). */
void check_pattern(const struct buf *b, size_t len);

#endif
