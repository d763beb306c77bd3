/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/cli.h"

#include "base/err.h"
#include "cli/internal.h"
#include "cli/print_text.h"

enum { NAME_BYTES_MAX = 64 };

static void append_error_line(struct cli_ctx *ctx, struct buf *error);
static bool run_help(struct cli_ctx *ctx, int *out_rc);

void cli_init(struct cli_ctx *ctx, const struct cli_app *app)
{
    *ctx = (struct cli_ctx){.app = app};
    arena_init(&ctx->arena, 0);
    buf_init(&ctx->out);
    buf_init(&ctx->err);
    ctx->path[0] = app->root;
    ctx->depth = 1;
}

void cli_deinit(struct cli_ctx *ctx)
{
    arena_deinit(&ctx->arena);
    buf_deinit(&ctx->out);
    buf_deinit(&ctx->err);
}

size_t cli_name_len(const struct cli_cmd *cmd)
{
    return strcspn(cmd->use, " ");
}

void cli_expand(const struct cli_app *app, struct buf *out, const char *text)
{
    for (; *text != '\0'; text++) {
        if (*text == '@') {
            buf_append_cstr(out, app->name);
        } else {
            buf_append_byte(out, (uint8_t)*text);
        }
    }
}

void cli_path_text(const struct cli_ctx *ctx, size_t depth, struct buf *out)
{
    buf_append_cstr(out, ctx->app->name);
    for (size_t i = 1; i < depth; i++) {
        buf_append_byte(out, ' ');
        buf_append(out, ctx->path[i]->use, cli_name_len(ctx->path[i]));
    }
}

/* ---- command lookup ---- */

static bool is_available(const struct cli_app *app, const struct cli_cmd *c)
{
    bool is_other_version = app->has_3_5_commands ? c->is_after_3_5 : c->is_3_5_only;
    return !is_other_version && !(c->is_cairn_only && app->is_etcd);
}

static const struct cli_cmd *skip_unavailable(const struct cli_app *app, const struct cli_cmd *c)
{
    while (c != NULL && c->use != NULL && !is_available(app, c)) {
        c++;
    }
    return c == NULL || c->use == NULL ? NULL : c;
}

const struct cli_cmd *cli_sub_first(const struct cli_app *app, const struct cli_cmd *cmd)
{
    return skip_unavailable(app, cmd->subs);
}

const struct cli_cmd *cli_sub_next(const struct cli_app *app, const struct cli_cmd *sub)
{
    return skip_unavailable(app, sub + 1);
}

static bool is_old_name(const struct cli_cmd *cmd, struct slice name)
{
    return cmd->old_name != NULL && slice_equal_cstr(name, cmd->old_name);
}

const struct cli_cmd *cli_sub_find(const struct cli_app *app, const struct cli_cmd *cmd,
                                   struct slice name)
{
    const struct cli_cmd *only = NULL;
    size_t matches = 0;
    for (const struct cli_cmd *c = cli_sub_first(app, cmd); c != NULL; c = cli_sub_next(app, c)) {
        struct slice full = slice_make(c->use, cli_name_len(c));
        if (slice_equal(full, name) || is_old_name(c, name)) {
            return c;
        }
        if (slice_has_prefix(full, name) && !c->is_hidden) {
            only = c;
            matches++;
        }
    }
    return matches == 1 ? only : NULL;
}

/* Returns true if `s` is a flag whose value is the next argument. Unknown flags are assumed to take
 * one. */
static bool consumes_next_arg(const struct cli_ctx *ctx, struct slice s)
{
    if (s.len < 2 || s.data[0] != '-' || memchr(s.data, '=', s.len) != NULL) {
        return false;
    }
    const struct cli_flag *f;
    if (s.data[1] == '-') {
        f = cli_flag_find(ctx->app, ctx->path, ctx->depth, slice_skip(s, 2));
    } else if (s.len == 2) {
        f = cli_flag_find_short(ctx->app, ctx->path, ctx->depth, (char)s.data[1]);
    } else {
        return false;
    }
    return f == NULL || !cli_flag_is_boolean(f);
}

/* Returns the index of the first argument that is neither a flag nor a flag's value, or `count`. As
 * in cobra, the search stops at a value flag that is followed by at most one argument. */
static size_t first_positional(const struct cli_ctx *ctx, const struct slice *args, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (slice_equal_cstr(args[i], "--")) {
            break;
        }
        if (consumes_next_arg(ctx, args[i])) {
            if (count - i - 1 <= 1) {
                break;
            }
            i++;
        } else if (args[i].len > 0 && args[i].data[0] != '-') {
            return i;
        }
    }
    return count;
}

static size_t edit_distance(struct slice a, struct slice b)
{
    size_t row[NAME_BYTES_MAX + 1];
    if (a.len > NAME_BYTES_MAX || b.len > NAME_BYTES_MAX) {
        return NAME_BYTES_MAX;
    }
    for (size_t j = 0; j <= b.len; j++) {
        row[j] = j;
    }
    for (size_t i = 1; i <= a.len; i++) {
        size_t diagonal = row[0];
        row[0] = i;
        for (size_t j = 1; j <= b.len; j++) {
            bool is_same = (a.data[i - 1] | 0x20) == (b.data[j - 1] | 0x20);
            size_t best = diagonal + (is_same ? 0 : 1);
            best = row[j] + 1 < best ? row[j] + 1 : best;
            best = row[j - 1] + 1 < best ? row[j - 1] + 1 : best;
            diagonal = row[j];
            row[j] = best;
        }
    }
    return row[b.len];
}

size_t cli_distance(struct slice typed, struct slice name)
{
    enum { SHORT = 4 };
    if (typed.len > 1 && (slice_has_prefix(name, typed) || slice_has_prefix(typed, name))) {
        return 0;
    }
    size_t distance = edit_distance(typed, name);
    return name.len <= SHORT && distance > 1 ? CLI_SUGGEST_DISTANCE_MAX + 1 : distance;
}

/* Appends the suggestion for a command name from another tool. Returns false if there is none. */
static bool suggest_from_table(const struct cli_app *app, struct slice typed, struct buf *error)
{
    for (const struct cli_suggestion *w = app->suggestions; w != NULL && w->typed != NULL; w++) {
        if (slice_equal_cstr(typed, w->typed)) {
            buf_append_cstr(error, "\n\nDid you mean this?\n\t");
            cli_expand(app, error, w->replacement);
            buf_append_byte(error, '\n');
            return true;
        }
    }
    return false;
}

static void suggest(const struct cli_app *app, struct slice typed, struct buf *error)
{
    bool is_first = true;
    if (suggest_from_table(app, typed, error)) {
        return;
    }
    for (const struct cli_cmd *c = cli_sub_first(app, app->root); c != NULL;
         c = cli_sub_next(app, c)) {
        size_t len = cli_name_len(c);
        struct slice name = slice_make(c->use, len);
        bool is_prefix =
            len >= typed.len && strncasecmp(c->use, (const char *)typed.data, typed.len) == 0;
        if (c->is_hidden || c->is_help ||
            (!is_prefix && edit_distance(typed, name) > CLI_SUGGEST_DISTANCE_MAX)) {
            continue;
        }
        buf_append_cstr(error, is_first ? "\n\nDid you mean this?\n" : "");
        buf_printf(error, "\t%.*s\n", (int)len, c->use);
        is_first = false;
    }
}

bool cli_describe_removed(const struct cli_ctx *ctx, struct slice word, struct buf *error)
{
    static const struct {
        const char *line, *advice;
    } removed[] = {
#define REMOVED_COMMAND(line, advice) {line, advice},
#define REMOVED_SETTING(name, id, type, advice)
#include "config/removed.def"
#undef REMOVED_COMMAND
#undef REMOVED_SETTING
    };
    struct buf line = BUF_INIT;
    cli_path_text(ctx, ctx->depth, &line);
    buf_append_byte(&line, ' ');
    buf_append_slice(&line, word);
    size_t i = 0;
    while (i < ARRAY_LEN(removed) && !slice_equal_cstr(buf_slice(&line), removed[i].line)) {
        i++;
    }
    buf_deinit(&line);
    if (i == ARRAY_LEN(removed)) {
        return false;
    }
    buf_printf(error, "`%s` was removed in Cairn 0.5.0. %s.", removed[i].line, removed[i].advice);
    return true;
}

int cli_find(struct cli_ctx *ctx, const struct slice *args, size_t count, struct slice *rest,
             size_t *rest_count, struct buf *error)
{
    memcpy(rest, args, count * sizeof(*args));
    for (;;) {
        size_t at = first_positional(ctx, rest, count);
        const struct cli_cmd *cmd = cli_cmd_of(ctx);
        const struct cli_cmd *sub = at < count ? cli_sub_find(ctx->app, cmd, rest[at]) : NULL;
        if (sub == NULL || ctx->depth == CLI_DEPTH_MAX) {
            *rest_count = count;
            if (at < count && cli_describe_removed(ctx, rest[at], error)) {
                return ERR_NOT_FOUND;
            }
            if (at == count || ctx->depth > 1 || cmd->subs == NULL) {
                return 0;
            }
            buf_append_cstr(error, "unknown command ");
            gocompat_quote(error, rest[at]);
            buf_append_cstr(error, " for ");
            gocompat_quote(error, slice_cstr(ctx->app->name));
            suggest(ctx->app, rest[at], error);
            return ERR_NOT_FOUND;
        }
        if (is_old_name(sub, rest[at])) {
            buf_printf(&ctx->err, "Warning: command \"%s\" is deprecated; use \"%.*s\"\n",
                       sub->old_name, (int)cli_name_len(sub), sub->use);
        }
        memmove(rest + at, rest + at + 1, (count - at - 1) * sizeof(*rest));
        count--;
        ctx->path[ctx->depth++] = sub;
    }
}

/* ---- parsing and validation ---- */

static int check_args(const struct cli_ctx *ctx, struct buf *error)
{
    static const char *const shells[] = {"bash", "zsh", "fish", "powershell"};
    const struct cli_cmd *cmd = cli_cmd_of(ctx);
    if (cmd->args == CLI_ARGS_ANY) {
        return 0;
    }
    if (ctx->arg_count != 1) {
        buf_printf(error, "accepts 1 arg(s), received %zu", ctx->arg_count);
        return ERR_INVALID;
    }
    for (size_t i = 0; i < ARRAY_LEN(shells); i++) {
        if (cmd->args == CLI_ARGS_ONE || slice_equal_cstr(ctx->args[0], shells[i])) {
            return 0;
        }
    }
    struct buf path = BUF_INIT;
    cli_path_text(ctx, ctx->depth, &path);
    buf_append_cstr(error, "invalid argument ");
    gocompat_quote(error, ctx->args[0]);
    buf_append_cstr(error, " for ");
    gocompat_quote(error, buf_slice(&path));
    buf_deinit(&path);
    return ERR_INVALID;
}

/* Rejects an unknown subcommand such as `backup lst`, except under etcd's names: etcd's tools print
 * the parent's help and exit with 0. */
static int check_sub(const struct cli_ctx *ctx, struct buf *error)
{
    const struct cli_cmd *cmd = cli_cmd_of(ctx);
    if (ctx->app->is_etcd || cmd->subs == NULL || cmd->run != NULL || cmd->is_help ||
        ctx->arg_count == 0 || cli_bool(ctx, "help")) {
        return 0;
    }
    buf_append_cstr(error, "unknown command ");
    gocompat_quote(error, ctx->args[0]);
    buf_append_cstr(error, " for \"");
    cli_path_text(ctx, ctx->depth, error);
    buf_append_byte(error, '"');
    return ERR_INVALID;
}

static int check_required(const struct cli_ctx *ctx, struct buf *error)
{
    size_t missing = 0;
    for (size_t i = 0; i < ctx->value_count; i++) {
        const struct cli_value *v = &ctx->values[i];
        if (v->flag->is_required && !v->is_changed) {
            buf_append_cstr(error, missing++ == 0 ? "required flag(s) " : ", ");
            gocompat_quote(error, slice_cstr(v->flag->name));
        }
    }
    if (missing > 0) {
        buf_append_cstr(error, " not set");
    }
    return missing > 0 ? ERR_INVALID : 0;
}

void cli_usage_hint(const struct cli_ctx *ctx, struct buf *out)
{
    buf_append_cstr(out, "  For usage and examples, run `");
    cli_path_text(ctx, ctx->depth, out);
    buf_append_cstr(out, " --help`.\n");
}

struct nearest {
    struct slice typed;
    size_t distance;
    const char *name;
};

static void update_nearest_flag(void *arg, const struct cli_flag *f, bool is_inherited)
{
    struct nearest *n = arg;
    (void)is_inherited;
    size_t distance = cli_distance(n->typed, slice_cstr(f->name));
    if (!f->is_hidden && distance < n->distance) {
        n->distance = distance;
        n->name = f->name;
    }
}

static void append_usage_after_error(struct cli_ctx *ctx, struct buf *error)
{
    const struct cli_cmd *cmd = cli_cmd_of(ctx);
    /* a command group lists its subcommands */
    if (ctx->app->suggestions == NULL || cmd->run == NULL) {
        cli_usage(ctx, &ctx->err);
        buf_append_byte(&ctx->err, '\n');
        if (ctx->app->is_error_repeated) {
            append_error_line(ctx, error);
        }
        return;
    }
    struct nearest n = {.typed = ctx->unknown_flag, .distance = CLI_SUGGEST_DISTANCE_MAX + 1};
    if (n.typed.len > 0) {
        cli_each_flag(ctx->app, ctx->path, ctx->depth, update_nearest_flag, &n);
    }
    if (n.name != NULL) {
        buf_printf(&ctx->err, "  Did you mean --%s?\n", n.name);
    }
    cli_usage_hint(ctx, &ctx->err);
}

bool cli_parse(struct cli_ctx *ctx, const struct slice *args, size_t count, int *out_rc)
{
    struct buf reason = BUF_INIT;
    struct slice *rest = arena_alloc(&ctx->arena, (count + 1) * sizeof(*rest));
    size_t rest_count;
    bool is_run = false;
    *out_rc = 1;
    if (cli_find(ctx, args, count, rest, &rest_count, &reason) != 0) {
        append_error_line(ctx, &reason);
        if (!ctx->app->root->is_silenced) {
            buf_printf(&ctx->err, "Run '%s --help' for usage.\n", ctx->app->name);
        }
        if (ctx->app->is_error_repeated) {
            append_error_line(ctx, &reason);
        }
        buf_deinit(&reason);
        return false;
    }
    cli_values_init(ctx);
    int err = cli_values_parse(ctx, rest, rest_count, &reason);
    if (err != 0) {
        goto out;
    }
    err = check_sub(ctx, &reason);
    if (err == 0 &&
        (cli_bool(ctx, "help") || (cli_cmd_of(ctx)->run == NULL && !cli_cmd_of(ctx)->is_help))) {
        cli_help(ctx, &ctx->out);
        *out_rc = 0;
        buf_deinit(&reason);
        return false;
    }
    if (err != 0) {
        goto out;
    }
    err = check_args(ctx, &reason);
    if (err != 0) {
        goto out;
    }
    err = check_required(ctx, &reason);
out:
    if (err != 0) {
        append_error_line(ctx, &reason);
        append_usage_after_error(ctx, &reason);
    } else {
        is_run = !cli_cmd_of(ctx)->is_help || run_help(ctx, out_rc);
    }
    buf_deinit(&reason);
    return is_run;
}

static void append_error_line(struct cli_ctx *ctx, struct buf *error)
{
    if (!ctx->app->root->is_silenced) {
        buf_append_cstr(&ctx->err, "Error: ");
        buf_append_slice(&ctx->err, buf_slice(error));
        buf_append_byte(&ctx->err, '\n');
    }
}

/* Runs `help [command]`. Always returns false, because the caller has nothing left to run. */
static bool run_help(struct cli_ctx *ctx, int *out_rc)
{
    struct buf reason = BUF_INIT;
    struct slice *rest = arena_alloc(&ctx->arena, (ctx->arg_count + 1) * sizeof(*rest));
    size_t rest_count;
    ctx->depth = 1;
    if (cli_find(ctx, ctx->args, ctx->arg_count, rest, &rest_count, &reason) == 0) {
        cli_help(ctx, &ctx->out);
    } else {
        buf_append_cstr(&ctx->err, "Unknown help topic [");
        for (size_t i = 0; i < ctx->arg_count; i++) {
            buf_append_cstr(&ctx->err, i > 0 ? " `" : "`");
            buf_append_slice(&ctx->err, ctx->args[i]);
            buf_append_byte(&ctx->err, '`');
        }
        buf_append_cstr(&ctx->err, "]\n");
        ctx->depth = 1;
        cli_usage(ctx, &ctx->err);
    }
    buf_deinit(&reason);
    *out_rc = 0;
    return false;
}
