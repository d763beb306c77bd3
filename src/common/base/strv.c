/* SPDX-License-Identifier: Apache-2.0
 *
 * Vector of owned strings. See strv.h.
 */
#include "base/strv.h"

#include <stdlib.h>

#include "base/json.h"

void strv_deinit(struct strv *s)
{
    for (size_t i = 0; i < s->count; i++) {
        mem_free(s->items[i]);
    }
    mem_free(s->items);
    *s = (struct strv){NULL, 0};
}

void strv_add(struct strv *s, struct slice text)
{
    s->items = mem_realloc(s->items, (s->count + 1) * sizeof(s->items[0]));
    s->items[s->count++] = mem_strndup(text.data, text.len);
}

void strv_copy(struct strv *out, const struct strv *from)
{
    *out = (struct strv){NULL, 0};
    for (size_t i = 0; i < from->count; i++) {
        strv_add(out, slice_cstr(from->items[i]));
    }
}

static int compare(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

void strv_sort(struct strv *s)
{
    if (s->count > 1) {
        qsort(s->items, s->count, sizeof(s->items[0]), compare);
    }
}

bool strv_contains(const struct strv *s, const char *text)
{
    for (size_t i = 0; i < s->count; i++) {
        if (strcmp(s->items[i], text) == 0) {
            return true;
        }
    }
    return false;
}

bool strv_equal(const struct strv *a, const struct strv *b)
{
    if (a->count != b->count) {
        return false;
    }
    for (size_t i = 0; i < a->count; i++) {
        if (strcmp(a->items[i], b->items[i]) != 0) {
            return false;
        }
    }
    return true;
}

void strv_split(struct strv *s, const char *text, char separator)
{
    for (const char *end; (end = strchr(text, separator)) != NULL; text = end + 1) {
        strv_add(s, slice_make(text, (size_t)(end - text)));
    }
    strv_add(s, slice_cstr(text));
}

void strv_join(struct buf *out, const struct strv *s, const char *separator)
{
    for (size_t i = 0; i < s->count; i++) {
        buf_append_cstr(out, i == 0 ? "" : separator);
        buf_append_cstr(out, s->items[i]);
    }
}

void strv_quote(struct buf *out, const struct strv *s)
{
    buf_append_byte(out, '[');
    for (size_t i = 0; i < s->count; i++) {
        buf_printf(out, "%s\"%s\"", i == 0 ? "" : " ", s->items[i]);
    }
    buf_append_byte(out, ']');
}

void strv_json(struct buf *out, const struct strv *s)
{
    buf_append_byte(out, '[');
    for (size_t i = 0; i < s->count; i++) {
        buf_append_cstr(out, i == 0 ? "" : ",");
        json_put_go_string(out, slice_cstr(s->items[i]));
    }
    buf_append_byte(out, ']');
}
