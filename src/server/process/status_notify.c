/* SPDX-License-Identifier: Apache-2.0
 *
 * Reports the leader to the log and to systemd. See status_notify.h.
 */
#include "process/status_notify.h"

#include <stdlib.h>

#include "node/node.h"
#include "base/bytes.h"
#include "base/log.h"
#include "os/os.h"
#include "os/symptoms.h"
#include "peer/peer.h"
#include "process/server.h"

enum {
    POLL_MS = 1000,
    GRACE_MS = 3000, /* a normal election is not reported */
    LOG_INTERVAL_MS = 10000,
    WATCHDOG_PINGS_PER_TIMEOUT = 4,
};

static struct core *core_of(const struct status_notify *s)
{
    return driver_core(node_parts(s->member)->driver);
}

/* Returns the member's name, or a placeholder if it has never been started. */
static const char *name_of(const struct status_notify *s, uint64_t id)
{
    const struct member *m = membership_find(core_members(core_of(s)), id);
    return m == NULL || m->name[0] == '\0' ? "an unstarted member" : m->name;
}

/* ---- systemd ---- */

/* Sends the status to systemd if it has changed. Takes ownership of `text`. */
static void set_status(struct status_notify *s, struct buf *text)
{
    if (slice_equal(buf_slice(text), buf_slice(&s->status))) {
        buf_deinit(text);
        return;
    }
    buf_deinit(&s->status);
    s->status = *text;
    struct buf state = BUF_INIT;
    buf_printf(&state, "STATUS=%s", buf_cstr(&s->status));
    (void)!os_sd_notify(buf_cstr(&state));
    buf_deinit(&state);
}

/* Runs on the event loop, so systemd ends the process if that loop hangs. */
static void on_watchdog_timer(struct env_timer *timer)
{
    struct status_notify *s = container_of(timer, struct status_notify, watchdog_timer);
    (void)!os_sd_notify("WATCHDOG=1");
    s->env->exec->ops->timer_start(s->env->exec, timer, s->watchdog_interval_ms);
}

/* Source: WATCHDOG_USEC= in sd_notify(3). "0" turns the watchdog off. */
static void watchdog_set(const char *timeout_us)
{
    struct buf state = BUF_INIT;
    buf_printf(&state, "WATCHDOG_USEC=%s", timeout_us);
    (void)!os_sd_notify(buf_cstr(&state));
    buf_deinit(&state);
}

/* The first WATCHDOG=1 arms the watchdog, and the startup may block the event loop for minutes. */
static void ready_notify(struct status_notify *s)
{
    if (!s->is_ready_due || node_is_joining(s->member)) {
        return;
    }
    s->is_ready_due = false;
    server_notify_init();
    const char *text = os_getenv("WATCHDOG_USEC");
    uint64_t timeout_ms = text == NULL ? 0 : strtoull(text, NULL, 10) / 1000;
    if (timeout_ms > 0) {
        watchdog_set(text);
        s->watchdog_interval_ms = u64_max(timeout_ms / WATCHDOG_PINGS_PER_TIMEOUT, 1);
        s->watchdog_timer.fire = on_watchdog_timer;
        on_watchdog_timer(&s->watchdog_timer);
    }
}

void status_notify_serving(struct status_notify *s)
{
    s->is_ready_due = s->env != NULL;
    ready_notify(s);
}

/* ---- with a leader ---- */

static void report_leader(struct status_notify *s, uint64_t leader)
{
    struct buf status = BUF_INIT;
    const struct core *core = core_of(s);
    bool is_own = leader == core_member_id(core);
    if (leader != s->leader) {
        log_info(is_own ? "this member is the leader" : "the cluster has a leader",
                 LOG_STR("leader", name_of(s, leader)), LOG_HEX("leader-member-id", leader),
                 LOG_U64("term", core_term(core)));
    }
    s->leader = leader;
    s->leaderless_ms = s->last_log_ms = 0;
    buf_printf(&status, "%s%s", is_own ? "leader" : "follower of ",
               is_own ? "" : name_of(s, leader));
    if (node_stage(s->member) < NODE_SERVING) {
        buf_append_cstr(&status, ", catching up before serving clients");
    } else if (node_is_joining(s->member)) {
        buf_append_cstr(&status, ", waiting to become a voter");
    }
    set_status(s, &status);
}

/* ---- without a leader ---- */

static void append_unreachable(const struct status_notify *s, uint64_t id, struct buf *out)
{
    struct peer_status st;
    const struct peer_transport *transport = node_parts(s->member)->transport;
    const struct strv *urls = peer_urls(transport, id);
    if (peer_status(transport, id, &st) != 0 || st.is_active) {
        return;
    }
    buf_printf(out, "; %s %s: %s", name_of(s, id),
               urls == NULL || urls->count == 0 ? "" : urls->items[0],
               st.last_error[0] == '\0' ? "no response yet" : st.last_error);
}

/* Appends text such as "waiting for quorum: 1 of 3; m2 https://10.0.0.2:2380: connection refused;
 * ...". */
static void append_waiting(const struct status_notify *s, struct buf *out)
{
    const struct raft_ids *voters = &core_conf(core_of(s))->voters;
    struct buf unreachable = BUF_INIT;
    size_t reachable = 0;
    for (uint32_t i = 0; i < voters->count; i++) {
        size_t before = unreachable.len;
        append_unreachable(s, voters->ids[i], &unreachable);
        reachable += unreachable.len == before;
    }
    bool has_quorum = reachable > voters->count / 2;
    buf_printf(out, "waiting for %s: %zu of %u", has_quorum ? "a leader" : "quorum", reachable,
               voters->count);
    buf_append_slice(out, buf_slice(&unreachable));
    buf_deinit(&unreachable);
}

static void report_waiting(struct status_notify *s, uint64_t now_ms)
{
    if (s->leaderless_ms == 0) {
        s->leaderless_ms = now_ms;
    }
    if (now_ms < s->leaderless_ms + GRACE_MS ||
        (s->last_log_ms != 0 && now_ms < s->last_log_ms + LOG_INTERVAL_MS)) {
        return;
    }
    struct buf text = BUF_INIT;
    append_waiting(s, &text);
    log_warn(buf_cstr(&text), LOG_NS("duration", (now_ms - s->leaderless_ms) * 1000000));
    s->last_log_ms = now_ms;
    s->leader = 0;
    set_status(s, &text);
}

/* ---- lifecycle ---- */

static void on_timer(struct env_timer *timer)
{
    struct status_notify *s = container_of(timer, struct status_notify, timer);
    struct core_status st;
    core_status(core_of(s), &st);
    if (node_stage(s->member) >= NODE_DRAINING) {
        return;
    }
    os_symptoms_sample(s->env);
    for (; s->leader_changes + 1 < st.leader_changes;
         s->leader_changes++) { /* the first leader is no change */
        os_symptom_add(OS_LEADER_CHANGE, 0, "");
    }
    ready_notify(s);
    if (driver_lost_files(node_parts(s->member)->driver) != NULL) {
        struct buf status = BUF_INIT;
        buf_append_cstr(&status,
                        "data files lost; run `cairnctl snapshot save` before stopping it");
        set_status(s, &status);
    } else if (node_is_replaced(s->member)) {
        struct buf status = BUF_INIT;
        buf_append_cstr(&status, "a restore has replaced this cluster; ");
        node_replacement_describe(s->member, &status);
        set_status(s, &status);
    } else if (st.leader != 0) {
        report_leader(s, st.leader);
    } else {
        report_waiting(s, env_mono_ms(s->env));
    }
    s->env->exec->ops->timer_start(s->env->exec, &s->timer, POLL_MS);
}

void status_notify_start(struct status_notify *s, struct env *env, const struct node *member)
{
    *s = (struct status_notify){
        .env = env, .member = member, .timer.fire = on_timer, .status = BUF_INIT};
    env->exec->ops->timer_start(env->exec, &s->timer, POLL_MS);
}

void status_notify_stop(struct status_notify *s)
{
    if (s->env != NULL) {
        s->env->exec->ops->timer_stop(s->env->exec, &s->timer);
        s->env->exec->ops->timer_stop(s->env->exec, &s->watchdog_timer);
        buf_deinit(&s->status);
    }
    if (s->watchdog_interval_ms > 0) {
        watchdog_set("0"); /* the process may run the startup again, and wait there for hours */
    }
    s->env = NULL;
}
