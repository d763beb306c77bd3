/* SPDX-License-Identifier: Apache-2.0
 *
 * Maps a configuration file to flags, as Go's encoding/json decodes it into etcd's structs.
 *
 * Nested objects (client-transport-security, socket-options, ...) are sections, whose keys appear
 * as "outer.inner" in the flag table. First, all values are assigned by type, in byte order of
 * their keys. Then the values with their own syntax (gates, URLs) are parsed, in etcd's order. Of
 * several errors, the one that etcd reports is therefore reported here too.
 */
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/err.h"
#include "base/gocompat.h"
#include "config/yaml_to_json.h"
#include "config/flags.h"

enum { KEY_BYTES_MAX = 256 };

struct reader {
    struct flags *flags;
    struct buf *error; /* only the first error is kept */
    /* strings that are parsed in the second phase */
    const struct yaml_value *deferred[FLAG_COUNT];
    bool has_bad_section; /* peer-transport-security is null */
};

/* The flags of the second phase, in etcd's order. */
static const enum flag_id deferred_flags[] = {
    FLAG_ID_FEATURE_GATES,
    FLAG_ID_LISTEN_PEER_URLS,
    FLAG_ID_LISTEN_CLIENT_URLS,
    FLAG_ID_LISTEN_CLIENT_HTTP_URLS,
    FLAG_ID_INITIAL_ADVERTISE_PEER_URLS,
    FLAG_ID_ADVERTISE_CLIENT_URLS,
    FLAG_ID_LISTEN_METRICS_URLS,
    FLAG_ID_CORS,
    FLAG_ID_INITIAL_CLUSTER_STATE,
};

static bool find_key(const char *key, enum flag_id *out)
{
    for (size_t i = 0; i < FLAG_COUNT; i++) {
        const struct flag_spec *s = flag_spec((enum flag_id)i);
        if (s->file_key[0] != 0 && strcasecmp(s->file_key, key) == 0) {
            *out = (enum flag_id)i;
            return true;
        }
    }
    return false;
}

static const char *kind_name(enum yaml_value_kind kind)
{
    switch (kind) {
    case YAML_VALUE_BOOL: return "bool";
    case YAML_VALUE_INT:
    case YAML_VALUE_FLOAT: return "number";
    case YAML_VALUE_ARRAY: return "array";
    case YAML_VALUE_OBJECT: return "object";
    case YAML_VALUE_NULL:
    case YAML_VALUE_STRING: return "string";
    }
    return "string";
}

static const char *go_type(enum flag_id id)
{
    switch (flag_spec(id)->type) {
    case FLAG_BOOL: return "bool";
    case FLAG_INT: return id == FLAG_ID_QUOTA_BACKEND_BYTES ? "int64" : "int";
    case FLAG_UINT:
        return id == FLAG_ID_SNAPSHOT_COUNT || id == FLAG_ID_SNAPSHOT_CATCHUP_ENTRIES ? "uint64"
                                                                                      : "uint";
    case FLAG_UINT32: return "uint32";
    case FLAG_DURATION: return "time.Duration";
    case FLAG_STRING:
    case FLAG_CHOICE:
    case FLAG_URLS:
    case FLAG_ORIGINS:
    case FLAG_STRINGS:
    case FLAG_UNIQUE:
    case FLAG_GATES: return "string";
    }
    return "string";
}

/* Appends the Go struct and field path of a key, as Go's error message shows them. */
static void go_field(const char *key, struct buf *out)
{
    static const char *const json_keys[] = {
        "listen-peer-urls",        "listen-client-urls",
        "listen-client-http-urls", "cors",
        "advertise-client-urls",   "initial-advertise-peer-urls",
        "host-whitelist",          "client-transport-security",
        "peer-transport-security", "feature-gates"};
    const char *dot = strchr(key, '.');
    bool is_security = strstr(key, "transport-security") != NULL;
    bool is_json = is_security;
    for (size_t i = 0; i < ARRAY_LEN(json_keys); i++) {
        is_json = is_json || strcmp(key, json_keys[i]) == 0;
    }
    const char *owner = "configYAML";
    if (dot != NULL && is_security) {
        owner = "securityConfig";
    } else if (dot != NULL && strstr(key, "TLSInfo") != NULL) {
        owner = "TLSInfo";
    } else if (strncmp(key, "socket-options.", 15) == 0) {
        owner = "SocketOpts";
    } else if (strncmp(key, "discovery-config.client.secure.", 31) == 0) {
        owner = "SecureConfig";
    } else if (strncmp(key, "discovery-config.client.auth.", 29) == 0) {
        owner = "AuthConfig";
    } else if (strncmp(key, "discovery-config.client.", 24) == 0) {
        owner = "ConfigSpec";
    } else if (strncmp(key, "discovery-config.", 17) == 0) {
        owner = "DiscoveryConfig";
    }
    buf_printf(out, "%s.%s.%s", owner, is_json ? "configJSON" : "Config", key);
}

/* Like Go, keeps the first error and continues. */
static void type_error(struct reader *r, const char *found, const char *key, const char *type)
{
    struct buf field = BUF_INIT;
    if (r->error->len == 0) {
        go_field(key, &field);
        buf_printf(
            r->error,
            "error unmarshaling JSON: while decoding JSON: json: cannot unmarshal %s into Go "
            "struct field %s of type %s",
            found, buf_cstr(&field), type);
    }
    buf_deinit(&field);
}

static bool is_list_flag(enum flag_id id)
{
    return id == FLAG_ID_LOG_OUTPUTS || id == FLAG_ID_CIPHER_SUITES ||
           id == FLAG_ID_PEER_CERT_ALLOWED_CN || id == FLAG_ID_PEER_CERT_ALLOWED_HOSTNAME ||
           id == FLAG_ID_CLIENT_CERT_ALLOWED_CN || id == FLAG_ID_CLIENT_CERT_ALLOWED_HOSTNAME ||
           id == FLAG_ID_DISCOVERY_ENDPOINTS;
}

static bool is_deferred_flag(enum flag_id id)
{
    for (size_t i = 0; i < ARRAY_LEN(deferred_flags); i++) {
        if (deferred_flags[i] == id) {
            return true;
        }
    }
    return false;
}

/* ---- values ---- */

/* Sets a value of the right JSON type. The flag may still reject it. */
static void set_plain(struct reader *r, enum flag_id id, const char *text)
{
    struct buf reason = BUF_INIT;
    if (flag_set(r->flags, id, text, FLAG_BY_FILE, &reason) != 0 && r->error->len == 0) {
        buf_append_slice(r->error, buf_slice(&reason));
    }
    buf_deinit(&reason);
}

/* Returns false for a fraction, a negative value of an unsigned field, or an overflow. */
static bool fits_number(enum flag_id id, const struct yaml_value *v)
{
    int64_t n;
    uint64_t u;
    enum flag_type t = flag_spec(id)->type;
    if (t == FLAG_UINT || t == FLAG_UINT32) {
        return gocompat_parse_uint(v->text, 10, t == FLAG_UINT32 ? 32 : 64, &u) == 0;
    }
    return gocompat_parse_int(v->text, 10, 64, &n) == 0;
}

static void set_number(struct reader *r, enum flag_id id, const struct yaml_value *v)
{
    struct buf text = BUF_INIT;
    if (!fits_number(id, v)) {
        buf_printf(&text, "number %s", (const char *)v->text.data);
        type_error(r, buf_cstr(&text), flag_spec(id)->file_key, go_type(id));
    } else {
        buf_printf(&text, "%s%s", (const char *)v->text.data,
                   flag_spec(id)->type == FLAG_DURATION ? "ns" : "");
        set_plain(r, id, buf_cstr(&text));
    }
    buf_deinit(&text);
}

/* Values are stored as C strings and lists are comma-separated, so NUL bytes, and commas in list
 * items, are rejected. */
static bool fits_text(struct reader *r, enum flag_id id, const struct yaml_value *v)
{
    bool has_zero = memchr(v->text.data, 0, v->text.len) != NULL;
    bool has_comma = is_list_flag(id) && memchr(v->text.data, ',', v->text.len) != NULL;
    if ((has_zero || has_comma) && r->error->len == 0) {
        buf_printf(r->error, "%s: a value must not contain a %s", flag_spec(id)->file_key,
                   has_zero ? "zero byte" : "comma");
    }
    return !has_zero && !has_comma;
}

static void set_text(struct reader *r, enum flag_id id, const struct yaml_value *v)
{
    if (!fits_text(r, id, v)) {
        return;
    }
    if (is_deferred_flag(id)) {
        r->deferred[id] = v;
    } else if (id == FLAG_ID_V2_DEPRECATION &&
               !slice_equal_cstr(v->text, "write-only-skip-check")) {
        r->flags->values[id].source = FLAG_BY_FILE; /* etcd accepts any other text and ignores it */
    } else if (id != FLAG_ID_HOST_WHITELIST || v->text.len > 0) {
        set_plain(r, id, (const char *)v->text.data);
    }
}

static void set_list(struct reader *r, enum flag_id id, const struct yaml_value *v)
{
    struct buf list = BUF_INIT;
    for (size_t i = 0; i < v->count; i++) {
        const struct yaml_value *item = v->items[i];
        if (item->kind != YAML_VALUE_STRING && item->kind != YAML_VALUE_NULL) {
            type_error(r, kind_name(item->kind), flag_spec(id)->file_key, "string");
        } else if (fits_text(r, id, item)) {
            /* Go decodes over the default, so a null item keeps the default's item. */
            const char *kept = i == 0 ? flag_spec(id)->def : "";
            buf_printf(&list, "%s%s", i > 0 ? "," : "",
                       item->kind == YAML_VALUE_NULL ? kept : (const char *)item->text.data);
        }
    }
    if (v->count > 0) {
        set_plain(r, id, buf_cstr(&list));
    }
    buf_deinit(&list);
}

static void set_value(struct reader *r, enum flag_id id, const struct yaml_value *v)
{
    const char *type = is_list_flag(id) ? "[]string" : go_type(id);
    if (id == FLAG_ID_COMPATIBILITY_VERSION && v->kind != YAML_VALUE_STRING) {
        /* An unquoted 3.7 is a number. Null is rejected, so that an empty template value cannot
         * remove the pin. */
        set_plain(r, id, v->kind == YAML_VALUE_FLOAT ? (const char *)v->text.data : "");
        return;
    }
    if (v->kind == YAML_VALUE_NULL) {
        return; /* null keeps the default */
    }
    if (is_list_flag(id) && v->kind == YAML_VALUE_ARRAY) {
        set_list(r, id, v);
    } else if (strcmp(type, "string") == 0 && v->kind == YAML_VALUE_STRING) {
        set_text(r, id, v);
    } else if (flag_spec(id)->type == FLAG_DURATION && v->kind == YAML_VALUE_STRING &&
               gocompat_parse_duration(v->text, &(int64_t){0}) == 0) {
        set_text(r, id, v); /* etcd accepts only nanoseconds */
    } else if (strcmp(type, "bool") == 0 && v->kind == YAML_VALUE_BOOL) {
        set_plain(r, id, (const char *)v->text.data);
    } else if (strcmp(type, "bool") != 0 && strcmp(type, "string") != 0 && !is_list_flag(id) &&
               (v->kind == YAML_VALUE_INT || v->kind == YAML_VALUE_FLOAT)) {
        set_number(r, id, v);
    } else {
        type_error(r, kind_name(v->kind), flag_spec(id)->file_key, type);
    }
}

/* ---- objects ---- */

static const struct section {
    const char *key;
    const char *type;
} sections[] = {
    {"client-transport-security", "embed.securityConfig"},
    {"peer-transport-security", "embed.securityConfig"},
    {"socket-options", "transport.SocketOpts"},
    {"discovery-config", "v3discovery.DiscoveryConfig"},
    {"discovery-config.client", "clientv3.ConfigSpec"},
    {"discovery-config.client.secure", "clientv3.SecureConfig"},
    {"discovery-config.client.auth", "clientv3.AuthConfig"},
    {"ClientTLSInfo", "transport.TLSInfo"}, /* Go fields without a JSON tag */
    {"PeerTLSInfo", "transport.TLSInfo"},
};

static const struct section *find_section(const char *key)
{
    for (size_t i = 0; i < ARRAY_LEN(sections); i++) {
        if (strcasecmp(sections[i].key, key) == 0) {
            return &sections[i];
        }
    }
    return NULL;
}

static void record_spelling(struct reader *r, enum flag_id id, bool is_alias,
                            const struct yaml_value *v)
{
    if (v->kind == YAML_VALUE_STRING || v->kind == YAML_VALUE_BOOL) {
        flag_record_spelling(r->flags, id, is_alias, (const char *)v->text.data);
    }
}

/* Sets a deprecated key, which is a feature gate or an alias of a flag. */
static void set_deprecated(struct reader *r, size_t alias, const struct yaml_value *v)
{
    struct buf reason = BUF_INIT;
    if (flag_deprecated_id(alias) != FLAG_ID_FEATURE_GATES) {
        r->flags->alias_uses[alias]++;
        record_spelling(r, flag_deprecated_id(alias), true, v);
        set_value(r, flag_deprecated_id(alias), v);
    } else if (v->kind != YAML_VALUE_BOOL && v->kind != YAML_VALUE_NULL) {
        type_error(r, kind_name(v->kind), flag_deprecated_name(alias), "bool");
    } else if (v->kind == YAML_VALUE_BOOL &&
               flag_deprecated_set(r->flags, alias, (const char *)v->text.data, FLAG_BY_FILE,
                                   &reason) != 0 &&
               r->error->len == 0) {
        buf_append_slice(r->error, buf_slice(&reason));
    }
    buf_deinit(&reason);
}

/* The file may set the pin in a later line, so flags_removed_check decides whether the key counts. */
static void record_removed(struct reader *r, struct slice key, const struct yaml_value *v)
{
    size_t index;
    if ((v->kind == YAML_VALUE_STRING || v->kind == YAML_VALUE_BOOL) &&
        flag_removed_find(compat_rules(COMPAT_3_5), (const char *)key.data, key.len, &index)) {
        /* An unquoted `off` is a YAML boolean. */
        bool is_off = !flag_removed_is_bool(index) && slice_equal_cstr(v->text, "false");
        flag_removed_set(r->flags, index, is_off ? "" : (const char *)v->text.data, FLAG_BY_FILE);
    }
}

static void apply_object(struct reader *r, const struct yaml_value *object, const char *prefix);

static void apply_section(struct reader *r, const struct section *s, const struct yaml_value *v)
{
    char prefix[KEY_BYTES_MAX];
    if (v->kind == YAML_VALUE_OBJECT) {
        (void)snprintf(prefix, sizeof(prefix), "%s.", s->key);
        apply_object(r, v, prefix);
    } else if (v->kind != YAML_VALUE_NULL) {
        type_error(r, kind_name(v->kind), s->key, s->type);
    } else {
        r->has_bad_section |= strcmp(s->key, "peer-transport-security") == 0;
    }
}

static void apply_object(struct reader *r, const struct yaml_value *object, const char *prefix)
{
    for (size_t i = 0; i < object->count; i++) {
        const struct yaml_value *v = object->items[i];
        struct buf name = BUF_INIT;
        enum flag_id id;
        size_t alias;
        buf_printf(&name, "%s%s", prefix, (const char *)v->key.data);
        const struct section *section = find_section(buf_cstr(&name));
        record_removed(r, buf_slice(&name), v);
        if (section != NULL) {
            apply_section(r, section, v);
        } else if (find_key(buf_cstr(&name), &id)) {
            r->flags->is_set_by_current_name[id] = true;
            record_spelling(r, id, false, v);
            set_value(r, id, v);
        } else if (flag_deprecated_find(buf_cstr(&name), name.len, &alias)) {
            set_deprecated(r, alias, v);
        } else if (r->flags->unknown_keys.count < FLAG_UNKNOWN_KEYS_MAX) {
            buf_clear(&name);
            buf_printf(&name, "%s%s", prefix, v->printable_key);
            strv_add(&r->flags->unknown_keys, buf_slice(&name));
        }
        buf_deinit(&name);
    }
}

/* ---- second phase ---- */

static int deferred_error(struct reader *r, enum flag_id id, const char *text, const char *reason)
{
    if (id == FLAG_ID_FEATURE_GATES) {
        buf_append_cstr(r->error, reason);
        return ERR_INVALID;
    }
    if (id == FLAG_ID_INITIAL_CLUSTER_STATE) {
        buf_printf(r->error, "unexpected clusterState \"%s\"", text);
        return ERR_INVALID;
    }
    if (id == FLAG_ID_CORS) {
        buf_printf(r->error, "panic: new UniqueURLs should never fail: %s", reason);
        return ERR_UNSUPPORTED;
    }
    /* etcd's message names the wrong flag here. */
    buf_printf(r->error, "unexpected error setting up %s: %s",
               id == FLAG_ID_ADVERTISE_CLIENT_URLS ? "advertise-peer-urls" : flag_spec(id)->name,
               reason);
    return ERR_UNSUPPORTED;
}

static int apply_deferred(struct reader *r)
{
    int err = 0;
    for (size_t i = 0; err == 0 && i < ARRAY_LEN(deferred_flags); i++) {
        enum flag_id id = deferred_flags[i];
        const struct yaml_value *v = r->deferred[id];
        struct buf reason = BUF_INIT;
        if (v != NULL && v->text.len > 0) { /* an empty string keeps the default */
            const char *text = (const char *)v->text.data;
            err = flag_set(r->flags, id, text, FLAG_BY_FILE, &reason);
            err = err == 0 ? 0 : deferred_error(r, id, text, buf_cstr(&reason));
        }
        if (err == 0 && id == FLAG_ID_FEATURE_GATES && r->has_bad_section) {
            buf_append_cstr(r->error, "invalid peer-transport-security");
            err = ERR_INVALID;
        }
        buf_deinit(&reason);
    }
    return err;
}

/* Resets all flags except --config-file. */
static void reset_to_defaults(struct flags *f)
{
    char *config_file = mem_strdup(flag_text(f, FLAG_ID_CONFIG_FILE));
    flags_deinit(f);
    flags_init(f);
    mem_free(f->values[FLAG_ID_CONFIG_FILE].text);
    f->values[FLAG_ID_CONFIG_FILE].text = config_file;
}

int flags_apply_file(struct flags *f, struct slice content, struct buf *error)
{
    struct reader r = {.flags = f, .error = error};
    const struct yaml_value *root;
    struct arena arena;
    reset_to_defaults(f);
    arena_init(&arena, 0);
    int err = yaml_value_parse(&arena, content, &root, error);
    if (err == 0 && root->kind != YAML_VALUE_NULL && root->kind != YAML_VALUE_OBJECT) {
        buf_printf(error,
                   "error unmarshaling JSON: while decoding JSON: json: cannot unmarshal %s into "
                   "Go value of type embed.configYAML",
                   kind_name(root->kind));
    } else if (err == 0) {
        apply_object(&r, root, "");
    }
    if (err == 0) {
        err = error->len > 0 ? ERR_INVALID : apply_deferred(&r);
    }
    arena_deinit(&arena);
    return err;
}
