/* SPDX-License-Identifier: Apache-2.0
 *
 * test/unit/objstore/fake_s3: S3, and who gives out credentials, in the simulated world: checks
 * signatures and clocks, keeps objects in an honest bucket, and says what a test tells it to.
 */
#ifndef OBJSTORE_FAKE_S3_H
#define OBJSTORE_FAKE_S3_H

#include "net/server.h"
#include "sim/bucket.h"

#define FAKE_S3_ACCESS "AKIDEXAMPLE"
#define FAKE_S3_SECRET "wJalrXUtnFEMI/HUSH"

struct fake_s3 {
    struct env *env; /* of the host "s3", port 9000 */
    struct net_server *server;
    struct net_http_handler handler;
    struct sim_bucket *bucket;
    struct objstore *store;
    /* For the test: */
    const char *token;       /* x-amz-security-token that must come; NULL: none */
    unsigned foreign_pages;  /* pages of a list that have only others' names */
    bool is_legacy;          /* refuses headers of conditions and checksums */
    bool closes_connections; /* closes each connection behind its answer */
    unsigned injected_count; /* so many requests get the next three */
    int injected_status;
    const char *injected_body;
    const char *injected_region;
    unsigned requests;
    unsigned
        credentials_issued; /* credentials given out, each for an hour; then token is "gift-N" */
    const char *identity_token; /* what must come for that from a container, or as web identity */
    char issued_token[16];
};

struct fake_s3 *fake_s3_create(struct sim *s);
void fake_s3_destroy(struct fake_s3 *f);

#endif
