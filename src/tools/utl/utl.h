/* SPDX-License-Identifier: Apache-2.0
 *
 * Offline operations on database files and stopped members: snapshot status and restore, defrag,
 * hashkv and migrate. cairnutl is built from these, and cairnctl uses the two snapshot commands
 * that etcdctl 3.5 had.
 *
 * On error, a function returns ERR_* and appends the text that follows "Error: " to `error`. Log
 * lines go through base/log. `lock_timeout_ms` limits the wait for the database's file lock (0: no
 * limit); when it expires, the result is ERR_TIMED_OUT.
 *
 * Thread: the one that owns `env`, whose loop runs while waiting for a lock. Blocks on the disk.
 * See cli.md 3; storage-formats 5, 6.5, 7.4; test/unit/utl/utl_test.c.
 */
#ifndef UTL_UTL_H
#define UTL_UTL_H

#include "base/log.h"
#include "bolt/bolt.h"
#include "cli/cli.h"
#include "cli/print.h"
#include "env/env.h"
#include "backup/datadir/offline_member.h"
#include "schema/compat_version.h"

/* Replaces log lines with plain ones on stderr, without a time or a caller. Commands that are used in
 * an emergency call it, except under etcd's names. */
void utl_log_plainly(enum log_level min);

struct utl_progress {
    struct env *env;
    const char *step;
    uint64_t start_ms, shown_after_ms;
};

/* Begins a step, whose name is borrowed. */
struct utl_progress utl_progress_start(struct env *env, const char *step);
/* A progress_fn for a struct utl_progress. Prints a line to stderr every 2 s. Thread: any. */
void utl_progress_show(void *progress, uint64_t done_bytes, uint64_t total_bytes);

/* The flags of `snapshot restore`. */
extern const struct cli_flag utl_restore_flags[];

/* Runs `snapshot restore` with the flags in `ctx`. Returns the exit status, not an ERR_* code.
 * `is_etcd_name` is true if the program runs under one of etcd's names and must print etcd's
 * texts. */
MUST_USE int utl_restore_cmd(struct cli_ctx *ctx, struct env *env, bool is_etcd_name,
                             struct buf *error);

struct utl_status {
    uint32_t hash;
    int64_t revision;
    int64_t total_key;  /* live user keys at the last revision */
    int64_t total_pair; /* entries in all buckets, which etcd 3.5 reports as keys */
    int64_t total_size;
    char version[SEMVER_TEXT_MAX]; /* storage version; "": none */
};

/* Checks the checksum and the structure of a snapshot or database file and summarizes it. Waits for the file lock
 * without a limit. Returns ERR_CORRUPT if the check fails. */
MUST_USE int utl_status(struct env *env, const char *path, struct utl_status *out,
                        struct buf *error);

/* Computes HashKV of a database file at `rev` (0: the newest). Returns ERR_RPC_COMPACTED or
 * ERR_RPC_FUTURE_REV for a revision that the file does not have. */
MUST_USE int utl_hashkv(struct env *env, const char *path, int64_t rev, uint64_t lock_timeout_ms,
                        struct print_db_hashkv *out, struct buf *error);

/* Rewrites member/snap/db of a stopped member without its free pages. */
MUST_USE int utl_defrag(struct env *env, const char *data_dir, uint64_t lock_timeout_ms,
                        struct buf *error);

struct utl_migrate_conf {
    struct env *env;
    const char *data_dir;
    struct semver target;
    bool is_forced;
    uint64_t lock_timeout_ms;
};

/* Parses --target-version, such as "3.6". Fails if it is malformed, and with ERR_VERSION if it is
 * below 3.5. */
MUST_USE int utl_migrate_target(struct slice text, struct semver *out, struct buf *error);
/* Changes the storage version of a stopped member to conf->target. A downgrade fails if the WAL has
 * entries that the target cannot read, unless is_forced is set. `error` must be empty. */
MUST_USE int utl_migrate(const struct utl_migrate_conf *conf, struct buf *error);

/* Opens an existing database file, with bbolt's error texts. The caller closes *out with
 * bolt_db_close. */
MUST_USE int utl_db_open(struct env *env, const char *path, bool is_read_only,
                         uint64_t lock_timeout_ms, struct bolt_db **out, struct buf *error);
/* Turns a database file into a snapshot: appends its SHA-256 and syncs it. On failure the file is
 * removed. */
MUST_USE int utl_db_append_checksum(struct env *env, const char *path, struct buf *error);

#endif
