/* SPDX-License-Identifier: Apache-2.0 */
#include "startup/decide.h"

static enum startup_row decide_marked(const struct startup_facts *f)
{
    if (!f->has_join_list) {
        return STARTUP_ROW_MARKER_WITHOUT_JOIN;
    }
    if (f->marker == STARTUP_MARKED_COMMITTED) {
        return STARTUP_ROW_INSTALL_RESTORE;
    }
    if (f->is_marker_outdated) {
        return STARTUP_ROW_UPDATE_MARKER;
    }
    if (!f->is_observed) {
        return STARTUP_ROW_OBSERVE;
    }
    if (f->peers != STARTUP_PEERS_RUNNING) {
        return STARTUP_ROW_WAIT_MARKED;
    }
    return startup_has_data(f->state) ? STARTUP_ROW_LEAVE_OLD_CLUSTER : STARTUP_ROW_ADMISSION;
}

static enum startup_row decide_with_data(const struct startup_facts *f)
{
    if (f->is_data_arriving) {
        return STARTUP_ROW_AWAIT_DATA;
    }
    switch (f->identity) {
    case STARTUP_IDENTITY_OTHER_ENTRY: return STARTUP_ROW_OTHER_MEMBERS_DISK;
    case STARTUP_IDENTITY_UNLISTED: return STARTUP_ROW_UNLISTED_DISK;
    case STARTUP_IDENTITY_REMOVED: return STARTUP_ROW_SET_ASIDE;
    case STARTUP_IDENTITY_MOVED: /* a `member update` may still arrive; /readyz fails until then */
    case STARTUP_IDENTITY_UNKNOWN:
    case STARTUP_IDENTITY_OWN: break;
    }
    if (f->state == STARTUP_STANDBY && !f->is_standby_open) {
        return STARTUP_ROW_OPEN_STANDBY;
    }
    if (f->state != STARTUP_STANDBY && f->has_standby_source) {
        return STARTUP_ROW_NOT_A_STANDBY;
    }
    if (f->database != STARTUP_DATABASE_UNTRIED && f->may_resync &&
        f->state != STARTUP_DATABASE_ONLY) {
        return STARTUP_ROW_RESYNC;
    }
    if (f->database == STARTUP_DATABASE_UNUSABLE) {
        return STARTUP_ROW_DATABASE_UNUSABLE;
    }
    /* A marked member that got no replacement still votes. It serves no diverged database. */
    return f->has_join_list && !f->has_asked_list ? STARTUP_ROW_ASK_LIST : STARTUP_ROW_START;
}

/* ---- an empty machine with --join, which refuses only contradictory settings ---- */

static enum startup_row decide_with_join_list(const struct startup_facts *f)
{
    switch (f->peers) {
    case STARTUP_PEERS_RUNNING: return STARTUP_ROW_ADMISSION;
    case STARTUP_PEERS_SEVERAL_CLUSTERS: return STARTUP_ROW_WAIT_SEVERAL_CLUSTERS;
    case STARTUP_PEERS_SILENT:
    case STARTUP_PEERS_SOME_EMPTY:
    case STARTUP_PEERS_ALL_EMPTY: break;
    }
    switch (f->repo) {
    case STARTUP_REPO_HAS_BACKUP: return STARTUP_ROW_WAIT_BACKUP_EXISTS;
    case STARTUP_REPO_UNREACHABLE: return STARTUP_ROW_WAIT_REPO_UNREACHABLE;
    case STARTUP_REPO_UNUSABLE: return STARTUP_ROW_WAIT_REPO_UNUSABLE;
    case STARTUP_REPO_EMPTY: break;
    }
    if (!f->is_bootstrap_wanted) {
        return STARTUP_ROW_WAIT_REQUEST;
    }
    return f->peers == STARTUP_PEERS_ALL_EMPTY && !f->is_bootstrap_opposed
               ? STARTUP_ROW_BOOTSTRAP
               : STARTUP_ROW_WAIT_MACHINES;
}

/* ---- an empty machine with etcd's --initial-* flags ---- */

/* etcd's own checks follow, which query the other members (membership/cluster_query.h). */
static enum startup_row as_etcd(const struct startup_facts *f)
{
    return f->is_existing_cluster ? STARTUP_ROW_JOIN : STARTUP_ROW_CREATE;
}

/* Allows the start only if the running cluster expects this machine to be empty. */
static enum startup_row decide_beside_a_cluster(const struct startup_facts *f)
{
    if ((!f->is_set_to_restore && f->repo == STARTUP_REPO_EMPTY) ||
        (f->is_existing_cluster && (f->standing == STARTUP_UNKNOWN || !f->has_name_in_cluster))) {
        return as_etcd(f);
    }
    switch (f->standing) {
    case STARTUP_LATE_FOUNDER: return STARTUP_ROW_JOIN;
    case STARTUP_FOUNDER: return STARTUP_ROW_PEER_STARTS_EMPTY;
    case STARTUP_LOST_DISK: return STARTUP_ROW_LOST_DISK;
    case STARTUP_UNKNOWN:
    case STARTUP_ADDED: break;
    }
    return STARTUP_ROW_OUTSIDER;
}

static enum startup_row decide_with_initial_flags(const struct startup_facts *f)
{
    if (f->peers >= STARTUP_PEERS_RUNNING) {
        return decide_beside_a_cluster(f);
    }
    switch (f->repo) {
    case STARTUP_REPO_UNREACHABLE: return STARTUP_ROW_REPO_UNREACHABLE;
    case STARTUP_REPO_UNUSABLE: return STARTUP_ROW_REPO_UNUSABLE;
    case STARTUP_REPO_HAS_BACKUP: return STARTUP_ROW_BACKUP_EXISTS;
    case STARTUP_REPO_EMPTY: break;
    }
    /* An unmounted file system looks like an empty repository, so emptiness proves nothing. */
    if (f->is_set_to_restore) {
        return STARTUP_ROW_SET_TO_RESTORE;
    }
    return f->peers == STARTUP_PEERS_SILENT ? as_etcd(f) : STARTUP_ROW_PEER_WAITS;
}

enum startup_row startup_decide(const struct startup_facts *f)
{
    if (f->marker != STARTUP_UNMARKED) {
        return decide_marked(f);
    }
    if (startup_has_data(f->state)) {
        return decide_with_data(f);
    }
    if (f->has_standby_source) {
        return STARTUP_ROW_SEED;
    }
    if (f->has_other_list) {
        return STARTUP_ROW_OTHER_LIST;
    }
    if (f->is_marker_outdated) {
        return STARTUP_ROW_UPDATE_MARKER;
    }
    if (!f->has_join_list && !f->has_repository && !f->is_set_to_restore) {
        return as_etcd(f);
    }
    if (f->state == STARTUP_STAGED && f->has_join_list) {
        return STARTUP_ROW_AWAIT_BARRIER;
    }
    if (!f->is_observed) {
        return STARTUP_ROW_OBSERVE;
    }
    return f->has_join_list ? decide_with_join_list(f) : decide_with_initial_flags(f);
}

enum startup_action startup_action_of(enum startup_row row)
{
    static const enum startup_action actions[] = {
#define ROW(id, action) STARTUP_##action,
#include "startup/rows.def"
#undef ROW
    };
    return actions[row];
}
