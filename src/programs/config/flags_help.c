/* SPDX-License-Identifier: Apache-2.0
 *
 * Generates the synopsis, the flag list and the man page from the flag table.
 */
#include <string.h>

#include "base/version.h"
#include "config/flags.h"

static const char *const group_titles[FLAG_GROUP_COUNT] = {
    [FLAG_GROUP_MEMBER] = "Member",
    [FLAG_GROUP_CLUSTERING] = "Clustering",
    [FLAG_GROUP_SECURITY] = "Security",
    [FLAG_GROUP_AUTH] = "Auth",
    [FLAG_GROUP_PROFILING] = "Profiling and Monitoring",
    [FLAG_GROUP_LOGGING] = "Logging",
    [FLAG_GROUP_BEHAVIOUR] = "Behavior",
    [FLAG_GROUP_COMMAND] = "Command line only",
    [FLAG_GROUP_BACKUP] = "Backup (Cairn only)",
    [FLAG_GROUP_RESTORE] = "Restore (Cairn only)",
    [FLAG_GROUP_REPAIR] = "Corruption repair (Cairn only)",
    [FLAG_GROUP_LIMITS] = "Memory and I/O limits (Cairn only)",
    [FLAG_GROUP_AUDIT] = "Audit log (Cairn only)",
    [FLAG_GROUP_CONSOLE] = "Web console (Cairn only)",
    [FLAG_GROUP_PEER] = "Peer extensions (Cairn only)",
};

void flags_usage(struct buf *out, bool is_etcd)
{
    static const char text[] =
        "Usage:\n"
        "\n"
        "  @ [flags]\n"
        "    Start a member.\n"
        "\n"
        "  @ --version\n"
        "    Show the version of etcd that this program stands for, and its own.\n"
        "\n"
        "  @ -h | --help\n"
        "    Show all flags with their defaults.\n"
        "\n"
        "  @ gateway start [flags]\n"
        "    Forward TCP connections to the members of a cluster.\n"
        "\n"
        "  @ grpc-proxy start [flags]\n"
        "    Speak for a cluster, and make the watches of many clients one.\n"
        "\n"
        "  @ --config-file FILE\n"
        "    Take everything from a YAML or JSON file; other flags and variables are\n"
        "    ignored then, except the variables of Cairn's own settings (CAIRN_*).\n"
        "    Durations in it are integers in nanoseconds.\n";
    for (const char *p = text; *p != '\0'; p++) {
        if (*p == '@') {
            buf_append_cstr(out, is_etcd ? "etcd" : "cairn");
        } else {
            buf_append_byte(out, (uint8_t)*p);
        }
    }
}

static void help_flag(struct buf *out, const struct flag_spec *s)
{
    if (s->name[0] != 0) {
        buf_printf(out, "  --%s", s->name);
    } else {
        buf_printf(out, "  %s (only in --config-file)", s->file_key);
    }
    if (s->type != FLAG_BOOL || strcmp(s->def, "true") == 0) {
        buf_printf(out, " '%s'", s->def);
    }
    buf_printf(out, "\n    %s", s->help);
    if (s->support == FLAG_REFUSED) {
        buf_append_cstr(out, " (Not in this release: only the default is accepted.)");
    } else if (s->support == FLAG_IGNORED) {
        buf_append_cstr(out, " (No effect in this release.)");
    }
    buf_append_byte(out, '\n');
}

void flags_help(struct buf *out)
{
    for (int g = 0; g < FLAG_GROUP_COUNT; g++) {
        buf_printf(out, "\n%s:\n", group_titles[g]);
        for (size_t i = 0; i < FLAG_COUNT; i++) {
            const struct flag_spec *s = flag_spec((enum flag_id)i);
            if ((int)s->group == g) {
                help_flag(out, s);
            }
        }
    }
}

/* ---- man page ---- */

static const char man_head[] =
    ".TH CAIRN 1 \"\" \"Cairn " VERSION_CAIRN "\" \"Cairn\"\n"
    ".SH NAME\ncairn \\- a member of a replicated key-value store, compatible with etcd\n"
    ".SH SYNOPSIS\n.B cairn\n.RI [ flags ]\n.br\n.B etcd\n.RI [ flags ]\n.br\n"
    ".B cairn gateway start\n.RI [ flags ]\n.br\n.B cairn grpc-proxy start\n.RI [ flags ]\n"
    ".SH DESCRIPTION\n"
    "Runs one member. Flags, variables, configuration file, log lines, exit statuses and files on "
    "disk are those of etcd 3.7; the program is installed under both names.\n.PP\n"
    "One or two dashes are the same; a value follows behind a blank or =. A boolean takes a value "
    "only with =. Lists are separated by commas.\n";

static const char man_tail[] =
    ".SH ENVIRONMENT\n"
    "ETCD_ and the name of a flag in upper case, - turned into _: ETCD_DATA_DIR. A variable whose "
    "flag is also on the command line ends the program.\n.PP\n"
    "Cairn's own settings use the prefix CAIRN_, for example CAIRN_BACKUP_TO. The ETCD_ spelling "
    "is an alias; setting both to different values is an error. These variables also apply with "
    "a configuration file. If the file has the same setting, CAIRN_ overrides the file and the "
    "file overrides ETCD_, each with a warning.\n.PP\n"
    "NOTIFY_SOCKET: gets READY=1 when the member serves.\n"
    ".SH FILES\n"
    "DATA-DIR/member/wal: the write-ahead log. DATA-DIR/member/snap/db: the database. "
    "DATA-DIR/member/snap/*.snap: raft snapshots.\n.PP\n"
    "A configuration file (--config-file, ETCD_CONFIG_FILE) is a YAML or JSON mapping; with it, "
    "other "
    "flags and the variables of etcd's settings are ignored. Durations in it are integers in "
    "nanoseconds.\n"
    ".SH SIGNALS\n"
    "SIGTERM and SIGINT end the member in order; then it dies by the same signal. Before the "
    "member "
    "is ready they kill at once, and so does any other signal at any time: acknowledged writes are "
    "on the disk.\n"
    ".SH EXIT STATUS\n0: help or version. 1: wrong configuration, or the member cannot start or go "
    "on. 2: wrong syntax of the command line.\n"
    ".SH SEE ALSO\n.BR cairnctl (1),\n.BR cairnutl (1)\n";

/* Escapes text for roff, where backslashes, hyphens and a leading dot or quote are special. */
static void man_text(struct buf *out, const char *text)
{
    if (*text == '.' || *text == '\'') {
        buf_append_cstr(out, "\\&");
    }
    for (const char *p = text; *p != 0; p++) {
        if (*p == '\\' || *p == '-') {
            buf_append_byte(out, '\\');
        }
        buf_append_byte(out, (uint8_t)*p);
    }
}

static void man_flag(struct buf *out, const struct flag_spec *s)
{
    bool is_flag = s->name[0] != 0;
    buf_append_cstr(out, is_flag ? ".TP\n.B \\-\\-" : ".TP\n.B ");
    man_text(out, is_flag ? s->name : s->file_key);
    buf_append_byte(out, '\n');
    man_text(out, s->help);
    buf_append_cstr(out, is_flag ? "" : " Only in the configuration file.");
    if (s->def[0] != 0) {
        buf_append_cstr(out, " Default: ");
        man_text(out, s->def);
        buf_append_byte(out, '.');
    }
    if (s->support == FLAG_IGNORED || s->support == FLAG_REFUSED) {
        buf_append_cstr(out, s->support == FLAG_REFUSED
                                 ? " Not in this release: only the default is accepted."
                                 : " No effect in this release.");
    }
    buf_append_byte(out, '\n');
}

void flags_man(struct slice commands, struct buf *out)
{
    buf_append_cstr(out, man_head);
    buf_append_cstr(out, ".SH OPTIONS\n");
    for (int g = 0; g < FLAG_GROUP_COUNT; g++) {
        buf_printf(out, ".SS %s\n", group_titles[g]);
        for (size_t i = 0; i < FLAG_COUNT; i++) {
            const struct flag_spec *s = flag_spec((enum flag_id)i);
            if ((int)s->group == g) {
                man_flag(out, s);
            }
        }
    }
    buf_append_slice(out, commands);
    buf_append_cstr(out, man_tail);
}
