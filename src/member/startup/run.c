/* SPDX-License-Identifier: Apache-2.0
 *
 * The loop of the startup. Each iteration collects the facts, asks startup_decide and performs one
 * action.
 *
 * Invariant: the disk is inspected after each observation, because polls take seconds and a volume
 * may be mounted meanwhile.
 */
#include <inttypes.h>

#include "base/error_text.h"
#include "base/log.h"
#include "driver/resync_marker.h"
#include "membership/initial_cluster.h"
#include "startup/internal.h"

enum { REPORT_PERIOD_MS = 10000, MARKED_POLL_MS = 250, ARRIVAL_MAX_MS = 300000 };

/* ---- waiting ---- */

bool startup_status_report(struct startup *st, const char *prefix)
{
    uint64_t now = env_mono_ms(st->env);
    if (st->reported_ms != 0 && now - st->reported_ms < REPORT_PERIOD_MS) {
        return false;
    }
    st->reported_ms = now;
    if (st->options.on_status != NULL) {
        struct buf text = BUF_INIT;
        buf_printf(&text, "%s%s", prefix, buf_cstr(&st->status));
        st->options.on_status(st->options.arg, buf_cstr(&text));
        buf_deinit(&text);
    }
    return true;
}

int startup_poll_pause(struct startup *st)
{
    if (st->options.is_canceled != NULL && st->options.is_canceled(st->options.arg)) {
        buf_append_cstr(st->error, "the start was canceled");
        return ERR_CLOSED;
    }
    /* The cluster is down while a marked machine waits. */
    startup_pause(st,
                  st->facts.marker == STARTUP_UNMARKED ? STARTUP_POLL_PERIOD_MS : MARKED_POLL_MS);
    return 0;
}

/* Publishes st->reason, and pauses until the next poll. */
static int keep_waiting(struct startup *st)
{
    if (!slice_equal(buf_slice(&st->reason), buf_slice(&st->status))) {
        st->reported_ms = 0;
    }
    buf_clear(&st->status);
    buf_append_slice(&st->status, buf_slice(&st->reason));
    const char *reason = buf_cstr(&st->status);
    if (startup_status_report(st, "waiting to join: ")) {
        log_warn(st->facts.marker == STARTUP_UNMARKED
                     ? "this machine has no data and waits to join its cluster"
                     : "this machine waits to join a restored cluster",
                 LOG_STR("reason", reason));
    }
    return startup_poll_pause(st);
}

/* ---- facts ---- */

static void identify(struct startup *st)
{
    buf_clear(&st->stored);
    if (st->facts.has_join_list) {
        st->facts.identity = startup_identify(&st->staging, st->member->name,
                                              st->member->initial_cluster, &st->stored);
    }
}

static int empty_prepare(struct startup *st)
{
    int err = startup_prepare(st);
    if (err != 0 || st->facts.state != STARTUP_STAGED || !st->facts.has_join_list) {
        return err;
    }
    return startup_bootstrap_resume(st);
}

/* Data that was seen or installed counts from then on. If it vanishes, the driver fails. */
static int disk_inspect(struct startup *st)
{
    struct startup_facts *f = &st->facts;
    if (st->result->has_data) {
        return 0;
    }
    f->state = startup_inspect(&st->staging);
    st->result->has_data = startup_has_data(f->state);
    if (st->result->has_data && st->is_prepared) {
        log_warn("the member's data has appeared, probably because its volume was mounted; "
                 "starting with it");
        st->is_staged = false;
        f->is_data_arriving = f->has_join_list && f->state != STARTUP_WAL_ONLY;
        st->arrival_end_ms = env_mono_ms(st->env) + ARRIVAL_MAX_MS;
        st->reported_ms = 0;
    }
    if (st->result->has_data) {
        identify(st);
    }
    if (st->result->has_data || f->has_standby_source) {
        return 0;
    }
    int err = st->is_prepared ? 0 : empty_prepare(st);
    f->state = st->is_staged ? STARTUP_STAGED : STARTUP_EMPTY;
    return err;
}

static int facts_update(struct startup *st)
{
    struct startup_facts *f = &st->facts;
    int err = startup_marker_inspect(st);
    if (err != 0 || st->must_repeat || f->marker != STARTUP_UNMARKED) {
        return err;
    }
    err = disk_inspect(st);
    if (st->result->has_data && f->database != STARTUP_DATABASE_UNUSABLE) {
        bool is_marked =
            resync_marker_get(st->env->disk, st->member->data_dir) != RESYNC_MARKER_NONE;
        f->database = is_marked ? STARTUP_DATABASE_MARKED : STARTUP_DATABASE_UNTRIED;
    }
    return err;
}

static void explain(struct startup *st, enum startup_row row, struct buf *out)
{
    struct buf urls = BUF_INIT, clusters = BUF_INIT, id = BUF_INIT;
    buf_printf(&id, "%" PRIx64, st->marker.cluster_id);
    strv_join(&urls, st->options.peer_urls, ",");
    struct startup_details d = {.name = st->member->name,
                                .peer_urls = buf_cstr(&urls),
                                .data_dir = st->member->data_dir,
                                .stored = buf_cstr(&st->stored),
                                .other_list = st->options.replaced_list,
                                .restore_id = buf_cstr(&id),
                                .coordinator = st->marker.coordinator,
                                .repo_url = st->fetch.store == NULL ? "" : st->fetch.store->url,
                                .repo_detail = buf_cstr(&st->repo_detail),
                                .newest = buf_cstr(&st->repo_newest),
                                .failure = buf_cstr(&st->failure)};
    startup_peers_details(st, &clusters, &d);
    startup_explain(row, &st->facts, &d, out);
    buf_deinit(&urls);
    buf_deinit(&id);
    buf_deinit(&clusters);
}

/* ---- actions ---- */

static void staging_clear(struct startup *st)
{
    struct buf cause = BUF_INIT;
    if (restore_staging_clear(&st->staging, &cause) != 0) {
        log_warn("cannot remove the files of an earlier restore",
                 LOG_STR("error", buf_cstr(&cause)));
    }
    buf_deinit(&cause);
}

static int member_open(struct startup *st)
{
    struct buf cause = BUF_INIT;
    startup_stop_listening(st);
    if (st->result->has_data) { /* first, because the start may need the space */
        staging_clear(st);
    }
    st->options.config->markers = st->markers;
    st->options.config->driver.must_exist = st->result->has_data;
    error_facts_set(CAUSE_NONE, "");
    struct strv answers = {0};
    for (size_t i = 0; i < st->peer_count; i++) {
        if (st->peers[i].replacement.len > 0) {
            strv_add(&answers, buf_slice(&st->peers[i].body));
        }
    }
    st->options.config->startup_answers = &answers;
    int err = st->options.open_member(st->options.arg, &cause);
    st->options.config->startup_answers = NULL;
    strv_deinit(&answers);
    st->is_open = err == 0;
    if (st->is_open && !st->result->has_data) { /* a failed first start keeps a staged member */
        staging_clear(st);
    }
    if (err == ERR_DATABASE && st->result->has_data) {
        st->facts.database = STARTUP_DATABASE_UNUSABLE;
        buf_clear(&st->failure);
        buf_append_slice(&st->failure, buf_slice(&cause));
        err = 0;
    } else {
        buf_append_slice(st->error, buf_slice(&cause));
    }
    buf_deinit(&cause);
    return err;
}

static int standby_open(struct startup *st)
{
    bool has_data = st->result->has_data;
    startup_stop_listening(st);
    int err = has_data ? 0 : startup_leftovers_remove(&st->staging, st->error);
    if (err == 0) {
        err = st->options.open_standby(st->options.arg, has_data, st->error);
    }
    st->facts.state = STARTUP_STANDBY;
    st->facts.is_standby_open = st->result->has_data = true;
    return err;
}

/* `snapshot restore` writes the database, then the WAL, and then locks the database again. The data
 * is complete when it could be identified twice in a row. */
static int data_await(struct startup *st)
{
    struct startup_facts *f = &st->facts;
    bool was_known = f->identity != STARTUP_IDENTITY_UNKNOWN;
    startup_stop_listening(st); /* it must no longer answer that it is empty */
    buf_clear(&st->status);
    buf_append_cstr(&st->status,
                    "waiting until the data that has appeared is complete and readable");
    if (startup_status_report(st, "")) {
        log_warn(buf_cstr(&st->status), LOG_STR("data-dir", st->member->data_dir));
    }
    int err = startup_poll_pause(st);
    identify(st);
    if ((was_known && f->identity != STARTUP_IDENTITY_UNKNOWN) ||
        env_mono_ms(st->env) >= st->arrival_end_ms) {
        enum startup_state state = startup_inspect(&st->staging);
        f->state = startup_has_data(state) ? state : f->state;
        f->is_data_arriving = false;
    }
    return err;
}

static int set_aside(struct startup *st)
{
    st->result->has_data = false;
    st->facts.identity = STARTUP_IDENTITY_UNKNOWN;
    st->facts.database = STARTUP_DATABASE_UNTRIED;
    return startup_set_aside(&st->staging, DATA_DIR_REMOVED_PREFIX, "", st->error);
}

static int marker_act(struct startup *st, enum startup_action action)
{
    int err = startup_marker_act(st, action);
    if (err == ERR_NO_SPACE) { /* the restore needs this machine, and the action can be repeated */
        buf_append_slice(&st->reason, buf_slice(st->error));
        buf_clear(st->error);
        return keep_waiting(st);
    }
    return err == ERR_LOCKED ? keep_waiting(st) : err;
}

static int admission_request(struct startup *st)
{
    return startup_admission_request(st) ? member_open(st) : keep_waiting(st);
}

static int barrier_await(struct startup *st)
{
    int err = startup_listen(st);
    if (err != 0) {
        return err;
    }
    err = startup_bootstrap_step(st);
    return err == ERR_AGAIN ? keep_waiting(st) : err;
}

/* The invariants of startup.h. A wrong row of the decision must not destroy data. */
static void action_check(const struct startup *st, enum startup_action action)
{
    const struct startup_facts *f = &st->facts;
    bool is_marked = st->marker.cluster_id != 0;
    switch (action) {
    case STARTUP_INSTALL_RESTORE: ensure(st->marker.phase == RESTORE_COMMITTED); break; /* I2 */
    case STARTUP_START:
    case STARTUP_OPEN_STANDBY: ensure(!is_marked); break; /* I4 */
    case STARTUP_CREATE:
    case STARTUP_JOIN:
    case STARTUP_SEED:
    case STARTUP_BOOTSTRAP:
    case STARTUP_AWAIT_BARRIER: ensure(!is_marked && !startup_has_data(f->state)); break; /* I5 */
    case STARTUP_REQUEST_ADMISSION: ensure(!startup_has_data(f->state)); break;     /* I4, I5 */
    case STARTUP_SET_ASIDE: ensure(f->identity == STARTUP_IDENTITY_REMOVED); break; /* I6 */
    case STARTUP_LEAVE_OLD_CLUSTER:
        ensure(is_marked && f->peers == STARTUP_PEERS_RUNNING); /* I6 */
        break;
    case STARTUP_RESYNC:
        ensure(!is_marked && f->database != STARTUP_DATABASE_UNTRIED); /* I4, I7 */
        ensure(!st->result->is_resynced && st->result->resync_err == 0);
        break;
    case STARTUP_OBSERVE:
    case STARTUP_ASK_LIST:
    case STARTUP_AWAIT_DATA:
    case STARTUP_UPDATE_MARKER:
    case STARTUP_WAIT:
    case STARTUP_REFUSE: break;
    }
}

static int perform(struct startup *st, enum startup_row row)
{
    action_check(st, startup_action_of(row));
    switch (startup_action_of(row)) {
    case STARTUP_OBSERVE: return startup_observe(st);
    case STARTUP_ASK_LIST: startup_list_ask(st); return 0;
    case STARTUP_START:
    case STARTUP_CREATE:
    case STARTUP_JOIN: return member_open(st);
    case STARTUP_RESYNC:
        startup_resync(st);
        identify(st); /* a corrupt database could not tell */
        return 0;
    case STARTUP_AWAIT_DATA: return data_await(st);
    case STARTUP_SET_ASIDE: return set_aside(st);
    case STARTUP_UPDATE_MARKER:
    case STARTUP_LEAVE_OLD_CLUSTER:
    case STARTUP_INSTALL_RESTORE: return marker_act(st, startup_action_of(row));
    case STARTUP_OPEN_STANDBY:
    case STARTUP_SEED: return standby_open(st);
    case STARTUP_REQUEST_ADMISSION: return admission_request(st);
    case STARTUP_BOOTSTRAP: startup_bootstrap_stage(st); return 0;
    case STARTUP_AWAIT_BARRIER: return barrier_await(st);
    case STARTUP_WAIT:
        startup_peers_describe(st, &st->reason);
        explain(st, row, &st->reason);
        return keep_waiting(st);
    case STARTUP_REFUSE: break;
    }
    bool is_database = row == STARTUP_ROW_DATABASE_UNUSABLE;
    if (is_database) {
        startup_resync_advise(st);
    }
    explain(st, row, st->error);
    return is_database ? ERR_DATABASE : ERR_EXISTS;
}

/* ---- the loop ---- */

struct restore_staging startup_directories(const struct node_config *config)
{
    return (struct restore_staging){.disk = config->env->disk,
                                    .append_errno =
                                        config->host == NULL ? NULL : config->host->append_errno,
                                    .data_dir = config->driver.data_dir,
                                    .wal_dir = config->driver.wal_dir};
}

void startup_destroy(struct startup *st)
{
    struct buf *texts[] = {&st->plan,    &st->status,  &st->repo_newest, &st->repo_detail,
                           &st->failure, &st->problem, &st->refusal,     &st->reason,
                           &st->stored,  &st->voters,  &st->learners,    &st->replacement};
    startup_stop_listening(st);
    startup_peers_free(st);
    startup_repository_close(st);
    for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
        buf_deinit(texts[i]);
    }
    strv_deinit(&st->machines);
    mem_free(st);
}

struct startup *startup_create(const struct startup_options *options, struct startup_result *out,
                               struct buf *error)
{
    const struct node_config *config = options->config;
    struct startup *st = mem_zalloc(sizeof(*st));
    st->options = *options;
    st->env = config->env;
    st->member = &config->driver;
    st->staging = startup_directories(config);
    st->result = out;
    st->error = error;
    st->facts =
        (struct startup_facts){.is_set_to_restore = options->is_set_to_restore,
                               .has_join_list = config->has_join_list,
                               .is_existing_cluster = config->driver.is_existing_cluster,
                               .has_standby_source = config->has_standby_source,
                               .may_resync = options->repairs && !config->driver.force_new_cluster};
    st->facts.has_other_list =
        options->replaced_list[0] != '\0' &&
        !initial_cluster_is_subset(options->replaced_list, config->driver.initial_cluster);
    *out = (struct startup_result){0};
    return st;
}

int startup_run(const struct startup_options *options, struct startup_result *out,
                struct buf *error)
{
    struct startup *st = startup_create(options, out, error);
    int err = 0;
    while (!st->is_open && err == 0 && (st->must_repeat || (err = facts_update(st)) == 0)) {
        if (st->must_repeat) {
            startup_destroy(st);
            st = startup_create(options, out, error);
            continue;
        }
        enum startup_row row = startup_decide(&st->facts);
        buf_clear(&st->reason);
        err = perform(st, row);
        st->facts.is_observed = row == STARTUP_ROW_OBSERVE;
    }
    if (err == 0 && st->facts.has_other_list) {
        log_warn("--join lacks a member of --initial-cluster, so this machine could not rejoin "
                 "after losing its disk; remove the setting that is out of date",
                 LOG_STR("initial-cluster", options->replaced_list));
    }
    startup_destroy(st);
    return err;
}
