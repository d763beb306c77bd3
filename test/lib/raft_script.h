/* SPDX-License-Identifier: Apache-2.0
 *
 * Runner for data-driven golden scripts. Each case has this form and ends with an empty line:
 *
 *     # comment
 *     command arg key=value key=(v1,v2)
 *     input
 *     ----
 *     expected output
 *
 * The handler's output is compared with the expected output byte for byte. If the environment has
 * REWRITE=1, Cairn's own scripts are updated instead.
 */
#ifndef TEST_LIB_RAFT_SCRIPT_H
#define TEST_LIB_RAFT_SCRIPT_H

#include "base/buf.h"

enum { SCRIPT_ARGS_MAX = 24, SCRIPT_VALUES_MAX = 24 };

struct script_arg {
    char *key;
    int value_count;
    char *values[SCRIPT_VALUES_MAX];
};

struct script_cmd {
    const char *name;
    int arg_count;
    struct script_arg args[SCRIPT_ARGS_MAX];
    const char *input; /* without the last newline */
};

typedef void (*script_handler)(void *arg, const struct script_cmd *cmd, struct buf *out);

/* Runs one script. Returns the number of commands whose output differs, or -1 if the file cannot be
 * read. Differences are printed to stderr. `may_rewrite` permits REWRITE=1 to update the file. */
int script_run(const char *path, bool may_rewrite, script_handler handler, void *arg);

/* Returns the first value of the argument `key`, or NULL. */
const char *script_value(const struct script_cmd *cmd, const char *key);

/* Lists the paths of the .txt files in `dir`, sorted. Returns their number, or -1 if the directory
 * cannot be read. Free the list with script_files_free. */
int script_files(const char *dir, char ***out_names);
/* Frees a list returned by script_files. */
void script_files_free(char **names, int count);

#endif
