/* SPDX-License-Identifier: Apache-2.0
 *
 * Per-iteration cache of an HTTP response body; see response_cache.h.
 */
#include "net/response_cache.h"

/* Allocated separately, because a deferred call cannot be canceled and may outlive the cache. */
struct net_cached_response {
    struct net_response_cache *cache; /* NULL: deinitialized */
    struct buf body;
};

static void response_expire(void *arg)
{
    struct net_cached_response *response = arg;
    if (response->cache != NULL) {
        response->cache->response = NULL;
    }
    buf_deinit(&response->body);
    mem_free(response);
}

struct buf *net_response_cache_get(struct net_response_cache *cache, struct env *env)
{
    if (cache->response == NULL) {
        cache->response = mem_alloc(sizeof(*cache->response));
        *cache->response = (struct net_cached_response){.cache = cache, .body = BUF_INIT};
        env->exec->ops->defer(env->exec, response_expire, cache->response);
    }
    return &cache->response->body;
}

void net_response_cache_deinit(struct net_response_cache *cache)
{
    if (cache->response != NULL) {
        cache->response->cache = NULL;
        cache->response = NULL;
    }
}
