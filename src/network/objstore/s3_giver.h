/* SPDX-License-Identifier: Apache-2.0
 *
 * objstore/s3_giver: credentials that a machine of the cloud gives out for some hours.
 *
 * Design      One of three, by the variables that the cloud has set: web identity (a token in a
 *             file is changed for credentials at STS), a container's address, else the machine
 *             itself (IMDSv2, with a fallback to IMDSv1).  They are kept, and asked for anew before they end.
 * Ownership   struct s3_wait is the caller's until on_given or s3_giver_leave.
 * Thread      main loop.
 * Limits      S3_GIVER_MS for all questions of one try.
 */
#ifndef OBJSTORE_S3_GIVER_H
#define OBJSTORE_S3_GIVER_H

#include "objstore/objstore.h"
#include "objstore/s3_config.h"
#include "objstore/s3_secret.h"
#include "net/tls.h"

enum { S3_GIVER_MS = 10000, S3_IMDS_TOKEN_MS = 2000, S3_RENEW_S = 300 /* before the end */ };

struct s3_giver;

struct s3_wait {
    struct list_node node;
    /* secret: valid until it returns; NULL: why there is none, a part of a sentence. */
    void (*on_given)(struct s3_wait *w, const struct s3_secret *secret, const char *why);
};

/* NULL: AWS_EC2_METADATA_DISABLED, and no other is named.  An invalid proxy setting is added to
 * config->problem. */
struct s3_giver *s3_giver_create(const struct object_options *o, struct s3_config *config,
                                 const char *region);
/* Nobody may wait. */
void s3_giver_destroy(struct s3_giver *g);
bool s3_giver_needs_tls(const struct s3_giver *g);
void s3_giver_tls_set(struct s3_giver *g, const struct net_tls_factory *tls); /* outlives it */
/* The file whose contents go with each question; NULL: none. */
const char *s3_giver_proof_file(const struct s3_giver *g);
/* on_given may come at once. */
void s3_giver_ask(struct s3_giver *g, struct slice proof, struct s3_wait *w);
void s3_giver_leave(struct s3_wait *w); /* fine when it does not wait */
/* A store has refused what was given: the next question is a new one. */
void s3_giver_renew(struct s3_giver *g);

#endif
