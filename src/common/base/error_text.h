/* SPDX-License-Identifier: Apache-2.0
 *
 * Helpers for the `struct buf *error` parameter, through which a function returns the text of a
 * failure (docs/style.md, "Errors"). Thread: any.
 */
#ifndef BASE_ERROR_TEXT_H
#define BASE_ERROR_TEXT_H

#include "base/buf.h"
#include "base/err.h"

/* Appends text formatted as by printf, unless `error` is NULL. Returns `err`, a negative ERR_*. */
PRINTF_LIKE(3, 4) COLD int error_append(struct buf *error, int err, const char *fmt, ...);
/* Returns the text in `error`, or err_text(err) if it is empty. Valid until `error` changes. */
const char *error_cstr(struct buf *error, int err);

/* What went wrong during a start, for the tables of advice. A comment names the subject. */
enum error_cause {
    CAUSE_NONE,
    CAUSE_FILE_DENIED, /* the path, as for the next three */
    CAUSE_READ_ONLY,
    CAUSE_DISK_FULL,
    CAUSE_FILE_MISSING,
    CAUSE_PORT_IN_USE, /* the address, as for the next three */
    CAUSE_NO_SUCH_ADDRESS,
    CAUSE_PORT_PRIVILEGED,
    CAUSE_PORT_INVALID,
    CAUSE_DIRECTORY_LOCKED,
    CAUSE_NAME_NOT_LISTED,
    CAUSE_ALREADY_BOOTSTRAPPED,
    CAUSE_CLUSTER_UNREACHABLE,
    CAUSE_NOT_ADDED,
    CAUSE_CLUSTER_INCOMPATIBLE,
    CAUSE_TOO_MANY_LEARNERS,
    CAUSE_FLAG_UNKNOWN, /* the flag's name, as for the next */
    CAUSE_FLAG_VALUE,
    CAUSE_NOT_A_FLAG,
    CAUSE_NO_ADVERTISED_URL,
    /* These do not replace one of the first three, which would be their reason. */
    CAUSE_DATABASE_UNUSABLE,
    CAUSE_WAL_UNREADABLE,
    CAUSE_WAL_MISSING,
    CAUSE_COUNT
};

enum { ERROR_SUBJECT_BYTES = 512 };

struct error_facts {
    enum error_cause cause;
    char subject[ERROR_SUBJECT_BYTES]; /* may be empty */
};

/* Records the facts of a failure whose text is in an `error` buffer. Like errno, they belong to the
 * calling thread, and a caller that wants them first resets them with CAUSE_NONE. Only advice may
 * depend on them. */
void error_facts_set(enum error_cause cause, const char *subject);
/* Returns this thread's facts. */
const struct error_facts *error_facts(void);

#endif
