/* SPDX-License-Identifier: Apache-2.0
 *
 * Maps S3 failures to objstore error codes and to messages with advice.
 */
#include "objstore/s3_internal.h"

struct error_rule {
    int status;       /* 0: any */
    const char *code; /* NULL: any */
    int err;
    const char *advice;
};

static const char archived_advice[] =
    "the object is archived. Remove the bucket's archiving rule, and retrieve the archived objects "
    "(docs/how-to/backup-to-s3.md#retrieve-archived-objects)";

/* The first matching rule applies. */
static const struct error_rule error_rules[] = {
    {0, "NoSuchBucket", ERR_NET, "create the bucket, or correct its name"},
    {0, "NoSuchKey", ERR_NOT_FOUND, "the object was deleted or never existed"},
    {0, "InvalidObjectState", ERR_ARCHIVED, archived_advice},
    {0, "NotRestored", ERR_ARCHIVED, archived_advice},  /* Oracle */
    {0, "BlobArchived", ERR_ARCHIVED, archived_advice}, /* Azure, through a gateway */
    {0, "InvalidAccessKeyId", ERR_ACCESS,
     "the server does not know this access key; check the credentials"},
    {0, "SignatureDoesNotMatch", ERR_ACCESS, "check the secret access key and the region"},
    {0, "ExpiredToken", ERR_ACCESS, "renew the credentials"},
    {0, "InvalidToken", ERR_ACCESS, "renew the credentials"},
    {0, "RequestTimeTooSkewed", ERR_ACCESS, "synchronize this machine's clock"},
    {0, "AccessDenied", ERR_ACCESS, NULL}, /* uses permission_advice */
    {0, "QuotaExceeded", ERR_NO_SPACE,
     "free space in the repository, or shorten --backup-retention"},
    {0, "XMinioStorageFull", ERR_NO_SPACE,
     "free space in the repository, or shorten --backup-retention"},
    {507, NULL, ERR_NO_SPACE, "free space in the repository, or shorten --backup-retention"},
    {412, NULL, ERR_EXISTS, "the existing object was not overwritten"},
    {413, NULL, ERR_IO,
     "a proxy or the server limits the request body size; allow 64 MiB (nginx: "
     "client_max_body_size)"},
    {407, NULL, ERR_ACCESS, "the proxy requires credentials; add them to HTTP_PROXY"},
    {501, NULL, ERR_IO, "the server does not support this request; check sse= in the URL"},
    {409, NULL, ERR_NET, "a concurrent request conflicts with this one; it will be retried"},
    {404, NULL, ERR_NET, "no S3 service was found at this address; check the endpoint"},
    {401, NULL, ERR_ACCESS, "renew the credentials"},
    {403, NULL, ERR_ACCESS, "check the credentials and the bucket policy"},
    {408, NULL, ERR_NET, "the request will be retried"},
    {429, NULL, ERR_NET, "the S3 server is overloaded; the request will be retried"},
    {500, NULL, ERR_NET, "the S3 server failed; the request will be retried"},
    {502, NULL, ERR_NET, "the S3 server failed; the request will be retried"},
    {503, NULL, ERR_NET, "the S3 server is overloaded; the request will be retried"},
    {504, NULL, ERR_NET, "the S3 server failed; the request will be retried"},
    {0, NULL, ERR_IO, "check that the endpoint is an S3 service"},
};

static const char *const permission_advice[] = {
    [S3_PUT] = "the policy must allow s3:PutObject; if it requires encryption, add sse= to the URL",
    [S3_GET] = "the policy must allow s3:GetObject, and s3:ListBucket so that missing objects can "
               "be detected",
    [S3_LIST] = "the policy must allow s3:ListBucket",
    [S3_REMOVE] = "the policy must allow s3:DeleteObject; a locked object cannot be deleted until "
                  "its retention period ends",
};

static const char *op_name(const struct s3_call *call)
{
    static const char *const texts[] = {"write", "read", "list", "remove"};
    return texts[call->op];
}

void s3_fail_unreachable(struct s3_call *call, int err)
{
    struct s3_store *s = call->store;
    if (err == ERR_TOO_LARGE) {
        (void)objstore_result_fail(&call->result, ERR_TOO_LARGE,
                                   "%s: %s exceeds the object size limit", s->base.url, call->name);
        return;
    }
    (void)objstore_result_fail(
        &call->result, ERR_NET,
        "%s: cannot reach %s: %s; check the network and the endpoint (only backups are affected)",
        s->base.url, buf_cstr(&s->route),
        call->http.tls_error[0] != '\0' ? call->http.tls_error : err_text(err));
}

void s3_fail_rejected(struct s3_call *call, const struct s3_error *e)
{
    const struct s3_store *s = call->store;
    const struct net_exchange *req = &call->http;
    if (req->header[0] != '\0' && strcmp(req->header, s->endpoint.region) != 0) {
        (void)objstore_result_fail(
            &call->result, ERR_ACCESS,
            "%s: the bucket is in region %s, not %s; set region=%s in the URL", s->base.url,
            req->header, s->endpoint.region, req->header);
        return;
    }
    /* A listing has no key. Its caller must not take the error for an empty repository. */
    const char *code = call->op == S3_LIST && strcmp(e->code, "NoSuchKey") == 0 ? "" : e->code;
    const struct error_rule *r = error_rules;
    while ((r->status != 0 && r->status != req->status) ||
           (r->code != NULL && strcmp(r->code, code) != 0)) {
        r++;
    }
    if (call->op == S3_REMOVE && r->err == ERR_NOT_FOUND) {
        return; /* removing a missing object succeeds */
    }
    (void)objstore_result_fail(
        &call->result, r->err, "%s: cannot %s %s: %d%s%s%s%s; %s", s->base.url, op_name(call),
        call->name[0] == '\0' ? "the bucket" : call->name, req->status,
        e->code[0] == '\0' ? "" : " ", e->code, e->message[0] == '\0' ? "" : ": ", e->message,
        r->advice == NULL ? permission_advice[call->op] : r->advice);
}
