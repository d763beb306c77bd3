/* SPDX-License-Identifier: Apache-2.0
 *
 * cairnpb.Backup, a Cairn extension that reports the cluster's backup status. See api/backup.proto.
 */
#include "service/internal.h"

static void respond(struct grpc_call *call, uint64_t requests, int64_t now_rev)
{
    struct service *s = grpc_call_service(call);
    struct buf *out = service_scratch(s);
    if (s->o.backup == NULL || !s->o.backup(s->o.backup_arg, requests, out)) {
        service_reject(call, ERR_RPC_NO_BACKUP);
        return;
    }
    wire_append_u64(out, 8, (uint64_t)now_rev);
    grpc_call_finish_unary(call, buf_slice(out));
}

static void on_read(struct service_call *sc)
{
    if (sc->req.err != 0) {
        service_reject(sc->call, sc->req.err);
    } else {
        respond(sc->call, 0, core_rev(sc->service->core));
    }
    service_call_end(sc);
}

static void on_message(struct grpc_call *call, struct slice msg)
{
    struct service *s = grpc_call_service(call);
    uint64_t wants_revision;
    uint64_t requests = 0;
    int err = service_varint_field(msg, 1, &wants_revision);
    if (err == 0) {
        err = service_varint_field(msg, 2, &requests);
    }
    if (err != 0) {
        service_reject_malformed(call, err);
    } else if (!service_authorize(call, SERVICE_ANY_USER)) {
        return;
    } else if (wants_revision != 0) {
        service_call_submit(service_call_begin(s, call, CORE_BARRIER, on_read));
    } else {
        respond(call, requests, 0);
    }
}

static const struct grpc_method backup_methods[] = {
    SERVICE_UNARY(BACKUP_SERVICE, "Status", on_message, service_on_cancel),
};

void backup_register(struct service *s, struct grpc_server *server)
{
    grpc_server_add(server, backup_methods, ARRAY_LEN(backup_methods), s);
}
