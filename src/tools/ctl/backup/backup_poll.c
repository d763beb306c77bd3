/* SPDX-License-Identifier: Apache-2.0
 *
 * Fetches the backup status from the members. See backup.h.
 */
#include "ctl/backup/backup.h"

#include "base/gocompat.h"
#include "ctl/member_query.h"

enum {
    POLL_MS = 120,
    FRESH_MS = 1500,  /* members reuse an access check that is less than 1 s old */
    SETTLE_MS = 5000, /* members elect an uploader every 2 s, and then find its recovery point */
    ACCESS_WAIT_MS = 15000,
};

struct ctl_backup *ctl_backup_create(struct ctl *c, struct client *client, bool can_search)
{
    struct ctl_backup *b = mem_zalloc(sizeof(*b));
    b->c = c;
    b->default_client = client;
    b->can_search = can_search;
    return b;
}

static void source_close(struct ctl_backup_source *s)
{
    if (s->client != NULL) {
        client_destroy(s->client);
        s->client = NULL;
    }
    buf_deinit(&s->reply);
}

void ctl_backup_destroy(struct ctl_backup *b)
{
    source_close(&b->main);
    for (size_t i = 0; i < b->direct_count; i++) {
        source_close(&b->direct[i]);
    }
    mem_free(b);
}

static int call_status(struct ctl *c, struct client *client, struct slice request,
                       struct buf *reply)
{
    buf_clear(reply);
    return ctl_rpc(c, client, "/cairnpb.Backup/Status", CTL_RETRYABLE, request, reply);
}

/* Not linearizable: the status matters most when there is no leader. */
static int members_list(struct ctl_backup *b, Etcdserverpb__MemberListResponse *out)
{
    return ctl_fetch_local_members(b->c, b->default_client, out, NULL);
}

/* ---- finding a member that has the status ---- */

static bool lacks_status(const struct ctl *c)
{
    return c->error.code == GRPC_UNIMPLEMENTED ||
           err_rpc_from_text((const char *)c->error.desc.data, c->error.desc.len) ==
               ERR_RPC_NO_BACKUP;
}

static bool try_endpoint(struct ctl_backup *b, struct slice endpoint, struct slice request)
{
    source_close(&b->main);
    bool is_found = ctl_connect_to(b->c, &endpoint, 1, &b->main.client) == 0 &&
                    call_status(b->c, b->main.client, request, &b->main.reply) == 0;
    if (!is_found) {
        source_close(&b->main);
    }
    ctl_clear_failure(b->c);
    return is_found;
}

static bool search(struct ctl_backup *b, struct slice request)
{
    struct ctl *c = b->c;
    Etcdserverpb__MemberListResponse list;
    for (size_t i = 0; c->endpoint_count > 1 && i < c->endpoint_count; i++) {
        if (try_endpoint(b, gocompat_trim(c->endpoints[i]), request)) {
            return true;
        }
    }
    size_t count = members_list(b, &list) == 0 && list.n_members > 1 ? list.n_members : 0;
    for (size_t i = 0; i < count; i++) {
        const Etcdserverpb__Member *m = list.members[i];
        if (m->n_clienturls > 0 && try_endpoint(b, slice_cstr(m->clienturls[0]), request)) {
            return true;
        }
    }
    source_close(&b->main);
    ctl_clear_failure(c);
    return false;
}

static int poll_main(struct ctl_backup *b, struct slice request)
{
    bool is_found = b->main.client != NULL;
    int rc =
        call_status(b->c, is_found ? b->main.client : b->default_client, request, &b->main.reply);
    if (rc == 0 || !b->can_search || !(is_found || lacks_status(b->c))) {
        return rc;
    }
    if (search(b, request)) {
        return 0;
    }
    /* If no member has it, the last call restores the error and the advice. */
    return call_status(b->c, b->default_client, request, &b->main.reply);
}

/* ---- members that must be queried directly ---- */

static struct ctl_backup_source *direct_source(struct ctl_backup *b, uint64_t id)
{
    Etcdserverpb__MemberListResponse list;
    for (size_t i = 0; i < b->direct_count; i++) {
        if (b->direct[i].member_id == id) {
            return &b->direct[i];
        }
    }
    if (b->direct_count == ARRAY_LEN(b->direct)) {
        return NULL;
    }
    struct ctl_backup_source *s = &b->direct[b->direct_count++];
    size_t count = members_list(b, &list) == 0 ? list.n_members : 0;
    s->member_id = id;
    for (size_t i = 0; i < count; i++) {
        if (list.members[i]->id == id && list.members[i]->n_clienturls > 0 &&
            ctl_connect_member(b->c, list.members[i], &s->client) != 0) {
            s->client = NULL;
        }
    }
    return s;
}

static void use_own_report(struct slice reply, struct backup_report *r)
{
    struct backup_report *all = mem_alloc_array(RAFT_MEMBERS_MAX + 1, sizeof(*all));
    size_t count;
    int64_t revision;
    if (backup_status_decode(reply, all, RAFT_MEMBERS_MAX + 1, &count, &revision) == 0 &&
        all[0].state.member_id == r->state.member_id) {
        *r = all[0];
    }
    mem_free(all);
}

/* Replaces the placeholder *r with the member's own report, if it is available. */
static void poll_directly(struct ctl_backup *b, struct backup_report *r, struct slice request)
{
    struct ctl_backup_source *s = direct_source(b, r->state.member_id);
    if (s == NULL || s->client == NULL) {
        /* The placeholder stays. */
    } else if (call_status(b->c, s->client, request, &s->reply) == 0) {
        use_own_report(buf_slice(&s->reply), r);
    } else if (lacks_status(b->c)) {
        r->problems = 0;
        backup_report_add(r, BACKUP_CAUSE_NOT_CONFIGURED, SLICE_NULL);
    } else {
        source_close(s);
    }
    ctl_clear_failure(b->c);
}

/* ---- polling ---- */

int ctl_backup_poll(struct ctl_backup *b, bool with_revision, uint64_t requests)
{
    struct buf request = BUF_INIT;
    size_t count = 0;
    wire_append_u64(&request, 1, with_revision);
    wire_append_u64(&request, 2, requests);
    int rc = poll_main(b, buf_slice(&request));
    if (rc == 0 && backup_status_decode(buf_slice(&b->main.reply), b->reports,
                                        ARRAY_LEN(b->reports), &count, &b->cluster_revision) != 0) {
        rc = ctl_bad_reply(b->c, ERR_MALFORMED);
    }
    for (size_t i = 1; rc == 0 && i < count; i++) {
        if (backup_report_has(&b->reports[i], BACKUP_CAUSE_STATUS_DENIED)) {
            poll_directly(b, &b->reports[i], buf_slice(&request));
        }
    }
    if (rc == 0) {
        backup_status_evaluate(b->reports, count, true, &b->status);
    }
    buf_deinit(&request);
    return rc;
}

/* A member relays the last report that it has of each peer. The first upload or a `backup check`
 * may have ended after that report, and just before this command began. */
static bool is_outdated(const struct backup_report *r, uint64_t waited_ms)
{
    return r->interval_ms != 0 &&
           (r->access_age_ms > waited_ms + FRESH_MS || r->results_age_ms > waited_ms);
}

/* Returns true if the members may be about to elect an uploader or to find its next recovery point,
 * as after a restart. */
static bool is_settling(const struct backup_status *s)
{
    bool has_candidate = false;
    for (size_t i = 0; i < s->report_count; i++) {
        has_candidate |= s->reports[i].state.is_eligible && !s->reports[i].state.is_failing;
    }
    bool is_late = s->count > 0 && s->findings[0].id == BACKUP_CAUSE_LOG_LATE;
    return has_candidate && (s->uploader == NULL || !s->uploader->state.has_point || is_late);
}

/* Waits for a member that is known to fail only as long as a healthy check takes. */
static bool has_results(const struct backup_status *s, uint64_t waited_ms)
{
    for (size_t i = 0; i < s->report_count; i++) {
        const struct backup_report *r = &s->reports[i];
        bool is_known = backup_report_has(r, BACKUP_CAUSE_NO_ACCESS) && waited_ms > FRESH_MS;
        if (is_outdated(r, waited_ms) && !is_known) {
            return false;
        }
    }
    return !is_settling(s) || waited_ms > SETTLE_MS;
}

static void add_timeouts(struct ctl_backup *b, uint64_t waited_ms)
{
    size_t count = b->status.report_count;
    for (size_t i = 0; i < count; i++) {
        struct backup_report *r = &b->reports[i];
        if (is_outdated(r, waited_ms) && !backup_report_has(r, BACKUP_CAUSE_NO_ACCESS)) {
            backup_report_add(r, BACKUP_CAUSE_NO_ACCESS, SLICE_LIT("its access check timed out"));
        }
    }
    backup_status_evaluate(b->reports, count, true, &b->status);
}

int ctl_backup_check_access(struct ctl_backup *b)
{
    uint64_t started_ms = env_mono_ms(b->c->env);
    for (;;) { /* ends after ACCESS_WAIT_MS */
        int rc = ctl_backup_poll(b, false, BACKUP_REQUEST_ACCESS);
        uint64_t waited_ms = env_mono_ms(b->c->env) - started_ms;
        if (rc != 0 || has_results(&b->status, waited_ms)) {
            return rc;
        }
        if (waited_ms >= ACCESS_WAIT_MS) {
            add_timeouts(b, waited_ms);
            return 0;
        }
        ctl_sleep(b->c, POLL_MS);
    }
}
