/* SPDX-License-Identifier: Apache-2.0
 *
 * Caches an expensive HTTP response body for one iteration of the event loop.
 *
 * A 30-byte request can cost a millisecond of rendering, and one iteration can read thousands of
 * such requests. They are concurrent, so they share one rendering.
 */
#ifndef NET_RESPONSE_CACHE_H
#define NET_RESPONSE_CACHE_H

#include "base/buf.h"
#include "env/env.h"

struct net_cached_response;

/* A zeroed struct is an empty cache. It must not move while it is in use. */
struct net_response_cache {
    struct net_cached_response *response; /* NULL: not requested in this iteration */
};

/* Returns the body for the current iteration. If it is empty, the caller renders the body into it.
 * The cache owns the buffer and frees it at the end of the iteration. Never fails.
 * Thread: the loop of `env`. */
struct buf *net_response_cache_get(struct net_response_cache *cache, struct env *env);

/* Must be called before the memory of `cache` is freed. Thread: the same loop. */
void net_response_cache_deinit(struct net_response_cache *cache);

#endif
