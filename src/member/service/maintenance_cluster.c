/* SPDX-License-Identifier: Apache-2.0
 *
 * The Maintenance methods that act on the whole cluster: MoveLeader and Downgrade (client-api
 * 2.5.2).
 */
#include <stdio.h>

#include "base/log.h"
#include "membership/version.h"
#include "service/internal.h"

static struct service *service_of(struct grpc_call *call)
{
    return grpc_call_service(call);
}

/* ---- MoveLeader ---- */

/* Returns 0 if a transfer is needed, 1 if the target is already the leader, or an error. */
static int move_check(const struct service *s, uint64_t target)
{
    struct core_status st;
    core_status(s->core, &st);
    if (st.leader != core_member_id(s->core)) {
        return ERR_RPC_NOT_LEADER;
    }
    const struct member *m = membership_find(core_members(s->core), target);
    if (m == NULL || m->is_learner) {
        return ERR_RPC_BAD_TRANSFEREE;
    }
    return target == st.leader ? 1 : 0;
}

void move_leader_on_message(struct grpc_call *call, struct slice msg)
{
    struct service *s = service_of(call);
    uint64_t target;
    int err = service_varint_field(msg, 1, &target);
    if (err != 0) {
        service_reject_malformed(call, err);
        return;
    }
    if (!service_authorize(call, SERVICE_ROOT)) {
        return;
    }
    err = move_check(s, target);
    if (err < 0) {
        service_reject(call, err);
    } else if (err == 1) {
        grpc_call_finish_unary(call, SLICE_NULL);
    } else {
        /* As in etcd, the response has no header. */
        struct service_call *sc =
            service_call_begin(s, call, CORE_TRANSFER_LEADER, service_respond_empty);
        sc->transfer.member_id = target;
        service_call_submit(sc);
    }
}

/* ---- Downgrade ---- */

enum downgrade_action { DOWNGRADE_VALIDATE = 0, DOWNGRADE_ENABLE = 1, DOWNGRADE_CANCEL = 2 };

/* Packs sc->method_data: the action in the high 32 bits, and the target's minor version in the low
 * ones. The major version is 3. */
static uint64_t pack_downgrade(enum downgrade_action action, struct semver target)
{
    return (uint64_t)action << 32 | target.minor;
}

/* Appends the cluster version as field 2. Since 3.6 it has no patch number. */
static void append_cluster_version(const struct service *s, struct buf *out)
{
    struct semver v = core_cluster_version(s->core);
    char text[SEMVER_TEXT_MAX];
    semver_format(v, text);
    if (core_compat_version(s->core) >= COMPAT_3_6) {
        (void)snprintf(text, sizeof(text), "%u.%u", v.major, v.minor);
    }
    wire_append_bytes(out, 2, slice_cstr(text));
}

static void downgrade_respond(struct service_call *sc)
{
    if (sc->req.err == 0) {
        append_cluster_version(sc->service, &sc->response);
        sc->req.header_rev = core_rev(sc->service->core);
    } else {
        log_warn("reject downgrade request", LOG_ERR(sc->req.err));
    }
    service_respond(sc);
}

/* Proposes DowngradeInfoSetRequest{1: enabled, 2: version}. */
static void downgrade_propose(struct service_call *sc, bool is_enabled)
{
    struct buf body = BUF_INIT;
    wire_append_u64(&body, 1, is_enabled);
    if (is_enabled) {
        char text[SEMVER_TEXT_MAX];
        semver_format((struct semver){3, (uint32_t)sc->method_data, 0}, text);
        wire_append_bytes(&body, 2, slice_cstr(text));
    }
    struct grpc_call *call = sc->call;
    struct service *s = sc->service;
    service_call_end(sc);
    sc = service_call_begin(s, call, CORE_PROPOSE, downgrade_respond);
    sc->proposal.which = WIRE_INTERNAL_DOWNGRADE_INFO_SET;
    sc->proposal.body = buf_slice(&body);
    service_call_submit(sc); /* copies the body */
    buf_deinit(&body);
}

/* Runs after a read barrier, so the state is current. */
static void downgrade_decide(struct service_call *sc)
{
    struct service *s = sc->service;
    struct schema_downgrade job = core_downgrade(s->core);
    enum downgrade_action action = (enum downgrade_action)(sc->method_data >> 32);
    if (sc->req.err != 0) {
        downgrade_respond(sc);
        return;
    }
    if (action == DOWNGRADE_CANCEL) {
        if (job.enabled) {
            downgrade_propose(sc, false);
            return;
        }
        /* Since 3.6, etcd only logs this error. */
        log_warn("failed to cancel downgrade", LOG_ERR(ERR_RPC_DOWNGRADE_NONE));
        sc->req.err = core_compat_version(s->core) < COMPAT_3_6 ? ERR_RPC_DOWNGRADE_NONE : 0;
        downgrade_respond(sc);
        return;
    }
    const struct semver target = {3, (uint32_t)sc->method_data, 0};
    sc->req.err = version_downgrade_check(core_cluster_version(s->core), target, &job);
    if (sc->req.err == 0 && action == DOWNGRADE_ENABLE) {
        downgrade_propose(sc, true);
    } else {
        downgrade_respond(sc);
    }
}

/* Checks that need only local state. */
static int downgrade_check(const struct service *s, uint64_t action, struct slice version,
                           struct semver *out)
{
    if (action > DOWNGRADE_CANCEL) {
        return ERR_RPC_UNKNOWN_METHOD;
    }
    int err = action == DOWNGRADE_CANCEL ? 0 : version_target_parse(version, out);
    if (err == 0 && semver_is_none(core_cluster_version(s->core))) {
        err = ERR_RPC_DOWNGRADE_NO_CLUSTER_VERSION;
    }
    if (err == 0 && action != DOWNGRADE_CANCEL && out->major != 3) {
        return ERR_RPC_DOWNGRADE_INVALID;
    }
    return err;
}

void downgrade_on_message(struct grpc_call *call, struct slice msg)
{
    struct service *s = service_of(call);
    struct semver target = {0};
    struct slice version;
    uint64_t action;
    int err = service_varint_field(msg, 1, &action);
    if (err == 0) {
        err = service_bytes_field(msg, 2, &version);
    }
    if (err != 0) {
        service_reject_malformed(call, err);
        return;
    }
    if (!service_authorize(call, SERVICE_ROOT)) {
        return;
    }
    err = downgrade_check(s, action, version, &target);
    if (err != 0) {
        log_warn("reject downgrade request", LOG_ERR(err));
        service_reject(call, err);
        return;
    }
    struct service_call *sc = service_call_begin(s, call, CORE_BARRIER, downgrade_decide);
    sc->method_data = pack_downgrade((enum downgrade_action)action, target);
    service_call_submit(sc);
}
