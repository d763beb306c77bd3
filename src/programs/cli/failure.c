/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/failure.h"

void ctl_fail_init(struct ctl_fail *f)
{
    *f = (struct ctl_fail){.text = BUF_INIT, .before = BUF_INIT};
}

void ctl_fail_deinit(struct ctl_fail *f)
{
    buf_deinit(&f->text);
    buf_deinit(&f->before);
}

int ctl_fail(struct ctl_fail *f, int rc, const char *fmt, ...)
{
    va_list ap;
    f->rc = rc;
    buf_clear(&f->text);
    va_start(ap, fmt);
    buf_vprintf(&f->text, fmt, ap);
    va_end(ap);
    return rc;
}
