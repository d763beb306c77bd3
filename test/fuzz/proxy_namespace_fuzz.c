/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the gRPC proxy's namespace rewriting. The first byte selects the message type.
 *
 * A rewritten message must remain valid, and stripping the prefix must restore the key of a Put.
 */
#include "base/err.h"
#include "proxy/namespace.h"

static const struct namespace_rule *const messages[] = {
    namespace_range_req,         namespace_put_req,  namespace_delete_req,  namespace_txn_req,
    namespace_range_resp,        namespace_put_resp, namespace_delete_resp, namespace_txn_resp,
    namespace_range_stream_resp, namespace_ttl_resp, namespace_watch_resp,
};

static void check_put(struct slice in, struct slice prefix)
{
    struct wire_put_req before, after;
    struct buf added = BUF_INIT, stripped = BUF_INIT;
    if (wire_put_req_decode(in, &before) == 0) {
        ensure(namespace_add_prefix(prefix, namespace_put_req, in, &added) == 0);
        ensure(namespace_strip_prefix(prefix, namespace_put_req, buf_slice(&added), &stripped) ==
               0);
        ensure(wire_put_req_decode(buf_slice(&stripped), &after) == 0);
        ensure(slice_equal(before.key, after.key) && slice_equal(before.value, after.value));
    }
    buf_deinit(&added);
    buf_deinit(&stripped);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct slice prefix = SLICE_LIT("ns/");
    struct buf out = BUF_INIT, stripped = BUF_INIT;
    if (size == 0) {
        return 0;
    }
    const struct namespace_rule *rules = messages[data[0] % ARRAY_LEN(messages)];
    struct slice in = slice_make(data + 1, size - 1);
    if (namespace_add_prefix(prefix, rules, in, &out) == 0) {
        ensure(namespace_strip_prefix(prefix, rules, buf_slice(&out), &stripped) == 0);
    }
    check_put(in, prefix);
    buf_deinit(&out);
    buf_deinit(&stripped);
    return 0;
}
