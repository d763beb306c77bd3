/* SPDX-License-Identifier: Apache-2.0
 *
 * Stops a member whose cluster a restore has replaced (backup/datadir/replacement.h).
 *
 * The startup asks the machines of --join once. After that, the member asks each of them until it
 * has answered, and again whenever it is not a connected peer. A stopped member keeps asking, so that
 * its advice names the newest cluster.
 *
 * The record is written on the main thread. That happens before the member serves, after it has
 * stopped, or once in the life of a joiner whose startup got no answer.
 *
 * Invariants: the stop is final for this data. Each machine has at most one request in flight.
 */
#include <inttypes.h>

#include "base/log.h"
#include "node/internal.h"

enum { POLL_MS = 2000, FENCE_RETRY_MS = 20 };

/* Another entry of --join. */
struct listed_machine {
    struct node *node;
    const struct initial_member *entry;
    struct net_request_handle *request; /* NULL: none in flight */
    bool has_answered;
};

static struct core *core_of(const struct node *n)
{
    return driver_core(n->parts.driver);
}

bool node_is_replaced(const struct node *n)
{
    return replacement_names_cluster(&n->replacement.record, core_cluster_id(core_of(n)));
}

void node_replacement_describe(const struct node *n, struct buf *out)
{
    buf_printf(out,
               "%s has stopped at revision %" PRId64
               ". To join the restored cluster, run there: `cairnctl rejoin %" PRIx64
               "`. To replace that cluster with this member's data, run there: `cairnctl restore "
               "--from-disk`",
               n->config.driver.name, core_rev(core_of(n)), n->replacement.record.cluster_id);
}

/* ---- actions ---- */

static void record_save(struct node *n)
{
    struct replacement_watch *w = &n->replacement;
    struct buf cause = BUF_INIT;
    int err = replacement_save(n->config.env->disk, n->config.driver.data_dir, &w->record, &cause);
    if (err != 0 && !w->is_unsaved) {
        log_warn("cannot save the replacement record", LOG_STR("error", buf_cstr(&cause)));
    }
    w->is_unsaved = err != 0;
    buf_deinit(&cause);
}

static void on_fence_timer(struct env_timer *timer)
{
    struct node *n = container_of(timer, struct node, replacement.fence_timer);
    struct env_exec *exec = n->config.env->exec;
    if (!driver_fence_replaced(n->parts.driver)) {
        exec->ops->timer_start(exec, timer, FENCE_RETRY_MS);
        return;
    }
    struct buf next = BUF_INIT;
    node_replacement_describe(n, &next);
    log_error("a restore has replaced this member's cluster; it no longer serves, votes or "
              "uploads, and keeps its data",
              LOG_STR("next", buf_cstr(&next)));
    buf_deinit(&next);
}

static void member_stop(struct node *n)
{
    struct env_exec *exec = n->config.env->exec;
    node_isolate(n, ERR_RPC_REPLACED);
    if (n->autopilot != NULL) {
        autopilot_stop(n->autopilot);
    }
    exec->ops->timer_start(exec, &n->replacement.fence_timer, 0);
}

/* ---- answers ---- */

/* Returns the member of this cluster at the machine's URL, or NULL. */
static const struct member *member_at(const struct node *n, const struct initial_member *entry)
{
    const struct membership *all = core_members(core_of(n));
    for (size_t i = 0; i < all->count; i++) {
        if (member_has_any_peer_url(&all->members[i], &entry->urls)) {
            return &all->members[i];
        }
    }
    return NULL;
}

static void answer_take(struct node *n, const struct initial_member *entry, struct slice body)
{
    const struct core *core = core_of(n);
    struct machine_status status;
    struct replacement_record offered;
    if (machine_status_decode(body, &status) != 0 || !slice_equal_cstr(status.name, entry->name)) {
        return;
    }
    (void)replacement_decode(status.replacement, &offered);
    struct buf machine = BUF_INIT, list = BUF_INIT;
    buf_printf(&machine, "%s=%s", n->config.driver.name, n->config.driver.advertise_peer_urls);
    buf_append_slice(&list, status.machine.join_list);
    const struct replacement_facts facts = {
        .cluster_id = core_cluster_id(core),
        .machine = buf_cstr(&machine),
        .has_data = core_members(core)->count > 0,
        .revision = (uint64_t)core_rev(core),
        .own = &n->replacement.record,
        .offered = &offered,
        .is_coordinator_removed = membership_is_removed(core_members(core), offered.coordinator_id),
        .is_responder_a_member = member_at(n, entry) != NULL,
        .is_listed_by_responder = initial_cluster_is_subset(buf_cstr(&machine), buf_cstr(&list))};
    enum replacement_row row = replacement_decide(&facts);
    if (row == REPLACEMENT_COPY || row == REPLACEMENT_STOP) {
        n->replacement.record = offered;
        record_save(n);
    }
    if (row == REPLACEMENT_STOP) {
        member_stop(n);
    }
    buf_deinit(&machine);
    buf_deinit(&list);
}

static void on_response(void *arg, const struct net_response *response)
{
    struct listed_machine *m = arg;
    m->request = NULL;
    m->has_answered = response->err == 0;
    if (m->has_answered && response->status == MACHINE_STATUS_NOT_EMPTY &&
        driver_lost_files(m->node->parts.driver) == NULL) {
        answer_take(m->node, m->entry, response->body);
    }
}

/* ---- polling ---- */

static bool is_connected(const struct listed_machine *m)
{
    const struct member *member = member_at(m->node, m->entry);
    struct peer_status status;
    return member != NULL && peer_status(m->node->parts.transport, member->id, &status) == 0 &&
           status.is_active;
}

static void ask(struct listed_machine *m)
{
    const struct node *n = m->node;
    const struct net_request request = {.env = n->config.env,
                                        .pool = n->pool,
                                        .tls = n->config.peer_dial_tls,
                                        .urls = &m->entry->urls,
                                        .method = "GET",
                                        .path = MACHINE_STATUS_PATH,
                                        .url_timeout_ms = POLL_MS,
                                        .accepts_any_status = true,
                                        .on_response = on_response,
                                        .arg = m};
    m->request = net_request_start(&request);
}

static void on_poll_timer(struct env_timer *timer)
{
    struct node *n = container_of(timer, struct node, replacement.poll_timer);
    struct replacement_watch *w = &n->replacement;
    if (driver_lost_files(n->parts.driver) != NULL) {
        return; /* it has stopped, and its paths may belong to another member */
    }
    if (w->is_unsaved) {
        record_save(n);
    }
    for (size_t i = 0; i < w->machine_count; i++) {
        struct listed_machine *m = &w->machines[i];
        if (m->request == NULL && !(m->has_answered && is_connected(m))) {
            ask(m);
        }
    }
    n->config.env->exec->ops->timer_start(n->config.env->exec, timer, POLL_MS);
}

/* ---- lifecycle ---- */

/* Returns true at the first start of a cluster whose ID comes from --initial-cluster-token, and may
 * therefore have existed before. A member publishes its client URLs before it serves, and `snapshot
 * restore` removes them. */
static bool is_new_from_token(const struct node *n)
{
    const struct driver_config *config = &n->config.driver;
    const struct core *core = core_of(n);
    if (!config->must_exist) {
        return !config->is_existing_cluster;
    }
    const struct membership *all = core_members(core);
    for (size_t i = 0; i < all->count; i++) {
        if (all->members[i].client_urls.count > 0) {
            return false;
        }
    }
    return core_rev(core) > 1;
}

static void machines_start(struct node *n)
{
    struct replacement_watch *w = &n->replacement;
    const struct strv *answers = n->config.startup_answers;
    int err = initial_cluster_parse(n->config.driver.initial_cluster, &w->list, NULL);
    ensure(err == 0); /* --join was validated */
    w->machines = mem_zalloc(w->list.count * sizeof(*w->machines));
    for (const struct initial_member *e = w->list.items; e < w->list.items + w->list.count; e++) {
        if (strcmp(e->name, n->config.driver.name) == 0) {
            continue;
        }
        w->machines[w->machine_count++] = (struct listed_machine){.node = n, .entry = e};
        for (size_t i = 0; answers != NULL && i < answers->count; i++) {
            answer_take(n, e, slice_cstr(answers->items[i]));
        }
    }
    n->config.startup_answers = NULL;
    on_poll_timer(&w->poll_timer);
}

void node_replacement_watch_start(struct node *n)
{
    struct replacement_watch *w = &n->replacement;
    struct env *env = n->config.env;
    w->poll_timer.fire = on_poll_timer;
    w->fence_timer.fire = on_fence_timer;
    replacement_load(env->disk, n->config.driver.data_dir, &w->record);
    if (node_is_replaced(n)) {
        member_stop(n);
    } else if (w->record.cluster_id != core_cluster_id(core_of(n))) {
        w->record = (struct replacement_record){0}; /* left by an earlier member */
    }
    if (n->config.driver.is_standby) {
        return;
    }
    /* Also without --join, which may be added later. */
    if (w->record.cluster_id == 0 && is_new_from_token(n)) {
        w->record.cluster_id = core_cluster_id(core_of(n));
        w->record.time_ms = (uint64_t)env->clock->ops->wall_ns(env->clock) / 1000000;
        record_save(n);
    }
    if (n->config.has_join_list) {
        machines_start(n);
    }
}

void node_replacement_watch_stop(struct node *n)
{
    struct replacement_watch *w = &n->replacement;
    struct env_exec *exec = n->config.env->exec;
    exec->ops->timer_stop(exec, &w->poll_timer);
    exec->ops->timer_stop(exec, &w->fence_timer);
    for (; w->machine_count > 0; w->machine_count--) {
        net_request_cancel(w->machines[w->machine_count - 1].request);
    }
    mem_free(w->machines);
    w->machines = NULL;
    initial_cluster_deinit(&w->list);
}
