/* SPDX-License-Identifier: Apache-2.0
 *
 * Structures and functions shared by the files of the S3 store.
 */
#ifndef OBJSTORE_S3_INTERNAL_H
#define OBJSTORE_S3_INTERNAL_H

#include "net/http_exchange.h"
#include "objstore/internal.h"
#include "objstore/s3_xml.h"
#include "objstore/s3_credential_chain.h"
#include "objstore/s3_endpoint.h"
#include "objstore/sigv4.h"
#include "net/tls_profile.h"
#include "objstore/proxy.h"

enum { S3_TRIES = 6, S3_HEADERS_MAX = 8, S3_LIST_PAGES_MAX = 1000, S3_PUT_FALLBACK_MS = 3600000 };

/* Bits for the optional headers that a PUT omits. Some servers reject them with 501. The modes are
 * tried in numeric order, so that a header is omitted only if the server rejects it. */
enum s3_put_mode {
    S3_PUT_MODE_FULL = 0,
    S3_PUT_MODE_NO_CHECKSUM = 1,  /* the signed x-amz-content-sha256 still protects the body */
    S3_PUT_MODE_NO_CONDITION = 2, /* no If-None-Match; a GET first checks that the name is free */
    S3_PUT_MODE_NEITHER = S3_PUT_MODE_NO_CHECKSUM | S3_PUT_MODE_NO_CONDITION,
};

struct s3_store {
    struct objstore base;
    struct env *env;
    struct s3_endpoint endpoint;
    struct s3_credential_chain *credential_chain;
    struct net_tls_profile tls_profile;
    struct net_conn_pool *pool;
    size_t jobs;                /* calls on the backup thread */
    size_t calls;               /* allocated calls, including abandoned ones */
    int64_t skew_s;             /* server clock minus ours; set after a skew error */
    enum s3_put_mode put_mode;  /* the mode that last succeeded */
    uint64_t put_mode_until_ms; /* after this, the full mode is tried again */
    struct objstore_proxy proxy;
    struct buf config_error; /* if not empty, every call fails with it (s3_config.h) */
    struct buf route;        /* for messages: the server's address and any proxy */
    bool lists_unsorted;     /* the server has listed names out of order */
    bool is_closed;
};

enum s3_op { S3_PUT, S3_GET, S3_LIST, S3_REMOVE };

/* Buffers that back the HTTP request while it is in flight. */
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
    char name[LIMIT_OBJECT_NAME_BYTES + 1]; /* list: the directory */
    char after[LIMIT_OBJECT_NAME_BYTES + 2];
    struct rcbuf *body;
    bool is_on_worker;
    uint8_t body_hash[SHA256_BYTES];
    struct s3_credentials credentials;
    struct buf identity_token; /* for the credential provider */
    struct s3_credential_waiter waiter;
    unsigned tries;
    enum s3_put_mode put_mode;
    bool was_unsupported;       /* a 501 was seen */
    bool is_checking_existence; /* the current request is the GET before an unconditional PUT */
    struct s3_list_page page;
    unsigned pages; /* list: pages read so far */
    struct s3_request request;
    struct net_exchange http;
    struct objstore_call result;
};

/* ---- s3_request.c ---- */
/* Builds call->http and signs it for the Unix time `now_s`. */
void s3_request_build(struct s3_call *call, int64_t now_s);
/* Frees the request's buffers. */
void s3_request_deinit(struct s3_request *r);

/* ---- s3_error.c ---- */
/* Sets call->result for a request that got no complete response. */
void s3_fail_unreachable(struct s3_call *call, int err);
/* Sets call->result for an error response. Removing a missing object is not an error. */
void s3_fail_rejected(struct s3_call *call, const struct s3_error *e);

#endif
