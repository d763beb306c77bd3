/* SPDX-License-Identifier: Apache-2.0
 *
 * Build tool that prints the man page of cairnctl or cairnutl. The page is generated from the
 * command tables, so it always matches the program.
 */
#include <stdio.h>
#include <string.h>

#include "ctl/ctl.h"
#include "utl/cmds.h"
#include "cmd/ctl_commands.h"

static const char ctl_intro[] =
    "@ is the command-line client for Cairn and etcd clusters. It has the commands, flags, output "
    "formats and exit codes of etcdctl, and adds doctor, top, backup, upgrade and member "
    "replace. A command name can be abbreviated to any unique prefix.\n"
    ".PP\n"
    "Each global flag can also be set with an environment variable: ETCDCTL_ followed by the "
    "flag's name in upper case with underscores, such as ETCDCTL_ENDPOINTS. A flag overrides its "
    "variable.\n"
    ".PP\n"
    "Endpoints and credentials that no flag or variable gives come from a configuration file: the "
    "one that CAIRNCTL_CONFIG names, else $HOME/.config/cairn/cairnctl.yaml, else "
    "/etc/cairn/cairnctl.yaml. Its YAML keys are endpoints (a list), cacert, cert, key, user, "
    "password and auth-jwt-token. Its credentials are used only with its endpoints. "
    "CAIRNCTL_CONFIG=none disables the file, and etcdctl never reads it.\n"
    ".PP\n"
    "Exit codes: 0 success; 1 the request failed; 2 connection or login failed; 3 invalid txn "
    "input; 4 unsupported output format or option; 5 snapshot save or watch was interrupted; 128 "
    "invalid arguments.";

static const char utl_intro[] =
    "@ works offline on the files of Cairn and etcd: snapshot files, backup repositories and the "
    "data directories of stopped members. It has the commands, flags and output formats of "
    "etcdutl, and adds backup and recover.";

int main(int argc, char **argv)
{
    bool is_ctl = argc > 1 && strcmp(argv[1], "cairnctl") == 0;
    struct cli_app app = {.name = is_ctl ? "cairnctl" : "cairnutl",
                          .root = is_ctl ? ctl_root() : &utl_root};
    struct buf page = BUF_INIT;
    cli_man(&app, is_ctl ? ctl_intro : utl_intro, &page);
    size_t n = fwrite(page.data, 1, page.len, stdout);
    int rc = n == page.len && fflush(stdout) == 0 ? 0 : 1;
    buf_deinit(&page);
    return rc;
}
