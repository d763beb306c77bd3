/* SPDX-License-Identifier: Apache-2.0
 *
 * Idle timeout for incomplete requests.
 */
#include "grpc/idle_timeout.h"

#include "base/limits.h"
#include "grpc/internal.h"

enum { SWEEP_MS = 5000 };

static void timer_arm(struct grpc_idle_tracker *s)
{
    if (!s->timer.is_active) {
        s->env->exec->ops->timer_start(s->env->exec, &s->timer, SWEEP_MS);
    }
}

void grpc_idle_timeout_start(struct grpc_call *call)
{
    struct grpc_idle_tracker *s = &call->conn->server->idle_tracker;
    bool may_wait =
        call->method != NULL && !call->has_message && !call->has_partial_message &&
        (call->method->kind == GRPC_KIND_BIDI || call->method->kind == GRPC_KIND_CLIENT_STREAM);
    grpc_idle_timeout_stop(call);
    call->progress_ms = call->conn->now_ms;
    call->progress_bytes = 0;
    list_push_back(may_wait ? &s->streams : &s->requests, &call->idle_node);
    timer_arm(s);
}

void grpc_idle_timeout_progress(struct grpc_call *call, size_t bytes, bool is_partial)
{
    bool begins = is_partial && !call->has_partial_message;
    call->has_partial_message = is_partial;
    call->progress_bytes += bytes;
    if (begins || !list_node_is_linked(&call->idle_node) ||
        call->progress_bytes >= LIMIT_REQUEST_PROGRESS_BYTES) {
        call->conn->last_progress_ms = call->conn->now_ms;
        grpc_idle_timeout_start(call);
    }
}

void grpc_idle_timeout_stop(struct grpc_call *call)
{
    if (list_node_is_linked(&call->idle_node)) {
        list_remove(&call->idle_node);
    }
}

/* Ends a stalled call. Runs from the timer, outside the HTTP/2 session. */
static void time_out(struct grpc_call *call, uint64_t now_ms)
{
    struct grpc_conn *c = call->conn;
    client_quota_log_rejection(
        c->quota, call->partial_charged > 0 ? CLIENT_QUOTA_PARTIAL_BYTES : CLIENT_QUOTA_STREAMS,
        CLIENT_QUOTA_STALLED, now_ms);
    grpc_idle_timeout_stop(call);
    if (call->is_started && !call->is_finished) {
        grpc_deframer_deinit(&call->deframer);
        grpc_call_abort(call, ERR_RPC_CONTEXT_DEADLINE, GRPC_DEADLINE_EXCEEDED,
                        "grpc: timed out waiting for the rest of the request");
        grpc_request_release_partial(call);
    } else if (call->stream != NULL) {
        h2_stream_reset(call->stream, H2_CANCEL); /* the headers are still incomplete */
    }
    grpc_conn_mark_dirty(c);
}

static void sweep(struct list *l, uint64_t limit_ms, uint64_t now_ms)
{
    while (!list_is_empty(l)) {
        struct grpc_call *call = LIST_ENTRY(list_first(l), struct grpc_call, idle_node);
        if (now_ms < call->progress_ms + limit_ms) {
            return;
        }
        uint64_t conn_ms = call->conn->last_progress_ms;
        bool is_blocked_by_server = call->is_paused || list_node_is_linked(&call->decompress_node);
        if (is_blocked_by_server || (call->unconsumed > 0 && now_ms < conn_ms + limit_ms)) {
            /* the server causes the delay: restart the timeout */
            list_remove(&call->idle_node);
            call->progress_ms = now_ms;
            list_push_back(l, &call->idle_node);
        } else {
            time_out(call, now_ms);
        }
    }
}

static void on_timer(struct env_timer *t)
{
    struct grpc_idle_tracker *s = container_of(t, struct grpc_idle_tracker, timer);
    uint64_t now_ms = env_mono_ms(s->env);
    sweep(&s->requests, LIMIT_REQUEST_STALL_MS, now_ms);
    sweep(&s->streams, LIMIT_FIRST_MESSAGE_MS, now_ms);
    if (!list_is_empty(&s->requests) || !list_is_empty(&s->streams)) {
        timer_arm(s);
    }
}

void grpc_idle_tracker_init(struct grpc_idle_tracker *s, struct env *env)
{
    *s = (struct grpc_idle_tracker){.env = env, .timer.fire = on_timer};
    list_init(&s->requests);
    list_init(&s->streams);
}

void grpc_idle_tracker_deinit(struct grpc_idle_tracker *s)
{
    ensure(list_is_empty(&s->requests) && list_is_empty(&s->streams));
    if (s->timer.is_active) {
        s->env->exec->ops->timer_stop(s->env->exec, &s->timer);
    }
}
