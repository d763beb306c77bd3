/* SPDX-License-Identifier: Apache-2.0
 *
 * Generates the synopsis, the flag list and the man page from the flag table.
 */
#include <string.h>

#include "base/version.h"
#include "base/wrap.h"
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
    [FLAG_GROUP_JOIN] = "Automatic membership and leadership (Cairn only)",
    [FLAG_GROUP_STANDBY] = "Standby (Cairn only)",
    [FLAG_GROUP_BACKUP] = "Backup (Cairn only)",
    [FLAG_GROUP_REPAIR] = "Corruption repair (Cairn only)",
    [FLAG_GROUP_LIMITS] = "Memory and I/O limits (Cairn only)",
    [FLAG_GROUP_AUDIT] = "Audit log (Cairn only)",
    [FLAG_GROUP_PEER] = "Peer extensions (Cairn only)",
    [FLAG_GROUP_PKI] = "Built-in PKI (Cairn only)",
    [FLAG_GROUP_COMPAT] = "Compatibility version (Cairn only)",
};

static const struct {
    const char *arguments;
    const char *text;
    const char *cairn_text; /* NULL: the same */
} usages[] = {
    {"[flags]", "Start a member.", NULL},
    {"--version", "Print the version.", NULL},
    {"-h | --help", "Print all flags with their defaults.",
     "Print the usual flags. --help-all prints all of them."},
    {"gateway start [flags]", "Forward TCP connections to the members of a cluster.", NULL},
    {"grpc-proxy start [flags]", "Start a gRPC proxy that forwards requests and coalesces watches.",
     NULL},
    {"--config-file FILE",
     "Read the settings from a YAML or JSON file. Other flags "
     "and environment variables are ignored, except the variables of Cairn's "
     "own settings (CAIRN_*).",
     NULL},
};

static const char examples[] =
    "# Start a single member for local clients.\n"
    "cairn --name m1 --data-dir m1.cairn\n"
    "# Start it with continuous backup.\n"
    "cairn --name m1 --data-dir m1.cairn --backup-to file:///mnt/backups/prod\n"
    "# Start a member from a configuration file.\n"
    "cairn --config-file /etc/cairn/cairn.yaml";

static const char variables[] =
    "Each flag can also be set by an environment variable: ETCD_DATA_DIR for --data-dir. Flags in "
    "the groups marked \"Cairn only\" use the prefix CAIRN_: CAIRN_BACKUP_TO for --backup-to.";

/* Appends an indented paragraph and a newline. */
static void append_paragraph(struct buf *out, const char *text, size_t indent, size_t width)
{
    buf_printf(out, "%*s", (int)indent, "");
    if (width == 0) {
        buf_append_cstr(out, text);
    } else {
        wrap_words(out, text, indent, width);
    }
    buf_append_byte(out, '\n');
}

void flags_usage(struct buf *out, bool is_etcd, size_t width)
{
    buf_append_cstr(out, "Usage:\n");
    for (size_t i = 0; i < ARRAY_LEN(usages); i++) {
        buf_printf(out, "\n  %s %s\n", is_etcd ? "etcd" : "cairn", usages[i].arguments);
        const char *own = is_etcd ? NULL : usages[i].cairn_text;
        append_paragraph(out, own != NULL ? own : usages[i].text, 4, width);
    }
    if (!is_etcd) {
        buf_append_cstr(out, "\nExamples:\n");
        wrap_example(out, examples, width == 0 ? CLI_WIDTH_MAX : width);
        buf_append_cstr(out, "\n\nEnvironment:\n");
        append_paragraph(out, variables, 2, width);
    }
}

static const char *support_note(const struct flag_spec *s)
{
    return s->support == FLAG_IGNORED ? " No effect in this release." : "";
}

static void help_flag(struct buf *out, const struct flag_spec *s, size_t width)
{
    struct buf text = BUF_INIT;
    if (s->name[0] != 0) {
        buf_printf(&text, "--%s", s->name);
    } else {
        buf_printf(&text, "%s (only in --config-file)", s->file_key);
    }
    if (s->type != FLAG_BOOL || strcmp(s->def, "true") == 0) {
        buf_printf(&text, " '%s'", s->def);
    }
    append_paragraph(out, buf_cstr(&text), 2, width);
    buf_clear(&text);
    buf_printf(&text, "%s%s", s->help, support_note(s));
    append_paragraph(out, buf_cstr(&text), 4, width);
    buf_deinit(&text);
}

void flags_help(struct buf *out, size_t width)
{
    for (int g = 0; g < FLAG_GROUP_COUNT; g++) {
        buf_printf(out, "\n%s:\n", group_titles[g]);
        for (size_t i = 0; i < FLAG_COUNT; i++) {
            const struct flag_spec *s = flag_spec((enum flag_id)i);
            if ((int)s->group == g) {
                help_flag(out, s, width);
            }
        }
    }
}

void flags_help_usual(struct buf *out, size_t width)
{
    static const enum flag_id usual[] = {FLAG_ID_NAME,
                                         FLAG_ID_DATA_DIR,
                                         FLAG_ID_LISTEN_CLIENT_URLS,
                                         FLAG_ID_ADVERTISE_CLIENT_URLS,
                                         FLAG_ID_LISTEN_PEER_URLS,
                                         FLAG_ID_INITIAL_ADVERTISE_PEER_URLS,
                                         FLAG_ID_INITIAL_CLUSTER,
                                         FLAG_ID_INITIAL_CLUSTER_STATE,
                                         FLAG_ID_CERT_FILE,
                                         FLAG_ID_KEY_FILE,
                                         FLAG_ID_TRUSTED_CA_FILE,
                                         FLAG_ID_CLIENT_CERT_AUTH,
                                         FLAG_ID_PEER_CERT_FILE,
                                         FLAG_ID_PEER_KEY_FILE,
                                         FLAG_ID_PEER_TRUSTED_CA_FILE,
                                         FLAG_ID_QUOTA_BACKEND_BYTES,
                                         FLAG_ID_JOIN,
                                         FLAG_ID_PKI_DIR,
                                         FLAG_ID_BACKUP_TO,
                                         FLAG_ID_MEMORY_LIMIT};
    buf_append_cstr(out, "\nUsual flags:\n");
    for (size_t i = 0; i < ARRAY_LEN(usual); i++) {
        buf_append_cstr(out, usual[i] == FLAG_ID_JOIN ? "\nUsual flags (Cairn only):\n" : "");
        help_flag(out, flag_spec(usual[i]), width);
    }
    buf_append_cstr(out, "\nFor all flags, run `cairn --help-all`.\n");
}

/* ---- man page ---- */

static const char man_head[] =
    ".TH CAIRN 1 \"\" \"Cairn " VERSION_CAIRN "\" \"Cairn\"\n"
    ".SH NAME\ncairn \\- a member of a replicated key-value store, compatible with etcd\n"
    ".SH SYNOPSIS\n.B cairn\n.RI [ flags ]\n.br\n.B etcd\n.RI [ flags ]\n.br\n"
    ".B cairn gateway start\n.RI [ flags ]\n.br\n.B cairn grpc-proxy start\n.RI [ flags ]\n"
    ".SH DESCRIPTION\n"
    "Runs one member of a cluster. Flags, environment variables, the configuration file, exit "
    "statuses and files on disk are compatible with etcd 3.7. The program is installed under both "
    "names.\n.PP\n"
    "A flag starts with one or two dashes. Its value follows after a space or =; a boolean flag "
    "takes a value only after =. Lists are comma-separated.\n";

static const char man_tail[] =
    ".SH ENVIRONMENT\n"
    "Each flag has an environment variable: ETCD_ and the flag's name in upper case, with "
    "underscores for dashes, as in ETCD_DATA_DIR. Setting both a flag and its variable is an "
    "error.\n.PP\n"
    "Cairn's own settings use the prefix CAIRN_, for example CAIRN_BACKUP_TO. For those of version "
    "0.2.0, the ETCD_ spelling "
    "is an alias; setting both to different values is an error. These variables also apply with "
    "a configuration file. If the file has the same setting, CAIRN_ overrides the file and the "
    "file overrides ETCD_, each with a warning.\n.PP\n"
    "NOTIFY_SOCKET receives READY=1 when the member starts serving clients. If "
    "WATCHDOG_USEC is set, it then also receives WATCHDOG=1 four times per that period.\n"
    ".SH FILES\n"
    "DATA-DIR/member/wal: the write-ahead log. DATA-DIR/member/snap/db: the database. "
    "DATA-DIR/member/snap/*.snap: raft snapshots.\n.PP\n"
    "A configuration file (--config-file, ETCD_CONFIG_FILE) is a YAML or JSON mapping; with it, "
    "other "
    "flags and the variables of etcd's settings are ignored. A duration in it has a unit, as in "
    "1m, "
    "or is an integer in nanoseconds.\n"
    ".SH SIGNALS\n"
    "SIGTERM and SIGINT shut the member down gracefully; it then terminates by the same signal. "
    "Before the member is ready, they terminate it immediately. SIGHUP reloads the TLS files; "
    "during startup it is deferred until the member is "
    "ready. Acknowledged writes survive any signal.\n"
    ".SH EXIT STATUS\n0: help or version was printed. 1: invalid configuration, startup failure or "
    "fatal error. 2: invalid command line syntax.\n"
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
    buf_append_cstr(out, support_note(s));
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
    buf_append_cstr(out, ".SH EXAMPLES\n.nf\n");
    man_text(out, examples);
    buf_append_cstr(out, "\n.fi\n");
    buf_append_cstr(out, man_tail);
}
