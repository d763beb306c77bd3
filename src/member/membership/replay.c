/* SPDX-License-Identifier: Apache-2.0 */
#include "membership/replay.h"

#include <inttypes.h>

#include "base/error_text.h"
#include "membership/cluster_update.h"
#include "raft/raft.h"
#include "raft/raftpb.h"

struct replay {
    const struct membership_sources *in;
    struct membership members;
    struct semver version; /* from the v2 store and the log; none if they have none */
    bool is_store_lost;    /* the snapshot has no usable v2 store */
    /* Learners that etcd may have listed as voters. Only their IDs are set. */
    struct membership mislabeled;
    struct buf *error;
};

static bool is_known(const struct membership *ms, uint64_t id)
{
    return membership_find(ms, id) != NULL || membership_is_removed(ms, id);
}

static void mark_mislabeled(struct replay *r, uint64_t id)
{
    if (membership_find(&r->mislabeled, id) == NULL) {
        (void)membership_add(&r->mislabeled, &(struct member){.id = id});
    }
}

/* ---- the snapshot ---- */

/* A member that no source describes gets no URLs. The log may still remove it. */
static void add_members(struct replay *r, const struct raft_ids *ids, bool is_learner,
                        const struct membership *v2)
{
    for (uint32_t i = 0; i < ids->count; i++) {
        const struct member *known = membership_find(v2, ids->ids[i]);
        known = known != NULL ? known : membership_find(r->in->stored, ids->ids[i]);
        if (membership_find(&r->members, ids->ids[i]) != NULL) {
            continue;
        }
        struct member m;
        if (known != NULL) {
            member_copy(&m, known);
        } else {
            member_init(&m);
        }
        if (is_learner && known != NULL && !known->is_learner) {
            mark_mislabeled(r, known->id);
        }
        m.id = ids->ids[i];
        m.is_learner = is_learner;
        (void)membership_add(&r->members, &m);
    }
}

static int load_snapshot(struct replay *r)
{
    const struct raft_conf_state *conf = &r->in->snapshot->conf;
    struct v2store v2 = {0};
    r->is_store_lost = v2store_decode(r->in->v2_json, &v2) != 0 || v2.membership.count == 0;
    r->version = v2.cluster_version;
    add_members(r, &conf->voters, false, &v2.membership);
    add_members(r, &conf->learners, true, &v2.membership);
    const struct membership *past = r->is_store_lost ? r->in->stored : &v2.membership;
    for (size_t i = 0; i < past->removed_count; i++) {
        if (membership_find(&r->members, past->removed[i]) == NULL) {
            membership_mark_removed(&r->members, past->removed[i]);
        }
    }
    membership_deinit(&v2.membership);
    /* etcd never enters a joint configuration. */
    if (conf->voters.count == 0 || conf->voters_outgoing.count > 0 ||
        r->members.count != conf->voters.count + conf->learners.count) {
        return error_append(r->error, ERR_MISMATCH,
                            "the Raft snapshot at index %" PRIu64 " has no valid list of voters",
                            r->in->snapshot->index);
    }
    return 0;
}

/* ---- the log ---- */

/* Only a member that has joined can publish its name, so an uncommitted entry counts too. */
static bool has_published(const struct replay *r, uint64_t id)
{
    bool is_found = false;
    for (size_t i = 0; i < r->in->entry_count && !is_found; i++) {
        struct cluster_update u;
        cluster_update_from_entry(&r->in->entries[i], &u);
        is_found = u.kind == CLUSTER_UPDATE_ATTRIBUTES && u.member.id == id;
        cluster_update_deinit(&u);
    }
    return is_found;
}

static struct semver cluster_version(const struct replay *r)
{
    /* A restore writes no version to the v2 store. */
    return semver_is_none(r->version) ? r->in->schema->cluster_version : r->version;
}

/* Returns true if the member that `cc` adds was accepted. `verdict` is the result of validating it
 * again. */
static bool was_added(const struct replay *r, const struct raft_conf_change *cc, int verdict)
{
    /* Before 3.6, a crash could lose the write to the database. Those releases validate a voter
     * against the v2 store alone, so their verdict can be repeated. */
    bool is_repeatable = cc->type == RAFT_CONF_ADD_NODE && !r->is_store_lost &&
                         semver_compare(cluster_version(r), compat_rules(COMPAT_3_6)->version) < 0;
    return is_known(r->in->stored, cc->node_id) || (is_repeatable && verdict == 0) ||
           has_published(r, cc->node_id);
}

/* Returns true if a valid promotion was accepted. etcd 3.4 has no confState, and always rejects a
 * mislabeled learner. */
static bool was_promoted(const struct replay *r, uint64_t id)
{
    const struct schema_boot *schema = r->in->schema;
    bool is_voter = false;
    for (uint32_t i = 0; schema->has_conf_state && i < schema->conf_state.voters.count; i++) {
        is_voter = is_voter || schema->conf_state.voters.ids[i] == id;
    }
    return is_voter || membership_find(&r->mislabeled, id) == NULL;
}

/* A valid update may have been rejected for a conflict with a member whose URLs are unknown. Only
 * the database shows the outcome then. */
static void finish_update(struct replay *r, struct member *m)
{
    const struct member *stored = membership_find(r->in->stored, m->id);
    for (size_t i = 0; i < r->members.count && stored != NULL; i++) {
        if (r->members.members[i].peer_urls.count == 0) {
            strv_deinit(&m->peer_urls);
            strv_copy(&m->peer_urls, &stored->peer_urls);
        }
    }
    if (m->is_learner) {
        mark_mislabeled(r, m->id);
    }
}

/* An ID is a hash of the URLs and the second of the request. A learner that exceeded the limit can
 * therefore be added as a voter under the same ID, and was_added has mistaken the first attempt for
 * the accepted one. */
static void correct_repeated_add(struct replay *r, const struct raft_conf_change *cc)
{
    const struct member *stored = membership_find(r->in->stored, cc->node_id);
    if (cc->type == RAFT_CONF_ADD_NODE && stored != NULL && !stored->is_learner) {
        membership_find(&r->members, cc->node_id)->is_learner = false;
    }
}

static int replay_conf_change(struct replay *r, const struct raft_conf_change *cc)
{
    int verdict = membership_conf_change_check(&r->members, cc, SIZE_MAX);
    if (verdict != 0 && !err_is_rpc(verdict)) {
        return verdict;
    }
    if (verdict == ERR_RPC_MEMBER_EXISTS) {
        correct_repeated_add(r, cc);
    }
    /* A promotion, update or removal of an unknown ID gives ERR_RPC_MEMBER_NOT_FOUND. */
    bool is_add = !is_known(&r->members, cc->node_id) && verdict != ERR_RPC_MEMBER_NOT_FOUND;
    bool is_accepted =
        is_add ? was_added(r, cc, verdict)
               : verdict == 0 && (cc->type != RAFT_CONF_ADD_NODE || was_promoted(r, cc->node_id));
    enum member_effect effect = MEMBER_EFFECT_NONE;
    int err = is_accepted ? membership_conf_change_apply(&r->members, cc, &effect) : 0;
    if (effect == MEMBER_EFFECT_UPDATED) {
        finish_update(r, membership_find(&r->members, cc->node_id));
    }
    return err;
}

static int replay_update(struct replay *r, const struct raft_entry *e)
{
    struct cluster_update u;
    const struct member *m = &u.member;
    int err = 0;
    cluster_update_from_entry(e, &u);
    if (u.kind == CLUSTER_UPDATE_VERSION) {
        r->version = u.version;
    } else if (u.kind == CLUSTER_UPDATE_ATTRIBUTES && !membership_is_removed(&r->members, m->id) &&
               membership_set_attributes(&r->members, m->id, m->name, &m->client_urls) != 0) {
        err = error_append(r->error, ERR_MISMATCH,
                           "member %" PRIx64 " published its name in log entry %" PRIu64
                           ", but is not in Raft's configuration",
                           m->id, e->index);
    }
    cluster_update_deinit(&u);
    return err;
}

static int replay_entry(struct replay *r, const struct raft_entry *e)
{
    struct raft_conf_change cc;
    if (e->type != RAFT_ENTRY_CONF_CHANGE) {
        return replay_update(r, e);
    }
    if (raft_conf_change_v1_decode(e->data, &cc) != 0 || replay_conf_change(r, &cc) != 0) {
        return error_append(r->error, ERR_MISMATCH,
                            "the membership change in log entry %" PRIu64 " is malformed",
                            e->index);
    }
    return 0;
}

/* ---- the result ---- */

static int complete_member(struct replay *r, const struct member *m)
{
    if (m->peer_urls.count == 0) {
        return error_append(r->error, ERR_MISMATCH,
                            "member %" PRIx64 " is in Raft's configuration, but neither the v2 "
                            "store nor the database has its peer URLs",
                            m->id);
    }
    /* The v2 store omits the attributes of a member that has no client URLs. */
    const struct member *stored = membership_find(r->in->stored, m->id);
    if (stored == NULL || member_is_started(m) || m->client_urls.count > 0) {
        return 0;
    }
    return membership_set_attributes(&r->members, m->id, stored->name, &stored->client_urls);
}

int membership_replay(const struct membership_sources *in, struct v2store *out, struct buf *error)
{
    struct replay r = {.in = in, .error = error};
    int err = in->snapshot->index > 0 ? load_snapshot(&r) : 0;
    for (size_t i = 0; err == 0 && i < in->entry_count && in->entries[i].index <= in->applied;
         i++) {
        err = replay_entry(&r, &in->entries[i]);
    }
    for (size_t i = 0; err == 0 && i < r.members.count; i++) {
        err = complete_member(&r, &r.members.members[i]);
    }
    membership_deinit(&r.mislabeled);
    if (err != 0) {
        membership_deinit(&r.members);
        return err;
    }
    membership_check(&r.members);
    *out = (struct v2store){r.members, cluster_version(&r)};
    return 0;
}
