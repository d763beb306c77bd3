/* SPDX-License-Identifier: Apache-2.0
 *
 * Growable bitmap with one bit per page (64 KiB for a 2 GiB file). A zeroed struct is empty. Bits
 * beyond the allocated words read as 0.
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

/* Frees the words and leaves `b` empty. */
void bitmap_deinit(struct bitmap *b);
/* Makes bits [0, count) writable. */
void bitmap_reserve(struct bitmap *b, uint64_t count);
/* Copies `from` to `b`, which must be empty. */
void bitmap_copy(struct bitmap *b, const struct bitmap *from);
/* Sets every bit that is set in `other`. */
void bitmap_union(struct bitmap *b, const struct bitmap *other);
/* Clears every bit that is set in `other`. */
void bitmap_subtract(struct bitmap *b, const struct bitmap *other);
/* Returns bit `i`. */
bool bitmap_get(const struct bitmap *b, uint64_t i);
/* Sets bit `i`, which must be reserved. */
void bitmap_set(struct bitmap *b, uint64_t i);
/* Clears bit `i`, which must be reserved. */
void bitmap_clear(struct bitmap *b, uint64_t i);
/* Returns the first set bit in [from, limit), or `limit`. */
uint64_t bitmap_next_set(const struct bitmap *b, uint64_t from, uint64_t limit);
/* Returns the first clear bit in [from, limit), or `limit`. */
uint64_t bitmap_next_clear(const struct bitmap *b, uint64_t from, uint64_t limit);
/* Returns the start of the run of set bits that ends just before `end`, or `end` if bit end - 1 is
 * clear. */
uint64_t bitmap_run_start(const struct bitmap *b, uint64_t end);
/* Counts the set bits below `end`. */
uint64_t bitmap_count_below(const struct bitmap *b, uint64_t end);
/* Counts the bits that are set in `b` but not in `other`. */
uint64_t bitmap_count_without(const struct bitmap *b, const struct bitmap *other);

#endif
