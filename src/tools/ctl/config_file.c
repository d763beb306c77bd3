/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/config_file.h"

#include <string.h>

#include "base/gocompat.h"
#include "cli/cli.h"
#include "config/yaml_to_json.h"

struct reader {
    struct arena *arena;
    const char *path;
    struct ctl_config config;
    struct buf *error;
};

static int reject(struct reader *r, const char *reason)
{
    buf_append_cstr(r->error, reason);
    return ERR_INVALID;
}

/* The message omits the value, which may be a secret. */
static int check_string(struct reader *r, const char *key, const struct yaml_value *v)
{
    if (v->kind == YAML_VALUE_STRING && v->text.len > 0 &&
        memchr(v->text.data, '\0', v->text.len) == NULL) {
        return 0;
    }
    buf_printf(r->error, "\"%s\" needs a nonempty string; put its value in quotes", key);
    return ERR_INVALID;
}

static int read_endpoints(struct reader *r, const struct yaml_value *list)
{
    if (list->kind != YAML_VALUE_ARRAY || list->count > CLI_STRINGS_MAX) {
        buf_printf(r->error,
                   "\"endpoints\" must be a list of at most %d URLs, such as "
                   "[\"https://10.0.0.1:2379\"]",
                   CLI_STRINGS_MAX);
        return ERR_INVALID;
    }
    r->config.endpoints = arena_alloc(r->arena, (list->count + 1) * sizeof(struct slice));
    for (size_t i = 0; i < list->count; i++) {
        const struct yaml_value *v = list->items[i];
        if (check_string(r, "endpoints", v) != 0) {
            return ERR_INVALID;
        }
        if (strpbrk((const char *)v->text.data, ", \t\r\n") != NULL) {
            return reject(r, "an endpoint contains a comma or a space; list each one separately");
        }
        r->config.endpoints[r->config.endpoint_count++] = v->text;
    }
    return 0;
}

static const char *resolve_path(struct reader *r, const char *name)
{
    const char *slash = strrchr(r->path, '/');
    if (name[0] == '/' || slash == NULL) {
        return name;
    }
    struct buf path = BUF_INIT;
    buf_append(&path, r->path, (size_t)(slash + 1 - r->path));
    buf_append_cstr(&path, name);
    const char *resolved = arena_strndup(r->arena, path.data, path.len);
    buf_deinit(&path);
    return resolved;
}

static int read_member(struct reader *r, const struct yaml_value *v)
{
    struct ctl_config *c = &r->config;
    const struct {
        const char *key;
        const char **field;
        bool is_path;
    } strings[] = {
        {"cacert", &c->cacert, true},
        {"cert", &c->cert, true},
        {"key", &c->key, true},
        {"backup-auth-key-file", &c->backup_auth_key_file, true},
        {"user", &c->user, false},
        {"password", &c->password, false},
        {"auth-jwt-token", &c->token, false},
    };
    if (slice_equal_cstr(v->key, "endpoints")) {
        return read_endpoints(r, v);
    }
    for (size_t i = 0; i < ARRAY_LEN(strings); i++) {
        if (!slice_equal_cstr(v->key, strings[i].key)) {
            continue;
        }
        if (check_string(r, strings[i].key, v) != 0) {
            return ERR_INVALID;
        }
        const char *text = (const char *)v->text.data;
        *strings[i].field = strings[i].is_path ? resolve_path(r, text) : text;
        return 0;
    }
    buf_append_cstr(r->error, "unknown key ");
    gocompat_quote(r->error, slice_cstr(v->printable_key));
    buf_append_cstr(r->error, "; the keys are endpoints");
    for (size_t i = 0; i < ARRAY_LEN(strings); i++) {
        buf_printf(r->error, ", %s", strings[i].key);
    }
    return ERR_INVALID;
}

static int check_combination(struct reader *r)
{
    const struct ctl_config *c = &r->config;
    if (c->endpoint_count == 0) {
        return reject(r, "it has no \"endpoints\"; list the client URLs of the cluster");
    }
    if ((c->cert == NULL) != (c->key == NULL)) {
        return reject(r, "\"cert\" and \"key\" must be set together");
    }
    if (c->user != NULL && strchr(c->user, ':') != NULL && c->password == NULL) {
        return reject(r, "\"user\" contains a colon; put the password under the key \"password\"");
    }
    if (c->password != NULL && c->user == NULL) {
        return reject(r, "\"password\" requires \"user\"");
    }
    if (c->token != NULL && c->user != NULL) {
        return reject(r, "\"auth-jwt-token\" and \"user\" cannot be set together");
    }
    return 0;
}

int ctl_config_parse(struct arena *a, const char *path, struct slice text, struct ctl_config *out,
                     struct buf *error)
{
    struct reader r = {.arena = a, .path = path, .error = error};
    const struct yaml_value *root;
    int err = yaml_value_parse_strict(a, text, &root, error);
    if (err == 0 && root->kind != YAML_VALUE_OBJECT && root->kind != YAML_VALUE_NULL) {
        err = reject(&r, "it must consist of lines of the form \"key: value\"");
    }
    for (size_t i = 0; err == 0 && i < root->count; i++) {
        err = read_member(&r, root->items[i]);
    }
    if (err != 0) {
        return err;
    }
    err = check_combination(&r);
    if (err == 0) {
        *out = r.config;
    }
    return err;
}
