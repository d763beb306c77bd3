/* SPDX-License-Identifier: Apache-2.0 */
#include "config/flags.h"

#include <ctype.h>
#include <string.h>

#include "base/err.h"
#include "base/error_text.h"
#include "base/gocompat.h"
#include "base/url.h"

#define WORKS FLAG_WORKS
#define SECRET FLAG_SECRET
#define IGNORED FLAG_IGNORED
static const struct flag_spec specs[] = {
#define FLAG(g, n, id, t, d, k, c, s, h) {FLAG_GROUP_##g, n, FLAG_##t, d, k, c, s, h},
#include "config/flags.def"
#undef FLAG
};
#undef WORKS
#undef SECRET
#undef IGNORED

/* Obsolete boolean flags that old scripts still pass. They are ignored silently (cli.md 1.1). */
static const char *const ignored_names[] = {
    "cluster-active-size",
    "cluster-remove-delay",
    "cluster-sync-interval",
    "config",
    "force",
    "max-result-buffer",
    "max-retry-attempts",
    "retry-interval",
    "peer-heartbeat-interval",
    "peer-election-timeout",
    "snapshot",
    "v",
    "vv",
    "test.coverprofile",
    "test.outputdir",
};

/* The extensions of version 0.2.0, which also have an ETCD_* variable. Later ones have none, because
 * deployment scripts use such names for themselves. */
static const struct {
    const char *name;
    bool is_tuning;
} etcd_aliases[] = {
    {"audit-log", false},
    {"audit-log-files", true},
    {"audit-log-reads", false},
    {"audit-log-size", true},
    {"background-io-mb", true},
    {"backup-ca-file", false},
    {"backup-credentials-file", false},
    {"backup-encrypt-to", false},
    {"backup-interval", true},
    {"backup-keep", true},
    {"backup-plain-peers", false},
    {"backup-to", false},
    {"console", true},
    {"index-file-mb", true},
    {"memory-limit", true},
    {"net-threads", true},
    {"page-cache", true},
    {"repair", false},
    {"repair-without-quorum", false},
    {"restore", false},
    {"restore-key-file", false},
    {"restore-without", false},
    {"scrub-days", true},
};

const struct flag_spec *flag_spec(enum flag_id id)
{
    ensure((size_t)id < ARRAY_LEN(specs));
    return &specs[id];
}

bool flag_is_extension(enum flag_id id)
{
    return id > FLAG_ID_HELP;
}

/* ---- values ---- */

static int parse_choice(const struct flag_spec *s, const char *text, struct buf *error)
{
    const char *p = s->choices;
    for (;;) {
        const char *end = strchr(p, '|');
        size_t len = end == NULL ? strlen(p) : (size_t)(end - p);
        if (strlen(text) == len && memcmp(p, text, len) == 0) {
            return 0;
        }
        if (end == NULL) {
            buf_append_cstr(error, "invalid value");
            if (s == &specs[FLAG_ID_V2_DEPRECATION]) {
                buf_append_byte(error, ' ');
                gocompat_quote(error, slice_cstr(text));
            } else if (flag_is_extension((enum flag_id)(s - specs))) {
                buf_printf(error, "; %s must be one of %s", s->name, s->choices);
            }
            return ERR_INVALID;
        }
        p = end + 1;
    }
}

static int number_error(int err, struct buf *error)
{
    buf_append_cstr(error, err == ERR_TOO_LARGE ? "value out of range" : "parse error");
    return ERR_INVALID;
}

static int parse_number(const struct flag_spec *s, const char *text, int64_t *out,
                        struct buf *error)
{
    struct slice t = slice_cstr(text);
    uint64_t u = 0;
    bool b = false;
    int err = 0;
    switch (s->type) {
    case FLAG_BOOL:
        err = gocompat_parse_bool(t, &b);
        *out = b ? 1 : 0;
        break;
    case FLAG_INT: err = gocompat_parse_int(t, 0, 64, out); break;
    case FLAG_UINT:
        err = gocompat_parse_uint(t, 0, 64, &u);
        *out = (int64_t)u;
        break;
    case FLAG_UINT32:
        err = gocompat_parse_uint(t, 0, 32, &u);
        if (err != 0) {
            gocompat_num_error(error, "ParseUint", t, err);
            return ERR_INVALID;
        }
        *out = (int64_t)u;
        break;
    case FLAG_DURATION: err = gocompat_parse_duration(t, out); break;
    case FLAG_STRING:
    case FLAG_CHOICE:
    case FLAG_URLS:
    case FLAG_ORIGINS:
    case FLAG_STRINGS:
    case FLAG_UNIQUE:
    case FLAG_GATES: break;
    }
    return err == 0 ? 0 : number_error(err, error);
}

static void append_unique(struct buf *out, const char *text)
{
    struct strv all = {0}, once = {0};
    strv_split(&all, text, ',');
    strv_sort(&all);
    for (size_t i = 0; i < all.count; i++) {
        if (i == 0 || strcmp(all.items[i - 1], all.items[i]) != 0) {
            strv_add(&once, slice_cstr(all.items[i]));
        }
    }
    strv_join(out, &once, ",");
    strv_deinit(&all);
    strv_deinit(&once);
}

/* Appends the canonical text of a value to `out`, or the cause of its rejection to `error`. */
static int parse_text(const struct flag_spec *s, const char *text, enum flag_source source,
                      struct buf *out, struct buf *error)
{
    if (s->type == FLAG_CHOICE) {
        buf_append_cstr(out, text);
        return parse_choice(s, text, error);
    }
    if (s->type == FLAG_GATES) {
        buf_append_cstr(out, text);
        return gates_check(text, error);
    }
    if ((s->type == FLAG_URLS && text[0] != 0) ||
        (s->type == FLAG_ORIGINS && strcmp(text, "*") != 0)) {
        struct strv urls = {0};
        int err = urls_parse_list(text, &urls, error);
        if (err == 0) {
            strv_join(out, &urls, ",");
            strv_deinit(&urls);
        }
        return err == 0 ? 0 : ERR_INVALID;
    }
    if (s->type == FLAG_UNIQUE && source != FLAG_BY_FILE) {
        append_unique(out, text);
    } else {
        buf_append_cstr(out, text);
    }
    return 0;
}

int flag_set(struct flags *f, enum flag_id id, const char *text, enum flag_source source,
             struct buf *error)
{
    const struct flag_spec *s = flag_spec(id);
    struct flag_value *v = &f->values[id];
    struct buf canonical = BUF_INIT;
    int64_t number = 0;
    if (s->type == FLAG_URLS && text[0] == 0) {
        v->source = source; /* as in etcd, the flag counts as given but keeps its value */
        return 0;
    }
    if (id == FLAG_ID_V2_DEPRECATION && f->syntax == compat_rules(COMPAT_3_5) &&
        strcmp(text, "not-yet") == 0) {
        text = s->def; /* etcd 3.5's default; v2 data is still rejected */
    }
    int err = parse_text(s, text, source, &canonical, error);
    if (err == 0) {
        err = parse_number(s, text, &number, error);
    }
    if (err == 0) {
        if (s->type == FLAG_GATES && v->text[0] != 0) {
            struct buf combined = BUF_INIT; /* repeated gates accumulate */
            buf_printf(&combined, "%s,%s", v->text, buf_cstr(&canonical));
            buf_deinit(&canonical);
            canonical = combined;
        }
        mem_free(v->text);
        v->text = mem_strdup(buf_cstr(&canonical));
        v->number = number;
        v->source = source;
    }
    buf_deinit(&canonical);
    return err;
}

void flags_init(struct flags *f)
{
    *f = (struct flags){0};
    struct buf reason = BUF_INIT;
    for (size_t i = 0; i < FLAG_COUNT; i++) {
        f->values[i].text = mem_strdup(specs[i].def);
        int err = parse_number(&specs[i], specs[i].def, &f->values[i].number, &reason);
        ensure(err == 0 || specs[i].def[0] == 0);
    }
    buf_deinit(&reason);
}

void flags_deinit(struct flags *f)
{
    for (size_t i = 0; i < FLAG_COUNT; i++) {
        mem_free(f->values[i].text);
    }
    for (size_t i = 0; i < FLAG_DEPRECATED_COUNT; i++) {
        mem_free(f->old_name_text[i]);
        mem_free(f->new_name_text[i]);
    }
    for (size_t i = 0; i < FLAG_REMOVED_COUNT; i++) {
        mem_free(f->removed[i].text);
    }
    mem_free(f->replaced_list);
    strv_deinit(&f->command_names);
    strv_deinit(&f->unknown_keys);
    *f = (struct flags){0};
}

const char *flag_text(const struct flags *f, enum flag_id id)
{
    return f->values[id].text;
}

bool flag_bool(const struct flags *f, enum flag_id id)
{
    ensure(flag_spec(id)->type == FLAG_BOOL);
    return f->values[id].number != 0;
}

int64_t flag_int(const struct flags *f, enum flag_id id)
{
    return f->values[id].number;
}

uint64_t flag_uint(const struct flags *f, enum flag_id id)
{
    return (uint64_t)f->values[id].number;
}

uint64_t flag_ms(const struct flags *f, enum flag_id id)
{
    ensure(flag_spec(id)->type == FLAG_DURATION);
    int64_t ns = f->values[id].number;
    return ns <= 0 ? 0 : (uint64_t)ns / 1000000;
}

bool flag_is_given(const struct flags *f, enum flag_id id)
{
    return f->values[id].source != FLAG_BY_DEFAULT;
}

bool flag_has_items(const struct flags *f, enum flag_id id)
{
    return f->values[id].text[0] != 0 || flag_is_given(f, id);
}

void flag_list(const struct flags *f, enum flag_id id, struct strv *out)
{
    if (flag_has_items(f, id)) {
        strv_split(out, f->values[id].text, ',');
    }
}

bool flag_is_default(const struct flags *f, enum flag_id id)
{
    return strcmp(f->values[id].text, specs[id].def) == 0;
}

/* ---- command line ---- */

static bool find_flag(const char *name, size_t len, enum flag_id *out)
{
    for (size_t i = 0; i < FLAG_COUNT; i++) {
        if (len > 0 && strlen(specs[i].name) == len && memcmp(specs[i].name, name, len) == 0) {
            *out = (enum flag_id)i;
            return true;
        }
    }
    return false;
}

static bool is_ignored(const char *name, size_t len)
{
    for (size_t i = 0; i < ARRAY_LEN(ignored_names); i++) {
        if (strlen(ignored_names[i]) == len && memcmp(ignored_names[i], name, len) == 0) {
            return true;
        }
    }
    return false;
}

static bool is_ignored_variable(const char *name)
{
    for (size_t i = 0; strncmp(name, "ETCD_", 5) == 0 && i < ARRAY_LEN(ignored_names); i++) {
        const char *a = name + 5, *b = ignored_names[i];
        while (*a != 0 && *a == (*b == '-' ? '_' : toupper((unsigned char)*b))) {
            a++;
            b++;
        }
        if (*a == 0 && *b == 0) {
            return true;
        }
    }
    return false;
}

/* A flag as the user named it: by its current name or by a deprecated alias. */
struct flag_ref {
    const char *name;
    enum flag_id id;
    bool is_alias;
    size_t alias;
    bool is_bool;
};

static bool find_flag_ref(const char *name, size_t len, struct flag_ref *out)
{
    struct flag_ref n = {.name = NULL};
    if (find_flag(name, len, &n.id)) {
        n.name = specs[n.id].name;
        n.is_bool = specs[n.id].type == FLAG_BOOL;
    } else if (flag_deprecated_find(name, len, &n.alias)) {
        n.is_alias = true;
        n.id = flag_deprecated_id(n.alias);
        n.name = flag_deprecated_name(n.alias);
        n.is_bool = flag_deprecated_is_bool(n.alias);
    }
    *out = n;
    return n.name != NULL;
}

static int set_by_ref(struct flags *f, const struct flag_ref *n, const char *text,
                      enum flag_source source, struct buf *error)
{
    flag_record_spelling(f, n->id, n->is_alias, text);
    if (n->is_alias) {
        return flag_deprecated_set(f, n->alias, text, source, error);
    }
    f->is_set_by_current_name[n->id] = true;
    return flag_set(f, n->id, text, source, error);
}

static int set_from_command(struct flags *f, const struct flag_ref *n, const char *text,
                            struct buf *error)
{
    struct buf reason = BUF_INIT;
    if (!strv_contains(&f->command_names, n->name)) {
        strv_add(&f->command_names, slice_cstr(n->name));
    }
    int err = set_by_ref(f, n, text, FLAG_BY_COMMAND, &reason);
    if (err != 0) {
        error_facts_set(CAUSE_FLAG_VALUE, n->name);
        buf_append_cstr(error, n->is_bool ? "invalid boolean value " : "invalid value ");
        gocompat_quote(error, slice_cstr(text));
        buf_printf(error, n->is_bool ? " for -%s: %s" : " for flag -%s: %s", n->name,
                   buf_cstr(&reason));
    }
    buf_deinit(&reason);
    return err;
}

/* `value` follows the flag's "=" and may be NULL. Otherwise like parse_one. */
static int parse_removed(struct flags *f, size_t index, const char *value, const char *next,
                         size_t *used)
{
    if (value == NULL && flag_removed_is_bool(index)) {
        value = "true";
    } else if (value == NULL) {
        value = next;
        *used = 2;
    }
    if (value != NULL) {
        flag_removed_set(f, index, value, FLAG_BY_COMMAND);
    }
    return value != NULL ? 0 : ERR_INVALID;
}

/* Parses one flag. Sets *used to 1, or to 2 if the next argument is its value. */
static int parse_one(struct flags *f, const char *arg, const char *next, size_t *used,
                     struct buf *error)
{
    const char *name = arg + (arg[1] == '-' ? 2 : 1);
    const char *equals = strchr(name, '=');
    size_t len = equals == NULL ? strlen(name) : (size_t)(equals - name);
    struct flag_ref n;
    *used = 1;
    if (len == 0 || name[0] == '-' || name[0] == '=') {
        buf_printf(error, "bad flag syntax: %s", arg);
        return ERR_INVALID;
    }
    size_t removed;
    if (flag_removed_find(f->syntax, name, len, &removed)) {
        int err = parse_removed(f, removed, equals == NULL ? NULL : equals + 1, next, used);
        return err == 0 ? 0 : error_append(error, err, "flag needs an argument: -%s", name);
    }
    if (!find_flag_ref(name, len, &n)) {
        if (is_ignored(name, len)) {
            return 0;
        }
        if (len == 1 && name[0] == 'h') {
            return ERR_END;
        }
        error_facts_set(CAUSE_FLAG_UNKNOWN, name);
        buf_printf(error, "flag provided but not defined: -%.*s", (int)len, name);
        return ERR_INVALID;
    }
    if (n.id == FLAG_ID_HELP) {
        return ERR_END;
    }
    if (equals != NULL) {
        return set_from_command(f, &n, equals + 1, error);
    }
    if (n.is_bool) {
        return set_from_command(f, &n, "true", error);
    }
    if (next == NULL) {
        buf_printf(error, "flag needs an argument: -%.*s", (int)len, name);
        return ERR_INVALID;
    }
    *used = 2;
    return set_from_command(f, &n, next, error);
}

/* The pin may follow the flags that depend on it. */
static void find_syntax(struct flags *f, char *const *argv, size_t count)
{
    const char *name = specs[FLAG_ID_COMPATIBILITY_VERSION].name;
    for (size_t i = 0; i < count; i++) {
        const char *arg = argv[i] + strspn(argv[i], "-");
        const char *rest = strncmp(arg, name, strlen(name)) == 0 ? arg + strlen(name) : NULL;
        if (rest != NULL && arg != argv[i] && (rest[0] == '=' || (rest[0] == 0 && i + 1 < count))) {
            f->syntax = compat_pin_find(rest[0] == '=' ? rest + 1 : argv[i + 1]);
        }
    }
}

int flags_parse(struct flags *f, char *const *argv, size_t count, struct buf *error)
{
    find_syntax(f, argv, count);
    for (size_t i = 0; i < count;) {
        const char *arg = argv[i];
        bool is_end = strcmp(arg, "--") == 0;
        if (is_end && i + 1 == count) {
            return 0;
        }
        if (is_end || arg[0] != '-' || arg[1] == 0) {
            gocompat_quote(error, slice_cstr(is_end ? argv[i + 1] : arg));
            error_facts_set(CAUSE_NOT_A_FLAG, "");
            buf_append_cstr(error, " is not a valid flag");
            return ERR_UNSUPPORTED;
        }
        size_t used;
        int err = parse_one(f, arg, i + 1 < count ? argv[i + 1] : NULL, &used, error);
        if (err != 0) {
            return err;
        }
        i += used;
    }
    return 0;
}

/* SOME_FLAG -> some-flag. Returns false if the text is not in that form. */
static bool name_of_variable(const char *suffix, struct buf *out)
{
    for (const char *p = suffix; *p != 0; p++) {
        if (*p == '-' || (*p >= 'a' && *p <= 'z')) {
            return false;
        }
        buf_append_byte(out, *p == '_' ? '-' : (uint8_t)tolower((unsigned char)*p));
    }
    return true;
}

/* Returns the index in etcd_aliases, or its length. */
static size_t find_etcd_alias(const char *name)
{
    size_t i = 0;
    while (i < ARRAY_LEN(etcd_aliases) && strcmp(etcd_aliases[i].name, name) != 0) {
        i++;
    }
    return i;
}

static bool find_variable(const char *variable, struct flag_ref *out)
{
    bool is_cairn = strncmp(variable, "CAIRN_", 6) == 0;
    if (!is_cairn && strncmp(variable, "ETCD_", 5) != 0) {
        return false;
    }
    struct buf flag = BUF_INIT;
    bool is_found = name_of_variable(strchr(variable, '_') + 1, &flag) &&
                    find_flag_ref(buf_cstr(&flag), flag.len, out) && out->id != FLAG_ID_HELP &&
                    out->id != FLAG_ID_VERSION;
    buf_deinit(&flag);
    if (!is_found || !flag_is_extension(out->id)) {
        return is_found && !is_cairn;
    }
    return is_cairn || find_etcd_alias(out->name) < ARRAY_LEN(etcd_aliases);
}

bool flag_is_tuning_alias(const char *variable)
{
    struct flag_ref n;
    return strncmp(variable, "ETCD_", 5) == 0 && find_variable(variable, &n) &&
           flag_is_extension(n.id) && etcd_aliases[find_etcd_alias(n.name)].is_tuning;
}

static bool set_removed_variable(struct flags *f, const char *variable, const char *value)
{
    struct buf name = BUF_INIT;
    size_t index;
    bool is_found = strncmp(variable, "ETCD_", 5) == 0 && name_of_variable(variable + 5, &name) &&
                    flag_removed_find(f->syntax, buf_cstr(&name), name.len, &index);
    if (is_found && f->removed[index].source != FLAG_BY_COMMAND) {
        flag_removed_set(f, index, value, FLAG_BY_ENV);
    }
    buf_deinit(&name);
    return is_found;
}

bool flag_of_variable(const char *variable, enum flag_id *out)
{
    struct flag_ref n;
    if (!find_variable(variable, &n)) {
        return false;
    }
    *out = n.id;
    return true;
}

void flags_record_variable(struct flags *f, const char *name, const char *value)
{
    struct flag_ref n;
    if (find_variable(name, &n)) {
        flag_record_spelling(f, n.id, n.is_alias, value);
    }
}

static int set_from_variable(struct flags *f, const struct flag_ref *n, const char *name,
                             const char *value, struct buf *error)
{
    /* Compare names, not values: six --experimental-* flags share --feature-gates. */
    if (strv_contains(&f->command_names, n->name)) {
        return ERR_EXISTS;
    }
    if (value[0] == 0) {
        return ERR_NOT_FOUND; /* an empty variable counts as not set */
    }
    struct buf reason = BUF_INIT;
    int err = set_by_ref(f, n, value, FLAG_BY_ENV, &reason);
    if (err != 0) {
        buf_append_cstr(error, "invalid value ");
        gocompat_quote(error, slice_cstr(value));
        buf_printf(error, " for %s: %s", name, buf_cstr(&reason));
    }
    buf_deinit(&reason);
    return err;
}

int flags_apply_variable(struct flags *f, const char *name, const char *value, struct buf *error)
{
    struct flag_ref n;
    if (value[0] != 0 && (is_ignored_variable(name) || set_removed_variable(f, name, value))) {
        return 0;
    }
    bool is_3_5 = f->is_etcd_name && f->syntax == compat_rules(COMPAT_3_5);
    if (!find_variable(name, &n) || (is_3_5 && flag_is_after_3_5(n.name))) {
        return ERR_NOT_FOUND;
    }
    return set_from_variable(f, &n, name, value, error);
}
