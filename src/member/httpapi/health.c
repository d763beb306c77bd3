/* SPDX-License-Identifier: Apache-2.0
 *
 * Serves /health, /livez and /readyz (client-api 6.1, 6.2).
 *
 * The results come from the table of conditions (health/conditions.def) and from an asynchronous
 * read of the store. etcd's checks always have a line in the output. Cairn's own checks have one
 * only while they fail, so a healthy member's responses are identical to etcd's.
 *
 * These requests need no credentials, and without a quorum a linearizable read waits for seconds.
 * Concurrent checks therefore share one read of each kind, so that they cannot fill the core's
 * request queue.
 */
#include <stdio.h>

#include "base/log.h"
#include "http/client_quota.h"
#include "httpapi/internal.h"

enum check_kind { CHECK_SERIALIZABLE, CHECK_LINEARIZABLE, CHECK_CONDITIONS };

struct check {
    const char *name;
    enum check_kind kind;
};

static const struct check livez_checks[] = {{"serializable_read", CHECK_SERIALIZABLE}};
static const struct check readyz_checks[] = {
    {"data_corruption", CHECK_CONDITIONS},
    {"serializable_read", CHECK_SERIALIZABLE},
    {"linearizable_read", CHECK_LINEARIZABLE},
    {"non_learner", CHECK_CONDITIONS},
};

enum {
    WAITERS_FAIR_SHARE_THRESHOLD = 1024
}; /* above this many, each client gets only its fair share */
enum { CHECKS_MAX = ARRAY_LEN(readyz_checks) + CONDITION_COUNT };

struct check_run {
    struct health_request *request;
    struct check check;
    bool is_cairn_only;    /* etcd has no such check */
    struct buf failure;    /* empty if the check passes */
    struct list_node node; /* in httpapi_probe.waiters while on_read is set */
    struct httpapi_probe *probe;
    void (*on_read)(struct check_run *run, int err);
};

/* One in-flight health request. */
struct health_request {
    struct httpapi *api;
    struct net_http_req *req; /* NULL after the client has disconnected */
    const char *type;         /* "livez", "readyz" */
    struct check_run runs[CHECKS_MAX];
    size_t count;
    size_t pending;
    bool is_verbose;
};

/* ---- shared reads ---- */

/* May free the health request. */
static void read_finish(struct check_run *run, int err)
{
    void (*on_read)(struct check_run * run, int err) = run->on_read;
    list_remove(&run->node);
    run->probe->waiter_count--;
    run->on_read = NULL;
    on_read(run, err);
}

static void on_probe_done(void *arg, int err)
{
    struct httpapi_probe *probe = arg;
    struct list done; /* a response can start the next pipelined request, which needs a new read */
    list_init(&done);
    list_splice_back(&done, &probe->waiters);
    probe->is_in_flight = false;
    while (!list_is_empty(&done)) {
        read_finish(LIST_ENTRY(list_first(&done), struct check_run, node), err);
    }
}

/* Calls on_read once, possibly before it returns. */
static void read_start(struct check_run *run, bool is_serializable,
                       void (*on_read)(struct check_run *run, int err))
{
    struct httpapi *api = run->request->api;
    struct httpapi_probe *probe =
        is_serializable ? &api->serializable_probe : &api->linearizable_probe;
    if (!is_serializable && probe->waiter_count >= WAITERS_FAIR_SHARE_THRESHOLD &&
        client_quota_exceeds_fair_share(net_http_quota(run->request->req), CLIENT_QUOTA_STREAMS,
                                        WAITERS_FAIR_SHARE_THRESHOLD)) {
        on_read(run, ERR_RPC_TOO_MANY_REQUESTS);
        return;
    }
    probe->waiter_count++;
    run->probe = probe;
    run->on_read = on_read;
    list_node_init(&run->node);
    list_push_back(&probe->waiters, &run->node);
    if (!probe->is_in_flight) {
        probe->is_in_flight = true;
        service_probe(api->o.service, is_serializable, on_probe_done, probe);
    }
}

/* ---- /health ---- */

static void health_respond(struct net_http_req *req, struct httpapi *api, const char *reason)
{
    if (reason == NULL) {
        metrics_add(api->o.metrics, METRIC_SERVER_HEALTH_SUCCESS, 1);
        httpapi_respond_text(req, 200, SLICE_LIT("{\"health\":\"true\",\"reason\":\"\"}"), false);
        return;
    }
    metrics_add(api->o.metrics, METRIC_SERVER_HEALTH_FAILURES, 1);
    struct buf out = BUF_INIT;
    buf_append_cstr(&out, "{\"health\":\"false\",\"reason\":");
    log_json_string(&out, reason, strlen(reason));
    buf_append_cstr(&out, "}\n");
    httpapi_respond_text(req, 503, buf_slice(&out), true);
    buf_deinit(&out);
}

static void on_health_read(struct check_run *run, int err)
{
    struct health_request *hr = run->request;
    if (hr->req != NULL && err != 0) {
        char reason[200];
        (void)snprintf(reason, sizeof(reason), "RANGE ERROR:%s", err_text(err));
        health_respond(hr->req, hr->api, reason);
    } else if (hr->req != NULL) {
        health_respond(hr->req, hr->api, NULL);
    }
    mem_free(hr);
}

/* kubeadm before 1.31 uses exactly this query as its liveness probe. */
static bool is_liveness_query(struct net_http_req *req)
{
    return httpapi_query_has(req, "serializable", "true") &&
           httpapi_query_has(req, "exclude", "NOSPACE");
}

static bool fails_health(struct net_http_req *req, enum condition_id id)
{
    const struct condition *c = &conditions[id];
    const char *exclude = c->alarm != NULL ? c->alarm : c->check;
    unsigned probe = !c->is_etcd && is_liveness_query(req) ? PROBE_LIVEZ : PROBE_HEALTH;
    if (id == CONDITION_NO_LEADER && httpapi_query_has(req, "serializable", "true")) {
        return false;
    }
    return (c->probes & probe) != 0 &&
           (exclude == NULL || !httpapi_query_has(req, "exclude", exclude));
}

/* Returns the reason of the first condition that fails this request, or NULL. */
static const char *health_reason(struct httpapi *api, struct net_http_req *req)
{
    struct condition_set set;
    service_conditions(api->o.service, &set);
    for (enum condition_id id = 0; id < CONDITION_COUNT; id++) {
        if (set.is_active[id] && fails_health(req, id)) {
            return conditions[id].reason;
        }
    }
    return NULL;
}

void httpapi_health(void *arg, struct net_http_req *req)
{
    struct httpapi *api = arg;
    if (httpapi_reject_non_get(req)) {
        return;
    }
    bool is_serializable = httpapi_query_has(req, "serializable", "true");
    const char *reason = health_reason(api, req);
    if (reason != NULL) {
        health_respond(req, api, reason);
        return;
    }
    struct health_request *hr = mem_zalloc(sizeof(*hr));
    hr->api = api;
    hr->req = req;
    net_http_set_user(req, hr);
    hr->runs[0].request = hr;
    hr->count = hr->pending = 1;
    read_start(&hr->runs[0], is_serializable, on_health_read);
}

void httpapi_health_on_gone(void *arg, struct net_http_req *req)
{
    (void)arg;
    struct health_request *hr = net_http_user(req);
    if (hr == NULL) {
        return;
    }
    hr->req = NULL;
    /* The last read frees the request, so the loop must not use it afterward. */
    for (size_t i = 0, left = hr->pending; left > 0 && i < hr->count; i++) {
        if (hr->runs[i].on_read != NULL) {
            left--;
            read_finish(&hr->runs[i], ERR_RPC_CONTEXT_CANCELED);
        }
    }
}

/* ---- /livez, /readyz ---- */

static void record_check_metrics(const struct health_request *hr, const struct check_run *run)
{
    if (run->is_cairn_only) {
        return; /* already reported by cairn_condition */
    }
    struct metrics *m = hr->api->o.metrics;
    bool is_ok = run->failure.len == 0;
    const char *state[] = {run->check.name, hr->type};
    const char *total[] = {run->check.name, is_ok ? "success" : "error", hr->type};
    metric_set(metrics_with(m, METRIC_SERVER_HEALTHCHECK, state), is_ok ? 1 : 0);
    metric_add(metrics_with(m, METRIC_SERVER_HEALTHCHECKS_TOTAL, total), 1);
}

static void checks_respond(struct health_request *hr)
{
    struct buf out = BUF_INIT;
    bool is_ok = true;
    for (size_t i = 0; i < hr->count; i++) {
        struct check_run *run = &hr->runs[i];
        record_check_metrics(hr, run);
        if (run->failure.len == 0) {
            buf_printf(&out, "[+]%s ok\n", run->check.name);
        } else {
            buf_printf(&out, "[-]%s failed: %s\n", run->check.name, buf_cstr(&run->failure));
            is_ok = false;
        }
        buf_deinit(&run->failure);
    }
    if (is_ok && !hr->is_verbose) {
        buf_clear(&out);
    }
    buf_append_cstr(&out, is_ok ? "ok\n" : "\n");
    if (hr->req != NULL) {
        httpapi_respond_text(hr->req, is_ok ? 200 : 503, buf_slice(&out),
                             true); /* always with nosniff */
    }
    buf_deinit(&out);
    mem_free(hr);
}

static void on_check_read(struct check_run *run, int err)
{
    if (err != 0) {
        buf_append_cstr(&run->failure, err_text(err));
    }
    if (--run->request->pending == 0) {
        checks_respond(run->request);
    }
}

/* Returns CHECK of /livez/CHECK or /readyz/CHECK, or an empty slice for all checks. */
static struct slice requested_check_name(const struct health_request *hr)
{
    struct slice path = net_http_path(hr->req);
    size_t prefix = 1 + strlen(hr->type);
    return path.len > prefix + 1 ? slice_skip(path, prefix + 1) : SLICE_NULL;
}

/* Returns false if the request names an unknown check. */
static bool checks_select(struct health_request *hr, const struct check *checks, size_t count)
{
    struct slice name = requested_check_name(hr);
    for (size_t i = 0; i < count; i++) {
        bool is_wanted = name.len > 0 ? slice_equal_cstr(name, checks[i].name)
                                      : !httpapi_query_has(hr->req, "exclude", checks[i].name);
        if (is_wanted) {
            hr->runs[hr->count++] = (struct check_run){.request = hr, .check = checks[i]};
        }
    }
    return name.len == 0 || hr->count > 0;
}

/* Returns the result line for a condition's check, or NULL if the request excludes that check. */
static struct check_run *check_find_or_add(struct health_request *hr, const char *name)
{
    for (size_t i = 0; i < hr->count; i++) {
        if (strcmp(hr->runs[i].check.name, name) == 0) {
            return &hr->runs[i];
        }
    }
    if (requested_check_name(hr).len > 0 || httpapi_query_has(hr->req, "exclude", name)) {
        return NULL;
    }
    ensure(hr->count < CHECKS_MAX);
    hr->runs[hr->count] =
        (struct check_run){.request = hr, .check = {name, CHECK_CONDITIONS}, .is_cairn_only = true};
    return &hr->runs[hr->count++];
}

static void checks_add_conditions(struct health_request *hr)
{
    unsigned probe = strcmp(hr->type, "livez") == 0 ? PROBE_LIVEZ : PROBE_READYZ;
    struct condition_set set;
    service_conditions(hr->api->o.service, &set);
    for (enum condition_id id = 0; id < CONDITION_COUNT; id++) {
        const struct condition *c = &conditions[id];
        bool fails = set.is_active[id] && (c->probes & probe) != 0;
        struct check_run *run = fails ? check_find_or_add(hr, c->check) : NULL;
        if (run == NULL || run->failure.len > 0) {
            continue;
        }
        if (c->check_text != NULL) {
            buf_append_cstr(&run->failure, c->check_text);
        } else {
            condition_text(&set, id, &run->failure);
        }
    }
}

static void check_start(struct check_run *run)
{
    if (run->check.kind != CHECK_CONDITIONS) {
        run->request->pending++;
        read_start(run, run->check.kind == CHECK_SERIALIZABLE, on_check_read);
    }
}

static void checks_handle(struct httpapi *api, struct net_http_req *req, const char *type,
                          const struct check *checks, size_t count)
{
    struct health_request *hr = mem_zalloc(sizeof(*hr));
    hr->api = api;
    hr->req = req;
    hr->type = type;
    hr->is_verbose = httpapi_query_has(req, "verbose", NULL);
    bool is_known = checks_select(hr, checks, count);
    if (!is_known || httpapi_reject_non_get(req)) {
        mem_free(hr);
        if (!is_known) {
            httpapi_respond_not_found(req);
        }
        return;
    }
    net_http_set_user(req, hr);
    checks_add_conditions(hr);
    hr->pending = 1; /* keeps the request alive during the loop */
    for (size_t i = 0; i < hr->count; i++) {
        check_start(&hr->runs[i]);
    }
    if (--hr->pending == 0) {
        checks_respond(hr);
    }
}

void httpapi_livez(void *arg, struct net_http_req *req)
{
    checks_handle(arg, req, "livez", livez_checks, ARRAY_LEN(livez_checks));
}

void httpapi_readyz(void *arg, struct net_http_req *req)
{
    checks_handle(arg, req, "readyz", readyz_checks, ARRAY_LEN(readyz_checks));
}
