/* SPDX-License-Identifier: Apache-2.0
 *
 * Admission checks that can reject a call before its handler runs, in etcd's order (client-api
 * 2.0.1, 2).
 */
#include "base/utf8.h"
#include "service/internal.h"

static bool is_method(const struct grpc_method *m, const char *service, const char *name)
{
    return strcmp(m->name, name) == 0 && strcmp(m->service, service) == 0;
}

static bool is_serializable_range(struct slice msg)
{
    struct wire_range_req r;
    return wire_range_req_decode(msg, &r) == 0 && r.serializable;
}

/* A learner serves only calls that need no other member, which includes Cairn's extensions. */
static bool is_allowed_on_learner(const struct grpc_method *m, struct slice msg)
{
    static const char maintenance[] = "etcdserverpb.Maintenance";
    return is_method(m, maintenance, "Status") || is_method(m, maintenance, "Snapshot") ||
           strcmp(m->service, UPGRADE_SERVICE) == 0 || strcmp(m->service, BACKUP_SERVICE) == 0 ||
           strcmp(m->service, TOP_SERVICE) == 0 || strcmp(m->service, CONDITIONS_SERVICE) == 0 ||
           (is_method(m, "etcdserverpb.KV", "Range") && is_serializable_range(msg));
}

/* Status, hashes, alarms and membership stay available for diagnosis and replacement. */
static bool uses_stored_keys(const struct grpc_method *m)
{
    static const char *const services[] = {"etcdserverpb.KV", "etcdserverpb.Watch",
                                           "etcdserverpb.Lease", "v3lockpb.Lock",
                                           "v3electionpb.Election"};
    for (size_t i = 0; i < ARRAY_LEN(services); i++) {
        if (strcmp(m->service, services[i]) == 0) {
            return true;
        }
    }
    return is_method(m, "etcdserverpb.Maintenance", "Snapshot");
}

static void reject_diverged(struct service *s, struct grpc_call *call)
{
    if (apply_has_alarm(core_apply(s->core), SCHEMA_ALARM_CORRUPT)) {
        service_reject_at_version(core_compat_version(s->core), call, ERR_RPC_CORRUPT);
    } else {
        grpc_call_fail(call, ERR_RPC_DIVERGED, NULL);
    }
}

/* A fenced member only serves a snapshot of its data and reports its state. */
static bool is_allowed_when_fenced(const struct grpc_method *m)
{
    static const char maintenance[] = "etcdserverpb.Maintenance";
    return is_method(m, maintenance, "Status") || is_method(m, maintenance, "Snapshot") ||
           is_method(m, "etcdserverpb.Auth", "Authenticate") ||
           is_method(m, "etcdserverpb.Cluster", "MemberList") ||
           is_method(m, UPGRADE_SERVICE, "Status") || is_method(m, BACKUP_SERVICE, "Status") ||
           strcmp(m->service, CONDITIONS_SERVICE) == 0 ||
           strcmp(m->service, "grpc.health.v1.Health") == 0;
}

/* etcd serves nothing until its first leader. The data may be old, or even undone by a restore.
 * A call that needs a leader must not wait here, because another member may have one. */
static bool is_allowed_when_starting(const struct grpc_method *m, struct slice msg)
{
    if (is_method(m, "etcdserverpb.Auth", "Authenticate")) {
        return false;
    }
    if (is_method(m, "etcdserverpb.Cluster", "MemberList")) {
        uint64_t is_linearizable;
        return service_varint_field(msg, 1, &is_linearizable) == 0 && is_linearizable == 0;
    }
    return is_allowed_when_fenced(m) || is_method(m, "etcdserverpb.Maintenance", "HashKV") ||
           strcmp(m->service, TOP_SERVICE) == 0;
}

static int check_metadata(const struct service *s, struct grpc_call *call)
{
    struct slice version = grpc_call_metadata(call, "client-api-version");
    if (core_compat_version(s->core) >= COMPAT_3_6 && version.data != NULL &&
        !utf8_valid(version.data, version.len)) {
        return ERR_RPC_INVALID_CLIENT_API_VERSION;
    }
    if (!service_requires_leader(call)) {
        return 0;
    }
    struct core_status st;
    core_status(s->core, &st);
    /* A request admitted during a failover waits for the next leader. If none is elected, it times
     * out, or require_leader.c ends its stream. */
    return st.leader == 0 && !st.is_replacing_leader ? ERR_RPC_NO_LEADER : 0;
}

bool service_admit(void *arg, struct grpc_call *call, struct slice msg)
{
    struct service *s = arg;
    int err = 0;
    if (core_is_diverged(s->core) && uses_stored_keys(grpc_call_method(call))) {
        reject_diverged(s, call);
        return false;
    }
    if (s->fence_err != 0 && !is_allowed_when_fenced(grpc_call_method(call))) {
        err = s->fence_err;
    } else if (s->fence_err == 0 && !core_is_published(s->core) &&
               !is_allowed_when_starting(grpc_call_method(call), msg)) {
        err = ERR_RPC_STARTING;
    } else if (semver_is_none(core_cluster_version(s->core))) {
        err = ERR_RPC_NOT_CAPABLE;
    } else if (core_is_learner(s->core) && !is_allowed_on_learner(grpc_call_method(call), msg)) {
        err = ERR_RPC_NOT_SUPPORTED_FOR_LEARNER;
    } else {
        err = check_metadata(s, call);
    }
    if (err != 0) {
        service_reject_at_version(core_compat_version(s->core), call, err);
    }
    return err == 0;
}
