/* SPDX-License-Identifier: Apache-2.0
 *
 * Repairs corrupt pages from peers. page_repair.h describes the design.
 *
 * Invariants: a round is in one phase at a time: waiting for the timer, searching for leaves, or
 * waiting for one peer. At most one marker is being written, and at most PAGE_REPAIR_RESPONSES_MAX
 * responses are being read. After a stop, only the marker may still be written.
 */
#include "integrity/page_repair.h"

#include "base/array.h"
#include "base/thread_role.h"
#include "base/log.h"
#include "bolt/whole_file.h"
#include "core/db_access.h"
#include "driver/resync_marker.h"
#include "membership/record_body.h"
#include "peer/endpoints.h"
#include "schema/schema.h"

enum { URL_TIMEOUT_MS = 3000 };

static struct env *env_of(const struct page_repair *p)
{
    return driver_env(p->driver);
}

static struct core *core_of(const struct page_repair *p)
{
    return driver_core(p->driver);
}

static void maybe_finish_stop(struct page_repair *p)
{
    if (p->on_ended != NULL && p->view == NULL && p->responses == 0 && !p->is_writing_marker) {
        void (*on_ended)(void *arg) = p->on_ended;
        p->on_ended = NULL;
        on_ended(p->ended_arg);
    }
}

/* ---- the resync marker ---- */

static void marker_run(struct env_job *job)
{
    struct page_repair *p = container_of(job, struct page_repair, marker_job);
    assert_thread(THREAD_WORKER);
    p->marker_err = resync_marker_set(env_of(p)->disk, p->data_dir, p->pending_marker);
}

static void marker_done(struct env_job *job)
{
    struct page_repair *p = container_of(job, struct page_repair, marker_job);
    ensure(p->is_writing_marker);
    p->is_writing_marker = false;
    if (p->marker_err == 0) {
        p->marker = p->pending_marker;
    } else {
        log_warn("failed to update the corruption marker for the next start",
                 LOG_ERR(p->marker_err));
        p->marker_retry_ms = env_mono_ms(env_of(p)) + PAGE_REPAIR_RETRY_MS;
    }
    page_repair_update_marker(p);
    maybe_finish_stop(p);
}

void page_repair_update_marker(struct page_repair *p)
{
    if (driver_lost_files(p->driver) != NULL) {
        return; /* the directory may belong to another member by now */
    }
    bool has_unrepaired = core_db_corruption(core_of(p)).missing > 0;
    enum resync_marker marker = RESYNC_MARKER_NONE;
    if (core_is_diverged(core_of(p))) {
        marker = RESYNC_MARKER_DIVERGED;
    } else if (has_unrepaired) {
        marker = RESYNC_MARKER_CORRUPT;
    }
    if (!p->is_writing_marker && marker != p->marker &&
        env_mono_ms(env_of(p)) >= p->marker_retry_ms) {
        p->is_writing_marker = true;
        p->pending_marker = marker;
        p->marker_job.run = marker_run;
        p->marker_job.done = marker_done;
        env_of(p)->exec->ops->submit(env_of(p)->exec, ENV_THREAD_WORKER, &p->marker_job);
    }
}

/* ---- a repair round ---- */

static void leaf_next(struct page_repair *p);

static void schedule(struct page_repair *p, uint64_t ms)
{
    if (!p->is_stopped) {
        env_of(p)->exec->ops->timer_start(env_of(p)->exec, &p->timer, ms);
    }
}

static void round_clear(struct page_repair *p)
{
    ensure(p->view == NULL && p->request == NULL); /* both use the leaves */
    for (size_t i = 0; i < p->count; i++) {
        bolt_missing_page_deinit(&p->leaves[i]);
    }
    p->count = 0;
}

static void round_end(struct page_repair *p)
{
    uint64_t repaired = p->repaired_count;
    if (p->count > 0) {
        log_warn("requested records from other members to repair corrupt pages",
                 LOG_U64("corrupt-pages", p->count), LOG_U64("repaired-pages", repaired),
                 LOG_U64("responses-failing-checksum", p->rejected));
    }
    round_clear(p);
    page_repair_update_marker(p);
    schedule(p, repaired > 0 ? 0 : PAGE_REPAIR_RETRY_MS);
}

static void leaf_end(struct page_repair *p)
{
    p->current++;
    p->next_member = 0;
    leaf_next(p);
}

/* Rebuilds the current leaf from the records in `body`. Returns 0 if its checksum matches. */
static int repair_leaf(struct page_repair *p, struct slice body)
{
    struct bolt_item *items = NULL;
    size_t count = 0, cap = 0;
    struct slice remaining = body, key, value;
    int err = record_body_next(&remaining, &key, &value);
    for (; err == 0; err = record_body_next(&remaining, &key, &value)) {
        ARRAY_RESERVE(items, count, cap, 64);
        items[count++] = (struct bolt_item){.key = key, .value = value};
    }
    if (err == ERR_END) {
        err = core_repair_page(core_of(p), &p->leaves[p->current], items, count);
    }
    mem_free(items);
    return err;
}

static void on_response(void *arg, const struct net_response *a)
{
    struct page_repair *p = arg;
    ensure(p->request != NULL && p->current < p->count);
    p->request = NULL;
    if (p->db_identity != core_db_identity(core_of(p))) { /* a snapshot has replaced the database */
        round_end(p);
        return;
    }
    int err = ERR_NOT_FOUND;
    if (a->err != 0) {
        err = a->err;
    } else if (a->status == 200) {
        err = 0;
    }
    if (err == 0) {
        err = repair_leaf(p, a->body);
        p->rejected += err != 0;
    }
    if (err == 0) {
        p->repaired_count++;
        leaf_end(p);
    } else {
        leaf_next(p);
    }
}

static void request_records(struct page_repair *p, const struct member *to)
{
    ensure(p->request == NULL && p->view == NULL && !p->is_stopped);
    const struct bolt_missing_page *l = &p->leaves[p->current];
    struct buf body = BUF_INIT;
    record_range_encode(&body, buf_slice(&l->from), buf_slice(&l->to));
    const struct net_request q = {
        .env = env_of(p),
        .pool = p->pool,
        .tls = p->tls,
        .urls = &to->peer_urls,
        .method = "GET",
        .path = "/cairn/records",
        .body = buf_slice(&body),
        .cluster_id = core_cluster_id(core_of(p)),
        .url_timeout_ms = URL_TIMEOUT_MS,
        .accepts_any_status = true,
        .on_response = on_response,
        .arg = p,
    };
    p->request = net_request_start(&q);
    buf_deinit(&body);
}

/* Tries the next member for the current leaf, or moves to the next leaf. */
static void leaf_next(struct page_repair *p)
{
    const struct membership *ms = core_members(core_of(p));
    while (p->current < p->count && p->next_member < ms->count) {
        const struct member *to = &ms->members[p->next_member++];
        if (to->id != core_member_id(core_of(p)) && to->peer_urls.count > 0) {
            request_records(p, to);
            return;
        }
    }
    if (p->current < p->count) {
        leaf_end(p);
    } else {
        round_end(p);
    }
}

static void find_run(struct env_job *job)
{
    struct page_repair *p = container_of(job, struct page_repair, job);
    assert_thread(THREAD_WORKER);
    p->count = bolt_missing_pages_find(backend_view_tx(p->view), p->leaves, PAGE_REPAIR_LEAVES_MAX);
}

static void find_done(struct env_job *job)
{
    struct page_repair *p = container_of(job, struct page_repair, job);
    ensure(p->count <= PAGE_REPAIR_LEAVES_MAX);
    backend_view_release(p->view);
    p->view = NULL;
    if (p->is_stopped) {
        round_clear(p);
        maybe_finish_stop(p);
        return;
    }
    leaf_next(p);
}

static void on_timer(struct env_timer *t)
{
    struct page_repair *p = container_of(t, struct page_repair, timer);
    ensure(p->count == 0 && p->request == NULL && !p->is_stopped);
    p->db_identity = core_db_identity(core_of(p));
    const struct bolt_corruption corruption = core_db_corruption(core_of(p));
    page_repair_update_marker(p);
    if (corruption.missing == 0) {
        if (corruption.detected != p->last_found) {
            p->last_found = corruption.detected;
            p->on_repaired(p->arg);
        }
        schedule(p, PAGE_REPAIR_TICK_MS);
        return;
    }
    ensure(p->view == NULL);
    p->view = core_acquire_view(core_of(p));
    p->current = p->next_member = 0;
    p->repaired_count = p->rejected = 0;
    p->job.run = find_run;
    p->job.done = find_done;
    env_of(p)->exec->ops->submit(env_of(p)->exec, ENV_THREAD_WORKER, &p->job);
}

/* ---- responses to peers ---- */

struct records_job {
    struct env_job job;
    struct page_repair *owner;
    struct peer_request *request;
    struct backend_view *view;
    struct buf request_body;
    struct buf response_body;
    int err;
};

static int read_range(struct records_job *r, struct bolt_bucket *bucket)
{
    struct slice from, to;
    struct bolt_cursor c;
    struct bolt_item item;
    int err = record_range_decode(buf_slice(&r->request_body), &from, &to);
    if (err != 0) {
        return err;
    }
    bolt_cursor_init(&c, backend_view_tx(r->view), bucket, BOLT_READ_SCAN);
    err = bolt_cursor_seek(&c, from, &item);
    while (err == 0 && (to.len == 0 || slice_compare(item.key, to) < 0)) {
        record_body_add(&r->response_body, item.key, item.value);
        err = r->response_body.len > PAGE_REPAIR_BYTES_MAX ? ERR_TOO_LARGE
                                                           : bolt_cursor_next(&c, &item);
    }
    bolt_cursor_release(&c);
    return err == ERR_END ? 0 : err;
}

static void records_run(struct env_job *job)
{
    struct records_job *r = container_of(job, struct records_job, job);
    struct bolt_bucket *bucket;
    assert_thread(THREAD_WORKER);
    r->err = bolt_bucket_open(backend_view_tx(r->view), NULL, BOLT_READ_SCAN,
                              slice_cstr(SCHEMA_BUCKET_NAMES[SCHEMA_KEY]), &bucket);
    if (r->err == 0) {
        r->err = read_range(r, bucket);
    }
}

static void records_done(struct env_job *job)
{
    struct records_job *r = container_of(job, struct records_job, job);
    struct page_repair *p = r->owner;
    ensure(p->responses > 0 && p->responses <= PAGE_REPAIR_RESPONSES_MAX);
    backend_view_release(r->view);
    p->responses--;
    if (r->err != 0) {
        peer_request_fail(r->request, r->err);
    } else {
        peer_reply_protobuf(r->request, buf_slice(&r->response_body));
    }
    buf_deinit(&r->request_body);
    buf_deinit(&r->response_body);
    mem_free(r);
    maybe_finish_stop(p);
}

void page_repair_respond(struct page_repair *p, struct slice body, struct peer_request *request)
{
    assert_thread(THREAD_MAIN);
    if (p->is_stopped || p->responses == PAGE_REPAIR_RESPONSES_MAX) {
        peer_request_fail(request, ERR_BUSY);
        return;
    }
    struct records_job *r = mem_zalloc(sizeof(*r));
    r->owner = p;
    r->request = request;
    r->view = core_acquire_view(core_of(p));
    r->job.run = records_run;
    r->job.done = records_done;
    buf_append_slice(&r->request_body, body);
    p->responses++;
    env_of(p)->exec->ops->submit(env_of(p)->exec, ENV_THREAD_WORKER, &r->job);
}

/* ---- lifecycle ---- */

void page_repair_start(struct page_repair *p)
{
    ensure(!p->timer.is_active && !p->is_stopped);
    p->timer.fire = on_timer;
    schedule(p, PAGE_REPAIR_TICK_MS);
}

void page_repair_stop(struct page_repair *p, void (*on_ended)(void *arg), void *arg)
{
    ensure(!p->is_stopped);
    p->is_stopped = true;
    p->marker_retry_ms = 0;
    env_of(p)->exec->ops->timer_stop(env_of(p)->exec, &p->timer);
    if (p->request != NULL) {
        net_request_cancel(p->request);
        p->request = NULL;
    }
    if (p->view == NULL) {
        round_clear(p);
    }
    page_repair_update_marker(p);
    p->on_ended = on_ended;
    p->ended_arg = arg;
    maybe_finish_stop(p);
}
