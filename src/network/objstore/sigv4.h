/* SPDX-License-Identifier: Apache-2.0
 *
 * AWS Signature Version 4 for HTTP requests.
 *
 * Thread: any; the functions are pure.
 * See "Signature Calculations for the Authorization Header" in the Amazon S3 API reference.
 * test/unit/objstore/sigv4_test.c runs its examples.
 */
#ifndef OBJSTORE_SIGV4_H
#define OBJSTORE_SIGV4_H

#include "base/hash.h"
#include "http/h1.h"

enum { SIGV4_TIME_BYTES = 17, SHA256_HEX_BYTES = 2 * SHA256_BYTES + 1 };

struct sigv4_key {
    const char *access_key_id; /* not secret; sent in the request */
    const char *secret;
    const char *region;
    const char *service;
};

struct sigv4_request {
    const char *method;
    const char *path;  /* escaped, exactly as sent */
    const char *query; /* escaped and sorted, exactly as sent; "": none */
    /* The headers to sign, sorted by lower-case name. They must include host and x-amz-date. */
    const struct h1_header *headers;
    size_t count;
    const char *body_hash; /* SHA-256 in hex */
};

/* Formats Unix seconds as an x-amz-date value, such as "20130524T000000Z". */
void sigv4_time(int64_t seconds, char out[SIGV4_TIME_BYTES]);
/* Appends "name=value" to a query, percent-encoding all but the unreserved characters of the
 * value. */
void sigv4_query_add(struct buf *query, const char *name, struct slice value);
/* Appends the value of the Authorization header to `out`. `time` must equal the x-amz-date
 * header. */
void sigv4_sign(const struct sigv4_key *key, const char *time, const struct sigv4_request *r,
                struct buf *out);

/* Formats a digest as NUL-terminated lower-case hex. */
void sha256_hex(const uint8_t hash[SHA256_BYTES], char out[SHA256_HEX_BYTES]);
/* Computes the SHA-256 of `bytes`. */
void sha256_of(struct slice bytes, uint8_t out[SHA256_BYTES]);

#endif
