/* SPDX-License-Identifier: Apache-2.0
 *
 * Per-iteration cache of an HTTP response body; see page_cache.h.
 */
#include "net/page_cache.h"

/* Allocated separately, because a deferred call cannot be canceled and may outlive the cache. */
struct net_cached_page {
    struct net_page_cache *cache; /* NULL: deinitialized */
    struct buf body;
};

static void page_expire(void *arg)
{
    struct net_cached_page *page = arg;
    if (page->cache != NULL) {
        page->cache->page = NULL;
    }
    buf_deinit(&page->body);
    mem_free(page);
}

struct buf *net_page_cache_get(struct net_page_cache *cache, struct env *env)
{
    if (cache->page == NULL) {
        cache->page = mem_alloc(sizeof(*cache->page));
        *cache->page = (struct net_cached_page){.cache = cache, .body = BUF_INIT};
        env->exec->ops->defer(env->exec, page_expire, cache->page);
    }
    return &cache->page->body;
}

void net_page_cache_deinit(struct net_page_cache *cache)
{
    if (cache->page != NULL) {
        cache->page->cache = NULL;
        cache->page = NULL;
    }
}
