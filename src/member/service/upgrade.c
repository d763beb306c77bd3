/* SPDX-License-Identifier: Apache-2.0
 *
 * cairnpb.Upgrade, a Cairn extension that reports and raises this member's compatibility version
 * (architecture.md, Compatibility version). See api/upgrade.proto.
 *
 * A raised member reports the new version, as if its binary had been replaced. The leader raises
 * the cluster version once all members report it. Raise persists nothing: a member that restarts
 * before then returns to the version of its data directory and must be raised again.
 */
#include <stdio.h>

#include "membership/version.h"
#include "service/internal.h"

static struct service *service_of(struct grpc_call *call)
{
    return grpc_call_service(call);
}

static void append_minor(struct buf *out, uint32_t field, struct semver v)
{
    char text[SEMVER_TEXT_MAX] = "";
    if (!semver_is_none(v)) {
        (void)snprintf(text, sizeof(text), "%u.%u", v.major, v.minor);
    }
    wire_append_bytes(out, field, slice_cstr(text));
}

static const struct compat_rules *highest_rules(const struct service *s)
{
    return s->o.pin != NULL ? s->o.pin : compat_rules(COMPAT_LATEST);
}

static void respond(struct grpc_call *call)
{
    struct service *s = service_of(call);
    struct buf *out = service_scratch(s);
    append_minor(out, 1, compat_rules(core_compat_version(s->core))->version);
    append_minor(out, 2, highest_rules(s)->version);
    append_minor(out, 3, core_cluster_version(s->core));
    grpc_call_finish_unary(call, buf_slice(out));
}

static void status_on_message(struct grpc_call *call, struct slice msg)
{
    (void)msg;
    if (service_authorize(call, SERVICE_ANY_USER)) {
        respond(call);
    }
}

static void raise_reply(struct service_call *sc)
{
    if (sc->req.err != 0) {
        service_reject(sc->call, sc->req.err);
    } else {
        respond(sc->call);
    }
    service_call_end(sc);
}

/* Returns 0 if the member can be raised, 1 if it is already at the target, or an error. In a 3.4
 * cluster the member already runs at 3.5, but still needs the raise. */
static int raise_check(const struct service *s, struct slice target)
{
    struct semver v, cluster = core_cluster_version(s->core);
    enum compat_version compat_version;
    if (version_target_parse(target, &v) != 0 || compat_from_semver(v, &compat_version) != 0 ||
        compat_version > highest_rules(s)->compat_version) {
        return ERR_RPC_UPGRADE_VERSION;
    }
    if (semver_is_undecided(cluster) || compat_version > compat_highest(cluster)) {
        return ERR_RPC_UPGRADE_STEP;
    }
    bool is_at_3_4 = semver_compare(cluster, compat_rules(COMPAT_3_5)->version) < 0;
    if (compat_version <= core_compat_version(s->core) && !is_at_3_4) {
        return 1;
    }
    return core_downgrade(s->core).enabled ? ERR_RPC_DOWNGRADE_IN_PROGRESS : 0;
}

static void raise_on_message(struct grpc_call *call, struct slice msg)
{
    struct service *s = service_of(call);
    struct slice target;
    int err = service_bytes_field(msg, 1, &target);
    if (err != 0) {
        service_reject_malformed(call, err);
        return;
    }
    if (!service_authorize(call, SERVICE_ROOT)) {
        return;
    }
    err = raise_check(s, target);
    if (err < 0) {
        service_reject(call, err);
    } else if (err == 1) {
        respond(call);
    } else {
        service_call_submit(service_call_begin(s, call, CORE_RAISE_COMPAT_VERSION, raise_reply));
    }
}

static const struct grpc_method upgrade_methods[] = {
    SERVICE_UNARY(UPGRADE_SERVICE, "Status", status_on_message, service_on_cancel),
    SERVICE_UNARY(UPGRADE_SERVICE, "Raise", raise_on_message, service_on_cancel),
};

void upgrade_register(struct service *s, struct grpc_server *server)
{
    grpc_server_add(server, upgrade_methods, ARRAY_LEN(upgrade_methods), s);
}
