/* SPDX-License-Identifier: Apache-2.0
 *
 * Applies entries about the cluster itself: versions, member attributes and downgrades. Handles the
 * form of etcd 3.6 and 3.7, and the v2 form that 3.5 proposes (storage-formats 3.11).
 */
#include "apply/internal.h"
#include "base/log.h"
#include "base/thread_role.h"
#include "membership/cluster_update.h"

void apply_versions_load(struct apply *a, struct semver cluster, struct semver storage)
{
    assert_thread(THREAD_MAIN);
    a->cluster_version = cluster;
    a->storage_version = storage;
}

void apply_downgrade_load(struct apply *a, const struct schema_downgrade *d)
{
    assert_thread(THREAD_MAIN);
    a->downgrade = *d;
}

struct schema_downgrade apply_downgrade(const struct apply *a)
{
    return a->downgrade;
}

struct semver apply_cluster_version(const struct apply *a)
{
    return a->cluster_version;
}

struct semver apply_storage_version(const struct apply *a)
{
    return a->storage_version;
}

void apply_storage_version_step(struct apply *a)
{
    if (semver_is_none(a->cluster_version)) {
        return;
    }
    const struct semver none = {0};
    struct compat_storage_step step;
    /* A new file has no storage version, which is the format of 3.5. */
    struct semver from = a->storage_version;
    if (semver_is_none(from)) {
        from = compat_rules(COMPAT_3_5)->version;
    }
    while (compat_storage_next(from, a->cluster_version, none, &step) == 0 &&
           step.action != COMPAT_STORAGE_KEEP) {
        /* each step makes progress, so the loop ends */
        ensure(semver_compare(step.version, from) != 0);
        schema_storage_step(a->o.backend, &step);
        from = a->storage_version = step.version;
    }
}

static int set_cluster_version(struct apply *a, struct semver v, struct apply_result *out)
{
    if (semver_compare(v, compat_rules(COMPAT_3_7)->version) > 0) {
        return ERR_VERSION; /* newer than this release supports */
    }
    out->version_lowered = semver_compare(v, a->cluster_version) < 0;
    out->version_changed = semver_compare(v, a->cluster_version) != 0;
    out->version_decided = semver_is_undecided(a->cluster_version) && !semver_is_undecided(v);
    out->version_from_v2 =
        !semver_is_none(a->cluster_version) && !out->version_lowered &&
        semver_compare(a->cluster_version, compat_rules(COMPAT_3_6)->version) < 0;
    a->cluster_version = v;
    ensure(v.major <= 3);
    schema_put_cluster_version(a->o.backend, v);
    apply_storage_version_step(a);
    return 0;
}

/* Attributes of a removed member are ignored. Attributes of an ID that was never a member are
 * fatal, as in etcd. */
static int set_attributes(struct apply *a, const struct member *m, struct apply_result *out)
{
    int err = membership_set_attributes(a->o.members, m->id, m->name, &m->client_urls);
    if (err == ERR_NOT_FOUND && !a->o.ignore_unknown_members) {
        log_error("a member has joined the cluster that this member did not accept, for example "
                  "because their --max-learners differ. Restart this member. If that fails in the "
                  "same way, replace it (docs/how-to/replace-member.md)",
                  LOG_HEX("joined-member-id", m->id), LOG_STR("joined-member-name", m->name));
        return ERR_CORRUPT;
    }
    if (err != 0) {
        return 0;
    }
    ensure(membership_find(a->o.members, m->id) != NULL);
    member_put(a->o.backend, membership_find(a->o.members, m->id));
    out->published = m->id == a->o.member_id;
    return 0;
}

static int apply_update(struct apply *a, struct apply_result *out)
{
    struct cluster_update u;
    int err =
        a->is_v2 ? cluster_update_from_v2(&a->v2, &u) : cluster_update_from_internal(&a->req, &u);
    if (u.kind == CLUSTER_UPDATE_VERSION) {
        err = set_cluster_version(a, u.version, out);
    } else if (u.kind == CLUSTER_UPDATE_ATTRIBUTES) {
        err = set_attributes(a, &u.member, out);
    }
    cluster_update_deinit(&u);
    return err;
}

static int downgrade_info_set(struct apply *a, struct apply_result *out)
{
    struct schema_downgrade d = {0};
    struct wire_scan s;
    ensure(a->req.which == WIRE_INTERNAL_DOWNGRADE_INFO_SET);
    for (wire_scan_init(&s, a->req.body); wire_scan_next(&s);) {
        if (s.field == 1 && s.type == WIRE_VARINT) {
            d.enabled = s.number != 0;
        } else if (s.field == 2 && s.type == WIRE_LEN && s.bytes.len < sizeof(d.target)) {
            memcpy(d.target, s.bytes.data, s.bytes.len);
            d.target[s.bytes.len] = 0;
        }
    }
    if (s.err == 0) {
        if (!d.enabled) {
            d.target[0] = 0;
        }
        out->downgrade_changed = true;
        a->downgrade = d;
        schema_put_downgrade(a->o.backend, &d);
    }
    return s.err;
}

int apply_cluster_request(struct apply *a, struct apply_result *out)
{
    ensure(!a->is_v2);
    return a->req.which == WIRE_INTERNAL_DOWNGRADE_INFO_SET ? downgrade_info_set(a, out)
                                                            : apply_update(a, out);
}

int apply_v2_request(struct apply *a, struct apply_result *out)
{
    ensure(a->is_v2);
    out->rev = mvcc_rev(a->o.store);
    out->is_v2 = true;
    return apply_update(a, out); /* SYNC and other v2 requests only advance the index */
}
