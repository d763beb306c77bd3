/* SPDX-License-Identifier: Apache-2.0 */
#include "httpapi/path.h"

#include "base/hex.h"

void path_decode(struct slice path, struct buf *out)
{
    buf_clear(out);
    for (size_t i = 0; i < path.len; i++) {
        int c = hex_percent(slice_skip(path, i));
        buf_append_byte(out, c >= 0 ? (uint8_t)c : path.data[i]);
        i += c >= 0 ? 2 : 0;
    }
}

static void remove_last_element(struct buf *out)
{
    while (out->len > 0 && out->data[out->len - 1] != '/') {
        out->len--;
    }
    if (out->len > 0) {
        out->len--;
    }
}

void path_clean(struct slice path, struct buf *out)
{
    bool has_slash = path.len > 0 && path.data[path.len - 1] == '/';
    buf_clear(out);
    for (size_t i = 0; i < path.len;) {
        size_t from = i;
        while (i < path.len && path.data[i] != '/') {
            i++;
        }
        struct slice element = slice_make(path.data + from, i - from);
        i++;
        if (element.len == 0 || slice_equal_cstr(element, ".")) {
            continue;
        }
        if (slice_equal_cstr(element, "..")) {
            remove_last_element(out);
            continue;
        }
        buf_append_byte(out, '/');
        buf_append_slice(out, element);
    }
    if (out->len == 0 || has_slash) {
        buf_append_byte(out, '/');
    }
}
