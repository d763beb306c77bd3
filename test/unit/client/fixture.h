/* SPDX-License-Identifier: Apache-2.0
 *
 * test/unit/client/fixture: a client over fake channels and a fake clock.  They stand for
 * net/channel and grpc/client; the test says when a channel comes up and how a call ends.
 */
#ifndef CLIENT_FIXTURE_H
#define CLIENT_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "client/client.h"
#include "net/channel.h"

enum { CHANNELS_MAX = 64, CALLS_MAX = 512 };

struct net_channel {
    struct net_channel_options opts;
    char addr[64];
    bool is_destroyed;
};

struct grpc_client_call {
    struct net_channel *channel;
    const struct grpc_client_call_ops *ops;
    void *arg;
    bool is_done;
    bool has_token;
    size_t metadata_count;
    bool is_open;
    bool is_paused;
    unsigned sent; /* messages */
    uint64_t timeout_ms;
};

struct result {
    unsigned done;
    unsigned writables;
    unsigned messages;
    enum grpc_code code;
    bool is_deadline;
    char text[128];
};

extern struct env fake_env;
/* In the order in which they were made. */
extern struct net_channel channels[CHANNELS_MAX];
extern size_t channel_count;
extern struct grpc_client_call calls[CALLS_MAX];
extern size_t call_count;

/* The end of a turn. */
void run_deferred(void);
/* Time passes; timers fire in order. */
void advance_ms(uint64_t ms);
void end_call(struct grpc_client_call *call, enum grpc_code code, const char *text, bool is_sent);
void channel_up(size_t i);
void channel_down(size_t i);

/* Callbacks of a call whose arg is a struct result. */
void on_message(void *arg, struct slice msg);
void on_done(void *arg, const struct client_status *status);
/* A client of so many endpoints, in a new world. */
struct client *fixture_client(size_t endpoints);
/* Whose calls end when nobody was there for so long. */
struct client *fixture_client_with_timeout(size_t endpoints, uint64_t connect_timeout_ms);
struct client_call *call_start(struct client *c, struct result *r, bool is_read,
                               uint64_t timeout_ms);
void fixture_finish(struct client *c);

#endif
