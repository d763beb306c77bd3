/* SPDX-License-Identifier: Apache-2.0
 *
 * The audit log. --audit-log writes one JSON line for each write and each rejected request, and
 * with --audit-log-reads for each read as well.
 *
 *     {"ts":"2026-12-20T14:03:05.123456Z","member":"m1","op":"KV/Put","user":"alice",
 *      "certificate":"","from":"10.0.0.7:41234","key":"/a","result":"OK","revision":17}
 *
 * A record is created when the request arrives, while its bytes are available. The result of a
 * write comes from the state machine, not from the response: a client that resets its stream or
 * times out does not stop its write from being applied. A record whose call has ended before its
 * entry is applied is "detached". It is written when the entry is applied. If that takes more than
 * a second, a line with the result "Unknown" is written first.
 *
 * Invariants:
 * - A1 Lines about writes that were applied, or may still be, are never rate-limited.
 * - A2 Every other missing line is counted: as "suppressed" by the rate limit, or as "lost" by
 *   os/async_log.h. No request waits for the file.
 * - A3 Long lines never displace short ones, and are shortened instead of dropped.
 *
 * The caller embeds struct audit. With the log off, all functions do nothing.
 *
 * Thread: main. See docs/how-to/audit-log.md; test/e2e/security/audit_test.py.
 */
#ifndef AUDIT_AUDIT_H
#define AUDIT_AUDIT_H

#include "autopilot/autopilot.h"
#include "base/list.h"
#include "base/log_limit.h"
#include "base/map.h"
#include "driver/driver.h"
#include "service/service.h"

/* The flags of the audit log. The strings and `env` are borrowed. */
struct audit_options {
    struct env *env;
    const char *member_name;
    const char *path; /* "": the audit log is off */
    bool has_reads;
    uint64_t file_bytes_max; /* the file is rotated at this size */
    uint32_t files_max;      /* rotated files to keep */
};

struct audit {
    struct os_async_log *file; /* NULL: the audit log is off */
    uint64_t lost_lines;       /* since the start, as of the last check (once per second) */
    uint64_t suppressed_lines; /* by the rate limit, since the start */
    bool is_failing;           /* lines are being dropped, or the file cannot be opened */

    /* Private. */
    struct audit_options options;
    struct service *service;
    struct map proposed;  /* request ID -> record whose entry is not applied yet */
    struct list detached; /* those records whose call has ended, oldest first */
    size_t detached_bytes;
    struct log_limit rejections;
    struct env_timer timer;
    uint64_t ticks;
    uint64_t next_warning_ms;
};

/* Opens the file.  Returns ERR_INVALID, with the reason appended to `error`, if the path can never
 * be written (a link, a directory, another user's file).  A full or slow disk is only logged. */
MUST_USE int audit_open(struct audit *a, const struct audit_options *options, struct buf *error);
/* Starts to observe applied entries.  Call it once the member is open, before it serves. */
void audit_start(struct audit *a, struct driver *driver, struct service *service);
/* Writes the remaining records and closes the file. Call it after the last call has ended. */
void audit_close(struct audit *a);
/* Makes the writer thread reopen the file if it was renamed or removed.  Never blocks. */
void audit_reopen(struct audit *a);

/* A request has arrived.  msg is borrowed for the call.  audit_end must follow. */
void audit_begin(struct audit *a, struct grpc_call *call, struct slice msg);
/* The call has ended with this status. Writes its line, or detaches its record. */
void audit_end(struct audit *a, struct grpc_call *call, enum grpc_code code);
/* For service_options.on_range: records a key range of a stream. `rejection` is why a
 * watch was rejected, or NULL. */
void audit_range(struct audit *a, struct grpc_call *call, struct slice key, struct slice end,
                 const char *rejection);
/* For service_options.on_proposal: links the call to the proposal `id`. 0 means that it
 * was withdrawn before it reached Raft. */
void audit_proposal(struct audit *a, struct grpc_call *call, uint64_t id);
/* Writes the line for a membership change that this leader has proposed for --join. */
void audit_join(struct audit *a, const struct autopilot_change *change);

#endif
