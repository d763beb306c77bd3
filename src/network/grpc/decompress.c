/* SPDX-License-Identifier: Apache-2.0
 *
 * Scheduling of request decompression.
 */
#include "grpc/decompress.h"

#include "base/limits.h"
#include "grpc/internal.h"

enum { MESSAGE_COST_BYTES = 4096 }; /* fixed cost per message, in output bytes */

static struct grpc_decompressor *decompressor_of(const struct grpc_call *call)
{
    return &call->conn->server->decompressor;
}

/* Arms the timer that resets the budget and resumes waiting calls in the next loop iteration. */
static void timer_arm(struct grpc_decompressor *u)
{
    if (!u->timer.is_active) {
        u->env->exec->ops->timer_start(u->env->exec, &u->timer, 0);
    }
}

static void gunzip_end(struct grpc_decompressor *u)
{
    grpc_gunzip_destroy(u->gunzip);
    u->gunzip = NULL;
    u->call = NULL;
}

/* Decompresses as much as the budget of this loop iteration allows. */
static enum grpc_deframe step(struct grpc_call *call, struct slice *msg, struct grpc_error *e)
{
    struct grpc_decompressor *u = decompressor_of(call);
    struct rcbuf *plain = NULL;
    if (u->gunzip == NULL) {
        u->gunzip = grpc_gunzip_create(call->deframer.bytes_max);
        u->call = call;
        u->bytes += MESSAGE_COST_BYTES;
    }
    ensure(u->call == call);
    size_t before = grpc_gunzip_output_bytes(u->gunzip);
    size_t left =
        u->bytes < LIMIT_GUNZIP_BYTES_PER_ITER ? LIMIT_GUNZIP_BYTES_PER_ITER - u->bytes : 1;
    int err = grpc_gunzip_step(u->gunzip, *msg, left, &plain, e);
    u->bytes += grpc_gunzip_output_bytes(u->gunzip) - before;
    timer_arm(u);
    env_record_lap(u->env, "decompressing requests");
    if (err == ERR_AGAIN) {
        return GRPC_DEFRAME_NEED_MORE;
    }
    gunzip_end(u);
    if (err != 0) {
        return GRPC_DEFRAME_ERROR;
    }
    *msg = grpc_deframer_set_decompressed(&call->deframer, plain);
    return GRPC_DEFRAME_MESSAGE;
}

enum grpc_deframe grpc_decompress(struct grpc_call *call, struct slice *msg, struct grpc_error *e)
{
    struct grpc_conn *c = call->conn;
    struct grpc_decompressor *u = decompressor_of(call);
    if (u->bytes < LIMIT_GUNZIP_BYTES_PER_ITER && list_is_empty(&u->conns)) {
        enum grpc_deframe r = step(call, msg, e);
        if (r != GRPC_DEFRAME_NEED_MORE) {
            return r;
        }
    }
    (void)grpc_deframer_retain(&call->deframer, *msg);
    list_push_back(&c->decompress_queue, &call->decompress_node);
    if (!list_node_is_linked(&c->decompress_node)) {
        list_push_back(&u->conns, &c->decompress_node);
    }
    timer_arm(u);
    return GRPC_DEFRAME_NEED_MORE;
}

void grpc_decompress_cancel(struct grpc_call *call)
{
    struct grpc_conn *c = call->conn;
    if (!list_node_is_linked(&call->decompress_node)) {
        return;
    }
    list_remove(&call->decompress_node);
    if (list_is_empty(&c->decompress_queue)) {
        list_remove(&c->decompress_node);
    }
    if (decompressor_of(call)->call == call) {
        gunzip_end(decompressor_of(call));
    }
}

/* Works on the first call of the first connection. Returns false if its message is still
 * incomplete. */
static bool decompress_first(struct grpc_decompressor *u)
{
    struct grpc_conn *c = LIST_ENTRY(list_first(&u->conns), struct grpc_conn, decompress_node);
    struct grpc_call *call =
        LIST_ENTRY(list_first(&c->decompress_queue), struct grpc_call, decompress_node);
    struct slice msg = grpc_deframer_retain(&call->deframer, SLICE_NULL);
    struct grpc_error e;
    enum grpc_deframe r = step(call, &msg, &e);
    if (r == GRPC_DEFRAME_NEED_MORE) {
        return false;
    }
    grpc_decompress_cancel(call);
    if (list_node_is_linked(&c->decompress_node)) { /* round-robin */
        list_remove(&c->decompress_node);
        list_push_back(&u->conns, &c->decompress_node);
    }
    grpc_request_on_decompressed(call, msg, r == GRPC_DEFRAME_ERROR ? &e : NULL);
    grpc_conn_mark_dirty(c);
    return true;
}

static void on_timer(struct env_timer *t)
{
    struct grpc_decompressor *u = container_of(t, struct grpc_decompressor, timer);
    u->bytes = 0;
    while (!list_is_empty(&u->conns) && u->bytes < LIMIT_GUNZIP_BYTES_PER_ITER &&
           decompress_first(u)) {
    }
    if (!list_is_empty(&u->conns)) {
        timer_arm(u);
    }
}

void grpc_decompressor_init(struct grpc_decompressor *u, struct env *env)
{
    *u = (struct grpc_decompressor){.env = env, .timer.fire = on_timer};
    list_init(&u->conns);
}

void grpc_decompressor_deinit(struct grpc_decompressor *u)
{
    ensure(list_is_empty(&u->conns) && u->gunzip == NULL);
    if (u->timer.is_active) {
        u->env->exec->ops->timer_stop(u->env->exec, &u->timer);
    }
}
