/* SPDX-License-Identifier: Apache-2.0
 *
 * Publishes the member to the cluster, decides when it may serve, and applies membership changes.
 *
 * A restarted member must not show clients older data than they have already seen. At each start it
 * therefore proposes its name and client URLs (peer-protocol 6.3). Once that entry is applied, so
 * is everything that was committed before the start. A member that finds no leader becomes ready
 * without that, only for diagnosis and for a snapshot of the last survivor. In both cases the
 * cluster version must be known (version.c).
 *
 * Invariants:
 * - P1 At most one publication is in flight, and none after one was applied.
 * - P2 A ready member stays ready. Readiness and removal are each reported once.
 */
#include "base/failpoint.h"
#include "base/log.h"
#include "core/internal.h"

/* The first two fields of etcd's log lines about the cluster. */
#define CLUSTER_FIELDS(c)                                                                          \
    LOG_HEX("cluster-id", (c)->config.cluster_id), LOG_HEX("local-member-id", (c)->member_id)

/* Disarms the alarms that a restored database has inherited. etcdutl keeps them, so the new cluster
 * would reject writes regardless of its quota. The leader disarms them through the log before
 * anything else, so that Cairn and etcd members all do it at the same entry. */
static void disarm_inherited(struct core *c)
{
    ensure(replica_is_leader(c->replica));
    if (!c->cluster.is_newly_restored || c->is_stopping ||
        apply_has_changed_alarms(state_machine_applier(c->machine))) {
        return;
    }
    for (size_t i = 0; i < apply_alarm_count(state_machine_applier(c->machine)); i++) {
        struct schema_alarm a = apply_alarm_at(state_machine_applier(c->machine), i);
        struct buf body = BUF_INIT;
        apply_encode_manual_alarm(&body, a, false);
        log_info("disarming an alarm inherited from the cluster that the snapshot was taken from",
                 LOG_HEX("member-id", a.member_id), LOG_I64("alarm", a.type));
        core_propose_internal(c, WIRE_INTERNAL_ALARM, buf_slice(&body), NULL);
        buf_deinit(&body);
    }
}

void core_soft_state(struct core *c, const struct replica_ready *ready)
{
    ensure(ready->soft_changed);
    if (ready->was_leader && !replica_is_leader(c->replica)) {
        lessor_demote(state_machine_lessor(c->machine));
        core_leases_changed(c);
    }
    if (ready->has_new_leader) {
        if (replica_is_leader(c->replica)) {
            disarm_inherited(c);
        }
        core_reads_leader_changed(c);
        core_priorities_new_leader(c);
    }
    core_transfers_check(c, false);
    core_cluster_tick(c);
}

/* All entries of earlier terms are applied, so a new leader takes over the leases. The previous
 * leader may still renew leases for up to two election timeouts, until it notices the lost
 * quorum, and a fast election (raft/fast_election.c) can finish sooner. Leases are extended by
 * that time. */
void core_term_started(struct core *c)
{
    ensure(!state_machine_is_frozen(c->machine));
    if (!replica_is_leader(c->replica)) {
        return;
    }
    if (!c->config.is_standby) {
        lessor_promote(state_machine_lessor(c->machine), c->now_ms,
                       2 * replica_election_timeout_ms(c->replica));
    }
    core_versions_check_soon(c);
}

static void publication_done(struct core *c, uint32_t which, int err)
{
    ensure(which == WIRE_INTERNAL_MEMBER_ATTR_SET);
    ensure(c->cluster.is_publishing);
    (void)err; /* after a failure, the next tick retries */
    c->cluster.is_publishing = false;
}

/* ClusterMemberAttrSetRequest{1: member id, 2: Attributes{1: name, 2: client urls}} */
static void publish(struct core *c)
{
    ensure(!c->cluster.is_publishing); /* P1 */
    ensure(!c->cluster.is_published);
    struct buf attr = BUF_INIT, body = BUF_INIT;
    wire_append_bytes(&attr, 1, slice_cstr(c->name));
    for (size_t i = 0; i < c->config.client_url_count; i++) {
        wire_append_bytes(&attr, 2, slice_cstr(c->client_urls[i]));
    }
    wire_append_u64(&body, 1, c->member_id);
    wire_append_message(&body, 2, buf_slice(&attr));
    c->cluster.is_publishing = true;
    FAILPOINT(beforePublishing);
    core_propose_internal(c, WIRE_INTERNAL_MEMBER_ATTR_SET, buf_slice(&body), publication_done);
    buf_deinit(&attr);
    buf_deinit(&body);
}

static bool is_leaderless(const struct core *c)
{
    uint64_t election_ms = replica_election_timeout_ms(c->replica);
    return replica_leader(c->replica) == 0 &&
           state_machine_applied(c->machine) >= c->cluster.boot_commit &&
           c->now_ms >=
               replica_leader_lost_ms(c->replica) + CORE_LEADERLESS_ELECTIONS * election_ms;
}

static void update_readiness(struct core *c)
{
    ensure(c->cluster.is_ready || !c->cluster.ready_reported);
    c->cluster.is_ready =
        c->cluster.is_ready ||
        (c->fatal == 0 && (c->cluster.is_published || is_leaderless(c)) &&
         !semver_is_none(apply_cluster_version(state_machine_applier(c->machine))));
}

void core_cluster_tick(struct core *c)
{
    ensure(!c->cluster.is_publishing || !c->cluster.is_published); /* P1 */
    if (c->is_stopping) {
        return;
    }
    update_readiness(c);
    if (replica_leader(c->replica) == 0) {
        return;
    }
    if (!c->cluster.is_published && !c->cluster.is_publishing) {
        publish(c);
    }
    core_version_tick(c);
}

/* Only a publication from this run counts. A replayed entry from an earlier run may have other
 * URLs, and more committed entries may follow it. */
static bool is_own_publication(struct core_request *r, const struct apply_result *res)
{
    return res->published && r != NULL && r->kind == CORE_INTERNAL &&
           core_internal_of(r)->which == WIRE_INTERNAL_MEMBER_ATTR_SET;
}

static void log_published(const struct core *c)
{
    struct buf attributes = BUF_INIT;
    buf_printf(&attributes, "{Name:%s ClientURLs:[", c->name);
    for (size_t i = 0; i < c->config.client_url_count; i++) {
        buf_printf(&attributes, "%s%s", i > 0 ? " " : "", c->client_urls[i]);
    }
    buf_append_cstr(&attributes, "]}");
    log_info("published local member to cluster through raft",
             LOG_HEX("local-member-id", c->member_id),
             LOG_STR("local-member-attributes", buf_cstr(&attributes)),
             LOG_HEX("cluster-id", c->config.cluster_id),
             LOG_NS("publish-timeout", core_request_timeout_ms(c) * 1000000));
    buf_deinit(&attributes);
}

/* Logs the current cluster version, if there is one. Test harnesses wait for this line. */
static void log_capabilities(struct core *c)
{
    char text[SEMVER_TEXT_MAX];
    c->cluster.logged_version = apply_cluster_version(state_machine_applier(c->machine));
    if (!semver_is_none(c->cluster.logged_version)) {
        version_short(c->cluster.logged_version, text);
        log_info("enabled capabilities for version", LOG_STR("cluster-version", text));
    }
}

static void log_version_change(struct core *c)
{
    char from[SEMVER_TEXT_MAX], to[SEMVER_TEXT_MAX];
    version_short(c->cluster.logged_version, from);
    version_short(apply_cluster_version(state_machine_applier(c->machine)), to);
    if (semver_is_none(c->cluster.logged_version)) {
        log_info("set initial cluster version", CLUSTER_FIELDS(c), LOG_STR("cluster-version", to));
    } else {
        log_info("updated cluster version", CLUSTER_FIELDS(c), LOG_STR("from", from),
                 LOG_STR("to", to));
    }
    log_capabilities(c);
}

void core_applied_result(struct core *c, struct core_request *r, const struct apply_result *res)
{
    ensure(r == NULL || r->stage == CORE_STAGE_PROPOSED);
    if (res->is_over_quota) {
        core_raise_nospace(c);
    }
    if (res->cleared_manual_alarm) {
        core_restore_manual_alarm(c);
    }
    core_leases_applied(c, res);
    if (is_own_publication(r, res) && !c->cluster.is_published) {
        c->cluster.is_published = true;
        core_versions_published(c);
        log_published(c);
    }
    if (res->version_changed) {
        log_version_change(c);
    }
    core_version_applied(c, res);
    if (res->published || res->version_changed) {
        update_readiness(c);
    }
}

static const char *const change_names[] = {
    [RAFT_CONF_ADD_NODE] = "ConfChangeAddNode",
    [RAFT_CONF_REMOVE_NODE] = "ConfChangeRemoveNode",
    [RAFT_CONF_UPDATE_NODE] = "ConfChangeUpdateNode",
    [RAFT_CONF_ADD_LEARNER] = "ConfChangeAddLearnerNode",
};

static void log_member_change(const struct core *c, enum member_effect effect,
                              const struct member *m)
{
    const struct strv *urls = &m->peer_urls;
    switch (effect) {
    case MEMBER_EFFECT_NONE: break;
    case MEMBER_EFFECT_ADDED:
        log_info("added member", CLUSTER_FIELDS(c), LOG_HEX("added-peer-id", m->id),
                 LOG_STRS("added-peer-peer-urls", urls->items, urls->count),
                 LOG_BOOL("added-peer-is-learner", m->is_learner));
        break;
    case MEMBER_EFFECT_PROMOTED:
        log_info("promote member", CLUSTER_FIELDS(c), LOG_HEX("promoted-member-id", m->id));
        break;
    case MEMBER_EFFECT_UPDATED:
        log_info("updated member", CLUSTER_FIELDS(c), LOG_HEX("updated-remote-peer-id", m->id),
                 LOG_STRS("updated-remote-peer-urls", urls->items, urls->count),
                 LOG_BOOL("updated-remote-peer-is-learner", m->is_learner));
        break;
    case MEMBER_EFFECT_REMOVED:
        log_info("removed member", CLUSTER_FIELDS(c), LOG_HEX("removed-remote-peer-id", m->id),
                 LOG_STRS("removed-remote-peer-urls", urls->items, urls->count),
                 LOG_BOOL("removed-remote-peer-is-learner", m->is_learner));
        break;
    }
}

/* Applies the change to the member list. Returns 0, an RPC error if the change is rejected, or
 * another error that is fatal. */
static int change_members(struct core *c, const struct raft_conf_change *cc)
{
    ensure(!state_machine_is_frozen(c->machine));
    enum member_effect effect;
    struct member before = {.id = cc->node_id}; /* what the log needs of a removed member */
    const struct member *m = membership_find(core_members(c), cc->node_id);
    if (m != NULL) {
        strv_copy(&before.peer_urls, &m->peer_urls);
        before.is_learner = m->is_learner;
    }
    int err = state_machine_change_members(c->machine, cc, &effect);
    m = membership_find(core_members(c), cc->node_id);
    log_member_change(c, effect, m != NULL ? m : &before);
    strv_deinit(&before.peer_urls);
    c->cluster.members_changed = c->cluster.members_changed || effect != MEMBER_EFFECT_NONE;
    if (effect == MEMBER_EFFECT_REMOVED && cc->node_id == c->member_id) {
        /* the delay lets the other members learn of the commit */
        c->cluster.removed_ms = c->now_ms + CORE_REMOVED_MS;
    }
    return err;
}

/* A rejected change is still applied to Raft, with node ID 0, so that Raft accepts the next one
 * (peer-protocol 4.7). */
void core_conf_change(struct core *c, const struct raft_entry *e)
{
    ensure(e->type != RAFT_ENTRY_NORMAL);
    struct raft_conf_change_v2 change;
    struct raft_conf_change v1 = {0};
    int err = raft_conf_change_decode(e->type, e->data, &change);
    /* etcd never writes a ConfChangeV2, so one is rejected */
    int reject_err = ERR_RPC_INTERNAL;
    if (err == 0 && e->type == RAFT_ENTRY_CONF_CHANGE) {
        err = raft_conf_change_v1_decode(e->data, &v1);
        reject_err = err;
        if (reject_err == 0) {
            reject_err = change_members(c, &v1);
        }
    }
    if (err != 0 || (reject_err != 0 && !err_is_rpc(reject_err))) {
        core_fail(c, err != 0 ? err : reject_err, "applying a membership change");
        return;
    }
    for (uint32_t i = 0; reject_err != 0 && i < change.count; i++) {
        change.changes[i].node_id = 0;
    }
    if (replica_change_members(c->replica, &change) != 0) {
        core_fail(c, ERR_CORRUPT, "applying a membership change");
        return;
    }
    const struct apply_result result = {.err = reject_err, .rev = state_machine_rev(c->machine)};
    core_report_applied(c, v1.id, &result);
    struct core_request *r = core_waiter_remove(c, v1.id);
    if (r != NULL) {
        log_info("applied a configuration change through raft",
                 LOG_HEX("local-member-id", c->member_id),
                 LOG_STR("raft-conf-change", change_names[v1.type]),
                 LOG_HEX("raft-conf-change-node-id", v1.node_id));
        r->header_rev = state_machine_rev(c->machine);
        core_waiter_done(c, r, reject_err);
    }
}

/* ---- startup and Ready ---- */

void core_cluster_start(struct core *c, bool is_newly_restored, raft_index boot_commit)
{
    ensure(state_machine_applied(c->machine) <= boot_commit);
    c->cluster.is_newly_restored = is_newly_restored;
    c->cluster.boot_commit = boot_commit;
    /* A member that was removed before this start stops at once. */
    c->cluster.removed_ms = membership_is_removed(core_members(c), c->member_id) ? 1 : 0;
    log_capabilities(c);
}

/* The database came from a leader, so its alarms are the cluster's own and not inherited. */
void core_cluster_replaced(struct core *c)
{
    ensure(!state_machine_is_frozen(c->machine));
    c->cluster.is_newly_restored = false;
    c->cluster.members_changed = true;
    log_capabilities(c);
}

bool core_is_published(const struct core *c)
{
    return c->cluster.is_published;
}

uint64_t core_removed_ms(const struct core *c)
{
    return c->cluster.removed_ms;
}

void core_cluster_collect(struct core *c, struct core_ready *out)
{
    struct core_cluster *cl = &c->cluster;
    ensure(cl->is_ready || !cl->ready_reported); /* P2 */
    ensure(cl->removed_ms != 0 || !cl->removed_reported);
    out->became_ready = cl->is_ready && !cl->ready_reported;
    cl->ready_reported = cl->is_ready;
    out->members_changed = cl->members_changed;
    cl->members_changed = false;
    out->is_removed = cl->removed_ms != 0 && c->now_ms >= cl->removed_ms && !cl->removed_reported;
    cl->removed_reported = cl->removed_reported || out->is_removed;
}
