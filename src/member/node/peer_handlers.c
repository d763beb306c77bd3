/* SPDX-License-Identifier: Apache-2.0
 *
 * The HTTP endpoints of the peer port. Each handler passes its request to the service, the backup
 * or an integrity check, and converts the result into a response.
 */
#include "apply/apply.h"
#include "core/db_access.h"
#include "membership/machine_status.h"
#include "node/internal.h"

struct lease_request {
    struct peer_request *request;
    int64_t id;
};

static void handle_members(void *arg, struct buf *out)
{
    const struct node *n = arg;
    service_peer_members(n->parts.service, out);
}

static void handle_version(void *arg, struct buf *out)
{
    const struct node *n = arg;
    service_peer_version(n->parts.service, out);
}

static void promote_done(void *arg, int err, struct slice json)
{
    struct peer_request *r = arg;
    if (err != 0) {
        peer_request_fail(r, err);
    } else {
        peer_reply_members(r, json);
    }
}

static void handle_promote(void *arg, uint64_t id, struct slice token, bool is_from_member,
                           struct peer_request *r)
{
    const struct node *n = arg;
    service_peer_promote(n->parts.service, id, token, is_from_member, promote_done, r);
}

static void hash_done(void *arg, int err, const struct service_hash *h)
{
    struct peer_request *r = arg;
    if (err != 0) {
        peer_request_fail(r, err);
        return;
    }
    struct peer_hash_kv out = {.rev = h->rev,
                               .hash = h->value.hash,
                               .compact_rev = h->value.compact_rev,
                               .hash_rev = h->value.rev};
    peer_reply_hash_kv(r, &out);
}

static void handle_hash(void *arg, int64_t rev, struct peer_request *r)
{
    const struct node *n = arg;
    service_peer_hash(n->parts.service, rev, hash_done, r);
}

static void downgrade_done(void *arg, int err, bool is_enabled)
{
    struct peer_request *r = arg;
    if (err != 0) {
        peer_request_fail(r, err);
    } else {
        peer_reply_downgrade(r, is_enabled);
    }
}

static void handle_downgrade(void *arg, struct peer_request *r)
{
    const struct node *n = arg;
    service_peer_downgrade(n->parts.service, downgrade_done, r);
}

static void renew_done(void *arg, int err, const struct service_lease *l)
{
    struct lease_request *q = arg;
    if (err != 0) {
        peer_request_fail(q->request, err);
    } else {
        peer_reply_lease_renew(q->request, q->id, l->ttl_s);
    }
    mem_free(q);
}

static void ttl_done(void *arg, int err, const struct service_lease *l)
{
    struct lease_request *q = arg;
    if (err != 0) {
        peer_request_fail(q->request, err);
    } else {
        const struct peer_lease_ttl out = {.lease_id = q->id,
                                           .ttl_s = l->ttl_s,
                                           .granted_ttl_s = l->granted_ttl_s,
                                           .keys =
                                               l->keys != NULL ? rcbuf_slice(l->keys) : SLICE_NULL};
        peer_reply_lease_ttl(q->request, &out);
    }
    mem_free(q);
}

static struct lease_request *lease_request_create(int64_t id, struct peer_request *r)
{
    struct lease_request *q = mem_alloc(sizeof(*q));
    *q = (struct lease_request){.request = r, .id = id};
    return q;
}

static void handle_lease_renew(void *arg, int64_t id, struct peer_request *r)
{
    const struct node *n = arg;
    service_peer_lease(n->parts.service, id, true, false, renew_done, lease_request_create(id, r));
}

static void handle_lease_ttl(void *arg, int64_t id, bool wants_keys, struct peer_request *r)
{
    const struct node *n = arg;
    service_peer_lease(n->parts.service, id, false, wants_keys, ttl_done,
                       lease_request_create(id, r));
}

static bool handle_backup(void *arg, struct slice body, struct buf *out)
{
    struct node *n = arg;
    return backup_agent_peer_report(n->parts.backup, body, out);
}

static void handle_records(void *arg, struct slice body, struct peer_request *r)
{
    struct node *n = arg;
    page_repair_respond(&n->page_repair, body, r);
}

static void handle_digest(void *arg, struct slice body, struct peer_request *r)
{
    struct node *n = arg;
    divergence_check_respond(&n->divergence, body, r);
}

struct resync_job {
    struct core_read barrier;
    struct driver *driver;
    struct peer_resync_request resync;
    struct peer_request *request;
};

static void resync_respond(struct resync_job *p, int err)
{
    if (err == 0) {
        err = driver_serve_resync(p->driver, p->resync.id, p->resync.min_index);
    }
    if (err != 0) {
        peer_request_fail(p->request, err);
    } else {
        peer_reply_accepted(p->request);
    }
    mem_free(p);
}

static void on_barrier(struct core_request *r)
{
    resync_respond(container_of(r, struct resync_job, barrier.req), r->err);
}

static void handle_database(void *arg, const struct peer_resync_request *resync,
                            struct peer_request *r)
{
    const struct node *n = arg;
    struct resync_job *p = mem_alloc(sizeof(*p));
    *p = (struct resync_job){.driver = n->parts.driver, .resync = *resync, .request = r};
    if (!resync->must_be_current) {
        resync_respond(p, 0);
        return;
    }
    core_request_init(&p->barrier.req, CORE_BARRIER);
    p->barrier.req.on_reply = on_barrier;
    driver_submit(p->driver, &p->barrier.req);
}

static void handle_join(void *arg, struct slice body, struct peer_request *r)
{
    const struct node *n = arg;
    if (n->autopilot == NULL) {
        peer_request_fail(r, ERR_UNSUPPORTED);
    } else {
        autopilot_respond(n->autopilot, body, r);
    }
}

static void handle_restore_status(void *arg, struct buf *out)
{
    const struct node *n = arg;
    struct core *core = driver_core(n->parts.driver);
    struct core_status now;
    core_status(core, &now);
    struct buf markers = BUF_INIT, voters = BUF_INIT, learners = BUF_INIT, record = BUF_INIT;
    replacement_encode(&n->replacement.record, &record);
    restore_markers_encode(&n->config.markers, &markers);
    machine_status_members_append(core_members(core), &voters, &learners);
    const struct machine_status status = {
        .name = slice_cstr(n->config.driver.name),
        .markers = buf_slice(&markers),
        .has_data = true,
        .replacement = buf_slice(&record),
        .is_replaced = node_is_replaced(n),
        .has_lost_files = driver_lost_files(n->parts.driver) != NULL,
        .position = {.cluster_id = core_cluster_id(core), .revision = (uint64_t)core_rev(core)},
        .voters = buf_slice(&voters),
        .learners = buf_slice(&learners),
        .machine = node_restore_machine(&n->config, n->marker_watch.space),
        .accepts_writes =
            now.leader != 0 && !apply_has_alarm(core_apply(core), SCHEMA_ALARM_CORRUPT),
        .member_id = core_member_id(core),
        .leased_keys = core_leased_key_count(core)};
    machine_status_encode(&status, out);
    buf_deinit(&record);
    buf_deinit(&markers);
    buf_deinit(&voters);
    buf_deinit(&learners);
}

const struct peer_endpoints node_peer_handlers = {
    .members = handle_members,
    .version = handle_version,
    .promote = handle_promote,
    .hash_kv = handle_hash,
    .lease_renew = handle_lease_renew,
    .lease_ttl = handle_lease_ttl,
    .downgrade_enabled = handle_downgrade,
    .backup = handle_backup,
    .records = handle_records,
    .digest = handle_digest,
    .database = handle_database,
    .join = handle_join,
    .restore_status = handle_restore_status,
};
