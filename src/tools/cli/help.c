/* SPDX-License-Identifier: Apache-2.0
 *
 * Formats help, usage and flag tables in the layout of etcdctl 3.7 (cli.md 2.1). Under Cairn's
 * program names, the text wraps at `help_width`.
 */
#include "cli/internal.h"

#include <stdlib.h>

#include "base/err.h"
#include "base/wrap.h"

enum {
    NAME_PADDING = 11,
    COMMANDS_MAX = 64,
    FLAG_GAP = 3,             /* spaces between a flag and its description */
    FLAG_TEXT_WIDTH_MIN = 36, /* with less space, descriptions go below their flags */
    FLAG_TEXT_INDENT = 10,    /* of a description below its flag */
};

/* Appends `text` with '@' expanded, continuing the current line. New lines start at `indent`. */
static void append_words(const struct cli_app *app, const char *text, size_t indent,
                         struct buf *out)
{
    if (app->help_width == 0) {
        cli_expand(app, out, text);
        return;
    }
    struct buf expanded = BUF_INIT;
    cli_expand(app, &expanded, text);
    wrap_words(out, buf_cstr(&expanded), indent, app->help_width);
    buf_deinit(&expanded);
}

/* Appends the lines of `text` with '@' expanded, laid out by `wrap`. */
static void append_lines(const struct cli_app *app, const char *text,
                         void (*wrap)(struct buf *, const char *, size_t), struct buf *out)
{
    if (app->help_width == 0) {
        cli_expand(app, out, text);
        return;
    }
    struct buf expanded = BUF_INIT;
    cli_expand(app, &expanded, text);
    wrap(out, buf_cstr(&expanded), app->help_width);
    buf_deinit(&expanded);
}

static int flag_compare(const void *a, const void *b)
{
    const struct cli_flag *const *fa = a;
    const struct cli_flag *const *fb = b;
    return strcmp((*fa)->name, (*fb)->name);
}

size_t cli_flags_sort(const struct cli_flag **flags, size_t count)
{
    qsort(flags, count, sizeof(*flags), flag_compare);
    return count;
}

static void append_flag_synopsis(const struct cli_flag *f, struct buf *out)
{
    if (f->shorthand != 0) {
        buf_printf(out, "  -%c, --%s", f->shorthand, f->name);
    } else {
        buf_printf(out, "      --%s", f->name);
    }
    const char *type_name = cli_type_name(f);
    if (type_name[0] != '\0') {
        buf_printf(out, " %s", type_name);
    }
}

static void append_flag_text(const struct cli_flag *f, struct buf *out)
{
    struct buf value = BUF_INIT;
    buf_append_cstr(out, f->help);
    if (cli_default_text(f, &value)) {
        buf_printf(out, " (default %s)", buf_cstr(&value));
    }
    buf_deinit(&value);
}

void cli_flag_table(const struct cli_flag *const *flags, size_t count, const struct cli_app *app,
                    struct buf *out)
{
    struct buf line = BUF_INIT;
    size_t width = 0;
    for (size_t i = 0; i < count; i++) {
        buf_clear(&line);
        append_flag_synopsis(flags[i], &line);
        width = line.len > width ? line.len : width;
    }
    size_t indent = width + FLAG_GAP;
    bool is_stacked = app->help_width != 0 && indent + FLAG_TEXT_WIDTH_MIN > app->help_width;
    for (size_t i = 0; i < count; i++) {
        buf_clear(&line);
        append_flag_synopsis(flags[i], &line);
        if (is_stacked) {
            buf_printf(out, "%s\n%*s", buf_cstr(&line), FLAG_TEXT_INDENT, "");
        } else {
            buf_printf(out, "%-*s", (int)indent, buf_cstr(&line));
        }
        buf_clear(&line);
        append_flag_text(flags[i], &line);
        append_words(app, buf_cstr(&line), is_stacked ? FLAG_TEXT_INDENT : indent, out);
        buf_append_byte(out, '\n');
    }
    buf_deinit(&line);
}

struct flag_list {
    const struct cli_flag *flags[CLI_FLAGS_MAX];
    size_t count;
    bool is_inherited; /* collect inherited flags instead of local ones */
    bool is_root_hidden;
    const struct cli_cmd *root;
};

static bool is_root_flag(const struct cli_cmd *root, const struct cli_flag *f)
{
    for (const struct cli_flag *r = root->persistent; r != NULL && r->name != NULL; r++) {
        if (r == f) {
            return true;
        }
    }
    return false;
}

static void flag_list_add(void *arg, const struct cli_flag *f, bool is_inherited)
{
    struct flag_list *l = arg;
    bool is_hidden = f->is_hidden || (l->is_root_hidden && is_root_flag(l->root, f));
    if (is_inherited == l->is_inherited && !is_hidden) {
        l->flags[l->count++] = f;
    }
}

static struct flag_list flags_of(const struct cli_ctx *ctx, bool is_inherited)
{
    struct flag_list l = {.is_inherited = is_inherited,
                          .is_root_hidden = ctx->app->is_root_flags_hidden,
                          .root = ctx->app->root};
    cli_each_flag(ctx->app, ctx->path, ctx->depth, flag_list_add, &l);
    if (l.is_root_hidden && ctx->depth == 1 && !is_inherited) {
        l.count--; /* also hide the root's --help, which is always last */
    }
    l.count = cli_flags_sort(l.flags, l.count);
    return l;
}

static int cmd_compare(const void *a, const void *b)
{
    const struct cli_cmd *const *ca = a;
    const struct cli_cmd *const *cb = b;
    size_t la = cli_name_len(*ca);
    size_t lb = cli_name_len(*cb);
    return slice_compare(slice_make((*ca)->use, la), slice_make((*cb)->use, lb));
}

static size_t subs_of(const struct cli_app *app, const struct cli_cmd *cmd,
                      const struct cli_cmd **list)
{
    size_t count = 0;
    for (const struct cli_cmd *c = cli_sub_first(app, cmd); c != NULL; c = cli_sub_next(app, c)) {
        if (!c->is_hidden && count < COMMANDS_MAX) {
            list[count++] = c;
        }
    }
    qsort(list, count, sizeof(*list), cmd_compare);
    return count;
}

static const char *shown_group(const struct cli_app *app, const char *id)
{
    for (const struct cli_group *g = app->groups; app->is_etcd && g->id != NULL; g++) {
        if (g->etcd_id != NULL && strcmp(g->id, id) == 0) {
            return g->etcd_id;
        }
    }
    return id;
}

/* Lists the subcommands of `group`, or all if it is NULL, one per line. */
static void usage_commands(const struct cli_app *app, const struct cli_cmd *cmd, const char *group,
                           struct buf *out)
{
    const struct cli_cmd *list[COMMANDS_MAX];
    size_t count = subs_of(app, cmd, list);
    size_t width = NAME_PADDING;
    for (size_t i = 0; i < count; i++) {
        size_t n = cli_name_len(list[i]);
        width = n > width ? n : width;
    }
    for (size_t i = 0; i < count; i++) {
        const struct cli_cmd *c = list[i];
        if (group != NULL && (c->group == NULL || strcmp(shown_group(app, c->group), group) != 0)) {
            continue;
        }
        size_t n = cli_name_len(c);
        buf_printf(out, "\n  %.*s%*s ", (int)n, c->use, (int)(width - n), "");
        append_words(app, c->brief, width + 3, out);
    }
}

static void usage_line(const struct cli_ctx *ctx, struct buf *out)
{
    const struct cli_cmd *cmd = cli_cmd_of(ctx);
    struct buf line = BUF_INIT;
    if (ctx->depth > 1) {
        cli_path_text(ctx, ctx->depth - 1, &line);
        buf_append_byte(&line, ' ');
    }
    buf_printf(&line, "%s%s", cmd->use, cmd->is_without_flags ? "" : " [flags]");
    buf_append_cstr(out, "\n  ");
    append_words(ctx->app, buf_cstr(&line), 4, out);
    buf_deinit(&line);
}

static void usage_more_information(const struct cli_ctx *ctx, struct buf *out)
{
    struct buf line = BUF_INIT;
    buf_append_cstr(&line, "Use \"");
    cli_path_text(ctx, ctx->depth, &line);
    buf_append_cstr(&line, " [command] --help\" for more information about a command.");
    buf_append_cstr(out, "\n\n");
    append_words(ctx->app, buf_cstr(&line), 0, out);
    buf_deinit(&line);
}

void cli_usage(const struct cli_ctx *ctx, struct buf *out)
{
    const struct cli_cmd *cmd = cli_cmd_of(ctx);
    const struct cli_app *app = ctx->app;
    buf_append_cstr(out, "Usage:");
    if (cmd->run != NULL || cmd->is_help) {
        usage_line(ctx, out);
    }
    if (cmd->subs != NULL) {
        buf_append_cstr(out, "\n  ");
        cli_path_text(ctx, ctx->depth, out);
        buf_append_cstr(out, " [command]");
    }
    if (cmd->example != NULL && (app->help_width != 0 || cmd->is_etcd_example)) {
        buf_append_cstr(out, "\n\nExamples:\n");
        append_lines(app, cmd->example, wrap_example, out);
    }
    if (cmd->subs != NULL && ctx->depth == 1 && app->groups != NULL) {
        for (const struct cli_group *g = app->groups; g->id != NULL; g++) {
            if (app->is_etcd && g->etcd_id != NULL) {
                continue;
            }
            buf_printf(out, "\n\n%s", g->title);
            usage_commands(app, cmd, g->id, out);
        }
    } else if (cmd->subs != NULL) {
        buf_append_cstr(out, "\n\nAvailable Commands:");
        usage_commands(app, cmd, NULL, out);
    }
    struct flag_list own = flags_of(ctx, false);
    struct flag_list inherited = flags_of(ctx, true);
    if (own.count > 0) {
        buf_append_cstr(out, "\n\nFlags:\n");
        cli_flag_table(own.flags, own.count, app, out);
        out->len--; /* remove the table's final newline */
    }
    if (inherited.count > 0) {
        buf_append_cstr(out, "\n\nGlobal Flags:\n");
        cli_flag_table(inherited.flags, inherited.count, app, out);
        out->len--;
    }
    if (cmd->subs != NULL) {
        usage_more_information(ctx, out);
    }
    buf_append_byte(out, '\n');
}

bool cli_help_starts_with_brief(const struct cli_cmd *const *path, size_t depth)
{
    const struct cli_cmd *cmd = path[depth - 1];
    bool is_cairn_only = false;
    for (size_t i = 0; i < depth; i++) {
        is_cairn_only = is_cairn_only || path[i]->is_cairn_only;
    }
    return is_cairn_only && cmd->subs == NULL && cmd->detail != NULL;
}

void cli_help(const struct cli_ctx *ctx, struct buf *out)
{
    const struct cli_cmd *cmd = cli_cmd_of(ctx);
    if (cli_help_starts_with_brief(ctx->path, ctx->depth)) {
        struct buf sentence = BUF_INIT;
        buf_printf(&sentence, "%s.", cmd->brief);
        append_words(ctx->app, buf_cstr(&sentence), 0, out);
        buf_append_cstr(out, "\n\n");
        buf_deinit(&sentence);
    }
    if (!ctx->app->is_help_usage_only) {
        append_lines(ctx->app, cmd->detail != NULL ? cmd->detail : cmd->brief, wrap_text, out);
        buf_append_cstr(out, "\n\n");
    }
    cli_usage(ctx, out);
    if (ctx->app->help_footer != NULL) {
        append_words(ctx->app, ctx->app->help_footer, 0, out);
        buf_append_byte(out, '\n');
    }
}

void cli_root_flags(const struct cli_app *app, struct buf *out)
{
    const struct cli_flag *flags[CLI_FLAGS_MAX];
    size_t count = 0;
    for (const struct cli_flag *f = app->root->persistent; f != NULL && f->name != NULL; f++) {
        flags[count++] = f;
    }
    cli_flag_table(flags, cli_flags_sort(flags, count), app, out);
}
