/* SPDX-License-Identifier: Apache-2.0
 *
 * node/turn: see the header.
 */
#include "node/turn.h"

#include "base/log.h"

enum {
    TURN_EACH_MS = 2000,
    TURN_URL_MS = 1500,
    TURN_FORWARD_MS = 100, /* minimum time between polls that clients cause */
    TURN_MISSES = 2,
    TURN_FAILING_MS = 5000, /* shorter ones are not worth a change */
    TURN_DOUBT_MS = 10000,
    TURN_DOUBT_MAX_MS = 60000,
};

static struct core *core_of(const struct assembly_turn *t)
{
    return driver_core(t->driver);
}

static uint64_t now_ms(const struct assembly_turn *t)
{
    return env_mono_ms(driver_env(t->driver));
}

/* ---- what we say ---- */

static bool is_later(const struct backup_word *a, const struct backup_word *b)
{
    return a->life != b->life ? a->life > b->life : a->revision > b->revision;
}

static bool is_well(const struct assembly_turn *t)
{
    struct core *core = core_of(t);
    struct core_status st;
    core_status(core, &st);
    return st.leader != 0 && !t->is_behind && !t->is_leaving && !core_is_learner(core) &&
           !core_is_diverged(core) && !apply_has_alarm(core_apply(core), SCHEMA_ALARM_CORRUPT);
}

void assembly_turn_word(const struct assembly_turn *t, struct backup_word *out)
{
    struct core *core = core_of(t);
    struct backup_ship_stats st;
    int64_t history = mvcc_history_rev(core_store(core)); /* -1: all of it */
    backup_ship_stats(t->ship, &st);
    bool is_broken = st.is_shipping && st.failing_ms >= TURN_FAILING_MS;
    *out = (struct backup_word){
        .member_id = core_member_id(core),
        .store_id = t->survey->store_id,
        .is_well = is_well(t),
        .is_failing = t->survey->is_failing || is_broken || now_ms(t) < t->doubt_until_ms,
        .is_shipping = st.is_shipping,
        .is_leader = core_leads(core),
        .life = t->best.life,
        .revision = t->best.revision,
        .history_rev = history < 0 ? 0 : history,
        .point_s = t->best.point_s,
        .lag_ms = st.lag_ms,
        .has_point = st.is_shipping && st.has_point,
        .pieces = st.pieces,
        .pieces_of = st.pieces_of,
        .auth_key_id = t->auth_key_id,
        .recipients_id = t->recipients_id,
        .timeline_id = st.known_id,
        .timeline_revision = st.known_revision,
    };
    if (st.is_shipping && st.has_point) {
        out->life = st.life;
        out->revision = st.revision;
        out->point_s = st.point_s;
        out->check = t->audit->newest;
    }
}

/* ---- whose turn ---- */

/* Words of one store; ours is the first. */
static size_t words_gather(const struct assembly_turn *t,
                           struct backup_word words[RAFT_MEMBERS_MAX + 1])
{
    size_t n = 1;
    assembly_turn_word(t, &words[0]);
    for (size_t i = 0; i < t->peer_count; i++) {
        const struct turn_peer *p = &t->peers[i];
        if (p->has_word && !p->is_elsewhere) {
            words[n] = p->word;
            words[n++].lag_ms += now_ms(t) - p->heard_ms;
        }
    }
    return n;
}

static uint64_t add_saturating(uint64_t a, uint64_t b)
{
    return a > UINT64_MAX - b ? UINT64_MAX : a + b;
}

size_t assembly_turn_reports(const struct assembly_turn *t, struct backup_report *out)
{
    size_t n = 0;
    for (size_t i = 0; i < t->peer_count; i++) {
        const struct turn_peer *p = &t->peers[i];
        const struct member *m = membership_find(core_members(core_of(t)), p->id);
        struct backup_report *r = &out[n];
        if (m == NULL) {
            continue; /* removed since the last poll */
        }
        if (p->has_word && backup_report_decode(buf_slice(&p->report), r) == 0) {
            r->word.lag_ms = add_saturating(r->word.lag_ms, now_ms(t) - p->heard_ms);
            r->access_age_ms = add_saturating(r->access_age_ms, now_ms(t) - p->heard_ms);
        } else {
            *r = (struct backup_report){.word.member_id = p->id};
            backup_report_add(r, p->silence, SLICE_NULL);
        }
        r->name = slice_cstr(m->name);
        n++;
    }
    return n;
}

static bool is_ours(const struct assembly_turn *t)
{
    struct backup_word words[RAFT_MEMBERS_MAX + 1];
    for (size_t i = 0; i < t->peer_count; i++) {
        if (!t->peers[i].was_asked && t->now == 0) {
            return false; /* it may be shipping */
        }
        if (t->peers[i].is_closed) {
            return core_leads(core_of(t));
        }
    }
    bool has_looked = t->survey->store_id != 0 || t->survey->is_failing;
    size_t n = words_gather(t, words);
    return has_looked && backup_turn(words, n) == 0;
}

/* Our own tries.  What they tell counts for a while when another one has gone on. */
static void doubt(struct assembly_turn *t)
{
    struct backup_ship_stats st;
    backup_ship_stats(t->ship, &st);
    if (!st.is_shipping) {
        return;
    }
    if (st.failing_ms >= TURN_FAILING_MS) {
        if (now_ms(t) >= t->doubt_until_ms) {
            t->doubt_ms = t->doubt_ms == 0 ? TURN_DOUBT_MS : 2 * t->doubt_ms;
            t->doubt_ms = t->doubt_ms < TURN_DOUBT_MAX_MS ? t->doubt_ms : TURN_DOUBT_MAX_MS;
            t->doubt_until_ms = now_ms(t) + t->doubt_ms;
            backup_survey_hurry(t->survey);
        }
    } else if (st.failing_ms == 0 && st.has_point) {
        t->doubt_ms = 0;
        t->doubt_until_ms = 0;
    }
}

static void judge(struct assembly_turn *t)
{
    doubt(t); /* before the turn goes for it, and with it what our tries have told */
    bool was_ours = t->now != 0;
    bool ours = is_ours(t);
    if (ours != was_ours) {
        t->now = ours ? ++t->count : 0;
        log_debug("the turn to ship the backup", LOG_BOOL("is-ours", ours));
    }
}

/* ---- what the others say ---- */

static void place_compare(struct assembly_turn *t, struct turn_peer *p)
{
    bool is_elsewhere = p->word.store_id != 0 && t->survey->store_id != 0 &&
                        p->word.store_id != t->survey->store_id;
    if (is_elsewhere && !p->is_elsewhere) {
        log_error("another member's backup goes to another place than ours: a folder must be one "
                  "share, mounted on every member; until then each of them writes a whole one",
                  LOG_STR("store", t->survey->store->url), LOG_HEX("remote-peer-id", p->id));
    }
    p->is_elsewhere = is_elsewhere;
}

static enum backup_problem_id silence_of(const struct net_answer *a)
{
    if (a->err != 0 || (a->status != 403 && a->status != 404)) {
        return BACKUP_PROBLEM_NO_RESPONSE;
    }
    return a->status == 403 ? BACKUP_PROBLEM_STATUS_DENIED
           : slice_has_prefix(a->body, SLICE_LIT(TURN_NOT_CONFIGURED))
               ? BACKUP_PROBLEM_NOT_CONFIGURED
               : BACKUP_PROBLEM_NOT_SUPPORTED;
}

static void on_answer(void *arg, const struct net_answer *a)
{
    struct turn_peer *p = arg;
    struct assembly_turn *t = p->owner;
    struct backup_report report;
    p->ask = NULL;
    p->misses = a->err == 0 ? 0 : p->misses + 1;
    p->was_asked = p->was_asked || p->misses == 0 || p->misses >= TURN_MISSES;
    p->is_closed = a->err == 0 ? a->status == 403 : p->is_closed && p->misses < TURN_MISSES;
    if (a->err == 0 && a->status == 200 && backup_report_decode(a->body, &report) == 0 &&
        report.word.member_id == p->id) {
        p->has_word = true;
        p->word = report.word;
        buf_clear(&p->report);
        buf_append_slice(&p->report, a->body);
        p->heard_ms = now_ms(t);
        place_compare(t, p);
        if (!p->is_elsewhere) {
            backup_ship_learn(t->ship, p->word.timeline_id, p->word.timeline_revision,
                              p->word.has_point);
        }
        t->best = !p->is_elsewhere && is_later(&p->word, &t->best) ? p->word : t->best;
    } else if (a->err == 0 || p->misses >= TURN_MISSES) {
        p->has_word = false;
        p->silence = silence_of(a);
    }
    judge(t);
}

static void peer_ask(struct assembly_turn *t, struct turn_peer *p, const struct member *m)
{
    const struct net_question q = {
        .env = driver_env(t->driver),
        .pool = t->pool,
        .tls = t->tls,
        .urls = &m->peer_urls,
        .method = "GET",
        .path = "/cairn/backup",
        .body = slice_make(&p->requests, 1), /* any body asks for a full report */
        .cluster_id = core_cluster_id(core_of(t)),
        .url_timeout_ms = TURN_URL_MS,
        .takes_any_status = true,
        .on_answer = on_answer,
        .arg = p,
    };
    if (p->ask == NULL) {
        p->ask = net_ask_start(&q);
        p->asked_ms = now_ms(t);
        p->requests = 0;
    }
}

void assembly_turn_forward(struct assembly_turn *t, uint64_t requests)
{
    for (size_t i = 0; i < t->peer_count; i++) {
        struct turn_peer *p = &t->peers[i];
        const struct member *m = membership_find(core_members(core_of(t)), p->id);
        p->requests |= (uint8_t)requests;
        /* Extra polls must not use up TURN_MISSES faster than the timer does. */
        if (m != NULL && p->misses == 0 && now_ms(t) - p->asked_ms >= TURN_FORWARD_MS) {
            peer_ask(t, p, m);
        }
    }
}

static void asks_cancel(struct assembly_turn *t)
{
    for (size_t i = 0; i < t->peer_count; i++) {
        if (t->peers[i].ask != NULL) {
            net_ask_cancel(t->peers[i].ask);
            t->peers[i].ask = NULL;
        }
    }
}

/* Takes over the report of a known peer. */
static struct turn_peer peer_known(struct assembly_turn *t, struct turn_peer *old, size_t count,
                                   uint64_t id)
{
    for (size_t i = 0; i < count; i++) {
        if (old[i].id == id) {
            struct turn_peer known = old[i];
            old[i].report = (struct buf)BUF_INIT;
            return known;
        }
    }
    return (struct turn_peer){.owner = t, .id = id, .silence = BACKUP_PROBLEM_NO_RESPONSE};
}

/* The others are those of the list; what they have said stays. */
static void peers_set(struct assembly_turn *t, const struct membership *ms, uint64_t own)
{
    struct turn_peer old[RAFT_MEMBERS_MAX];
    size_t old_count = t->peer_count;
    asks_cancel(t);
    memcpy(old, t->peers, old_count * sizeof(old[0]));
    t->peer_count = 0;
    for (size_t i = 0; i < ms->count && t->peer_count < RAFT_MEMBERS_MAX; i++) {
        if (ms->members[i].id != own) {
            t->peers[t->peer_count++] = peer_known(t, old, old_count, ms->members[i].id);
        }
    }
    for (size_t i = 0; i < old_count; i++) {
        buf_deinit(&old[i].report);
    }
}

static void peers_ask(struct assembly_turn *t)
{
    const struct membership *ms = core_members(core_of(t));
    uint64_t own = core_member_id(core_of(t));
    size_t n = 0;
    bool is_same = true;
    for (size_t i = 0; i < ms->count; i++) {
        if (ms->members[i].id != own) {
            is_same = is_same && n < t->peer_count && t->peers[n].id == ms->members[i].id;
            n++;
        }
    }
    if (!is_same || n != t->peer_count) {
        peers_set(t, ms, own);
    }
    for (size_t i = 0; i < t->peer_count; i++) {
        peer_ask(t, &t->peers[i], membership_find(ms, t->peers[i].id));
    }
}

/* ---- life ---- */

static void on_timer(struct env_timer *timer)
{
    struct assembly_turn *t = container_of(timer, struct assembly_turn, timer);
    struct env_exec *exec = driver_env(t->driver)->exec;
    struct core_status st;
    core_status(core_of(t), &st);
    t->is_behind = st.applied < t->committed; /* what was committed two seconds ago */
    t->committed = st.committed;
    peers_ask(t);
    judge(t);
    exec->ops->timer_start(exec, timer, TURN_EACH_MS);
}

void assembly_turn_start(struct assembly_turn *t)
{
    struct env_exec *exec = driver_env(t->driver)->exec;
    t->timer.fire = on_timer;
    exec->ops->timer_start(exec, &t->timer, 0);
}

void assembly_turn_leave(struct assembly_turn *t)
{
    t->is_leaving = true;
}

void assembly_turn_stop(struct assembly_turn *t)
{
    struct env_exec *exec = driver_env(t->driver)->exec;
    exec->ops->timer_stop(exec, &t->timer);
    asks_cancel(t);
    for (size_t i = 0; i < t->peer_count; i++) {
        buf_deinit(&t->peers[i].report);
    }
    t->peer_count = 0;
}
