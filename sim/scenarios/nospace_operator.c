/* SPDX-License-Identifier: Apache-2.0
 *
 * A simulated operator that responds when the database reaches its quota.
 *
 *     NOSPACE, or a file near the quota -> compact -> defragment every member -> disarm
 *
 * If a step fails, the alarm returns and the sequence starts again.
 *
 * In compact-only runs the operator just compacts, as Kubernetes does, and alarms must clear
 * automatically. It also sets NOSPACE manually once, to stop all writes. That alarm must stay
 * active until the operator disarms it.
 */
#include "sim/run.h"

enum {
    WAIT_MAX_MS = 3000,
    HEADROOM_BYTES = 65536,
    LIVE_TIMES = 3,
    QUOTA_MIN_BYTES = 256 * 1024,
    MANUAL_ALARM_MS = 14000, /* longer than a member waits before clearing its own alarm */
};

/* All live keys fit, so compaction can always free space. */
int64_t quota_for(const struct run_options *o)
{
    uint64_t live = (uint64_t)o->keys * o->value_bytes_max;
    uint64_t quota = QUOTA_MIN_BYTES;
    while (quota < LIVE_TIMES * live) {
        quota *= 2;
    }
    return (int64_t)quota;
}

/* At the end of the run there must be space for each member's final write. */
static uint64_t headroom_bytes(const struct run *r)
{
    uint64_t busy = r->o.is_compact_only ? 0 : HEADROOM_BYTES;
    return r->is_quiet ? (uint64_t)r->o.quota_bytes / 4 : busy;
}

static bool is_full(struct run *r)
{
    struct buf body = BUF_INIT;
    bool is_near_quota = model_encode_disarm(r->model, &body);
    buf_deinit(&body);
    for (unsigned i = 0; i < r->slot_count && !is_near_quota; i++) {
        const struct run_slot *s = &r->slots[i];
        is_near_quota =
            slot_is_ready(s) && r->o.quota_bytes > 0 &&
            core_used_bytes(slot_core(s)) + headroom_bytes(r) >= (uint64_t)r->o.quota_bytes;
    }
    return is_near_quota;
}

bool quota_has_free_space(struct run *r)
{
    return r->quota_stage == QUOTA_MONITORING && r->quota_in_flight == 0 && !is_full(r);
}

static void on_request_done(struct run_request *q)
{
    struct run *r = q->run;
    trace(r, "quota, step %d by %s: %s", (int)r->quota_stage, q->slot->name,
          q->req.err == 0 ? "done" : err_name(q->req.err));
    r->quota_in_flight--;
}

static void submit(struct run_slot *s, enum core_kind kind, uint32_t which, const struct buf *body)
{
    struct run_request *q = admin_request_new(s, kind, on_request_done);
    q->as.proposal.which = which;
    q->as.proposal.wants_physical = which == WIRE_INTERNAL_COMPACTION;
    if (body != NULL) {
        buf_append_slice(&q->body, buf_slice(body));
    }
    s->run->quota_in_flight++;
    admin_request_submit(q);
}

static void compact(struct run *r, struct run_slot *leader)
{
    struct buf body = BUF_INIT;
    const struct wire_compaction_req req = {.revision = model_rev(r->model), .physical = true};
    wire_compaction_req_encode(&body, &req);
    submit(leader, CORE_PROPOSE, WIRE_INTERNAL_COMPACTION, &body);
    buf_deinit(&body);
}

/* ---- manual alarm ---- */

static void on_alarm_set(struct run_request *q)
{
    q->run->is_manual_alarm_on = q->req.err == 0; /* after an error the outcome is unknown */
    q->run->is_manual_alarm_uncertain = q->req.err != 0;
    on_request_done(q);
}

static void on_alarm_cleared(struct run_request *q)
{
    q->run->quota_stage = q->req.err == 0 ? QUOTA_MONITORING : QUOTA_MANUAL_ALARM;
    on_request_done(q);
}

static void propose_manual_alarm(struct run *r, struct run_slot *leader, bool is_on)
{
    struct buf body = BUF_INIT;
    apply_encode_manual_alarm(
        &body, (struct schema_alarm){.member_id = r->manual_alarm_id, .type = SCHEMA_ALARM_NOSPACE},
        is_on);
    struct run_request *q =
        admin_request_new(leader, CORE_PROPOSE, is_on ? on_alarm_set : on_alarm_cleared);
    q->as.proposal.which = WIRE_INTERNAL_ALARM;
    buf_append_slice(&q->body, buf_slice(&body));
    buf_deinit(&body);
    r->quota_in_flight++;
    admin_request_submit(q);
}

/* Uses a random member's ID, even if that member already has an automatic alarm. */
static void set_manual_alarm(struct run *r, struct run_slot *leader)
{
    const struct run_slot *s = &r->slots[run_draw(r, 0, r->slot_count - 1)];
    r->manual_alarm_id = core_member_id(slot_core(slot_is_ready(s) ? s : leader));
    r->has_set_manual_alarm = true;
    r->quota_stage = QUOTA_MANUAL_ALARM;
    r->quota_next_ns = sim_now_ns(r->sim) + MANUAL_ALARM_MS * UINT64_C(1000000);
    propose_manual_alarm(r, leader, true);
}

static void clear_manual_alarm(struct run *r, struct run_slot *leader)
{
    if (r->is_manual_alarm_on && !model_has_nospace(r->model, r->manual_alarm_id)) {
        run_fail(r, "a manually set alarm was cleared automatically");
    }
    r->is_manual_alarm_on = false;
    propose_manual_alarm(r, leader, false);
}

static void defragment(struct run *r)
{
    for (unsigned i = 0; i < r->slot_count; i++) {
        if (slot_is_ready(&r->slots[i])) {
            submit(&r->slots[i], CORE_DEFRAG, 0, NULL);
        }
    }
}

/* Disarms one alarm per call; each member may have one. Returns false if none is active. */
static bool disarm(struct run *r, struct run_slot *leader)
{
    struct buf body = BUF_INIT;
    bool is_on = model_encode_disarm(r->model, &body);
    if (is_on) {
        submit(leader, CORE_PROPOSE, WIRE_INTERNAL_ALARM, &body);
    }
    buf_deinit(&body);
    return is_on;
}

void quota_admin_tick(struct run *r)
{
    uint64_t now = sim_now_ns(r->sim);
    struct run_slot *leader = slot_leader(r);
    if (r->quota_in_flight > 0 || now < r->quota_next_ns || leader == NULL ||
        !slot_is_ready(leader)) {
        return;
    }
    switch (r->quota_stage) {
    case QUOTA_MONITORING:
        if (r->is_quiet && r->is_manual_alarm_uncertain &&
            model_has_nospace(r->model, r->manual_alarm_id)) {
            clear_manual_alarm(r, leader);
        } else if (is_full(r)) {
            r->quota_stage = QUOTA_COMPACT;
            r->quota_next_ns = now + run_draw(r, 1, WAIT_MAX_MS) * 1000000;
        } else if (r->o.is_compact_only && !r->has_set_manual_alarm && !r->is_quiet &&
                   run_chance(r, 50)) {
            set_manual_alarm(r, leader);
        }
        return;
    case QUOTA_MANUAL_ALARM: clear_manual_alarm(r, leader); return;
    case QUOTA_COMPACT:
        r->quota_stage = r->o.is_compact_only ? QUOTA_MONITORING : QUOTA_DEFRAG;
        compact(r, leader);
        return;
    case QUOTA_DEFRAG:
        r->quota_stage = QUOTA_DISARM;
        defragment(r);
        return;
    case QUOTA_DISARM:
    default:
        if (!disarm(r, leader)) {
            r->quota_stage = QUOTA_MONITORING;
        }
        return;
    }
}
