/* SPDX-License-Identifier: Apache-2.0
 *
 * objstore/s3_endpoint: where the bucket of an s3:// URL is.
 *
 *     s3://bucket/prefix?region=eu-central-1                     Amazon
 *     s3://bucket/prefix?endpoint=https://minio.example:9000     others: the bucket is in the path
 *     ...&style=virtual                                          others: it is in the host's name
 *     ...&sse=aws:kms&sse-kms-key-id=alias/backups               server-side encryption; or AES256
 *
 * Thread      any; pure.
 */
#ifndef OBJSTORE_S3_ENDPOINT_H
#define OBJSTORE_S3_ENDPOINT_H

#include "base/buf.h"
#include "base/err.h"

struct s3_endpoint {
    char *url; /* for texts: without parameters */
    char *bucket;
    char *prefix; /* what stands before our names: "" or "prefix/" */
    char *region;
    char *host;       /* of the header: without the port that the scheme has anyway */
    char *addr;       /* host:port, to be dialled */
    char *path;       /* what stands before root in a request's target: "/" or "/bucket/" */
    char *sse;        /* x-amz-server-side-encryption; "": none */
    char *sse_key_id; /* "": the bucket's default key */
    char *location;   /* the URL with all parameters that are in effect */
    bool is_tls;
};

/* For parameters that the URL does not have; each may be NULL. */
struct s3_endpoint_defaults {
    const char *region; /* NULL: us-east-1 */
    const char *endpoint;
    const char *style;
};

/* ERR_INVALID: *why has a text that repeats
 * nothing which might be a secret. */
MUST_USE int s3_endpoint_resolve(const char *url, const struct s3_endpoint_defaults *defaults,
                                 struct s3_endpoint *out, struct buf *error);
void s3_endpoint_deinit(struct s3_endpoint *p);

/* "https://host:port" into its parts, *out_host without a default port; false: it is something else. */
bool s3_endpoint_parse(struct slice url, bool *out_is_tls, struct slice *out_host, char **out_addr);

#endif
