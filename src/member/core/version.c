/* SPDX-License-Identifier: Apache-2.0
 *
 * Maintains the cluster version, the storage version and this member's compatibility version.
 *
 * Members are upgraded one at a time, and a cluster may use only what all of them support. The
 * leader polls all members every 4 s and at the start of its term, and proposes the lowest version
 * (peer-protocol 6.4). Each member reports its compatibility version, which changes as follows:
 *
 *     startup                     the cluster version; one minor higher with auto_upgrade
 *     core_raise_compat_version   one minor above the cluster version
 *     the cluster version rises   it follows
 *     a downgrade (6.5)           a running member keeps its version. A restarted one takes the
 *                                 cluster's, like an etcd whose binary was replaced. The
 *                                 downgrade ends when all members have restarted.
 *
 * A pinned member (schema/compat_pin.h) always reports its pin instead. After a restore, it accepts the
 * snapshot's version until the leader has proposed the one that all members report.
 *
 * Invariants:
 * - V1 The compatibility version is the pin. Without one, it is the cluster version or one minor
 *   above it.
 * - V2 At most one version proposal is in flight.
 */
#include <stdio.h>

#include "base/thread_role.h"
#include "base/log.h"
#include "core/internal.h"
#include "schema/compat_pin.h"

/* used while some member's version is unknown */
static const struct semver CLUSTER_VERSION_MIN = {3, 0, 0};

void version_short(struct semver v, char out[SEMVER_TEXT_MAX])
{
    (void)snprintf(out, SEMVER_TEXT_MAX, "%u.%u", v.major, v.minor);
}

static struct semver own_version(const struct core *c)
{
    struct semver v = {0};
    const char *text = c->config.compat->rules->server_version;
    int err = semver_parse(slice_cstr(text), &v);
    ensure(err == 0);
    return v;
}

static void version_done(struct core *c, uint32_t which, int err)
{
    ensure(which == WIRE_INTERNAL_CLUSTER_VERSION_SET);
    ensure(c->versions.is_proposed);
    (void)err; /* after a failure, the next check retries */
    c->versions.is_proposed = false;
}

static void downgrade_done(struct core *c, uint32_t which, int err)
{
    ensure(which == WIRE_INTERNAL_DOWNGRADE_INFO_SET);
    ensure(c->versions.is_downgrade_proposed);
    (void)err;
    c->versions.is_downgrade_proposed = false;
}

static void propose_version(struct core *c, struct semver v)
{
    ensure(!c->versions.is_proposed);
    ensure(!semver_is_none(v));
    struct buf body = BUF_INIT;
    char text[SEMVER_TEXT_MAX];
    bool is_first = semver_is_none(apply_cluster_version(state_machine_applier(c->machine)));
    v.patch = 0;
    semver_format(v, text);
    wire_append_bytes(&body, 1, slice_cstr(text));
    version_short(v, text);
    if (is_first) {
        log_info("setting up initial cluster version using v3 API",
                 LOG_STR("cluster-version", text));
    } else {
        char from[SEMVER_TEXT_MAX];
        version_short(apply_cluster_version(state_machine_applier(c->machine)), from);
        log_info("updating cluster version using v3 API", LOG_STR("from", from),
                 LOG_STR("to", text));
    }
    c->versions.is_proposed = true;
    core_propose_internal(c, WIRE_INTERNAL_CLUSTER_VERSION_SET, buf_slice(&body), version_done);
    buf_deinit(&body);
}

/* ---- cluster version ---- */

/* Returns the version of member `id`, or none if it is unknown. */
static struct semver version_of(const struct core *c, uint64_t id,
                                const struct core_member_version *versions, size_t count)
{
    if (id == c->member_id) {
        return own_version(c);
    }
    for (size_t i = 0; i < count; i++) {
        if (versions[i].member_id == id) {
            return versions[i].version;
        }
    }
    return (struct semver){0};
}

/* Returns true if the cluster version still comes from the snapshot that was restored. */
static bool is_inherited(const struct core *c)
{
    return c->config.has_inherited_version && !c->versions.has_changed;
}

/* The lowest and highest version of all members. Both are none if any version is unknown.
 *
 * After a restore, a majority of the voters suffices if this member's pin does not fit the inherited
 * version. It could not restart after its next Raft snapshot, so it cannot wait for an absent member. */
struct version_range {
    struct semver low;
    struct semver high;
};

static struct version_range
version_range_of(const struct core *c, const struct core_member_version *versions, size_t count)
{
    const struct membership *ms = state_machine_members(c->machine);
    struct semver cluster = apply_cluster_version(state_machine_applier(c->machine));
    bool is_urgent = is_inherited(c) && !compat_pin_allows(c->config.compat->pin, cluster);
    struct version_range all = {.low = {0}};
    size_t known = 0, known_voters = 0;
    for (size_t i = 0; i < ms->count; i++) {
        struct semver v = version_of(c, ms->members[i].id, versions, count);
        if (semver_is_none(v)) {
            continue;
        }
        known++;
        known_voters += !ms->members[i].is_learner;
        if (semver_is_none(all.low) || semver_compare(v, all.low) < 0) {
            all.low = v;
        }
        if (semver_compare(v, all.high) > 0) {
            all.high = v;
        }
    }
    ensure(semver_compare(all.low, all.high) <= 0);
    bool is_enough =
        known == ms->count || (is_urgent && known_voters > membership_voter_count(ms) / 2);
    return is_enough ? all : (struct version_range){.low = {0}};
}

static bool is_same_minor(struct semver a, struct semver b)
{
    return a.major == b.major && a.minor == b.minor;
}

static bool is_one_below(struct semver low, struct semver high)
{
    return low.major == high.major && low.minor + 1 == high.minor;
}

static bool all_members_at(const struct core *c, struct semver want,
                           const struct core_member_version *versions, size_t count)
{
    for (size_t i = 0; i < state_machine_members(c->machine)->count; i++) {
        if (!is_same_minor(
                version_of(c, state_machine_members(c->machine)->members[i].id, versions, count),
                want)) {
            return false;
        }
    }
    return true;
}

/* Returns the downgrade target to propose, or none to keep the cluster version. */
static struct semver decide_downgrade(struct semver cluster, struct semver low,
                                      const struct schema_downgrade *d)
{
    ensure(d->enabled);
    struct semver none = {0}, target = {0};
    if (semver_parse(slice_cstr(d->target), &target) != 0 || is_same_minor(target, cluster)) {
        return none;
    }
    if (!is_one_below(target, cluster) || !is_one_below(target, low)) {
        log_error("invalid downgrade target", LOG_STR("downgrade-target", d->target));
        return none;
    }
    return target;
}

/* A data directory from etcd 3.4 keeps its cluster version, so that a rollback to 3.4 stays
 * possible. */
static bool is_held_at_3_4(const struct core *c, struct semver cluster, struct semver low)
{
    struct semver oldest = compat_rules(COMPAT_3_5)->version;
    return !semver_is_undecided(cluster) && semver_compare(cluster, oldest) < 0 &&
           is_same_minor(low, oldest) && !c->config.auto_upgrade && !c->versions.may_leave_3_4;
}

static struct semver decide(const struct core *c, const struct version_range *all)
{
    struct semver cluster = apply_cluster_version(state_machine_applier(c->machine));
    struct schema_downgrade d = apply_downgrade(state_machine_applier(c->machine));
    struct semver none = {0}, low = all->low;
    if (semver_is_none(cluster)) {
        return semver_is_none(low) ? CLUSTER_VERSION_MIN : low;
    }
    if (semver_is_none(low)) {
        return none;
    }
    if (d.enabled) {
        return decide_downgrade(cluster, low, &d);
    }
    if (is_held_at_3_4(c, cluster, low)) {
        return none;
    }
    low.patch = 0;
    bool is_too_new = is_inherited(c) && semver_compare(all->high, cluster) < 0;
    return semver_compare(cluster, low) < 0 || is_too_new ? low : none;
}

/* Ends the downgrade once all members report the target version. */
static void maybe_finish_downgrade(struct core *c, const struct core_member_version *versions,
                                   size_t count)
{
    struct schema_downgrade d = apply_downgrade(state_machine_applier(c->machine));
    struct semver target;
    if (!d.enabled || c->versions.is_downgrade_proposed ||
        semver_parse(slice_cstr(d.target), &target) != 0 ||
        !is_same_minor(target, apply_cluster_version(state_machine_applier(c->machine))) ||
        !all_members_at(c, target, versions, count)) {
        return;
    }
    log_info("the cluster has been downgraded", LOG_STR("cluster-version", d.target));
    struct buf body = BUF_INIT; /* an empty message means enabled = false */
    c->versions.is_downgrade_proposed = true;
    core_propose_internal(c, WIRE_INTERNAL_DOWNGRADE_INFO_SET, buf_slice(&body), downgrade_done);
    buf_deinit(&body);
}

void core_versions(struct core *c, const struct core_member_version *versions, size_t count)
{
    ensure(count == 0 || versions != NULL);
    if (!replica_is_leader(c->replica) || c->is_stopping) {
        return;
    }
    const struct version_range all = version_range_of(c, versions, count);
    struct semver v = decide(c, &all);
    if (!semver_is_none(v) && !c->versions.is_proposed) {
        propose_version(c, v);
    }
    maybe_finish_downgrade(c, versions, count);
}

static void update_storage_version(struct core *c)
{
    ensure(!state_machine_is_frozen(c->machine));
    struct semver before = apply_storage_version(state_machine_applier(c->machine));
    apply_storage_version_step(state_machine_applier(c->machine));
    if (semver_compare(before, apply_storage_version(state_machine_applier(c->machine))) != 0) {
        state_machine_seal(c->machine);
    }
}

void core_version_tick(struct core *c)
{
    if (c->now_ms < c->versions.next_check_ms || state_machine_is_frozen(c->machine)) {
        return;
    }
    c->versions.next_check_ms = c->now_ms + CORE_VERSIONS_MS;
    if (state_machine_applied(c->machine) > 0) {
        update_storage_version(c);
    }
    if (!replica_is_leader(c->replica) || state_machine_members(c->machine)->count == 0) {
        return;
    }
    if (state_machine_members(c->machine)->count == 1) {
        core_versions(c, NULL, 0);
    } else {
        c->versions.is_wanted = true;
    }
}

void core_versions_check_soon(struct core *c)
{
    c->versions.next_check_ms = c->now_ms;
}

/* Stops a member whose pin does not fit the cluster version. The checks at startup cannot see a
 * version that the member has not received yet. Entries before the member's publication are
 * history, so their versions do not count. */
static void enforce_pin(struct core *c)
{
    struct buf reason = BUF_INIT;
    struct semver cluster = apply_cluster_version(state_machine_applier(c->machine));
    if (c->versions.is_published && !is_inherited(c) &&
        compat_pin_check(c->config.compat->pin, cluster, "the cluster", &reason) != 0) {
        log_error("this member cannot run in its cluster", LOG_STR("error", buf_cstr(&reason)));
        core_fail(c, ERR_VERSION, "checking --compatibility-version against the cluster version");
    }
    buf_deinit(&reason);
}

void core_versions_published(struct core *c)
{
    ensure(!c->versions.is_published); /* once per start */
    c->versions.is_published = true;
    c->versions.follows_downgrade = apply_downgrade(state_machine_applier(c->machine)).enabled;
    enforce_pin(c);
}

bool core_consume_wants_versions(struct core *c)
{
    bool is_wanted = c->versions.is_wanted;
    c->versions.is_wanted = false;
    return is_wanted;
}

/* ---- compatibility version ---- */

static void set_compat_version(struct core *c, enum compat_version compat_version)
{
    assert_thread(THREAD_MAIN); /* other modules only read it */
    const struct compat_rules *from = c->config.compat->rules, *pin = c->config.compat->pin;
    const struct compat_rules *to = pin != NULL ? pin : compat_rules(compat_version);
    if (to == from) {
        return;
    }
    bool is_up = to->compat_version > from->compat_version;
    log_info(is_up ? "raising the compatibility version of this member"
                   : "lowering the compatibility version of this member",
             LOG_STR("from", from->server_version), LOG_STR("to", to->server_version));
    c->config.compat->rules = to;
    if (is_up && !to->accepts_v2_entries) {
        /* drops v2 entries, which would crash an etcd of this version */
        replica_force_save(c->replica, true);
    }
}

void core_compat_follow_cluster(struct core *c, bool is_new)
{
    struct semver cluster = apply_cluster_version(state_machine_applier(c->machine));
    const struct compat_rules *pin = c->config.compat->pin;
    if (pin != NULL) {
        set_compat_version(c, pin->compat_version);
        /* A downgrade does not stop a running member, which could cost the quorum. */
        if (is_new || pin->compat_version < compat_lowest(cluster)) {
            enforce_pin(c);
        }
        return;
    }
    if (semver_is_undecided(cluster)) {
        return;
    }
    enum compat_version lowest = compat_lowest(cluster), highest = compat_highest(cluster);
    enum compat_version now = core_compat_version(c);
    /* Until its publication is applied, the member is replaying entries from before its start. */
    bool is_starting = is_new || !c->versions.is_published || c->versions.follows_downgrade;
    if (c->config.auto_upgrade) {
        set_compat_version(c, highest);
    } else if (is_starting || now < lowest || now > highest) {
        set_compat_version(c, lowest);
    }
}

void core_compat_check(const struct core *c)
{
    struct semver cluster = apply_cluster_version(state_machine_applier(c->machine));
    enum compat_version now = core_compat_version(c);
    if (c->config.compat->pin != NULL) {
        ensure(c->config.compat->rules == c->config.compat->pin);
        return;
    }
    ensure(semver_is_undecided(cluster) ||
           (now >= compat_lowest(cluster) && now <= compat_highest(cluster)));
}

void core_version_applied(struct core *c, const struct apply_result *res)
{
    struct semver v = apply_cluster_version(state_machine_applier(c->machine));
    if (res->is_v2 && semver_is_undecided(v)) {
        set_compat_version(c, COMPAT_3_5); /* v2 entries mean that the cluster is 3.5 */
    }
    if (res->downgrade_changed) {
        c->versions.follows_downgrade = false;
        c->versions.next_check_ms = c->now_ms; /* the leader reacts on the next tick */
    }
    if (!res->version_changed) {
        return;
    }
    c->versions.has_changed = true;
    char text[SEMVER_TEXT_MAX];
    version_short(v, text);
    log_info("cluster version is updated", LOG_STR("cluster-version", text));
    core_compat_follow_cluster(c, res->version_decided);
    if (res->version_lowered || res->version_from_v2) {
        replica_force_save(c->replica, res->version_from_v2);
    }
}

void core_raise_compat_version(struct core *c, struct core_request *r)
{
    ensure(r->kind == CORE_RAISE_COMPAT_VERSION);
    struct semver cluster = apply_cluster_version(state_machine_applier(c->machine));
    int err = 0;
    if (apply_downgrade(state_machine_applier(c->machine)).enabled) {
        err = ERR_RPC_DOWNGRADE_IN_PROGRESS;
    } else if (semver_is_undecided(cluster)) {
        err = ERR_RPC_DOWNGRADE_NO_CLUSTER_VERSION;
    } else if (semver_compare(cluster, compat_rules(COMPAT_3_5)->version) < 0) {
        c->versions.may_leave_3_4 = true;
    } else {
        set_compat_version(c, compat_highest(cluster));
    }
    c->versions.next_check_ms = c->now_ms;
    r->header_rev = state_machine_rev(c->machine);
    core_reply(c, r, err);
}
