/* SPDX-License-Identifier: Apache-2.0
 *
 * Table-driven command-line parser that behaves like etcd's tools (cli.md 2.1, 2.2, 3.1).
 *
 * Scripts written for etcdctl must run unchanged. That includes abbreviated command names, flags
 * mixed with arguments, error messages, exit codes and the choice of stdout or stderr.
 *
 * A constant tree of struct cli_cmd describes the commands and flags. Help, completion scripts and
 * man pages are generated from the same tree. In help texts, '@' stands for the program name.
 *
 * Usage: call cli_init() and cli_parse(), run the command or print the parser's output, then call
 * cli_deinit(). The parser never prints or exits; it appends to `ctx->out` and `ctx->err`.
 *
 * Ownership: arguments and values point into the caller's input. Everything else belongs to the
 * context until cli_deinit().
 * Thread: any, one per context at a time.
 * See test/unit/cli/cli_test.c.
 */
#ifndef CLI_CLI_H
#define CLI_CLI_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/buf.h"
#include "base/slice.h"

enum { CLI_DEPTH_MAX = 4, CLI_FLAGS_MAX = 64, CLI_STRINGS_MAX = 1024 };

enum cli_type {
    CLI_BOOL,
    CLI_STRING,
    CLI_INT,   /* 64 bits, like Go's int */
    CLI_INT64, /* Go's int64; parsed like CLI_INT */
    CLI_UINT64,
    CLI_UINT32,
    CLI_DURATION,
    CLI_STRINGS, /* comma-separated; repeating the flag appends */
};

struct cli_flag {
    const char *name;
    char shorthand; /* 0 = none */
    enum cli_type type;
    const char *default_text; /* NULL = the type's zero value */
    const char *help;
    bool is_required;
    bool is_hidden;
    bool is_cairn_only;   /* does not exist under etcd's program names; only for local flags */
    const char *choices;  /* space-separated values for completion; currently unused */
    const char *old_name; /* hidden alias that is accepted with a warning, or NULL */
};

struct cli_ctx;

/* Which positional arguments a command accepts. */
enum cli_args {
    CLI_ARGS_ANY,
    CLI_ARGS_ONE,   /* exactly one */
    CLI_ARGS_SHELL, /* exactly one of bash, zsh, fish, powershell */
};

struct cli_cmd {
    const char *use; /* usage line, such as "get [options] <key>"; starts with the name */
    const char *brief;
    const char *detail;                /* long description; NULL = use `brief` */
    const char *example;               /* one command or "# comment" per line; NULL = none */
    const char *group;                 /* ID of a struct cli_group, or NULL */
    const struct cli_flag *flags;      /* local flags; terminated by a NULL name */
    const struct cli_flag *persistent; /* flags that subcommands inherit */
    const struct cli_cmd *subs;        /* subcommands; terminated by a NULL `use` */
    int (*run)(struct cli_ctx *ctx);   /* NULL if the command only groups subcommands */
    const void *user_data;             /* for use by `run` */
    const char *old_name;              /* hidden alias that is accepted with a warning, or NULL */
    enum cli_args args;
    bool is_hidden;        /* omitted from help */
    bool is_cairn_only;    /* does not exist under etcd's program names */
    bool is_3_5_only;      /* exists only if the program has `has_3_5_commands` */
    bool is_after_3_5;     /* does not exist then */
    bool is_etcd_example;  /* `example` is also shown under etcd's program names */
    bool is_without_flags; /* omit "[flags]" from the usage line */
    bool is_help;          /* the `help [command]` command, run by the parser */
    bool is_silenced;      /* on the root: print no "Error:" line for usage errors */
};

/* A command name that users know from other tools, and the command to suggest instead. */
struct cli_suggestion {
    const char *typed;
    const char *replacement;
};

/* A heading under which the root's help lists commands. */
struct cli_group {
    const char *id;
    const char *title;
    const char *etcd_id; /* the group that has its commands under etcd's name; NULL: this one */
};

/* Description of one program. */
struct cli_app {
    const char *name; /* shown in help and errors: etcdctl, cairnctl, ... */
    const struct cli_cmd *root;
    const struct cli_group *groups; /* terminated by a NULL id; NULL = none */
    const char *help_footer;        /* line printed after every help text, or NULL */
    const char *env_prefix;         /* such as "ETCDCTL", or NULL */
    /* Terminated by a NULL `typed`. If set, a usage error prints a short hint instead of the full
     * usage text. NULL behaves like etcd's tools. */
    const struct cli_suggestion *suggestions;
    /* Columns at which help wraps (wrap_width). 0 selects etcd's layout, which does not wrap
     * and has few examples. */
    size_t help_width;
    bool is_etcd;              /* started under etcd's name (compat_mode.h) */
    bool has_3_5_commands;     /* pinned to 3.5 (tool_rules.h) */
    bool is_help_usage_only;   /* etcdutl: help omits the description */
    bool is_error_repeated;    /* etcdutl, etcdctl 3.5: repeat the error after the usage */
    bool is_root_flags_hidden; /* etcdctl: only `options` lists the root's flags */
};

/* The value of one flag. `is_changed` is true if it was set explicitly. */
struct cli_value {
    const struct cli_flag *flag;
    bool is_changed;
    bool bool_value;
    int64_t number; /* integer types (unsigned ones as bits); durations in ns */
    struct slice text;
    struct slice *list;
    size_t list_count;
};

struct cli_ctx {
    const struct cli_app *app;
    /* the command and its ancestors, root first */
    const struct cli_cmd *path[CLI_DEPTH_MAX];
    size_t depth;
    struct slice *args;
    size_t arg_count;
    struct slice unknown_flag; /* the unknown long flag that failed the parse, if any */
    size_t args_before_dash;   /* SIZE_MAX if there was no `--` */
    struct cli_value values[CLI_FLAGS_MAX]; /* one for each flag that the command accepts */
    size_t value_count;
    struct arena arena;
    struct buf out; /* text for stdout; `err` is for stderr */
    struct buf err;
    void *user; /* for use by `run` */
};

/* Initializes a context for `app`, which must outlive it. */
void cli_init(struct cli_ctx *ctx, const struct cli_app *app);
/* Frees everything that the context allocated. */
void cli_deinit(struct cli_ctx *ctx);

/* Parses `args`, which exclude the program name.
 *
 * Returns true if the caller should run cli_cmd_of(ctx)->run(ctx). Returns false after help or a
 * usage error; the caller then prints `ctx->out` and `ctx->err` and exits with `*out_rc`.
 * After true, `ctx->err` holds deprecation warnings, which the caller prints first. */
bool cli_parse(struct cli_ctx *ctx, const struct slice *args, size_t count, int *out_rc);

/* Returns the parsed command. */
static inline const struct cli_cmd *cli_cmd_of(const struct cli_ctx *ctx)
{
    return ctx->path[ctx->depth - 1];
}

/* Appends the first `depth` names of the command path, such as "etcdctl member add". */
void cli_path_text(const struct cli_ctx *ctx, size_t depth, struct buf *out);

/* Returns the value of flag `name`, or NULL if the command has no such flag. */
struct cli_value *cli_value_find(struct cli_ctx *ctx, const char *name);
/* Returns the value of flag `name`. This and the next four functions abort if the command has no
 * such flag. */
const struct cli_value *cli_value(const struct cli_ctx *ctx, const char *name);
/* Returns the value of a CLI_BOOL flag. */
bool cli_bool(const struct cli_ctx *ctx, const char *name);
/* Returns the value of an integer flag, or of a duration flag in nanoseconds. */
int64_t cli_number(const struct cli_ctx *ctx, const char *name);
/* Returns the value of a CLI_STRING flag. */
struct slice cli_text(const struct cli_ctx *ctx, const char *name);
/* Returns true if the flag was set on the command line or in the environment. */
bool cli_is_changed(const struct cli_ctx *ctx, const char *name);
/* Returns a NUL-terminated copy of `s`, which is valid until cli_deinit(). */
char *cli_cstr(struct cli_ctx *ctx, struct slice s);

/* Parses `text` into `v` and marks it as changed. `v` may keep pointing into `text`. On
 * ERR_INVALID, appends Go's message to `error`. Returns ERR_LIMIT above CLI_STRINGS_MAX list
 * elements. */
MUST_USE int cli_value_set(struct cli_ctx *ctx, struct cli_value *v, struct slice text,
                           struct buf *error);
/* Appends the value as Go's %v prints it. */
void cli_value_format(const struct cli_value *v, struct buf *out);

/* Sets the command's inherited flags from PREFIX_FLAG_NAME variables (cli.md 2.2). Invalid values
 * are ignored.
 *
 * environ_list  NULL-terminated "NAME=value" strings.
 * ignore        NULL-terminated variable names that are valid but are not flags.
 * on_unknown    called for each other variable with the prefix that is unknown or empty.
 *
 * If a flag is also given on the command line, it wins under Cairn's names. Under etcd's names that
 * is fatal, and the function returns the variable's name. Otherwise it returns NULL. */
const char *cli_env_apply(struct cli_ctx *ctx, const char *const *environ_list,
                          const char *const *ignore,
                          void (*on_unknown)(void *arg, const char *entry), void *arg);
/* Appends a sorted "PREFIX_NAME=value" line for each inherited flag (--debug). */
void cli_env_dump(const struct cli_ctx *ctx, struct buf *out);

/* Appends the full help of the parsed command. */
void cli_help(const struct cli_ctx *ctx, struct buf *out);
/* Appends the usage section of that help: synopsis, examples, subcommands and flags. */
void cli_usage(const struct cli_ctx *ctx, struct buf *out);
/* Appends the table of global flags. */
void cli_root_flags(const struct cli_app *app, struct buf *out);
/* Appends a section 1 man page for the whole program. `intro` is roff text for its DESCRIPTION. */
void cli_man(const struct cli_app *app, const char *intro, struct buf *out);
/* Appends only the COMMANDS section of the man page. */
void cli_man_commands(const struct cli_app *app, struct buf *out);
/* Appends the completion script for bash, zsh, fish or powershell. Returns false for any other
 * `shell`. */
bool cli_completion(const struct cli_app *app, struct slice shell, struct buf *out);

/* Returns the length of the command's name, the first word of `cmd->use`. */
size_t cli_name_len(const struct cli_cmd *cmd);
/* Appends a hint such as "  For usage and examples, run `cairnctl get --help`.". */
void cli_usage_hint(const struct cli_ctx *ctx, struct buf *out);
/* The largest cli_distance() at which a name is suggested. */
enum { CLI_SUGGEST_DISTANCE_MAX = 2 };
/* Returns the case-insensitive edit distance between a typed word and a known name, or 0 if the
 * word has at least 2 characters and one is a prefix of the other. Names of up to 4 characters
 * tolerate only one edit. */
size_t cli_distance(struct slice typed, struct slice name);
/* Appends `text`, with each '@' replaced by the program name. */
void cli_expand(const struct cli_app *app, struct buf *out, const char *text);

#endif
