/* SPDX-License-Identifier: Apache-2.0
 *
 * base/strv: an owned list of NUL-terminated strings.
 */
#ifndef BASE_STRV_H
#define BASE_STRV_H

#include "base/buf.h"

struct strv {
    char **items;
    size_t count;
};

void strv_deinit(struct strv *s);
/* Copies the text. */
void strv_add(struct strv *s, struct slice text);
void strv_copy(struct strv *out, const struct strv *from);
/* Bytewise. */
void strv_sort(struct strv *s);
bool strv_contains(const struct strv *s, const char *text);
bool strv_equal(const struct strv *a, const struct strv *b);
/* Adds the pieces between separators, empty ones too; of an empty text one empty piece. */
void strv_split(struct strv *s, const char *text, char separator);
/* a,b,c */
void strv_join(struct buf *out, const struct strv *s, const char *separator);
/* Go's %q of a []string: ["a" "b"]. */
void strv_quote(struct buf *out, const struct strv *s);
/* ["a","b"] with Go's escapes. */
void strv_json(struct buf *out, const struct strv *s);

#endif
