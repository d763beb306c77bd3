/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/look.h"

#include <math.h>

#include "base/gotext.h"
#include "client/endpoint.h"
#include "ctl/pick.h"
#include "ctl/backup.h"
#include "ctl/state.h"
#include "metrics/read.h"
#include "net/ask.h"
#include "objstore/http.h"

enum {
    LOOK_TIMEOUT_MS = 2000,
    SYNCS_MIN = 100, /* before a quantile says something */
    TRIPS_MIN = 20,
};

#define STATUS "/etcdserverpb.Maintenance/Status"

/* ---- one endpoint ---- */

static struct slice keep(struct ctl *c, struct slice bytes)
{
    return slice_make(ctl_cstr(c, bytes), bytes.len);
}

static const char *keep_text(struct ctl *c, struct buf *text)
{
    return ctl_cstr(c, buf_slice(text));
}

static const Etcdserverpb__StatusResponse *ask_status(struct ctl *c, struct client *client)
{
    struct buf reply = BUF_INIT;
    Etcdserverpb__StatusResponse *st = arena_alloc(&c->cli->arena, sizeof(*st));
    struct client_request req = {.method = STATUS, .is_read = true, .timeout_ms = LOOK_TIMEOUT_MS};
    int err = client_ask(client, &c->runner, &req, &reply, &c->error);
    if (err == 0) {
        err = wire_pb_unpack(&etcdserverpb__status_response__descriptor, buf_slice(&reply),
                             &c->cli->arena, &st->base);
    }
    buf_deinit(&reply);
    return err == 0 && st->header != NULL ? st : NULL;
}

static struct ctl_seen *look_at(struct ctl_look *l, const struct slice *urls, size_t count)
{
    struct ctl *c = l->c;
    struct ctl_seen *s = &l->seen[l->seen_count++];
    *s = (struct ctl_seen){
        .endpoint = ctl_cstr(c, urls[0]), .failure = "", .advice = "", .ahead_s = NAN};
    buf_clear(&c->advice);
    if (ctl_connect_to(c, urls, count, &s->client) != 0) {
        s->client = NULL;
        s->failure = keep_text(c, &c->fail.text);
    } else if ((s->status = ask_status(c, s->client)) == NULL) {
        ctl_trouble(c, s->client, STATUS);
        s->failure = keep_text(c, &c->error.text);
    }
    s->advice = keep_text(c, &c->advice);
    return s;
}

/* ---- /metrics ---- */

struct page {
    struct ctl *c;
    struct ctl_seen *seen;
    int64_t begun_ns;
    bool is_done;
};

static int64_t wall_ns(struct ctl *c)
{
    return c->env->clock->ops->wall_ns(c->env->clock);
}

/* The header has whole seconds: on average half of one has passed since. */
static void on_page(void *arg, const struct net_answer *a)
{
    struct page *p = arg;
    int64_t date_s = a->err == 0 ? http_date_read(a->date) : 0;
    if (a->err == 0 && a->status == 200) {
        p->seen->page = keep(p->c, a->body);
    }
    if (date_s > 0) {
        double here_s = (double)(p->begun_ns / 2 + wall_ns(p->c) / 2) / 1e9;
        p->seen->ahead_s = (double)date_s + 0.5 - here_s;
    }
    p->is_done = true;
    p->c->runner.stop(p->c->runner.arg);
}

/* Of the endpoint that has answered; false: it has gone since. */
static bool page_url(struct ctl_seen *s, struct buf *out)
{
    for (size_t i = 0; i < client_endpoint_count(s->client); i++) {
        struct client_endpoint_state e = client_endpoint_at(s->client, i);
        bool is_unix = strncmp(e.addr, "unix:", 5) == 0;
        if (e.is_up) {
            s->is_tls = e.certificate_end_s != 0;
            buf_printf(out, "%s%s://%s", is_unix ? "unix" : "http", s->is_tls ? "s" : "",
                       is_unix ? e.addr + 5 : e.addr);
            return true;
        }
    }
    return false;
}

static void read_page(struct ctl_look *l, struct ctl_seen *s)
{
    struct ctl *c = l->c;
    struct buf url = BUF_INIT;
    struct strs urls = {0};
    struct net_tls_profile tls;
    if (page_url(s, &url)) {
        net_tls_profile_init(&tls, c->tls.context);
        tls.alpn = "http/1.1";
        strs_add(&urls, buf_slice(&url));
        struct page p = {.c = c, .seen = s, .begun_ns = wall_ns(c)};
        (void)net_ask_start(&(struct net_question){.env = c->env,
                                                   .tls = s->is_tls ? &tls.factory : NULL,
                                                   .urls = &urls,
                                                   .method = "GET",
                                                   .path = "/metrics",
                                                   .url_timeout_ms = LOOK_TIMEOUT_MS,
                                                   .on_answer = on_page,
                                                   .arg = &p});
        while (!p.is_done) {
            c->runner.run(c->runner.arg);
        }
        strs_deinit(&urls);
    }
    buf_deinit(&url);
}

static void judge_page(struct slice page, double now_s, struct doctor_member *m)
{
    double started_s = metrics_read_max(page, "process_start_time_seconds");
    double changes = metrics_read_max(page, "etcd_server_leader_changes_seen_total");
    m->has_page = page.len > 0;
    m->sync_s =
        metrics_read_quantile(page, "etcd_disk_wal_fsync_duration_seconds", 0.99, SYNCS_MIN);
    m->trip_s =
        metrics_read_quantile(page, "etcd_network_peer_round_trip_time_seconds", 0.99, TRIPS_MIN);
    m->stalled_s = metrics_read_max(page, "cairn_disk_stalled_seconds");
    m->damaged_runs = metrics_read_max(page, "cairn_db_damaged_runs_total");
    m->lost_runs = metrics_read_max(page, "cairn_db_lost_runs");
    m->descriptors_share =
        metrics_read_max(page, "process_open_fds") / metrics_read_max(page, "process_max_fds");
    /* Who has just been started has seen one or two, and that is nothing. */
    m->elections_per_hour = changes / fmax((now_s - started_s) / 3600, 1);
    if (!(m->quota_bytes > 0)) {
        m->quota_bytes = metrics_read_max(page, "etcd_server_quota_backend_bytes");
    }
    /* A Cairn says it from four fifths of the quota on. */
    if (!isnan(metrics_read_max(page, "cairn_loop_stalls_total"))) {
        m->counted_bytes = fmax(metrics_read_max(page, "cairn_db_used_bytes"), 0);
    }
}

/* ---- conditions (service/conditions.c) ---- */

static int condition_decode(struct ctl *c, struct slice msg, struct doctor_check *out)
{
    const char *texts[6] = {"", "", "", "", "", ""};
    uint64_t numbers[7] = {0};
    struct wire_scan s;
    for (wire_scan_init(&s, msg); wire_scan_next(&s);) {
        if (s.type == WIRE_LEN && s.field < ARRAY_LEN(texts)) {
            texts[s.field] = ctl_cstr(c, s.bytes);
        } else if (s.type == WIRE_VARINT && s.field < ARRAY_LEN(numbers)) {
            numbers[s.field] = s.number;
        }
    }
    struct buf what = BUF_INIT;
    buf_printf(&what, "%s%s%s", texts[3], texts[4][0] != '\0' ? ": " : "", texts[4]);
    *out = (struct doctor_check){
        .name = texts[1],
        .severity =
            numbers[2] < DOCTOR_CRITICAL ? (enum doctor_severity)numbers[2] : DOCTOR_CRITICAL,
        .what = keep_text(c, &what),
        .mend = texts[5],
        .is_verbatim = true,
        .is_cluster_wide = numbers[6] != 0,
    };
    buf_deinit(&what);
    return s.err;
}

static int conditions_decode(struct ctl *c, struct slice msg, struct doctor_member *m)
{
    struct doctor_check *all = arena_alloc(&c->cli->arena, DOCTOR_FINDINGS_MAX * sizeof(*all));
    struct wire_scan s;
    int err = 0;
    m->conditions = all;
    for (wire_scan_init(&s, msg); err == 0 && wire_scan_next(&s);) {
        if (s.type == WIRE_LEN && s.field == 1 && m->condition_count < DOCTOR_FINDINGS_MAX) {
            err = condition_decode(c, s.bytes, &all[m->condition_count++]);
        }
    }
    return err != 0 ? err : s.err;
}

/* etcd and Cairn 0.2.0 do not implement the method. */
static void find_conditions(struct ctl *c, struct client *client, struct doctor_member *m)
{
    struct buf reply = BUF_INIT;
    struct client_request req = {
        .method = "/cairnpb.Health/Status", .is_read = true, .timeout_ms = LOOK_TIMEOUT_MS};
    if (client_ask(client, &c->runner, &req, &reply, &c->error) == 0) {
        m->has_unread_conditions = conditions_decode(c, buf_slice(&reply), m) != 0;
    } else {
        m->has_unread_conditions = c->error.code != GRPC_UNIMPLEMENTED;
    }
    buf_deinit(&reply);
}

/* ---- members ---- */

static bool ask_members(struct ctl_look *l, Etcdserverpb__MemberListResponse *out)
{
    struct ctl *c = l->c;
    Etcdserverpb__MemberListRequest req = ETCDSERVERPB__MEMBER_LIST_REQUEST__INIT;
    struct buf raw = BUF_INIT;
    bool is_told = false;
    req.linearizable = false; /* without a quorum, too */
    for (size_t i = 0; i < l->seen_count && !is_told; i++) {
        is_told = l->seen[i].status != NULL &&
                  ctl_ask_pb(c, l->seen[i].client, "/etcdserverpb.Cluster/MemberList", CTL_READ,
                             &req.base, &etcdserverpb__member_list_response__descriptor, &out->base,
                             &raw) == 0;
    }
    if (is_told) {
        l->member_list = keep(c, buf_slice(&raw));
    }
    buf_deinit(&raw);
    return is_told;
}

static struct ctl_seen *seen_member(struct ctl_look *l, uint64_t id)
{
    for (size_t i = 0; i < l->seen_count; i++) {
        if (l->seen[i].status != NULL && l->seen[i].status->header->member_id == id) {
            return &l->seen[i];
        }
    }
    return NULL;
}

static void status_facts(struct ctl_seen *s, double now_s, struct doctor_member *m)
{
    const Etcdserverpb__StatusResponse *st = s->status;
    struct semver v;
    m->has_status = true;
    m->version = st->version;
    m->minor = semver_parse(slice_cstr(st->version), &v) == 0 ? (double)v.minor : NAN;
    m->leader = st->leader;
    m->is_learner = st->islearner;
    m->db_bytes = (double)st->dbsize;
    m->used_bytes = (double)st->dbsizeinuse;
    m->quota_bytes = (double)st->dbsizequota;
    m->ahead_s = s->ahead_s;
    for (size_t i = 0; i < client_endpoint_count(s->client); i++) {
        int64_t end_s = client_endpoint_at(s->client, i).certificate_end_s;
        m->certificate_s = end_s != 0 ? (double)end_s - now_s : m->certificate_s;
    }
    judge_page(s->page, now_s + (isnan(s->ahead_s) ? 0 : s->ahead_s), m);
}

static void member_init(struct doctor_member *m, struct ctl_seen *s)
{
    *m = (struct doctor_member){.name = "",
                                .endpoint = "",
                                .failure = "",
                                .advice = "",
                                .version = "",
                                .is_started = true,
                                .minor = NAN,
                                .lag = NAN,
                                .db_bytes = NAN,
                                .used_bytes = NAN,
                                .quota_bytes = NAN,
                                .counted_bytes = NAN,
                                .ahead_s = NAN,
                                .certificate_s = NAN,
                                .sync_s = NAN,
                                .trip_s = NAN,
                                .stalled_s = NAN,
                                .damaged_runs = NAN,
                                .lost_runs = NAN,
                                .descriptors_share = NAN,
                                .elections_per_hour = NAN};
    if (s != NULL) {
        m->endpoint = s->endpoint;
        m->failure = s->failure;
        m->advice = s->advice;
    }
}

/* A member of the list, asked now when it has not spoken yet. */
static void add_member(struct ctl_look *l, const Etcdserverpb__Member *member)
{
    struct doctor_member *m = &l->members[l->state.count++];
    struct ctl_seen *s = seen_member(l, member->id);
    if (s == NULL && member->n_clienturls > 0) {
        struct slice *urls = arena_alloc(&l->c->cli->arena, member->n_clienturls * sizeof(*urls));
        for (size_t i = 0; i < member->n_clienturls; i++) {
            urls[i] = slice_cstr(member->clienturls[i]);
        }
        l->c->is_about_one = true;
        s = look_at(l, urls, member->n_clienturls);
        l->c->is_about_one = false;
        /* Somebody else answers there: an address that was given to two. */
        if (s->status != NULL && s->status->header->member_id != member->id) {
            s->failure = "another member answers there";
            s->status = NULL;
        }
    }
    member_init(m, s);
    m->id = member->id;
    m->name = member->name;
    m->is_learner = member->islearner;
    m->is_started = member->n_clienturls > 0;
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

/* The list, and endpoints that are in nobody's: those of members that are down are among theirs. */
static void find_members(struct ctl_look *l)
{
    struct ctl *c = l->c;
    Etcdserverpb__MemberListResponse list = ETCDSERVERPB__MEMBER_LIST_RESPONSE__INIT;
    size_t given = l->seen_count;
    bool has_list = ask_members(l, &list);
    size_t most = given + list.n_members;
    struct ctl_seen *seen = arena_zalloc(&c->cli->arena, (most + 1) * sizeof(*seen));
    memcpy(seen, l->seen, given * sizeof(*seen));
    l->seen = seen;
    l->members = arena_zalloc(&c->cli->arena, (most + 1) * sizeof(*l->members));
    l->state.members = l->members;
    for (size_t i = 0; i < list.n_members; i++) {
        add_member(l, list.members[i]);
    }
    for (size_t i = 0; i < given; i++) {
        if (l->seen[i].status == NULL && !is_url_of(&list, l->seen[i].endpoint)) {
            member_init(&l->members[l->state.count++], &l->seen[i]);
        } else if (l->seen[i].status != NULL && !has_list) { /* a learner rejects MemberList */
            struct doctor_member *m = &l->members[l->state.count++];
            member_init(m, &l->seen[i]);
            m->id = l->seen[i].status->header->member_id;
            m->name = m->endpoint;
            l->state.is_member_list_missing = true;
        }
    }
}

/* By now everybody should have applied what one had when it was asked first. */
static void find_laggards(struct ctl_look *l)
{
    uint64_t newest = 0;
    for (size_t i = 0; i < l->seen_count; i++) {
        const Etcdserverpb__StatusResponse *st = l->seen[i].status;
        newest = st != NULL && st->raftappliedindex > newest ? st->raftappliedindex : newest;
    }
    for (size_t i = 0; i < l->state.count; i++) {
        struct ctl_seen *s = seen_member(l, l->members[i].id);
        const Etcdserverpb__StatusResponse *now = s == NULL ? NULL : ask_status(l->c, s->client);
        if (now != NULL) {
            bool is_behind = now->raftappliedindex < newest;
            l->members[i].lag = is_behind ? (double)(newest - now->raftappliedindex) : 0;
        }
    }
}

/* ---- the cluster ---- */

/* The highest that this member can be; NAN: nobody knows.  An etcd is what it is. */
static double highest_of(struct ctl_look *l, const struct doctor_member *m)
{
    struct ctl_seen *seen = seen_member(l, m->id);
    struct buf reply = BUF_INIT;
    struct ctl_level level;
    double highest = m->minor;
    if (seen != NULL &&
        ctl_ask(l->c, seen->client, CTL_METHOD_LEVEL, CTL_READ, SLICE_NULL, &reply) == 0 &&
        ctl_level_read(l->c, buf_slice(&reply), &level) == 0 &&
        !semver_is_undecided(level.cluster)) {
        highest = level.highest.minor;
        l->state.cluster_minor = fmax(l->state.cluster_minor, level.cluster.minor);
    }
    buf_deinit(&reply);
    return highest;
}

static void find_levels(struct ctl_look *l)
{
    double lowest = INFINITY;
    for (size_t i = 0; i < l->state.count; i++) {
        l->members[i].minor = highest_of(l, &l->members[i]);
    }
    for (size_t i = 0; i < l->state.count; i++) {
        double highest = l->members[i].minor;
        lowest = isnan(highest) || highest < lowest ? highest : lowest;
        if (isnan(lowest)) {
            return; /* one that does not answer holds the cluster where it is */
        }
    }
    l->state.possible_minor = lowest;
}

static void take_backup_findings(struct ctl_look *l, const struct backup_status *s)
{
    struct doctor_check *rows = arena_zalloc(&l->c->cli->arena, (s->count + 1) * sizeof(*rows));
    struct buf text = BUF_INIT;
    for (size_t i = 0; i < s->count; i++) {
        const struct backup_problem *p = &backup_problems[s->findings[i].id];
        buf_clear(&text);
        backup_finding_text(&s->findings[i], &text);
        rows[i] = (struct doctor_check){.name = "backup",
                                        .severity = p->severity == BACKUP_CRITICAL ? DOCTOR_CRITICAL
                                                    : p->severity == BACKUP_WARNING ? DOCTOR_WARNING
                                                                                    : DOCTOR_NOTE,
                                        .what = ctl_cstr(l->c, buf_slice(&text)),
                                        .mend = p->advice,
                                        .is_verbatim = true};
    }
    buf_deinit(&text);
    l->state.reported = rows;
    l->state.reported_count = s->count;
}

/* The first member that has a backup status knows that of all. */
static void find_backup(struct ctl_look *l)
{
    for (size_t i = 0; i < l->seen_count && l->state.reported == NULL; i++) {
        if (l->seen[i].status != NULL) {
            struct ctl_backup *b = ctl_backup_create(l->c, l->seen[i].client, false);
            if (ctl_backup_check_access(b) == 0) {
                take_backup_findings(l, &b->status);
            }
            ctl_backup_destroy(b);
        }
    }
}

static bool is_here(const char *endpoint)
{
    return strstr(endpoint, "127.0.0.1:") != NULL || strstr(endpoint, "localhost:") != NULL ||
           strstr(endpoint, "[::1]:") != NULL || strncmp(endpoint, "unix", 4) == 0;
}

/* Who may not ask is told that by a cluster that has users. */
static void find_users(struct ctl_look *l, struct client *client)
{
    struct ctl *c = l->c;
    Etcdserverpb__AuthStatusRequest req = ETCDSERVERPB__AUTH_STATUS_REQUEST__INIT;
    Etcdserverpb__AuthStatusResponse resp;
    int rc = ctl_ask_pb(c, client, "/etcdserverpb.Auth/AuthStatus", CTL_READ, &req.base,
                        &etcdserverpb__auth_status_response__descriptor, &resp.base, NULL);
    int err = err_rpc_from_text((const char *)c->error.desc.data, c->error.desc.len);
    l->state.is_auth_on =
        rc == 0 ? resp.enabled != 0 : err == ERR_RPC_USER_EMPTY || err == ERR_RPC_PERMISSION_DENIED;
    for (size_t i = 0; i < l->seen_count; i++) {
        const struct ctl_seen *s = &l->seen[i];
        l->state.is_plain_text =
            l->state.is_plain_text || (s->status != NULL && !s->is_tls && !is_here(s->endpoint));
    }
}

static void find_rest(struct ctl_look *l)
{
    for (size_t i = 0; i < l->seen_count; i++) {
        const Etcdserverpb__StatusResponse *st = l->seen[i].status;
        if (st != NULL && st->leader != 0) {
            find_users(l, l->seen[i].client);
            if (st->downgradeinfo != NULL && st->downgradeinfo->enabled) {
                l->state.downgrade = st->downgradeinfo->targetversion;
            }
            return;
        }
    }
}

/* Any member tells of the alarms of all. */
static void find_alarms(struct ctl_look *l)
{
    for (size_t i = 0; i < l->state.count; i++) {
        struct doctor_member *m = &l->members[i];
        for (size_t k = 0; k < l->seen_count && m->id != 0; k++) {
            const Etcdserverpb__StatusResponse *st = l->seen[k].status;
            m->alarms |= st != NULL && ctl_has_alarm(st, m->id, "NOSPACE") ? DOCTOR_NOSPACE : 0u;
            m->alarms |= st != NULL && ctl_has_alarm(st, m->id, "CORRUPT") ? DOCTOR_CORRUPT : 0u;
        }
    }
}

int ctl_look_init(struct ctl_look *l, struct ctl *c)
{
    double now_s = (double)wall_ns(c) / 1e9;
    *l = (struct ctl_look){
        .c = c,
        .seen = arena_zalloc(&c->cli->arena, (c->endpoint_count + 1) * sizeof(*l->seen)),
        .state = {
            .downgrade = "", .certificate_s = NAN, .cluster_minor = NAN, .possible_minor = NAN}};
    for (size_t i = 0; i < c->endpoint_count; i++) {
        struct slice endpoint = gotext_trim(c->endpoints[i]);
        if (endpoint.len > 0) {
            struct ctl_seen *s = look_at(l, &endpoint, 1);
            if (s->client == NULL && c->fail.rc == CTL_RC_BAD_ARGS) {
                return CTL_RC_BAD_ARGS; /* a file that cannot be read, a flag that is wrong */
            }
        }
    }
    find_members(l);
    for (size_t i = 0; i < l->seen_count; i++) {
        if (l->seen[i].status != NULL) {
            read_page(l, &l->seen[i]);
        }
    }
    for (size_t i = 0; i < l->state.count; i++) {
        struct ctl_seen *s = seen_member(l, l->members[i].id);
        if (s != NULL) {
            status_facts(s, now_s, &l->members[i]);
            find_conditions(c, s->client, &l->members[i]);
        }
    }
    find_alarms(l);
    find_levels(l);
    find_backup(l);
    find_rest(l);
    find_laggards(l);
    int64_t end_s = c->tls.context == NULL ? 0 : tls_context_end_s(c->tls.context);
    l->state.certificate_s = end_s == 0 ? NAN : (double)end_s - now_s;
    return 0;
}

void ctl_look_deinit(struct ctl_look *l)
{
    for (size_t i = 0; i < l->seen_count; i++) {
        if (l->seen[i].client != NULL) {
            client_destroy(l->seen[i].client);
        }
    }
}
