/* SPDX-License-Identifier: Apache-2.0 */
#include "membership/cluster_query.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/error_text.h"
#include "base/log.h"

enum join_phase { JOIN_MEMBERS, JOIN_VERSIONS, JOIN_DONE };

struct cluster_query {
    struct cluster_query_options opts; /* its strings are not used after cluster_query_create */
    char *name;
    enum join_phase phase;
    size_t member; /* JOIN_VERSIONS: index of the member being queried */
    size_t url;    /* index into `urls`, or into that member's peer URLs */
    struct strv urls;
    struct membership local;
    struct membership remotes;
    uint64_t cluster_id;
    bool has_cluster; /* a nonempty member list was received */
    bool is_empty;    /* an empty list was received, which ends the search */
    struct member_version_info *peer_versions; /* parallel to local.members */
    int err;
    struct buf error;
};

/* ---- lifecycle ---- */

/* Collects the peer URLs of all other members, sorted. */
static void remote_urls(const struct membership *ms, const char *name, struct strv *out)
{
    for (size_t i = 0; i < ms->count; i++) {
        const struct member *m = &ms->members[i];
        if (strcmp(m->name, name) == 0) {
            continue;
        }
        for (size_t k = 0; k < m->peer_urls.count; k++) {
            strv_add(out, slice_cstr(m->peer_urls.items[k]));
        }
    }
    strv_sort(out);
}

static int check_flags(const struct cluster_query_options *o, const struct initial_cluster *ic,
                       struct buf *error)
{
    return o->is_existing ? initial_cluster_verify_join(ic, o->name, o->has_discovery, error)
                          : initial_cluster_verify_bootstrap(ic, o->name, o->advertised,
                                                             o->has_discovery, o->resolver, error);
}

int cluster_query_create(const struct cluster_query_options *opts, struct cluster_query **out,
                         struct buf *error)
{
    struct initial_cluster ic;
    struct membership local;
    int err = initial_cluster_parse(opts->initial_cluster, &ic, error);
    if (err != 0) {
        return err;
    }
    err = check_flags(opts, &ic, error);
    if (err == 0) {
        err = initial_cluster_members(&ic, opts->token, &local, error);
    }
    initial_cluster_deinit(&ic);
    if (err != 0) {
        return err;
    }
    struct cluster_query *j = mem_zalloc(sizeof(*j));
    j->opts = *opts;
    j->name = mem_strdup(opts->name);
    j->local = local;
    membership_init(&j->remotes);
    remote_urls(&j->local, j->name, &j->urls);
    *out = j;
    return 0;
}

void cluster_query_destroy(struct cluster_query *j)
{
    mem_free(j->name);
    mem_free(j->peer_versions);
    strv_deinit(&j->urls);
    membership_deinit(&j->local);
    membership_deinit(&j->remotes);
    buf_deinit(&j->error);
    mem_free(j);
}

/* ---- requests ---- */

static bool is_self(const struct cluster_query *j, const struct member *m)
{
    return strcmp(m->name, j->name) == 0;
}

/* Returns the member whose version is being requested, or NULL after the last one. */
static const struct member *version_target(const struct cluster_query *j)
{
    return j->member < j->local.count ? &j->local.members[j->member] : NULL;
}

bool cluster_query_next_request(const struct cluster_query *j, struct cluster_query_request *out)
{
    if (j->phase == JOIN_MEMBERS && j->url < j->urls.count) {
        *out = (struct cluster_query_request){
            .url = j->urls.items[j->url],
            .path = "/members",
            .timeout_ms = j->opts.is_existing ? CLUSTER_QUERY_TIMEOUT_EXISTING_MS
                                              : CLUSTER_QUERY_TIMEOUT_NEW_MS,
        };
        return true;
    }
    const struct member *m = version_target(j);
    if (j->phase == JOIN_VERSIONS && m != NULL) {
        *out = (struct cluster_query_request){.url = m->peer_urls.items[j->url],
                                              .path = "/version",
                                              .timeout_ms = j->opts.request_timeout_ms};
        return true;
    }
    return false;
}

/* Advances to the next other member that has peer URLs. */
static void version_next(struct cluster_query *j)
{
    const struct member *m;
    j->url = 0;
    do {
        j->member++;
        m = version_target(j);
    } while (m != NULL && (is_self(j, m) || m->peer_urls.count == 0));
}

static int fail(struct cluster_query *j, int err, const char *what, const char *reason)
{
    j->phase = JOIN_DONE;
    j->err = err;
    buf_printf(&j->error, "%s%s", what, reason);
    return err;
}

/* Formats the remote cluster as Go does: {ClusterID:.. Members:[&{..} ..] RemovedMemberIDs:[]}. */
static void describe(const struct cluster_query *j, struct buf *out)
{
    buf_printf(out, "{ClusterID:%" PRIx64 " Members:[", j->cluster_id);
    for (size_t i = 0; i < j->remotes.count; i++) {
        const struct member *m = &j->remotes.members[i];
        buf_printf(out, "%s&{ID:%" PRIx64 " RaftAttributes:{PeerURLs:[", i > 0 ? " " : "", m->id);
        strv_join(out, &m->peer_urls, " ");
        buf_printf(out, "] IsLearner:%s} Attributes:{Name:%s ClientURLs:[",
                   m->is_learner ? "true" : "false", m->name);
        strv_join(out, &m->client_urls, " ");
        buf_append_cstr(out, "]}}");
    }
    buf_append_cstr(out, "] RemovedMemberIDs:[]}");
}

/* Assigns the remote IDs to the local members. A list that does not match may come from a peer that
 * has not applied our MemberAdd yet, so the next peer is tried. The error is reported only if no
 * list matches. */
static int match(struct cluster_query *j)
{
    j->err = 0;
    buf_clear(&j->error);
    struct buf reason = BUF_INIT;
    struct buf text = BUF_INIT;
    int err = membership_match_existing(&j->local, &j->remotes, j->opts.resolver, &reason);
    bool should_retry = err != 0;
    if (err == 0 && membership_find_name(&j->local, j->name) == NULL) {
        buf_append_cstr(&reason, "two existing members have this member's peer URLs");
        err = ERR_INVALID;
    }
    if (err != 0) {
        error_facts_set(CAUSE_NOT_ADDED, "");
        buf_append_cstr(&text, "error validating peerURLs ");
        describe(j, &text);
        buf_printf(&text, ": %s", buf_cstr(&reason));
        err = fail(j, err, buf_cstr(&text), "");
        j->phase = should_retry ? JOIN_MEMBERS : JOIN_DONE;
        j->url++;
    }
    buf_deinit(&reason);
    buf_deinit(&text);
    return err;
}

static void begin_versions(struct cluster_query *j)
{
    j->peer_versions = mem_zalloc(j->local.count * sizeof(j->peer_versions[0]));
    for (size_t i = 0; i < j->local.count; i++) {
        j->peer_versions[i].id = j->local.members[i].id;
    }
    j->phase = JOIN_VERSIONS;
    j->member = SIZE_MAX; /* version_next wraps this to 0 */
    version_next(j);
}

static int parse_members(struct cluster_query *j, const struct cluster_query_response *r)
{
    struct membership ms;
    int err = r->err == 0 && r->cluster_id == 0 ? ERR_MALFORMED : r->err;
    if (err == 0) {
        err = member_list_parse(r->body, &ms);
    }
    if (err != 0) {
        return err;
    }
    j->cluster_id = r->cluster_id;
    j->is_empty = ms.count == 0;
    j->has_cluster = ms.count > 0;
    membership_deinit(&j->remotes);
    j->remotes = ms;
    return 0;
}

/* A member that has published client URLs has run before. Its votes and acknowledged entries were
 * lost with its disk, so it must not rejoin. */
static int reject_if_bootstrapped(struct cluster_query *j)
{
    const struct member *self = membership_find_name(&j->local, j->name);
    const struct member *remote = membership_find(&j->remotes, self->id);
    if (remote == NULL || remote->client_urls.count == 0) {
        return 0;
    }
    char text[SCHEMA_ID_KEY_MAX + 40];
    (void)snprintf(text, sizeof(text), "member %" PRIx64, self->id);
    error_facts_set(CAUSE_ALREADY_BOOTSTRAPPED, "");
    return fail(j, ERR_EXISTS, text, " has already been bootstrapped");
}

void cluster_query_added_settings(const struct membership *cluster, const struct member *self,
                                  struct buf *out)
{
    bool is_added = false;
    for (size_t i = 0; i < cluster->count; i++) {
        const struct member *m = &cluster->members[i];
        bool is_ours = member_has_any_peer_url(m, &self->peer_urls);
        /* etcd 3.5 also forgets the name of a founding member that has never started. */
        is_added = is_added || (is_ours && !member_is_started(m) && m->id != self->id);
        for (size_t k = 0; k < m->peer_urls.count; k++) {
            buf_printf(out, "%s%s=%s", out->len > 0 ? "," : "", is_ours ? self->name : m->name,
                       m->peer_urls.items[k]);
        }
    }
    out->len = is_added ? out->len : 0;
}

void cluster_query_describe_outsider(const char *url, const char *added_settings, const char *name,
                                     const char *peer_urls, struct buf *error)
{
    buf_printf(
        error,
        "this machine has no data and is set to create a new cluster, but the cluster at %s ", url);
    if (added_settings[0] != '\0') {
        buf_printf(error,
                   "has added this machine. Start it with ETCD_INITIAL_CLUSTER_STATE=existing and "
                   "ETCD_INITIAL_CLUSTER=%s",
                   added_settings);
        return;
    }
    buf_printf(error,
               "is running, and this machine is not one of its members. To join it, run `cairnctl "
               "member add %s --learner --peer-urls=%s` against it, start this machine with the "
               "settings that the command prints, and run `cairnctl member promote %s`. If it has "
               "lost quorum, see docs/how-to/disaster-recovery.md. If both machines belong "
               "to one new cluster, give them the same ETCD_INITIAL_CLUSTER and "
               "ETCD_INITIAL_CLUSTER_TOKEN",
               name, peer_urls, name);
}

/* A member that bootstraps beside a running cluster can never join it, and could form a second
 * cluster with other empty machines. */
static int reject_if_outsider(struct cluster_query *j)
{
    const struct member *self = membership_find_name(&j->local, j->name);
    struct buf added = BUF_INIT, urls = BUF_INIT;
    cluster_query_added_settings(&j->remotes, self, &added);
    bool is_outsider = j->has_cluster && membership_find(&j->remotes, self->id) == NULL;
    if (added.len > 0 || (is_outsider && j->opts.rejects_other_clusters)) {
        strv_join(&urls, &self->peer_urls, ",");
        j->phase = JOIN_DONE;
        j->err = ERR_EXISTS;
        cluster_query_describe_outsider(j->urls.items[j->url], buf_cstr(&added), j->name,
                                        buf_cstr(&urls), &j->error);
    }
    buf_deinit(&added);
    buf_deinit(&urls);
    return j->err;
}

static void on_members_response(struct cluster_query *j, const struct cluster_query_response *r)
{
    int err = parse_members(j, r);
    if (err != 0) {
        if (j->opts.is_existing) {
            log_warn("failed to get cluster response", LOG_STR("address", j->urls.items[j->url]),
                     LOG_ERR(err));
        }
        j->url++;
        return;
    }
    if (!j->opts.is_existing) {
        /* One response proves nothing: that peer may be joining, or may be an outsider itself. */
        j->url += reject_if_bootstrapped(j) == 0 && reject_if_outsider(j) == 0;
    } else if (j->is_empty) {
        j->phase = JOIN_DONE;
    } else if (match(j) == 0) {
        begin_versions(j);
    }
}

static void on_version_response(struct cluster_query *j, const struct cluster_query_response *r)
{
    const struct member *m = version_target(j);
    struct member_version_info *a = &j->peer_versions[j->member];
    int err = r->err;
    if (err == 0) {
        err = member_versions_parse(r->body, &a->versions);
    }
    if (err == 0) {
        a->is_known = true;
        version_next(j);
        return;
    }
    log_warn("failed to reach the peer URL", LOG_STR("address", m->peer_urls.items[j->url]),
             LOG_HEX("remote-member-id", m->id), LOG_ERR(err));
    if (++j->url == m->peer_urls.count) {
        log_warn("failed to get version", LOG_HEX("remote-member-id", m->id), LOG_ERR(err));
        version_next(j);
    }
}

void cluster_query_on_response(struct cluster_query *j,
                               const struct cluster_query_response *response)
{
    struct cluster_query_request q;
    ensure(cluster_query_next_request(j, &q));
    if (j->phase == JOIN_MEMBERS) {
        on_members_response(j, response);
    } else {
        on_version_response(j, response);
    }
}

/* ---- result ---- */

static int finish_existing(struct cluster_query *j, struct semver *out_version)
{
    static const char what[] = "cannot fetch cluster info from peer urls: ";
    if (!j->has_cluster) {
        error_facts_set(CAUSE_CLUSTER_UNREACHABLE, "");
        return fail(j, ERR_NOT_FOUND, what,
                    j->is_empty ? "failed to get raft cluster member(s) from the given URLs"
                                : "could not retrieve cluster information from the given URLs");
    }
    if (version_of_joined_cluster(j->peer_versions, j->local.count, out_version) != 0) {
        error_facts_set(CAUSE_CLUSTER_INCOMPATIBLE, "");
        return fail(j, ERR_VERSION, "incompatible with current running cluster", "");
    }
    if (membership_learner_count(&j->remotes) > j->opts.max_learners) {
        error_facts_set(CAUSE_TOO_MANY_LEARNERS, "");
        return fail(j, ERR_LIMIT, "membership: too many learner members in cluster", "");
    }
    return reject_if_bootstrapped(j);
}

int cluster_query_finish(struct cluster_query *j, struct cluster_query_result *out,
                         struct buf *error)
{
    struct cluster_query_request q;
    struct semver version = compat_rules(COMPAT_LATEST)->version;
    ensure(!cluster_query_next_request(j, &q));
    int err = j->err;
    if (err == 0 && j->opts.is_existing) {
        err = finish_existing(j, &version);
    }
    if (err != 0) {
        buf_append_slice(error, buf_slice(&j->error));
        return err;
    }
    *out = (struct cluster_query_result){
        .member_id = membership_find_name(&j->local, j->name)->id,
        .cluster_id = j->opts.is_existing ? j->cluster_id : membership_cluster_id(&j->local),
        .cluster_version = version,
        .compat_version = compat_lowest(version),
        .members = j->local,
    };
    membership_init(&j->local);
    membership_init(&out->remotes);
    if (j->opts.is_existing) {
        out->remotes = j->remotes;
        membership_init(&j->remotes);
    }
    return 0;
}

void cluster_query_result_deinit(struct cluster_query_result *r)
{
    membership_deinit(&r->members);
    membership_deinit(&r->remotes);
}
