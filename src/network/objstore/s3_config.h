/* SPDX-License-Identifier: Apache-2.0
 *
 * Loads the settings that AWS SDKs take from the environment and from ~/.aws.
 *
 * A variable overrides the profile (AWS_PROFILE, or "default") in AWS_CONFIG_FILE or ~/.aws/config.
 * URL parameters and --backup-* flags override both. The files are read once, but the credential
 * chain rereads the one with the credentials for each request.
 *
 * A setting that cannot be honored is never ignored, because requests would go to another server or
 * use another identity. It is recorded in `error`, and every request fails with that text. The
 * member still starts.
 *
 * Thread: main, at startup. It reads two small files.
 * See the settings reference in "AWS SDKs and Tools Reference Guide";
 * test/unit/objstore/s3_config_test.c.
 */
#ifndef OBJSTORE_S3_CONFIG_H
#define OBJSTORE_S3_CONFIG_H

#include "objstore/objstore.h"

/* The strings are owned; NULL means unset. */
struct s3_config {
    char *region;
    char *endpoint;
    char *sts_endpoint;
    char *style; /* "path" or "virtual" */
    char *ca_file;
    char *credentials_file; /* static credentials are in credentials_section of this file */
    char *credentials_section;
    char *role; /* web identity; set together with token_file */
    char *token_file;
    struct buf error;
};

/* Fills *out. Errors are recorded in out->error. */
void s3_config_load(const struct objstore_options *o, struct s3_config *out);
/* Frees the strings. */
void s3_config_deinit(struct s3_config *c);

/* Returns the value of `key` in `[section]` of an AWS configuration file, or an empty slice.
 * With `parent`, the key is one of the indented lines below "parent =". The result points into
 * `text`. */
struct slice s3_config_value(struct slice text, const char *section, const char *parent,
                             const char *key);

#endif
