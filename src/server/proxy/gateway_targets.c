/* SPDX-License-Identifier: Apache-2.0 */
#include "proxy/gateway_targets.h"

enum { ZERO_WEIGHT_ONE_IN = 100 };

void proxy_targets_add(struct proxy_targets *t, struct slice addr, uint16_t priority,
                       uint16_t weight)
{
    t->items = mem_realloc(t->items, (t->count + 1) * sizeof(*t->items));
    t->items[t->count++] = (struct proxy_target){
        .addr = mem_strndup(addr.data, addr.len), .priority = priority, .weight = weight};
}

void proxy_targets_deinit(struct proxy_targets *t)
{
    for (size_t i = 0; i < t->count; i++) {
        mem_free(t->items[i].addr);
    }
    mem_free(t->items);
    *t = (struct proxy_targets){0};
}

/* Summary of the eligible targets. */
struct candidates {
    uint16_t priority;
    uint32_t weight; /* sum of their weights */
    size_t zero_weight_count;
};

static bool is_eligible(const struct candidates *c, const struct proxy_target *t)
{
    return !t->is_inactive && t->priority == c->priority;
}

static bool candidates_find(const struct proxy_targets *t, struct candidates *out)
{
    uint32_t best = UINT32_MAX;
    for (size_t i = 0; i < t->count; i++) {
        if (!t->items[i].is_inactive && t->items[i].priority < best) {
            best = t->items[i].priority;
        }
    }
    *out = (struct candidates){.priority = (uint16_t)best};
    for (size_t i = 0; best != UINT32_MAX && i < t->count; i++) {
        if (is_eligible(out, &t->items[i])) {
            out->weight += t->items[i].weight;
            out->zero_weight_count += t->items[i].weight == 0;
        }
    }
    return best != UINT32_MAX;
}

static uint32_t random_below(struct env_rand *rand, uint32_t n)
{
    uint64_t drawn;
    rand->ops->fill(rand, &drawn, sizeof(drawn));
    return (uint32_t)(drawn % n);
}

/* Returns the next eligible target of weight 0. */
static struct proxy_target *pick_round_robin(struct proxy_targets *t, const struct candidates *c)
{
    for (;;) {
        struct proxy_target *target = &t->items[t->next++ % t->count];
        if (is_eligible(c, target) && target->weight == 0) {
            return target;
        }
    }
}

struct proxy_target *proxy_targets_pick(struct proxy_targets *t, struct env_rand *rand)
{
    struct candidates c;
    if (!candidates_find(t, &c)) {
        return NULL;
    }
    if (c.weight == 0 || (c.zero_weight_count > 0 && random_below(rand, ZERO_WEIGHT_ONE_IN) == 0)) {
        return pick_round_robin(t, &c);
    }
    uint32_t left = random_below(rand, c.weight);
    struct proxy_target *target = t->items;
    while (!is_eligible(&c, target) || left >= target->weight) {
        left -= is_eligible(&c, target) ? target->weight : 0;
        target++;
        ensure(target < t->items + t->count); /* left is below the sum of the weights */
    }
    return target;
}
