/* SPDX-License-Identifier: Apache-2.0 */
#include "certificates/expiry_metrics.h"

#include <stdio.h>

#include "tls/validity.h"

/* The labels name a place in a file, not a certificate, so a renewal creates no new series. */
static void collect_role(struct metrics *m, const struct certificate_role *role)
{
    static const char *const kinds[TLS_VALIDITY_KIND_COUNT] = {
        [TLS_VALIDITY_LEAF] = "leaf",
        [TLS_VALIDITY_CHAIN] = "chain",
        [TLS_VALIDITY_CA] = "ca",
        [TLS_VALIDITY_CRL] = "crl",
    };
    struct tls_validity all[TLS_VALIDITIES_MAX];
    size_t count = role->context == NULL ? 0 : tls_context_validities(role->context, all);
    for (size_t i = 0; i < count; i++) {
        char position[16];
        (void)snprintf(position, sizeof(position), "%d", all[i].position);
        const char *labels[] = {role->name, kinds[all[i].kind], position};
        metric_set(metrics_with(m, METRIC_CERTIFICATE_EXPIRY_TIMESTAMP_SECONDS, labels),
                   (double)all[i].not_after_s);
        metric_set(metrics_with(m, METRIC_CERTIFICATE_NOT_BEFORE_TIMESTAMP_SECONDS, labels),
                   (double)all[i].not_before_s);
    }
}

void certificate_metrics_collect(struct metrics *m, const struct certificate_role *roles,
                                 size_t count)
{
    metrics_mark_stale(m, METRIC_CERTIFICATE_EXPIRY_TIMESTAMP_SECONDS);
    metrics_mark_stale(m, METRIC_CERTIFICATE_NOT_BEFORE_TIMESTAMP_SECONDS);
    for (size_t i = 0; i < count; i++) {
        collect_role(m, &roles[i]);
    }
}
