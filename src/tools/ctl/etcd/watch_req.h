/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds watch requests from the flags, arguments and environment variables of `watch`, and from
 * its interactive lines (cli.md 2.4 watch).
 *
 * Slices point into the arguments, the environment or the arena. Functions that return int return
 * 0, or an exit status with the text in `fail`.
 *
 * Thread: any. Tests: test/unit/ctl/watch_req_test.c, test/fuzz/ctl_watch_fuzz.c.
 */
#ifndef CTL_ETCD_WATCH_REQ_H
#define CTL_ETCD_WATCH_REQ_H

#include "cli/cli.h"
#include "ctl/txn.h"

extern const struct cli_flag ctl_watch_flags[];

struct ctl_watch_env {
    struct slice key; /* ETCDCTL_WATCH_KEY; empty if unset */
    struct slice range_end;
};

struct ctl_watch_req {
    struct slice key;
    struct slice range_end;
    int64_t revision;
    bool prev_kv;
    bool progress_notify;
    const struct slice *exec; /* the command after `--` */
    size_t exec_count;
};

/* Fails if ETCDCTL_WATCH_RANGE_END is set without ETCDCTL_WATCH_KEY. Applies to both modes. */
MUST_USE int ctl_watch_env_check(const struct ctl_watch_env *env, struct cli_failure *fail);
/* Builds the request from the command line. */
MUST_USE int ctl_watch_req(struct cli_ctx *ctx, const struct ctl_watch_env *env,
                           struct ctl_watch_req *out, struct cli_failure *fail);

enum ctl_watch_line {
    CTL_WATCH_LINE_WATCH,
    CTL_WATCH_LINE_PROGRESS,
    CTL_WATCH_LINE_SKIP,  /* print the text in `fail` and continue */
    CTL_WATCH_LINE_FATAL, /* exit with `fail` */
};

/* Parses one line of `watch -i`, without its newline. *out is set for CTL_WATCH_LINE_WATCH. */
enum ctl_watch_line ctl_watch_line(struct slice line, const struct ctl_watch_env *env,
                                   struct arena *a, struct ctl_watch_req *out,
                                   struct cli_failure *fail);

#endif
