/* SPDX-License-Identifier: Apache-2.0
 *
 * Runner for golden scripts (test/data/README.md). Each case has this form and ends with an empty
 * line:
 *
 *     # comment
 *     command arg key=value key=(v1,v2)
 *     input
 *     ----
 *     expected output
 *
 * The handler's output is compared with the expected output byte for byte; no output is "ok". With
 * REWRITE=1 in the environment, Cairn's own scripts are updated instead. A mistake in the script
 * itself ends the program, so that an update cannot record it.
 */
#ifndef TEST_LIB_SCRIPT_H
#define TEST_LIB_SCRIPT_H

#include "base/buf.h"

enum { SCRIPT_ARGS_MAX = 24, SCRIPT_VALUES_MAX = 24 };

struct script_arg {
    char *key;
    int value_count;
    char *values[SCRIPT_VALUES_MAX];
};

struct script_cmd {
    const char *path;
    int line;
    const char *name;
    int arg_count;
    struct script_arg args[SCRIPT_ARGS_MAX];
    const char *input; /* without the last newline */
};

typedef void (*script_handler)(void *arg, const struct script_cmd *cmd, struct buf *out);

/* ---- running ---- */

/* Runs one script. Returns the number of commands whose output differs, or -1 if the file cannot be
 * read. Differences are printed to stderr. `may_rewrite` permits REWRITE=1 to update the file. */
int script_run(const char *path, bool may_rewrite, script_handler handler, void *arg);

/* Creates fresh state, calls script_run() and returns its result. */
typedef int (*script_runner)(const char *path, bool may_rewrite);
/* Runs every .txt file in `dir`. Returns true if all pass and there are at least `count_min`. */
bool script_run_directory(const char *dir, int count_min, bool may_rewrite, script_runner run);

/* ---- for handlers ---- */

/* One row of a command table. A row without a name ends the table. */
struct script_command {
    const char *name;
    int positional_count;
    const char *options; /* names of the optional arguments, separated by spaces */
    script_handler run;
};
/* Runs the row that matches `cmd`. Fails for an unknown command or option. */
void script_dispatch(const struct script_command *table, void *arg, const struct script_cmd *cmd,
                     struct buf *out);

/* Prints the position of `cmd` and the message, and exits with status 1. */
_Noreturn PRINTF_LIKE(2, 3) void script_fail(const struct script_cmd *cmd, const char *fmt, ...);
/* Parses `line`, which is part of the input of `parent`, as a command that points into `line`. */
void script_parse(const struct script_cmd *parent, char *line, struct script_cmd *out_cmd);
/* Returns true if the argument `key` is present, with or without a value. */
bool script_has(const struct script_cmd *cmd, const char *key);
/* Returns the first value of the argument `key`, or NULL. */
const char *script_value(const struct script_cmd *cmd, const char *key);
/* Parses a decimal number, or fails. Returns 0 for NULL, which is an absent option. */
int64_t script_number(const struct script_cmd *cmd, const char *text);

#endif
