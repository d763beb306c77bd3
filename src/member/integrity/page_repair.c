/* SPDX-License-Identifier: Apache-2.0
 *
 * integrity/page_repair: see the header.
 */
#include "integrity/page_repair.h"

#include "base/array.h"
#include "base/lane.h"
#include "base/log.h"
#include "driver/repair.h"
#include "membership/record_body.h"
#include "peer/pages.h"
#include "schema/schema.h"

enum { MEND_URL_MS = 3000 };

static struct env *env_of(const struct assembly_mend *m)
{
    return driver_env(m->driver);
}

static struct core *core_of(const struct assembly_mend *m)
{
    return driver_core(m->driver);
}

static void end_maybe(struct assembly_mend *m)
{
    if (m->on_ended != NULL && m->view == NULL && m->answers == 0 && !m->is_noting) {
        void (*on_ended)(void *arg) = m->on_ended;
        m->on_ended = NULL;
        on_ended(m->ended_arg);
    }
}

/* ---- the note for the next start ---- */

static void note_run(struct env_job *job)
{
    struct assembly_mend *m = container_of(job, struct assembly_mend, note);
    m->note_err = repair_note_set(env_of(m)->disk, m->data_dir, m->noting);
}

static void note_done(struct env_job *job)
{
    struct assembly_mend *m = container_of(job, struct assembly_mend, note);
    m->is_noting = false;
    if (m->note_err == 0) {
        m->noted = m->noting;
    } else {
        log_warn("failed to tell the next start whether the database is damaged",
                 LOG_ERR(m->note_err));
        m->note_retry_ms = env_mono_ms(env_of(m)) + MEND_AGAIN_MS;
    }
    assembly_mend_note(m);
    end_maybe(m);
}

void assembly_mend_note(struct assembly_mend *m)
{
    if (driver_lost_files(m->driver) != NULL) {
        return; /* the directory may belong to another member by now */
    }
    bool is_lost = backend_damage(core_backend(core_of(m))).lost > 0;
    enum repair_note note = core_is_diverged(core_of(m)) ? REPAIR_NOTE_DIVERGED
                            : is_lost                    ? REPAIR_NOTE_LOST
                                                         : REPAIR_NOTE_NONE;
    if (!m->is_noting && note != m->noted && env_mono_ms(env_of(m)) >= m->note_retry_ms) {
        m->is_noting = true;
        m->noting = note;
        m->note.run = note_run;
        m->note.done = note_done;
        env_of(m)->exec->ops->submit(env_of(m)->exec, ENV_LANE_WORK, &m->note);
    }
}

/* ---- a round ---- */

static void leaf_next(struct assembly_mend *m);

static void rest(struct assembly_mend *m, uint64_t ms)
{
    if (!m->is_stopped) {
        env_of(m)->exec->ops->timer_start(env_of(m)->exec, &m->timer, ms);
    }
}

static void round_clear(struct assembly_mend *m)
{
    for (size_t i = 0; i < m->count; i++) {
        bolt_lost_deinit(&m->lost[i]);
    }
    m->count = 0;
}

static void round_end(struct assembly_mend *m)
{
    uint64_t mended = m->mended;
    if (m->count > 0) {
        log_warn("asked the other members for records that the disk has lost",
                 LOG_U64("pages-lost", m->count), LOG_U64("pages-mended", mended),
                 LOG_U64("responses-failing-checksum", m->rejected));
    }
    round_clear(m);
    assembly_mend_note(m);
    rest(m, mended > 0 ? 0 : MEND_AGAIN_MS);
}

static void leaf_end(struct assembly_mend *m)
{
    m->at++;
    m->next_member = 0;
    leaf_next(m);
}

/* 0: the leaf has its records. */
static int mend(struct assembly_mend *m, struct slice body)
{
    struct bolt_item *items = NULL;
    size_t count = 0, cap = 0;
    struct slice rest = body, key, value;
    int err = record_body_next(&rest, &key, &value);
    for (; err == 0; err = record_body_next(&rest, &key, &value)) {
        ARRAY_ROOM(items, count, cap, 64);
        items[count++] = (struct bolt_item){.key = key, .value = value};
    }
    if (err == ERR_END) {
        err = backend_lost_mend(m->backend, &m->lost[m->at], items, count);
    }
    mem_free(items);
    return err;
}

static void on_answer(void *arg, const struct net_answer *a)
{
    struct assembly_mend *m = arg;
    m->ask = NULL;
    if (m->backend != core_backend(core_of(m))) { /* the leader has sent another database */
        round_end(m);
        return;
    }
    int err = a->err != 0 ? a->err : (a->status == 200 ? 0 : ERR_NOT_FOUND);
    if (err == 0) {
        err = mend(m, a->body);
        m->rejected += err != 0;
    }
    if (err == 0) {
        m->mended++;
        leaf_end(m);
    } else {
        leaf_next(m);
    }
}

static void ask(struct assembly_mend *m, const struct member *to)
{
    const struct bolt_lost *l = &m->lost[m->at];
    struct buf body = BUF_INIT;
    record_range_encode(&body, buf_slice(&l->from), buf_slice(&l->to));
    const struct net_question q = {
        .env = env_of(m),
        .pool = m->pool,
        .tls = m->tls,
        .urls = &to->peer_urls,
        .method = "GET",
        .path = "/cairn/records",
        .body = buf_slice(&body),
        .cluster_id = core_cluster_id(core_of(m)),
        .url_timeout_ms = MEND_URL_MS,
        .takes_any_status = true,
        .on_answer = on_answer,
        .arg = m,
    };
    m->ask = net_ask_start(&q);
    buf_deinit(&body);
}

/* The next member for the leaf that is at hand, or the next leaf. */
static void leaf_next(struct assembly_mend *m)
{
    const struct membership *ms = core_members(core_of(m));
    while (m->at < m->count && m->next_member < ms->count) {
        const struct member *to = &ms->members[m->next_member++];
        if (to->id != core_member_id(core_of(m)) && to->peer_urls.count > 0) {
            ask(m, to);
            return;
        }
    }
    if (m->at < m->count) {
        leaf_end(m);
    } else {
        round_end(m);
    }
}

static void find_run(struct env_job *job)
{
    struct assembly_mend *m = container_of(job, struct assembly_mend, job);
    ensure_lane(LANE_WORK);
    m->count = bolt_lost_find(backend_view_tx(m->view), m->lost, MEND_LOST_MAX);
}

static void find_done(struct env_job *job)
{
    struct assembly_mend *m = container_of(job, struct assembly_mend, job);
    backend_view_unpin(m->view);
    m->view = NULL;
    if (m->is_stopped) {
        round_clear(m);
        end_maybe(m);
        return;
    }
    leaf_next(m);
}

static void on_timer(struct env_timer *t)
{
    struct assembly_mend *m = container_of(t, struct assembly_mend, timer);
    m->backend = core_backend(core_of(m));
    const struct bolt_damage damage = backend_damage(m->backend);
    assembly_mend_note(m);
    if (damage.lost == 0) {
        if (damage.found != m->repaired) {
            m->repaired = damage.found;
            m->on_repaired(m->arg);
        }
        rest(m, MEND_TICK_MS);
        return;
    }
    ensure(m->view == NULL);
    m->view = backend_view_pin(m->backend);
    m->at = m->next_member = 0;
    m->mended = m->rejected = 0;
    m->job.run = find_run;
    m->job.done = find_done;
    env_of(m)->exec->ops->submit(env_of(m)->exec, ENV_LANE_WORK, &m->job);
}

/* ---- answers to others ---- */

struct records_job {
    struct env_job job;
    struct assembly_mend *owner;
    struct peer_request *request;
    struct backend_view *view;
    struct buf question;
    struct buf answer;
    int err;
};

static int read_range(struct records_job *r, struct bolt_bucket *bucket)
{
    struct slice from, to;
    struct bolt_cursor c;
    struct bolt_item item;
    int err = record_range_decode(buf_slice(&r->question), &from, &to);
    if (err != 0) {
        return err;
    }
    bolt_cursor_init(&c, backend_view_tx(r->view), bucket, BOLT_READ_SCAN);
    err = bolt_cursor_seek(&c, from, &item);
    while (err == 0 && (to.len == 0 || slice_compare(item.key, to) < 0)) {
        record_body_add(&r->answer, item.key, item.value);
        err = r->answer.len > MEND_BYTES_MAX ? ERR_TOO_LARGE : bolt_cursor_next(&c, &item);
    }
    bolt_cursor_release(&c);
    return err == ERR_END ? 0 : err;
}

static void records_run(struct env_job *job)
{
    struct records_job *r = container_of(job, struct records_job, job);
    struct bolt_bucket *bucket;
    ensure_lane(LANE_WORK);
    r->err = bolt_bucket_open(backend_view_tx(r->view), NULL, BOLT_READ_SCAN,
                              slice_cstr(SCHEMA_BUCKET_NAMES[SCHEMA_KEY]), &bucket);
    if (r->err == 0) {
        r->err = read_range(r, bucket);
    }
}

static void records_done(struct env_job *job)
{
    struct records_job *r = container_of(job, struct records_job, job);
    struct assembly_mend *m = r->owner;
    backend_view_unpin(r->view);
    m->answers--;
    if (r->err != 0) {
        peer_request_fail(r->request, r->err);
    } else {
        peer_request_records(r->request, buf_slice(&r->answer));
    }
    buf_deinit(&r->question);
    buf_deinit(&r->answer);
    mem_free(r);
    end_maybe(m);
}

void assembly_mend_answer(struct assembly_mend *m, struct slice body, struct peer_request *request)
{
    if (m->is_stopped || m->answers == MEND_ANSWERS_MAX) {
        peer_request_fail(request, ERR_BUSY);
        return;
    }
    struct records_job *r = mem_zalloc(sizeof(*r));
    r->owner = m;
    r->request = request;
    r->view = backend_view_pin(core_backend(core_of(m)));
    r->job.run = records_run;
    r->job.done = records_done;
    buf_append_slice(&r->question, body);
    m->answers++;
    env_of(m)->exec->ops->submit(env_of(m)->exec, ENV_LANE_WORK, &r->job);
}

/* ---- life ---- */

void assembly_mend_start(struct assembly_mend *m)
{
    m->timer.fire = on_timer;
    rest(m, MEND_TICK_MS);
}

void assembly_mend_stop(struct assembly_mend *m, void (*on_ended)(void *arg), void *arg)
{
    m->is_stopped = true;
    m->note_retry_ms = 0;
    env_of(m)->exec->ops->timer_stop(env_of(m)->exec, &m->timer);
    if (m->ask != NULL) {
        net_ask_cancel(m->ask);
        m->ask = NULL;
    }
    if (m->view == NULL) {
        round_clear(m);
    }
    assembly_mend_note(m);
    m->on_ended = on_ended;
    m->ended_arg = arg;
    end_maybe(m);
}
