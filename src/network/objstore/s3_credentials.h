/* SPDX-License-Identifier: Apache-2.0
 *
 * AWS credentials and their parsers for INI, JSON and XML.
 *
 * The struct owns its buffers, and a zeroed struct is empty. The parsers replace *out on success.
 * They return ERR_NOT_FOUND if a key is missing or a value is not printable ASCII.
 *
 * Thread: any; the functions are pure.
 */
#ifndef OBJSTORE_S3_CREDENTIALS_H
#define OBJSTORE_S3_CREDENTIALS_H

#include "base/buf.h"
#include "base/err.h"

struct s3_credentials {
    struct buf access_key_id;
    struct buf secret_key;
    struct buf session_token; /* empty: none */
    int64_t expiry_s;         /* Unix seconds; 0: never */
};

/* Wipes and frees the credentials. */
void s3_credentials_deinit(struct s3_credentials *s);
/* Replaces *to with a copy of *from. */
void s3_credentials_copy(struct s3_credentials *to, const struct s3_credentials *from);

/* Returns whether `name` is `key` in an AWS profile. As in AWS's tools, case is ignored in keys,
 * but not in section names. */
bool s3_profile_key_is(struct slice name, const char *key);
/* Parses the section [profile] of a file in the format of ~/.aws/credentials. */
MUST_USE int s3_credentials_parse_ini(struct slice text, const char *profile,
                                      struct s3_credentials *out);
/* Parses a response from IMDS or a container endpoint. Also returns JSON syntax errors. */
MUST_USE int s3_credentials_parse_json(struct slice text, struct s3_credentials *out);
/* Parses a response from STS. */
MUST_USE int s3_credentials_parse_xml(struct slice text, struct s3_credentials *out);

#endif
