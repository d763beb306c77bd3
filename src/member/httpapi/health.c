/* SPDX-License-Identifier: Apache-2.0
 *
 * httpapi/health: /health, /livez and /readyz (client-api 6.1, 6.2).
 *
 * The results come from the table of conditions (health/conditions.def) and from a read of the store,
 * which completes later. etcd's checks always have a line. Cairn's own checks have one only while they
 * fail, so a healthy member's responses are identical to etcd's.
 *
 * These requests need no credentials, and without a quorum a linearizable read waits for seconds. So
 * concurrent checks share one read of each kind, and cannot fill the core's request queue.
 */
#include <stdio.h>

#include "base/log.h"
#include "http/share.h"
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

enum { WAITERS_SHARED = 1024 }; /* above this many, each client gets only its fair share */
enum { CHECKS_MAX = ARRAY_LEN(readyz_checks) + CONDITION_COUNT };

struct check_run {
    struct page *page;
    struct check check;
    bool is_own;           /* etcd has no such check */
    struct buf text;       /* empty: ok */
    struct list_node node; /* in web_probe.waiters while on_read is set */
    struct web_probe *probe;
    void (*on_read)(struct check_run *run, int err);
};

/* One page under way. */
struct page {
    struct web *web;
    struct net_http_req *req; /* NULL: the client has gone */
    const char *type;         /* "livez", "readyz" */
    struct check_run runs[CHECKS_MAX];
    size_t count;
    size_t waiting;
    bool is_verbose;
};

/* ---- shared reads ---- */

/* May free the page. */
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
    struct web_probe *probe = arg;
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
    struct web *g = run->page->web;
    struct web_probe *probe = is_serializable ? &g->serializable_probe : &g->linearizable_probe;
    if (!is_serializable && probe->waiter_count >= WAITERS_SHARED &&
        http_share_has_most(net_http_share(run->page->req), HTTP_SHARE_STREAMS, WAITERS_SHARED)) {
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
        service_probe(g->o.service, is_serializable, on_probe_done, probe);
    }
}

/* ---- /health ---- */

static void health_body(struct net_http_req *req, struct web *g, const char *reason)
{
    if (reason == NULL) {
        metrics_add(g->o.metrics, METRIC_SERVER_HEALTH_SUCCESS, 1);
        web_text(req, 200, SLICE_LIT("{\"health\":\"true\",\"reason\":\"\"}"), false);
        return;
    }
    metrics_add(g->o.metrics, METRIC_SERVER_HEALTH_FAILURES, 1);
    struct buf out = BUF_INIT;
    buf_append_cstr(&out, "{\"health\":\"false\",\"reason\":");
    log_json_string(&out, reason, strlen(reason));
    buf_append_cstr(&out, "}\n");
    web_text(req, 503, buf_slice(&out), true);
    buf_deinit(&out);
}

static void health_probed(struct check_run *run, int err)
{
    struct page *p = run->page;
    if (p->req != NULL && err != 0) {
        char reason[200];
        (void)snprintf(reason, sizeof(reason), "RANGE ERROR:%s", err_text(err));
        health_body(p->req, p->web, reason);
    } else if (p->req != NULL) {
        health_body(p->req, p->web, NULL);
    }
    mem_free(p);
}

/* kubeadm before 1.31 uses exactly this query as its liveness probe. */
static bool is_liveness_query(struct net_http_req *req)
{
    return web_query_has(req, "serializable", "true") && web_query_has(req, "exclude", "NOSPACE");
}

static bool fails_health(struct net_http_req *req, enum condition_id id)
{
    const struct condition *c = &conditions[id];
    const char *exclude = c->is_etcd ? c->alarm : c->check;
    unsigned probe = !c->is_etcd && is_liveness_query(req) ? PROBE_LIVEZ : PROBE_HEALTH;
    if (id == CONDITION_NO_LEADER && web_query_has(req, "serializable", "true")) {
        return false;
    }
    return (c->probes & probe) != 0 && (exclude == NULL || !web_query_has(req, "exclude", exclude));
}

/* NULL: no condition fails this request. */
static const char *health_reason(struct web *g, struct net_http_req *req)
{
    struct condition_set set;
    service_conditions(g->o.service, &set);
    for (enum condition_id id = 0; id < CONDITION_COUNT; id++) {
        if (set.is_active[id] && fails_health(req, id)) {
            return conditions[id].reason;
        }
    }
    return NULL;
}

void web_health(void *arg, struct net_http_req *req)
{
    struct web *g = arg;
    if (web_get_only(req)) {
        return;
    }
    bool is_serializable = web_query_has(req, "serializable", "true");
    const char *reason = health_reason(g, req);
    if (reason != NULL) {
        health_body(req, g, reason);
        return;
    }
    struct page *p = mem_zalloc(sizeof(*p));
    p->web = g;
    p->req = req;
    net_http_set_user(req, p);
    p->runs[0].page = p;
    p->count = p->waiting = 1;
    read_start(&p->runs[0], is_serializable, health_probed);
}

void web_health_gone(void *arg, struct net_http_req *req)
{
    (void)arg;
    struct page *p = net_http_user(req);
    if (p == NULL) {
        return;
    }
    p->req = NULL;
    /* The last read frees the page, so the loop must not use it afterward. */
    for (size_t i = 0, left = p->waiting; left > 0 && i < p->count; i++) {
        if (p->runs[i].on_read != NULL) {
            left--;
            read_finish(&p->runs[i], ERR_RPC_CONTEXT_CANCELED);
        }
    }
}

/* ---- /livez, /readyz ---- */

static void count_check(const struct page *p, const struct check_run *run)
{
    if (run->is_own) {
        return; /* cairn_condition has it */
    }
    struct metrics *m = p->web->o.metrics;
    bool is_ok = run->text.len == 0;
    const char *state[] = {run->check.name, p->type};
    const char *total[] = {run->check.name, is_ok ? "success" : "error", p->type};
    metric_set(metrics_with(m, METRIC_SERVER_HEALTHCHECK, state), is_ok ? 1 : 0);
    metric_add(metrics_with(m, METRIC_SERVER_HEALTHCHECKS_TOTAL, total), 1);
}

static void page_write(struct page *p)
{
    struct buf out = BUF_INIT;
    bool is_ok = true;
    for (size_t i = 0; i < p->count; i++) {
        struct check_run *run = &p->runs[i];
        count_check(p, run);
        if (run->text.len == 0) {
            buf_printf(&out, "[+]%s ok\n", run->check.name);
        } else {
            buf_printf(&out, "[-]%s failed: %s\n", run->check.name, buf_cstr(&run->text));
            is_ok = false;
        }
        buf_deinit(&run->text);
    }
    if (is_ok && !p->is_verbose) {
        buf_clear(&out);
    }
    buf_append_cstr(&out, is_ok ? "ok\n" : "\n");
    if (p->req != NULL) {
        web_text(p->req, is_ok ? 200 : 503, buf_slice(&out), true); /* nosniff always */
    }
    buf_deinit(&out);
    mem_free(p);
}

static void check_probed(struct check_run *run, int err)
{
    if (err != 0) {
        buf_append_cstr(&run->text, err_text(err));
    }
    if (--run->page->waiting == 0) {
        page_write(run->page);
    }
}

/* The check named after the prefix; empty: all of them. */
static struct slice page_check_name(const struct page *p)
{
    struct slice path = net_http_path(p->req);
    size_t prefix = 1 + strlen(p->type);
    return path.len > prefix + 1 ? slice_skip(path, prefix + 1) : SLICE_NULL;
}

/* Returns false if the request names an unknown check. */
static bool page_select(struct page *p, const struct check *checks, size_t count)
{
    struct slice name = page_check_name(p);
    for (size_t i = 0; i < count; i++) {
        bool is_wanted = name.len > 0 ? slice_equal_cstr(name, checks[i].name)
                                      : !web_query_has(p->req, "exclude", checks[i].name);
        if (is_wanted) {
            p->runs[p->count++] = (struct check_run){.page = p, .check = checks[i]};
        }
    }
    return name.len == 0 || p->count > 0;
}

/* Finds or adds the line of a condition's check. NULL: the request does not want that check. */
static struct check_run *page_line(struct page *p, const char *name)
{
    for (size_t i = 0; i < p->count; i++) {
        if (strcmp(p->runs[i].check.name, name) == 0) {
            return &p->runs[i];
        }
    }
    if (page_check_name(p).len > 0 || web_query_has(p->req, "exclude", name)) {
        return NULL;
    }
    ensure(p->count < CHECKS_MAX);
    p->runs[p->count] =
        (struct check_run){.page = p, .check = {name, CHECK_CONDITIONS}, .is_own = true};
    return &p->runs[p->count++];
}

static void page_add_conditions(struct page *p)
{
    unsigned probe = strcmp(p->type, "livez") == 0 ? PROBE_LIVEZ : PROBE_READYZ;
    struct condition_set set;
    service_conditions(p->web->o.service, &set);
    for (enum condition_id id = 0; id < CONDITION_COUNT; id++) {
        const struct condition *c = &conditions[id];
        bool fails = set.is_active[id] && (c->probes & probe) != 0;
        struct check_run *run = fails ? page_line(p, c->check) : NULL;
        if (run == NULL || run->text.len > 0) {
            continue;
        }
        if (c->check_text != NULL) {
            buf_append_cstr(&run->text, c->check_text);
        } else {
            condition_text(&set, id, &run->text);
        }
    }
}

static void check_start(struct check_run *run)
{
    if (run->check.kind != CHECK_CONDITIONS) {
        run->page->waiting++;
        read_start(run, run->check.kind == CHECK_SERIALIZABLE, check_probed);
    }
}

static void checks_page(struct web *g, struct net_http_req *req, const char *type,
                        const struct check *checks, size_t count)
{
    struct page *p = mem_zalloc(sizeof(*p));
    p->web = g;
    p->req = req;
    p->type = type;
    p->is_verbose = web_query_has(req, "verbose", NULL);
    bool is_known = page_select(p, checks, count);
    if (!is_known || web_get_only(req)) {
        mem_free(p);
        if (!is_known) {
            web_not_found(req);
        }
        return;
    }
    net_http_set_user(req, p);
    page_add_conditions(p);
    p->waiting = 1; /* this loop */
    for (size_t i = 0; i < p->count; i++) {
        check_start(&p->runs[i]);
    }
    if (--p->waiting == 0) {
        page_write(p);
    }
}

void web_livez(void *arg, struct net_http_req *req)
{
    checks_page(arg, req, "livez", livez_checks, ARRAY_LEN(livez_checks));
}

void web_readyz(void *arg, struct net_http_req *req)
{
    checks_page(arg, req, "readyz", readyz_checks, ARRAY_LEN(readyz_checks));
}
