/* SPDX-License-Identifier: Apache-2.0
 *
 * Replays a whole WAL by running a member alone. wal_replay.h describes the design.
 */
#include "driver/wal_replay.h"

#include <inttypes.h>

#include "base/limits.h"
#include "core/db_access.h"

enum { POLL_MS = 10, HEARTBEAT_MS = 100, ELECTION_MS = 1000, SEGMENT_BYTES = 1 << 20 };

struct replay {
    const struct wal_replay_config *conf;
    struct driver *driver;
    struct env_timer timer;
    raft_index boot_commit; /* commit index at startup */
    raft_index last;
    struct wal_replay_point committed;
    struct wal_replay_point all;
    bool is_alone;              /* there is no other voter */
    bool has_applied_committed; /* boot_commit is applied */
    raft_index last_applied;    /* at the last poll */
    uint64_t last_work;         /* the same for mvcc_counts.work, which advances within an entry */
    uint32_t idle_ms;           /* time without progress; stalls of the event loop do not count */
    int err;
    struct buf *error;
};

static void on_ready(void *arg)
{
    (void)arg; /* there are no clients */
}

static void on_fatal(void *arg, int err, const char *text)
{
    struct replay *r = arg;
    if (r->err == 0) {
        r->err = err;
        buf_append_cstr(r->error, text);
    }
}

static void on_stopped(void *arg)
{
    struct replay *r = arg;
    r->conf->wait.stop(r->conf->wait.arg);
}

/* Returns another voter, which may have been the leader, or 0. */
static uint64_t other_voter(struct core *c)
{
    const struct raft_conf_state *conf = core_conf(c);
    for (uint32_t i = 0; i < conf->voters.count; i++) {
        if (conf->voters.ids[i] != core_member_id(c)) {
            return conf->voters.ids[i];
        }
    }
    return 0;
}

static void commit_all(struct replay *r, uint64_t leader)
{
    struct core *c = driver_core(r->driver);
    const struct raft_message m = {
        .type = RAFT_MSG_HEARTBEAT,
        .to = core_member_id(c),
        .from = leader,
        .term = core_term(c) + 1, /* a term in which no real leader was known here */
        .commit = r->last,
    };
    /* it fails only after a fatal error, which on_fatal reports */
    (void)driver_message(r->driver, &m);
}

static bool is_stalled(struct replay *r, raft_index applied)
{
    uint64_t work = core_op_counts(driver_core(r->driver))->work;
    r->idle_ms = applied == r->last_applied && work == r->last_work ? r->idle_ms + POLL_MS : 0;
    r->last_work = work;
    r->last_applied = applied;
    return r->idle_ms >= WAL_REPLAY_STALL_MS;
}

/* Returns true when the replay has finished or failed. */
static bool poll_progress(struct replay *r)
{
    struct core *c = driver_core(r->driver);
    struct core_status st;
    core_status(c, &st);
    if (r->err != 0) {
        return true;
    }
    if (is_stalled(r, st.applied)) {
        r->err = ERR_TIMED_OUT;
        buf_printf(r->error, "the WAL cannot be replayed after entry %" PRIu64, st.applied);
        return true;
    }
    uint64_t other = other_voter(c);
    if (!r->has_applied_committed && st.applied >= r->boot_commit) {
        r->has_applied_committed = true;
        r->is_alone = other == 0;
        /* This exceeds boot_commit only if the member was the sole voter and committed more by
         * itself. */
        r->committed = (struct wal_replay_point){st.applied, st.rev};
    }
    if (st.applied >= r->last) {
        r->all = (struct wal_replay_point){r->last, st.rev};
        return true;
    }
    if (r->has_applied_committed && st.raft.hard.commit < r->last && other != 0) {
        commit_all(r, other);
    }
    return false;
}

static void on_timer(struct env_timer *t)
{
    struct replay *r = container_of(t, struct replay, timer);
    struct env_exec *x = r->conf->env->exec;
    if (poll_progress(r)) {
        driver_stop(r->driver);
        return;
    }
    if (r->conf->on_progress != NULL) {
        r->conf->on_progress(r->conf->arg, r->last_applied, r->last);
    }
    x->ops->timer_start(x, &r->timer, POLL_MS);
}

/* Only the database is kept afterwards, so syncs, the quota and Raft snapshots are disabled. */
static struct driver_config config_of(struct replay *r)
{
    return (struct driver_config){
        .env = r->conf->env,
        .name = r->conf->name,
        .data_dir = r->conf->data_dir,
        .wal_dir = "",
        .advertise_client_urls = "http://localhost:2379",
        .heartbeat_ms = HEARTBEAT_MS,
        .election_ms = ELECTION_MS,
        .request_bytes_max = LIMIT_REQUEST_BYTES_DEFAULT,
        .txn_ops_max = LIMIT_TXN_OPS_DEFAULT,
        .max_learners = LIMIT_LEARNERS_DEFAULT,
        .ignore_unknown_members = true, /* the cluster may have allowed more learners */
        .discards_v2_data = true,       /* it runs on a copy, and a v3 snapshot never has v2 data */
        .quota_bytes = -1,
        .snapshot_count = UINT64_MAX,
        .wal_segment_bytes = SEGMENT_BYTES,
        .no_sync = true,
        .pre_vote = true,
        .on_ready = on_ready,
        .on_fatal = on_fatal,
        .on_stopped = on_stopped,
        .arg = r,
    };
}

int wal_replay_run(const struct wal_replay_config *conf, struct wal_replay_result *out,
                   struct buf *error)
{
    struct replay r = {.conf = conf, .timer.fire = on_timer, .error = error};
    const struct driver_config dc = config_of(&r);
    struct core_status st;
    int err = driver_open(&dc, &r.driver, error);
    if (err != 0) {
        return err;
    }
    core_status(driver_core(r.driver), &st);
    r.boot_commit = st.raft.hard.commit;
    r.last = st.raft.last_index;
    driver_start(r.driver);
    conf->env->exec->ops->timer_start(conf->env->exec, &r.timer, 0);
    conf->wait.run(conf->wait.arg);
    driver_close(r.driver);
    if (r.err == 0) {
        ensure(r.has_applied_committed);
        out->all = r.all;
        out->committed = r.is_alone ? r.all : r.committed;
    }
    return r.err;
}
