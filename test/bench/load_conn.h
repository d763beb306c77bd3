/* SPDX-License-Identifier: Apache-2.0
 *
 * A minimal HTTP/2 gRPC client connection for the load generators.
 *
 * The generator shares its machine with the server under test, so it must use little CPU. A general
 * HTTP/2 library would cost as much as the server spends on a whole get.
 *
 * Frames are written and read in place, with one buffer per direction. A request is a header block
 * of indexed HPACK fields (as a real gRPC client sends from its second request on) and one DATA
 * frame, so it is limited to LOAD_REQUEST_BYTES_MAX. Response headers go through nghttp2's HPACK
 * decoder, so the server may use any encoding. Each stream occupies a reusable slot. Response bytes
 * are valid only during the callback.
 *
 * A protocol violation or an unsupported feature terminates the program with a message, because the
 * measurement would be meaningless.
 */
#ifndef BENCH_LOAD_CONN_H
#define BENCH_LOAD_CONN_H

#include <nghttp2/nghttp2.h>
#include <openssl/ssl.h>

#include "base/buf.h"

enum {
    LOAD_REQUEST_BYTES_MAX = 16384 - 5,
    LOAD_PATHS_MAX = 8,
    LOAD_STREAMS_MAX = 256,
    LOAD_REPLY_HEAD_BYTES = 64, /* response bytes that are kept: the header and a few more */
};

/* The state of one stream. */
struct load_slot {
    uint32_t stream; /* stream ID; 0 if the slot is idle */
    uint32_t number; /* slot number, unique across all connections */
    uint64_t sent_ns;
    size_t reply_bytes; /* response size, including the gRPC prefix */
    size_t unacked;     /* long-lived streams: bytes received since the last window update */
    uint8_t head[LOAD_REPLY_HEAD_BYTES];
    unsigned path;      /* index into `paths` of the request */
    unsigned kind;      /* for the caller's use */
    uint64_t user_data; /* for the caller's use */
    bool is_ok;         /* the response had grpc-status 0 */
    bool is_open;       /* opened by load_conn_open_stream */
};

struct load_conn {
    int fd;
    SSL *ssl; /* NULL without TLS */
    const char *authority;
    const char *const *paths;
    /* Called from load_conn_read when a response is complete. It may send the next request. */
    void (*on_reply)(struct load_conn *c, struct load_slot *s);
    /* Receives the data of streams opened by load_conn_open_stream. May be NULL if there are
     * none. */
    void (*on_data)(struct load_conn *c, struct load_slot *s, struct slice data);
    void *arg;
    struct load_slot *slots;
    unsigned slot_count;
    unsigned open_count; /* slots with a request in flight; maintained by the caller */
    struct buf in;
    struct buf out;
    nghttp2_hd_inflater *inflater;
    /* HPACK dynamic table entry of each path; -1 if not sent yet */
    int path_entry[LOAD_PATHS_MAX];
    int entry_count; /* entries added to the server's dynamic table */
    uint32_t next_stream;
    int64_t send_window;
    uint64_t unacked;       /* bytes received since the last window update */
    char grpc_message[256]; /* grpc-message of the last failed call */
};

/* Creates a TLS 1.3 client context from PEM files. `cert` and `key` are NULL for no client
 * certificate. The caller frees the context. */
SSL_CTX *load_tls_create(const char *ca, const char *cert, const char *key);
/* Connects to "a.b.c.d:port", blocking, and then makes the socket non-blocking. `tls` is NULL for
 * plain text. The slots are numbered from `first_number`. */
void load_conn_open(struct load_conn *c, const char *endpoint, SSL_CTX *tls, unsigned slot_count,
                    unsigned first_number);
/* Closes the socket and frees the buffers and slots. */
void load_conn_close(struct load_conn *c);
/* Queues a unary request on an idle slot. `message` excludes the gRPC prefix. */
void load_conn_send(struct load_conn *c, struct load_slot *s, unsigned path, struct slice message);
/* Opens a long-lived stream on an idle slot. */
void load_conn_open_stream(struct load_conn *c, struct load_slot *s, unsigned path);
/* Queues a message on a long-lived stream. The stream's send window is not tracked, so the caller
 * must keep at most 32 KiB of requests unanswered. */
void load_conn_send_more(struct load_conn *c, struct load_slot *s, struct slice message);
/* Returns true if the connection's send window admits a request of this size. */
bool load_conn_may_send(const struct load_conn *c, size_t bytes);
/* Writes queued output to the socket. Returns true if all of it was written. */
bool load_conn_flush(struct load_conn *c);
/* Registers the socket with epoll for input, and for output if `wants_write`. `how` is
 * EPOLL_CTL_ADD or EPOLL_CTL_MOD. */
void load_conn_watch(struct load_conn *c, int epoll_fd, int how, bool wants_write);
/* Flushes the output and updates the epoll registration. `was_full` is true if the socket is
 * registered for output. */
void load_conn_push(struct load_conn *c, int epoll_fd, bool was_full);
/* Reads the available input and calls on_data and on_reply. */
void load_conn_read(struct load_conn *c);

/* Prints a message to stderr and exits with status 1. */
PRINTF_LIKE(1, 2) _Noreturn void load_die(const char *fmt, ...);

#endif
