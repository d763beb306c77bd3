/* SPDX-License-Identifier: Apache-2.0
 *
 * ctl/ctl: what the commands of cairnctl share: settings from flags and environment, connecting,
 * asking, saying what went wrong.
 *
 * Design      A command is a function of struct cli_ctx that returns the exit status.  Failures go
 *             through ctl->fail (text behind "Error: "); output goes to ctl->out and ctl->err,
 *             which ctl_main writes at the end, or ctl_flush before a wait.
 * Ownership   struct ctl lives in ctl_main; clients belong to the command that made them.
 * Thread      main.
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

enum { CTL_STDIN_MAX = 1 << 30 };

/* One cluster and how to come in: the command's own, or the destination of make-mirror. */
struct ctl_target {
    const struct slice *endpoints;
    size_t count;
    const char *cert; /* "" = none */
    const char *key;
    const char *ca;
    const char *server_name; /* in the certificates; "" = the host that is dialled */
    bool skips_verify;
    bool is_insecure; /* no TLS unless a file or an endpoint asks for it */
    const char *user; /* NULL: no login */
    const char *password;
    const char *token; /* NULL: none */
    struct client_tls *tls;
};

struct ctl {
    struct cli_ctx *cli;
    struct env *env;
    struct client_runner runner;
    struct printer printer;
    struct buf out;
    struct buf err;
    struct client_error error; /* of the last ask */
    struct cli_failure fail;
    struct buf advice; /* whole lines below "Error:": the way out; never under etcd's name */
    const char *const *environ_list;
    bool is_etcd_name; /* run as etcdctl: nothing on the terminal that etcdctl would not print */
    bool targets_one_member; /* advice: another member would not do */
    bool is_quiet;           /* fail.rc stands without an "Error:" line */
    int transient_err; /* an answer that passes by itself: ctl_rpc asks again for a minute; 0: none */
    struct client_tls tls;
    struct client_tls dest_tls; /* make-mirror's destination */
    /* Settings, after ctl_load_settings. */
    const char *user;
    const char *password;
    const char *token;
    struct slice *endpoints; /* of the cluster: --endpoints, or found by --discovery-srv */
    size_t endpoint_count;
    bool has_env;
    bool has_settings;
};

static inline struct ctl *ctl_of(struct cli_ctx *ctx)
{
    return ctx->user;
}

/* Reads environment variables, checks the TLS flags, asks for a password, chooses the format: once.
 * Non-zero: exit status. */
MUST_USE int ctl_load_settings(struct ctl *c);
/* Applies the ETCDCTL_* variables, once: part of ctl_load_settings. */
MUST_USE int ctl_apply_env(struct ctl *c);
/* Fills endpoints: part of ctl_load_settings. */
MUST_USE int ctl_discover(struct ctl *c);
/* A client to these endpoints (settings done), logged in when a user is given. */
MUST_USE int ctl_connect_to(struct ctl *c, const struct slice *endpoints, size_t count,
                            struct client **out);
MUST_USE int ctl_connect_target(struct ctl *c, const struct ctl_target *target,
                                struct client **out);
/* "name:password" in two; without a password that is asked for with this prompt. */
MUST_USE int ctl_split_user(struct ctl *c, struct slice user, struct slice password,
                            const char *prompt, const char **out_user, const char **out_password);
/* ctl_load_settings and ctl_connect_to the endpoints of the cluster. */
MUST_USE int ctl_connect(struct ctl *c, struct client **out);
/* Endpoints of `endpoint` and `defrag`: as given, or with --cluster those of the member list. */
MUST_USE int ctl_endpoints(struct ctl *c, struct slice **out, size_t *out_count);

/* At the end. */
void ctl_tls_close(struct ctl *c);

/* --command-timeout in milliseconds, at least 1. */
uint64_t ctl_timeout_ms(struct ctl *c);

/* CTL_RETRYABLE: may be asked again.  As for etcd's client that is also true of granting and revoking a
 * lease, taking back an alarm, and moving the leader. */
enum ctl_rpc_flag { CTL_RETRYABLE = 1, CTL_NO_TIMEOUT = 2 };
/* One call; non-zero: exit status 1 with fail set (c->error has the parts). */
MUST_USE int ctl_rpc(struct ctl *c, struct client *client, const char *method, unsigned flags,
                     struct slice body, struct buf *reply);
/* The same with generated messages; resp lives in the cli's arena, raw receives the bytes (may be
 * NULL). */
MUST_USE int ctl_rpc_pb(struct ctl *c, struct client *client, const char *method, unsigned flags,
                        const ProtobufCMessage *req, const ProtobufCMessageDescriptor *desc,
                        ProtobufCMessage *resp, struct buf *raw);
/* Behind a call that failed with c->error: a line in the log under etcd's name; else the cause in
 * c->error.text, and what to do about it. */
void ctl_explain_error(struct ctl *c, struct client *client, const char *method);
/* The same for a call that was started as such; appends its text to out. */
void ctl_explain_status(struct ctl *c, const struct client *client, const char *method,
                        const struct client_status *status, struct buf *out);
/* For commands that would wait without an end: under our own names 1 with fail set when no endpoint
 * can be reached.  etcdctl waits. */
MUST_USE int ctl_check_reachable(struct ctl *c, struct client *client);
/* A reply that does not parse. */
MUST_USE int ctl_bad_reply(struct ctl *c, int err);
/* Turns a printer's result into an exit status. */
MUST_USE int ctl_print_status(struct ctl *c, int err);

/* Lets the loop run for so long. */
void ctl_sleep(struct ctl *c, uint64_t ms);
/* Writes out and err now. */
void ctl_flush(struct ctl *c);
/* NUL-terminated copy in the cli's arena. */
char *ctl_cstr(struct ctl *c, struct slice s);
/* 128 and fail set unless the command has exactly n arguments. */
MUST_USE int ctl_require_args(struct ctl *c, size_t n, const char *text);

extern const struct cli_cmd ctl_root;
extern const struct cli_group ctl_groups[];
extern const struct cli_flag ctl_undelete_flags[];
extern const struct cli_flag ctl_rollback_flags[];

int ctl_run_get(struct cli_ctx *ctx);
int ctl_run_txn(struct cli_ctx *ctx);
int ctl_run_endpoint_health(struct cli_ctx *ctx);
int ctl_run_endpoint_status(struct cli_ctx *ctx);
int ctl_run_endpoint_hashkv(struct cli_ctx *ctx);
int ctl_run_defrag(struct cli_ctx *ctx);
int ctl_run_snapshot_save(struct cli_ctx *ctx);
int ctl_run_snapshot_status(struct cli_ctx *ctx);
int ctl_run_snapshot_restore(struct cli_ctx *ctx);
int ctl_run_move_leader(struct cli_ctx *ctx);
int ctl_run_lease_keep_alive(struct cli_ctx *ctx);
int ctl_run_watch_cmd(struct cli_ctx *ctx);
int ctl_run_lock(struct cli_ctx *ctx);
int ctl_run_elect(struct cli_ctx *ctx);
int ctl_run_make_mirror(struct cli_ctx *ctx);
int ctl_run_check_perf(struct cli_ctx *ctx);
int ctl_run_check_datascale(struct cli_ctx *ctx);
int ctl_run_auth_enable(struct cli_ctx *ctx);
int ctl_run_upgrade_finish(struct cli_ctx *ctx);
int ctl_run_member_replace(struct cli_ctx *ctx);
int ctl_run_quota(struct cli_ctx *ctx);
int ctl_run_doctor(struct cli_ctx *ctx);
int ctl_run_top(struct cli_ctx *ctx);
int ctl_run_backup_status(struct cli_ctx *ctx);
int ctl_run_backup_wait(struct cli_ctx *ctx);
int ctl_run_backup_undelete(struct cli_ctx *ctx);
int ctl_run_backup_rollback(struct cli_ctx *ctx);
int ctl_run_version(struct cli_ctx *ctx);
int ctl_run_completion(struct cli_ctx *ctx);
int ctl_run_options(struct cli_ctx *ctx);

#endif
