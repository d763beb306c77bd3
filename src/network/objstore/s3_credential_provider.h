/* SPDX-License-Identifier: Apache-2.0
 *
 * Fetches temporary AWS credentials from the cloud environment.
 *
 * The configuration selects one source, in this order: web identity (a token file exchanged at
 * STS), a container credentials endpoint, or the instance metadata service (IMDSv2, with a fallback
 * to IMDSv1). Credentials are cached, and refreshed on use shortly before they expire. One refresh
 * takes at most S3_CREDENTIAL_TIMEOUT_MS, or up to 18 s from IMDS if IMDSv1 is disabled.
 *
 * Thread: main.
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
    S3_REFRESH_MARGIN_S = 300 /* before expiry */
};

struct s3_credential_provider;

/* A request for credentials. The caller keeps it valid until the callback or
 * s3_credential_waiter_cancel. */
struct s3_credential_waiter {
    struct list_node node;
    /* `credentials` is valid during the call. If it is NULL, `error` is a sentence fragment with
     * the reason. */
    void (*on_credentials)(struct s3_credential_waiter *w, const struct s3_credentials *credentials,
                           const char *error);
};

/* Creates a provider. Returns NULL if no source is usable: IMDS is disabled
 * (AWS_EC2_METADATA_DISABLED) and no other is configured, or the source's URL or proxy is invalid.
 * An invalid proxy is also added to config->error. */
struct s3_credential_provider *s3_credential_provider_create(const struct objstore_options *o,
                                                             struct s3_config *config,
                                                             const char *region);
/* Frees the provider, which may be NULL. It must have no waiters. */
void s3_credential_provider_destroy(struct s3_credential_provider *p);
/* Returns whether the source's URL is https. */
bool s3_credential_provider_needs_tls(const struct s3_credential_provider *p);
/* Sets the TLS factory, which must outlive the provider. Call before the first request. */
void s3_credential_provider_set_tls(struct s3_credential_provider *p,
                                    const struct net_tls_factory *tls);
/* Returns the path of the identity token file, or NULL. The caller reads it for
 * s3_credential_provider_get. */
const char *s3_credential_provider_token_file(const struct s3_credential_provider *p);
/* Requests credentials. The callback may run before this returns. Concurrent waiters share one
 * refresh. */
void s3_credential_provider_get(struct s3_credential_provider *p, struct slice identity_token,
                                struct s3_credential_waiter *w);
/* Cancels a waiter. Does nothing if it is not waiting. */
void s3_credential_waiter_cancel(struct s3_credential_waiter *w);
/* Discards the cached credentials after the store has rejected them, unless a refresh is
 * running. */
void s3_credential_provider_invalidate(struct s3_credential_provider *p);

#endif
