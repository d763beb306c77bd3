/* SPDX-License-Identifier: Apache-2.0 */
#include "config/redact.h"

#include <ctype.h>
#include <string.h>

#include "os/os.h"
#include "config/flags.h"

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

/* Returns NULL if `name` is neither a flag nor its variable. */
static const struct flag_spec *spec_of(struct slice name)
{
    size_t prefix = 0;
    if (slice_has_prefix(name, SLICE_LIT("ETCD_"))) {
        prefix = strlen("ETCD_");
    } else if (slice_has_prefix(name, SLICE_LIT("CAIRN_"))) {
        prefix = strlen("CAIRN_");
    }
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
        /* A password may contain the characters that end a URL. */
        const char *at = rest[0] == '/' || rest[0] == '@' ? NULL : strrchr(rest, '@');
        size_t len = at == NULL ? 0 : (size_t)(at - rest);
        len += strcspn(rest + len, " \",");
        buf_append(out, text, (size_t)(rest - text));
        append_url(slice_make(rest, len), out);
        text = rest + len;
    }
    buf_append_cstr(out, text);
}

/* Returns the @ of "user:password@host" without a scheme, or NULL. */
static const char *bare_credentials_end(const char *value)
{
    const char *colon = strchr(value, ':');
    return colon == NULL || strncmp(colon, "://", strlen("://")) == 0 ? NULL : strrchr(colon, '@');
}

/* `name` is empty if the value belongs to no flag. */
static void append_value(struct slice name, const char *value, struct buf *out)
{
    const char *colon = strchr(value, ':'), *at = bare_credentials_end(value);
    if (value[0] != 0 && name.len > 0 && is_secret(name)) {
        buf_append_cstr(out, REDACTED);
    } else if (colon != NULL && name.len > 0 &&
               spec_of(name) == flag_spec(FLAG_ID_DISCOVERY_USER)) {
        buf_append(out, value,
                   (size_t)(colon + 1 - value)); /* etcd's help suggests user:password */
        buf_append_cstr(out, REDACTED);
    } else if (at != NULL) {
        buf_append_cstr(out, REDACTED);
        redact_urls(at, out);
    } else {
        redact_urls(value, out);
    }
}

void redact_setting(const char *name, const char *value, struct buf *out)
{
    append_value(slice_cstr(name), value, out);
}

/* Returns the name in "--name" or "--name=value".  It is empty if arg is not a flag. */
static struct slice flag_name_of(const char *arg)
{
    size_t dashes = strspn(arg, "-");
    return slice_make(arg + dashes, dashes == 0 ? 0 : strcspn(arg, "=") - dashes);
}

void redact_arguments(char *const *argv, size_t count, struct strv *out)
{
    struct buf arg = BUF_INIT;
    struct slice pending = SLICE_NULL; /* the previous argument, if it is a flag without "=" */
    for (size_t i = 0; i < count; i++) {
        struct slice name = flag_name_of(argv[i]);
        const char *equals = name.len > 0 ? strchr(argv[i], '=') : NULL;
        buf_clear(&arg);
        if (equals == NULL || (pending.len > 0 && is_secret(pending))) {
            append_value(pending, argv[i], &arg);
        } else {
            buf_append(&arg, argv[i], (size_t)(equals + 1 - argv[i]));
            append_value(name, equals + 1, &arg);
        }
        strv_add(out, buf_slice(&arg));
        pending = equals == NULL ? name : SLICE_NULL;
    }
    buf_deinit(&arg);
}

void redact_command_line(struct buf *out)
{
    struct buf raw = BUF_INIT;
    struct strv args = {0}, shown = {0};
    os_command_line(&raw);
    const char *text = buf_cstr(&raw);
    for (size_t at = 0; at < raw.len; at += strlen(text + at) + 1) {
        strv_add(&args, slice_cstr(text + at));
    }
    redact_arguments(args.items, args.count, &shown);
    for (size_t i = 0; i < shown.count; i++) {
        buf_append(out, shown.items[i], strlen(shown.items[i]) + 1);
    }
    strv_deinit(&shown);
    strv_deinit(&args);
    buf_deinit(&raw);
}
