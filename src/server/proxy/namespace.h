/* SPDX-License-Identifier: Apache-2.0
 *
 * --namespace: adds a prefix to the keys of requests and strips it from responses.
 *
 * Messages are not fully decoded. A rule table lists the fields that hold keys, and all other bytes
 * are copied. An empty key stays empty, so the cluster still rejects it. A range_end of "\0"
 * becomes the end of the namespace.
 *
 * Errors: ERR_MALFORMED, ERR_TRUNCATED, or ERR_LIMIT for nesting deeper than WIRE_TXN_DEPTH_MAX.
 * Thread: any. See cli.md 1.11; test/unit/proxy/namespace_test.c.
 */
#ifndef PROXY_NAMESPACE_H
#define PROXY_NAMESPACE_H

#include "wire/kv.h"

enum namespace_kind {
    NAMESPACE_MESSAGE,
    NAMESPACE_KEY,
    NAMESPACE_RANGE_END,
    NAMESPACE_FILTERED_KEY, /* a key in a response that is omitted if it lacks the prefix */
};

/* A field that holds a key or a nested message. A rule list ends with field 0. */
struct namespace_rule {
    uint32_t field;
    enum namespace_kind kind;
    const struct namespace_rule *inner; /* rules of the nested message, for NAMESPACE_MESSAGE */
};

extern const struct namespace_rule namespace_range_req[], namespace_put_req[],
    namespace_delete_req[], namespace_txn_req[];
extern const struct namespace_rule namespace_range_resp[], namespace_put_resp[],
    namespace_delete_resp[], namespace_txn_resp[], namespace_range_stream_resp[],
    namespace_ttl_resp[], namespace_watch_resp[];

/* Appends the request `msg` to `out`, with `prefix` added to its keys. */
MUST_USE int namespace_add_prefix(struct slice prefix, const struct namespace_rule *rules,
                                  struct slice msg, struct buf *out);
/* Appends the response `msg` to `out`, with `prefix` stripped from its keys. A lease's keys from
 * other namespaces are omitted. */
MUST_USE int namespace_strip_prefix(struct slice prefix, const struct namespace_rule *rules,
                                    struct slice msg, struct buf *out);
/* Appends the range_end `end`, translated into the namespace. */
void namespace_range_end(struct slice prefix, struct slice end, struct buf *out);

#endif
