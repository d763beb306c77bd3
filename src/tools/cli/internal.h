/* SPDX-License-Identifier: Apache-2.0
 *
 * Private interface between the files of the command-line parser.
 */
#ifndef CLI_INTERNAL_H
#define CLI_INTERNAL_H

#include "cli/cli.h"

/* The --help flag, which every command has. */
extern const struct cli_flag cli_flag_help;

/* Callback for cli_each_flag(). `is_inherited` is true for the flags of an ancestor. */
typedef void (*cli_flag_fn)(void *arg, const struct cli_flag *f, bool is_inherited);
/* Calls `fn` for each flag of the command path[depth - 1]: local ones, persistent ones from the
 * command up to the root, then --help. */
void cli_each_flag(const struct cli_app *app, const struct cli_cmd *const *path, size_t depth,
                   cli_flag_fn fn, void *arg);

/* Returns the command's flag with this long name, or NULL. */
const struct cli_flag *cli_flag_find(const struct cli_app *app, const struct cli_cmd *const *path,
                                     size_t depth, struct slice name);
/* Returns the command's flag with this shorthand, or NULL. */
const struct cli_flag *cli_flag_find_short(const struct cli_app *app,
                                           const struct cli_cmd *const *path, size_t depth,
                                           char shorthand);

/* Fills `ctx->values` with the defaults of the command's flags. */
void cli_values_init(struct cli_ctx *ctx);
/* Parses flags and positional arguments. On failure, appends the message to `error`. */
MUST_USE int cli_values_parse(struct cli_ctx *ctx, const struct slice *args, size_t count,
                              struct buf *error);

/* Returns the first subcommand of `cmd` that exists under this program name, or NULL. */
const struct cli_cmd *cli_sub_first(const struct cli_app *app, const struct cli_cmd *cmd);
/* Returns the next such subcommand after `sub`, or NULL. */
const struct cli_cmd *cli_sub_next(const struct cli_app *app, const struct cli_cmd *sub);
/* Returns the subcommand that `name` matches exactly or as a unique prefix, or NULL. */
const struct cli_cmd *cli_sub_find(const struct cli_app *app, const struct cli_cmd *cmd,
                                   struct slice name);
/* Resolves the command in `args` into `ctx->path`. Copies the other arguments to `rest`, which must
 * hold `count` elements. On ERR_NOT_FOUND, appends the message to `error`. */
MUST_USE int cli_find(struct cli_ctx *ctx, const struct slice *args, size_t count,
                      struct slice *rest, size_t *rest_count, struct buf *error);
/* Returns true if help prints `brief` before `detail`. That applies to Cairn-only commands; the
 * others keep etcd's layout. */
bool cli_help_starts_with_brief(const struct cli_cmd *const *path, size_t depth);
/* Returns true if the flag needs no value. */
bool cli_flag_is_boolean(const struct cli_flag *f);
/* Returns the name of the flag's type as help shows it, such as "duration". */
const char *cli_type_name(const struct cli_flag *f);
/* Appends the flag's default as help shows it. Returns false if it has none. */
bool cli_default_text(const struct cli_flag *f, struct buf *out);

/* Returns true, and appends its replacement to `error`, if `word` is a subcommand or a "--flag" that
 * the current command no longer has (removed.def). */
bool cli_describe_removed(const struct cli_ctx *ctx, struct slice word, struct buf *error);

/* Appends an aligned help line for each of `flags`, in the given order. */
void cli_flag_table(const struct cli_flag *const *flags, size_t count, const struct cli_app *app,
                    struct buf *out);
/* Sorts `flags` by name and returns `count`. */
size_t cli_flags_sort(const struct cli_flag **flags, size_t count);

#endif
