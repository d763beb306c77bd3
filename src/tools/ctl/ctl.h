/* SPDX-License-Identifier: Apache-2.0
 *
 * State and helpers shared by the commands of cairnctl: settings from flags, environment and file,
 * connections, RPCs and error reporting.
 *
 * A command takes a struct cli_ctx and returns its exit status. The helpers follow the same
 * convention: they return 0, or an exit status with the text for "Error: " in ctl.fail. They block
 * by running the event loop. Output is buffered in ctl.out and ctl.err, which the main program
 * writes at the end. Call ctl_flush before a long wait.
 *
 * The main program owns struct ctl. A client belongs to the command that created it.
 *
 * Thread: main.
 */
#ifndef CTL_CTL_H
#define CTL_CTL_H

#include "client/client_sync.h"
#include "client/dial_tls.h"
#include "cli/cli.h"
#include "cli/failure.h"
#include "ctl/txn.h"
#include "cli/print.h"
#include "wire/pb.h"

enum {
    CTL_STDIN_MAX = 1 << 30,
    CTL_ADMIN_VALIDITY_S = 365 * 24 * 3600, /* of a certificate for the user root */
};

/* Endpoints and credentials of one cluster: the command's own, or the destination of
 * make-mirror. */
struct ctl_target {
    const struct slice *endpoints;
    size_t count;
    const char *cert; /* file path, like `key` and `ca`; "" for none */
    const char *key;
    const char *ca;
    const char *server_name; /* expected in server certificates; "" for the dialed host */
    bool skips_verify;
    bool is_insecure; /* use TLS only if a file or an endpoint requires it */
    const char *user; /* NULL for no login */
    const char *password;
    const char *token; /* NULL for none */
    struct client_tls *tls;
};

struct ctl {
    struct cli_ctx *cli;
    struct env *env;
    struct client_runner runner;
    struct printer printer;
    struct buf out;
    struct buf err;
    struct client_error error; /* of the last RPC */
    struct cli_failure fail;
    struct buf advice;      /* complete lines printed below "Error:"; never as etcdctl */
    struct buf config_note; /* a line that names the configuration file; empty without one */
    const char *const *environ_list;
    bool is_etcd_name;       /* invoked as etcdctl; print only what etcdctl prints */
    int connect_cause;       /* with `advice`: why the first endpoint is not connected, or 0 */
    bool targets_one_member; /* advice must not suggest another member */
    bool is_quiet;           /* exit with fail.rc, but print no "Error:" line */
    int transient_err;       /* ctl_rpc retries this error for up to a minute; 0 for none */
    struct client_tls tls;
    struct net_tls_profile http1; /* `tls` for ctl_http_get */
    struct client_tls dest_tls;   /* make-mirror's destination */
    /* Valid after ctl_load_settings. */
    const char *user;
    const char *password;
    const char *token;
    struct slice *endpoints; /* from --endpoints or --discovery-srv */
    size_t endpoint_count;
    bool has_env;
    bool has_settings;
};

/* Returns the state of the running command. */
static inline struct ctl *ctl_of(struct cli_ctx *ctx)
{
    return ctx->user;
}

/* Applies environment variables and the configuration file, resolves the endpoints, checks the TLS
 * flags, prompts for a password if needed, and selects the output format. Does nothing after the first success. */
MUST_USE int ctl_load_settings(struct ctl *c);
/* Applies the ETCDCTL_* variables, once. Part of ctl_load_settings. */
MUST_USE int ctl_apply_env(struct ctl *c);
/* Applies the configuration file to the flags that are still unset, except as etcdctl. Stores the
 * file's secrets in c->password and c->token, and sets c->config_note. Part of ctl_load_settings. */
MUST_USE int ctl_apply_config(struct ctl *c);
/* Applies only the file's backup authentication key, for a backup command that may need no
 * cluster. */
MUST_USE int ctl_apply_config_backup_key(struct ctl *c);
/* Makes later TLS connections use a certificate for root, which the client CA in `dir` signs. Its key exists only in this process. */
MUST_USE int ctl_act_as_root(struct ctl *c, const char *dir);
/* Applies --write-out and --hex. Part of ctl_load_settings. */
MUST_USE int ctl_select_format(struct ctl *c);
/* Sets c->endpoints. Part of ctl_load_settings. */
MUST_USE int ctl_discover(struct ctl *c);
/* Creates a client for these endpoints and logs in if a user is given. The settings must be loaded.
 * The caller destroys *out. */
MUST_USE int ctl_connect_to(struct ctl *c, const struct slice *endpoints, size_t count,
                            struct client **out);
/* Like ctl_connect_to, with explicit TLS files and credentials. */
MUST_USE int ctl_connect_target(struct ctl *c, const struct ctl_target *target,
                                struct client **out);
/* Splits "name:password", unless `password` is given separately. Prompts with `prompt` if there is
 * no password. The results live in the CLI's arena. Does nothing if `user` is empty. */
MUST_USE int ctl_split_user(struct ctl *c, struct slice user, struct slice password,
                            const char *prompt, const char **out_user, const char **out_password);
/* Loads the settings and connects to the cluster's endpoints. The caller destroys *out. */
MUST_USE int ctl_connect(struct ctl *c, struct client **out);
/* Returns the endpoints for a per-member command such as `defrag`: --endpoints, or with --cluster
 * the client URLs of all members. --discovery-srv applies only with --cluster. The array lives in
 * the CLI's arena. */
MUST_USE int ctl_endpoints(struct ctl *c, struct slice **out, size_t *out_count);

/* Frees the TLS contexts. Call it after all clients are destroyed. */
void ctl_tls_close(struct ctl *c);

/* Returns --command-timeout in milliseconds, or CLIENT_TIMEOUT_EXPIRED if it is below 1 ms. */
uint64_t ctl_timeout_ms(struct ctl *c);

/* CTL_RETRYABLE marks reads and, as in etcd's client, granting and revoking a lease, disarming an
 * alarm and moving the leader. CTL_NO_TIMEOUT ignores --command-timeout. */
enum ctl_rpc_flag { CTL_RETRYABLE = 1, CTL_NO_TIMEOUT = 2 };
/* Makes a unary call with the encoded request `body`, and stores the encoded response in `reply`.
 * `flags` is a mask of enum ctl_rpc_flag. On failure, returns exit status 1 and leaves the details
 * in c->error. As cairnctl, it retries "unhealthy cluster" for up to 15 s. */
MUST_USE int ctl_rpc(struct ctl *c, struct client *client, const char *method, unsigned flags,
                     struct slice body, struct buf *reply);
/* Decodes a response of type `desc` into the CLI's arena. Returns 0 or the result of
 * ctl_bad_reply. */
MUST_USE int ctl_unpack(struct ctl *c, const ProtobufCMessageDescriptor *desc, struct slice msg,
                        ProtobufCMessage *out);
/* Like ctl_rpc, with protobuf-c messages. `resp`, of type `desc`, points into the CLI's arena.
 * `raw` receives the encoded response and may be NULL. */
MUST_USE int ctl_rpc_pb(struct ctl *c, struct client *client, const char *method, unsigned flags,
                        const ProtobufCMessage *req, const ProtobufCMessageDescriptor *desc,
                        ProtobufCMessage *resp, struct buf *raw);
/* Explains the failure in c->error. As cairnctl, it replaces c->error.text with the cause, if it
 * knows one, and sets c->advice. After a timeout it first requests the member's status, for up to
 * 1 s. It also probes endpoints that may be peer ports (peer_port.h). As etcdctl, it only logs a timeout. */
void ctl_explain_error(struct ctl *c, struct client *client, const char *method);
/* Like ctl_explain_error, for an asynchronous call. Appends the error text to `out`. */
void ctl_explain_status(struct ctl *c, const struct client *client, const char *method,
                        const struct client_status *status, struct buf *out);
/* Completes ctl_explain_status for a client with one endpoint, after the event loop has returned.
 * If the endpoint may be a peer port, probes it and replaces `text` and c->advice. */
void ctl_explain_unreachable(struct ctl *c, const struct client *client, struct buf *text);
/* Fails with exit status 1 if no endpoint is reachable, for commands that would otherwise wait
 * forever. As etcdctl, it always succeeds, because etcdctl waits. */
MUST_USE int ctl_check_reachable(struct ctl *c, struct client *client);
/* Forgets the last failure and its advice, so that the command can go on. */
void ctl_clear_failure(struct ctl *c);
/* Fails because a response cannot be decoded. Returns the exit status. */
MUST_USE int ctl_bad_reply(struct ctl *c, int err);
/* Converts the result of a print_* function to an exit status. */
MUST_USE int ctl_print_status(struct ctl *c, int err);

/* Runs the event loop for `ms` milliseconds. No other callback may stop the loop meanwhile. */
void ctl_sleep(struct ctl *c, uint64_t ms);
/* Writes the buffered stderr and stdout. */
void ctl_flush(struct ctl *c);
/* Returns a NUL-terminated copy in the CLI's arena. */
char *ctl_cstr(struct ctl *c, struct slice s);
/* Returns text formatted as by printf, in the CLI's arena. */
PRINTF_LIKE(2, 3) const char *ctl_format(struct ctl *c, const char *fmt, ...);
/* Converts the result of a function whose `error` was &c->fail.text to an exit status. */
MUST_USE int ctl_status_of(struct ctl *c, int err);
/* Returns the wall clock in Unix seconds. */
int64_t ctl_now_s(struct ctl *c);
/* Fails with exit status 128 and `text` unless the command has exactly `n` arguments. */
MUST_USE int ctl_require_args(struct ctl *c, size_t n, const char *text);

#endif
