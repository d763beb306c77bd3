/* SPDX-License-Identifier: Apache-2.0
 *
 * Linearizable reads on a standby, and cairnpb.Standby (api/standby.proto).
 *
 * The reads work like ReadIndex, with the source as the leader: all that arrive during one read on
 * the source share the next one. The core does not know a waiting read, so a cancellation takes
 * effect when its round ends.
 */
#include "service/internal.h"

enum { READS_MAX = 16384 }; /* above it, only clients within their fair share may wait */

int standby_check_keys(const struct service *s)
{
    return s->o.standby != NULL && s->o.standby->withholds_keys ? ERR_RPC_STANDBY_USERS : 0;
}

/* ---- linearizable reads ---- */

static void round_start(struct service *s);

static void on_round(void *service, int64_t revision, uint64_t end_ms)
{
    struct service *s = service;
    struct list ended;
    (void)end_ms;
    list_init(&ended);
    list_splice_back(&ended, &s->standby_reads.in_round);
    s->jobs_in_flight++; /* the last reply may otherwise end the service */
    round_start(s);
    LIST_FOREACH (&ended, n) {
        struct service_call *sc = LIST_ENTRY(n, struct service_call, req.node);
        list_remove(n);
        s->standby_reads.count--;
        int err = revision == 0 ? ERR_RPC_STANDBY_READ : standby_check_keys(s);
        if (err != 0) {
            service_call_reject(sc, err);
        } else {
            sc->read.is_serializable = true;
            service_call_submit(sc);
        }
    }
    service_job_end(s);
}

static void round_start(struct service *s)
{
    if (list_is_empty(&s->standby_reads.in_round) && !list_is_empty(&s->standby_reads.waiting)) {
        list_splice_back(&s->standby_reads.in_round, &s->standby_reads.waiting);
        s->o.standby->read(s->o.standby->arg, on_round, s);
    }
}

void standby_read_submit(struct service_call *sc)
{
    struct service *s = sc->service;
    size_t count = s->standby_reads.count;
    int err = service_check_access(sc->call, SERVICE_ANY_USER);
    if (err == 0 && (count >= 2 * READS_MAX || service_exceeds_share(sc->call, count, READS_MAX))) {
        err = ERR_RPC_TOO_MANY_REQUESTS;
    }
    if (err != 0) {
        service_call_reject(sc, err);
        return;
    }
    list_push_back(&s->standby_reads.waiting, &sc->req.node);
    s->standby_reads.count++;
    round_start(s);
}

/* ---- cairnpb.Standby ---- */

static void handle(struct grpc_call *call, struct slice msg, enum service_standby_method method)
{
    struct service *s = grpc_call_service(call);
    uint64_t is_forced;
    int err = service_varint_field(msg, 1, &is_forced);
    if (err != 0) {
        service_reject_malformed(call, err);
    } else if (!service_authorize(call, method == SERVICE_STANDBY_STATUS ? SERVICE_ANY_USER
                                                                         : SERVICE_ROOT)) {
        return;
    } else if (s->o.standby == NULL) {
        service_reject(call, ERR_RPC_NOT_STANDBY);
    } else {
        struct buf *out = service_scratch(s);
        s->o.standby->handle(s->o.standby->arg, method, is_forced != 0, out);
        grpc_call_finish_unary(call, buf_slice(out));
    }
}

static void status_on_message(struct grpc_call *call, struct slice msg)
{
    handle(call, msg, SERVICE_STANDBY_STATUS);
}

static void verify_on_message(struct grpc_call *call, struct slice msg)
{
    handle(call, msg, SERVICE_STANDBY_VERIFY);
}

static void reseed_on_message(struct grpc_call *call, struct slice msg)
{
    handle(call, msg, SERVICE_STANDBY_RESEED);
}

static void promote_on_message(struct grpc_call *call, struct slice msg)
{
    handle(call, msg, SERVICE_STANDBY_PROMOTE);
}

static const struct grpc_method standby_methods[] = {
    SERVICE_UNARY(STANDBY_SERVICE, "Status", status_on_message, service_on_cancel),
    SERVICE_UNARY(STANDBY_SERVICE, "Verify", verify_on_message, service_on_cancel),
    SERVICE_UNARY(STANDBY_SERVICE, "Reseed", reseed_on_message, service_on_cancel),
    SERVICE_UNARY(STANDBY_SERVICE, "Promote", promote_on_message, service_on_cancel),
};

void standby_register(struct service *s, struct grpc_server *server)
{
    grpc_server_add(server, standby_methods, ARRAY_LEN(standby_methods), s);
}
