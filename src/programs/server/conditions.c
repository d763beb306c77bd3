/* SPDX-License-Identifier: Apache-2.0
 *
 * Collects the active conditions (health/conditions.def) that only the process knows: TLS files,
 * memory, the audit log and the standby. It runs on the main thread for every probe, so it only reads state.
 */
#include "server/internal.h"
#include "certificates/renewal.h"

static void collect_tls(const struct server *s, struct condition_set *set)
{
    const struct server_tls *tls = s->config.tls;
    struct env_clock *clock = s->config.member.env->clock;
    int64_t now_s = clock->ops->wall_ns(clock) / 1000000000;
    for (size_t i = 0; tls != NULL && i < SERVER_TLS_CONTEXTS; i++) {
        struct buf reason = BUF_INIT;
        if (tls->contexts[i] == NULL) {
            continue;
        }
        if (tls_context_is_reload_rejected(tls->contexts[i], &reason)) {
            condition_raise(set, CONDITION_CERTIFICATE_RELOAD_REJECTED, "%s", buf_cstr(&reason));
        }
        int64_t end_s = tls_context_cert_expiry_s(tls->contexts[i]);
        if (end_s != 0 && end_s < now_s) {
            condition_raise(set, CONDITION_CERTIFICATE_EXPIRED, "the %s certificate",
                            server_tls_context_name(tls, i));
        }
        buf_deinit(&reason);
    }
}

void server_conditions(void *arg, struct condition_set *set)
{
    const struct server *s = arg;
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
