/* SPDX-License-Identifier: Apache-2.0
 *
 * Common setup of the commands that read a backup repository: URL, keys, timeline and recovery
 * point.
 *
 * The URL is an argument or comes from CAIRN_BACKUP_TO or ETCD_BACKUP_TO. Credentials come from the
 * same environment variables as a member's. --to selects the recovery point and --timeline the
 * timeline.
 *
 * The caller zeroes a struct backup_cmd and sets env, ctx, out and why. It calls backup_cmd_close
 * at the end, even if backup_cmd_open failed. On error the reason is appended to `error`.
 *
 * Thread: main. The calls block and run the event loop of `env`.
 */
#ifndef CTL_BACKUP_BACKUP_CMD_H
#define CTL_BACKUP_BACKUP_CMD_H

#include "backup/reader/fetch.h"
#include "cli/cli.h"

/* The flags of every command that reads a repository. */
/* clang-format off */
#define BACKUP_CMD_FLAGS                                                                           \
    {"backup-key", 0, CLI_STRING, NULL, "PEM private key that decrypts an encrypted backup", .is_cairn_only = true}, \
    {"backup-auth-key-file", 0, CLI_STRING, NULL,                                                  \
     "comma-separated authentication key files (default: CAIRN_BACKUP_AUTH_KEY_FILE, or the key of this machine's member)", .is_cairn_only = true}, \
    {"pki-dir", 0, CLI_STRING, NULL, "directory with the authentication key backup-auth.key", .is_cairn_only = true}, \
    {"allow-unauthenticated", 0, CLI_BOOL, NULL, "accept objects without checking their HMAC", .is_cairn_only = true}, \
    {"allow-plaintext", 0, CLI_BOOL, NULL, "with --backup-key, accept plaintext objects too", .is_cairn_only = true}
/* clang-format on */

#define BACKUP_CMD_TIMELINE_FLAG                                                                   \
    {                                                                                              \
        "timeline", 0, CLI_UINT32, NULL,                                                           \
            "timeline number, as listed by `backup ls`; omit it to select one automatically",      \
            .old_name = "life", .is_cairn_only = true                                              \
    }
#define BACKUP_CMD_TO_HELP                                                                         \
    "recovery target: latest, a revision, a time such as 2026-12-19T22:44:03Z, or a relative "     \
    "time such as -10m"

struct backup_cmd {
    struct env *env;
    struct cli_ctx *ctx;
    struct buf *out;
    struct buf *error;
    const char *url; /* with its parameters */
    struct backup_fetch fetch;
    struct backup_timeline_info *timelines;
    size_t timeline_count;
    size_t chosen;                     /* index of the timeline that is read */
    struct backup_log_start log_start; /* set by backup_cmd_key_history */
    /* Private. */
    struct cms_key *key;
    uint64_t progress_log_ms;
    uint64_t step_start_ms;
};

/* Returns --source, or NULL if it was not given. A URL there replaces the argument. */
const char *backup_cmd_source(struct cli_ctx *ctx);
/* Returns true if CAIRN_BACKUP_TO or ETCD_BACKUP_TO names a repository. */
bool backup_cmd_has_url_variable(void);
/* Returns true if a flag or variable names the authentication key or a PKI directory. Otherwise the
 * commands use the key of the member that /etc/default/cairn configures, if it has one. */
bool backup_cmd_has_auth_key_setting(struct cli_ctx *ctx);
/* Replaces a relative --to ("-10m", "-1h30m", "-2d") with an absolute time by this machine's
 * clock, and logs the result. backup_cmd_open also calls it. Returns ERR_INVALID if it is not a
 * duration. */
MUST_USE int backup_cmd_resolve_time(struct env *env, struct cli_ctx *ctx, struct buf *error);
/* Opens the repository, loads the keys and lists the timelines. The URL is the positional argument
 * `url_arg_index`, if present. Returns ERR_INVALID if there is no URL, or the error of a key file
 * or the repository. */
MUST_USE int backup_cmd_open(struct backup_cmd *c, size_t url_arg_index);
/* Sets c->chosen to the timeline that --timeline selects. Errors: those of backup_timeline_choose. */
MUST_USE int backup_cmd_choose_timeline(struct backup_cmd *c);
/* Unless --to names another point, sets c->chosen to the timeline of `latest`. Fails if that could mean
 * several histories, which a restore must not guess. */
MUST_USE int backup_cmd_require_one_history(struct backup_cmd *c);
/* Restores the recovery point that --to and --timeline select to a new database file at `path`. Errors:
 * ERR_INVALID for a bad --to, or those of choosing the timeline and of backup_fetch_point. */
MUST_USE int backup_cmd_fetch_point(struct backup_cmd *c, const char *path,
                                    struct backup_point *out);
/* Prints "revision 7 of 2026-12-19T22:44:03Z is in WHERE", then the timeline and the age. */
void backup_cmd_print_point(struct backup_cmd *c, const struct backup_point *p, const char *where);
/* Frees the state of `c` and returns the exit status for `err`. */
int backup_cmd_close(struct backup_cmd *c, int err);

/* Returns the query for a key argument, which it borrows. The argument is a prefix if `is_prefix` is
 * set or if it ends with '/'. */
struct backup_key_query backup_cmd_key_query(struct slice key, bool is_prefix);
/* Reads the arguments of `backup log`. Returns ERR_INVALID, with the reason in `error`. */
MUST_USE int backup_cmd_log_query(struct cli_ctx *ctx, struct backup_key_query *out,
                                  struct buf *error);
/* Calls backup_key_history on the timeline that --timeline selects, and sets c->chosen and
 * c->log_start. Errors: those of choosing the timeline and of that function. */
MUST_USE int backup_cmd_key_history(struct backup_cmd *c, const struct backup_key_query *query,
                                    int (*callback)(void *arg, const struct backup_key_version *v),
                                    void *arg);
/* Appends "since revision 7 (2026-12-19T22:44:03Z), where the change log begins". */
void backup_cmd_describe_log_start(const struct backup_cmd *c, struct buf *out);
/* Appends a --to line for each of c->log_start.older, and how to list more, without a last newline. */
void backup_cmd_describe_older_bases(const struct backup_cmd *c, struct buf *out);
/* Prints the last lines of `backup log`, after `count` changes: how to see more. */
void backup_cmd_log_end(struct backup_cmd *c, const struct backup_key_query *query, int64_t count);

#endif
