/* SPDX-License-Identifier: Apache-2.0 */
#include "fixture.h"

#include <stdio.h>
#include <stdlib.h>

enum { DEFERRED_MAX = 16 };

/* ---- fake environment ---- */

struct deferred {
    void (*fn)(void *arg);
    void *arg;
};

static struct {
    uint64_t now_ms;
    struct list timers;
    struct deferred deferred[DEFERRED_MAX];
    size_t deferred_count;
} world;

struct armed {
    struct list_node node;
    struct env_timer *timer;
    uint64_t at_ms;
};

static uint64_t fake_mono(struct env_clock *c)
{
    (void)c;
    return world.now_ms * 1000000;
}

static void fake_fill(struct env_rand *r, void *out, size_t len)
{
    (void)r;
    memset(out, 2, len);
}

static void fake_stop(struct env_exec *e, struct env_timer *t)
{
    (void)e;
    t->is_active = false;
    LIST_FOREACH (&world.timers, n) {
        struct armed *a = LIST_ENTRY(n, struct armed, node);
        if (a->timer == t) {
            list_remove(n);
            free(a);
        }
    }
}

static void fake_start(struct env_exec *e, struct env_timer *t, uint64_t delay_ms)
{
    fake_stop(e, t);
    struct armed *a = malloc(sizeof(*a));
    *a = (struct armed){.timer = t, .at_ms = world.now_ms + delay_ms};
    list_push_back(&world.timers, &a->node);
    t->is_active = true;
}

static void fake_defer(struct env_exec *e, void (*fn)(void *arg), void *arg)
{
    (void)e;
    assert_true(world.deferred_count < DEFERRED_MAX);
    world.deferred[world.deferred_count++] = (struct deferred){fn, arg};
}

static const struct env_clock_ops clock_ops = {fake_mono, NULL};
static const struct env_rand_ops rand_ops = {fake_fill};
static const struct env_exec_ops exec_ops = {NULL, fake_start, fake_stop, fake_defer};
static struct env_clock fake_clock = {&clock_ops};
static struct env_rand fake_rand = {&rand_ops};
static struct env_exec fake_exec = {&exec_ops};
struct env fake_env = {.clock = &fake_clock, .rand = &fake_rand, .exec = &fake_exec};

void run_deferred(void)
{
    for (size_t i = 0; i < world.deferred_count; i++) {
        struct deferred d = world.deferred[i];
        d.fn(d.arg);
    }
    world.deferred_count = 0;
}

void advance_ms(uint64_t ms)
{
    uint64_t end = world.now_ms + ms;
    run_deferred();
    for (;;) {
        struct armed *next = NULL;
        LIST_FOREACH (&world.timers, n) {
            struct armed *a = LIST_ENTRY(n, struct armed, node);
            if (a->at_ms <= end && (next == NULL || a->at_ms < next->at_ms)) {
                next = a;
            }
        }
        if (next == NULL) {
            break;
        }
        struct env_timer *t = next->timer;
        world.now_ms = next->at_ms > world.now_ms ? next->at_ms : world.now_ms;
        list_remove(&next->node);
        free(next);
        t->is_active = false;
        t->fire(t);
        run_deferred();
    }
    world.now_ms = end;
}

/* ---- fake channels and calls ---- */

struct net_channel channels[CHANNELS_MAX];
size_t channel_count;
struct grpc_client_call calls[CALLS_MAX];
size_t call_count;

int net_channel_open(const struct net_channel_options *opts, struct net_channel **out)
{
    assert_true(channel_count < CHANNELS_MAX);
    struct net_channel *ch = &channels[channel_count++];
    *ch = (struct net_channel){.opts = *opts};
    snprintf(ch->addr, sizeof(ch->addr), "%s", opts->addr);
    *out = ch;
    return 0;
}

void net_channel_destroy(struct net_channel *ch)
{
    assert_false(ch->is_destroyed);
    ch->is_destroyed = true;
}

int net_channel_failure(const struct net_channel *ch, int err, struct buf *error)
{
    (void)ch, (void)error;
    return err;
}

int net_channel_timeout_err(const struct net_channel *ch)
{
    (void)ch;
    return ERR_CONNECT_TIMED_OUT;
}

int64_t net_channel_peer_cert_expiry_s(const struct net_channel *ch)
{
    return ch->is_destroyed ? 0 : 7;
}

struct grpc_client *net_channel_client(struct net_channel *ch)
{
    return (struct grpc_client *)(void *)ch;
}

struct grpc_client_call *grpc_client_request(struct grpc_client *c,
                                             const struct grpc_client_call_options *opts,
                                             struct slice msg)
{
    (void)msg;
    assert_true(call_count < CALLS_MAX);
    struct grpc_client_call *call = &calls[call_count++];
    *call = (struct grpc_client_call){.channel = (struct net_channel *)(void *)c,
                                      .ops = opts->ops,
                                      .arg = opts->arg,
                                      .has_token = opts->metadata_count > 1,
                                      .metadata_count = opts->metadata_count,
                                      .timeout_ms = opts->timeout_ms};
    return call;
}

struct grpc_client_call *grpc_client_start(struct grpc_client *c,
                                           const struct grpc_client_call_options *opts)
{
    struct grpc_client_call *call = grpc_client_request(c, opts, SLICE_NULL);
    call->is_open = true;
    return call;
}

void grpc_client_call_send(struct grpc_client_call *call, struct slice msg)
{
    (void)msg;
    assert_true(call->is_open && !call->is_done);
    call->sent++;
}

void grpc_client_call_half_close(struct grpc_client_call *call)
{
    assert_true(call->is_open);
    call->is_open = false;
}

size_t grpc_client_call_queued(const struct grpc_client_call *call)
{
    return call->sent;
}

void grpc_client_call_pause(struct grpc_client_call *call)
{
    call->is_paused = true;
}

void grpc_client_call_unpause(struct grpc_client_call *call)
{
    call->is_paused = false;
}

void end_call(struct grpc_client_call *call, enum grpc_code code, const char *text, bool is_sent)
{
    struct grpc_status st = {.code = code, .message = slice_cstr(text), .is_sent = is_sent};
    assert_false(call->is_done);
    call->is_done = true;
    call->ops->on_done(call->arg, call, &st);
    run_deferred();
}

void grpc_client_call_cancel(struct grpc_client_call *call)
{
    end_call(call, GRPC_CANCELLED, "context canceled", true);
}

void channel_up(size_t i)
{
    channels[i].opts.events->on_up(channels[i].opts.arg);
    run_deferred();
}

void channel_down(size_t i)
{
    channels[i].opts.events->on_down(channels[i].opts.arg, ERR_REFUSED, "connection refused");
    run_deferred();
}

/* ---- fixture ---- */

void on_message(void *arg, struct slice msg)
{
    struct result *r = arg;
    (void)msg;
    r->messages++;
}

void on_done(void *arg, const struct client_status *status)
{
    struct result *r = arg;
    struct buf text = BUF_INIT;
    r->done++;
    r->code = status->code;
    r->is_deadline = status->is_deadline;
    client_status_text(status, &text);
    snprintf(r->text, sizeof(r->text), "%s", buf_cstr(&text));
    buf_deinit(&text);
}

struct client *fixture_client(size_t endpoints)
{
    return fixture_client_with_timeout(endpoints, 0);
}

struct client *fixture_client_with_timeout(size_t endpoints, uint64_t connect_timeout_ms)
{
    static const char *const names[] = {"a:1", "b:1", "c:1"};
    struct slice list[3];
    struct client *c;
    memset(&world, 0, sizeof(world));
    list_init(&world.timers);
    channel_count = 0;
    call_count = 0;
    for (size_t i = 0; i < endpoints; i++) {
        list[i] = slice_cstr(names[i]);
    }
    struct client_conf conf = {.env = &fake_env,
                               .endpoints = list,
                               .endpoint_count = endpoints,
                               .fail_fast_ms = connect_timeout_ms};
    assert_int_equal(client_create(&conf, &c), 0);
    return c;
}

struct client_call *call_start(struct client *c, struct result *r, bool is_read,
                               uint64_t timeout_ms)
{
    *r = (struct result){0};
    struct client_call *call =
        client_call_start(c, &(struct client_call_options){.method = "/s/m",
                                                           .is_read = is_read,
                                                           .timeout_ms = timeout_ms,
                                                           .on_message = on_message,
                                                           .on_done = on_done,
                                                           .arg = r});
    run_deferred();
    return call;
}

void fixture_finish(struct client *c)
{
    client_destroy(c);
    run_deferred();
    assert_true(list_is_empty(&world.timers));
    for (size_t i = 0; i < channel_count; i++) {
        assert_true(channels[i].is_destroyed);
    }
}
