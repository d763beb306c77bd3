/* SPDX-License-Identifier: Apache-2.0
 *
 * The background divergence check. divergence_check.h describes the design.
 *
 * Invariants: a chunk is in one phase at a time: waiting for the timer, reading the own digest, or
 * waiting for one peer. Each voter is counted at most once per attempt. After a stop, no phase
 * begins.
 */
#include "integrity/divergence_check.h"

#include "base/backoff.h"
#include "base/bytes.h"
#include "base/log.h"
#include "base/thread_role.h"
#include "core/conditions.h"
#include "core/db_access.h"
#include "mvcc/digest.h"
#include "peer/endpoints.h"

enum {
    URL_TIMEOUT_MS = 3000,
    RETRY_MAX_MS = 30000,
    PAUSE_FACTOR = 4, /* the pause is this many times as long as the pass */
};

struct digest_job {
    struct env_job job;
    struct divergence_check *owner;
    struct peer_request *request; /* NULL: the member's own chunk */
    struct backend_view *view;
    struct digest_request chunk;
    struct mvcc_digest digest;
    int err;
};

static struct core *core_of(const struct divergence_check *c)
{
    return driver_core(c->driver);
}

static struct env_exec *exec_of(const struct divergence_check *c)
{
    return driver_env(c->driver)->exec;
}

static uint64_t now_of(const struct divergence_check *c)
{
    return env_mono_ms(driver_env(c->driver));
}

/* ---- the pass ---- */

static void set_disputed(struct divergence_check *c, bool is_disputed)
{
    c->is_disputed = is_disputed;
    c->opponent_count = is_disputed ? c->opponent_count : 0;
    core_set_disputed(core_of(c), is_disputed);
}

static void wait_ms(struct divergence_check *c, uint64_t ms)
{
    ensure(!c->is_reading && c->request == NULL && !c->is_stopped);
    exec_of(c)->ops->timer_start(exec_of(c), &c->timer, ms);
}

static void chunk_retry(struct divergence_check *c)
{
    wait_ms(c, backoff_ms(++c->failures, DIVERGENCE_CHECK_CHUNK_MS, RETRY_MAX_MS));
}

static void pass_end(struct divergence_check *c)
{
    uint64_t pause_ms = PAUSE_FACTOR * (now_of(c) - c->began_ms);
    pause_ms =
        u64_min(u64_max(pause_ms, DIVERGENCE_CHECK_PAUSE_MIN_MS), DIVERGENCE_CHECK_PAUSE_MAX_MS);
    pause_ms = c->pause_ms != 0 ? c->pause_ms : pause_ms;
    c->chunk.from_main = 0;
    set_disputed(c, false);
    wait_ms(c, c->wants_pass ? DIVERGENCE_CHECK_CHUNK_MS : pause_ms);
}

static void chunk_verified(struct divergence_check *c)
{
    c->failures = 0;
    set_disputed(c, false);
    if (c->next.main != 0) {
        c->chunk.from_main = c->next.main;
        c->chunk.from_sub = c->next.sub;
        wait_ms(c, DIVERGENCE_CHECK_CHUNK_MS);
        return;
    }
    core_set_agreed_rev(core_of(c), c->chunk.last_rev);
    if (c->passes++ == 0) {
        log_info("stored data matches the other members", LOG_I64("revision", c->chunk.last_rev));
    }
    pass_end(c);
}

/* ---- the verdict on a chunk ---- */

static void difference_add(struct divergence_check *c, uint64_t member_id, uint64_t value)
{
    ensure(c->differing_count < c->requested);
    c->differing[c->differing_count++] = value;
    for (size_t i = 0; i < c->opponent_count; i++) {
        if (c->opponents[i] == member_id) {
            return;
        }
    }
    if (c->opponent_count < ARRAY_LEN(c->opponents)) {
        c->opponents[c->opponent_count++] = member_id;
    }
}

static bool are_opponents_removed(const struct divergence_check *c)
{
    for (size_t i = 0; i < c->opponent_count; i++) {
        if (membership_find(core_members(core_of(c)), c->opponents[i]) != NULL) {
            return false;
        }
    }
    return c->opponent_count > 0;
}

static void vote_count(struct divergence_check *c, const struct digest_response *peer)
{
    const struct digest_response *own = &c->own;
    bool has_chunk = peer->rev >= c->chunk.last_rev || peer->index >= own->index;
    if (peer->index == own->index && peer->rev != own->rev) {
        /* The same log has produced another number of revisions, which no common chunk need
         * show. */
        difference_add(c, peer->member_id, (uint64_t)peer->rev);
    } else if (peer->hash == own->hash) {
        c->agreeing++;
        c->has_agreeing_peer = true;
    } else if (has_chunk && peer->compaction == own->compaction &&
               own->compaction != MVCC_DIGEST_COMPACTING) {
        difference_add(c, peer->member_id, peer->hash);
    }
}

static bool is_contradicted(const struct divergence_check *c)
{
    for (size_t i = 0; i < c->differing_count; i++) {
        size_t same = 0;
        for (size_t k = 0; k < c->differing_count; k++) {
            same += c->differing[k] == c->differing[i];
        }
        if (same >= c->majority) {
            return true;
        }
    }
    return false;
}

static void log_difference(const struct divergence_check *c, const char *message)
{
    log_error(message, LOG_I64("from-revision", c->chunk.from_main),
              LOG_I64("to-revision", c->next.main != 0 ? c->next.main : c->chunk.last_rev),
              LOG_I64("compact-revision", c->own.compaction),
              LOG_U64("agreeing-voters", c->agreeing),
              LOG_U64("differing-voters", c->differing_count));
}

static void chunk_decide(struct divergence_check *c)
{
    ensure(c->agreeing + c->differing_count <= c->requested + 1); /* 1: this member */
    if (is_contradicted(c)) {
        log_difference(c, "the stored data of this member differs from the majority");
        set_disputed(c, false);
        c->on_diverged(c->arg);
    } else if (c->agreeing >= c->majority || (c->has_agreeing_peer && c->differing_count == 0)) {
        chunk_verified(c);
    } else {
        if (c->differing_count > 0 && !c->is_disputed) {
            log_difference(
                c, "members hold different data, and no majority shows which is right. Start all "
                   "members and compare them with `cairnctl endpoint hashkv --cluster`");
            set_disputed(c, true);
        } else if (c->is_disputed && are_opponents_removed(c)) {
            /* Their replacements need a snapshot before they can be compared. */
            log_info("the members that held different data were removed; the dispute has ended");
            set_disputed(c, false);
        } else if (c->differing_count == 0) {
            log_debug("no peer is available for comparison",
                      LOG_I64("from-revision", c->chunk.from_main));
        }
        chunk_retry(c);
    }
}

/* ---- requests to peers ---- */

static void request_next(struct divergence_check *c);

static uint64_t voter_at(const struct divergence_check *c, size_t position)
{
    return c->voters[(c->first + position) % c->voter_count];
}

static void on_response(void *arg, const struct net_response *a)
{
    struct divergence_check *c = arg;
    ensure(c->request != NULL && c->requested > 0 && c->requested <= c->voter_count);
    struct digest_response peer;
    c->request = NULL;
    /* The ID keeps a wrong peer URL from counting one member twice. */
    if (a->err == 0 && a->status == 200 && digest_response_decode(a->body, &peer) == 0 &&
        peer.member_id == voter_at(c, c->requested - 1)) {
        vote_count(c, &peer);
    }
    request_next(c);
}

static void request_send(struct divergence_check *c, const struct member *to)
{
    ensure(c->request == NULL && !c->is_reading && !c->is_stopped);
    struct buf body = BUF_INIT;
    digest_request_encode(&body, &c->chunk);
    const struct net_request q = {
        .env = driver_env(c->driver),
        .pool = c->pool,
        .tls = c->tls,
        .urls = &to->peer_urls,
        .method = "GET",
        .path = PEER_DIGEST_PATH,
        .body = buf_slice(&body),
        .cluster_id = core_cluster_id(core_of(c)),
        .url_timeout_ms = URL_TIMEOUT_MS,
        .accepts_any_status = true,
        .on_response = on_response,
        .arg = c,
    };
    c->request = net_request_start(&q);
    buf_deinit(&body);
}

static void request_next(struct divergence_check *c)
{
    while (c->agreeing < c->majority && c->requested < c->voter_count) {
        const struct member *to =
            membership_find(core_members(core_of(c)), voter_at(c, c->requested++));
        if (to != NULL && to->peer_urls.count > 0) {
            request_send(c, to);
            return;
        }
    }
    /* Rotating past a peer that did not help keeps an unreachable one from delaying every chunk. */
    c->first += c->requested >= c->majority;
    chunk_decide(c);
}

static void voters_collect(struct divergence_check *c)
{
    const struct membership *ms = core_members(core_of(c));
    c->voter_count = c->agreeing = c->requested = c->differing_count = 0;
    c->has_agreeing_peer = false;
    c->majority = membership_voter_count(ms) / 2 + 1;
    for (size_t i = 0; i < ms->count && c->voter_count < ARRAY_LEN(c->voters); i++) {
        const struct member *m = &ms->members[i];
        if (!m->is_learner && m->id == core_member_id(core_of(c))) {
            c->agreeing++;
        } else if (!m->is_learner) {
            c->voters[c->voter_count++] = m->id;
        }
    }
}

/* ---- reading digests ---- */

static void maybe_finish_stop(struct divergence_check *c)
{
    if (c->on_ended != NULL && !c->is_reading && c->responses == 0) {
        void (*on_ended)(void *arg) = c->on_ended;
        c->on_ended = NULL;
        on_ended(c->arg);
    }
}

static void digest_run(struct env_job *job)
{
    struct digest_job *j = container_of(job, struct digest_job, job);
    assert_thread(THREAD_WORKER);
    const struct backend_rev from = {.main = j->chunk.from_main, .sub = j->chunk.from_sub};
    j->err = mvcc_digest_read(backend_view_tx(j->view), from, j->chunk.last_rev, &j->digest);
}

static void own_done(struct divergence_check *c, const struct digest_job *j,
                     const struct digest_response *own)
{
    if (j->err != 0) {
        chunk_retry(c); /* a corrupt page is reported and repaired elsewhere */
        return;
    }
    c->own = *own;
    c->next = j->digest.next;
    /* The first chunk fixes the end of the pass, so that it ends under any write load. */
    c->chunk.last_rev = c->chunk.last_rev < own->rev ? c->chunk.last_rev : own->rev;
    request_next(c);
}

static void peer_done(const struct digest_job *j, const struct digest_response *own)
{
    struct buf body = BUF_INIT;
    if (j->err != 0) {
        peer_request_fail(j->request, j->err);
        return;
    }
    digest_response_encode(&body, own);
    peer_reply_protobuf(j->request, buf_slice(&body));
    buf_deinit(&body);
}

static void digest_done(struct env_job *job)
{
    struct digest_job *j = container_of(job, struct digest_job, job);
    struct divergence_check *c = j->owner;
    const struct digest_response own = {.member_id = core_member_id(core_of(c)),
                                        .index = backend_view_index(j->view),
                                        .rev = j->digest.rev,
                                        .compaction = j->digest.compaction,
                                        .hash = j->digest.hash};
    ensure(j->request != NULL ? c->responses > 0 : c->is_reading);
    backend_view_release(j->view);
    if (j->request != NULL) {
        c->responses--;
        peer_done(j, &own);
    } else {
        c->is_reading = false;
        if (!c->is_stopped) {
            own_done(c, j, &own);
        }
    }
    mem_free(j);
    maybe_finish_stop(c);
}

static void digest_start(struct divergence_check *c, const struct digest_request *chunk,
                         struct peer_request *request)
{
    assert_thread(THREAD_MAIN);
    ensure(c->responses <= DIVERGENCE_CHECK_RESPONSES_MAX && !c->is_stopped);
    struct digest_job *j = mem_zalloc(sizeof(*j));
    j->owner = c;
    j->request = request;
    j->chunk = *chunk;
    j->view = core_acquire_view(core_of(c));
    j->job.run = digest_run;
    j->job.done = digest_done;
    exec_of(c)->ops->submit(exec_of(c), ENV_THREAD_WORKER, &j->job);
}

static void on_timer(struct env_timer *t)
{
    struct divergence_check *c = container_of(t, struct divergence_check, timer);
    ensure(!c->is_reading && c->request == NULL);
    if (c->chunk.from_main == 0) {
        c->chunk = (struct digest_request){.from_main = 1, .last_rev = INT64_MAX};
        c->began_ms = now_of(c);
        c->failures = 0;
        c->wants_pass = false;
    }
    voters_collect(c);
    if (c->voter_count == 0 || core_is_diverged(core_of(c))) {
        pass_end(c);
        return;
    }
    c->is_reading = true;
    digest_start(c, &c->chunk, NULL);
}

void divergence_check_respond(struct divergence_check *c, struct slice body, struct peer_request *r)
{
    struct digest_request chunk;
    int err = c->is_stopped || c->responses == DIVERGENCE_CHECK_RESPONSES_MAX
                  ? ERR_BUSY
                  : digest_request_decode(body, &chunk);
    /* Data that is known to be wrong must not dispute a correct member. */
    if (err == 0 && core_is_diverged(core_of(c))) {
        err = ERR_RPC_DAMAGED;
    }
    if (err != 0) {
        peer_request_fail(r, err);
        return;
    }
    c->responses++;
    digest_start(c, &chunk, r);
}

/* ---- lifecycle ---- */

void divergence_check_start(struct divergence_check *c)
{
    ensure(!c->timer.is_active);
    c->timer.fire = on_timer;
    wait_ms(c, c->pause_ms != 0 ? c->pause_ms : DIVERGENCE_CHECK_FIRST_MS);
}

void divergence_check_soon(struct divergence_check *c)
{
    c->wants_pass = true;
    if (c->timer.is_active) {
        wait_ms(c, DIVERGENCE_CHECK_CHUNK_MS);
    }
}

void divergence_check_stop(struct divergence_check *c, void (*on_ended)(void *arg))
{
    ensure(c->on_ended == NULL);
    c->is_stopped = true;
    exec_of(c)->ops->timer_stop(exec_of(c), &c->timer);
    if (c->request != NULL) {
        net_request_cancel(c->request);
        c->request = NULL;
    }
    c->on_ended = on_ended;
    maybe_finish_stop(c);
}
