/* SPDX-License-Identifier: Apache-2.0
 *
 * objstore/s3: what the files of the S3 store share; private to them.
 */
#ifndef OBJSTORE_S3_H
#define OBJSTORE_S3_H

#include "objstore/http.h"
#include "objstore/private.h"
#include "objstore/s3_answer.h"
#include "objstore/s3_keys.h"
#include "objstore/s3_place.h"
#include "objstore/sigv4.h"
#include "net/tls_profile.h"

enum { S3_TRIES = 5, S3_HEADERS_MAX = 8, S3_FORM_MS = 3600000 };

/* Which optional headers a PUT has.  Some servers answer them with 501. */
enum s3_form {
    S3_FORM_FULL,
    S3_FORM_NO_CHECKSUM,  /* the signed x-amz-content-sha256 still protects the body */
    S3_FORM_NO_CONDITION, /* nor If-None-Match; a GET checks first that the name is free */
};

struct s3_store {
    struct object_store base;
    struct env *env;
    struct s3_place place;
    struct s3_keys *keys;
    struct tls_context *tls;
    struct net_tls_profile source;
    struct object_http *http;
    size_t jobs;            /* calls on the lane */
    size_t calls;           /* all that are not freed */
    int64_t skew_s;         /* the server's clock against ours, if that mattered once */
    enum s3_form form;      /* that last worked */
    uint64_t form_until_ms; /* then the full form is tried again */
    struct object_proxy proxy;
    struct buf problem; /* of the settings (s3_config.h): every call fails with it */
    struct buf route;   /* for messages: the address, and the proxy's */
    bool is_closed;
};

enum s3_verb { S3_PUT, S3_GET, S3_LIST, S3_REMOVE };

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
    struct object_pending pending;
    struct s3_store *store;
    enum s3_verb verb;
    char name[LIMIT_OBJECT_NAME_BYTES + 1]; /* list: the folder */
    char after[LIMIT_OBJECT_NAME_BYTES + 2];
    struct rcbuf *body;
    bool is_on_lane;
    uint8_t body_hash[SHA256_BYTES];
    struct s3_secret secret;
    struct buf proof; /* for who gives credentials */
    struct s3_wait wait;
    unsigned tries;
    enum s3_form form;
    bool was_unsupported; /* a 501 was seen */
    bool is_checking;     /* S3_FORM_NO_CONDITION: the request is the GET before the PUT */
    struct s3_page page;
    struct s3_request request;
    struct object_ask ask;
    struct object_call answer;
};

/* ---- s3_request.c: fills k->ask, signed ---- */
void s3_request_make(struct s3_call *k, int64_t now_s);
void s3_request_deinit(struct s3_request *r);

/* ---- s3_refusal.c: fills k->answer with an error ---- */
void s3_unreachable(struct s3_call *k, int err);
void s3_refused(struct s3_call *k, const struct s3_error *e);

#endif
