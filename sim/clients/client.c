/* SPDX-License-Identifier: Apache-2.0
 *
 * A gRPC client on its own host, with one request in flight at a time.
 *
 * Requests that time out are not retried. The next request may go to another member.
 *
 *     think time -> connect if needed -> request -> response, error or timeout -> think time
 */
#include <inttypes.h>

#include "grpc/client.h"
#include "net/channel.h"
#include "sim/clients/op.h"

enum { CONNECT_MS = 2000, PING_MS = 10000, PING_TIMEOUT_MS = 2000 };

struct run_client {
    struct run *run;
    unsigned number;
    struct env *env;
    struct env_timer think;
    struct net_channel *channel; /* NULL if not connected */
    const struct run_slot *slot; /* the member that `channel` connects to */
    char addr[16];
    unsigned next; /* number of the next request */
    bool is_in_flight;
    bool is_connected; /* the member has accepted the connection */
    bool has_response;
    struct buf parts; /* messages of a streamed response */
    bool must_drop;   /* close the channel before the next request */
    struct grpc_client_call *call;
    struct run_op op;
};

static void schedule_next(struct run_client *c)
{
    struct env_exec *x = c->env->exec;
    x->ops->timer_start(x, &c->think, 1 + prng_below(&c->run->prng, c->run->o.think_max_ms));
}

/* ---- channel ---- */

static void on_up(void *arg)
{
    ((struct run_client *)arg)->is_connected = true;
}

static void channel_drop(struct run_client *c)
{
    struct net_channel *ch = c->channel;
    c->channel = NULL;
    if (ch != NULL) {
        net_channel_destroy(ch);
    }
}

static void on_down(void *arg, int err, const char *text)
{
    struct run_client *c = arg;
    (void)err;
    (void)text;
    channel_drop(c);
}

static const struct net_channel_events channel_events = {.on_up = on_up, .on_down = on_down};

static bool channel_ensure(struct run_client *c)
{
    struct run *r = c->run;
    if (c->channel != NULL) {
        return true;
    }
    const struct run_slot *s = &r->slots[prng_below(&r->prng, r->slot_count)];
    if (!s->is_used) {
        return false;
    }
    c->slot = s;
    c->is_connected = false;
    (void)snprintf(c->addr, sizeof(c->addr), "%s:%d", s->name, SIM_CLIENT_PORT);
    struct net_channel_options o = {
        .env = c->env,
        .addr = c->addr,
        .connect_timeout_ms = CONNECT_MS,
        .ping_interval_ms = PING_MS,
        .ping_timeout_ms = PING_TIMEOUT_MS,
        .events = &channel_events,
        .arg = c,
    };
    return net_channel_open(&o, &c->channel) == 0;
}

/* ---- requests ---- */

static void on_message(void *arg, struct grpc_client_call *call, struct slice msg)
{
    struct run_client *c = arg;
    (void)call;
    if (c->op.is_streamed) {
        struct wire_scan s;
        for (wire_scan_init(&s, msg); wire_scan_next(&s);) {
            buf_append_slice(&c->parts, s.field == 1 ? s.bytes : SLICE_NULL);
        }
    } else if (!c->has_response) {
        c->has_response = true;
        op_check_response(c->run, &c->op, msg);
    }
}

static void on_done(void *arg, struct grpc_client_call *call, const struct grpc_status *status)
{
    struct run_client *c = arg;
    struct run *r = c->run;
    (void)call;
    if (c->op.is_streamed && status->code == GRPC_OK) {
        c->has_response = true;
        op_check_response(r, &c->op, buf_slice(&c->parts));
    }
    trace(r, "c%u %s %u by %s: %s%.*s", c->number, op_name(c->op.kind), c->op.number, c->addr,
          c->has_response ? "answered " : "", (int)status->message.len,
          (const char *)status->message.data);
    if (!c->has_response) {
        op_check_error(r, &c->op, status->code, status->message);
        failover_check_error(r, &c->op, status, c->is_connected);
    }
    c->is_in_flight = false;
    c->call = NULL;
    op_deinit(&c->op);
    bool is_lost = status->code == GRPC_UNAVAILABLE || status->code == GRPC_DEADLINE_EXCEEDED;
    c->must_drop = run_chance(r, is_lost ? 50 : 2);
    schedule_next(c);
}

static const struct grpc_client_call_ops call_ops = {.on_message = on_message, .on_done = on_done};

static void send_request(struct run_client *c)
{
    struct run *r = c->run;
    op_draw(r, &c->op, c->slot, c->number, c->next++);
    const struct run_token *token = &c->op.auth.token;
    const struct grpc_metadata token_metadata = {SLICE_LIT("token"), slice_cstr(token->text)};
    trace(r, "c%u %s %u key %s end %s rev %" PRId64 " lease %" PRId64 " to %s%s%s", c->number,
          op_name(c->op.kind), c->op.number, c->op.key, c->op.end, c->op.rev, c->op.lease_id,
          c->addr, token->text[0] != 0 ? " with " : "", token->text);
    struct grpc_client_call_options o = {
        .path = c->op.method,
        .metadata = &token_metadata,
        .metadata_count = token->info.user != AUTH_MODEL_NONE,
        .timeout_ms = run_draw(r, 100, r->o.timeout_max_ms),
        .ops = &call_ops,
        .arg = c,
    };
    c->is_in_flight = true;
    c->has_response = false;
    buf_clear(&c->parts);
    c->call = grpc_client_request(net_channel_client(c->channel), &o, buf_slice(&c->op.message));
}

static void on_think(struct env_timer *t)
{
    struct run_client *c = container_of(t, struct run_client, think);
    if (c->must_drop) {
        channel_drop(c);
        c->must_drop = false;
    }
    if (!c->run->is_quiet && channel_ensure(c)) {
        send_request(c);
    } else {
        schedule_next(c);
    }
}

/* ---- lifecycle ---- */

struct run_client *run_client_start(struct run *r, unsigned number)
{
    char name[16];
    struct run_client *c = mem_zalloc(sizeof(*c));
    (void)snprintf(name, sizeof(name), "c%u", number);
    c->run = r;
    c->number = number;
    c->env = sim_host_env(sim_host_add(r->sim, name));
    c->think.fire = on_think;
    schedule_next(c);
    return c;
}

bool run_client_is_idle(const struct run_client *c)
{
    return !c->is_in_flight;
}

void run_client_free(struct run_client *c)
{
    ensure(!c->is_in_flight);
    c->env->exec->ops->timer_stop(c->env->exec, &c->think);
    channel_drop(c);
    buf_deinit(&c->parts);
    mem_free(c);
}
