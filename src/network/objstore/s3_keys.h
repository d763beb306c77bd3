/* SPDX-License-Identifier: Apache-2.0
 *
 * objstore/s3_keys: where the credentials of a store come from, and which are good now.
 *
 * Design      The first of these that is there: the file that was named; AWS_ACCESS_KEY_ID and its
 *             like; the profile (s3_config.h); what the machine gives out (s3_giver.h).  A file
 *             is read again for each request, so that whoever renews it need not tell anybody.
 * Thread      main loop; read: the backup lane.
 * Failure     ERR_ACCESS, with a text that names the file and never what is in it.
 */
#ifndef OBJSTORE_S3_KEYS_H
#define OBJSTORE_S3_KEYS_H

#include "objstore/objstore.h"
#include "objstore/s3_giver.h"

struct s3_keys;

struct s3_keys *s3_keys_create(const struct object_options *o, struct s3_config *config,
                               const char *url, const char *region);
void s3_keys_destroy(struct s3_keys *k);
/* NULL: read gives the credentials themselves; else what it puts into proof goes to this one. */
struct s3_giver *s3_keys_giver(const struct s3_keys *k);
MUST_USE int s3_keys_read(const struct s3_keys *k, struct s3_secret *out, struct buf *proof,
                          struct object_call *answer);

#endif
