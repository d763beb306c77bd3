/* SPDX-License-Identifier: Apache-2.0 */
#include "utl/settings.h"

#include "base/gocompat.h"

void member_settings_read(struct env_disk *disk, const char *path, struct buf *text)
{
    size_t kept = 0;
    if (env_read_file(disk, path, MEMBER_SETTINGS_BYTES_MAX, text) != 0) {
        buf_wipe(text);
    }
    for (size_t i = 0; i < text->len; i++) {
        if (text->data[i] == '\\' && i + 1 < text->len && text->data[i + 1] == '\n') {
            i++;
        } else {
            text->data[kept++] = text->data[i];
        }
    }
    text->len = kept;
}

/* Consumes *text up to its next assignment, whose parts borrow from it. Returns false at the end. */
static bool assignment_next(struct slice *text, struct slice *out_name, struct slice *out_value)
{
    while (text->len > 0) {
        const uint8_t *end = memchr(text->data, '\n', text->len);
        struct slice line =
            slice_make(text->data, end == NULL ? text->len : (size_t)(end - text->data) + 1);
        const uint8_t *equals = memchr(line.data, '=', line.len);
        size_t name_len = equals == NULL ? 0 : (size_t)(equals - line.data);
        *text = slice_skip(*text, line.len);
        *out_name = gocompat_trim(slice_make(line.data, name_len));
        if (out_name->len > 0 && out_name->data[0] != '#' && out_name->data[0] != ';') {
            *out_value = gocompat_trim(slice_skip(line, name_len + 1));
            return true;
        }
    }
    return false;
}

static struct slice unquote(struct slice v)
{
    bool is_quoted = v.len >= 2 && (v.data[0] == '"' || v.data[0] == '\'');
    return is_quoted ? slice_make(v.data + 1, v.len - 2) : v;
}

struct slice member_settings_find(struct slice text, const char *variable)
{
    struct slice found = SLICE_NULL;
    for (struct slice name, value; assignment_next(&text, &name, &value);) {
        found = slice_equal_cstr(name, variable) ? value : found;
    }
    return unquote(found);
}
