/* SPDX-License-Identifier: Apache-2.0
 *
 * Growable arrays with amortized constant-time append.
 *
 *     ARRAY_RESERVE(l->items, l->len, l->cap, 16);
 *     l->items[l->len++] = item;
 *
 * The caller keeps the pointer, the length and the capacity in its own fields, initially NULL, 0
 * and 0, and frees the array with mem_free. Growth invalidates pointers into the array. If a peer
 * controls the length, the caller must bound it first.
 */
#ifndef BASE_ARRAY_H
#define BASE_ARRAY_H

#include "base/buf.h"

/* Reserves capacity for one more element. The capacity starts at `first` and doubles. Aborts when
 * out of memory or if the capacity overflows its type. Evaluates its arguments more than once. */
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
