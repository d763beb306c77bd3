/* SPDX-License-Identifier: Apache-2.0
 *
 * Selects the source of an S3 store's credentials.
 *
 * The first available source is used: the configured credentials file, AWS_ACCESS_KEY_ID and
 * related variables, a web identity from AWS_ROLE_ARN (unless AWS_SHARED_CREDENTIALS_FILE is set),
 * the AWS profile (s3_config.h), or the container or instance role (s3_credential_provider.h). A
 * file is reread for each request, so rotating it needs no restart.
 *
 * Thread: main, except for s3_credential_chain_read.
 */
#ifndef OBJSTORE_S3_CREDENTIAL_CHAIN_H
#define OBJSTORE_S3_CREDENTIAL_CHAIN_H

#include "objstore/objstore.h"
#include "objstore/s3_credential_provider.h"

struct s3_credential_chain;

/* Selects the source. `url` is copied for messages, and `region` selects the STS endpoint. */
struct s3_credential_chain *s3_credential_chain_create(const struct objstore_options *o,
                                                       struct s3_config *config, const char *url,
                                                       const char *region);
/* Frees the chain and its provider. */
void s3_credential_chain_destroy(struct s3_credential_chain *chain);
/* Returns the provider of temporary credentials, or NULL if none is used. */
struct s3_credential_provider *
s3_credential_chain_provider(const struct s3_credential_chain *chain);
/* Reads static credentials into *out. With a provider, instead reads its token file, if any, into
 * `identity_token`. Returns 0, or ERR_ACCESS with a message in `result` that never includes file
 * contents. Blocks, so it runs on the backup thread. */
MUST_USE int s3_credential_chain_read(const struct s3_credential_chain *chain,
                                      struct s3_credentials *out, struct buf *identity_token,
                                      struct objstore_call *result);

#endif
