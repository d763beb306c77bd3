/* SPDX-License-Identifier: Apache-2.0
 *
 * The remedies for etcd members and for kubeadm's certificates, where Cairn's do not apply.
 */
#include <string.h>

#include "base/err.h"
#include "ctl/doctor/doctor.h"

#define KUBEADM_RENEW                                                                              \
    "On one control plane node at a time, run `kubeadm certs renew all` and restart the static "   \
    "pods: "                                                                                       \
    "move their files out of /etc/kubernetes/manifests, and back after 20 s. That renews neither " \
    "a CA "                                                                                        \
    "nor a certificate that you issued yourself."
#define ETCD_RENEW                                                                                 \
    "Connections that depend on it fail after that. Replace the files of --cert-file and "         \
    "--key-file, "                                                                                 \
    "and check the peer certificate too."
#define ETCD_FREE_SPACE                                                                            \
    "Delete unneeded keys, then run `cairnctl compaction REVISION` (`cairnctl get x -w fields` "   \
    "shows "                                                                                       \
    "the current revision) and `cairnctl defrag --cluster`. Or raise --quota-backend-bytes and "   \
    "restart "                                                                                     \
    "the members one at a time."

static const struct {
    const char *identifier, *etcd, *kubeadm;
} remedies[] = {
    {"quorum_lost", .etcd = "Start the unreachable members. Before you stop any member, run "
                            "`cairnctl snapshot save FILE` "
                            "against one that responds. If they are permanently lost, restore that "
                            "snapshot on all machines. "
                            "If one fails to start, see docs/how-to/rescue.md."},
    {"learner_not_started",
     .etcd =
         "Start it with the settings that `member add` printed. When it has copied the data, run "
         "`cairnctl member promote $I`."},
    {"alarm_nospace", .etcd = ETCD_FREE_SPACE " Then run `cairnctl alarm disarm`."},
    {"quota_nearly_full", .etcd = ETCD_FREE_SPACE},
    {"quota_usage_high", .etcd = ETCD_FREE_SPACE},
    {"version_mismatch",
     .etcd = "Upgrade this member. Until then, the cluster version cannot rise."},
    {"certificate_expiring", .etcd = ETCD_RENEW, .kubeadm = KUBEADM_RENEW},
    {"certificate_renewal_urgent", .etcd = ETCD_RENEW, .kubeadm = KUBEADM_RENEW},
    {"certificate_expired", .kubeadm = KUBEADM_RENEW},
    {"client_certificate_expiring", .kubeadm = KUBEADM_RENEW},
    {"client_certificate_expired", .kubeadm = KUBEADM_RENEW},
};

bool doctor_may_be_etcd(const struct doctor_state *s, const struct doctor_member *m)
{
    if (m != NULL && m->has_status) {
        return m->is_etcd;
    }
    size_t responding;
    (void)doctor_voters(s, &responding);
    return responding == 0 || doctor_etcd_count(s) > 0;
}

const char *doctor_remedy(const struct doctor_state *s, const struct doctor_finding *f)
{
    for (size_t i = 0; i < ARRAY_LEN(remedies); i++) {
        if (strcmp(remedies[i].identifier, f->check->identifier) != 0) {
            continue;
        }
        if (remedies[i].kubeadm != NULL && s->is_kubeadm) {
            return remedies[i].kubeadm;
        }
        if (remedies[i].etcd != NULL && doctor_may_be_etcd(s, f->member)) {
            return remedies[i].etcd;
        }
    }
    return f->check->remedy;
}

const char *doctor_connection_advice(const struct doctor_state *s, const struct doctor_member *m)
{
    int cause = m->connect_cause;
    if (s->is_kubeadm && (cause == ERR_CERT_EXPIRED || cause == ERR_OWN_CERT_EXPIRED)) {
        return "Check this machine's clock first. " KUBEADM_RENEW;
    }
    if (s->is_kubeadm && cause == ERR_REFUSED) {
        return "On that node, check the kubelet and /etc/kubernetes/manifests/etcd.yaml. Find the "
               "container with `crictl ps -a --name etcd`, and read its log.";
    }
    if (!doctor_may_be_etcd(s, m)) {
        return m->advice;
    }
    if (cause == ERR_REFUSED || cause == ERR_NOT_FOUND) {
        return m->id != 0 ? "Start the member's service on that machine, such as `etcd`."
                          : "Start the member's service on that machine, or connect to a running "
                            "member: --endpoints=HOST:PORT";
    }
    if (cause == ERR_CERT_UNTRUSTED) {
        return "Pass the certificate of the CA that signed the server's certificate with "
               "--cacert=FILE. "
               "If you passed the current CA, the member's certificate may be outdated.";
    }
    return m->advice;
}
