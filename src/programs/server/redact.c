/* SPDX-License-Identifier: Apache-2.0 */
#include "server/redact.h"

#include <ctype.h>
#include <string.h>

#include "os/os.h"
#include "server/flags.h"

#define REDACTED "[redacted]"

/* For misspelled names and other programs' variables, such as ETCD_ROOT_PASSWORD. */
static bool looks_secret(struct slice name)
{
    static const char *const words[] = {"pas", "pwd", "secret", "token", "key", "cred", "sig"};
    char *text = mem_strndup(name.data, name.len);
    bool is_found = false;
    for (size_t i = 0; !is_found && i < ARRAY_LEN(words); i++) {
        is_found = strcasestr(text, words[i]) != NULL;
    }
    mem_free(text);
    return is_found;
}

static bool is_name_of(struct slice name, const char *flag)
{
    bool is_equal = name.len > 0 && name.len == strlen(flag);
    for (size_t i = 0; is_equal && i < name.len; i++) {
        is_equal = (name.data[i] == '_' ? '-' : tolower(name.data[i])) == flag[i];
    }
    return is_equal;
}

/* Returns NULL if name is neither a flag nor its variable. */
static const struct flag_spec *spec_of(struct slice name)
{
    size_t prefix = slice_has_prefix(name, SLICE_LIT("ETCD_"))    ? strlen("ETCD_")
                    : slice_has_prefix(name, SLICE_LIT("CAIRN_")) ? strlen("CAIRN_")
                                                                  : 0;
    for (size_t i = 0; i < FLAG_COUNT; i++) {
        if (is_name_of(slice_skip(name, prefix), flag_spec((enum flag_id)i)->name)) {
            return flag_spec((enum flag_id)i);
        }
    }
    return NULL;
}

static bool is_secret(struct slice name)
{
    const struct flag_spec *spec = spec_of(name);
    return spec != NULL ? spec->support == FLAG_SECRET : looks_secret(name);
}

/* rest is a URL after "://".  Its user part ends at the last @, because S3 keys contain slashes. */
static void append_url(struct slice rest, struct buf *out)
{
    const uint8_t *at = memrchr(rest.data, '@', rest.len);
    if (at != NULL && rest.data[0] != '/' && at != rest.data) {
        buf_append_cstr(out, REDACTED);
        rest = slice_skip(rest, (size_t)(at - rest.data));
    }
    size_t name_at = 0; /* of the current query parameter; 0: there is none */
    for (size_t i = 0; i < rest.len; i++) {
        buf_append_byte(out, rest.data[i]);
        if (rest.data[i] == '?' || rest.data[i] == '&') {
            name_at = i + 1;
        } else if (rest.data[i] == '=' && name_at > 0 &&
                   looks_secret(slice_make(rest.data + name_at, i - name_at))) {
            buf_append_cstr(out, REDACTED);
            while (i + 1 < rest.len && rest.data[i + 1] != '&') {
                i++;
            }
        }
    }
}

void redact_urls(const char *text, struct buf *out)
{
    for (const char *scheme; (scheme = strstr(text, "://")) != NULL;) {
        const char *rest = scheme + strlen("://");
        size_t len = strcspn(rest, " \",");
        buf_append(out, text, (size_t)(rest - text));
        append_url(slice_make(rest, len), out);
        text = rest + len;
    }
    buf_append_cstr(out, text);
}

void redact_setting(const char *name, const char *value, struct buf *out)
{
    if (value[0] != 0 && is_secret(slice_cstr(name))) {
        buf_append_cstr(out, REDACTED);
    } else {
        redact_urls(value, out);
    }
}

/* Appends one argument.  Returns true if it is a secret flag whose value is the next argument. */
static bool append_argument(const char *arg, struct buf *out)
{
    size_t dashes = strspn(arg, "-"), end = strcspn(arg, "=");
    bool is_secret_flag = dashes > 0 && is_secret(slice_make(arg + dashes, end - dashes));
    if (is_secret_flag && arg[end] == '=' && arg[end + 1] != 0) {
        buf_append(out, arg, end + 1);
        buf_append_cstr(out, REDACTED);
    } else {
        redact_urls(arg, out);
    }
    return is_secret_flag && arg[end] == 0;
}

void redact_arguments(char *const *argv, size_t count, struct strs *out)
{
    struct buf arg = BUF_INIT;
    bool is_value_next = false;
    for (size_t i = 0; i < count; i++) {
        bool is_value = is_value_next;
        buf_clear(&arg);
        is_value_next = append_argument(argv[i], &arg);
        strs_add(out, is_value ? SLICE_LIT(REDACTED) : buf_slice(&arg));
    }
    buf_deinit(&arg);
}

void redact_command_line(struct buf *out)
{
    struct buf raw = BUF_INIT;
    struct strs args = {0}, shown = {0};
    os_command_line(&raw);
    const char *text = buf_cstr(&raw);
    for (size_t at = 0; at < raw.len; at += strlen(text + at) + 1) {
        strs_add(&args, slice_cstr(text + at));
    }
    redact_arguments(args.items, args.count, &shown);
    for (size_t i = 0; i < shown.count; i++) {
        buf_append(out, shown.items[i], strlen(shown.items[i]) + 1);
    }
    strs_deinit(&shown);
    strs_deinit(&args);
    buf_deinit(&raw);
}
