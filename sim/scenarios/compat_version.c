/* SPDX-License-Identifier: Apache-2.0
 *
 * Upgrades (cairnctl upgrade finish) and downgrades (etcdctl downgrade enable) of the compatibility
 * version, concurrent with all other faults.
 */
#include "schema/compat_version.h"
#include "service/service.h"
#include "sim/run.h"

static void on_request_done(struct run_request *q)
{
    trace(q->run, "compatibility version of %s: %s", q->slot->name,
          q->req.err == 0 ? "done" : err_name(q->req.err));
}

static void upgrade_all(struct run *r)
{
    for (unsigned i = 0; i < r->slot_count; i++) {
        struct run_slot *s = &r->slots[i];
        if (slot_is_ready(s) && core_compat_version(slot_core(s)) < COMPAT_3_7) {
            admin_request_submit(admin_request_new(s, CORE_RAISE_COMPAT_VERSION, on_request_done));
        }
    }
}

/* Proposes DowngradeInfoSetRequest{1: enabled, 2: version}, as the service does. An empty target
 * cancels the downgrade. */
static void propose_downgrade(struct run_slot *s, const char *target,
                              void (*on_done)(struct run_request *q))
{
    trace(s->run, "downgrade to %s", target[0] != 0 ? target : "nothing");
    struct run_request *q = admin_request_new(s, CORE_PROPOSE, on_done);
    q->as.proposal.which = WIRE_INTERNAL_DOWNGRADE_INFO_SET;
    wire_append_u64(&q->body, 1, target[0] != 0);
    wire_append_bytes(&q->body, 2, slice_cstr(target));
    admin_request_submit(q);
}

static void downgrade(struct run_slot *leader)
{
    struct semver v = core_cluster_version(slot_core(leader));
    char text[SEMVER_TEXT_MAX];
    if (semver_compare(v, compat_rules(COMPAT_3_5)->version) > 0 &&
        !core_downgrade(slot_core(leader)).enabled) {
        semver_format((struct semver){v.major, v.minor - 1, 0}, text);
        propose_downgrade(leader, text, on_request_done);
    }
}

void compat_version_change(struct run *r)
{
    struct run_slot *leader = slot_leader(r);
    if (leader != NULL && slot_is_ready(leader) && run_chance(r, 40)) {
        downgrade(leader);
    } else {
        upgrade_all(r);
    }
}

/* Restarts one member whose version is above the cluster's. With etcd, the operator would replace
 * the binary here. */
static void restart_one(struct run *r)
{
    for (unsigned i = 0; i < r->slot_count; i++) {
        struct run_slot *s = &r->slots[i];
        if (slot_is_ready(s) &&
            core_compat_version(slot_core(s)) > core_cluster_version(slot_core(s)).minor) {
            slot_stop(s);
            return;
        }
    }
}

static void on_cancel_done(struct run_request *q)
{
    q->run->requests_in_flight--;
}

/* A downgrade enabled during an upgrade can end up two minor versions below the cluster, which is
 * unreachable. etcd also waits until the operator cancels it. */
static bool cancel_impossible_downgrade(struct run *r)
{
    struct run_slot *s = slot_leader(r);
    struct semver target;
    if (s == NULL || r->requests_in_flight > 0 || !core_downgrade(slot_core(s)).enabled ||
        semver_parse(slice_cstr(core_downgrade(slot_core(s)).target), &target) != 0 ||
        core_cluster_version(slot_core(s)).minor <= target.minor + 1) {
        return false;
    }
    r->requests_in_flight++;
    propose_downgrade(s, "", on_cancel_done);
    return true;
}

bool compat_version_is_settled(struct run *r)
{
    bool is_over = true;
    for (unsigned i = 0; i < r->slot_count; i++) {
        struct run_slot *s = &r->slots[i];
        if (s->is_used && s->has_started && !slot_is_ready(s)) {
            return false;
        }
        if (s->is_used && s->has_started && core_downgrade(slot_core(s)).enabled) {
            is_over = false;
        }
    }
    if (!is_over && !cancel_impossible_downgrade(r)) {
        restart_one(r);
    }
    return is_over;
}
