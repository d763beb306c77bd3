/* SPDX-License-Identifier: Apache-2.0
 *
 * Pool of idle keep-alive HTTP connections.
 *
 * An entry leaves the pool when it is taken, when its timer fires, or when the server closes the
 * connection. Invariant: `count` is the length of `idle` and at most `idle_max`.
 */
#include "net/conn_pool.h"

#include "base/hash.h"
#include "base/list.h"

struct net_conn_pool {
    struct env *env;
    struct list idle; /* newest first: the least likely to be stale */
    size_t count;
    size_t idle_max; /* 0 after net_conn_pool_stop */
    uint64_t idle_ms;
    uint64_t dial_key_hash, next_dial_ms; /* of the last admitted new connection */
};

struct entry {
    struct list_node node; /* in pool->idle */
    struct net_conn_pool *pool;
    struct net_http_client *client;
    char *key;
    uint64_t expires_ms;
    struct env_timer timer; /* fires at expires_ms */
};

/* Frees the entry and returns its connection. */
static struct net_http_client *entry_remove(struct entry *e)
{
    struct net_http_client *client = e->client;
    struct env_exec *exec = e->pool->env->exec;
    ensure(e->pool->count > 0);
    exec->ops->timer_stop(exec, &e->timer);
    list_remove(&e->node);
    e->pool->count--;
    mem_free(e->key);
    mem_free(e);
    return client;
}

static void on_expired(struct env_timer *timer)
{
    net_http_client_destroy(entry_remove(container_of(timer, struct entry, timer)));
}

static void on_down(void *arg, int err)
{
    (void)err;
    net_http_client_destroy(entry_remove(arg));
}

static const struct net_http_client_events idle_events = {.on_down = on_down};

struct net_conn_pool *net_conn_pool_create(struct env *env, size_t idle_max, uint64_t idle_ms)
{
    struct net_conn_pool *pool = mem_zalloc(sizeof(*pool));
    *pool = (struct net_conn_pool){.env = env, .idle_max = idle_max, .idle_ms = idle_ms};
    list_init(&pool->idle);
    return pool;
}

void net_conn_pool_stop(struct net_conn_pool *pool)
{
    if (pool == NULL) {
        return;
    }
    pool->idle_max = 0;
    LIST_FOREACH (&pool->idle, n) {
        net_http_client_destroy(entry_remove(LIST_ENTRY(n, struct entry, node)));
    }
}

void net_conn_pool_destroy(struct net_conn_pool *pool)
{
    net_conn_pool_stop(pool);
    mem_free(pool);
}

static struct entry *entry_find(struct net_conn_pool *pool, const char *key)
{
    LIST_FOREACH (&pool->idle, n) {
        struct entry *e = LIST_ENTRY(n, struct entry, node);
        /* The timer can be overdue, because a command-line tool does not run its loop between
         * calls. */
        if (strcmp(e->key, key) == 0 && env_mono_ms(pool->env) < e->expires_ms &&
            net_http_client_can_begin(e->client)) {
            return e;
        }
    }
    return NULL;
}

bool net_conn_pool_admit(struct net_conn_pool *pool, const char *key)
{
    if (pool == NULL || entry_find(pool, key) != NULL) {
        return true;
    }
    uint64_t hash = fnv1a64(key, strlen(key)), now_ms = env_mono_ms(pool->env);
    if (hash == pool->dial_key_hash && now_ms < pool->next_dial_ms) {
        return false;
    }
    pool->dial_key_hash = hash;
    pool->next_dial_ms = now_ms + NET_DIAL_INTERVAL_MS;
    return true;
}

struct net_http_client *net_conn_pool_take(struct net_conn_pool *pool, const char *key,
                                           const struct net_http_client_events *events, void *arg)
{
    struct entry *e = pool == NULL ? NULL : entry_find(pool, key);
    if (e == NULL) {
        return NULL;
    }
    net_http_client_set_events(e->client, events, arg);
    return entry_remove(e);
}

void net_conn_pool_put(struct net_conn_pool *pool, const char *key, struct net_http_client *client)
{
    if (pool == NULL || pool->count >= pool->idle_max || !net_http_client_can_begin(client)) {
        net_http_client_destroy(client);
        return;
    }
    struct entry *e = mem_zalloc(sizeof(*e));
    e->pool = pool;
    e->client = client;
    e->key = mem_strdup(key);
    e->expires_ms = env_mono_ms(pool->env) + pool->idle_ms;
    e->timer.fire = on_expired;
    pool->env->exec->ops->timer_start(pool->env->exec, &e->timer, pool->idle_ms);
    net_http_client_set_events(client, &idle_events, e);
    list_push_front(&pool->idle, &e->node);
    pool->count++;
}
