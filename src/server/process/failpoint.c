/* SPDX-License-Identifier: Apache-2.0 */
#include "process/failpoint.h"

#include "base/bytes.h"
#include "base/err.h"
#include "base/gocompat.h"
#include "base/log.h"
#include "os/failpoint.h"
#include "os/os.h"
#include "net/server.h"

static const char COUNT[] = "/count";
static const char MANY[] = "failpoints";

/* A PUT that has been acknowledged but has not taken effect yet. */
struct arming {
    struct list_node node;
    struct buf name;
    struct buf terms;
};

struct failpoint_server {
    struct os_failpoints *points;
    const char *addr; /* NULL: no HTTP server */
    struct os_thread *thread;
    /* Owned by the server's thread. */
    struct env *env;
    struct net_server *net;
    struct net_http_handler handler;
    struct list armings;
};

/* ---- responses ---- */

static void respond(struct net_http_req *req, int status, const struct buf *body)
{
    static const struct net_http_header plain[] = {
        {"Content-Type", {(const uint8_t *)"text/plain; charset=utf-8", 25}},
        {"X-Content-Type-Options", {(const uint8_t *)"nosniff", 7}},
    };
    net_http_respond(req, status, plain, status < 400 ? 1 : 2, buf_slice(body));
}

static void respond_empty(struct net_http_req *req)
{
    net_http_respond(req, 204, NULL, 0, SLICE_NULL);
}

PRINTF_LIKE(3, 4)
static void respond_error(struct net_http_req *req, int status, const char *fmt, ...)
{
    struct buf text = BUF_INIT;
    va_list ap;
    va_start(ap, fmt);
    buf_vprintf(&text, fmt, ap);
    va_end(ap);
    buf_append_byte(&text, '\n');
    respond(req, status, &text);
    buf_deinit(&text);
}

/* ---- GET ---- */

static void list_all(struct failpoint_server *s, struct net_http_req *req)
{
    struct buf out = BUF_INIT;
    for (enum failpoint i = 0; i < FAILPOINT_COUNT; i++) {
        uint64_t count;
        buf_printf(&out, "%s=", failpoint_name(i));
        (void)!os_failpoint_get(s->points, slice_cstr(failpoint_name(i)), &out, &count);
        buf_append_byte(&out, '\n');
    }
    respond(req, 200, &out);
    buf_deinit(&out);
}

static bool strip_count_suffix(struct slice *name)
{
    size_t len = sizeof(COUNT) - 1;
    if (name->len < len || memcmp(name->data + name->len - len, COUNT, len) != 0) {
        return false;
    }
    name->len -= len;
    return true;
}

static void get_one(struct failpoint_server *s, struct net_http_req *req, struct slice name)
{
    struct buf out = BUF_INIT;
    uint64_t count = 0;
    bool wants_count = strip_count_suffix(&name);
    int err = os_failpoint_get(s->points, name, &out, &count);
    if (err != 0) {
        bool is_disabled_count = wants_count && err == ERR_AGAIN;
        respond_error(req, is_disabled_count ? 500 : 404, "failed to GET: %s",
                      os_failpoint_error_text(err));
    } else if (wants_count) {
        buf_clear(&out);
        buf_printf(&out, "%llu", (unsigned long long)count);
        respond(req, 200, &out);
    } else {
        buf_append_byte(&out, '\n');
        respond(req, 200, &out);
    }
    buf_deinit(&out);
}

/* ---- PUT ---- */

static int check_one(void *arg, struct slice name, struct slice terms)
{
    (void)arg;
    return os_failpoint_check(name, terms);
}

static int arm_one(void *arg, struct slice name, struct slice terms)
{
    const struct failpoint_server *s = arg;
    return os_failpoint_arm(s->points, name, terms);
}

static int for_each_term(struct failpoint_server *s, struct slice name, struct slice terms,
                         int (*fn)(void *arg, struct slice name, struct slice terms),
                         struct slice *out_bad)
{
    *out_bad = SLICE_NULL;
    return slice_equal_cstr(name, MANY) ? os_failpoints_each(terms, fn, s, out_bad)
                                        : fn(s, name, terms);
}

static void arming_free(struct arming *a)
{
    buf_deinit(&a->name);
    buf_deinit(&a->terms);
    mem_free(a);
}

/* Deferred, so that it runs after this iteration's responses are written. */
static void arm_pending(void *arg)
{
    struct failpoint_server *s = arg;
    LIST_FOREACH (&s->armings, n) {
        struct arming *a = LIST_ENTRY(n, struct arming, node);
        struct slice bad;
        list_remove(n);
        int err = for_each_term(s, buf_slice(&a->name), buf_slice(&a->terms), arm_one, &bad);
        ensure(err == 0); /* validated by put */
        arming_free(a);
    }
}

static void put(struct failpoint_server *s, struct net_http_req *req, struct slice name)
{
    struct slice terms = net_http_body(req), bad;
    int err = for_each_term(s, name, terms, check_one, &bad);
    if (err != 0 && bad.data != NULL) {
        struct buf quoted = BUF_INIT;
        gocompat_quote(&quoted, bad);
        respond_error(req, 400, "fail to parse failpoint: bad failpoint %s", buf_cstr(&quoted));
        buf_deinit(&quoted);
        return;
    }
    if (err != 0) {
        respond_error(req, 400, "fail to set failpoint: %s", os_failpoint_error_text(err));
        return;
    }
    struct arming *a = mem_zalloc(sizeof(*a));
    buf_append_slice(&a->name, name);
    buf_append_slice(&a->terms, terms);
    list_push_back(&s->armings, &a->node);
    respond_empty(req);
    s->env->exec->ops->defer(s->env->exec, arm_pending, s);
}

/* ---- HTTP server ---- */

static void disarm(struct failpoint_server *s, struct net_http_req *req, struct slice name)
{
    int err = os_failpoint_disarm(s->points, name);
    if (err != 0) {
        respond_error(req, 400, "failed to delete failpoint %s", os_failpoint_error_text(err));
        return;
    }
    respond_empty(req);
}

static void on_request(void *arg, struct net_http_req *req)
{
    struct failpoint_server *s = arg;
    struct slice method = net_http_method(req);
    struct slice name = slice_skip(net_http_path(req), 1); /* the prefix "/" has matched */
    if (slice_equal_cstr(method, "GET") && name.len == 0) {
        list_all(s, req);
    } else if (slice_equal_cstr(method, "GET")) {
        get_one(s, req, name);
    } else if (slice_equal_cstr(method, "PUT")) {
        put(s, req, name);
    } else if (slice_equal_cstr(method, "DELETE")) {
        disarm(s, req, name);
    } else {
        respond_error(req, 405, "Method not allowed");
    }
}

static int thread_setup(void *arg, struct env *env)
{
    struct failpoint_server *s = arg;
    const struct net_server_options o = {.env = env};
    const struct net_listen_options lo = {
        .accept = NET_ACCEPT_HTTP,
        .has_plain = true,
        .handlers = &s->handler,
        .handler_count = 1,
    };
    struct net_listener *listener;
    s->env = env;
    s->handler = (struct net_http_handler){
        .prefix = "/", .buffers_body = true, .on_request = on_request, .arg = s};
    list_init(&s->armings);
    s->net = net_server_create(&o);
    int err = net_server_listen(s->net, s->addr, &lo, &listener);
    if (err != 0) {
        net_server_destroy(s->net);
        return err;
    }
    log_warn("serving failpoints; use this only for testing",
             LOG_STR("address", net_listener_name(listener)));
    return 0;
}

static void on_stopped(void *arg)
{
    const struct failpoint_server *s = arg;
    os_loop_stop(s->env);
}

static void thread_teardown(void *arg)
{
    struct failpoint_server *s = arg;
    net_server_stop(s->net, 0, on_stopped, s);
    os_loop_run(s->env);
    net_server_destroy(s->net);
}

/* ---- lifecycle ---- */

static int arm_or_log(void *arg, struct slice name, struct slice terms)
{
    int err = arm_one(arg, name, terms);
    if (err != 0) {
        log_error("failed to enable a failpoint", LOG_SLICE("name", name),
                  LOG_SLICE("terms", terms), LOG_STR("error", os_failpoint_error_text(err)));
    }
    return 0; /* as in gofail, the other failpoints are still armed */
}

static int arm_initial(struct failpoint_server *s, const char *armed, struct buf *error)
{
    struct slice bad = SLICE_NULL;
    int err = os_failpoints_each(slice_cstr(armed), arm_or_log, s, &bad);
    if (err != 0) {
        buf_append_cstr(error, "GOFAIL_FAILPOINTS: bad failpoint ");
        gocompat_quote(error, bad);
    }
    return err;
}

static int serve(struct failpoint_server *s, struct buf *error)
{
    const struct os_thread_options o = {
        .name = "cairn-fail", .setup = thread_setup, .teardown = thread_teardown, .arg = s};
    int err = os_thread_start(&o, &s->thread);
    if (err != 0) {
        buf_printf(error, "GOFAIL_HTTP: listen %s: ", s->addr);
        os_append_errno(error);
    }
    return err;
}

int failpoint_open(struct env *env, struct failpoint_server **out, struct buf *error)
{
    const char *armed = os_getenv("GOFAIL_FAILPOINTS");
    const char *addr = os_getenv("GOFAIL_HTTP");
    bool has_armed = armed != NULL && armed[0] != 0;
    bool has_port = addr != NULL && addr[0] != 0;
    *out = NULL;
    if (!has_armed && !has_port) {
        return 0;
    }
    uint8_t seed[8];
    env->rand->ops->fill(env->rand, seed, sizeof(seed));
    struct failpoint_server *s = mem_zalloc(sizeof(*s));
    s->points = os_failpoints_create(load_le64(seed));
    s->addr = addr;
    int err = has_armed ? arm_initial(s, armed, error) : 0;
    if (err == 0 && has_port) {
        err = serve(s, error);
    }
    if (err != 0) {
        failpoint_close(s);
        return err;
    }
    *out = s;
    return 0;
}

void failpoint_close(struct failpoint_server *s)
{
    if (s == NULL) {
        return;
    }
    if (s->thread != NULL) {
        os_thread_join(s->thread);
    }
    os_failpoints_destroy(s->points);
    mem_free(s);
}
