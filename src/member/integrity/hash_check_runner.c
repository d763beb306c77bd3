/* SPDX-License-Identifier: Apache-2.0 */
#include "integrity/hash_check_runner.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/log.h"
#include "core/db_access.h"
#include "integrity/hash_check.h"
#include "service/peer_hashes.h"
#include "wire/kv.h"

enum checker_timer { CHECKER_PERIODIC, CHECKER_COMPACT, CHECKER_TIMERS };

struct alarm_request {
    struct core_proposal proposal;
    struct buf body;
};

struct hash_check_runner {
    struct hash_check_runner_options o;
    struct core *core;
    struct hash_check check;
    union {
        struct core_request req;
        struct core_hash hash; /* HASH_CHECK_NEED_LOCAL */
        struct core_read read; /* HASH_CHECK_NEED_READ */
    };
    struct peer_hashes hashes;
    struct env_timer timers[CHECKER_TIMERS];
    int64_t checked_rev; /* compaction hashes match up to this revision */
    bool is_due[CHECKER_TIMERS];
    bool is_busy;
    bool is_in_core;
    bool is_stopped;
    void (*on_initial)(void *arg, int err, const char *text);
    void *initial_arg;
};

static void step(struct hash_check_runner *c);
static void begin_due(struct hash_check_runner *c);

static struct env_exec *exec_of(const struct hash_check_runner *c)
{
    return driver_env(c->o.driver)->exec;
}

static uint64_t period_ms(const struct hash_check_runner *c, enum checker_timer which)
{
    return which == CHECKER_PERIODIC ? c->o.corrupt_check_ms : c->o.compact_hash_check_ms;
}

/* ---- alarms ---- */

static void on_alarm(struct core_request *r)
{
    struct alarm_request *a = container_of(r, struct alarm_request, proposal.req);
    if (r->err != 0) {
        log_warn("failed to raise the CORRUPT alarm", LOG_ERR(r->err));
    }
    buf_deinit(&a->body);
    mem_free(a);
}

/* AlarmRequest{1: ACTIVATE, 2: member, 3: CORRUPT} */
static void raise_alarm(struct hash_check_runner *c, uint64_t member_id)
{
    struct alarm_request *a = mem_zalloc(sizeof(*a));
    wire_append_u64(&a->body, 1, 1);
    wire_append_u64(&a->body, 2, member_id);
    wire_append_u64(&a->body, 3, SCHEMA_ALARM_CORRUPT);
    core_request_init(&a->proposal.req, CORE_PROPOSE);
    a->proposal.which = WIRE_INTERNAL_ALARM;
    a->proposal.body = buf_slice(&a->body);
    a->proposal.req.on_reply = on_alarm;
    driver_submit(c->o.driver, &a->proposal.req);
}

/* ---- steps of a check ---- */

static struct member_hash member_hash_of(const struct mvcc_hash_value *v, int64_t rev)
{
    return (struct member_hash){.rev = rev,
                                .hash = v->hash,
                                .compact_rev = v->compact_rev,
                                .hash_rev = v->rev,
                                .depends_on_compaction = v->depends_on_compaction};
}

static void on_core_reply(struct core_request *r)
{
    struct hash_check_runner *c = container_of(r, struct hash_check_runner, req);
    c->is_in_core = false;
    if (c->is_stopped) {
        return;
    }
    if (r->kind == CORE_HASH_KV) {
        const struct member_hash h = member_hash_of(&c->hash.hash, r->header_rev);
        hash_check_on_local(&c->check, r->err, &h);
    } else {
        hash_check_on_read(&c->check, r->err);
    }
    step(c);
}

static void submit_to_core(struct hash_check_runner *c, enum core_kind kind)
{
    core_request_init(&c->req, kind);
    c->req.on_reply = on_core_reply;
    c->is_in_core = true;
    driver_submit(c->o.driver, &c->req);
}

static void on_peer_hash(struct peer_hashes *hashes, const struct peer_hash *p)
{
    struct hash_check_runner *c = container_of(hashes, struct hash_check_runner, hashes);
    if (p->err != 0 && !p->has_no_live_key) {
        const struct member *m = membership_find(core_members(c->core), p->id);
        bool has_url = m != NULL && m->peer_urls.count > 0;
        log_warn("failed hash kv request", LOG_HEX("local-member-id", core_member_id(c->core)),
                 LOG_I64("requested-revision", p->rev),
                 LOG_STR("remote-peer-endpoint", has_url ? m->peer_urls.items[0] : ""),
                 LOG_HEX("remote-peer-id", p->id), LOG_ERR(p->err));
    }
    hash_check_on_peer(&c->check, p->id, p->err, &p->hash);
    step(c);
}

static void request_peer_hashes(struct hash_check_runner *c, int64_t rev)
{
    peer_hashes_reset(&c->hashes);
    for (size_t i = 0; i < c->check.peer_count; i++) {
        uint64_t id = c->check.peers[i].id;
        if (!peer_hashes_request(&c->hashes, membership_find(core_members(c->core), id), rev,
                                 c->o.request_timeout_ms)) {
            hash_check_on_peer(&c->check, id, ERR_NOT_FOUND, NULL);
        }
    }
    step(c);
}

static void check_end(struct hash_check_runner *c)
{
    const struct hash_check_verdict *v = &c->check.verdict;
    c->is_busy = false;
    if (c->check.kind == HASH_CHECK_COMPACT) {
        c->checked_rev = v->checked_rev;
    }
    for (size_t i = 0; i < v->alarm_count; i++) {
        raise_alarm(c, v->alarms[i]);
    }
    if (c->check.kind == HASH_CHECK_INITIAL) {
        char text[128] = "";
        if (v->err != 0) {
            (void)snprintf(text, sizeof(text), "%" PRIx64 " %s%s%s", c->check.local_id,
                           v->err == ERR_CORRUPT ? "found data inconsistency with peers"
                                                 : "failed to fetch hash (",
                           v->err == ERR_CORRUPT ? "" : err_text(v->err),
                           v->err == ERR_CORRUPT ? "" : ")");
        }
        c->on_initial(c->initial_arg, v->err, text);
    } else if (v->err != 0) {
        log_warn("failed to check hash KV", LOG_ERR(v->err));
    }
    begin_due(c);
}

/* Starts the next step, unless a request is still in flight. */
static void step(struct hash_check_runner *c)
{
    int64_t rev = 0;
    if (c->is_in_core || c->hashes.pending > 0) {
        return;
    }
    switch (hash_check_step(&c->check, &rev)) {
    case HASH_CHECK_NEED_LOCAL: submit_to_core(c, CORE_HASH_KV); break;
    case HASH_CHECK_NEED_READ: submit_to_core(c, CORE_BARRIER); break;
    case HASH_CHECK_NEED_PEERS: request_peer_hashes(c, rev); break;
    case HASH_CHECK_DONE: check_end(c); break;
    }
}

/* ---- scheduling ---- */

static void check_begin(struct hash_check_runner *c, enum hash_check_kind kind)
{
    c->is_busy = true;
    hash_check_begin(&c->check, kind, core_member_id(c->core), core_members(c->core));
    if (kind == HASH_CHECK_COMPACT) {
        struct mvcc_hash_value cached[MVCC_HASHES_MAX];
        struct member_hash hashes[MVCC_HASHES_MAX];
        size_t count = core_compaction_hashes(c->core, cached);
        for (size_t i = 0; i < count; i++) {
            hashes[i] = member_hash_of(&cached[i], 0);
        }
        log_info("starting compact hash check", LOG_HEX("local-member-id", core_member_id(c->core)),
                 LOG_NS("timeout", c->o.request_timeout_ms * 1000000));
        hash_check_set_hashes(&c->check, hashes, count, c->checked_rev);
    }
    step(c);
}

static bool is_leader(const struct hash_check_runner *c)
{
    struct core_status st;
    core_status(c->core, &st);
    return st.leader == core_member_id(c->core);
}

static void arm(struct hash_check_runner *c, enum checker_timer which)
{
    if (period_ms(c, which) > 0) {
        exec_of(c)->ops->timer_start(exec_of(c), &c->timers[which], period_ms(c, which));
    }
}

/* Only the leader runs the periodic checks. */
static void begin_due(struct hash_check_runner *c)
{
    static const enum hash_check_kind kinds[CHECKER_TIMERS] = {HASH_CHECK_PERIODIC,
                                                               HASH_CHECK_COMPACT};
    for (int i = 0; i < CHECKER_TIMERS && !c->is_busy && !c->is_stopped; i++) {
        bool is_due = c->is_due[i];
        c->is_due[i] = false;
        if (is_due && is_leader(c)) {
            check_begin(c, kinds[i]);
        }
    }
}

static void on_due(struct hash_check_runner *c, enum checker_timer which)
{
    arm(c, which);
    c->is_due[which] = true;
    begin_due(c);
}

static void on_periodic(struct env_timer *t)
{
    on_due(container_of(t, struct hash_check_runner, timers[CHECKER_PERIODIC]), CHECKER_PERIODIC);
}

static void on_compact(struct env_timer *t)
{
    on_due(container_of(t, struct hash_check_runner, timers[CHECKER_COMPACT]), CHECKER_COMPACT);
}

/* ---- lifecycle ---- */

struct hash_check_runner *hash_check_runner_create(const struct hash_check_runner_options *o)
{
    struct hash_check_runner *c = mem_zalloc(sizeof(*c));
    c->o = *o;
    c->hashes = (struct peer_hashes){.peers = o->peers, .on_hash = on_peer_hash};
    c->core = driver_core(o->driver);
    c->timers[CHECKER_PERIODIC].fire = on_periodic;
    c->timers[CHECKER_COMPACT].fire = on_compact;
    return c;
}

void hash_check_runner_destroy(struct hash_check_runner *c)
{
    mem_free(c);
}

void hash_check_runner_start(struct hash_check_runner *c)
{
    if (c->o.corrupt_check_ms > 0) {
        log_info("enabled corruption checking", LOG_HEX("local-member-id", core_member_id(c->core)),
                 LOG_NS("interval", c->o.corrupt_check_ms * 1000000));
    }
    arm(c, CHECKER_PERIODIC);
    arm(c, CHECKER_COMPACT);
}

void hash_check_runner_stop(struct hash_check_runner *c)
{
    c->is_stopped = true;
    for (int i = 0; i < CHECKER_TIMERS; i++) {
        exec_of(c)->ops->timer_stop(exec_of(c), &c->timers[i]);
    }
    peer_hashes_reset(&c->hashes);
}

void hash_check_runner_run_initial(struct hash_check_runner *c,
                                   void (*on_done)(void *arg, int err, const char *text), void *arg)
{
    ensure(!c->is_busy);
    c->on_initial = on_done;
    c->initial_arg = arg;
    log_info("starting initial corruption check",
             LOG_HEX("local-member-id", core_member_id(c->core)),
             LOG_NS("timeout", c->o.request_timeout_ms * 1000000));
    check_begin(c, HASH_CHECK_INITIAL);
}
