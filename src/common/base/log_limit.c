/* SPDX-License-Identifier: Apache-2.0 */
#include "base/log_limit.h"

#include <stdio.h>
#include <string.h>

/* Starts a new window. Keeps only the clients whose counts have not been reported yet. */
static void window_start(struct log_limit *l, uint64_t now_ms)
{
    size_t kept = 0;
    for (size_t i = 0; i < l->count; i++) {
        if (l->slots[i].suppressed > 0) {
            l->slots[kept] = l->slots[i];
            l->slots[kept++].lines = 0;
        }
    }
    l->count = kept;
    l->lines = l->other.lines = 0;
    l->window_end_ms = now_ms + LOG_LIMIT_WINDOW_MS;
}

static struct log_limit_slot *slot_of(struct log_limit *l, const char *address, struct slice user)
{
    struct log_limit_slot fresh = {0};
    const char *colon = strrchr(address, ':');
    size_t host_len = colon == NULL ? strlen(address) : (size_t)(colon - address);
    (void)snprintf(fresh.name, sizeof(fresh.name), "%.*s%s%.*s", (int)host_len, address,
                   user.len > 0 ? " " : "", (int)user.len,
                   user.len > 0 ? (const char *)user.data : "");
    for (size_t i = 0; i < l->count; i++) {
        if (strcmp(l->slots[i].name, fresh.name) == 0) {
            return &l->slots[i];
        }
    }
    if (l->count == LOG_LIMIT_CLIENTS) {
        return &l->other;
    }
    l->slots[l->count] = fresh;
    return &l->slots[l->count++];
}

bool log_limit_admit(struct log_limit *l, const char *address, struct slice user, uint32_t cost,
                     uint64_t now_ms)
{
    if (now_ms >= l->window_end_ms) {
        window_start(l, now_ms);
    }
    struct log_limit_slot *slot = slot_of(l, address, user);
    if (slot->lines > 0 && (slot->lines >= l->client_max || l->lines >= l->total_max)) {
        slot->suppressed++;
        return false;
    }
    slot->lines += cost;
    l->lines += cost;
    return true;
}

void log_limit_report(struct log_limit *l,
                      void (*on_client)(void *arg, const char *client, uint64_t lines), void *arg)
{
    for (size_t i = 0; i <= l->count; i++) {
        struct log_limit_slot *slot = i < l->count ? &l->slots[i] : &l->other;
        if (slot->suppressed > 0) {
            on_client(arg, i < l->count ? slot->name : "other", slot->suppressed);
            slot->suppressed = 0;
        }
    }
}
