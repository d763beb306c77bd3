/* SPDX-License-Identifier: Apache-2.0
 *
 * Vector of owned, NUL-terminated strings. A zeroed struct is an empty vector.
 */
#ifndef BASE_STRV_H
#define BASE_STRV_H

#include "base/buf.h"

struct strv {
    char **items;
    size_t count;
};

/* Frees all strings and leaves the vector empty. */
void strv_deinit(struct strv *s);
/* Appends a copy of `text`. */
void strv_add(struct strv *s, struct slice text);
/* Initializes `out` as a deep copy of `from`. */
void strv_copy(struct strv *out, const struct strv *from);
/* Sorts the strings in byte order. */
void strv_sort(struct strv *s);
/* Returns whether one of the strings equals `text`. */
bool strv_contains(const struct strv *s, const char *text);
/* Returns whether both vectors hold the same strings in the same order. */
bool strv_equal(const struct strv *a, const struct strv *b);
/* Splits `text` at `separator` and appends all fields, including empty ones. An empty text yields
 * one empty field. */
void strv_split(struct strv *s, const char *text, char separator);
/* Appends the strings to `out`, with `separator` between them. */
void strv_join(struct buf *out, const struct strv *s, const char *separator);
/* Appends the strings like Go's %q of a []string, ["a" "b"], but without escaping them. */
void strv_quote(struct buf *out, const struct strv *s);
/* Appends the strings as a JSON array with Go's escaping: ["a","b"]. */
void strv_json(struct buf *out, const struct strv *s);

#endif
