/* SPDX-License-Identifier: Apache-2.0
 *
 * Resolves an s3:// URL to the host, path and options of its bucket.
 *
 *     s3://bucket/prefix?region=eu-central-1                   AWS
 *     s3://bucket/prefix?endpoint=https://minio.example:9000   other service, path style
 *     ...&style=virtual                                        virtual-hosted style
 *     ...&sse=aws:kms&sse-kms-key-id=alias/backups             server-side encryption
 *
 * `sse` may also be AES256 or aws:kms:dsse. Without an endpoint, AWS is addressed in
 * virtual-hosted style unless `style` is path or the bucket name has a dot.
 *
 * Thread: any; the functions are pure.
 */
#ifndef OBJSTORE_S3_ENDPOINT_H
#define OBJSTORE_S3_ENDPOINT_H

#include "base/buf.h"
#include "base/err.h"

struct s3_endpoint {
    char *url; /* for messages; without parameters */
    char *bucket;
    char *prefix; /* prepended to object names: "" or "prefix/" */
    char *region;
    char *host;       /* Host header, without a default port */
    char *addr;       /* "host:port" to connect to */
    char *path;       /* precedes the prefix in a request path: "/" or "/bucket/" */
    char *sse;        /* x-amz-server-side-encryption; "": none */
    char *sse_key_id; /* "": the bucket's default key */
    char *location;   /* the URL with all effective parameters */
    bool is_tls;
};

/* Defaults for parameters that the URL omits. Each may be NULL. */
struct s3_endpoint_defaults {
    const char *region; /* NULL: us-east-1 */
    const char *endpoint;
    const char *style; /* ignored if the URL has its own endpoint */
};

/* Parses `url`, which starts with "s3://", into *out, which owns its strings. Returns 0, or
 * ERR_INVALID with a message appended to `error` that repeats no possible secret. */
MUST_USE int s3_endpoint_resolve(const char *url, const struct s3_endpoint_defaults *defaults,
                                 struct s3_endpoint *out, struct buf *error);
/* Frees the strings. */
void s3_endpoint_deinit(struct s3_endpoint *p);

/* Parses "http[s]://host[:port]", or returns false. *out_host points into `url` and omits a default
 * port. The caller frees *out_addr ("host:port"). */
bool s3_endpoint_parse(struct slice url, bool *out_is_tls, struct slice *out_host, char **out_addr);

#endif
