/* SPDX-License-Identifier: Apache-2.0
 *
 * cairnpb.Health, a Cairn extension that lists this member's active conditions. See
 * api/conditions.proto.
 */
#include "service/internal.h"

void service_conditions(const struct service *s, struct condition_set *out)
{
    memset(out, 0, sizeof(*out));
    if (s->o.conditions != NULL) {
        s->o.conditions(s->o.conditions_arg, out);
    }
}

static void append_condition(struct buf *out, const struct condition *c, const char *detail)
{
    struct buf row = BUF_INIT;
    wire_append_bytes(&row, 1, slice_cstr(c->name));
    wire_append_u64(&row, 2, c->severity);
    wire_append_bytes(&row, 3, slice_cstr(c->summary));
    wire_append_bytes(&row, 4, slice_cstr(detail));
    wire_append_bytes(&row, 5, slice_cstr(c->action));
    wire_append_u64(&row, 6, c->is_cluster_wide);
    wire_append_u64(&row, 7, c->needs_quorum);
    wire_append_message(out, 1, buf_slice(&row));
    buf_deinit(&row);
}

static void append_usage(const struct service *s, struct buf *out)
{
    struct core_status st;
    core_status(s->core, &st);
    uint64_t full_in_ms = core_time_to_quota_ms(s->core);
    wire_append_u64(out, 9, st.db_used);
    wire_append_u64(out, 10, full_in_ms == UINT64_MAX ? 0 : full_in_ms / 1000 + 1);
}

static void on_message(struct grpc_call *call, struct slice msg)
{
    struct service *s = grpc_call_service(call);
    struct condition_set set;
    (void)msg;
    if (!service_authorize(call, SERVICE_ANY_USER)) {
        return;
    }
    service_conditions(s, &set);
    struct buf *out = service_scratch(s);
    for (size_t id = 0; id < CONDITION_COUNT; id++) {
        if (set.is_active[id]) {
            append_condition(out, &conditions[id], set.detail[id]);
        }
    }
    if (s->o.append_health != NULL) {
        s->o.append_health(s->o.observer_arg, call, out);
    }
    append_usage(s, out);
    grpc_call_finish_unary(call, buf_slice(out));
}

static const struct grpc_method methods[] = {
    SERVICE_UNARY(CONDITIONS_SERVICE, "Status", on_message, service_on_cancel),
};

void conditions_register(struct service *s, struct grpc_server *server)
{
    grpc_server_add(server, methods, ARRAY_LEN(methods), s);
}
