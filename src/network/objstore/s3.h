/* SPDX-License-Identifier: Apache-2.0
 *
 * objstore/s3: what the files of the S3 store share; private to them.
 */
#ifndef OBJSTORE_S3_H
#define OBJSTORE_S3_H

#include "objstore/http.h"
#include "objstore/internal.h"
#include "objstore/s3_xml.h"
#include "objstore/s3_credential_chain.h"
#include "objstore/s3_endpoint.h"
#include "objstore/sigv4.h"
#include "net/tls_profile.h"

enum { S3_TRIES = 5, S3_HEADERS_MAX = 8, S3_PUT_FALLBACK_MS = 3600000 };

/* Which optional headers a PUT has.  Some servers answer them with 501. */
enum s3_put_mode {
    S3_PUT_MODE_FULL,
    S3_PUT_MODE_NO_CHECKSUM,  /* the signed x-amz-content-sha256 still protects the body */
    S3_PUT_MODE_NO_CONDITION, /* nor If-None-Match; a GET checks first that the name is free */
};

struct s3_store {
    struct objstore base;
    struct env *env;
    struct s3_endpoint endpoint;
    struct s3_credential_chain *credential_chain;
    struct tls_context *tls;
    struct net_tls_profile tls_profile;
    struct objstore_http *http;
    size_t jobs;                /* calls on the lane */
    size_t calls;               /* all that are not freed */
    int64_t skew_s;             /* the server's clock against ours, if that mattered once */
    enum s3_put_mode put_mode;  /* that last worked */
    uint64_t put_mode_until_ms; /* then the full form is tried again */
    struct objstore_proxy proxy;
    struct buf config_error; /* of the settings (s3_config.h): every call fails with it */
    struct buf route;        /* for messages: the address, and the proxy's */
    bool is_closed;
};

enum s3_op { S3_PUT, S3_GET, S3_LIST, S3_REMOVE };

/* What a request is made of, while it is under way. */
struct s3_request {
    struct buf path;
    struct buf query;
    struct buf target;
    struct buf authorization;
    struct buf checksum;
    char time[SIGV4_TIME_BYTES];
    char body_hash[SHA256_HEX_BYTES];
    struct h1_header headers[S3_HEADERS_MAX];
};

struct s3_call {
    struct env_job job;
    struct objstore_pending pending;
    struct s3_store *store;
    enum s3_op op;
    char name[LIMIT_OBJECT_NAME_BYTES + 1]; /* list: the folder */
    char after[LIMIT_OBJECT_NAME_BYTES + 2];
    struct rcbuf *body;
    bool is_on_worker;
    uint8_t body_hash[SHA256_BYTES];
    struct s3_credentials credentials;
    struct buf identity_token; /* for who gives credentials */
    struct s3_credential_waiter waiter;
    unsigned tries;
    enum s3_put_mode put_mode;
    bool was_unsupported; /* a 501 was seen */
    bool
        is_checking_existence; /* S3_PUT_MODE_NO_CONDITION: the request is the GET before the PUT */
    struct s3_list_page page;
    struct s3_request request;
    struct objstore_http_request http;
    struct objstore_call result;
};

/* ---- s3_request.c: fills k->ask, signed ---- */
void s3_request_build(struct s3_call *call, int64_t now_s);
void s3_request_deinit(struct s3_request *r);

/* ---- s3_error.c: fills k->answer with an error ---- */
void s3_fail_unreachable(struct s3_call *call, int err);
void s3_fail_rejected(struct s3_call *call, const struct s3_error *e);

#endif
