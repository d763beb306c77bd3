/* SPDX-License-Identifier: Apache-2.0
 *
 * A fake S3 server and credential provider (instance metadata, container endpoint, STS) for the
 * simulator.
 *
 * It verifies signatures and clock skew, stores objects in a fault-free simulated bucket, and
 * returns the errors that a test injects.
 */
#ifndef OBJSTORE_FAKE_S3_H
#define OBJSTORE_FAKE_S3_H

#include "net/server.h"
#include "sim/world/bucket.h"

#define FAKE_S3_ACCESS "AKIDEXAMPLE"
#define FAKE_S3_SECRET "wJalrXUtnFEMI/HUSH"

struct fake_s3 {
    struct env *env; /* host "s3"; the server listens on port 9000 */
    struct net_server *server;
    struct net_http_handler handler;
    struct sim_bucket *bucket;
    struct objstore *store;
    /* The test sets or reads the following fields. */
    const char *token;       /* required x-amz-security-token; NULL if none is expected */
    unsigned foreign_pages;  /* number of upcoming listing pages that hold only foreign names */
    bool is_legacy;          /* rejects conditional writes as not implemented */
    bool rejects_checksum;   /* the same for x-amz-checksum-sha256 */
    bool had_checksum;       /* the last request had that header */
    bool closes_connections; /* closes the connection after each response */
    /* number of upcoming requests that get the response described by the next three fields */
    unsigned injected_count;
    int injected_status;
    const char *injected_body;
    const char *injected_region;
    unsigned requests;
    unsigned credentials_issued; /* each is valid for an hour and sets `token` to "gift-N" */
    const char *identity_token;  /* token that a container or web identity request must present */
    char issued_token[16];
};

/* Adds the host "s3" to the simulation and starts the server. */
struct fake_s3 *fake_s3_create(struct sim *s);
/* Stops the server and frees it. */
void fake_s3_destroy(struct fake_s3 *f);

#endif
