/* SPDX-License-Identifier: Apache-2.0
 *
 * proxy/namespace: --namespace: a prefix that clients do not see, put before the keys of requests and
 * cut from those of answers.
 *
 * Design      Messages are not decoded: a table says in which fields keys stand, everything else is
 *             copied as it came.  An empty key stays empty, so that the cluster refuses it as ever.
 *             "\0" as the end of a range becomes the end of the namespace.
 * Thread      any.   Failure ERR_MALFORMED, ERR_TRUNCATED, ERR_LIMIT (depth WIRE_TXN_DEPTH_MAX).
 * See         cli.md 1.11; test/unit/proxy/namespace_test.c.
 */
#ifndef PROXY_NAMESPACE_H
#define PROXY_NAMESPACE_H

#include "wire/kv.h"

enum namespace_kind {
    NAMESPACE_MESSAGE,
    NAMESPACE_KEY,
    NAMESPACE_RANGE_END,    /* of a range */
    NAMESPACE_FILTERED_KEY, /* a key in an answer that may be of another namespace */
};

/* Where keys stand in a message: a list that ends with field 0. */
struct namespace_rule {
    uint32_t field;
    enum namespace_kind kind;
    const struct namespace_rule *inner; /* MESSAGE */
};

extern const struct namespace_rule namespace_range_req[], namespace_put_req[],
    namespace_delete_req[], namespace_txn_req[];
extern const struct namespace_rule namespace_range_resp[], namespace_put_resp[],
    namespace_delete_resp[], namespace_txn_resp[], namespace_range_stream_resp[],
    namespace_ttl_resp[], namespace_watch_resp[];

/* Appends msg to out with the prefix before its keys. */
MUST_USE int namespace_add_prefix(struct slice prefix, const struct namespace_rule *rules,
                                  struct slice msg, struct buf *out);
/* Appends msg to out without it.  Keys that stand alone (of a lease) and have another prefix are
 * left out. */
MUST_USE int namespace_strip_prefix(struct slice prefix, const struct namespace_rule *rules,
                                    struct slice msg, struct buf *out);
/* The end of a range inside the namespace. */
void namespace_range_end(struct slice prefix, struct slice end, struct buf *out);

#endif
