/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/error_hints.h"

#include <string.h>

#include "base/err.h"

/* ---- connection errors ---- */

struct cause {
    int err;
    const char *explanation; /* NULL: err_text */
    const char *advice;      /* lines of at most 100 columns */
};

#define START "  Start the member on that machine: `systemctl start cairn`, or `etcd`.\n"
#define ANOTHER "  Or connect to a running member: --endpoints=HOST:PORT\n"
#define OWN_CERTIFICATE                                                                            \
    "  Pass a client certificate signed by a CA in the server's --trusted-ca-file:\n"              \
    "  --cert=FILE --key=FILE\n"
#define SPEAK_TLS "  If the server uses TLS, use https:// in --endpoints and pass --cacert=FILE.\n"
#define PLAIN_TEXT                                                                                 \
    "  Use http:// in --endpoints, and omit --cacert, --cert and --key.\n"                         \
    "  If the member should use TLS, check whether another program has its port.\n"
#define CHECK_ROUTE                                                                                \
    "  Check the address, that the machine is up, and that no firewall rejects the port.\n"
#define CHECK_NETWORK                                                                              \
    "  Check the address, and this machine's interfaces and routes (`ip route`).\n"

#define CHECK_NAME                                                                                 \
    "  Check the host name in --endpoints. To test name resolution, run `getent hosts NAME`.\n"
#define NO_RESPONSE                                                                                \
    "  Check that the machine is up and that its firewall allows the port.\n"                      \
    "  Check the member's log: it may be waiting for quorum.\n"

static const struct cause causes[] = {
    {ERR_REFUSED, "no server is listening", START},
    {ERR_NOT_FOUND, "the socket does not exist", START},
    {ERR_NO_ROUTE, "the machine is unreachable", CHECK_ROUTE},
    {ERR_HOST_DOWN, "the machine is unreachable", CHECK_ROUTE},
    {ERR_NET_UNREACHABLE, "this machine cannot reach that network", CHECK_NETWORK},
    {ERR_NET_DOWN, "this machine cannot reach that network", CHECK_NETWORK},
    {ERR_NO_ADDRESS, "this machine has no usable source address or port", CHECK_NETWORK},
    {ERR_NO_HOST, "cannot resolve the host name", CHECK_NAME},
    {ERR_LOOKUP, "cannot resolve the host name", CHECK_NAME},
    {ERR_LOOKUP_TIMED_OUT, "cannot resolve the host name", CHECK_NAME},
    {ERR_TIMED_OUT, "no response", NO_RESPONSE},
    {ERR_CONNECT_TIMED_OUT, "no response", NO_RESPONSE},
    {ERR_HANDSHAKE_TIMED_OUT, "no response", NO_RESPONSE},
    {ERR_INVALID, "invalid endpoint",
     "  Use HOST:PORT, http://HOST:PORT or https://HOST:PORT: --endpoints=127.0.0.1:2379\n"},
    {ERR_NOT_TLS, NULL, PLAIN_TEXT},
    {ERR_NO_PREFACE, NULL, SPEAK_TLS},
    {ERR_NO_PROTOCOL, NULL,
     "  Use the member's client URL (--advertise-client-urls, usually port 2379) in "
     "--endpoints.\n"},
    {ERR_CERT_UNTRUSTED, NULL,
     "  Pass the certificate of the CA that signed the server's certificate with --cacert=FILE.\n"
     "  If you passed the current CA, the member's certificate or --pki-dir may be outdated.\n"},
    {ERR_CERT_EXPIRED, NULL,
     "  Renew the server's certificate, which it reloads automatically, or correct this machine's "
     "clock.\n"},
    {ERR_CERT_NAME, NULL,
     "  Use a name from the certificate in --endpoints, or reissue it with this name or "
     "address.\n"},
    {ERR_OWN_CERT_MISSING, NULL, OWN_CERTIFICATE},
    {ERR_OWN_CERT_UNTRUSTED, NULL, OWN_CERTIFICATE},
    {ERR_OWN_CERT_EXPIRED, NULL, OWN_CERTIFICATE},
    {ERR_OWN_CERT_REJECTED, NULL, OWN_CERTIFICATE},
};

static const struct cause *cause_of(int err)
{
    for (size_t i = 0; i < ARRAY_LEN(causes); i++) {
        if (causes[i].err == err) {
            return &causes[i];
        }
    }
    return NULL;
}

bool error_hint_may_be_peer_port(int cause)
{
    return cause_of(cause) == NULL || cause == ERR_NO_PREFACE || cause == ERR_NO_PROTOCOL;
}

static void describe_endpoint(const struct error_hint_endpoint *e, struct buf *out)
{
    const struct cause *cause = cause_of(e->cause);
    const char *reason = e->reason[0] != '\0' ? e->reason : err_text(e->cause);
    buf_printf(out, "%s: ", e->addr);
    if (e->client_urls != NULL) {
        buf_append_cstr(out, "this is a peer port, which does not serve clients");
    } else if (cause != NULL) {
        buf_printf(out, "%s (%s)",
                   cause->explanation != NULL ? cause->explanation : err_text(e->cause), reason);
    } else {
        buf_append_cstr(out, reason);
    }
}

/* Adds the advice for endpoint `at`, unless an earlier one has the same cause. */
static void advise(const struct error_hint_input *t, size_t at, struct buf *advice)
{
    const struct cause *cause = cause_of(t->endpoints[at].cause);
    const char *port = strrchr(t->endpoints[at].addr, ':');
    for (size_t i = 0; i < at; i++) {
        if (t->endpoints[i].cause == t->endpoints[at].cause &&
            t->endpoints[i].client_urls == NULL) {
            return;
        }
    }
    if (port != NULL && strcmp(port, ":2380") == 0) {
        buf_append_cstr(
            advice,
            "  Port 2380 is normally the peer port. Clients normally connect to port 2379.\n");
    }
    if (cause != NULL) {
        buf_append_cstr(advice, cause->advice);
        buf_append_cstr(advice, cause->err == ERR_REFUSED && !t->targets_one_member ? ANOTHER : "");
    }
}

static void explain_unreachable(const struct error_hint_input *t, struct buf *text,
                                struct buf *advice)
{
    if (t->count == 1) {
        describe_endpoint(&t->endpoints[0], text);
    } else {
        buf_printf(text, "cannot connect to any of the %zu endpoints", t->count);
        for (size_t i = 0; i < t->count; i++) {
            buf_append_cstr(advice, "  ");
            describe_endpoint(&t->endpoints[i], advice);
            buf_append_byte(advice, '\n');
        }
    }
    for (size_t i = 0; i < t->count; i++) {
        const struct error_hint_endpoint *e = &t->endpoints[i];
        if (e->client_urls != NULL) {
            buf_printf(advice, "  Use the client port instead: --endpoints=%s\n", e->client_urls);
        } else {
            advise(t, i, advice);
        }
    }
}

/* ---- server errors ---- */

#define QUORUM                                                                                     \
    "  A majority of the members must be running and connected to each other.\n"                   \
    "  Run `cairnctl doctor` to find the unreachable members, and start them.\n"                   \
    "  If a majority is permanently lost, see `cairnctl restore --help`. Without --join, see "     \
    "`cairnutl recover --help`.\n"
#define SHOW_PERMISSIONS                                                                           \
    "  Show the user's permissions: `cairnctl --user=root user get NAME --detail`.\n"              \
    "  If the certificate's common name is not a user, see `cairnctl user add --help`.\n"          \
    "  To add a permission, see `cairnctl role grant-permission --help`.\n"                        \
    "  Administration needs the root role.\n"

static const struct {
    int err;
    const char *advice;
} server_errors[] = {
    {ERR_RPC_PERMISSION_DENIED, SHOW_PERMISSIONS},
    {ERR_RPC_USER_NOT_FOUND, "  List the users with `cairnctl --user=root user list`. Without "
                             "--user, the user name is the\n"
                             "  common name of the client certificate.\n"},
    {ERR_RPC_AUTH_FAILED, "  Check the name and password in --user.\n"
                          "  To reset a password, run `cairnctl --user=root user passwd NAME`.\n"},
    {ERR_RPC_ROOT_USER_NOT_EXIST, "  Create the root user first: `cairnctl user add root`.\n"},
    {ERR_RPC_ROOT_ROLE_NOT_EXIST,
     "  Grant the role first: `cairnctl user grant-role root root`.\n"},
    {ERR_RPC_USER_EMPTY, "  Authentication is enabled. Log in with --user=NAME.\n"},
    {ERR_RPC_INVALID_AUTH_TOKEN,
     "  The token is invalid or has expired. Log in with --user=NAME.\n"},
    {ERR_RPC_NO_SPACE,
     "  The database has reached its quota. `cairnctl doctor` shows the usage.\n"
     "  Delete keys and compact the history, or raise --quota-backend-bytes and restart the\n"
     "  members one at a time.\n"
     "  Writes resume about 10 s after space is available. If they do not, run `cairnctl "
     "doctor`.\n"},
    {ERR_RPC_NO_BACKUP,
     "  Set the same repository on all members, CAIRN_BACKUP_TO=file:///PATH or s3://BUCKET/NAME,\n"
     "  and restart them one at a time.\n"},
    {ERR_RPC_REQUEST_TOO_LARGE,
     "  The limit is the members' --max-request-bytes (default 1.5 MiB).\n"
     "  Raise it, or store large values elsewhere and keep only a reference in the cluster.\n"},
    {ERR_RPC_TOO_MANY_REQUESTS,
     "  Reduce the request rate or size, and retry. `cairnctl top` shows the most expensive "
     "clients.\n"
     "  The member's log names the client and the limit that it exceeded.\n"},
    {ERR_RPC_CORRUPT,
     "  The members' data has diverged. Run `cairnctl doctor` to find the member to replace.\n"},
    {ERR_RPC_TOO_MANY_LEARNERS,
     "  The cluster allows --max-learners learners (default 1). `cairnctl member list` shows "
     "them.\n"
     "  Promote one with `cairnctl member promote NAME`, or remove it with\n"
     "  `cairnctl member remove ID`. Then run the command again.\n"},
    {ERR_RPC_MEMBER_NOT_ENOUGH_STARTED,
     "  This change would leave too few started members for a quorum. Start or remove the members\n"
     "  that `cairnctl member list` shows as unstarted, or add the new member with --learner.\n"},
    {ERR_RPC_PEER_URL_EXISTS, "  Another member has this peer URL: see `cairnctl member list`.\n"
                              "  To replace that member, run `cairnctl member replace NAME`.\n"},
    {ERR_RPC_MEMBER_NOT_FOUND,
     "  Run `cairnctl member list` for the names and IDs of the members.\n"},
    {ERR_RPC_MEMBER_NOT_LEARNER,
     "  The member is already a voting member: see `cairnctl member list`.\n"},
    {ERR_RPC_NOT_SUPPORTED_FOR_LEARNER, "  This endpoint is a learner. Use a voting member in "
                                        "--endpoints: see `cairnctl member list`.\n"},
    {ERR_RPC_BAD_TRANSFEREE,
     "  The new leader must be a voting member: see `cairnctl member list`.\n"},
    {ERR_RPC_LEASE_NOT_FOUND,
     "  The lease has expired or was revoked. `cairnctl lease list` shows the active leases.\n"},
    {ERR_RPC_ROLE_NOT_FOUND,
     "  List the roles with `cairnctl role list`, or create one with `cairnctl role add NAME`.\n"},
    {ERR_RPC_TOO_MANY_OPS,
     "  Split the transaction, or raise the members' --max-txn-ops (default 128).\n"},
    {ERR_RPC_NO_LEADER, QUORUM},
    {ERR_RPC_TIMEOUT, QUORUM},
    {ERR_RPC_TIMEOUT_LEADER_FAIL, QUORUM},
    {ERR_RPC_TIMEOUT_CONN_LOST, QUORUM},
    {ERR_RPC_UNHEALTHY,
     "  Membership changes require that all members have been connected for 5 s.\n"
     "  Run `cairnctl doctor` to find the unreachable members, and start them. If one is lost\n"
     "  and the others have a quorum, remove it first.\n"},
    {ERR_RPC_FUTURE_REV, "  The cluster has not reached that revision. `cairnctl endpoint hashkv` "
                         "shows the current one.\n"},
    {ERR_RPC_COMPACTED,
     "  Compaction has removed that revision. Use a later one, or omit --rev for the latest.\n"
     "  To read it from a continuous backup, see `cairnctl backup serve --help`.\n"},
    {ERR_RPC_LEARNER_NOT_READY,
     "  The learner is still catching up or is not running. Check its log, then retry.\n"},
};

void error_hint_server_error(int err, struct buf *advice)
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
        error_hint_server_error(t->err, advice);
    } else if (up == NULL && t->count > 0) {
        explain_unreachable(t, text, advice);
    } else if (up != NULL && t->has_no_leader) {
        buf_printf(text, "%s is reachable, but the cluster has no leader: no quorum (%s)", up->addr,
                   err_text(ERR_RPC_CONTEXT_DEADLINE));
        buf_append_cstr(advice, QUORUM);
    } else if (up != NULL && t->is_deadline) {
        buf_printf(text, "%s is reachable, but the request timed out (context deadline exceeded)",
                   up->addr);
        /* --dial-timeout limits the login of --user. */
        buf_append_cstr(advice, "  Run `cairnctl doctor` to find the cause, or wait longer with "
                                "--command-timeout=30s --dial-timeout=30s.\n");
    }
}
