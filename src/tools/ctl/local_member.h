/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the member of this machine and its settings: cairn.service, etcd.service, or the static pod of
 * kubeadm. Only root may call it.
 *
 * Settings come only from systemd and from files that no user but root can change. Flags that Cairn does
 * not know are accepted, because the server may be any release of etcd.
 *
 * Strings live in the CLI's arena. Functions return 0, or an exit status with ctl.fail set.
 * Thread: main. Tests: test/e2e/restore/restore_plan_test.py.
 */
#ifndef CTL_LOCAL_MEMBER_H
#define CTL_LOCAL_MEMBER_H

#include "ctl/config_file.h"
#include "ctl/service.h"

#define KUBEADM_DIR "/etc/kubernetes"
#define KUBEADM_MANIFEST KUBEADM_DIR "/manifests/etcd.yaml"
#define KUBEADM_STOPPED_MANIFEST KUBEADM_DIR "/etcd.yaml"

struct local_member {
    enum {
        LOCAL_NONE,
        LOCAL_INSTALLED, /* by `cairnctl install`, with the built-in PKI */
        LOCAL_UNIT,
        LOCAL_STATIC_POD,
    } kind;
    const char *origin; /* the unit or the file that has its settings */
    struct service_unit
        unit;         /* `variables` are the settings of any kind, with this machine's paths */
    const char *user; /* name or number; "": root */
};

/* Sets `kind` and `origin` of the zeroed `out`. With `accepts_stopped`, a stopped member counts if none
 * runs. Fails, and lists them, if there are several candidates. */
MUST_USE int local_member_find(struct ctl *c, bool accepts_stopped, struct local_member *out);
/* Like local_member_find, only for LOCAL_INSTALLED. */
void local_member_find_installed(struct ctl *c, struct local_member *out);
/* Reads the settings of a member that was found. */
MUST_USE int local_member_load(struct ctl *c, struct local_member *m);
/* Returns a setting by the name of its variable, or "". It is valid as long as `m`. */
const char *local_member_setting(const struct local_member *m, const char *variable);
/* Gets the user and the group of the server. */
MUST_USE int local_member_owner(struct ctl *c, const struct local_member *m, struct os_owner *out);
/* Fills the zeroed `out` with the endpoints and TLS files for a client of the member. */
MUST_USE int local_member_client(struct ctl *c, const struct local_member *m,
                                 struct ctl_config *out);
/* Makes the command a client of the loaded `m`, in place of a configuration file (config_apply.c). */
MUST_USE int ctl_use_local_member(struct ctl *c, const struct local_member *m);
/* Frees `m`, which may be zeroed. */
void local_member_deinit(struct local_member *m);

#endif
