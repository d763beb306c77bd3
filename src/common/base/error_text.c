/* SPDX-License-Identifier: Apache-2.0 */
#include "base/error_text.h"

#include <stdio.h>

static _Thread_local struct error_facts facts;

void error_facts_set(enum error_cause cause, const char *subject)
{
    if (cause < CAUSE_DATABASE_UNUSABLE || facts.cause == CAUSE_NONE ||
        facts.cause > CAUSE_DISK_FULL) {
        facts.cause = cause;
        (void)snprintf(facts.subject, sizeof(facts.subject), "%s", subject);
    }
}

const struct error_facts *error_facts(void)
{
    return &facts;
}

int error_append(struct buf *error, int err, const char *fmt, ...)
{
    ensure(err < 0);
    if (error != NULL) {
        va_list ap;
        va_start(ap, fmt);
        buf_vprintf(error, fmt, ap);
        va_end(ap);
    }
    return err;
}

const char *error_cstr(struct buf *error, int err)
{
    return error->len > 0 ? buf_cstr(error) : err_text(err);
}
