/* SPDX-License-Identifier: Apache-2.0 */
#include "audit/audit.h"

#include <inttypes.h>
#include <time.h>

#include "base/log.h"
#include "metrics/grpc.h"
#include "os/async_log.h"
#include "audit/fields.h"

enum {
    QUEUE_BYTES = 8 << 20,    /* of short lines that wait for the disk, and again of long ones */
    SHORT_DETAIL_BYTES = 768, /* fits a Txn with two printable keys of AUDIT_TEXT_BYTES */
    ANONYMOUS_TXN_BYTES = 16 << 10, /* a larger Txn is decoded only after its caller is accepted */
    DETACHED_BYTES = 16 << 20,      /* above, the oldest detached record stays "Unknown" */
    USER_BYTES = 256,
    TICK_MS = 1000,
    SUMMARY_TICKS = 5,
    WARNING_INTERVAL_MS = 60000,
    /* Rate limit per minute.  A line costs one unit for each started REJECTION_UNIT_BYTES. */
    REJECTION_UNITS_PER_CLIENT = 200,
    REJECTION_UNITS = 1000,
    REJECTION_UNIT_BYTES = 1024,
    REJECTION_DETAIL_BYTES = 16 << 10, /* a longer list of operations is left out */
};

enum record_state {
    RECORD_NEW,       /* nothing was proposed */
    RECORD_PROPOSED,  /* in audit.proposed */
    RECORD_WITHDRAWN, /* canceled before it reached Raft */
    RECORD_APPLIED,   /* err and outcome are set */
};

/* One request.  It belongs to the call (grpc_call_hook_data) until it is detached. */
struct record {
    struct list_node node; /* of audit.detached */
    enum record_state state;
    bool is_change;
    bool is_logged_read; /* a Txn without writes that was proposed, as nested ones are */
    bool has_written;    /* one of its entries was applied without error */
    uint64_t id;         /* of the proposal */
    int err;
    struct service_outcome outcome;
    struct buf user;     /* as of the request's arrival, because a user may delete itself */
    struct buf details;  /* JSON fields: keys and names */
    struct buf deferred; /* the request, if `details` does not describe it yet */

    /* Set when the call ends. */
    struct buf caller;  /* JSON fields: method and caller */
    struct buf address; /* of the client */
    enum grpc_code code;
    uint64_t ended_ms;
    bool is_unknown_written;
};

/* ---- lines ---- */

static void put_lost(void *arg, struct buf *out, uint64_t lines)
{
    (void)arg;
    char when[LOG_TIME_BYTES];
    struct timespec now;
    ensure(clock_gettime(CLOCK_REALTIME, &now) == 0);
    log_format_time((int64_t)now.tv_sec * 1000000000 + now.tv_nsec, when);
    buf_printf(out, "{\"ts\":\"%s\",\"lost\":%" PRIu64 "}\n", when, lines);
}

static void line_begin(const struct audit *a, struct buf *line)
{
    struct env_clock *clock = a->options.env->clock;
    char when[LOG_TIME_BYTES];
    log_format_time(clock->ops->wall_ns(clock), when);
    buf_printf(line, "{\"ts\":\"%s\"", when);
    audit_put(line, "member", slice_cstr(a->options.member_name));
}

static void line_end(const struct audit *a, struct buf *line)
{
    buf_append_cstr(line, "}\n");
    os_async_log_write(a->file, buf_slice(line));
    buf_deinit(line);
}

static void write_suppressed(void *arg, const char *client, uint64_t lines)
{
    struct buf line = BUF_INIT;
    line_begin(arg, &line);
    audit_put(&line, "client", slice_cstr(client));
    buf_printf(&line, ",\"suppressed\":%" PRIu64, lines);
    line_end(arg, &line);
}

static void put_outcome(struct buf *line, const struct service_outcome *o)
{
    if (o->revision != 0) {
        buf_printf(line, ",\"revision\":%" PRId64, o->revision);
    }
    if (o->has_branch) {
        buf_append_cstr(line, o->is_success ? ",\"branch\":\"then\"" : ",\"branch\":\"else\"");
    }
}

/* `result` is what happened to the request. The status of the call is added if it differs. */
static void put_result(struct buf *line, const struct record *r, const char *result)
{
    buf_printf(line, ",\"result\":\"%s\"", result);
    if (strcmp(result, metrics_grpc_code(r->code)) != 0) {
        buf_printf(line, ",\"client_result\":\"%s\"", metrics_grpc_code(r->code));
    }
    if (r->is_unknown_written) {
        buf_printf(line, ",\"request_id\":\"%" PRIx64 "\"", r->id);
    }
}

static void line_format(const struct audit *a, const struct record *r, const char *result,
                        bool has_details, struct buf *line)
{
    line_begin(a, line);
    buf_append_slice(line, buf_slice(&r->caller));
    if (has_details) {
        buf_append_slice(line, buf_slice(&r->details));
    } else {
        audit_put_summary(line, buf_slice(&r->details));
    }
    put_result(line, r, result);
    put_outcome(line, &r->outcome);
}

/* Bypasses the rate limit (A1). A long line that does not fit in the queue is shortened (A3). */
static void write_always(const struct audit *a, const struct record *r, const char *result)
{
    struct buf line = BUF_INIT;
    line_format(a, r, result, true, &line);
    if (r->details.len > SHORT_DETAIL_BYTES) {
        buf_append_cstr(&line, "}\n");
        bool is_queued = os_async_log_try_write(a->file, buf_slice(&line));
        buf_deinit(&line);
        if (is_queued) {
            return;
        }
        line = BUF_INIT;
        line_format(a, r, result, false, &line);
    }
    line_end(a, &line);
}

/* For a request that changed nothing, or whose caller needed no permission. */
static void write_limited(struct audit *a, struct record *r, const char *result, struct slice error)
{
    bool has_details = r->details.len <= REJECTION_DETAIL_BYTES;
    size_t bytes = r->caller.len + (has_details ? r->details.len : 0) + error.len;
    if (!log_limit_admit(&a->rejections, buf_cstr(&r->address), buf_slice(&r->user),
                         (uint32_t)(1 + bytes / REJECTION_UNIT_BYTES),
                         env_mono_ms(a->options.env))) {
        a->suppressed_lines++;
        return;
    }
    struct buf line = BUF_INIT;
    line_format(a, r, result, has_details, &line);
    if (error.len > 0) {
        audit_put(&line, "error", error);
    }
    line_end(a, &line);
}

/* ---- records ---- */

static void record_deinit(struct record *r)
{
    buf_deinit(&r->user);
    buf_deinit(&r->details);
    buf_deinit(&r->deferred);
    buf_deinit(&r->caller);
    buf_deinit(&r->address);
}

static void record_free(struct record *r)
{
    record_deinit(r);
    mem_free(r);
}

static size_t record_bytes(const struct record *r)
{
    return sizeof(*r) + r->user.cap + r->details.cap + r->caller.cap + r->address.cap;
}

static void save_user(struct record *r, struct grpc_call *call)
{
    if (r->user.len == 0) {
        struct slice user = service_user(call);
        buf_append(&r->user, user.data, user.len < USER_BYTES ? user.len : USER_BYTES);
    }
}

/* Copies the caller's details from the call, so that the record can outlive it. */
static void save_caller(struct record *r, struct grpc_call *call, enum grpc_code code)
{
    const struct grpc_method *m = grpc_call_method(call);
    const char *certificate = grpc_call_peer_common_name(call), *dot = strrchr(m->service, '.');
    save_user(r, call);
    r->code = code;
    buf_append_cstr(&r->address, grpc_call_peer(call));
    (void)buf_cstr(&r->address); /* its capacity must not change later: see record_bytes */
    buf_printf(&r->caller, ",\"op\":\"%s/%s\"", dot == NULL ? m->service : dot + 1, m->name);
    audit_put(&r->caller, "user", buf_slice(&r->user));
    audit_put(&r->caller, "certificate", slice_cstr(certificate == NULL ? "" : certificate));
    audit_put(&r->caller, "from", buf_slice(&r->address));
}

static void forget_proposal(struct audit *a, struct record *r)
{
    if (r->state == RECORD_PROPOSED) {
        ensure(map_remove(&a->proposed, r->id) == r);
    }
}

/* ---- detached records ---- */

static void write_unknown(const struct audit *a, struct record *r)
{
    if (!r->is_unknown_written) {
        r->is_unknown_written = true;
        write_always(a, r, "Unknown");
    }
}

static void detached_free(struct audit *a, struct record *r)
{
    ensure(a->detached_bytes >= record_bytes(r));
    a->detached_bytes -= record_bytes(r);
    forget_proposal(a, r);
    list_remove(&r->node);
    record_free(r);
}

static void detached_trim(struct audit *a, size_t bytes_max)
{
    while (a->detached_bytes > bytes_max) {
        struct record *r = LIST_ENTRY(list_first(&a->detached), struct record, node);
        write_unknown(a, r);
        detached_free(a, r);
    }
}

static void detach(struct audit *a, struct record *r)
{
    r->ended_ms = env_mono_ms(a->options.env);
    list_push_back(&a->detached, &r->node);
    a->detached_bytes += record_bytes(r);
    detached_trim(a, DETACHED_BYTES);
}

static void on_applied(void *arg, uint64_t id, const struct apply_result *result)
{
    struct audit *a = arg;
    struct record *r = map_remove(&a->proposed, id);
    if (r == NULL) {
        return;
    }
    r->state = RECORD_APPLIED;
    /* This error means that the write succeeded and only its response was dropped. */
    r->err = result->err == ERR_RPC_RESPONSE_DROPPED ? 0 : result->err;
    if (r->err == 0) {
        r->has_written = true;
        r->outcome = (struct service_outcome){.revision = result->rev,
                                              .has_branch = result->which == WIRE_INTERNAL_TXN,
                                              .is_success = result->has_txn_succeeded};
    }
    if (!list_node_is_linked(&r->node)) {
        return; /* the end of its call writes the line */
    }
    if (r->err == 0) {
        write_always(a, r, "OK");
    } else {
        write_limited(a, r, metrics_grpc_code(err_grpc_code(r->err)), slice_cstr(err_text(r->err)));
    }
    detached_free(a, r);
}

/* ---- calls ---- */

/* A watch stream gets a line for each watch instead. */
static bool is_watch(const struct grpc_method *m)
{
    return strcmp(m->service, "etcdserverpb.Watch") == 0;
}

/* For these, an applied write does not mean that the lock or the leadership was acquired. */
static bool waits_after_writing(const struct grpc_method *m)
{
    return strcmp(m->name, "Lock") == 0 || strcmp(m->name, "Campaign") == 0;
}

static bool is_txn(const struct grpc_method *m)
{
    return strcmp(m->name, "Txn") == 0;
}

/* Anyone can call Status or MemberList without credentials, as often as it likes. */
static bool is_anonymous(const struct audit *a, const struct record *r, struct grpc_call *call)
{
    return r->user.len == 0 && service_auth_enabled(a->service) &&
           strcmp(grpc_call_method(call)->name, "Authenticate") != 0;
}

/* A caller that was unknown on arrival may still be accepted if this member's auth store was
 * lagging. */
static void describe_deferred(struct record *r, struct grpc_call *call)
{
    const struct grpc_method *m = grpc_call_method(call);
    if (r->deferred.len > 0) {
        buf_clear(&r->details);
        r->is_change = audit_put_fields(&r->details, m->service, m->name, buf_slice(&r->deferred));
        buf_deinit(&r->deferred);
        r->deferred = BUF_INIT;
    }
}

void audit_begin(struct audit *a, struct grpc_call *call, struct slice msg)
{
    const struct grpc_method *m = grpc_call_method(call);
    if (a->file == NULL || is_watch(m)) {
        return;
    }
    struct record *r = mem_zalloc(sizeof(*r));
    list_node_init(&r->node);
    save_user(r, call);
    if (msg.len > ANONYMOUS_TXN_BYTES && is_txn(m) && is_anonymous(a, r, call)) {
        buf_append_slice(&r->deferred, msg);
        buf_printf(&r->details, ",\"request_bytes\":%zu", msg.len);
    } else {
        /* Streams only read.  The keys in their messages come through audit_range. */
        r->is_change =
            m->kind == GRPC_KIND_UNARY && audit_put_fields(&r->details, m->service, m->name, msg);
    }
    *grpc_call_hook_data(call) = r;
}

void audit_proposal(struct audit *a, struct grpc_call *call, uint64_t id)
{
    struct record *r = *grpc_call_hook_data(call);
    if (r == NULL) {
        return;
    }
    describe_deferred(r, call);
    if (!r->is_change) {
        r->is_logged_read = id != 0 && is_txn(grpc_call_method(call));
        return;
    }
    forget_proposal(a, r); /* Lock and Campaign propose several entries */
    r->state = id == 0 ? RECORD_WITHDRAWN : RECORD_PROPOSED;
    r->id = id;
    if (id != 0) {
        ensure(map_put(&a->proposed, id, r) == NULL);
    }
}

static void write_success(struct audit *a, struct record *r, struct grpc_call *call)
{
    if (r->state != RECORD_APPLIED && r->code == GRPC_OK) {
        (void)service_outcome(call, &r->outcome);
    }
    if (!r->is_change && (!a->options.has_reads || is_anonymous(a, r, call))) {
        write_limited(a, r, "OK", SLICE_NULL);
    } else {
        write_always(a, r, "OK");
    }
}

static void write_failure(struct audit *a, struct record *r, struct grpc_call *call)
{
    bool is_abandoned = r->code == GRPC_CANCELLED || r->code == GRPC_DEADLINE_EXCEEDED;
    if (is_abandoned && r->state == RECORD_APPLIED) {
        write_limited(a, r, metrics_grpc_code(err_grpc_code(r->err)), slice_cstr(err_text(r->err)));
        return;
    }
    /* Defragment, MoveLeader and a forwarded MemberPromote continue without their client. */
    bool is_unknown = is_abandoned && r->is_change && r->state == RECORD_NEW;
    write_limited(a, r, is_unknown ? "Unknown" : metrics_grpc_code(r->code),
                  grpc_call_status_message(call));
}

/* "No backup is configured" is the result of a status query, although it is sent as an error.
 * `doctor` and the console cause it on every healthy member that has no backup. */
static bool is_answered(struct grpc_call *call, enum grpc_code code)
{
    return code == GRPC_OK ||
           slice_equal(grpc_call_status_message(call), slice_cstr(err_text(ERR_RPC_NO_BACKUP)));
}

void audit_end(struct audit *a, struct grpc_call *call, enum grpc_code code)
{
    struct record *r = *grpc_call_hook_data(call);
    if (r == NULL) {
        return;
    }
    *grpc_call_hook_data(call) = NULL;
    if (is_answered(call, code) && !r->is_change && !r->is_logged_read && !a->options.has_reads) {
        record_free(r);
        return;
    }
    if (code == GRPC_OK) {
        describe_deferred(r, call);
    }
    save_caller(r, call, code);
    if (code != GRPC_OK && r->state == RECORD_PROPOSED && !r->has_written) {
        detach(a, r);
        return;
    }
    if (code != GRPC_OK && r->has_written && waits_after_writing(grpc_call_method(call))) {
        write_always(a, r, metrics_grpc_code(code));
    } else if (code == GRPC_OK || (r->state == RECORD_APPLIED && r->err == 0)) {
        write_success(a, r, call);
    } else {
        write_failure(a, r, call);
    }
    forget_proposal(a, r);
    record_free(r);
}

static void put_range(struct buf *line, struct slice key, struct slice end)
{
    audit_put(line, "key", key);
    if (end.len > 0) {
        audit_put(line, "end", end);
    }
}

void audit_range(struct audit *a, struct grpc_call *call, struct slice key, struct slice end,
                 const char *rejection)
{
    struct record *of_call = *grpc_call_hook_data(call);
    if (of_call != NULL) {
        put_range(&of_call->details, key, end);
    } else if (a->file != NULL && is_watch(grpc_call_method(call)) &&
               (rejection != NULL || a->options.has_reads)) {
        struct record r = {0};
        save_caller(&r, call, rejection == NULL ? GRPC_OK : GRPC_CANCELLED);
        put_range(&r.details, key, end);
        if (rejection == NULL) {
            write_always(a, &r, "OK");
        } else {
            write_limited(a, &r, "Canceled", slice_cstr(rejection));
        }
        record_deinit(&r);
    }
}

void audit_join(struct audit *a, const struct autopilot_change *change)
{
    struct buf line = BUF_INIT;
    if (a->file == NULL) {
        return;
    }
    line_begin(a, &line);
    const char *operation = "MemberAdd";
    if (change->op == CORE_MEMBER_REMOVE) {
        operation = "MemberRemove";
    } else if (change->op == CORE_MEMBER_PROMOTE) {
        operation = "MemberPromote";
    }
    buf_printf(&line, ",\"op\":\"Join/%s\",\"user\":\"\"", operation);
    audit_put(&line, "certificate", slice_cstr(change->certificate));
    audit_put(&line, "from", slice_cstr(change->from));
    audit_put(&line, "name", slice_cstr(change->name));
    audit_put(&line, "url", slice_cstr(change->peer_url));
    buf_printf(&line, ",\"target\":\"%" PRIx64 "\",\"result\":\"%s\"", change->member_id,
               change->is_applied ? "OK" : "Unknown");
    line_end(a, &line);
}

/* ---- lifecycle ---- */

static void check_file(struct audit *a, uint64_t now_ms)
{
    struct os_async_log_status status;
    os_async_log_get_status(a->file, &status);
    bool is_failing = status.is_failing || status.lost_lines > a->lost_lines;
    if (is_failing && now_ms >= a->next_warning_ms) {
        a->next_warning_ms = now_ms + WARNING_INTERVAL_MS;
        log_error("cannot write the audit log; lines are dropped or shortened. Check the file's "
                  "permissions and the free space and speed of its disk",
                  LOG_STR("path", a->options.path), LOG_STR("error", status.reason),
                  LOG_U64("lost-lines", status.lost_lines));
    }
    a->is_failing = is_failing;
    a->lost_lines = status.lost_lines;
}

static void on_tick(struct env_timer *t)
{
    struct audit *a = container_of(t, struct audit, timer);
    struct env *env = a->options.env;
    uint64_t now_ms = env_mono_ms(env);
    LIST_FOREACH (&a->detached, n) {
        struct record *r = container_of(n, struct record, node);
        if (now_ms - r->ended_ms >= TICK_MS) {
            write_unknown(a, r);
        }
    }
    if (++a->ticks % SUMMARY_TICKS == 0) {
        log_limit_report(&a->rejections, write_suppressed, a);
    }
    check_file(a, now_ms);
    audit_reopen(a);
    env->exec->ops->timer_start(env->exec, &a->timer, TICK_MS);
}

int audit_open(struct audit *a, const struct audit_options *options, struct buf *error)
{
    *a = (struct audit){
        .options = *options,
        .rejections = {.client_max = REJECTION_UNITS_PER_CLIENT, .total_max = REJECTION_UNITS},
        .timer.fire = on_tick,
    };
    map_init(&a->proposed);
    list_init(&a->detached);
    if (options->path[0] == 0) {
        return 0;
    }
    const struct os_async_log_options o = {.path = options->path,
                                           .file_bytes_max = options->file_bytes_max,
                                           .files_max = options->files_max,
                                           .queue_bytes_max = QUEUE_BYTES,
                                           .format_lost = put_lost};
    int err = os_async_log_open(&o, &a->file, error);
    if (err == 0 && error->len > 0) {
        log_warn("the audit log is not writable yet; dropped lines will be counted in it",
                 LOG_STR("path", options->path), LOG_STR("error", buf_cstr(error)));
    }
    return err;
}

void audit_start(struct audit *a, struct driver *driver, struct service *service)
{
    a->service = service;
    struct env_exec *exec = a->options.env->exec;
    if (a->file != NULL) {
        core_observe_applied(driver_core(driver), on_applied, a);
        exec->ops->timer_start(exec, &a->timer, TICK_MS);
    }
}

void audit_reopen(struct audit *a)
{
    if (a->file != NULL) {
        os_async_log_check(a->file);
    }
}

void audit_close(struct audit *a)
{
    struct env_exec *exec = a->options.env->exec;
    if (a->timer.is_active) {
        exec->ops->timer_stop(exec, &a->timer);
    }
    if (a->file != NULL) {
        detached_trim(a, 0);
        log_limit_report(&a->rejections, write_suppressed, a);
        os_async_log_close(a->file);
        a->file = NULL;
    }
    map_deinit(&a->proposed);
}
