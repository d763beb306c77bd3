/* SPDX-License-Identifier: Apache-2.0
 *
 * Collects the active conditions (health/conditions.def) that only the process knows: TLS files,
 * memory, recent symptoms, the audit log and the standby. It runs on the main thread for every probe, so it only reads state.
 */
#include "base/gocompat.h"
#include "core/db_access.h"
#include "os/symptoms.h"
#include "process/internal.h"
#include "certificates/renewal.h"
#include "tls/validity.h"

static int64_t wall_s(const struct server *s)
{
    struct env_clock *clock = s->config.member.env->clock;
    return clock->ops->wall_ns(clock) / 1000000000;
}

static void collect_tls(const struct server *s, struct condition_set *set)
{
    const struct server_tls *tls = s->config.tls;
    for (size_t i = 0; tls != NULL && i < SERVER_TLS_CONTEXTS; i++) {
        struct buf reason = BUF_INIT;
        if (tls->contexts[i] == NULL) {
            continue;
        }
        if (tls_context_is_reload_rejected(tls->contexts[i], &reason)) {
            condition_raise(set, CONDITION_CERTIFICATE_RELOAD_REJECTED, "%s", buf_cstr(&reason));
        }
        int64_t end_s = tls_context_cert_expiry_s(tls->contexts[i]);
        if (end_s != 0 && end_s < wall_s(s)) {
            condition_raise(set, CONDITION_CERTIFICATE_EXPIRED, "the %s certificate",
                            server_tls_context_name(tls, i));
        }
        buf_deinit(&reason);
    }
}

/* Issuers usually renew when a third of the lifetime is left, so the warning comes at a fifth. CRL dates are not enforced. */
static void collect_expiry(const struct certificate_role *role, int64_t now_s,
                           struct condition_set *set)
{
    static const char *const kinds[TLS_VALIDITY_KIND_COUNT] = {[TLS_VALIDITY_LEAF] = "certificate",
                                                               [TLS_VALIDITY_CHAIN] =
                                                                   "certificate chain",
                                                               [TLS_VALIDITY_CA] = "CA"};
    struct tls_validity all[TLS_VALIDITIES_MAX];
    size_t count = role->context == NULL ? 0 : tls_context_validities(role->context, all);
    for (const struct tls_validity *v = all; v < all + count; v++) {
        int64_t left_s = v->not_after_s - now_s, limit_s = (v->not_after_s - v->not_before_s) / 5;
        limit_s = limit_s < HEALTH_CERTIFICATE_S ? limit_s : HEALTH_CERTIFICATE_S;
        if (kinds[v->kind] != NULL && left_s < limit_s &&
            (left_s >= 0 || v->kind != TLS_VALIDITY_LEAF)) {
            struct buf when = BUF_INIT;
            condition_expiry_text(&when, (double)left_s);
            condition_raise(set,
                            left_s < limit_s / 3 ? CONDITION_CERTIFICATE_RENEWAL_URGENT
                                                 : CONDITION_CERTIFICATE_EXPIRING,
                            "its %s %s %s", role->name, kinds[v->kind], buf_cstr(&when));
            buf_deinit(&when);
        }
    }
}

void server_client_certificates(const struct server *s, struct tls_client_report *out)
{
    const struct server_tls *tls = s->config.tls;
    out->count = 0;
    if (tls != NULL && tls->client_source.context != NULL) {
        tls_clients_report(tls_context_clients(tls->client_source.context), wall_s(s), out);
    }
}

static void collect_client_expiry(const struct server *s, struct condition_set *set)
{
    enum { NAMED_MAX = 3 };
    struct tls_client_report clients;
    struct buf text = BUF_INIT;
    server_client_certificates(s, &clients);
    for (size_t i = 0; i < clients.count && clients.certs[i].is_due; i++) {
        const struct tls_client_cert *cert = &clients.certs[i];
        if (i == NAMED_MAX) {
            buf_append_cstr(&text, ", and others");
            break;
        }
        buf_append_cstr(&text, i > 0 ? ", " : "");
        gocompat_quote(&text, slice_cstr(cert->name));
        buf_printf(&text, " at %s ", cert->host);
        condition_expiry_text(&text, (double)(cert->not_after_s - wall_s(s)));
    }
    if (text.len > 0) {
        condition_raise(set, CONDITION_CLIENT_CERTIFICATE_RENEWAL_DUE, "%s", buf_cstr(&text));
    }
    buf_deinit(&text);
}

/* A condition is active while its window has at least this many events, of this total duration. */
static const struct {
    enum os_symptom symptom;
    enum condition_id condition;
    unsigned window_s, count, total_s;
    const char *label; /* precedes the subject */
} symptoms[] = {
    {OS_SLOW_FSYNC, CONDITION_DISK_SLOW, 60, 1, 5, "WAL fsyncs"},
    {OS_SLOW_READ, CONDITION_DISK_SLOW, 60, 1, 5, "reads"},
    {OS_SLOW_ROUND_TRIP, CONDITION_NETWORK_SLOW, 60, 5, 0, "to "},
    {OS_SLOW_LOOKUP, CONDITION_DNS_SLOW, 60, 1, 0, "for "},
    {OS_PACKET_LOSS, CONDITION_PACKET_LOSS, 60, 1, 0, "to "},
    {OS_PAUSE, CONDITION_PROCESS_PAUSED, 60, 1, 0, "in the last minute"},
    {OS_LOG_BLOCKED, CONDITION_LOG_BLOCKED, 3, 1, 0, "a write hangs"},
    {OS_FEW_DESCRIPTORS, CONDITION_FILE_DESCRIPTORS_HIGH, 10, 1, 0, ""},
    {OS_LEADER_CHANGE, CONDITION_FREQUENT_LEADER_CHANGES, 900, HEALTH_LEADER_CHANGES + 1, 0, ""},
    {OS_CLIENT_DENIED, CONDITION_CLIENT_LOCKED_OUT, 60, 5, 0, "its common name is "},
    {OS_CLIENT_EXPIRED, CONDITION_CLIENT_CERTIFICATE_EXPIRED, 180, 3, 0, "from "},
};

static void collect_symptoms(const struct server *s, struct condition_set *set)
{
    struct core *core = driver_core(s->parts->driver);
    for (size_t i = 0; i < ARRAY_LEN(symptoms); i++) {
        const struct os_symptom_summary sum =
            os_symptom_summary(symptoms[i].symptom, symptoms[i].window_s * UINT64_C(1000));
        if (sum.count >= symptoms[i].count && sum.total_ms / 1000 >= symptoms[i].total_s) {
            condition_raise(set, symptoms[i].condition,
                            sum.longest_ms > 0 ? "%s%s, up to %llu ms" : "%s%s", symptoms[i].label,
                            sum.subject, (unsigned long long)sum.longest_ms);
        }
    }
    /* A change of users or roles may have fixed it. If not, the next denial shows that. */
    set->is_active[CONDITION_CLIENT_LOCKED_OUT] &=
        s->denied_auth_revision == core_auth_revision(core);
}

void server_health_append(void *arg, struct grpc_call *call, struct buf *out)
{
    const struct server *s = arg;
    struct core *core = driver_core(s->parts->driver);
    struct strv names = {0};
    if (s->config.tls != NULL && s->config.tls->pki != NULL) {
        wire_append_bytes(out, 2, cert_renewal_digests(s->config.tls->pki));
        wire_append_u64(out, 3, core_member_id(core));
        wire_append_u64(out, 4, (uint64_t)wall_s(s));
    }
    wire_append_u64(out, 5, true);
    wire_append_u64(out, 6, s->config.member.has_join_list);
    if (!core_auth_is_enabled(core) && s->config.member.service.client_cert_auth &&
        grpc_call_peer_common_name(call) != NULL) {
        wire_append_bytes(out, 7, slice_cstr(grpc_call_peer_common_name(call)));
        net_server_common_names(s->parts->net, &names);
    }
    for (size_t i = 0; i < names.count; i++) {
        wire_append_bytes(out, 8, slice_cstr(names.items[i]));
    }
    strv_deinit(&names);
}

void server_conditions(void *arg, struct condition_set *set)
{
    const struct server *s = arg;
    struct certificate_role roles[SERVER_CERTIFICATE_ROLES];
    server_certificate_roles(s, roles);
    for (size_t i = 0; i < ARRAY_LEN(roles); i++) {
        collect_expiry(&roles[i], wall_s(s), set);
    }
    collect_client_expiry(s, set);
    collect_symptoms(s, set);
    collect_tls(s, set);
    if (s->config.tls != NULL && s->config.tls->pki != NULL) {
        cert_renewal_conditions(s->config.tls->pki, set);
    }
    if (s->config.standby != NULL) {
        standby_conditions(s->config.standby, set);
    }
    condition_raise_if(set, CONDITION_CLIENTS_PASS_AS_PEERS,
                       s->config.tls != NULL && s->config.tls->clients_pass_as_peers);
    condition_raise_if(set, CONDITION_AUDIT_LOG_FAILING, s->audit.is_failing);
    condition_raise_if(set, CONDITION_MEMORY_LIMIT_EXCEEDED, s->memory.is_under_pressure);
}
