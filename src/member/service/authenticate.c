/* SPDX-License-Identifier: Apache-2.0
 *
 * Authenticates the caller of a gRPC call and checks its access (client-api 2.6.3, 2.6.4).
 *
 * Proposals are checked in authorize.c, and again when they are applied. The core checks reads at
 * their read index. Requests that this member answers itself are checked here, against applied
 * state.
 */
#include "base/utf8.h"
#include "http/client_quota.h"
#include "service/internal.h"

struct slice service_token(const struct grpc_call *call)
{
    struct slice token = grpc_call_metadata(call, "token");
    return token.data != NULL ? token : grpc_call_metadata(call, "authorization");
}

void service_caller_of(struct grpc_call *call, struct auth_credentials *out)
{
    const struct service *s = grpc_call_service(call);
    struct env_clock *clock = driver_env(s->driver)->clock;
    *out = (struct auth_credentials){.token = service_token(call)};
    if (out->token.data != NULL) {
        out->wall_ms = clock->ops->wall_ns(clock) / 1000000;
    }
    if (!s->o.client_cert_auth) {
        return;
    }
    /* The certificate of a grpc-gateway does not identify the gateway's user. */
    const char *name = grpc_call_peer_common_name(call);
    if (name != NULL && grpc_call_metadata(call, "grpcgateway-accept").data == NULL) {
        /* A certificate without a usable name still counts as an identity, which has no
         * permissions. */
        out->common_name = slice_cstr(name);
        if (!utf8_valid(out->common_name.data, out->common_name.len)) {
            out->common_name = SLICE_LIT("");
        }
    }
}

bool service_pin(struct grpc_call *call, struct pinned_user *pin)
{
    struct service *s = grpc_call_service(call);
    struct auth_info identity;
    if (!core_auth_is_enabled(s->core) || service_token(call).data == NULL) {
        return false;
    }
    if (pin->name.len == 0 && service_identify(call, &identity) == 0 &&
        identity.revision >= core_auth_revision(s->core)) {
        buf_append_slice(&pin->name, identity.user);
    }
    return pin->name.len > 0;
}

/* A pinned user is presented like the name in a certificate, which is taken as verified. */
static void pinned_caller_of(struct grpc_call *call, struct pinned_user *pin,
                             struct auth_credentials *out)
{
    if (pin != NULL && service_pin(call, pin)) {
        *out = (struct auth_credentials){.common_name = buf_slice(&pin->name)};
    } else {
        service_caller_of(call, out);
    }
}

int service_identify(struct grpc_call *call, struct auth_info *out)
{
    return service_identify_pinned(call, NULL, out);
}

/* Each authenticated user gets a separate client quota (http/client_quota.h). */
int service_identify_pinned(struct grpc_call *call, struct pinned_user *pin, struct auth_info *out)
{
    struct service *s = grpc_call_service(call);
    struct auth_credentials caller;
    pinned_caller_of(call, pin, &caller);
    uint64_t now_ms = caller.token.data != NULL ? env_mono_ms(driver_env(s->driver)) : 0;
    int err = core_auth_identify(s->core, &caller, now_ms, out);
    if (err == 0) {
        client_quota_set_identity(grpc_call_quota(call), out->user, true);
    }
    if (err != 0 || pin == NULL) {
        return err;
    }
    return standby_check_keys(s); /* long-lived calls send keys */
}

/* The core authenticates reads. This only assigns the connection to its user's quota, once. */
static void identify_once(struct grpc_call *call)
{
    const struct service *s = grpc_call_service(call);
    const struct client_quota *share = grpc_call_quota(call);
    struct auth_info identity;
    if (share != NULL && !share->is_user && core_auth_is_enabled(s->core)) {
        int err = service_identify(call, &identity);
        ensure(err == 0 || !share->is_user); /* on error, the core rejects the read */
    }
}

struct slice service_user(struct grpc_call *call)
{
    const struct service *s = grpc_call_service(call);
    struct auth_info identity;
    bool is_known = core_auth_is_enabled(s->core) && service_identify(call, &identity) == 0;
    return is_known ? identity.user : SLICE_NULL;
}

int service_check_access(struct grpc_call *call, enum service_access access)
{
    struct service *s = grpc_call_service(call);
    struct auth_info identity;
    int err = access == SERVICE_ROOT_KEYS ? standby_check_keys(s) : 0;
    if (err != 0 || !core_auth_is_enabled(s->core)) {
        return err;
    }
    err = service_identify(call, &identity);
    if (err != 0) {
        return err;
    }
    return access != SERVICE_ANY_USER ? core_auth_check_root(s->core, &identity)
                                      : core_auth_check_authenticated(s->core, &identity);
}

bool service_authorize(struct grpc_call *call, enum service_access access)
{
    int err = service_check_access(call, access);
    if (err != 0) {
        service_reject(call, err);
    }
    return err == 0;
}

/* etcd's internal error texts. */
static const char *internal_error_text(int err)
{
    switch (err) {
    case ERR_RPC_USER_EMPTY: return "auth: user name is empty";
    case ERR_RPC_USER_NOT_FOUND: return "auth: user not found";
    case ERR_RPC_INVALID_AUTH_TOKEN: return "auth: invalid auth token";
    default: return "auth: permission denied";
    }
}

bool service_authorize_root_raw(struct grpc_call *call)
{
    const struct service *s = grpc_call_service(call);
    int err = service_check_access(call, SERVICE_ROOT);
    if (err != 0 && core_compat_version(s->core) == COMPAT_3_5) {
        grpc_call_fail_code(call, GRPC_UNKNOWN, internal_error_text(err));
    } else if (err != 0) {
        service_reject(call, err);
    }
    return err == 0;
}

/* ---- reads ---- */

/* Copies `s` into capacity that is already reserved in `b`, because the gRPC call may end before
 * its core request. */
static struct slice copy_into(struct buf *b, struct slice s)
{
    if (s.data == NULL) {
        return SLICE_NULL;
    }
    size_t at = b->len;
    buf_append_slice(b, s);
    return slice_make(b->data + at, s.len);
}

void service_call_read(struct service_call *sc)
{
    struct auth_credentials credentials;
    identify_once(sc->call);
    pinned_caller_of(sc->call, sc->pin, &credentials);
    sc->caller = credentials;
    if (credentials.token.data != NULL || credentials.common_name.data != NULL) {
        buf_clear(&sc->credentials);
        buf_reserve(&sc->credentials, credentials.token.len + credentials.common_name.len + 1);
        sc->caller.token = copy_into(&sc->credentials, credentials.token);
        sc->caller.common_name = copy_into(&sc->credentials, credentials.common_name);
    }
    sc->read.caller = &sc->caller;
    bool reads_standby = sc->service->o.standby_source != NULL && sc->req.kind != CORE_BARRIER;
    if (reads_standby && standby_check_keys(sc->service) != 0) {
        service_call_reject(sc, ERR_RPC_STANDBY_USERS);
    } else if (reads_standby && !sc->read.is_serializable) {
        standby_read_submit(sc);
    } else {
        service_call_submit(sc);
    }
}

bool service_auth_enabled(const struct service *s)
{
    return core_auth_is_enabled(s->core);
}
