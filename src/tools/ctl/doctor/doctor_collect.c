/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/doctor/doctor_collect.h"

#include <inttypes.h>
#include <math.h>

#include "base/gocompat.h"
#include "client/endpoint.h"
#include "ctl/endpoint_select.h"
#include "ctl/backup/backup.h"
#include "ctl/doctor/doctor_etcd.h"
#include "ctl/member_query.h"
#include "ctl/peer_port.h"
#include "metrics/parse.h"
#include "wire/conditions.pb-c.h"

enum {
    PROBE_TIMEOUT_MS = 2000,
    FSYNC_SAMPLES_MIN = 100, /* fewer samples give no meaningful p99 */
    ROUND_TRIP_SAMPLES_MIN = 20,
    OUTLIERS = 4, /* slow samples that cause no finding */
};

#define STATUS "/etcdserverpb.Maintenance/Status"

/* ---- one endpoint ---- */

static struct slice arena_copy(struct ctl *c, struct slice bytes)
{
    return slice_make(ctl_cstr(c, bytes), bytes.len);
}

static const char *arena_copy_text(struct ctl *c, struct buf *text)
{
    return ctl_cstr(c, buf_slice(text));
}

const Etcdserverpb__StatusResponse *doctor_fetch_status(struct ctl *c, struct client *client)
{
    struct buf reply = BUF_INIT;
    Etcdserverpb__StatusResponse *st = arena_alloc(&c->cli->arena, sizeof(*st));
    struct client_request req = {.method = STATUS, .is_read = true, .timeout_ms = PROBE_TIMEOUT_MS};
    int err = client_sync_call(client, &c->runner, &req, &reply, &c->error);
    if (err == 0) {
        err = wire_pb_unpack(&etcdserverpb__status_response__descriptor, buf_slice(&reply),
                             &c->cli->arena, &st->base);
    }
    buf_deinit(&reply);
    return err == 0 && st->header != NULL ? st : NULL;
}

static int64_t wall_ns(struct ctl *c)
{
    return c->env->clock->ops->wall_ns(c->env->clock);
}

/* Queries the connected endpoint. The status is 0 if the connection is down. */
struct net_response doctor_http_get(struct ctl *c, struct doctor_probe *s, const char *path)
{
    for (size_t i = 0; i < client_endpoint_count(s->client); i++) {
        struct client_endpoint_state e = client_endpoint_at(s->client, i);
        if (e.is_up) {
            s->is_tls = e.cert_expiry_s != 0;
            return ctl_http_get(c, ctl_http_url(c, e.addr, s->is_tls), path, PROBE_TIMEOUT_MS);
        }
    }
    return (struct net_response){.err = ERR_CLOSED};
}

/* A restoring or joining machine fails gRPC calls with UNAVAILABLE, which the client retries until its
 * deadline. /readyz has the reason (startup/handlers.c). */
static void detect_restore(struct ctl *c, struct doctor_probe *s)
{
    static const struct slice prefixes[] = {[DOCTOR_RESTORING] = SLICE_LIT("[-]restore failed: "),
                                            [DOCTOR_UNUSABLE] = SLICE_LIT("[-]data failed: "),
                                            [DOCTOR_JOINING] = SLICE_LIT("[-]join failed: ")};
    struct net_response f = doctor_http_get(c, s, "/readyz");
    for (enum doctor_absence i = DOCTOR_RESTORING; f.status == 503 && i <= DOCTOR_JOINING; i++) {
        if (slice_has_prefix(f.body, prefixes[i])) {
            s->absence = i;
            s->failure = ctl_cstr(c, slice_skip(f.body, prefixes[i].len));
        }
    }
}

/* A restoring machine cannot serve a login either, so this uses a client without one. */
static void detect_restore_without_login(struct ctl *c, struct doctor_probe *s,
                                         const struct slice *urls, size_t count)
{
    const char *user = c->user;
    c->user = NULL;
    if (ctl_connect_to(c, urls, count, &s->client) == 0 &&
        doctor_fetch_status(c, s->client) == NULL) {
        detect_restore(c, s);
    }
    c->user = user;
}

/* Returns true if the last call failed for lack of credentials or permissions. */
static bool was_denied(const struct ctl *c)
{
    int err = err_rpc_from_text((const char *)c->error.desc.data, c->error.desc.len);
    return err == ERR_RPC_USER_EMPTY || err == ERR_RPC_PERMISSION_DENIED;
}

static bool is_from_etcd(struct slice metrics)
{
    return !isnan(metrics_parse_max(metrics, "etcd_server_version")) &&
           isnan(metrics_parse_max(metrics, "cairn_loop_stalls_total"));
}

static struct doctor_probe *probe_endpoint(struct doctor_collector *col, const struct slice *urls,
                                           size_t count)
{
    struct ctl *c = col->c;
    struct doctor_probe *s = &col->probes[col->probe_count++];
    *s = (struct doctor_probe){
        .endpoint = ctl_cstr(c, urls[0]), .failure = "", .advice = "", .clock_offset_s = NAN};
    buf_clear(&c->advice);
    c->connect_cause = 0;
    if (ctl_connect_to(c, urls, count, &s->client) != 0) {
        s->client = NULL;
        s->failure = arena_copy_text(c, &c->fail.text);
    } else if ((s->status = doctor_fetch_status(c, s->client)) == NULL) {
        /* /metrics needs no login. */
        s->is_denying_etcd = was_denied(c) && is_from_etcd(doctor_http_get(c, s, "/metrics").body);
        ctl_explain_error(c, s->client, STATUS);
        s->failure = arena_copy_text(c, &c->error.text);
        detect_restore(c, s);
    }
    s->connect_cause = c->connect_cause;
    /* The hint for a timeout is to run `doctor`, which is no help here. */
    s->advice = s->client == NULL || !client_endpoint_at(s->client, 0).is_up || was_denied(c)
                    ? arena_copy_text(c, &c->advice)
                    : "Read its log, and check the CPU and the disk of its machine.";
    if (s->client == NULL && c->user != NULL && c->fail.rc == CLI_RC_BAD_CONNECTION &&
        (c->error.code == GRPC_DEADLINE_EXCEEDED || c->error.code == GRPC_UNAVAILABLE)) {
        if (s->connect_cause == 0) {
            s->advice = "The login failed. It needs a quorum, so check that a majority of the "
                        "members is running.";
        }
        detect_restore_without_login(c, s, urls, count);
    }
    return s;
}

/* ---- cluster ID ---- */

static uint64_t cluster_of(const struct doctor_probe *s)
{
    return s->status != NULL ? s->status->header->cluster_id : 0;
}

static void collect_conditions(struct ctl *c, struct client *client, struct doctor_member *m);

/* Returns the message of an endpoint whose cluster a restore has replaced, and otherwise NULL. */
static const char *replacement_message(struct ctl *c, const struct doctor_probe *s)
{
    struct doctor_member m = {0};
    if (s->status != NULL && s->status->leader == 0) {
        collect_conditions(c, s->client, &m);
    }
    bool is_replaced =
        m.condition_count > 0 && strcmp(m.conditions[0].name, "cluster_replaced") == 0;
    return is_replaced ? m.conditions[0].message : NULL;
}

/* Discards the status of an endpoint that belongs to another cluster. */
static void check_cluster(struct doctor_collector *col, struct doctor_probe *s)
{
    if (s->status == NULL || cluster_of(s) == col->cluster_id) {
        return;
    }
    struct buf text = BUF_INIT;
    buf_printf(&text, "its cluster ID is %" PRIx64 ", and this report is about cluster %" PRIx64,
               cluster_of(s), col->cluster_id);
    const char *replaced = replacement_message(col->c, s);
    s->absence = replaced != NULL ? DOCTOR_REPLACED : DOCTOR_OTHER_CLUSTER;
    s->failure = replaced != NULL ? replaced : arena_copy_text(col->c, &text);
    s->status = NULL;
    buf_deinit(&text);
}

/* Selects the cluster with the most endpoints, and a replaced one only if there is no other. */
static void select_cluster(struct doctor_collector *col)
{
    size_t most = 0;
    for (size_t i = 0; i < col->probe_count; i++) {
        size_t count = 0;
        for (size_t k = 0; k < col->probe_count; k++) {
            count += col->probes[k].status != NULL &&
                     cluster_of(&col->probes[k]) == cluster_of(&col->probes[i]);
        }
        if (count > 0 && replacement_message(col->c, &col->probes[i]) == NULL) {
            count += col->probe_count;
        }
        if (count > most) {
            most = count;
            col->cluster_id = cluster_of(&col->probes[i]);
        }
    }
    for (size_t i = 0; i < col->probe_count; i++) {
        check_cluster(col, &col->probes[i]);
    }
}

/* ---- /metrics ---- */

/* The Date header is truncated to seconds, so 0.5 s is added on average. */
static void fetch_metrics(struct ctl *c, struct doctor_probe *s)
{
    int64_t started_ns = wall_ns(c);
    struct net_response f = doctor_http_get(c, s, "/metrics");
    if (f.status == 200) {
        s->metrics = f.body;
        s->metrics_at_s = (double)started_ns / 1e9;
    }
    if (f.date_s > 0) {
        double local_s = ((double)started_ns + (double)wall_ns(c)) / 2 / 1e9;
        s->clock_offset_s = (double)f.date_s + 0.5 - local_s;
    }
}

static void metrics_facts(struct slice metrics, double now_s, struct doctor_member *m)
{
    double started_s = metrics_parse_max(metrics, "process_start_time_seconds");
    double changes = metrics_parse_max(metrics, "etcd_server_leader_changes_seen_total");
    m->has_metrics = metrics.len > 0;
    m->fsync_p99_s = metrics_parse_quantile(metrics, "etcd_disk_wal_fsync_duration_seconds", 0.99,
                                            FSYNC_SAMPLES_MIN, OUTLIERS);
    m->round_trip_p99_s =
        metrics_parse_quantile(metrics, "etcd_network_peer_round_trip_time_seconds", 0.99,
                               ROUND_TRIP_SAMPLES_MIN, OUTLIERS);
    m->fd_usage = metrics_parse_max(metrics, "process_open_fds") /
                  metrics_parse_max(metrics, "process_max_fds");
    /* Count at least one hour, so that the first elections after a start are no finding. */
    m->elections_per_hour = changes / fmax((now_s - started_s) / 3600, 1);
    if (m->quota_bytes == 0) { /* Status has no quota before etcd 3.6 */
        m->quota_bytes = metrics_parse_max(metrics, "etcd_server_quota_backend_bytes");
    }
}

/* ---- conditions (api/conditions.proto) ---- */

static struct doctor_check check_of(struct ctl *c, const Cairnpb__Condition *m)
{
    struct buf what = BUF_INIT;
    buf_printf(&what, "%s%s%s", m->summary, m->detail.len > 0 ? ": " : "",
               ctl_cstr(c, wire_pb_slice(m->detail)));
    const struct doctor_check check = {
        .name = m->name,
        .identifier = m->name,
        .severity =
            m->severity < DOCTOR_CRITICAL ? (enum doctor_severity)m->severity : DOCTOR_CRITICAL,
        .message = arena_copy_text(c, &what),
        .remedy = m->action,
        .is_verbatim = true,
        .is_cluster_wide = m->is_cluster_wide,
        .needs_quorum = m->needs_quorum,
    };
    buf_deinit(&what);
    return check;
}

static int conditions_decode(struct ctl *c, struct slice msg, struct doctor_member *m)
{
    Cairnpb__HealthStatusResponse r;
    int err =
        wire_pb_unpack(&cairnpb__health_status_response__descriptor, msg, &c->cli->arena, &r.base);
    if (err != 0) {
        return err;
    }
    struct doctor_check *all = arena_alloc(&c->cli->arena, DOCTOR_FINDINGS_MAX * sizeof(*all));
    for (size_t i = 0; i < r.n_conditions && i < DOCTOR_FINDINGS_MAX; i++) {
        all[m->condition_count++] = check_of(c, r.conditions[i]);
    }
    m->conditions = all;
    m->used_bytes = r.used_bytes;
    m->full_in_s = r.full_in_s;
    m->judges_itself = r.judges_itself;
    m->replaces_itself = r.replaces_itself;
    m->ca_digests = wire_pb_slice(r.ca_digests);
    return 0;
}

/* etcd does not implement the method. */
static void collect_conditions(struct ctl *c, struct client *client, struct doctor_member *m)
{
    struct buf reply = BUF_INIT;
    struct client_request req = {
        .method = "/cairnpb.Health/Status", .is_read = true, .timeout_ms = PROBE_TIMEOUT_MS};
    if (client_sync_call(client, &c->runner, &req, &reply, &c->error) == 0) {
        m->has_unread_conditions = conditions_decode(c, buf_slice(&reply), m) != 0;
    } else {
        m->has_unread_conditions = c->error.code != GRPC_UNIMPLEMENTED;
    }
    buf_deinit(&reply);
}

/* ---- members ---- */

static bool fetch_members(struct doctor_collector *col, Etcdserverpb__MemberListResponse *out)
{
    struct ctl *c = col->c;
    struct buf raw = BUF_INIT;
    bool has_list = false;
    for (size_t i = 0; i < col->probe_count && !has_list; i++) {
        has_list = col->probes[i].status != NULL &&
                   ctl_fetch_local_members(c, col->probes[i].client, out, &raw) == 0;
    }
    if (has_list) {
        col->member_list = arena_copy(c, buf_slice(&raw));
    }
    buf_deinit(&raw);
    return has_list;
}

struct doctor_probe *doctor_probe_of(struct doctor_collector *col, uint64_t id)
{
    for (size_t i = 0; i < col->probe_count; i++) {
        if (col->probes[i].status != NULL && col->probes[i].status->header->member_id == id) {
            return &col->probes[i];
        }
    }
    return NULL;
}

static void status_facts(struct doctor_probe *s, double now_s, struct doctor_member *m)
{
    const Etcdserverpb__StatusResponse *st = s->status;
    struct semver v;
    m->has_status = true;
    m->version = st->version;
    bool has_version = semver_parse(slice_cstr(st->version), &v) == 0;
    m->minor = has_version ? (double)v.minor : NAN;
    m->patch = has_version ? (double)v.patch : NAN;
    m->leader = st->leader;
    m->is_learner = st->islearner;
    m->db_bytes = (double)st->dbsize;
    m->in_use_bytes = (double)st->dbsizeinuse;
    m->quota_bytes = (double)st->dbsizequota;
    m->clock_offset_s = s->clock_offset_s;
    for (size_t i = 0; i < client_endpoint_count(s->client); i++) {
        int64_t end_s = client_endpoint_at(s->client, i).cert_expiry_s;
        m->certificate_left_s = end_s != 0 ? (double)end_s - now_s : m->certificate_left_s;
    }
    double offset_s = isnan(s->clock_offset_s) ? 0 : s->clock_offset_s;
    metrics_facts(s->metrics, now_s + offset_s, m);
}

static void member_init(struct doctor_member *m, struct doctor_probe *s)
{
    *m = (struct doctor_member){.name = "",
                                .endpoint = "",
                                .peer_url = "",
                                .failure = "",
                                .advice = "",
                                .version = "",
                                .is_started = true,
                                .minor = NAN,
                                .patch = NAN,
                                .lag = NAN,
                                .db_bytes = NAN,
                                .in_use_bytes = NAN,
                                .quota_bytes = NAN,
                                .clock_offset_s = NAN,
                                .certificate_left_s = NAN,
                                .fsync_p99_s = NAN,
                                .round_trip_p99_s = NAN,
                                .fd_usage = NAN,
                                .elections_per_hour = NAN};
    if (s != NULL) {
        m->endpoint = s->endpoint;
        m->absence = s->absence;
        m->failure = s->failure;
        m->advice = s->advice;
        m->connect_cause = s->connect_cause;
        m->is_etcd = s->is_denying_etcd;
    }
}

/* A stale list can lack the client URLs of a running member. Its own list has them. */
static void client_urls_of(struct ctl *c, const Etcdserverpb__Member *member, struct strv *out)
{
    for (size_t i = 0; i < member->n_clienturls; i++) {
        strv_add(out, slice_cstr(member->clienturls[i]));
    }
    if (out->count == 0 && member->n_peerurls > 0) {
        ctl_peer_port_client_urls(c, member->peerurls[0], out);
    }
}

/* Adds a member from the list, and probes it unless it has already responded. */
static void add_member(struct doctor_collector *col, const Etcdserverpb__Member *member)
{
    struct doctor_member *m = &col->members[col->state.count++];
    struct doctor_probe *s = doctor_probe_of(col, member->id);
    struct strv client_urls = {0};
    if (s == NULL) {
        client_urls_of(col->c, member, &client_urls);
    }
    if (client_urls.count > 0) {
        struct slice *urls = arena_alloc(&col->c->cli->arena, client_urls.count * sizeof(*urls));
        for (size_t i = 0; i < client_urls.count; i++) {
            urls[i] = arena_copy(col->c, slice_cstr(client_urls.items[i]));
        }
        col->c->targets_one_member = true;
        s = probe_endpoint(col, urls, client_urls.count);
        col->c->targets_one_member = false;
        check_cluster(col, s);
        /* Two members advertise the same address. */
        if (s->status != NULL && s->status->header->member_id != member->id) {
            s->failure = "a different member responds at its client URL";
            s->status = NULL;
        }
    }
    strv_deinit(&client_urls);
    member_init(m, s);
    m->id = member->id;
    m->name = member->name;
    m->is_learner = member->islearner;
    m->peer_url = member->n_peerurls > 0 ? member->peerurls[0] : "";
    m->is_started = member->n_clienturls > 0 || s != NULL;
}

static bool is_url_of(const Etcdserverpb__MemberListResponse *list, const char *endpoint)
{
    struct client_endpoint one = {0}, other = {0};
    bool is_found = false;
    if (client_endpoint_parse(slice_cstr(endpoint), &one) != 0) {
        return false;
    }
    for (size_t i = 0; i < list->n_members; i++) {
        for (size_t k = 0; k < list->members[i]->n_clienturls && !is_found; k++) {
            if (client_endpoint_parse(slice_cstr(list->members[i]->clienturls[k]), &other) == 0) {
                is_found = strcmp(one.addr, other.addr) == 0;
                client_endpoint_deinit(&other);
            }
        }
    }
    client_endpoint_deinit(&one);
    return is_found;
}

static bool is_same_host(const char *url, const char *other_url)
{
    struct client_endpoint one = {0}, other = {0};
    bool is_same = false;
    if (client_endpoint_parse(slice_cstr(url), &one) != 0) {
        return false;
    }
    if (client_endpoint_parse(slice_cstr(other_url), &other) == 0) {
        const char *port = strrchr(one.addr, ':');
        is_same = port != NULL && strncmp(one.addr, other.addr, (size_t)(port + 1 - one.addr)) == 0;
        client_endpoint_deinit(&other);
    }
    client_endpoint_deinit(&one);
    return is_same;
}

/* A member that has not joined, such as a replacement, has no client URL yet. One unreachable
 * endpoint on the host of its peer URL is taken to be that URL. Returns true if `s` was assigned. */
static bool assign_to_unstarted(struct doctor_collector *col, const struct doctor_probe *s)
{
    for (size_t i = 0; i < col->state.count && s->absence == DOCTOR_UNREACHABLE; i++) {
        struct doctor_member *m = &col->members[i];
        if (!m->is_started && m->endpoint[0] == '\0' && is_same_host(m->peer_url, s->endpoint)) {
            m->endpoint = s->endpoint;
            m->failure = s->failure;
            return true;
        }
    }
    return false;
}

/* Adds every listed member, and every unreachable endpoint that is not the URL of a listed
 * member. */
static void collect_members(struct doctor_collector *col)
{
    struct ctl *c = col->c;
    Etcdserverpb__MemberListResponse list = ETCDSERVERPB__MEMBER_LIST_RESPONSE__INIT;
    size_t given = col->probe_count;
    bool has_list = fetch_members(col, &list);
    size_t capacity = given + list.n_members;
    struct doctor_probe *probes = arena_zalloc(&c->cli->arena, (capacity + 1) * sizeof(*probes));
    memcpy(probes, col->probes, given * sizeof(*probes));
    col->probes = probes;
    col->members = arena_zalloc(&c->cli->arena, (capacity + 1) * sizeof(*col->members));
    col->state.members = col->members;
    for (size_t i = 0; i < list.n_members; i++) {
        add_member(col, list.members[i]);
    }
    for (size_t i = 0; i < given; i++) {
        if (col->probes[i].status == NULL && !is_url_of(&list, col->probes[i].endpoint) &&
            !assign_to_unstarted(col, &col->probes[i])) {
            member_init(&col->members[col->state.count++], &col->probes[i]);
        } else if (col->probes[i].status != NULL && !has_list) { /* a learner rejects MemberList */
            struct doctor_member *m = &col->members[col->state.count++];
            member_init(m, &col->probes[i]);
            m->id = col->probes[i].status->header->member_id;
            m->name = m->endpoint;
            col->state.is_member_list_missing = true;
        }
    }
}

/* By now, every member should have reached the highest applied index of the first round. */
static void collect_lag(struct doctor_collector *col)
{
    uint64_t newest = 0;
    for (size_t i = 0; i < col->probe_count; i++) {
        const Etcdserverpb__StatusResponse *st = col->probes[i].status;
        newest = st != NULL && st->raftappliedindex > newest ? st->raftappliedindex : newest;
    }
    for (size_t i = 0; i < col->state.count; i++) {
        struct doctor_probe *s = doctor_probe_of(col, col->members[i].id);
        const Etcdserverpb__StatusResponse *now =
            s == NULL ? NULL : doctor_fetch_status(col->c, s->client);
        if (now != NULL) {
            bool is_lagging = now->raftappliedindex < newest;
            col->members[i].lag = is_lagging ? (double)(newest - now->raftappliedindex) : 0;
        }
    }
}

/* ---- cluster-wide facts ---- */

/* Sets the highest minor version that a Cairn member supports. Every release of Cairn implements the
 * method, so its absence identifies etcd. */
static void collect_version(struct doctor_collector *col, struct doctor_member *m)
{
    struct doctor_probe *probe = doctor_probe_of(col, m->id);
    struct buf reply = BUF_INIT;
    struct ctl_versions versions;
    if (probe == NULL) {
        return;
    }
    if (ctl_rpc(col->c, probe->client, CTL_METHOD_UPGRADE_STATUS, CTL_RETRYABLE, SLICE_NULL,
                &reply) != 0) {
        m->is_etcd = col->c->error.code == GRPC_UNIMPLEMENTED &&
                     (probe->metrics.len == 0 || is_from_etcd(probe->metrics));
    } else if (ctl_versions_decode(col->c, buf_slice(&reply), &versions) == 0 &&
               !semver_is_undecided(versions.cluster)) {
        m->minor = versions.highest.minor;
        col->state.cluster_minor = fmax(col->state.cluster_minor, versions.cluster.minor);
    }
    buf_deinit(&reply);
}

static void collect_versions(struct doctor_collector *col)
{
    double lowest = INFINITY;
    for (size_t i = 0; i < col->state.count; i++) {
        collect_version(col, &col->members[i]);
    }
    for (size_t i = 0; i < col->state.count; i++) {
        double highest = col->members[i].minor;
        lowest = isnan(highest) || highest < lowest ? highest : lowest;
        if (isnan(lowest)) {
            return; /* an unreachable member blocks an upgrade */
        }
    }
    col->state.possible_minor = lowest;
}

/* A v2 read without ?quorum=true is local. The v2 API responds with 401 or 403 if it has its own
 * authentication enabled. */
static void collect_etcd_settings(struct ctl *c, struct doctor_probe *s, struct doctor_member *m)
{
    struct buf flags = BUF_INIT;
    struct net_response vars = doctor_http_get(c, s, "/debug/vars");
    if (vars.status == 200 && doctor_etcd_rejected_flags(vars.body, &flags) == 0) {
        m->rejected_flags = arena_copy_text(c, &flags);
    }
    buf_deinit(&flags);
    if (m->minor <= 5) {
        struct net_response keys = doctor_http_get(c, s, "/v2/keys/");
        m->serves_v2 = keys.status == 200 || keys.status == 401 || keys.status == 403;
        m->has_v2_keys = keys.status == 200 && doctor_etcd_lists_v2_keys(keys.body);
    }
}

void doctor_collect_migration(struct doctor_collector *col)
{
    col->state.judges_migration = doctor_etcd_count(&col->state) > 0;
    for (size_t i = 0; i < col->state.count; i++) {
        struct doctor_probe *s = doctor_probe_of(col, col->members[i].id);
        if (s != NULL && col->members[i].is_etcd) {
            collect_etcd_settings(col->c, s, &col->members[i]);
        }
    }
}

static void add_backup_findings(struct doctor_collector *col, const struct backup_status *s)
{
    struct doctor_check *rows = arena_zalloc(&col->c->cli->arena, (s->count + 1) * sizeof(*rows));
    struct buf text = BUF_INIT;
    for (size_t i = 0; i < s->count; i++) {
        const struct backup_cause *p = &backup_causes[s->findings[i].id];
        buf_clear(&text);
        backup_finding_text(&s->findings[i], &text);
        enum doctor_severity severity = DOCTOR_NOTE;
        if (p->severity == BACKUP_CRITICAL) {
            severity = DOCTOR_CRITICAL;
        } else if (p->severity == BACKUP_WARNING) {
            severity = DOCTOR_WARNING;
        }
        rows[i] = (struct doctor_check){.name = "backup",
                                        .identifier = p->problem->name,
                                        .severity = severity,
                                        .message = ctl_cstr(col->c, buf_slice(&text)),
                                        .remedy = p->problem->advice,
                                        .is_verbatim = true};
    }
    buf_deinit(&text);
    col->state.reported = rows;
    col->state.reported_count = s->count;
}

/* Any member with a backup status reports for all members. */
static void collect_backup(struct doctor_collector *col)
{
    for (size_t i = 0; i < col->probe_count && col->state.reported == NULL; i++) {
        if (col->probes[i].status != NULL) {
            struct ctl_backup *b = ctl_backup_create(col->c, col->probes[i].client, false);
            if (ctl_backup_check_access(b) == 0) {
                add_backup_findings(col, &b->status);
            }
            ctl_backup_destroy(b);
        }
    }
}

static bool is_local(const char *endpoint)
{
    return strstr(endpoint, "127.0.0.1:") != NULL || strstr(endpoint, "localhost:") != NULL ||
           strstr(endpoint, "[::1]:") != NULL || strncmp(endpoint, "unix", 4) == 0;
}

/* Returns true if the endpoint denies an anonymous, local key count. AuthStatus would be more direct,
 * but it adds a Raft entry. */
static bool requires_login(struct ctl *c, const char *endpoint)
{
    struct slice url = slice_cstr(endpoint);
    struct client *client;
    const char *user = c->user, *token = c->token;
    c->user = c->token = NULL;
    int rc = ctl_connect_to(c, &url, 1, &client);
    c->user = user;
    c->token = token;
    if (rc != 0) {
        return false;
    }
    struct buf req = BUF_INIT, reply = BUF_INIT;
    wire_append_bytes(&req, 1, SLICE_LIT("doctor")); /* RangeRequest{1: key} */
    wire_append_u64(&req, 7, 1);                     /* serializable */
    wire_append_u64(&req, 9, 1);                     /* count_only */
    bool is_denied =
        ctl_rpc(c, client, "/etcdserverpb.KV/Range", CTL_RETRYABLE, buf_slice(&req), &reply) != 0 &&
        was_denied(c);
    buf_deinit(&req);
    buf_deinit(&reply);
    client_destroy(client);
    return is_denied;
}

static void collect_auth(struct doctor_collector *col)
{
    for (size_t i = 0; i < col->probe_count && !col->state.is_plain_text; i++) {
        const struct doctor_probe *s = &col->probes[i];
        if (s->status != NULL && !s->is_tls && !is_local(s->endpoint)) {
            col->state.is_plain_text = true;
            col->state.is_auth_on = requires_login(col->c, s->endpoint);
        }
    }
}

static void collect_downgrade(struct doctor_collector *col)
{
    for (size_t i = 0; i < col->probe_count; i++) {
        const Etcdserverpb__StatusResponse *st = col->probes[i].status;
        if (st != NULL && st->leader != 0) {
            if (st->downgradeinfo != NULL && st->downgradeinfo->enabled) {
                col->state.downgrade = st->downgradeinfo->targetversion;
            }
            return;
        }
    }
}

/* Every member reports the alarms of all members. */
static void collect_alarms(struct doctor_collector *col)
{
    for (size_t i = 0; i < col->state.count; i++) {
        struct doctor_member *m = &col->members[i];
        for (size_t k = 0; k < col->probe_count && m->id != 0; k++) {
            const Etcdserverpb__StatusResponse *st = col->probes[k].status;
            m->alarms |= st != NULL && ctl_has_alarm(st, m->id, "NOSPACE") ? DOCTOR_NOSPACE : 0u;
            m->alarms |= st != NULL && ctl_has_alarm(st, m->id, "CORRUPT") ? DOCTOR_CORRUPT : 0u;
        }
    }
}

/* Uses the client's own files, because an expired certificate prevents a handshake. Other installers
 * name their CA etcd-ca too. kubeadm repeats that as a DNS name, except in old releases. */
static bool is_kubeadm(struct tls_context *tls)
{
    if (tls == NULL) {
        return false;
    }
    struct buf name = BUF_INIT;
    tls_context_common_name(tls, &name);
    bool is_its_client = slice_equal_cstr(buf_slice(&name), "kube-etcd-healthcheck-client") ||
                         slice_equal_cstr(buf_slice(&name), "kube-apiserver-etcd-client");
    buf_deinit(&name);
    return tls_context_has_ca_named(tls, "etcd-ca", is_its_client);
}

int doctor_collect(struct doctor_collector *col, struct ctl *c)
{
    double now_s = (double)wall_ns(c) / 1e9;
    *col = (struct doctor_collector){
        .c = c,
        .probes = arena_zalloc(&c->cli->arena, (c->endpoint_count + 1) * sizeof(*col->probes)),
        .state = {.downgrade = "",
                  .certificate_left_s = NAN,
                  .cluster_minor = NAN,
                  .possible_minor = NAN}};
    for (size_t i = 0; i < c->endpoint_count; i++) {
        struct slice endpoint = gocompat_trim(c->endpoints[i]);
        if (endpoint.len > 0) {
            struct doctor_probe *s = probe_endpoint(col, &endpoint, 1);
            if (s->client == NULL && c->fail.rc == CLI_RC_BAD_ARGS) {
                return CLI_RC_BAD_ARGS; /* an unreadable file or an invalid flag */
            }
        }
    }
    select_cluster(col);
    collect_members(col);
    for (size_t i = 0; i < col->probe_count; i++) {
        if (col->probes[i].status != NULL) {
            fetch_metrics(c, &col->probes[i]);
        }
    }
    for (size_t i = 0; i < col->state.count; i++) {
        struct doctor_probe *s = doctor_probe_of(col, col->members[i].id);
        if (s != NULL) {
            status_facts(s, now_s, &col->members[i]);
            collect_conditions(c, s->client, &col->members[i]);
        }
    }
    collect_alarms(col);
    collect_versions(col);
    collect_backup(col);
    collect_auth(col);
    collect_downgrade(col);
    collect_lag(col);
    col->state.member_list_difference = doctor_compare_member_lists(col);
    col->state.is_kubeadm = is_kubeadm(c->tls.context);
    int64_t end_s = c->tls.context == NULL ? 0 : tls_context_cert_expiry_s(c->tls.context);
    col->state.certificate_left_s = end_s == 0 ? NAN : (double)end_s - now_s;
    return 0;
}

void doctor_collector_deinit(struct doctor_collector *col)
{
    for (size_t i = 0; i < col->probe_count; i++) {
        if (col->probes[i].client != NULL) {
            client_destroy(col->probes[i].client);
        }
    }
}
