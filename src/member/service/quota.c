/* SPDX-License-Identifier: Apache-2.0
 *
 * cairnpb.Space, a Cairn extension for `cairnctl quota`. It reports this member's database usage
 * and changes its quota.
 *
 *     Status   {}          -> State
 *     SetQuota {1: bytes}  -> State     like the flag: 0 is the default, < 0 is unlimited
 *
 *     State  = {1: quota (< 0: none), 2: bytes used, 3: file size,
 *               4: ms until full at the last hour's growth rate (0: never),
 *               5: the quota will not survive a restart, 6: out of space}
 */
#include "service/internal.h"

static void respond(struct grpc_call *call, bool is_persisted)
{
    struct service *s = grpc_call_service(call);
    struct core_status st;
    core_status(s->core, &st);
    uint64_t full_in_ms = core_time_to_quota_ms(s->core);
    struct buf *out = service_scratch(s);
    wire_append_u64(out, 1, (uint64_t)st.quota);
    wire_append_u64(out, 2, st.db_used);
    wire_append_u64(out, 3, st.db_size);
    wire_append_u64(out, 4, full_in_ms == UINT64_MAX ? 0 : full_in_ms + 1);
    wire_append_u64(out, 5, !is_persisted);
    wire_append_u64(out, 6, core_is_out_of_space(s->core));
    grpc_call_finish_unary(call, buf_slice(out));
}

static void status_on_message(struct grpc_call *call, struct slice msg)
{
    (void)msg;
    if (service_authorize(call, SERVICE_ANY_USER)) {
        respond(call, true);
    }
}

static void quota_reply(struct service_call *sc)
{
    if (sc->req.err != 0) {
        service_reject(sc->call, sc->req.err);
    } else {
        respond(sc->call, sc->quota.is_persisted);
    }
    service_call_end(sc);
}

static void quota_on_message(struct grpc_call *call, struct slice msg)
{
    struct service *s = grpc_call_service(call);
    uint64_t bytes;
    int err = service_varint_field(msg, 1, &bytes);
    if (err != 0) {
        service_reject_malformed(call, err);
    } else if (service_authorize(call, SERVICE_ROOT)) {
        struct service_call *sc = service_call_begin(s, call, CORE_SET_QUOTA, quota_reply);
        sc->quota.bytes = (int64_t)bytes;
        service_call_submit(sc);
    }
}

static const struct grpc_method space_methods[] = {
    SERVICE_UNARY(SPACE_SERVICE, "Status", status_on_message, service_on_cancel),
    SERVICE_UNARY(SPACE_SERVICE, "SetQuota", quota_on_message, service_on_cancel),
};

void space_register(struct service *s, struct grpc_server *server)
{
    grpc_server_add(server, space_methods, ARRAY_LEN(space_methods), s);
}
