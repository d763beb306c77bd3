/* SPDX-License-Identifier: Apache-2.0
 *
 * integrity/quorum_check: see the header.
 */
#include "integrity/quorum_check.h"

#include "base/err.h"
#include "base/log.h"
#include "membership/peer_body.h"

static struct env *env_of(const struct assembly_prove *p)
{
    return driver_env(p->driver);
}

/* ---- answers ---- */

static void judge(struct assembly_prove *p)
{
    uint64_t now = env_mono_ms(env_of(p));
    struct backup_proof proof;
    struct backup_ship_stats st;
    backup_ship_stats(p->ship, &st);
    if (p->own.req.err == ERR_RPC_COMPACTED) {
        p->next_ms = now + PROVE_SOON_MS;
        return;
    }
    p->lacks_majority = !backup_proof_judge(p->said, p->said_count, p->member_count, &proof);
    if (p->lacks_majority) {
        log_warn("no majority of the members says the same of this revision, so there is no proof "
                 "for the backup yet; they are asked again",
                 LOG_I64("revision", p->revision), LOG_U64("answers", p->said_count),
                 LOG_U64("members", p->member_count));
        p->next_ms = now + PROVE_RETRY_MS;
        return;
    }
    p->images = st.images;
    p->next_ms = now + PROVE_RETRY_MS; /* a handover may lose the proof */
    backup_ship_prove(p->ship, &proof);
}

static void on_answer(struct assembly_prove *p, int err, const struct backup_proof *proof)
{
    if (err == 0) {
        p->said[p->said_count++] = *proof;
    }
    p->open_count--;
    if (p->open_count == 0) {
        judge(p);
    }
}

static void on_own(struct core_request *r)
{
    struct assembly_prove *p = container_of(r, struct assembly_prove, own.req);
    const struct mvcc_hash_value *h = &p->own.hash;
    p->is_in_core = false;
    if (p->on_ended != NULL) {
        p->on_ended(p->ended_arg);
    } else if (!p->is_stopped) {
        const struct backup_proof proof = {p->revision, h->compact_rev, h->hash};
        on_answer(p, r->err != 0 ? r->err : h->is_by_progress ? ERR_AGAIN : 0, &proof);
    }
}

static void on_peer(void *user, const struct service_reply *r)
{
    struct assembly_prove_ask *a = user;
    struct member_hash h = {0};
    a->ask = NULL;
    int err = r->err != 0 ? r->err : member_hash_answer(r->status, r->body, &h);
    const struct backup_proof proof = {a->owner->revision, h.compact_rev, h.hash};
    on_answer(a->owner, err, &proof);
}

/* ---- questions ---- */

static void ask_peer(struct assembly_prove *p, struct assembly_prove_ask *a,
                     const struct member *to, struct slice body)
{
    const struct service_question q = {
        .urls = &to->peer_urls,
        .method = "GET",
        .path = "/members/hashkv",
        .body = body,
        .timeout_ms = p->timeout_ms,
        .takes_any_status = true,
    };
    *a = (struct assembly_prove_ask){.owner = p};
    a->ask = p->peers->ask(p->peers->arg, &q, on_peer, a);
    p->open_count += a->ask != NULL ? 1 : 0;
}

static void ask_all(struct assembly_prove *p, int64_t revision)
{
    const struct core *core = driver_core(p->driver);
    const struct membership *ms = core_members(core);
    struct buf body = BUF_INIT;
    size_t asked = 0;
    p->revision = revision;
    p->said_count = 0;
    p->member_count = ms->count;
    p->open_count = 1;
    member_hash_request_json(&body, revision);
    for (size_t i = 0; p->peers != NULL && i < ms->count && asked < CORRUPT_PEERS_MAX; i++) {
        const struct member *m = &ms->members[i];
        if (m->id != core_member_id(core) && m->peer_urls.count > 0) {
            ask_peer(p, &p->asks[asked++], m, buf_slice(&body));
        }
    }
    buf_deinit(&body);
    core_request_init(&p->own.req, CORE_HASH_KV);
    p->own.rev = revision;
    p->own.req.on_reply = on_own;
    p->is_in_core = true;
    driver_submit(p->driver, &p->own.req);
}

/* The log has gone on since the image was begun, so what is asked for can be built on it. */
static bool is_due(const struct assembly_prove *p, const struct backup_ship_stats *st,
                   struct backup_ship_claim *claim)
{
    const struct backup_audit *a = p->audit;
    uint64_t now = env_mono_ms(env_of(p));
    bool has_new_image = st->images != p->images;
    bool is_overdue = a->has_results && (a->newest.time_s + PROVE_EACH_MS / 1000 < st->image_s ||
                                         (a->has_failed && a->newest.time_s < st->image_s));
    uint64_t rest_ms = a->has_failed ? PROVE_FAILED_MS : PROVE_EACH_MS;
    bool has_rested = p->stored_ms == 0 || now - p->stored_ms >= rest_ms;
    return p->open_count == 0 && !p->is_in_core && (has_new_image || is_overdue) && has_rested &&
           now >= p->next_ms && backup_ship_claims(p->ship, claim) && st->point_s > st->image_s;
}

static void on_tick(struct env_timer *t)
{
    struct assembly_prove *p = container_of(t, struct assembly_prove, timer);
    struct backup_ship_claim claim;
    struct backup_ship_stats st;
    backup_ship_stats(p->ship, &st);
    if (st.proofs != p->proofs) {
        p->proofs = st.proofs;
        p->stored_ms = env_mono_ms(env_of(p));
        if (p->on_proved != NULL) {
            p->on_proved(p->arg);
        }
    }
    if (st.has_point && !p->audit->has_results && st.uploading_ms < AUDIT_SETTLE_MS) {
        backup_audit_hurry(p->audit); /* a failed verification stays visible across a handover */
    }
    p->lacks_majority = p->lacks_majority && st.is_shipping;
    if (is_due(p, &st, &claim)) {
        ask_all(p, claim.revision);
    }
    env_of(p)->exec->ops->timer_start(env_of(p)->exec, t, PROVE_TICK_MS);
}

/* ---- life ---- */

void assembly_prove_start(struct assembly_prove *p)
{
    p->timer.fire = on_tick;
    env_of(p)->exec->ops->timer_start(env_of(p)->exec, &p->timer, PROVE_TICK_MS);
}

void assembly_prove_stop(struct assembly_prove *p)
{
    if (p->is_stopped) {
        return;
    }
    p->is_stopped = true;
    env_of(p)->exec->ops->timer_stop(env_of(p)->exec, &p->timer);
    for (size_t i = 0; i < CORRUPT_PEERS_MAX; i++) {
        if (p->asks[i].ask != NULL) {
            p->peers->cancel(p->peers->arg, p->asks[i].ask);
            p->asks[i].ask = NULL;
        }
    }
}

void assembly_prove_end(struct assembly_prove *p, void (*on_ended)(void *arg), void *arg)
{
    assembly_prove_stop(p);
    if (p->is_in_core) {
        p->on_ended = on_ended;
        p->ended_arg = arg;
    } else {
        on_ended(arg);
    }
}
