/* SPDX-License-Identifier: Apache-2.0
 *
 * Fixture of the client tests: a client over fake channels and a fake clock.
 *
 * The fakes replace net/channel and grpc/client. The test decides when a channel connects and how a
 * call ends.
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
    unsigned sent; /* number of messages */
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
/* In order of creation. */
extern struct net_channel channels[CHANNELS_MAX];
extern size_t channel_count;
extern struct grpc_client_call calls[CALLS_MAX];
extern size_t call_count;

/* Runs the deferred callbacks, as the end of a loop iteration does. */
void run_deferred(void);
/* Advances the clock and fires the due timers in order. */
void advance_ms(uint64_t ms);
/* Completes a fake call. `is_sent` tells whether the request may have reached the server. */
void end_call(struct grpc_client_call *call, enum grpc_code code, const char *text, bool is_sent);
/* Reports channel `i` as connected. */
void channel_up(size_t i);
/* Reports that the connection of channel `i` was refused. */
void channel_down(size_t i);

/* Message callback for a call whose `arg` is a struct result. */
void on_message(void *arg, struct slice msg);
/* Completion callback for a call whose `arg` is a struct result. */
void on_done(void *arg, const struct client_status *status);
/* Resets the fakes and creates a client with 1 to 3 endpoints. */
struct client *fixture_client(size_t endpoints);
/* Like fixture_client, but calls fail if no endpoint has ever connected within the timeout. */
struct client *fixture_client_with_timeout(size_t endpoints, uint64_t connect_timeout_ms);
/* Starts a unary call that records its outcome in `r`. A `timeout_ms` of 0 means no deadline. */
struct client_call *call_start(struct client *c, struct result *r, bool is_read,
                               uint64_t timeout_ms);
/* Destroys the client and asserts that no timer or channel remains. */
void fixture_finish(struct client *c);

#endif
