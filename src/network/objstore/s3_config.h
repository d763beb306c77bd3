/* SPDX-License-Identifier: Apache-2.0
 *
 * objstore/s3_config: the settings that AWS SDKs take from the environment and from ~/.aws.
 *
 * Design      A variable overrides the profile (AWS_PROFILE, or "default") in AWS_CONFIG_FILE or
 *             ~/.aws/config.  The URL's parameters and --backup-* flags override both.  The files are
 *             read once; s3_credential_chain reads the one with the credentials again for each request.
 * Failure     A setting that cannot be honored is never ignored, because requests would go to another
 *             server or use another identity.  It is recorded in `problem`, and every request fails
 *             with that text.  The member still starts.
 * Thread      main loop, at startup: reads two small files.
 * See         "AWS SDKs and Tools Reference Guide", settings reference;
 *             test/unit/objstore/s3_config_test.c
 */
#ifndef OBJSTORE_S3_CONFIG_H
#define OBJSTORE_S3_CONFIG_H

#include "objstore/objstore.h"

/* Texts are owned; NULL: not set. */
struct s3_config {
    char *region;
    char *endpoint;
    char *sts_endpoint;
    char *style; /* "path" or "virtual" */
    char *ca_file;
    char *credentials_file; /* has static credentials, in this section: */
    char *credentials_section;
    char *role; /* web identity; both or neither */
    char *token_file;
    struct buf error;
};

void s3_config_load(const struct objstore_options *o, struct s3_config *out);
void s3_config_deinit(struct s3_config *c);

/* The value of `key` in `[section]` of an AWS configuration file, or an empty slice.  With `parent`,
 * the key is one of the indented lines below "parent =".  The result points into `text`. */
struct slice s3_config_value(struct slice text, const char *section, const char *parent,
                             const char *key);

#endif
