/* SPDX-License-Identifier: Apache-2.0
 *
 * cairnpb.Top, a Cairn extension that reports this member's load by method, client and key prefix.
 * `cairnctl top` and the console use it. See api/top.proto.
 */
#include "service/internal.h"

enum row_field { ROW_METHOD = 2, ROW_CLIENT = 3, ROW_PREFIX = 4 };

static struct service *service_of(struct grpc_call *call)
{
    return grpc_call_service(call);
}

/* Appends the short method name, such as "KV/Put". */
static void put_method(struct buf *out, uint32_t field, const struct grpc_method *m)
{
    const char *dot = strrchr(m->service, '.');
    struct buf name = BUF_INIT;
    buf_printf(&name, "%s/%s", dot == NULL ? m->service : dot + 1, m->name);
    wire_append_bytes(out, field, buf_slice(&name));
    buf_deinit(&name);
}

/* `name` has three NUL-separated parts; see client_name in service/usage.c. */
static void put_client(struct buf *out, uint32_t field, struct slice name)
{
    struct buf parts = BUF_INIT;
    for (uint32_t i = 1; i <= 3; i++) {
        const uint8_t *end = name.len == 0 ? NULL : memchr(name.data, 0, name.len);
        struct slice part =
            slice_make(name.data, end == NULL ? name.len : (size_t)(end - name.data));
        wire_append_bytes(&parts, i, part);
        name = slice_skip(name, end == NULL ? name.len : part.len + 1);
    }
    wire_append_message(out, field, buf_slice(&parts));
    buf_deinit(&parts);
}

static void put_row(struct buf *out, uint32_t field, const struct sketch_row *r,
                    enum row_field kind, const struct grpc_method *m)
{
    struct buf row = BUF_INIT;
    wire_append_u64(&row, 1, r->id);
    if (kind == ROW_METHOD) {
        put_method(&row, ROW_METHOD, m);
    } else if (kind == ROW_CLIENT) {
        put_client(&row, ROW_CLIENT, sketch_row_name(r));
    } else {
        wire_append_bytes(&row, ROW_PREFIX, sketch_row_name(r));
    }
    wire_append_u64(&row, 5, r->work.requests);
    wire_append_u64(&row, 6, r->work.in_bytes);
    wire_append_u64(&row, 7, r->work.out_bytes);
    wire_append_u64(&row, 8, r->work.busy_ns);
    wire_append_message(out, field, buf_slice(&row));
    buf_deinit(&row);
}

static void put_rows(struct buf *out, uint32_t field, const struct sketch *s, enum row_field kind)
{
    for (size_t i = 0; i < s->count; i++) {
        if (s->rows[i].id != 0) {
            put_row(out, field, &s->rows[i], kind, NULL);
        }
    }
}

static void put_largest(const struct service *s, struct buf *out, uint32_t field,
                        enum mvcc_grouping by, size_t max)
{
    struct mvcc_usage largest[MVCC_LARGEST_MAX];
    struct buf names = BUF_INIT, row = BUF_INIT;
    size_t count = core_largest(s->core, by, &names, largest, max);
    for (size_t i = 0; i < count; i++) {
        buf_clear(&row);
        wire_append_bytes(&row, 1, largest[i].name);
        wire_append_u64(&row, 2, largest[i].keys);
        wire_append_u64(&row, 3, largest[i].bytes);
        wire_append_u64(&row, 4, largest[i].stored_bytes);
        wire_append_message(out, field, buf_slice(&row));
    }
    buf_deinit(&row);
    buf_deinit(&names);
}

static void put_slow(struct service *s, struct buf *out, const struct usage_slow *slow,
                     uint64_t now_ns)
{
    struct buf row = BUF_INIT;
    wire_append_u64(&row, 1, now_ns - slow->end_ns);
    wire_append_u64(&row, 2, slow->took_ns);
    for (uint32_t i = 0; i < USAGE_STAGES; i++) {
        wire_append_u64(&row, 3 + i, slow->stage_ns[i]);
    }
    put_method(&row, 8, grpc_server_method_at(s->server, slow->method));
    wire_append_bytes(&row, 9, slice_make(slow->key, slow->key_len));
    put_client(&row, 10, slice_make(slow->client, slow->client_len));
    wire_append_u64(&row, 11, slow->code);
    wire_append_message(out, 9, buf_slice(&row));
    buf_deinit(&row);
}

static void put_response(struct service *s, struct buf *out, size_t sizes)
{
    struct env *env = driver_env(s->driver);
    struct usage *u = s->usage;
    uint64_t now_ns = env->clock->ops->mono_ns(env->clock), worked_ns = env_busy_ns(env);
    usage_share(u, now_ns, worked_ns);
    wire_append_u64(out, 1, core_member_id(s->core));
    wire_append_u64(out, 2, s->start_id);
    wire_append_u64(out, 3, now_ns);
    wire_append_u64(out, 4, worked_ns);
    wire_append_u64(out, 5, u->unattributed_ns);
    for (size_t i = 0; i < grpc_server_method_count(s->server); i++) {
        if (u->methods[i].work.requests + u->methods[i].work.out_bytes > 0) {
            put_row(out, 6, &u->methods[i], ROW_METHOD, grpc_server_method_at(s->server, i));
        }
    }
    put_rows(out, 7, &u->clients, ROW_CLIENT);
    put_rows(out, 8, &u->groups, ROW_PREFIX);
    for (size_t i = 0; i < USAGE_SLOW_MINUTES; i++) {
        for (size_t k = 0; k < u->minutes[i].count; k++) {
            put_slow(s, out, &u->minutes[i].slow[k], now_ns);
        }
    }
    if (sizes > 0) {
        put_largest(s, out, 10, MVCC_BY_PREFIX, sizes);
        put_largest(s, out, 11, MVCC_BY_NAMESPACE, sizes);
        put_largest(s, out, 12, MVCC_BY_KEY, sizes);
    }
}

static void look_on_message(struct grpc_call *call, struct slice msg)
{
    struct service *s = service_of(call);
    uint64_t sizes;
    int err = service_varint_field(msg, 1, &sizes);
    if (err != 0) {
        service_reject_malformed(call, err);
    } else if (service_authorize(call, SERVICE_ROOT_KEYS)) {
        struct buf *out = service_scratch(s);
        put_response(s, out, (size_t)sizes);
        grpc_call_finish_unary(call, buf_slice(out));
    }
}

static const struct grpc_method top_methods[] = {
    SERVICE_UNARY(TOP_SERVICE, "Look", look_on_message, service_on_cancel),
};

void top_register(struct service *s, struct grpc_server *server)
{
    grpc_server_add(server, top_methods, ARRAY_LEN(top_methods), s);
}
