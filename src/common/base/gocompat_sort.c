/* SPDX-License-Identifier: Apache-2.0
 *
 * Pattern-defeating quicksort (pdqsort; Orson Peters, arXiv:2106.05123) with Go's parameters.
 *
 * Every constant and every swap in this file determines the final order of equal items, and that
 * order is replicated state. Do not tune anything. All ranges are half-open.
 */
#include "base/gocompat.h"

enum {
    INSERTION_SORT_MAX = 12, /* longer ranges are partitioned */
    LONG_RANGE_MIN = 50,     /* from this length: nine pivot samples, and repairs by insertion */
    REPAIRS_MAX = 5,
    DESCENDING_INVERSIONS = 12, /* all three comparisons of all four medians */
    BALANCE_DIVISOR = 8,        /* a partition with a side below 1/8 is unbalanced */
};

struct sorter {
    uint8_t *items;
    size_t item_bytes;
    bool (*is_less)(const void *a, const void *b);
};

static bool is_less_at(const struct sorter *s, size_t i, size_t k)
{
    return s->is_less(s->items + i * s->item_bytes, s->items + k * s->item_bytes);
}

static void swap(const struct sorter *s, size_t i, size_t k)
{
    uint8_t *a = s->items + i * s->item_bytes, *b = s->items + k * s->item_bytes;
    for (size_t n = 0; n < s->item_bytes; n++) {
        uint8_t byte = a[n];
        a[n] = b[n];
        b[n] = byte;
    }
}

static unsigned bit_width(size_t n)
{
    unsigned bits = 0;
    for (; n > 0; n >>= 1) {
        bits++;
    }
    return bits;
}

/* ---- insertion ---- */

/* Moves the item at `at` left past greater items, but not below `lo`. */
static void move_left(const struct sorter *s, size_t lo, size_t at)
{
    for (; at > lo && is_less_at(s, at, at - 1); at--) {
        swap(s, at, at - 1);
    }
}

/* Moves the item at `at` right past smaller items, but not up to `hi`. */
static void move_right(const struct sorter *s, size_t at, size_t hi)
{
    for (; at + 1 < hi && is_less_at(s, at + 1, at); at++) {
        swap(s, at, at + 1);
    }
}

/* Repairs a few inversions of neighbors in a long range. Returns true if it finds the range
 * sorted. The repairs remain otherwise. */
static bool repair_nearly_sorted(const struct sorter *s, size_t lo, size_t hi)
{
    size_t at = lo + 1;
    for (unsigned repairs = 0; repairs < REPAIRS_MAX; repairs++) {
        while (at < hi && !is_less_at(s, at, at - 1)) {
            at++;
        }
        if (at == hi || hi - lo < LONG_RANGE_MIN) {
            return at == hi;
        }
        move_left(s, lo, at);
        move_right(s, at, hi);
    }
    return false;
}

/* ---- heapsort ---- */

/* Restores the max-heap of `count` items that starts at `lo`, from `node` down. */
static void sift_down(const struct sorter *s, size_t lo, size_t count, size_t node)
{
    for (size_t child; (child = 2 * node + 1) < count; node = child) {
        child += child + 1 < count && is_less_at(s, lo + child, lo + child + 1);
        if (!is_less_at(s, lo + node, lo + child)) {
            return;
        }
        swap(s, lo + node, lo + child);
    }
}

static void heapsort_range(const struct sorter *s, size_t lo, size_t hi)
{
    for (size_t node = (hi - lo) / 2; node-- > 0;) {
        sift_down(s, lo, hi - lo, node);
    }
    while (--hi > lo) {
        swap(s, lo, hi);
        sift_down(s, lo, hi - lo, 0);
    }
}

/* ---- pivots ---- */

/* Returns the position of the median of three items, by a bubble sort of their positions. Adds the
 * exchanges to *inversions. */
static size_t median(const struct sorter *s, size_t a, size_t b, size_t c, unsigned *inversions)
{
    size_t at[] = {a, b, c};
    for (size_t step = 0; step < 3; step++) {
        size_t *pair = &at[step % 2], first = pair[0];
        if (is_less_at(s, pair[1], first)) {
            pair[0] = pair[1];
            pair[1] = first;
            ++*inversions;
        }
    }
    return at[1];
}

/* Returns the pivot's position, from samples at the quartiles. If the samples descend, it reverses
 * the range. *out_is_ascending tells whether they ascend afterward. */
static size_t select_pivot(const struct sorter *s, size_t lo, size_t hi, bool *out_is_ascending)
{
    size_t samples[3];
    unsigned inversions = 0;
    for (size_t i = 0; i < 3; i++) {
        size_t at = lo + (hi - lo) / 4 * (i + 1);
        samples[i] = hi - lo < LONG_RANGE_MIN ? at : median(s, at - 1, at, at + 1, &inversions);
    }
    size_t pivot = median(s, samples[0], samples[1], samples[2], &inversions);
    *out_is_ascending = inversions == 0 || inversions == DESCENDING_INVERSIONS;
    if (inversions != DESCENDING_INVERSIONS) {
        return pivot;
    }
    for (size_t i = 0; i < (hi - lo) / 2; i++) {
        swap(s, lo + i, hi - 1 - i);
    }
    return hi - 1 - (pivot - lo);
}

/* Swaps the three middle items with pseudo-random ones. The generator is Marsaglia's xorshift,
 * seeded with the length. Go 1.19 to 1.23 shift by 13, 17 and 5 instead (Go issue 70144). */
static void break_patterns(const struct sorter *s, size_t lo, size_t hi)
{
    size_t count = hi - lo, middle = lo + count / 4 * 2;
    uint64_t state = count, mask = (UINT64_C(1) << bit_width(count)) - 1;
    for (size_t at = middle - 1; at <= middle + 1; at++) {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        swap(s, at, lo + (size_t)(state & mask) % count);
    }
}

/* ---- partitioning ---- */

static bool belongs_left(const struct sorter *s, size_t at, size_t pivot, bool is_equal_left)
{
    return is_equal_left ? !is_less_at(s, pivot, at) : is_less_at(s, at, pivot);
}

/* Partitions the items after the pivot, which is at `lo`, with Hoare's scheme. Returns the start of
 * the right side. *out_is_unchanged tells whether no item moved. */
static size_t partition(const struct sorter *s, size_t lo, size_t hi, bool is_equal_left,
                        bool *out_is_unchanged)
{
    size_t left = lo + 1, right = hi;
    *out_is_unchanged = true;
    while (left < right) {
        if (belongs_left(s, left, lo, is_equal_left)) {
            left++;
        } else if (belongs_left(s, --right, lo, is_equal_left)) {
            swap(s, left++, right);
            *out_is_unchanged = false;
        }
    }
    return left;
}

/* `retries` is the number of unbalanced partitions after which heapsort takes over. The function
 * recurses into the shorter side, so its depth is logarithmic. */
static void sort_range(const struct sorter *s, size_t lo, size_t hi, unsigned retries)
{
    bool is_balanced = true, is_unchanged = true; /* describe the previous partition */
    while (hi - lo > INSERTION_SORT_MAX) {
        if (retries == 0) {
            heapsort_range(s, lo, hi);
            return;
        }
        if (!is_balanced) {
            break_patterns(s, lo, hi);
            retries--;
        }
        bool is_ascending, ignored;
        size_t pivot = select_pivot(s, lo, hi, &is_ascending);
        if (is_balanced && is_unchanged && is_ascending && repair_nearly_sorted(s, lo, hi)) {
            return;
        }
        swap(s, lo, pivot);
        /* No item of the range is less than the item before the range. If the pivot equals that
         * item, the pivot's duplicates need no further sorting. */
        if (lo > 0 && !is_less_at(s, lo - 1, lo)) {
            lo = partition(s, lo, hi, true, &ignored);
            continue;
        }
        pivot = partition(s, lo, hi, false, &is_unchanged) - 1;
        swap(s, lo, pivot);
        size_t side_min = (hi - lo) / BALANCE_DIVISOR;
        if (pivot - lo < hi - pivot) {
            is_balanced = pivot - lo >= side_min;
            sort_range(s, lo, pivot, retries);
            lo = pivot + 1;
        } else {
            is_balanced = hi - pivot >= side_min;
            sort_range(s, pivot + 1, hi, retries);
            hi = pivot;
        }
    }
    for (size_t at = lo + 1; at < hi; at++) {
        move_left(s, lo, at);
    }
}

void gocompat_sort(void *items, size_t count, size_t item_bytes,
                   bool (*is_less)(const void *a, const void *b))
{
    const struct sorter s = {items, item_bytes, is_less};
    sort_range(&s, 0, count, bit_width(count));
}
