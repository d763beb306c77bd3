/* SPDX-License-Identifier: Apache-2.0
 *
 * Exports the validity periods of TLS certificates, CAs and CRLs, for a member and for the gRPC
 * proxy.
 *
 * Thread: main. See docs/how-to/monitoring.md; test/e2e/security/certificate_expiry_test.py.
 */
#ifndef CERTIFICATES_EXPIRY_METRICS_H
#define CERTIFICATES_EXPIRY_METRICS_H

#include "metrics/metrics.h"
#include "tls/context.h"

struct certificate_role {
    const char *name;            /* the value of the label `certificate` */
    struct tls_context *context; /* NULL if the role does not use TLS */
};

/* Replaces all series of cairn_certificate_* with those of `roles`, an array of `count` elements.
 * Call it at each scrape, so that the metrics follow reloads. */
void certificate_metrics_collect(struct metrics *m, const struct certificate_role *roles,
                                 size_t count);

#endif
