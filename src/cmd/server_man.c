/* SPDX-License-Identifier: Apache-2.0
 *
 * Build tool that prints the man page cairn(1), or the bash completion if its argument is `bash`.
 * Both are generated from the flag table.
 */
#include <string.h>

#include "cmd/proxy/cmd.h"
#include "os/os.h"
#include "config/flags.h"

static int write_and_free(struct buf *text)
{
    int err = os_write(OS_STDOUT, buf_slice(text));
    buf_deinit(text);
    return err == 0 ? 0 : 1;
}

/* Completes flag names, and falls back to file names for their values. */
static int print_completion(void)
{
    struct buf out = BUF_INIT;
    buf_append_cstr(&out, "complete -o default -W \"gateway grpc-proxy");
    for (size_t i = 0; i < FLAG_COUNT; i++) {
        const struct flag_spec *s = flag_spec((enum flag_id)i);
        if (s->name[0] != '\0' && s->support == FLAG_WORKS) {
            buf_printf(&out, " --%s", s->name);
        }
    }
    buf_append_cstr(&out, "\" cairn\n");
    return write_and_free(&out);
}

int main(int argc, char **argv)
{
    if (argc > 1 && strcmp(argv[1], "bash") == 0) {
        return print_completion();
    }
    const struct cli_app app = {.name = "cairn", .root = &proxy_root};
    struct buf page = BUF_INIT, commands = BUF_INIT;
    cli_man_commands(&app, &commands);
    flags_man(buf_slice(&commands), &page);
    buf_deinit(&commands);
    return write_and_free(&page);
}
