/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/failure.h"

void cli_failure_init(struct cli_failure *f)
{
    *f = (struct cli_failure){.text = BUF_INIT, .preamble = BUF_INIT};
}

void cli_failure_deinit(struct cli_failure *f)
{
    buf_deinit(&f->text);
    buf_deinit(&f->preamble);
}

int cli_fail(struct cli_failure *f, int rc, const char *fmt, ...)
{
    va_list ap;
    f->rc = rc;
    buf_clear(&f->text);
    va_start(ap, fmt);
    buf_vprintf(&f->text, fmt, ap);
    va_end(ap);
    return rc;
}
