/* SPDX-License-Identifier: Apache-2.0 */
#include "bolt/bitmap.h"

#include <string.h>

#include "base/assert.h"
#include "base/buf.h"

enum { WORD_BITS = 64 };

void bitmap_deinit(struct bitmap *b)
{
    mem_free(b->words);
    *b = (struct bitmap){0};
}

void bitmap_reserve(struct bitmap *b, uint64_t count)
{
    size_t need = (size_t)(count / WORD_BITS + 1);
    if (need <= b->word_count) {
        return;
    }
    /* Reserve 50 % extra, because the high-water mark rises by a few pages per commit. */
    need += need / 2;
    b->words = mem_realloc(b->words, need * sizeof(*b->words));
    for (size_t i = b->word_count; i < need; i++) {
        b->words[i] = 0;
    }
    ensure(need > b->word_count);
    b->word_count = need;
}

void bitmap_copy(struct bitmap *b, const struct bitmap *from)
{
    ensure(b->words == NULL);
    if (from->word_count > 0) {
        b->words = mem_alloc(from->word_count * sizeof(*b->words));
        memcpy(b->words, from->words, from->word_count * sizeof(*b->words));
        b->word_count = from->word_count;
    }
}

void bitmap_union(struct bitmap *b, const struct bitmap *other)
{
    if (other->word_count > b->word_count) {
        bitmap_reserve(b, (uint64_t)other->word_count * WORD_BITS - 1);
    }
    for (size_t i = 0; i < other->word_count; i++) {
        b->words[i] |= other->words[i];
    }
}

void bitmap_subtract(struct bitmap *b, const struct bitmap *other)
{
    size_t count = other->word_count < b->word_count ? other->word_count : b->word_count;
    for (size_t i = 0; i < count; i++) {
        b->words[i] &= ~other->words[i];
    }
}

bool bitmap_get(const struct bitmap *b, uint64_t i)
{
    size_t w = (size_t)(i / WORD_BITS);
    return w < b->word_count && (b->words[w] >> (i % WORD_BITS) & 1) != 0;
}

void bitmap_set(struct bitmap *b, uint64_t i)
{
    size_t w = (size_t)(i / WORD_BITS);
    ensure(w < b->word_count);
    b->words[w] |= UINT64_C(1) << (i % WORD_BITS);
}

void bitmap_clear(struct bitmap *b, uint64_t i)
{
    size_t w = (size_t)(i / WORD_BITS);
    ensure(w < b->word_count);
    b->words[w] &= ~(UINT64_C(1) << (i % WORD_BITS));
}

/* Finds the first set bit if `flip` is 0, or the first clear bit if it is all ones. */
static uint64_t next_bit(const struct bitmap *b, uint64_t from, uint64_t limit, uint64_t flip)
{
    ensure(flip == 0 || flip == UINT64_MAX);
    while (from < limit) {
        size_t w = (size_t)(from / WORD_BITS);
        uint64_t word = (w < b->word_count ? b->words[w] : 0) ^ flip;
        word &= UINT64_MAX << (from % WORD_BITS);
        if (word != 0) {
            uint64_t at = (uint64_t)w * WORD_BITS + (uint64_t)__builtin_ctzll(word);
            return at < limit ? at : limit;
        }
        from = ((uint64_t)w + 1) * WORD_BITS;
    }
    return limit;
}

uint64_t bitmap_next_set(const struct bitmap *b, uint64_t from, uint64_t limit)
{
    return next_bit(b, from, limit, 0);
}

uint64_t bitmap_next_clear(const struct bitmap *b, uint64_t from, uint64_t limit)
{
    return next_bit(b, from, limit, UINT64_MAX);
}

uint64_t bitmap_run_start(const struct bitmap *b, uint64_t end)
{
    while (end > 0 && bitmap_get(b, end - 1)) {
        bool is_full = end % WORD_BITS == 0 && b->words[end / WORD_BITS - 1] == UINT64_MAX;
        end -= is_full ? WORD_BITS : 1;
    }
    return end;
}

uint64_t bitmap_count_below(const struct bitmap *b, uint64_t end)
{
    uint64_t count = 0;
    size_t whole = (size_t)(end / WORD_BITS);
    size_t len = whole < b->word_count ? whole : b->word_count;
    for (size_t w = 0; w < len; w++) {
        count += (uint64_t)__builtin_popcountll(b->words[w]);
    }
    if (whole < b->word_count && end % WORD_BITS != 0) {
        uint64_t rest = b->words[whole] & ~(UINT64_MAX << (end % WORD_BITS));
        count += (uint64_t)__builtin_popcountll(rest);
    }
    return count;
}

uint64_t bitmap_count_without(const struct bitmap *b, const struct bitmap *other)
{
    uint64_t count = 0;
    for (size_t w = 0; w < b->word_count; w++) {
        uint64_t excluded = w < other->word_count ? other->words[w] : 0;
        count += (uint64_t)__builtin_popcountll(b->words[w] & ~excluded);
    }
    return count;
}
