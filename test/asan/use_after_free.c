/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes to freed memory after the next allocation, for use_after_free_test.py.
 *
 * usage: use_after_free pool|arena
 */
#include "base/arena.h"
#include "base/pool.h"

int main(int argc, char **argv)
{
    struct pool *pool = pool_create();
    struct arena arena;
    arena_init(&arena, 0);
    char *from_pool = pool_alloc(pool, 100), *from_arena = arena_alloc(&arena, 100);
    pool_free(pool, from_pool);
    arena_reset(&arena);
    ensure(pool_alloc(pool, 100) != arena_alloc(&arena, 100));
    *(strcmp(argv[argc - 1], "pool") == 0 ? from_pool : from_arena) = 1;
    return 0;
}
