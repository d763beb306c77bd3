/* SPDX-License-Identifier: Apache-2.0 */
#include "usage/usage.h"

#include "usage/key.h"

#define NS_PER_MS UINT64_C(1000000)
#define NS_PER_MINUTE (60000 * NS_PER_MS)

struct usage *usage_create(void)
{
    struct usage *u = mem_zalloc(sizeof(*u));
    sketch_init(&u->clients, USAGE_CLIENTS);
    sketch_init(&u->groups, USAGE_GROUPS);
    return u;
}

void usage_destroy(struct usage *u)
{
    sketch_deinit(&u->clients);
    sketch_deinit(&u->groups);
    mem_free(u);
}

/* Fast check whether `key` is in the connection's previous group. False means that a full lookup is
 * needed. An incomplete group matches only if one last path component follows. */
static bool is_same_group(const struct sketch_row *r, struct slice key)
{
    struct slice name = sketch_row_name(r);
    if (!slice_has_prefix(key, name)) {
        return false;
    }
    struct slice rest = slice_skip(key, name.len);
    return r->is_complete || (name.len > 1 && name.data[name.len - 1] == '/' && rest.len > 0 &&
                              memchr(rest.data, '/', rest.len) == NULL);
}

struct sketch_row *usage_group_row(struct usage *u, struct slice key, uint64_t *last_row_id)
{
    struct sketch_row *r = sketch_row_of(&u->groups, *last_row_id);
    bool is_complete;
    if (r != NULL && is_same_group(r, key)) {
        sketch_row_hit(r);
        return r;
    }
    r = sketch_find(&u->groups, usage_group(key, &is_complete));
    if (r != NULL) {
        r->is_complete = is_complete;
        *last_row_id = r->id;
    }
    return r;
}

/* ---- shared work ---- */

static void rows_share(struct sketch_row *rows, size_t count, double ns_each)
{
    for (size_t i = 0; i < count; i++) {
        if (rows[i].weight > 0) {
            rows[i].work.busy_ns += (uint64_t)(rows[i].weight * ns_each);
            rows[i].weight = 0;
        }
    }
}

static void minute_next(struct usage *u, uint64_t now_ns)
{
    u->minute_end_ns = now_ns + NS_PER_MINUTE;
    u->minute = (u->minute + 1) % USAGE_SLOW_MINUTES;
    u->minutes[u->minute].count = 0;
    u->slow_threshold_ns = 0;
}

void usage_share(struct usage *u, uint64_t now_ns, uint64_t loop_ns)
{
    uint64_t weight = 0, busy_ns = loop_ns - u->shared_ns;
    uint64_t common_ns = busy_ns > u->measured_ns ? busy_ns - u->measured_ns : 0;
    ensure(loop_ns >= u->shared_ns);
    for (size_t i = 0; i < USAGE_METHODS_MAX; i++) {
        weight += u->methods[i].weight;
    }
    double each = weight == 0 ? 0 : (double)common_ns / (double)weight;
    rows_share(u->methods, USAGE_METHODS_MAX, each);
    rows_share(u->clients.rows, u->clients.count, each);
    rows_share(u->groups.rows, u->groups.count, each);
    u->unattributed_ns += weight == 0 ? common_ns : 0;
    u->measured_ns = 0;
    u->shared_ns = loop_ns;
    u->share_at_ns = now_ns + USAGE_SHARE_MS * NS_PER_MS;
    if (now_ns >= u->minute_end_ns) {
        minute_next(u, now_ns);
    }
}

/* ---- slowest requests ---- */

static struct usage_slow *fastest(struct usage_minute *m)
{
    struct usage_slow *found = &m->slow[0];
    for (size_t i = 1; i < m->count; i++) {
        found = m->slow[i].took_ns < found->took_ns ? &m->slow[i] : found;
    }
    return found;
}

struct usage_slow *usage_slow_add(struct usage *u, uint64_t took_ns)
{
    struct usage_minute *m = &u->minutes[u->minute];
    struct usage_slow *one = m->count < USAGE_SLOW_MAX ? &m->slow[m->count++] : fastest(m);
    *one = (struct usage_slow){.took_ns = took_ns};
    u->slow_threshold_ns = m->count < USAGE_SLOW_MAX ? 0 : fastest(m)->took_ns;
    return one;
}
