/* SPDX-License-Identifier: Apache-2.0
 *
 * objstore/sigv4: the signature of AWS (version 4) of one HTTP request.
 *
 * Thread      any; pure.
 * See         "Signature Calculations for the Authorization Header" in Amazon's S3 reference,
 *             whose examples are test/unit/objstore/sigv4_test.c.
 */
#ifndef OBJSTORE_SIGV4_H
#define OBJSTORE_SIGV4_H

#include "base/hash.h"
#include "http/h1.h"

enum { SIGV4_TIME_BYTES = 17, SHA256_HEX_BYTES = 2 * SHA256_BYTES + 1 };

struct sigv4_key {
    const char *access_key_id; /* goes over the wire */
    const char *secret;
    const char *region;
    const char *service;
};

struct sigv4_request {
    const char *method;
    const char *path;                /* escaped as it is sent */
    const char *query;               /* escaped as it is sent, sorted; "" without */
    const struct h1_header *headers; /* to be signed: names in small letters, sorted; host among
                                      * them, x-amz-date with the time below */
    size_t count;
    const char *body_hash; /* SHA-256 in hex */
};

/* "20130524T000000Z", the value of x-amz-date. */
void sigv4_time(int64_t seconds, char out[SIGV4_TIME_BYTES]);
/* One more "name=value"; escaped as AWS does, all but the plainest characters. */
void sigv4_query_add(struct buf *query, const char *name, struct slice value);
/* The value of the header Authorization, appended. */
void sigv4_sign(const struct sigv4_key *key, const char *time, const struct sigv4_request *r,
                struct buf *out);

void sha256_hex(const uint8_t hash[SHA256_BYTES], char out[SHA256_HEX_BYTES]);
/* Of bytes that are at hand. */
void sha256_of(struct slice bytes, uint8_t out[SHA256_BYTES]);

#endif
