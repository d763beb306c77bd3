/* SPDX-License-Identifier: Apache-2.0
 *
 * Prints the `snapshot restore` command of one member, for `recover` and `cairnctl restore`.
 * Thread: any.
 */
#ifndef UTL_RESTORE_COMMAND_H
#define UTL_RESTORE_COMMAND_H

#include "base/buf.h"

/* What is the same for all members. */
struct restore_command {
    const char *program;
    const char *file;
    const char *members; /* as --initial-cluster */
    const char *token;
    uint64_t revision_bump;
};

/* Appends the command without a newline. `member_flags` is shell text that starts with a space. */
void restore_command_append(struct buf *out, const struct restore_command *command,
                            const char *member_flags);
/* Appends `word`, quoted for a shell if necessary. Only printable ASCII is written as it is, so that
 * no byte steers a terminal or ends a here-document. */
void shell_word_append(struct buf *out, const char *word);
/* Appends " FLAG VALUE", with the value as a shell word. */
void shell_flag_append(struct buf *out, const char *flag, const char *value);

#endif
