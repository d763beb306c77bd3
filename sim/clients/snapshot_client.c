/* SPDX-License-Identifier: Apache-2.0
 *
 * A client that runs `snapshot save` against a random member every few seconds, during faults.
 *
 * The last complete snapshot is used to restore a new cluster (restore.c).
 */
#include <inttypes.h>

#include "grpc/client.h"
#include "net/channel.h"
#include "sim/clients/auth_client.h"

enum { CONNECT_MS = 2000, PING_MS = 2000, PING_TIMEOUT_MS = 2000, WAIT_MAX_MS = 4000 };

struct run_snapshot_client {
    struct run *run;
    struct env *env;
    struct env_timer next;
    struct net_channel *channel;
    struct grpc_client_call *call;
    char addr[16];
    raft_index applied; /* the member's applied index when the request was sent */
    struct buf received;
};

static void schedule_next(struct run_snapshot_client *b)
{
    struct env_exec *x = b->env->exec;
    x->ops->timer_start(x, &b->next, run_draw(b->run, 1, WAIT_MAX_MS));
}

/* SnapshotResponse{3: blob} */
static void on_message(void *arg, struct grpc_client_call *call, struct slice msg)
{
    struct run_snapshot_client *b = arg;
    struct wire_scan s;
    (void)call;
    for (wire_scan_init(&s, msg); wire_scan_next(&s);) {
        if (s.field == 3 && s.type == WIRE_LEN) {
            buf_append_slice(&b->received, s.bytes);
        }
    }
}

static void on_done(void *arg, struct grpc_client_call *call, const struct grpc_status *status)
{
    struct run_snapshot_client *b = arg;
    struct run *r = b->run;
    (void)call;
    trace(r, "snapshot by %s: %d, %zu bytes", b->addr, (int)status->code, b->received.len);
    b->call = NULL;
    if (status->code == GRPC_OK) {
        buf_clear(&r->snapshot);
        buf_append_slice(&r->snapshot, buf_slice(&b->received));
        r->snapshot_applied = b->applied;
    }
    schedule_next(b);
}

static const struct grpc_client_call_ops call_ops = {.on_message = on_message, .on_done = on_done};

static void on_up(void *arg)
{
    (void)arg;
}

static void on_down(void *arg, int err, const char *text)
{
    struct run_snapshot_client *b = arg;
    struct net_channel *ch = b->channel;
    (void)err;
    (void)text;
    b->channel = NULL;
    if (ch != NULL) {
        net_channel_destroy(ch);
    }
}

static const struct net_channel_events channel_events = {.on_up = on_up, .on_down = on_down};

static bool channel_open(struct run_snapshot_client *b, const struct run_slot *s)
{
    on_down(b, 0, "");
    (void)snprintf(b->addr, sizeof(b->addr), "%s:%d", s->name, SIM_CLIENT_PORT);
    struct net_channel_options o = {
        .env = b->env,
        .addr = b->addr,
        .connect_timeout_ms = CONNECT_MS,
        .ping_interval_ms = PING_MS,
        .ping_timeout_ms = PING_TIMEOUT_MS,
        .events = &channel_events,
        .arg = b,
    };
    return net_channel_open(&o, &b->channel) == 0;
}

static void on_next(struct env_timer *t)
{
    struct run_snapshot_client *b = container_of(t, struct run_snapshot_client, next);
    struct run *r = b->run;
    const struct run_slot *s = slot_any_running(r);
    if (r->is_quiet || s == NULL || !channel_open(b, s)) {
        schedule_next(b);
        return;
    }
    struct run_auth_client auth;
    auth_client_draw(r, s, true, &auth);
    const struct grpc_metadata token_metadata = {SLICE_LIT("token"), slice_cstr(auth.token.text)};
    struct grpc_client_call_options o = {
        .path = "/etcdserverpb.Maintenance/Snapshot",
        .metadata = &token_metadata,
        .metadata_count = auth.token.info.user != AUTH_MODEL_NONE,
        .ops = &call_ops,
        .arg = b,
    };
    buf_clear(&b->received);
    b->applied = auth.applied;
    b->call = grpc_client_request(net_channel_client(b->channel), &o, SLICE_NULL);
}

struct run_snapshot_client *snapshot_client_start(struct run *r)
{
    struct run_snapshot_client *b = mem_zalloc(sizeof(*b));
    b->run = r;
    b->env = sim_host_env(sim_host_add(r->sim, "backup"));
    b->next.fire = on_next;
    schedule_next(b);
    return b;
}

void snapshot_client_free(struct run_snapshot_client *b)
{
    if (b == NULL) {
        return;
    }
    if (b->call != NULL) {
        grpc_client_call_cancel(b->call);
    }
    b->env->exec->ops->timer_stop(b->env->exec, &b->next);
    on_down(b, 0, "");
    buf_deinit(&b->received);
    mem_free(b);
}
