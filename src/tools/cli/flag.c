/* SPDX-License-Identifier: Apache-2.0
 *
 * Looks up flags, and parses and formats their values.
 */
#include "cli/internal.h"

#include "base/err.h"
#include "base/log.h"
#include "cli/print_text.h"

const struct cli_flag cli_flag_help = {"help", 'h',   CLI_BOOL, NULL, "help for this command",
                                       false,  false, NULL};

void cli_each_flag(const struct cli_app *app, const struct cli_cmd *const *path, size_t depth,
                   cli_flag_fn fn, void *arg)
{
    const struct cli_cmd *cmd = path[depth - 1];
    for (const struct cli_flag *f = cmd->flags; f != NULL && f->name != NULL; f++) {
        if (!f->is_cairn_only || !app->is_etcd) {
            fn(arg, f, false);
        }
    }
    for (size_t i = depth; i > 0; i--) {
        const struct cli_flag *f = path[i - 1]->persistent;
        for (; f != NULL && f->name != NULL; f++) {
            if (!f->is_cairn_only || !app->is_etcd) {
                fn(arg, f, i < depth);
            }
        }
    }
    fn(arg, &cli_flag_help, false);
}

struct flag_search {
    struct slice name;
    char shorthand;
    const struct cli_flag *found;
};

static void flag_match(void *arg, const struct cli_flag *f, bool is_inherited)
{
    struct flag_search *s = arg;
    (void)is_inherited;
    bool is_old_name = f->old_name != NULL && slice_equal_cstr(s->name, f->old_name);
    bool is_match = s->shorthand != 0 ? f->shorthand == s->shorthand
                                      : is_old_name || slice_equal_cstr(s->name, f->name);
    if (is_match && s->found == NULL) {
        s->found = f;
    }
}

const struct cli_flag *cli_flag_find(const struct cli_app *app, const struct cli_cmd *const *path,
                                     size_t depth, struct slice name)
{
    struct flag_search s = {.name = name};
    cli_each_flag(app, path, depth, flag_match, &s);
    return s.found;
}

const struct cli_flag *cli_flag_find_short(const struct cli_app *app,
                                           const struct cli_cmd *const *path, size_t depth,
                                           char shorthand)
{
    struct flag_search s = {.shorthand = shorthand};
    cli_each_flag(app, path, depth, flag_match, &s);
    return s.found;
}

bool cli_flag_is_boolean(const struct cli_flag *f)
{
    return f->type == CLI_BOOL;
}

const char *cli_type_name(const struct cli_flag *f)
{
    static const char *const names[] = {[CLI_BOOL] = "",
                                        [CLI_STRING] = "string",
                                        [CLI_INT] = "int",
                                        [CLI_INT64] = "int",
                                        [CLI_UINT64] = "uint",
                                        [CLI_UINT32] = "uint32",
                                        [CLI_DURATION] = "duration",
                                        [CLI_STRINGS] = "strings"};
    return names[f->type];
}

bool cli_default_text(const struct cli_flag *f, struct buf *out)
{
    if (f->default_text == NULL) {
        return false;
    }
    if (f->type == CLI_STRING) {
        gocompat_quote(out, slice_cstr(f->default_text));
    } else {
        buf_printf(out, f->type == CLI_STRINGS ? "[%s]" : "%s", f->default_text);
    }
    return true;
}

/* ---- values ---- */

/* Consumes the next CSV field of `*s`, up to the comma. Quoting follows RFC 4180, as in pflag. */
static int csv_next(struct slice *s, struct arena *arena, struct slice *field, struct buf *error)
{
    if (s->len == 0 || s->data[0] != '"') {
        const uint8_t *comma = s->len == 0 ? NULL : memchr(s->data, ',', s->len);
        size_t n = comma == NULL ? s->len : (size_t)(comma - s->data);
        const uint8_t *quote = n == 0 ? NULL : memchr(s->data, '"', n);
        if (quote != NULL) {
            buf_printf(error, "parse error on line 1, column %zu: bare \" in non-quoted field",
                       (size_t)(quote - s->data) + 1);
            return ERR_INVALID;
        }
        *field = slice_make(s->data, n);
        *s = slice_skip(*s, n);
        return 0;
    }
    uint8_t *to = arena_alloc(arena, s->len);
    size_t len = 0;
    size_t i = 1;
    while (i < s->len && (s->data[i] != '"' || (i + 1 < s->len && s->data[i + 1] == '"'))) {
        i += s->data[i] == '"' ? 1 : 0;
        to[len++] = s->data[i++];
    }
    if (i >= s->len || (i + 1 < s->len && s->data[i + 1] != ',')) {
        buf_printf(error,
                   "parse error on line 1, column %zu: extraneous or missing \" in "
                   "quoted-field",
                   i + 1);
        return ERR_INVALID;
    }
    *field = slice_make(to, len);
    *s = slice_skip(*s, i + 1);
    return 0;
}

static int strings_set(struct cli_ctx *ctx, struct cli_value *v, struct slice text,
                       struct buf *error)
{
    size_t kept = v->is_changed ? v->list_count : 0;
    struct slice *list = arena_alloc(&ctx->arena, CLI_STRINGS_MAX * sizeof(*list));
    size_t count = kept;
    if (kept > 0) {
        memcpy(list, v->list, kept * sizeof(*list));
    }
    bool is_more = text.len > 0;
    while (is_more) {
        if (count == CLI_STRINGS_MAX) {
            buf_append_cstr(error, "too many values");
            return ERR_LIMIT;
        }
        int err = csv_next(&text, &ctx->arena, &list[count], error);
        if (err != 0) {
            return err;
        }
        count++;
        is_more = text.len > 0;
        text = is_more ? slice_skip(text, 1) : text;
    }
    v->list = list;
    v->list_count = count;
    return 0;
}

int cli_value_set(struct cli_ctx *ctx, struct cli_value *v, struct slice text, struct buf *error)
{
    uint64_t u = 0;
    int err = 0;
    switch (v->flag->type) {
    case CLI_BOOL: err = text_parse_bool(text, &v->bool_value, error); break;
    case CLI_STRING: v->text = text; break;
    case CLI_INT:
    case CLI_INT64: err = text_parse_i64(text, 0, &v->number, error); break;
    case CLI_UINT32:
    case CLI_UINT64:
        err = text_parse_u64(text, 0, &u, error);
        if (err == 0 && v->flag->type == CLI_UINT32 && u > UINT32_MAX) {
            buf_append_cstr(error, "strconv.ParseUint: parsing ");
            gocompat_quote(error, text);
            buf_append_cstr(error, ": value out of range");
            err = ERR_INVALID;
        }
        v->number = err == 0 ? (int64_t)u : v->number;
        break;
    case CLI_DURATION: err = text_parse_duration(text, &v->number, error); break;
    case CLI_STRINGS: err = strings_set(ctx, v, text, error); break;
    }
    if (err == 0) {
        v->is_changed = true;
    }
    return err;
}

void cli_value_format(const struct cli_value *v, struct buf *out)
{
    switch (v->flag->type) {
    case CLI_BOOL: buf_append_cstr(out, v->bool_value ? "true" : "false"); break;
    case CLI_STRING: buf_append_slice(out, v->text); break;
    case CLI_INT:
    case CLI_INT64: buf_printf(out, "%lld", (long long)v->number); break;
    case CLI_UINT32:
    case CLI_UINT64: buf_printf(out, "%llu", (unsigned long long)v->number); break;
    case CLI_DURATION: log_duration(out, v->number); break;
    case CLI_STRINGS:
        buf_append_byte(out, '[');
        for (size_t i = 0; i < v->list_count; i++) {
            buf_append_cstr(out, i > 0 ? "," : "");
            buf_append_slice(out, v->list[i]);
        }
        buf_append_byte(out, ']');
        break;
    }
}

static void value_add(void *arg, const struct cli_flag *f, bool is_inherited)
{
    struct cli_ctx *ctx = arg;
    (void)is_inherited;
    ensure(ctx->value_count < CLI_FLAGS_MAX);
    struct cli_value *v = &ctx->values[ctx->value_count++];
    *v = (struct cli_value){.flag = f};
    if (f->default_text != NULL) {
        struct buf reason = BUF_INIT;
        int err = cli_value_set(ctx, v, slice_cstr(f->default_text), &reason);
        ensure(err == 0);
        buf_deinit(&reason);
        v->is_changed = false;
    }
}

void cli_values_init(struct cli_ctx *ctx)
{
    ctx->value_count = 0;
    cli_each_flag(ctx->app, ctx->path, ctx->depth, value_add, ctx);
}

static struct cli_value *value_of(struct cli_ctx *ctx, const struct cli_flag *f)
{
    for (size_t i = 0; f != NULL && i < ctx->value_count; i++) {
        if (ctx->values[i].flag == f) {
            return &ctx->values[i];
        }
    }
    return NULL;
}

const struct cli_value *cli_value(const struct cli_ctx *ctx, const char *name)
{
    for (size_t i = 0; i < ctx->value_count; i++) {
        if (strcmp(ctx->values[i].flag->name, name) == 0) {
            return &ctx->values[i];
        }
    }
    ensure_failed("the command has this flag", __FILE__, __LINE__);
}

bool cli_bool(const struct cli_ctx *ctx, const char *name)
{
    return cli_value(ctx, name)->bool_value;
}

int64_t cli_number(const struct cli_ctx *ctx, const char *name)
{
    return cli_value(ctx, name)->number;
}

struct slice cli_text(const struct cli_ctx *ctx, const char *name)
{
    return cli_value(ctx, name)->text;
}

bool cli_is_changed(const struct cli_ctx *ctx, const char *name)
{
    return cli_value(ctx, name)->is_changed;
}

char *cli_cstr(struct cli_ctx *ctx, struct slice s)
{
    return arena_strndup(&ctx->arena, s.len == 0 ? "" : (const char *)s.data, s.len);
}

/* ---- parsing ---- */

static int set_from_arg(struct cli_ctx *ctx, const struct cli_flag *f, struct slice text,
                        struct buf *error)
{
    struct buf cause = BUF_INIT;
    struct buf name = BUF_INIT;
    int err = cli_value_set(ctx, value_of(ctx, f), text, &cause);
    if (err != 0) {
        if (f->shorthand != 0) {
            buf_printf(&name, "-%c, ", f->shorthand);
        }
        buf_printf(&name, "--%s", f->name);
        buf_append_cstr(error, "invalid argument ");
        gocompat_quote(error, text);
        buf_append_cstr(error, " for ");
        gocompat_quote(error, buf_slice(&name));
        buf_append_cstr(error, " flag: ");
        buf_append_slice(error, buf_slice(&cause));
    }
    buf_deinit(&cause);
    buf_deinit(&name);
    return err;
}

/* Parses args[*at], which is "--name" or "--name=value". Advances `*at` to the last argument
 * used. */
static int parse_long(struct cli_ctx *ctx, const struct slice *args, size_t count, size_t *at,
                      struct buf *error)
{
    struct slice name = slice_skip(args[*at], 2);
    const uint8_t *equals = memchr(name.data, '=', name.len);
    struct slice value = SLICE_NULL;
    if (name.data[0] == '-' || name.data[0] == '=') {
        buf_append_cstr(error, "bad flag syntax: ");
        buf_append_slice(error, args[*at]);
        return ERR_INVALID;
    }
    if (equals != NULL) {
        value = slice_make(equals + 1, name.len - (size_t)(equals - name.data) - 1);
        name.len = (size_t)(equals - name.data);
    }
    const struct cli_flag *f = cli_flag_find(ctx->app, ctx->path, ctx->depth, name);
    if (f == NULL && cli_describe_removed(ctx, slice_make(args[*at].data, name.len + 2), error)) {
        return ERR_INVALID;
    }
    if (f == NULL) {
        ctx->unknown_flag = name;
        buf_append_cstr(error, "unknown flag: --");
        buf_append_slice(error, name);
        return ERR_INVALID;
    }
    if (!slice_equal_cstr(name, f->name)) {
        buf_printf(&ctx->err, "Warning: --%s is deprecated; use --%s\n", f->old_name, f->name);
    }
    if (equals == NULL && cli_flag_is_boolean(f)) {
        value = SLICE_LIT("true");
    } else if (equals == NULL) {
        if (*at + 1 >= count) {
            buf_printf(error, "flag needs an argument: --%s", f->name);
            return ERR_INVALID;
        }
        value = args[++*at];
    }
    return set_from_arg(ctx, f, value, error);
}

static int short_error(struct buf *error, const char *what, char c, struct slice rest)
{
    buf_printf(error, "%s: ", what);
    text_quote_rune(error, (uint8_t)c);
    buf_append_cstr(error, " in -");
    buf_append_slice(error, rest);
    return ERR_INVALID;
}

/* Parses args[*at], which is a group of shorthands such as "-abc". */
static int parse_short(struct cli_ctx *ctx, const struct slice *args, size_t count, size_t *at,
                       struct buf *error)
{
    struct slice rest = slice_skip(args[*at], 1);
    while (rest.len > 0) {
        char c = (char)rest.data[0];
        const struct cli_flag *f = cli_flag_find_short(ctx->app, ctx->path, ctx->depth, c);
        struct slice value;
        size_t used = rest.len;
        if (f == NULL) {
            return short_error(error, "unknown shorthand flag", c, rest);
        }
        if (rest.len > 2 && rest.data[1] == '=') {
            value = slice_skip(rest, 2);
        } else if (cli_flag_is_boolean(f)) {
            value = SLICE_LIT("true");
            used = 1;
        } else if (rest.len > 1) {
            value = slice_skip(rest, 1);
        } else if (*at + 1 < count) {
            value = args[++*at];
        } else {
            return short_error(error, "flag needs an argument", c, rest);
        }
        int err = set_from_arg(ctx, f, value, error);
        if (err != 0) {
            return err;
        }
        rest = slice_skip(rest, used);
    }
    return 0;
}

int cli_values_parse(struct cli_ctx *ctx, const struct slice *args, size_t count, struct buf *error)
{
    ctx->args = arena_alloc(&ctx->arena, (count + 1) * sizeof(*ctx->args));
    ctx->arg_count = 0;
    ctx->args_before_dash = SIZE_MAX;
    for (size_t i = 0; i < count; i++) {
        int err = 0;
        if (args[i].len < 2 || args[i].data[0] != '-') {
            ctx->args[ctx->arg_count++] = args[i];
        } else if (args[i].data[1] != '-') {
            err = parse_short(ctx, args, count, &i, error);
        } else if (args[i].len > 2) {
            err = parse_long(ctx, args, count, &i, error);
        } else {
            ctx->args_before_dash = ctx->arg_count;
            memcpy(ctx->args + ctx->arg_count, args + i + 1, (count - i - 1) * sizeof(*args));
            ctx->arg_count += count - i - 1;
            break;
        }
        if (err != 0) {
            return err;
        }
    }
    return 0;
}

struct cli_value *cli_value_find(struct cli_ctx *ctx, const char *name)
{
    for (size_t i = 0; i < ctx->value_count; i++) {
        if (strcmp(ctx->values[i].flag->name, name) == 0) {
            return &ctx->values[i];
        }
    }
    return NULL;
}
