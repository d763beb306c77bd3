/* SPDX-License-Identifier: Apache-2.0
 *
 * utl/backup_cmd: what commands share that read a backup: its URL, its key, which history, and a
 * point of it as a file.
 *
 * Design      Flags --to and --life, the URL as an argument or out of ETCD_BACKUP_TO, credentials
 *             out of the variables that a member has them from.
 * Ownership   The caller's struct, with env, ctx, out and why set; backup_cmd_close
 *             gives back the rest, also when open has failed.
 * Thread      main; runs the loop of env.
 * Failure     ERR_*, the text in why.
 */
#ifndef UTL_BACKUP_CMD_H
#define UTL_BACKUP_CMD_H

#include "backup/fetch.h"
#include "cli/cli.h"

/* The flags of every command that reads a repository, under cairnctl and cairnutl. */
/* clang-format off */
#define BACKUP_CMD_FLAGS                                                                           \
    {"backup-key", 0, CLI_STRING, NULL, "private key in PEM, if the backup is encrypted"},         \
    {"backup-auth-key-file", 0, CLI_STRING, NULL,                                                  \
     "authentication key files, comma separated (default: ETCD_BACKUP_AUTH_KEY_FILE)"},            \
    {"allow-unauthenticated", 0, CLI_BOOL, NULL, "accept objects without checking their HMAC"},    \
    {"allow-plaintext", 0, CLI_BOOL, NULL, "with --backup-key, accept plaintext objects too"}
/* clang-format on */

#define BACKUP_CMD_TO_HELP "revision, time as 2026-12-19T22:44:03Z, or relative time as -10m"

struct backup_cmd {
    struct env *env;
    struct cli_ctx *ctx;
    struct buf *out;
    struct buf *why;
    struct backup_fetch fetch;
    struct backup_timeline_info *timelines;
    size_t timeline_count;
    size_t chosen; /* of ends: the history that is read */
    /* Private. */
    struct cms_key *key;
    uint64_t progress_log_ms;
};

/* Whether CAIRN_BACKUP_TO or ETCD_BACKUP_TO names a repository. */
bool backup_cmd_has_url_variable(void);
/* Resolves a relative --to ("-10m", "-1h30m", "-2d") by this machine's clock, once, and logs the
 * result.  backup_cmd_open does it too.  ERR_INVALID: it is not a duration. */
MUST_USE int backup_cmd_resolve_time(struct env *env, struct cli_ctx *ctx, struct buf *why);
/* The URL is the argument at that place, when there is one. */
MUST_USE int backup_cmd_open(struct backup_cmd *c, size_t url_arg_index);
/* Chooses the history by --life. */
MUST_USE int backup_cmd_choose_timeline(struct backup_cmd *c);
/* The point that --to means, of the history that --life means, as a database file. */
MUST_USE int backup_cmd_fetch_point(struct backup_cmd *c, const char *path,
                                    struct backup_point *out);
/* Prints "revision 7 of 2026-12-19T22:44:03Z is in WHERE", then the timeline and the age. */
void backup_cmd_print_point(struct backup_cmd *c, const struct backup_point *p, const char *where);
/* The exit status that belongs to err. */
int backup_cmd_close(struct backup_cmd *c, int err);

#endif
