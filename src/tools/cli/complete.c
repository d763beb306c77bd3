/* SPDX-License-Identifier: Apache-2.0
 *
 * Generates shell completion scripts and the man page from the command tables.
 */
#include "cli/internal.h"
#include "base/wrap.h"

#include "base/err.h"

/* ---- command tree traversal ---- */

struct cmd_walk {
    const struct cli_app *app;
    const struct cli_cmd *path[CLI_DEPTH_MAX];
    size_t depth;
    struct buf *out;
};

typedef void (*visit_fn)(struct cmd_walk *p);

static const struct cli_cmd *current_cmd(const struct cmd_walk *p)
{
    return p->path[p->depth - 1];
}

static void walk(struct cmd_walk *p, visit_fn fn)
{
    fn(p);
    const struct cli_cmd *sub = cli_sub_first(p->app, current_cmd(p));
    for (; sub != NULL && p->depth < CLI_DEPTH_MAX; sub = cli_sub_next(p->app, sub)) {
        if (!sub->is_hidden) {
            p->path[p->depth++] = sub;
            walk(p, fn);
            p->depth--;
        }
    }
}

static void append_cmd_path(const struct cmd_walk *p)
{
    buf_append_cstr(p->out, p->app->name);
    for (size_t i = 1; i < p->depth; i++) {
        buf_printf(p->out, " %.*s", (int)cli_name_len(p->path[i]), p->path[i]->use);
    }
}

static void append_flag(void *arg, const struct cli_flag *f, bool is_inherited)
{
    (void)is_inherited;
    if (!f->is_hidden) {
        buf_printf(arg, " --%s", f->name);
    }
}

/* Appends the visible subcommands and flags, each preceded by a space. */
static void append_candidates(const struct cmd_walk *p)
{
    const struct cli_cmd *sub = cli_sub_first(p->app, current_cmd(p));
    for (; sub != NULL; sub = cli_sub_next(p->app, sub)) {
        if (!sub->is_hidden) {
            buf_printf(p->out, " %.*s", (int)cli_name_len(sub), sub->use);
        }
    }
    cli_each_flag(p->app, p->path, p->depth, append_flag, p->out);
}

/* ---- completion scripts ---- */

static void bash_path_case(struct cmd_walk *p)
{
    if (p->depth > 1) {
        buf_append_cstr(p->out, "            \"");
        append_cmd_path(p);
        buf_append_cstr(p->out, "\") path=\"$path $word\" ;;\n");
    }
}

static void bash_candidates_case(struct cmd_walk *p)
{
    buf_append_cstr(p->out, "        \"");
    append_cmd_path(p);
    buf_append_cstr(p->out, "\") words=\"");
    append_candidates(p);
    buf_append_cstr(p->out, "\" ;;\n");
}

static void bash_script(struct cmd_walk *p)
{
    const char *name = p->app->name;
    buf_printf(p->out,
               "_%s_complete()\n{\n    local path=\"%s\" word words=\"\" i\n"
               "    for ((i = 1; i < COMP_CWORD; i++)); do\n        word=\"${COMP_WORDS[i]}\"\n"
               "        case \"$path $word\" in\n",
               name, name);
    walk(p, bash_path_case);
    buf_append_cstr(p->out, "        esac\n    done\n    case \"$path\" in\n");
    walk(p, bash_candidates_case);
    buf_printf(p->out,
               "    esac\n    COMPREPLY=($(compgen -W \"$words\" -- \"${COMP_WORDS[COMP_CWORD]}\"))"
               "\n}\ncomplete -o default -F _%s_complete %s\n",
               name, name);
}

static void fish_line(struct cmd_walk *p)
{
    buf_printf(p->out, "complete -c %s -n '__%s_at", p->app->name, p->app->name);
    for (size_t i = 1; i < p->depth; i++) {
        buf_printf(p->out, " %.*s", (int)cli_name_len(p->path[i]), p->path[i]->use);
    }
    buf_append_cstr(p->out, "' -a '");
    append_candidates(p);
    buf_append_cstr(p->out, "'\n");
}

static void fish_script(struct cmd_walk *p)
{
    buf_printf(p->out,
               "function __%s_at\n    set -l words (commandline -opc)[2..]\n"
               "    set -l plain (string match -v -- '-*' $words)\n"
               "    test \"$plain\" = \"$argv\"\nend\n",
               p->app->name);
    walk(p, fish_line);
}

static void powershell_line(struct cmd_walk *p)
{
    buf_append_cstr(p->out, "    '");
    append_cmd_path(p);
    buf_append_cstr(p->out, "' = '");
    append_candidates(p);
    buf_append_cstr(p->out, "'\n");
}

static void powershell_script(struct cmd_walk *p)
{
    const char *name = p->app->name;
    buf_append_cstr(p->out, "$words = @{\n");
    walk(p, powershell_line);
    buf_printf(p->out,
               "}\nRegister-ArgumentCompleter -Native -CommandName '%s' -ScriptBlock {\n"
               "    param($wordToComplete, $commandAst, $cursorPosition)\n    $path = '%s'\n"
               "    foreach ($e in $commandAst.CommandElements | Select-Object -Skip 1) {\n"
               "        if ($words.ContainsKey(\"$path $e\")) { $path = \"$path $e\" }\n    }\n"
               "    $words[$path].Trim().Split(' ') | Where-Object { $_ -like \"$wordToComplete*\" "
               "}\n}\n",
               name, name);
}

bool cli_completion(const struct cli_app *app, struct slice shell, struct buf *out)
{
    struct cmd_walk p = {.app = app, .path = {app->root}, .depth = 1, .out = out};
    if (slice_equal_cstr(shell, "bash")) {
        bash_script(&p);
    } else if (slice_equal_cstr(shell, "zsh")) {
        buf_printf(out, "#compdef %s\nautoload -U +X bashcompinit && bashcompinit\n", app->name);
        bash_script(&p);
    } else if (slice_equal_cstr(shell, "fish")) {
        fish_script(&p);
    } else if (slice_equal_cstr(shell, "powershell")) {
        powershell_script(&p);
    } else {
        return false;
    }
    return true;
}

/* ---- man page ---- */

/* Appends `text` with '@' expanded and roff's special characters escaped. */
static void append_roff(const struct cli_app *app, struct buf *out, const char *text)
{
    struct buf expanded = BUF_INIT;
    cli_expand(app, &expanded, text);
    bool is_line_start = true;
    for (size_t i = 0; i < expanded.len; i++) {
        char c = (char)expanded.data[i];
        if (is_line_start && c == '.') {
            buf_append_cstr(out, "\\&");
        }
        if (c == '\\') {
            buf_append_cstr(out, "\\e");
        } else if (c == '-') {
            buf_append_cstr(out, "\\-");
        } else if (c == '\'') {
            buf_append_cstr(out,
                            "\\(aq"); /* a typographic quote could not be pasted into a shell */
        } else {
            buf_append_byte(out, (uint8_t)c);
        }
        is_line_start = c == '\n';
    }
    buf_deinit(&expanded);
}

static void man_flag(const struct cli_app *app, const struct cli_flag *f, struct buf *out)
{
    struct buf def = BUF_INIT;
    buf_append_cstr(out, ".TP\n");
    if (f->shorthand != 0) {
        buf_printf(out, "\\fB\\-%c\\fR, ", f->shorthand);
    }
    buf_append_cstr(out, "\\fB\\-\\-");
    append_roff(app, out, f->name);
    buf_printf(out, "\\fR \\fI%s\\fR\n", cli_type_name(f));
    append_roff(app, out, f->help);
    if (cli_default_text(f, &def)) {
        buf_append_cstr(out, " (default ");
        append_roff(app, out, buf_cstr(&def));
        buf_append_byte(out, ')');
    }
    buf_append_byte(out, '\n');
    buf_deinit(&def);
}

static void man_flags(const struct cli_app *app, const struct cli_flag *f, struct buf *out)
{
    for (; f != NULL && f->name != NULL; f++) {
        if (!f->is_hidden) {
            man_flag(app, f, out);
        }
    }
}

static void man_example(const struct cli_app *app, const char *example, struct buf *out)
{
    enum { WIDTH = 70 }; /* fits 80 columns after man's indentation */
    struct buf expanded = BUF_INIT, wrapped = BUF_INIT;
    cli_expand(app, &expanded, example);
    wrap_example(&wrapped, buf_cstr(&expanded), WIDTH);
    buf_append_cstr(out, ".PP\nExamples:\n.nf\n");
    append_roff(app, out, buf_cstr(&wrapped));
    buf_append_cstr(out, "\n.fi\n");
    buf_deinit(&wrapped);
    buf_deinit(&expanded);
}

static void man_command(struct cmd_walk *p)
{
    const struct cli_cmd *cmd = current_cmd(p);
    if (p->depth == 1 || (cmd->run == NULL && !cmd->is_help)) {
        return;
    }
    buf_append_cstr(p->out, ".SS ");
    for (size_t i = 1; i + 1 < p->depth; i++) {
        struct buf name = BUF_INIT;
        buf_append(&name, p->path[i]->use, cli_name_len(p->path[i]));
        append_roff(p->app, p->out, buf_cstr(&name));
        buf_append_byte(p->out, ' ');
        buf_deinit(&name);
    }
    append_roff(p->app, p->out, cmd->use);
    buf_append_cstr(p->out, "\n");
    if (cli_help_starts_with_brief(p->path, p->depth)) {
        append_roff(p->app, p->out, cmd->brief);
        buf_append_cstr(p->out, ".\n\n");
    }
    append_roff(p->app, p->out, cmd->detail != NULL ? cmd->detail : cmd->brief);
    buf_append_byte(p->out, '\n');
    if (cmd->example != NULL) {
        man_example(p->app, cmd->example, p->out);
    }
    man_flags(p->app, cmd->flags, p->out);
    for (size_t i = p->depth; i > 1; i--) {
        man_flags(p->app, p->path[i - 1]->persistent, p->out);
    }
}

void cli_man_commands(const struct cli_app *app, struct buf *out)
{
    struct cmd_walk p = {.app = app, .path = {app->root}, .depth = 1, .out = out};
    buf_append_cstr(out, ".SH COMMANDS\n");
    walk(&p, man_command);
}

void cli_man(const struct cli_app *app, const char *intro, struct buf *out)
{
    buf_printf(out, ".TH %s 1 \"\" Cairn\n.SH NAME\n%s \\- ", app->name, app->name);
    append_roff(app, out, app->root->brief);
    buf_printf(out, "\n.SH SYNOPSIS\n\\fB%s\\fR [\\fIglobal flags\\fR] \\fIcommand\\fR ",
               app->name);
    buf_append_cstr(out, "[\\fIflags\\fR] [\\fIarguments\\fR]\n.SH DESCRIPTION\n");
    cli_expand(app, out, intro); /* already roff */
    buf_append_byte(out, '\n');
    cli_man_commands(app, out);
    buf_append_cstr(out, ".SH GLOBAL FLAGS\n");
    man_flags(app, app->root->persistent, out);
    buf_append_cstr(out, ".SH SEE ALSO\ncairn(1), cairnctl(1), cairnutl(1)\n");
}
