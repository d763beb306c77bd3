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
    struct object_store *truth;
    /* For the test: */
    const char *token;  /* x-amz-security-token that must come; NULL: none */
    unsigned strangers; /* pages of a list that have only others' names */
    bool is_old;        /* refuses headers of conditions and checksums */
    bool is_closing;    /* closes each connection behind its answer */
    unsigned bad_count; /* so many requests get the next three */
    int bad_status;
    const char *bad_body;
    const char *bad_region;
    unsigned requests;
    unsigned gifts;    /* credentials given out, each for an hour; then token is "gift-N" */
    const char *proof; /* what must come for that from a container, or as web identity */
    char gift[16];
};

struct fake_s3 *fake_s3_create(struct sim *s);
void fake_s3_destroy(struct fake_s3 *f);

#endif
