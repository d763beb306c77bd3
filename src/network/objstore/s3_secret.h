/* SPDX-License-Identifier: Apache-2.0
 *
 * objstore/s3_secret: credentials of AWS out of the forms in which they come.
 *
 * Ownership   The struct owns its texts; deinit wipes them.  No text of an error repeats one.
 * Thread      any; pure.
 */
#ifndef OBJSTORE_S3_SECRET_H
#define OBJSTORE_S3_SECRET_H

#include "base/buf.h"
#include "base/err.h"

struct s3_secret {
    struct buf access; /* the key's id */
    struct buf secret;
    struct buf token; /* empty: none */
    int64_t end_s;    /* since the epoch; 0: for good */
};

void s3_secret_deinit(struct s3_secret *s);
void s3_text_wipe(struct buf *b); /* any text with secrets; frees it */
void s3_secret_copy(struct s3_secret *to, const struct s3_secret *from);

/* The section [profile] of a file as the AWS tools have it in ~/.aws/credentials.  ERR_NOT_FOUND:
 * it has none, or one without both keys. */
MUST_USE int s3_secret_read_ini(struct slice text, const char *profile, struct s3_secret *out);
/* What machines and containers answer, and what STS does. */
MUST_USE int s3_secret_read_json(struct slice text, struct s3_secret *out);
MUST_USE int s3_secret_read_xml(struct slice text, struct s3_secret *out);

#endif
