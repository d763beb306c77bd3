/* SPDX-License-Identifier: Apache-2.0
 *
 * base/array: room for one more in an array that grows.
 *
 *     ARRAY_RESERVE(l->items, l->len, l->cap, 16);
 *     l->items[l->len++] = item;
 *
 * Design      The owner keeps pointer, length and capacity under names of his own (start with NULL,
 *             0, 0); the capacity begins with `first` and doubles, so that n items cost n moves.  A
 *             list of a handful that hardly ever changes needs none of it.
 * Ownership   The owner frees the array with mem_free.  Pointers into it die when it grows.
 * Limits      What fits the type of the capacity; asserted.  What a peer can make grow has a bound
 *             before it comes here.
 * Failure     Aborts when memory ends.  Thread any, one at a time.
 */
#ifndef BASE_ARRAY_H
#define BASE_ARRAY_H

#include "base/buf.h"

/* Evaluates its arguments more than once. */
#define ARRAY_RESERVE(items, len, cap, first)                                                      \
    do {                                                                                           \
        if ((len) == (cap)) {                                                                      \
            size_t array_cap_ = (cap) == 0 ? (size_t)(first) : (size_t)(cap)*2;                    \
            ensure(array_cap_ > (cap) && (__typeof__(cap))array_cap_ == array_cap_);               \
            (items) = mem_realloc_array((items), array_cap_, sizeof((items)[0]));                  \
            (cap) = (__typeof__(cap))array_cap_;                                                   \
        }                                                                                          \
    } while (0)

#endif
