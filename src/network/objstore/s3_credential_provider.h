/* SPDX-License-Identifier: Apache-2.0
 *
 * objstore/s3_credential_provider: credentials that a machine of the cloud gives out for some hours.
 *
 * Design      One of three, by the variables that the cloud has set: web identity (a token in a
 *             file is changed for credentials at STS), a container's address, else the machine
 *             itself (IMDSv2, with a fallback to IMDSv1).  They are kept, and asked for anew before they end.
 * Ownership   struct s3_credential_waiter is the caller's until on_credentials or s3_credential_waiter_cancel.
 * Thread      main loop.
 * Limits      S3_CREDENTIAL_TIMEOUT_MS for all questions of one try.
 */
#ifndef OBJSTORE_S3_CREDENTIAL_PROVIDER_H
#define OBJSTORE_S3_CREDENTIAL_PROVIDER_H

#include "objstore/objstore.h"
#include "objstore/s3_config.h"
#include "objstore/s3_credentials.h"
#include "net/tls.h"

enum {
    S3_CREDENTIAL_TIMEOUT_MS = 10000,
    S3_IMDS_TOKEN_MS = 2000,
    S3_REFRESH_MARGIN_S = 300 /* before the end */
};

struct s3_credential_provider;

struct s3_credential_waiter {
    struct list_node node;
    /* secret: valid until it returns; NULL: why there is none, a part of a sentence. */
    void (*on_credentials)(struct s3_credential_waiter *w, const struct s3_credentials *credentials,
                           const char *error);
};

/* NULL: AWS_EC2_METADATA_DISABLED, and no other is named.  An invalid proxy setting is added to
 * config->problem. */
struct s3_credential_provider *s3_credential_provider_create(const struct objstore_options *o,
                                                             struct s3_config *config,
                                                             const char *region);
/* Nobody may wait. */
void s3_credential_provider_destroy(struct s3_credential_provider *p);
bool s3_credential_provider_needs_tls(const struct s3_credential_provider *p);
void s3_credential_provider_set_tls(struct s3_credential_provider *p,
                                    const struct net_tls_factory *tls); /* outlives it */
/* The file whose contents go with each question; NULL: none. */
const char *s3_credential_provider_token_file(const struct s3_credential_provider *p);
/* on_credentials may come at once. */
void s3_credential_provider_get(struct s3_credential_provider *p, struct slice identity_token,
                                struct s3_credential_waiter *w);
void s3_credential_waiter_cancel(struct s3_credential_waiter *w); /* fine when it does not wait */
/* A store has refused what was given: the next question is a new one. */
void s3_credential_provider_invalidate(struct s3_credential_provider *p);

#endif
