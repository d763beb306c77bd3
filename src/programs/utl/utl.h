/* SPDX-License-Identifier: Apache-2.0
 *
 * utl/utl: offline work on files: snapshot status and restore, defrag, hashkv, migrate.  cairnutl
 * is made of these, and cairnctl has the two of etcdctl 3.5.
 *
 * Design      Each is a function of its settings; text for people goes to reason, log lines through
 *             base/log.
 * Thread      any (blocking disk calls).
 * Failure     ERR_* and the text behind "Error: " in reason.
 * See         cli.md 3; storage-formats 5, 6.5, 7.4; test/unit/ctl/utl_*_test.c
 */
#ifndef UTL_UTL_H
#define UTL_UTL_H

#include "bolt/bolt.h"
#include "cli/cli.h"
#include "cli/print.h"
#include "env/env.h"
#include "restore/offline_member.h"
#include "schema/compat_version.h"

extern const struct cli_flag utl_restore_flags[];

/* The whole command: flags to settings; returns the exit status, text in reason. */
MUST_USE int utl_restore_cmd(struct cli_ctx *ctx, struct env *env, bool is_etcd_name,
                             struct buf *reason);

struct utl_status {
    uint32_t hash;
    int64_t revision;
    int64_t total_key;  /* user keys alive at the end */
    int64_t total_pair; /* pairs of all buckets, what 3.5 calls keys */
    int64_t total_size;
    char version[SEMVER_TEXT_MAX]; /* "" = none */
};

MUST_USE int utl_status(struct env *env, const char *path, struct utl_status *out,
                        struct buf *reason);

/* rev 0: newest. */
MUST_USE int utl_hashkv(struct env *env, const char *path, int64_t rev, uint64_t lock_timeout_ms,
                        struct print_db_hashkv *out, struct buf *reason);

/* Rewrites member/snap/db of a stopped member without its free space. */
MUST_USE int utl_defrag(struct env *env, const char *data_dir, uint64_t lock_timeout_ms,
                        struct buf *reason);

struct utl_migrate_conf {
    struct env *env;
    const char *data_dir;
    struct semver target;
    bool is_forced;
    uint64_t lock_timeout_ms;
};

/* "3.6" as --target-version has it. */
MUST_USE int utl_migrate_target(struct slice text, struct semver *out, struct buf *reason);
/* Storage version of a stopped member. */
MUST_USE int utl_migrate(const struct utl_migrate_conf *conf, struct buf *reason);

/* Opens a database file for a tool: read-only or for writing, waits for the lock (timeout 0: for
 * ever); ERR_TIMED_OUT. */
MUST_USE int utl_db_open(struct env *env, const char *path, bool is_read_only,
                         uint64_t lock_timeout_ms, struct bolt_db **out, struct buf *reason);
/* What makes a database file a snapshot: its checksum behind it, all of it synced.  A failure
 * removes the file. */
MUST_USE int utl_db_append_checksum(struct env *env, const char *path, struct buf *reason);

/* The files that a stopped member would start with, into `to` as a data directory, the log inside:
 * by sharing blocks where the file system can, else only with room for them and extra_bytes. */
MUST_USE int utl_member_copy(struct env *env, const struct offline_member_dirs *from,
                             const char *to, uint64_t extra_bytes, struct buf *reason);

#endif
