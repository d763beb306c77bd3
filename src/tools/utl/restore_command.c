/* SPDX-License-Identifier: Apache-2.0 */
#include "utl/restore_command.h"

#include <inttypes.h>

void shell_word_append(struct buf *out, const char *word)
{
    static const char plain[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
                                "-_./:=,+@%";
    if (word[0] != '\0' && word[strspn(word, plain)] == '\0') {
        buf_append_cstr(out, word);
        return;
    }
    buf_append_byte(out, '\'');
    for (const uint8_t *c = (const uint8_t *)word; *c != '\0'; c++) {
        if (*c == '\'') {
            buf_append_cstr(out, "'\\''");
        } else if (*c < ' ' || *c > '~') {
            buf_printf(out, "'\"$(printf '\\%03o')\"'", *c);
        } else {
            buf_append_byte(out, *c);
        }
    }
    buf_append_byte(out, '\'');
}

void shell_flag_append(struct buf *out, const char *flag, const char *value)
{
    buf_printf(out, " %s ", flag);
    shell_word_append(out, value);
}

void restore_command_append(struct buf *out, const struct restore_command *command,
                            const char *member_flags)
{
    shell_word_append(out, command->program);
    shell_flag_append(out, "snapshot restore", command->file);
    buf_append_cstr(out, member_flags);
    shell_flag_append(out, "--initial-cluster", command->members);
    shell_flag_append(out, "--initial-cluster-token", command->token);
    buf_printf(out, " --bump-revision %" PRIu64 " --mark-compacted", command->revision_bump);
}
