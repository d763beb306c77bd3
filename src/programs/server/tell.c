/* SPDX-License-Identifier: Apache-2.0
 *
 * server/tell: see tell.h.
 */
#include "server/tell.h"

#include "node/node.h"
#include "base/log.h"
#include "os/os.h"
#include "peer/peer.h"

enum {
    LOOK_MS = 1000,
    PATIENCE_MS = 3000, /* an election is no news */
    AGAIN_MS = 10000,
};

static struct core *core_of(const struct server_tell *t)
{
    return driver_core(assembly_parts(t->member)->driver);
}

/* Its name; a member that has never been started has none. */
static const char *name_of(const struct server_tell *t, uint64_t id)
{
    const struct member *m = membership_find(core_members(core_of(t)), id);
    return m == NULL || m->name[0] == '\0' ? "a member that was not started yet" : m->name;
}

/* ---- systemd ---- */

/* Takes text over. */
static void set_status(struct server_tell *t, struct buf *text)
{
    if (slice_equal(buf_slice(text), buf_slice(&t->status))) {
        buf_deinit(text);
        return;
    }
    buf_deinit(&t->status);
    t->status = *text;
    struct buf state = BUF_INIT;
    buf_printf(&state, "STATUS=%s", buf_cstr(&t->status));
    (void)!os_sd_notify(buf_cstr(&state));
    buf_deinit(&state);
}

/* ---- with a leader ---- */

static void tell_leader(struct server_tell *t, uint64_t leader)
{
    struct buf status = BUF_INIT;
    const struct core *core = core_of(t);
    bool is_own = leader == core_member_id(core);
    if (leader != t->leader) {
        log_info(is_own ? "this member leads the cluster" : "the cluster has a leader",
                 LOG_STR("leader", name_of(t, leader)), LOG_HEX("leader-member-id", leader),
                 LOG_U64("term", core_term(core)));
    }
    t->leader = leader;
    t->missed_ms = t->told_ms = 0;
    buf_printf(&status, "%s%s", is_own ? "leads" : "follows ", is_own ? "" : name_of(t, leader));
    if (assembly_stage(t->member) < ASSEMBLY_SERVING) {
        buf_append_cstr(&status, ", catches up before clients come in");
    }
    set_status(t, &status);
}

/* ---- without ---- */

static void append_absent(const struct server_tell *t, uint64_t id, struct buf *out)
{
    struct peer_status st;
    const struct peer_transport *transport = assembly_parts(t->member)->transport;
    const struct strs *urls = peer_urls(transport, id);
    if (peer_status(transport, id, &st) != 0 || st.is_active) {
        return;
    }
    buf_printf(out, "; %s %s: %s", name_of(t, id),
               urls == NULL || urls->count == 0 ? "" : urls->items[0],
               st.trouble[0] == '\0' ? "no answer yet" : st.trouble);
}

/* "waiting for quorum: 1 of 3; m2 https://10.0.0.2:2380: connection refused; ..." */
static void append_waiting(const struct server_tell *t, struct buf *out)
{
    const struct raft_ids *voters = &core_conf(core_of(t))->voters;
    struct buf absent = BUF_INIT;
    size_t there = 0;
    for (uint32_t i = 0; i < voters->count; i++) {
        size_t before = absent.len;
        append_absent(t, voters->ids[i], &absent);
        there += absent.len == before;
    }
    bool has_quorum = there > voters->count / 2;
    buf_printf(out, "waiting for %s: %zu of %u", has_quorum ? "a leader" : "quorum", there,
               voters->count);
    buf_append_slice(out, buf_slice(&absent));
    buf_deinit(&absent);
}

static void tell_waiting(struct server_tell *t, uint64_t now_ms)
{
    if (t->missed_ms == 0) {
        t->missed_ms = now_ms;
    }
    if (now_ms < t->missed_ms + PATIENCE_MS ||
        (t->told_ms != 0 && now_ms < t->told_ms + AGAIN_MS)) {
        return;
    }
    struct buf text = BUF_INIT;
    append_waiting(t, &text);
    log_warn(buf_cstr(&text), LOG_NS("for", (now_ms - t->missed_ms) * 1000000));
    t->told_ms = now_ms;
    t->leader = 0;
    set_status(t, &text);
}

/* ---- life ---- */

static void on_timer(struct env_timer *timer)
{
    struct server_tell *t = container_of(timer, struct server_tell, timer);
    struct core_status st;
    core_status(core_of(t), &st);
    if (assembly_stage(t->member) >= ASSEMBLY_LEAVING) {
        return;
    }
    if (driver_lost_files(assembly_parts(t->member)->driver) != NULL) {
        struct buf status = BUF_INIT;
        buf_append_cstr(&status,
                        "data files lost; run `cairnctl snapshot save` before stopping it");
        set_status(t, &status);
    } else if (st.leader != 0) {
        tell_leader(t, st.leader);
    } else {
        tell_waiting(t, env_mono_ms(t->env));
    }
    t->env->exec->ops->timer_start(t->env->exec, &t->timer, LOOK_MS);
}

void server_tell_start(struct server_tell *t, struct env *env, const struct assembly *member)
{
    *t = (struct server_tell){
        .env = env, .member = member, .timer.fire = on_timer, .status = BUF_INIT};
    env->exec->ops->timer_start(env->exec, &t->timer, LOOK_MS);
}

void server_tell_stop(struct server_tell *t)
{
    if (t->env != NULL) {
        t->env->exec->ops->timer_stop(t->env->exec, &t->timer);
        buf_deinit(&t->status);
    }
    t->env = NULL;
}
