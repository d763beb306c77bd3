/* SPDX-License-Identifier: Apache-2.0 */
#include "bolt/readers.h"

#include <string.h>

#include "base/array.h"
#include "base/assert.h"
#include "base/buf.h"

void readers_deinit(struct readers *r)
{
    mem_free(r->items);
    *r = (struct readers){0};
}

/* Returns the index of the first entry whose txid is >= `txid`. */
static size_t find(const struct readers *r, uint64_t txid)
{
    size_t i = r->len;
    while (i > 0 && r->items[i - 1].txid >= txid) {
        i--;
    }
    return i;
}

void readers_add(struct readers *r, uint64_t txid, uint64_t hwm)
{
    size_t i = find(r, txid);
    if (i < r->len && r->items[i].txid == txid) {
        r->items[i].count++;
        return;
    }
    ARRAY_RESERVE(r->items, r->len, r->cap, 8);
    memmove(r->items + i + 1, r->items + i, (r->len - i) * sizeof(*r->items));
    r->items[i] = (struct reader){.txid = txid, .hwm = hwm, .count = 1};
    r->len++;
}

void readers_remove(struct readers *r, uint64_t txid)
{
    size_t i = find(r, txid);
    ensure(i < r->len);
    ensure(r->items[i].txid == txid);
    ensure(r->items[i].count > 0);
    if (--r->items[i].count == 0) {
        r->len--;
        memmove(r->items + i, r->items + i + 1, (r->len - i) * sizeof(*r->items));
    }
}

uint64_t readers_hwm(const struct readers *r)
{
    uint64_t hwm = 0;
    for (size_t i = 0; i < r->len; i++) {
        hwm = r->items[i].hwm > hwm ? r->items[i].hwm : hwm;
    }
    return hwm;
}

uint32_t readers_open(const struct readers *r)
{
    uint32_t n = 0;
    for (size_t i = 0; i < r->len; i++) {
        n += r->items[i].count;
    }
    return n;
}
