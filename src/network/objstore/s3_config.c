/* SPDX-License-Identifier: Apache-2.0
 *
 * AWS settings from the environment and from profiles; see s3_config.h.
 */
#include "objstore/s3_config.h"

#include <strings.h>

#include "base/gocompat.h"
#include "objstore/internal.h"
#include "objstore/s3_credentials.h"

enum { FILE_BYTES_MAX = 1 << 20 };

struct slice s3_config_value(struct slice text, const char *section, const char *parent,
                             const char *key)
{
    struct slice found = SLICE_NULL;
    struct slice block = SLICE_NULL; /* the key of the last "key =" line without a value */
    bool is_in_section = false;
    while (text.len > 0) {
        const uint8_t *end = memchr(text.data, '\n', text.len);
        size_t len = end == NULL ? text.len : (size_t)(end - text.data);
        bool is_nested = block.len > 0 && (text.data[0] == ' ' || text.data[0] == '\t');
        struct slice line = gocompat_trim(slice_make(text.data, len));
        const uint8_t *equals = line.len == 0 ? NULL : memchr(line.data, '=', line.len);
        text = slice_skip(text, end == NULL ? len : len + 1);
        if (line.len > 1 && line.data[0] == '[') {
            const uint8_t *close = memchr(line.data, ']', line.len);
            size_t name_len = close == NULL ? 0 : (size_t)(close - line.data) - 1;
            is_in_section =
                slice_equal_cstr(gocompat_trim(slice_make(line.data + 1, name_len)), section);
            block = SLICE_NULL;
        } else if (is_in_section && equals != NULL && line.data[0] != '#' && line.data[0] != ';') {
            struct slice name = gocompat_trim(slice_make(line.data, (size_t)(equals - line.data)));
            struct slice value = gocompat_trim(slice_skip(line, (size_t)(equals - line.data) + 1));
            bool is_right_level =
                parent == NULL ? !is_nested : is_nested && s3_profile_key_is(block, parent);
            found = is_right_level && s3_profile_key_is(name, key) ? value : found;
            if (!is_nested) {
                block = value.len == 0 ? name : SLICE_NULL;
            }
        }
    }
    return found;
}

/* ---- config and credentials files ---- */

struct aws_file {
    struct buf path;
    struct buf text;
    struct buf section; /* of the profile */
};

struct loader {
    const struct objstore_options *o;
    const char *profile;
    struct aws_file config;
    struct aws_file credentials;
    struct s3_config *out;
};

/* Ignores errors at the default path, because a service often cannot read its home directory. */
static int file_load(const struct loader *l, struct aws_file *f, const char *variable,
                     const char *name)
{
    const char *named = objstore_getenv(l->o, variable), *home = objstore_getenv(l->o, "HOME");
    if (named != NULL) {
        buf_append_cstr(&f->path, named);
    } else if (home != NULL) {
        buf_printf(&f->path, "%s/.aws/%s", home, name);
    } else {
        return 0;
    }
    int err = env_read_file(l->o->env->disk, buf_cstr(&f->path), FILE_BYTES_MAX, &f->text);
    return named == NULL || err == ERR_NOT_FOUND ? 0 : err;
}

static void file_deinit(struct aws_file *f)
{
    buf_deinit(&f->path);
    buf_wipe(&f->text);
    buf_deinit(&f->section);
}

static struct slice file_value(struct aws_file *f, const char *parent, const char *key)
{
    return s3_config_value(buf_slice(&f->text), buf_cstr(&f->section), parent, key);
}

static struct slice profile_value(struct loader *l, const char *key)
{
    struct slice value = file_value(&l->credentials, NULL, key);
    return value.len > 0 ? value : file_value(&l->config, NULL, key);
}

/* The variable if it is set, otherwise `fallback`. */
static struct slice getenv_or(const struct loader *l, const char *variable, struct slice fallback)
{
    const char *value = objstore_getenv(l->o, variable);
    return value != NULL ? slice_cstr(value) : fallback;
}

static char *copy(struct slice s)
{
    return s.len == 0 ? NULL : mem_strndup(s.data, s.len);
}

/* ---- settings ---- */

static char *endpoint_of(struct loader *l, const char *service, const char *variable)
{
    struct slice off = getenv_or(l, "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS",
                                 profile_value(l, "ignore_configured_endpoint_urls"));
    if (off.len == 4 && strncasecmp((const char *)off.data, "true", 4) == 0) {
        return NULL;
    }
    struct buf section = BUF_INIT;
    buf_append_cstr(&section, "services ");
    buf_append_slice(&section, profile_value(l, "services"));
    struct slice url =
        s3_config_value(buf_slice(&l->config.text), buf_cstr(&section), service, "endpoint_url");
    buf_deinit(&section);
    url = url.len > 0 ? url : profile_value(l, "endpoint_url");
    return copy(getenv_or(l, variable, getenv_or(l, "AWS_ENDPOINT_URL", url)));
}

static void use_keys_of(struct loader *l, struct aws_file *f)
{
    l->out->credentials_file = copy(buf_slice(&f->path));
    l->out->credentials_section = copy(buf_slice(&f->section));
}

static bool use_web_identity(struct loader *l, struct slice role, struct slice token_file)
{
    if (role.len > 0 && token_file.len > 0) {
        l->out->role = copy(role);
        l->out->token_file = copy(token_file);
    }
    return l->out->role != NULL;
}

static void profile_credentials(struct loader *l)
{
    static const char *const unsupported[] = {"role_arn", "credential_process", "sso_session",
                                              "sso_start_url"};
    struct slice role = profile_value(l, "role_arn");
    if (use_web_identity(l, role, profile_value(l, "web_identity_token_file"))) {
        return;
    }
    if (role.len == 0 && file_value(&l->credentials, NULL, "aws_access_key_id").len > 0) {
        use_keys_of(l, &l->credentials);
    } else if (role.len == 0 && file_value(&l->config, NULL, "aws_access_key_id").len > 0) {
        use_keys_of(l, &l->config);
    }
    for (size_t i = 0; l->out->credentials_file == NULL && i < ARRAY_LEN(unsupported); i++) {
        if (profile_value(l, unsupported[i]).len > 0) {
            buf_printf(&l->out->error,
                       "the AWS profile \"%s\" uses %s, which is not supported; use static keys, a "
                       "web identity, or the role of the machine or container",
                       l->profile, unsupported[i]);
            return;
        }
    }
}

static bool has_profile(struct aws_file *f)
{
    struct buf head = BUF_INIT;
    buf_printf(&head, "[%s]", buf_cstr(&f->section));
    bool has = f->text.len > 0 && memmem(f->text.data, f->text.len, head.data, head.len) != NULL;
    buf_deinit(&head);
    return has;
}

/* Selects the credential source if neither --backup-credentials-file nor AWS_ACCESS_KEY_ID is
 * set. */
static void credentials_find(struct loader *l)
{
    struct s3_config *c = l->out;
    bool is_file_named = objstore_getenv(l->o, "AWS_SHARED_CREDENTIALS_FILE") != NULL;
    if (!is_file_named &&
        use_web_identity(l, getenv_or(l, "AWS_ROLE_ARN", SLICE_NULL),
                         getenv_or(l, "AWS_WEB_IDENTITY_TOKEN_FILE", SLICE_NULL))) {
        return;
    }
    profile_credentials(l);
    if (c->credentials_file != NULL || c->role != NULL || c->error.len > 0) {
        return;
    }
    if (is_file_named) {
        use_keys_of(l, &l->credentials); /* it may be written later */
    } else if (strcmp(l->profile, "default") != 0 && !has_profile(&l->config) &&
               !has_profile(&l->credentials)) {
        buf_printf(&c->error,
                   "the AWS profile \"%s\" is in neither ~/.aws/config nor ~/.aws/credentials, or "
                   "this user cannot read them; check AWS_PROFILE",
                   l->profile);
    }
}

void s3_config_load(const struct objstore_options *o, struct s3_config *out)
{
    struct loader l = {.o = o, .profile = objstore_getenv(o, "AWS_PROFILE"), .out = out};
    *out = (struct s3_config){.region = NULL};
    l.profile = l.profile != NULL ? l.profile : objstore_getenv(o, "AWS_DEFAULT_PROFILE");
    l.profile = l.profile != NULL ? l.profile : "default";
    buf_printf(&l.config.section, strcmp(l.profile, "default") == 0 ? "%s" : "profile %s",
               l.profile);
    buf_append_cstr(&l.credentials.section, l.profile);
    /* The credential chain reports an unreadable credentials file. */
    (void)file_load(&l, &l.credentials, "AWS_SHARED_CREDENTIALS_FILE", "credentials");
    if (file_load(&l, &l.config, "AWS_CONFIG_FILE", "config") != 0) {
        buf_printf(&out->error, "cannot read AWS_CONFIG_FILE %s: ", buf_cstr(&l.config.path));
        env_disk_error(o->env->disk, &out->error);
    }
    struct slice style = file_value(&l.config, "s3", "addressing_style");
    out->style = slice_equal_cstr(style, "auto") ? NULL : copy(style);
    out->region = copy(getenv_or(&l, "AWS_REGION",
                                 getenv_or(&l, "AWS_DEFAULT_REGION", profile_value(&l, "region"))));
    out->endpoint = endpoint_of(&l, "s3", "AWS_ENDPOINT_URL_S3");
    out->sts_endpoint = endpoint_of(&l, "sts", "AWS_ENDPOINT_URL_STS");
    out->ca_file = copy(getenv_or(&l, "AWS_CA_BUNDLE", profile_value(&l, "ca_bundle")));
    bool has_file = o->credentials_file != NULL && o->credentials_file[0] != '\0';
    bool has_keys = objstore_getenv(o, "AWS_ACCESS_KEY_ID") != NULL &&
                    objstore_getenv(o, "AWS_SECRET_ACCESS_KEY") != NULL;
    if (has_file) {
        out->credentials_file = mem_strdup(o->credentials_file);
        out->credentials_section = mem_strdup(l.profile);
    } else if (!has_keys && out->error.len == 0) {
        credentials_find(&l);
    }
    file_deinit(&l.config);
    file_deinit(&l.credentials);
}

void s3_config_deinit(struct s3_config *c)
{
    char *const texts[] = {c->region,    c->endpoint,         c->sts_endpoint,        c->style,
                           c->ca_file,   c->credentials_file, c->credentials_section, c->role,
                           c->token_file};
    for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
        mem_free(texts[i]);
    }
    buf_deinit(&c->error);
}
