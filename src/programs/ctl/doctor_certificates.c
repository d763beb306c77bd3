/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the certificate or CA of a member that needs renewal most urgently, from its metrics.
 *
 * The limits are those of the alert cairnCertificateExpiring and of console/findings.js.
 */
#include <math.h>
#include <stdio.h>
#include <string.h>

#include "ctl/doctor.h"
#include "metrics/parse.h"

enum {
    WARNING_MAX_S = 21 * 86400,
    /* Issuers usually renew when a third of the lifetime is left, so the warning comes later. */
    WARNING_LIFETIME_DIVISOR = 5,
    CERTIFICATES_MAX =
        256, /* examined per member, because each one costs a pass over the metrics */
};

double doctor_certificate_warning_s(double lifetime_s)
{
    return fmin(WARNING_MAX_S, fmax(lifetime_s, 1) / (double)WARNING_LIFETIME_DIVISOR);
}

static bool has_label(struct slice labels, const char *name, const char *value)
{
    char text[64];
    (void)snprintf(text, sizeof(text), "%s=\"%s\"", name, value);
    for (; labels.len > 0; labels = slice_skip(labels, 1)) {
        if (slice_has_prefix(labels, slice_cstr(text))) {
            return true;
        }
    }
    return false;
}

/* Returns the certificate's name for messages, or NULL for a CRL or an unknown series. */
static const char *name_of(struct slice labels)
{
    static const char *const kinds[] = {"leaf", "chain", "ca"};
    static const struct {
        const char *role;
        const char *names[ARRAY_LEN(kinds)];
    } roles[] = {
        {"server", {"server certificate", "server certificate chain", "CA for clients"}},
        {"peer", {"peer certificate", "peer certificate chain", "peer CA"}},
        {"peer-client",
         {"outgoing peer certificate", "outgoing peer certificate chain", "peer CA"}},
        {"backup", {NULL, NULL, "CA for the backup repository"}},
        {"standby", {"standby certificate", "standby certificate chain", "CA for the source"}},
    };
    for (size_t i = 0; i < ARRAY_LEN(roles); i++) {
        for (size_t k = 0; k < ARRAY_LEN(kinds); k++) {
            if (has_label(labels, "certificate", roles[i].role) &&
                has_label(labels, "kind", kinds[k])) {
                return roles[i].names[k];
            }
        }
    }
    return NULL;
}

/* Returns -INFINITY if the series is missing, so that the fixed limits apply. */
static double not_before_s(struct slice metrics, struct slice labels)
{
    struct metrics_sample s;
    while (metrics_parse_next(&metrics, &s)) {
        if (slice_equal_cstr(s.name, "cairn_certificate_not_before_timestamp_seconds") &&
            slice_equal(s.labels, labels)) {
            return s.value;
        }
    }
    return -INFINITY;
}

void doctor_certificates_read(struct slice metrics, double now_s, struct doctor_member *m)
{
    struct metrics_sample s;
    double lowest = INFINITY;
    for (size_t count = 0; count < CERTIFICATES_MAX && metrics_parse_next(&metrics, &s);) {
        if (!slice_equal_cstr(s.name, "cairn_certificate_expiry_timestamp_seconds")) {
            continue;
        }
        count++;
        const char *name = name_of(s.labels);
        double left_s = s.value - now_s;
        /* The member reports an expired leaf as the condition certificate_expired. */
        if (name == NULL || (left_s < 0 && has_label(s.labels, "kind", "leaf"))) {
            continue;
        }
        /* Families are sorted by name, so the start of the period follows in the text. */
        double lifetime_s = s.value - not_before_s(metrics, s.labels);
        double fraction = left_s / doctor_certificate_warning_s(lifetime_s);
        if (fraction < lowest) {
            lowest = fraction;
            m->certificate_name = name;
            m->certificate_left_s = left_s;
            m->certificate_lifetime_s = lifetime_s;
        }
    }
}
