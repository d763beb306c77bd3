/* SPDX-License-Identifier: Apache-2.0
 *
 * bolt/bitmap: one bit a page (64 KiB for a file of 2 GiB).  Pages beyond the words are clear.
 */
#ifndef BOLT_BITMAP_H
#define BOLT_BITMAP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct bitmap {
    uint64_t *words;
    size_t word_count;
};

void bitmap_deinit(struct bitmap *b);
/* Room for pages [0, count). */
void bitmap_reserve(struct bitmap *b, uint64_t count);
/* b, which is empty, becomes the same as from. */
void bitmap_copy(struct bitmap *b, const struct bitmap *from);
/* Those of more are set, too; none is any more. */
void bitmap_union(struct bitmap *b, const struct bitmap *other);
void bitmap_subtract(struct bitmap *b, const struct bitmap *other);
bool bitmap_get(const struct bitmap *b, uint64_t i);
void bitmap_set(struct bitmap *b, uint64_t i);
void bitmap_clear(struct bitmap *b, uint64_t i);
/* First set (clear) bit at or above from, at most limit. */
uint64_t bitmap_next_set(const struct bitmap *b, uint64_t from, uint64_t limit);
uint64_t bitmap_next_clear(const struct bitmap *b, uint64_t from, uint64_t limit);
/* Where the set bits right below end begin; end: there are none. */
uint64_t bitmap_run_start(const struct bitmap *b, uint64_t end);
/* Set bits below end. */
uint64_t bitmap_count_below(const struct bitmap *b, uint64_t end);
/* Those of b that are not set in other. */
uint64_t bitmap_count_without(const struct bitmap *b, const struct bitmap *other);

#endif
