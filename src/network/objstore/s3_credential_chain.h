/* SPDX-License-Identifier: Apache-2.0
 *
 * objstore/s3_credential_chain: where the credentials of a store come from, and which are good now.
 *
 * Design      The first of these that is there: the file that was named; AWS_ACCESS_KEY_ID and its
 *             like; the profile (s3_config.h); what the machine gives out (s3_credential_provider.h).  A file
 *             is read again for each request, so that whoever renews it need not tell anybody.
 * Thread      main loop; read: the backup lane.
 * Failure     ERR_ACCESS, with a text that names the file and never what is in it.
 */
#ifndef OBJSTORE_S3_CREDENTIAL_CHAIN_H
#define OBJSTORE_S3_CREDENTIAL_CHAIN_H

#include "objstore/objstore.h"
#include "objstore/s3_credential_provider.h"

struct s3_credential_chain;

struct s3_credential_chain *s3_credential_chain_create(const struct objstore_options *o,
                                                       struct s3_config *config, const char *url,
                                                       const char *region);
void s3_credential_chain_destroy(struct s3_credential_chain *chain);
/* NULL: read gives the credentials themselves; else what it puts into proof goes to this one. */
struct s3_credential_provider *
s3_credential_chain_provider(const struct s3_credential_chain *chain);
MUST_USE int s3_credential_chain_read(const struct s3_credential_chain *chain,
                                      struct s3_credentials *out, struct buf *identity_token,
                                      struct objstore_call *result);

#endif
