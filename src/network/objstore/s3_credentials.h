/* SPDX-License-Identifier: Apache-2.0
 *
 * objstore/s3_credentials: credentials of AWS out of the forms in which they come.
 *
 * Ownership   The struct owns its texts; deinit wipes them.  No text of an error repeats one.
 * Thread      any; pure.
 */
#ifndef OBJSTORE_S3_CREDENTIALS_H
#define OBJSTORE_S3_CREDENTIALS_H

#include "base/buf.h"
#include "base/err.h"

struct s3_credentials {
    struct buf access_key_id; /* the key's id */
    struct buf secret_key;
    struct buf session_token; /* empty: none */
    int64_t expiry_s;         /* since the epoch; 0: for good */
};

void s3_credentials_deinit(struct s3_credentials *s);
void s3_buf_wipe(struct buf *b); /* any text with secrets; frees it */
void s3_credentials_copy(struct s3_credentials *to, const struct s3_credentials *from);

/* The section [profile] of a file as the AWS tools have it in ~/.aws/credentials.  ERR_NOT_FOUND:
 * it has none, or one without both keys. */
MUST_USE int s3_credentials_parse_ini(struct slice text, const char *profile,
                                      struct s3_credentials *out);
/* What machines and containers answer, and what STS does. */
MUST_USE int s3_credentials_parse_json(struct slice text, struct s3_credentials *out);
MUST_USE int s3_credentials_parse_xml(struct slice text, struct s3_credentials *out);

#endif
