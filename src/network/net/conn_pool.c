/* SPDX-License-Identifier: Apache-2.0
 *
 * Pool of keep-alive HTTP connections.
 *
 *     acquire --> in use --release--> idle --acquire--> in use ...
 *                   `--close            `--closed by the peer, or after IDLE_MS
 *
 * The idle list is ordered oldest first. Client events are forwarded only while a connection is in
 * use.
 */
#include "net/conn_pool.h"

#include "base/limits.h"
#include "base/list.h"

enum { TICK_MS = 500, IDLE_MS = 2000 }; /* below the 5 s after which Go listeners close */

struct net_conn_pool {
    struct env *env;
    struct list idle;
    size_t idle_count;
    size_t in_use;
    bool is_stopped;
    struct env_timer timer; /* runs while there are idle connections */
};

struct net_pooled_conn {
    struct list_node node; /* in pool->idle */
    struct net_conn_pool *pool;
    struct net_http_client *client;
    char *url;
    const struct net_http_client_events *events; /* NULL: idle */
    void *arg;
    uint64_t idle_since_ms;
    bool is_reused;
};

static void conn_free(struct net_pooled_conn *c)
{
    net_http_client_destroy(c->client);
    mem_free(c->url);
    mem_free(c);
}

static void idle_close(struct net_pooled_conn *c)
{
    list_remove(&c->node);
    c->pool->idle_count--;
    conn_free(c);
}

/* ---- event forwarding ---- */

static void on_response(void *arg, const struct h1_head *head)
{
    struct net_pooled_conn *c = arg;
    if (c->events != NULL) {
        c->events->on_response(c->arg, head);
    }
}

static void on_body(void *arg, struct slice bytes)
{
    struct net_pooled_conn *c = arg;
    if (c->events != NULL) {
        c->events->on_body(c->arg, bytes);
    }
}

static void on_end(void *arg)
{
    struct net_pooled_conn *c = arg;
    if (c->events != NULL) {
        c->events->on_end(c->arg);
    }
}

static void on_down(void *arg, int err)
{
    struct net_pooled_conn *c = arg;
    if (c->events != NULL) {
        c->events->on_down(c->arg, err);
    } else {
        idle_close(c);
    }
}

static const struct net_http_client_events pool_events = {
    .on_response = on_response,
    .on_body = on_body,
    .on_end = on_end,
    .on_down = on_down,
};

/* ---- idle connections ---- */

static void timer_start(struct net_conn_pool *pool)
{
    pool->env->exec->ops->timer_start(pool->env->exec, &pool->timer, TICK_MS);
}

static void tick(struct env_timer *timer)
{
    struct net_conn_pool *pool = container_of(timer, struct net_conn_pool, timer);
    uint64_t now = env_mono_ms(pool->env);
    LIST_FOREACH (&pool->idle, n) {
        struct net_pooled_conn *c = LIST_ENTRY(n, struct net_pooled_conn, node);
        if (now - c->idle_since_ms >= IDLE_MS) {
            idle_close(c);
        }
    }
    if (pool->idle_count > 0) {
        timer_start(pool);
    }
}

/* Removes and returns the newest matching connection, which is the least likely to be stale. */
static struct net_pooled_conn *idle_find(struct net_conn_pool *pool, const char *url)
{
    struct net_pooled_conn *found = NULL;
    LIST_FOREACH (&pool->idle, n) {
        struct net_pooled_conn *c = LIST_ENTRY(n, struct net_pooled_conn, node);
        if (strcmp(c->url, url) == 0 && net_http_client_can_begin(c->client)) {
            found = c;
        }
    }
    if (found != NULL) {
        list_remove(&found->node);
        pool->idle_count--;
    }
    return found;
}

/* ---- acquire and release ---- */

int net_pooled_conn_acquire(struct net_conn_pool *pool, const struct net_pooled_conn_options *opts,
                            struct net_pooled_conn **out)
{
    struct net_pooled_conn *c = NULL;
    if (pool != NULL && !opts->must_be_new) {
        c = idle_find(pool, opts->url);
    }
    if (c == NULL) {
        c = mem_zalloc(sizeof(*c));
        c->pool = pool;
        int err = net_http_client_dial(opts->env, opts->tls, opts->url, opts->timeout_ms,
                                       &pool_events, c, &c->client);
        if (err != 0) {
            mem_free(c);
            return err;
        }
        c->url = mem_strdup(opts->url);
    }
    c->events = opts->events;
    c->arg = opts->arg;
    if (pool != NULL) {
        pool->in_use++;
    }
    *out = c;
    return 0;
}

struct net_http_client *net_pooled_conn_client(struct net_pooled_conn *c)
{
    return c->client;
}

bool net_pooled_conn_is_reused(const struct net_pooled_conn *c)
{
    return c->is_reused;
}

void net_pooled_conn_close(struct net_pooled_conn *c)
{
    if (c == NULL) {
        return;
    }
    if (c->pool != NULL) {
        ensure(c->pool->in_use > 0);
        c->pool->in_use--;
    }
    conn_free(c);
}

void net_pooled_conn_release(struct net_pooled_conn *c)
{
    struct net_conn_pool *pool = c->pool;
    if (pool == NULL || pool->is_stopped || !net_http_client_can_begin(c->client) ||
        pool->idle_count == LIMIT_HTTP_IDLE_CONNS) {
        net_pooled_conn_close(c);
        return;
    }
    ensure(pool->in_use > 0);
    pool->in_use--;
    c->events = NULL;
    c->arg = NULL;
    c->is_reused = true;
    c->idle_since_ms = env_mono_ms(pool->env);
    list_push_back(&pool->idle, &c->node);
    if (pool->idle_count++ == 0) {
        timer_start(pool);
    }
}

/* ---- lifecycle ---- */

struct net_conn_pool *net_conn_pool_create(struct env *env)
{
    struct net_conn_pool *pool = mem_zalloc(sizeof(*pool));
    pool->env = env;
    pool->timer.fire = tick;
    list_init(&pool->idle);
    return pool;
}

void net_conn_pool_stop(struct net_conn_pool *pool)
{
    pool->is_stopped = true;
    while (!list_is_empty(&pool->idle)) {
        idle_close(LIST_ENTRY(list_first(&pool->idle), struct net_pooled_conn, node));
    }
    pool->env->exec->ops->timer_stop(pool->env->exec, &pool->timer);
}

void net_conn_pool_destroy(struct net_conn_pool *pool)
{
    if (pool != NULL) {
        ensure(pool->in_use == 0 && pool->is_stopped);
        mem_free(pool);
    }
}
