/* SPDX-License-Identifier: Apache-2.0 */
#include "utl/settings.h"

#include "base/gocompat.h"

struct slice member_settings_find(struct slice text, const char *variable)
{
    struct slice value = SLICE_NULL;
    while (text.len > 0) {
        const uint8_t *end = memchr(text.data, '\n', text.len);
        size_t len = end == NULL ? text.len : (size_t)(end - text.data) + 1;
        struct slice line = gocompat_trim(slice_make(text.data, len));
        text = slice_skip(text, len);
        if (!slice_has_prefix(line, slice_cstr(variable))) {
            continue;
        }
        line = gocompat_trim(slice_skip(line, strlen(variable)));
        if (slice_has_prefix(line, SLICE_LIT("="))) {
            struct slice v = gocompat_trim(slice_skip(line, 1));
            bool is_quoted = v.len >= 2 && (v.data[0] == '"' || v.data[0] == '\'');
            value = is_quoted ? slice_make(v.data + 1, v.len - 2) : v;
        }
    }
    return value;
}
