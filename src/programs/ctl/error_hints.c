/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/error_hints.h"

#include <string.h>

#include "base/err.h"

/* ---- connection errors ---- */

struct cause {
    const char *pattern; /* substring of the connection error */
    const char *explanation;
    const char *advice; /* lines of at most 100 columns */
};

#define START "  Start the server there: `systemctl start cairn`.\n"
#define ANOTHER "  Or name a member that runs: --endpoints=HOST:PORT\n"
#define OWN_CERTIFICATE                                                                            \
    "  Give a certificate that the server's authority has signed: --cert=FILE --key=FILE\n"
#define CLOSES_AT_ONCE "it closes the connection at once, as a TLS port does with plain text"
#define SPEAK_TLS "  If it speaks TLS: https:// in --endpoints, and --cacert=FILE\n"
#define PLAIN_TEXT "  Write http:// in --endpoints, and leave out --cacert, --cert and --key.\n"

/* The first match wins. */
static const struct cause causes[] = {
    {"connection refused", "nothing listens there", START},
    {"no such file or directory", "there is no such socket", START},
    {": not found", "no machine is known by this name",
     "  Is it written right in --endpoints?  `getent hosts NAME` asks the same name server.\n"},
    {": invalid argument", "this is no endpoint",
     "  Write it as HOST:PORT: --endpoints=127.0.0.1:2379\n"},
    {"first record does not look like a TLS", "it speaks plain text, not TLS", PLAIN_TEXT},
    {"authentication handshake failed: EOF", "it does not speak TLS", PLAIN_TEXT},
    /* The server closed the connection without reading the TLS hello. */
    {"authentication handshake failed: read: connection reset", "it does not speak TLS",
     PLAIN_TEXT},
    {"certificate signed by unknown authority",
     "its certificate is signed by an authority unknown here",
     "  Name the authority's file: --cacert=FILE\n"},
    {"certificate has expired or is not yet valid", "its certificate is out of date",
     "  Renew the server's certificate (it is read again by itself); or is the clock here "
     "wrong?\n"},
    {"certificate is valid for", "its certificate has other names",
     "  Use one of those names in --endpoints, or make a certificate that has this one too.\n"},
    {"cannot validate certificate for", "its certificate does not have this address",
     "  Use a name that it has in --endpoints, or make a certificate that has this address too.\n"},
    {"certificate required", "it wants a certificate from you", OWN_CERTIFICATE},
    {"tls: unknown certificate authority", "it does not trust your certificate", OWN_CERTIFICATE},
    {"tls: expired certificate", "your certificate is out of date", OWN_CERTIFICATE},
    {"tls: bad certificate", "it refuses your certificate", OWN_CERTIFICATE},
    {"server preface: EOF", CLOSES_AT_ONCE, SPEAK_TLS},
    {"server preface: read: connection reset", CLOSES_AT_ONCE, SPEAK_TLS},
    {"timed out", "no answer",
     "  Is the machine up, and the port open in its firewall?  A member that waits for others says "
     "so\n"
     "  in its log.\n"},
};

/* An endpoint that is neither up nor failed is still connecting. */
static const char *failure_of(const struct error_hint_endpoint *e)
{
    return e->failure[0] == '\0' ? "timed out" : e->failure;
}

static const struct cause *cause_of(const char *failure)
{
    for (size_t i = 0; i < ARRAY_LEN(causes); i++) {
        if (strstr(failure, causes[i].pattern) != NULL) {
            return &causes[i];
        }
    }
    return NULL;
}

static bool skip_prefix(struct slice *s, const char *prefix)
{
    bool has = slice_has_prefix(*s, slice_cstr(prefix));
    *s = has ? slice_skip(*s, strlen(prefix)) : *s;
    return has;
}

/* Removes the prefixes that only name the layer in which the error occurred. */
static struct slice strip_prefixes(const char *failure)
{
    static const char *const prefixes[] = {
        "transport: ", "Error while dialing: ", "authentication handshake failed: ",
        "error reading server preface: ", "tls: failed to verify certificate: "};
    struct slice s = slice_cstr(failure);
    if (skip_prefix(&s, "connection error: desc = \"") && s.len > 0) {
        s.len--;
    }
    for (size_t i = 0; i < ARRAY_LEN(prefixes); i++) {
        (void)skip_prefix(&s, prefixes[i]);
    }
    const char *separator =
        skip_prefix(&s, "dial tcp ") ? strstr((const char *)s.data, ": ") : NULL;
    return separator == NULL ? s : slice_skip(s, (size_t)(separator + 2 - (const char *)s.data));
}

void error_hint_connection_failure(const char *failure, struct buf *out)
{
    const struct cause *cause = cause_of(failure);
    if (cause != NULL) {
        buf_printf(out, "%s (", cause->explanation);
    }
    buf_append_slice(out, strip_prefixes(failure));
    buf_append_cstr(out, cause != NULL ? ")" : "");
}

/* Adds each piece of advice only once. */
static void advise(const char *failure, bool targets_one_member, struct buf *advice)
{
    const struct cause *cause = cause_of(failure);
    if (cause != NULL && strstr(buf_cstr(advice), cause->advice) == NULL) {
        buf_append_cstr(advice, cause->advice);
        bool is_down = strcmp(cause->advice, START) == 0;
        buf_append_cstr(advice, is_down && !targets_one_member ? ANOTHER : "");
    }
}

static void explain_unreachable(const struct error_hint_input *t, struct buf *text,
                                struct buf *advice)
{
    if (t->count == 1) {
        buf_printf(text, "%s: ", t->endpoints[0].addr);
        error_hint_connection_failure(failure_of(&t->endpoints[0]), text);
    } else {
        buf_printf(text, "none of %zu endpoints can be used", t->count);
        for (size_t i = 0; i < t->count; i++) {
            buf_printf(advice, "  %s: ", t->endpoints[i].addr);
            error_hint_connection_failure(failure_of(&t->endpoints[i]), advice);
            buf_append_byte(advice, '\n');
        }
    }
    for (size_t i = 0; i < t->count; i++) {
        advise(failure_of(&t->endpoints[i]), t->targets_one_member, advice);
    }
}

/* ---- server errors ---- */

#define QUORUM                                                                                     \
    "  More than half of the members have to run and reach each other: `cairnctl doctor` names "   \
    "those\n"                                                                                      \
    "  that do not.\n"
#define SHOW_PERMISSIONS                                                                           \
    "  `cairnctl --user=root user get NAME --detail` shows what a user may do.\n"

static const struct {
    int err;
    const char *advice;
} server_errors[] = {
    {ERR_RPC_PERMISSION_DENIED, SHOW_PERMISSIONS},
    {ERR_RPC_USER_NOT_FOUND,
     "  `cairnctl --user=root user list` shows the users. Without --user, the caller is the\n"
     "  common name of the client certificate.\n"},
    {ERR_RPC_AUTH_FAILED, "  Name or password of --user is wrong; `cairnctl --user=root user "
                          "passwd NAME` sets a new one.\n"},
    {ERR_RPC_ROOT_USER_NOT_EXIST,
     "  Somebody has to be able to switch it off again: `cairnctl user add root`\n"},
    {ERR_RPC_ROOT_ROLE_NOT_EXIST, "  `cairnctl user grant-role root root` gives it.\n"},
    {ERR_RPC_USER_EMPTY, "  Authentication is on here: say who you are with --user=NAME\n"},
    {ERR_RPC_INVALID_AUTH_TOKEN,
     "  The token is not known here, or too old: log in with --user=NAME\n"},
    {ERR_RPC_NO_SPACE,
     "  The database is as large as its quota allows; `cairnctl doctor` says how to make room.\n"
     "  Once there is room, writes go on within some ten seconds.\n"},
    {ERR_RPC_NO_BACKUP,
     "  Tell all members the same place, ETCD_BACKUP_TO=file:///SHARE/NAME or s3://BUCKET/NAME,\n"
     "  and restart one after the other.\n"},
    {ERR_RPC_REQUEST_TOO_LARGE,
     "  A request may have 1.5 MiB, unless --max-request-bytes of the members says otherwise.\n"
     "  Large files are better kept elsewhere, and their address here.\n"},
    {ERR_RPC_TOO_MANY_REQUESTS,
     "  Ask for less at a time. `cairnctl top` shows who takes most, and the member's log whose\n"
     "  part is used up, and of what.\n"},
    {ERR_RPC_CORRUPT,
     "  Members hold different data: `cairnctl doctor` names the one to replace.\n"},
    {ERR_RPC_NO_LEADER, QUORUM},
    {ERR_RPC_TIMEOUT, QUORUM},
    {ERR_RPC_TIMEOUT_LEADER_FAIL, QUORUM},
    {ERR_RPC_TIMEOUT_CONN_LOST, QUORUM},
    {ERR_RPC_UNHEALTHY,
     "  Members are changed when all have been connected for five seconds: right after a start "
     "give\n"
     "  the command again. Otherwise `cairnctl doctor` names those that are away.\n"},
    {ERR_RPC_FUTURE_REV,
     "  The cluster has not come that far: `cairnctl endpoint hashkv` shows its "
     "newest revision.\n"},
    {ERR_RPC_COMPACTED,
     "  That revision is forgotten already. A read without --rev gets the newest; "
     "a backup may\n"
     "  have the old one: `cairnutl backup serve --help`\n"},
    {ERR_RPC_LEARNER_NOT_READY, "  It is still copying the data, or does not run: its log says "
                                "which. Then ask again.\n"},
};

static void advise_server_error(int err, struct buf *advice)
{
    for (size_t i = 0; i < ARRAY_LEN(server_errors); i++) {
        if (server_errors[i].err == err) {
            buf_append_cstr(advice, server_errors[i].advice);
        }
    }
}

void error_hint_explain(const struct error_hint_input *t, struct buf *text, struct buf *advice)
{
    const struct error_hint_endpoint *up = NULL;
    buf_clear(text);
    buf_clear(advice);
    for (size_t i = 0; i < t->count && up == NULL; i++) {
        up = t->endpoints[i].is_up ? &t->endpoints[i] : NULL;
    }
    if (t->err != 0 && t->err != ERR_RPC_CONTEXT_DEADLINE) {
        advise_server_error(t->err, advice);
    } else if (up == NULL && t->count > 0) {
        explain_unreachable(t, text, advice);
    } else if (up != NULL && t->has_no_leader) {
        buf_printf(text, "%s answers, but the cluster has no leader: no quorum (%s)", up->addr,
                   err_text(ERR_RPC_CONTEXT_DEADLINE));
        buf_append_cstr(advice, QUORUM);
    } else if (up != NULL && t->is_deadline) {
        buf_printf(text, "%s is there, but did not answer in time (context deadline exceeded)",
                   up->addr);
        buf_append_cstr(advice,
                        "  `cairnctl doctor` looks for the cause; --command-timeout=30s waits "
                        "longer.\n");
    }
}
