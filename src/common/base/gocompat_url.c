/* SPDX-License-Identifier: Apache-2.0
 *
 * The part of Go's url.Parse that extracts the scheme and the host.
 */
#include <string.h>
#include <strings.h>

#include "base/gocompat.h"

static bool is_scheme(struct slice s)
{
    static const char alpha[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
    for (size_t i = 0; i < s.len; i++) {
        bool is_first = i == 0;
        if (s.data[i] == 0 || (strchr(alpha, s.data[i]) == NULL &&
                               (is_first || strchr("0123456789+-.", s.data[i]) == NULL))) {
            return false;
        }
    }
    return s.len > 0;
}

bool gocompat_url_host(struct slice url, struct slice *out_scheme, struct slice *out_host)
{
    const uint8_t *colon = url.len == 0 ? NULL : memchr(url.data, ':', url.len);
    size_t n = colon == NULL ? 0 : (size_t)(colon - url.data);
    if (!is_scheme(slice_make(url.data, n)) ||
        !slice_has_prefix(slice_skip(url, n), SLICE_LIT("://"))) {
        return false;
    }
    struct slice host = slice_skip(url, n + 3);
    for (size_t i = 0; i < host.len; i++) {
        if (host.data[i] == '/' || host.data[i] == '?' || host.data[i] == '#') {
            host.len = i;
        }
    }
    for (size_t i = host.len; i > 0; i--) {
        if (host.data[i - 1] == '@') { /* user:password@ */
            host = slice_skip(host, i);
            break;
        }
    }
    *out_scheme = slice_make(url.data, n);
    *out_host = host;
    return true;
}

bool gocompat_scheme_is(struct slice scheme, const char *name)
{
    return strlen(name) == scheme.len &&
           strncasecmp((const char *)scheme.data, name, scheme.len) == 0;
}
