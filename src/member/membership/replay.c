/* SPDX-License-Identifier: Apache-2.0 */
#include "membership/replay.h"

#include <inttypes.h>

#include "base/error_text.h"
#include "membership/cluster_update.h"
#include "raft/raftpb.h"

struct replay {
    const struct membership_sources *in;
    /* Raft's configuration: IDs and roles only, until describe_members adds the rest. */
    struct membership conf;
    /* The v2 store. Its roles can differ from Raft's, but etcd validates changes against them. */
    struct v2store store;
    bool is_store_lost; /* `store` started from the ConfState, without URLs */
    struct buf *error;
};

static void set_role(struct membership *ms, uint64_t id, bool is_learner)
{
    struct member *m = membership_find(ms, id);
    if (m == NULL) {
        struct member added;
        member_init(&added);
        added.id = id;
        m = membership_add(ms, &added);
    }
    m->is_learner = is_learner;
}

/* ---- the snapshot ---- */

static void set_roles(struct membership *ms, const struct raft_conf_state *conf)
{
    for (uint32_t i = 0; i < conf->voters.count; i++) {
        set_role(ms, conf->voters.ids[i], false);
    }
    for (uint32_t i = 0; i < conf->learners.count; i++) {
        set_role(ms, conf->learners.ids[i], true);
    }
}

static int load_snapshot(struct replay *r)
{
    const struct raft_conf_state *conf = &r->in->snapshot->conf;
    set_roles(&r->conf, conf);
    /* etcd never enters a joint configuration. */
    if (conf->voters.count == 0 || conf->voters_outgoing.count > 0 ||
        r->conf.count != conf->voters.count + conf->learners.count) {
        return error_append(r->error, ERR_MISMATCH,
                            "the Raft snapshot at index %" PRIu64 " has no valid list of voters",
                            r->in->snapshot->index);
    }
    r->is_store_lost =
        v2store_decode(r->in->v2_json, &r->store) != 0 || r->store.membership.count == 0;
    if (r->is_store_lost) {
        set_roles(&r->store.membership, conf);
    }
    return 0;
}

/* ---- the log ---- */

/* Returns what the validation of `cc` returned when it was first applied. */
static int validate_again(const struct replay *r, const struct raft_conf_change *cc)
{
    const struct membership *stored = r->in->stored;
    bool was_added =
        membership_find(stored, cc->node_id) != NULL || membership_is_removed(stored, cc->node_id);
    /* 1 is the fixed limit of the releases that can lose a write to the database. */
    size_t max_learners = was_added ? SIZE_MAX : r->in->forbids_learners ? 0 : 1;
    /* Without the URLs of the existing members, a conflict with them cannot be seen. */
    if (r->is_store_lost && !was_added && cc->type != RAFT_CONF_REMOVE_NODE) {
        return ERR_RPC_PEER_URL_EXISTS;
    }
    return membership_conf_change_check(&r->store.membership, cc, max_learners);
}

/* An ID is a hash of the URLs and the second of the request. A learner that exceeded the limit can
 * therefore be added as a voter under the same ID, and `was_added` referred to that attempt. */
static bool replaces_rejected_learner(const struct replay *r, const struct raft_conf_change *cc)
{
    const struct member *stored = membership_find(r->in->stored, cc->node_id);
    return cc->type == RAFT_CONF_ADD_NODE && stored != NULL && !stored->is_learner;
}

static int replay_conf_change(struct replay *r, struct slice data)
{
    struct raft_conf_change cc;
    enum member_effect effect;
    int err = raftpb_conf_change_decode(data, &cc);
    err = err != 0 ? err : validate_again(r, &cc);
    if (err == 0) {
        err = membership_conf_change_apply(&r->store.membership, &cc, &effect);
    } else if (err == ERR_RPC_MEMBER_EXISTS && replaces_rejected_learner(r, &cc) &&
               membership_find(&r->conf, cc.node_id) != NULL) {
        set_role(&r->store.membership, cc.node_id, false);
        err = 0;
    }
    if (err != 0) {
        return err_is_rpc(err) ? 0 : err;
    }
    if (cc.type == RAFT_CONF_REMOVE_NODE) {
        membership_remove(&r->conf, cc.node_id);
    } else if (cc.type != RAFT_CONF_UPDATE_NODE) {
        set_role(&r->conf, cc.node_id, cc.type == RAFT_CONF_ADD_LEARNER);
    }
    return 0;
}

static void replay_update(struct replay *r, const struct raft_entry *e)
{
    struct cluster_update u;
    struct membership *ms = &r->store.membership;
    cluster_update_from_entry(e, &u);
    if (u.kind == CLUSTER_UPDATE_VERSION) {
        r->store.cluster_version = u.version;
    } else if (u.kind == CLUSTER_UPDATE_ATTRIBUTES && membership_find(ms, u.member.id) != NULL) {
        int err = membership_set_attributes(ms, u.member.id, u.member.name, &u.member.client_urls);
        ensure(err == 0);
    }
    cluster_update_deinit(&u);
}

static int replay_log(struct replay *r)
{
    for (size_t i = 0; i < r->in->entry_count; i++) {
        const struct raft_entry *e = &r->in->entries[i];
        if (e->type != RAFT_ENTRY_CONF_CHANGE) {
            replay_update(r, e);
        } else if (replay_conf_change(r, e->data) != 0) {
            return error_append(r->error, ERR_MISMATCH,
                                "the membership change in log entry %" PRIu64 " is malformed",
                                e->index);
        }
    }
    return 0;
}

/* ---- the result ---- */

/* Adds the name and the URLs to `m`, a member of Raft's configuration. */
static int describe_member(const struct replay *r, struct member *m)
{
    const struct member *logged = membership_find(&r->store.membership, m->id);
    const struct member *stored = membership_find(r->in->stored, m->id);
    const struct member *urls = logged != NULL && !r->is_store_lost ? logged : stored;
    if (urls == NULL) {
        return error_append(r->error, ERR_MISMATCH,
                            "member %" PRIx64 " is in Raft's configuration, but neither the v2 "
                            "store nor the database has its peer URLs",
                            m->id);
    }
    /* The v2 store omits the attributes of a member that has no client URLs. */
    const struct member *attributes = logged;
    if (logged == NULL || (!member_is_started(logged) && logged->client_urls.count == 0)) {
        attributes = stored != NULL ? stored : urls;
    }
    mem_free(m->name);
    m->name = mem_strdup(attributes->name);
    strv_copy(&m->client_urls, &attributes->client_urls);
    strv_copy(&m->peer_urls, &urls->peer_urls);
    return 0;
}

static void copy_removed(struct membership *to, const struct membership *from)
{
    for (size_t i = 0; i < from->removed_count; i++) {
        if (membership_find(to, from->removed[i]) == NULL) {
            membership_mark_removed(to, from->removed[i]);
        }
    }
}

static int describe_members(struct replay *r)
{
    int err = 0;
    for (size_t i = 0; err == 0 && i < r->conf.count; i++) {
        err = describe_member(r, &r->conf.members[i]);
    }
    copy_removed(&r->conf, r->is_store_lost ? r->in->stored : &r->store.membership);
    return err;
}

int membership_replay(const struct membership_sources *in, struct v2store *out, struct buf *error)
{
    struct replay r = {.in = in, .error = error};
    int err = in->snapshot->index > 0 ? load_snapshot(&r) : 0;
    err = err != 0 ? err : replay_log(&r);
    err = err != 0 ? err : describe_members(&r);
    membership_deinit(&r.store.membership);
    if (err != 0) {
        membership_deinit(&r.conf);
        return err;
    }
    membership_check(&r.conf);
    /* A restore writes no version to the v2 store. */
    bool has_version = !semver_is_none(r.store.cluster_version);
    *out = (struct v2store){r.conf, has_version ? r.store.cluster_version : in->stored_version};
    return 0;
}
