/* SPDX-License-Identifier: Apache-2.0
 *
 * Declarations shared by the socket code. Private to src/common/os.
 */
#ifndef OS_NET_INTERNAL_H
#define OS_NET_INTERNAL_H

#include <netdb.h>
#include <sys/socket.h>

#include "os/internal.h"

enum { OS_ADDR_TEXT_MAX = 128, OS_UNIX_PATH_MAX = 107 };

/* A parsed address. */
struct os_addr {
    bool is_unix;
    char host[OS_HOST_NAME_MAX]; /* or the path of a Unix socket */
    char port[8];
};

/* Parses "host:port", "[v6]:port", ":port", "unix:path" or "unix:///path". Returns 0 or
 * ERR_INVALID. */
MUST_USE int os_addr_parse(const char *text, struct os_addr *out);
/* Formats a socket address as "ip:port", or as "@" for a Unix socket. */
void os_addr_format(const struct sockaddr_storage *sa, socklen_t len, char out[OS_ADDR_TEXT_MAX]);
/* Builds the address of a Unix socket. Fails if the path exceeds OS_UNIX_PATH_MAX. */
MUST_USE int os_addr_unix(const char *path, struct sockaddr_storage *out, socklen_t *out_len);
/* Returns the first IPv4 address of the list, or else its first address, as Go does. */
const struct addrinfo *os_addr_preferred(const struct addrinfo *list);
/* Enables TCP_NODELAY and keepalive. Does nothing for Unix sockets. */
void os_socket_tune(int fd, int family);

enum os_conn_state {
    CONN_CONNECTING, /* resolving, or trying addresses */
    CONN_OPEN,
    CONN_FLUSHING,  /* close was called and data is still queued */
    CONN_LINGERING, /* FIN was sent; incoming data is discarded */
    CONN_CLOSED,    /* on_close is pending */
};

/* ---- send_queue.c ---- */

/* Written data that the kernel has not accepted yet. */
struct os_send_queue {
    struct list chunks; /* zero-copy writes, oldest first */
    size_t chunk_bytes; /* unsent bytes in `chunks` */
    struct buf copied;  /* copied data, sent after the chunks; starts at copied_off */
    size_t copied_off;
    struct env_job job; /* sends from the first chunk */
    bool is_offloaded;
    ssize_t sent; /* the job's sendmsg result */
    int errnum;
};

struct os_conn;
struct os_connect;

/* Initializes an empty queue. */
void os_send_queue_init(struct os_send_queue *o);
/* Discards unsent data and releases lent buffers. */
void os_send_queue_deinit(struct os_send_queue *o);
/* Returns the number of unsent bytes. */
size_t os_send_queue_unsent(const struct os_conn *c);
/* Returns the number of unsent bytes, excluding the chunk that the send thread has. */
size_t os_send_queue_waiting(const struct os_conn *c);
/* Sends what the socket accepts now and copies the rest. */
void os_send_queue_write(struct os_conn *c, const struct slice *parts, size_t count);
/* Queues the data without copying if possible. Releases `lent` when it is no longer needed. */
void os_send_queue_write_zero_copy(struct os_conn *c, const struct slice *parts, size_t count,
                                   struct env_lent_buf *lent);
/* Sends more queued data. The caller must call os_conn_on_sent afterward. */
void os_send_queue_flush(struct os_conn *c);

/* ---- conn.c ---- */

struct os_conn {
    struct env_conn base;
    struct list_node node;           /* in os_net.conns */
    struct list_node postponed_node; /* in os_net.postponed */
    struct os_net *net;
    int fd; /* -1 until connected */
    enum os_conn_state state;
    bool is_paused;
    bool can_postpone; /* an accepted connection, whose reads may wait for a later iteration */
    bool is_eof;
    bool is_half_closed; /* no more writes; FIN is sent after the queued data */
    bool has_poll;
    int poll_events; /* events that uv_poll is watching */
    int err;         /* for on_close */
    uv_poll_t poll;
    bool is_close_pending; /* closed, but on_close and freeing wait for the send thread */
    struct os_send_queue out;
    struct env_timer timer;         /* connect timeout, flush and linger deadline */
    uint32_t retransmits, segments; /* TCP counters that os_symptoms_sample has judged */
    uint64_t deadline_ns;
    struct os_connect *connect; /* while CONNECTING */
    char peer[OS_ADDR_TEXT_MAX];
};

/* Creates a connection in state CONNECTING, without a socket. */
struct os_conn *os_conn_create(struct os_net *net);
/* Takes ownership of the connected socket `fd` and enters state OPEN. */
MUST_USE int os_conn_adopt(struct os_conn *c, int fd);
/* Starts reading, and sends what was written while connecting. */
void os_conn_start(struct os_conn *c);
/* Closes the connection. The loop calls on_close(err) later. */
void os_conn_fail(struct os_conn *c, int err);
/* Updates the state after data was sent, and calls on_drain if nothing is waiting. */
void os_conn_on_sent(struct os_conn *c);
/* Called when the send thread has finished with the socket. Returns false if the connection was
 * closed meanwhile, in which case it may have been freed. */
bool os_conn_on_send_done(struct os_conn *c);
/* Closes and frees a connection that has no owner, without callbacks. */
void os_conn_drop(struct os_conn *c);
/* Returns the env that `net` belongs to. */
struct env *os_net_env(struct os_net *net);
/* Wraps an accepted socket in a connection and passes it to on_accept. Closes `fd` on failure. */
MUST_USE int os_conn_accept(struct os_net *net, int fd, const struct sockaddr_storage *peer,
                            socklen_t len, void (*on_accept)(void *arg, struct env_conn *conn),
                            void *arg);

/* ---- lookup.c ---- */

/* What is known about a host name, or about an address for reverse lookups. */
struct os_name {
    struct list_node node; /* in os_net.names */
    struct os_net *net;
    char *key;
    bool is_reverse;
    struct strv answer; /* the last good one: IP addresses, or names; may be empty */
    int err;            /* result of the last lookup */
    bool is_denied;     /* since `answer`, a name server has said that the name does not exist */
    char preferred[OS_ADDR_TEXT_MAX]; /* the address that last accepted a connection */
    struct os_lookup *lookup;         /* NULL: none is running */
    uint64_t started_ms;              /* of the last lookup */
    struct list queries;
};

/* Waits for the answer of a name. The owner zeroes it and sets `timer.fire`, which is called at
 * most twice: with an older answer if the lookup is slow, and with `is_final` when it has ended. */
struct os_query {
    struct env_timer timer;
    struct list_node node;
    struct os_name *name; /* valid until os_query_end */
    bool is_final;
};

/* Starts a query for the addresses of the name `key`, or for the names of the address `key`.
 * Returns ERR_LOOKUP if too many names are in use. */
MUST_USE int os_query_start(struct os_query *q, struct os_net *net, const char *key,
                            bool is_reverse);
/* Ends a query, if it was started. The lookup continues. */
void os_query_end(struct os_query *q);
/* Frees all names and abandons the running lookups. All queries must have ended. */
void os_names_deinit(struct os_net *net);
/* Parses an IP address and a port, which may be NULL. Returns ERR_INVALID for a name. */
MUST_USE int os_ip_parse(const char *ip, const char *port, struct sockaddr_storage *out,
                         socklen_t *out_len);
/* Returns whether the text of an IP address is IPv6. */
static inline bool os_ip_is_v6(const char *ip)
{
    return strchr(ip, ':') != NULL;
}

/* ---- name_check.c ---- */
/* Implements env_net_ops.name_check_start. */
int os_name_check_start(struct env_net *n, const char *ip, const struct strv *names,
                        struct env_name_check *owner);
/* Implements env_net_ops.name_check_cancel. */
void os_name_check_cancel(struct env_net *n, struct env_name_check *owner);

/* ---- connect.c ---- */
/* Appends the nonempty `ips` to the empty `out`, in the order of the connection attempts. */
void os_ips_order(const struct strv *ips, const char *preferred, struct strv *out);
/* Implements env_net_ops.connect. */
int os_net_connect(struct env_net *n, const char *addr, uint64_t timeout_ms,
                   const struct env_conn_events *events, void *arg, struct env_conn **out);
/* Cancels the remaining attempts, and detaches `k` from its connection. */
void os_connect_free(struct os_connect *k);

/* ---- listener.c ---- */
/* Implements env_net_ops.listen. */
int os_net_listen(struct env_net *n, const char *addr, const struct env_listen_options *opts,
                  void (*on_accept)(void *arg, struct env_conn *conn), void *arg,
                  struct env_listener **out);
/* Closes all listeners. */
void os_listeners_close(struct os_net *net);

#endif
