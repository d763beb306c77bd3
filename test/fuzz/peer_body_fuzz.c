/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the parsers of another member's responses on the peer port: /members, /version, hashkv,
 * promote, /cairn/records and digests.
 *
 * The first byte selects the HTTP status.
 */
#include "base/err.h"
#include "membership/peer_body.h"
#include "membership/record_body.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* A parsed member list must round-trip. */
static void check_members(struct slice in)
{
    struct membership ms, again;
    struct buf a = BUF_INIT, b = BUF_INIT;
    if (member_list_parse(in, &ms) != 0) {
        return;
    }
    membership_check(&ms);
    member_list_json(&a, &ms);
    ensure(member_list_parse(buf_slice(&a), &again) == 0);
    member_list_json(&b, &again);
    ensure(slice_equal(buf_slice(&a), buf_slice(&b)));
    membership_deinit(&ms);
    membership_deinit(&again);
    buf_deinit(&a);
    buf_deinit(&b);
}

/* Round-trips the requests and responses of /cairn/records and of digests. */
static void check_records(struct slice in)
{
    struct slice from, to, rest = in;
    struct buf out = BUF_INIT;
    if (record_range_decode(in, &from, &to) == 0) {
        struct slice from2, to2;
        record_range_encode(&out, from, to);
        ensure(record_range_decode(buf_slice(&out), &from2, &to2) == 0);
        ensure(slice_equal(from, from2) && slice_equal(to, to2));
    }
    struct digest_request request, request2;
    if (digest_request_decode(in, &request) == 0) {
        buf_clear(&out);
        digest_request_encode(&out, &request);
        ensure(digest_request_decode(buf_slice(&out), &request2) == 0);
        ensure(memcmp(&request, &request2, sizeof(request)) == 0);
    }
    struct digest_response response, response2;
    if (digest_response_decode(in, &response) == 0) {
        buf_clear(&out);
        digest_response_encode(&out, &response);
        ensure(digest_response_decode(buf_slice(&out), &response2) == 0);
        ensure(memcmp(&response, &response2, sizeof(response)) == 0);
    }
    while (record_body_next(&rest, &from, &to) == 0) {
        struct slice key, value, one;
        buf_clear(&out);
        record_body_add(&out, from, to);
        one = buf_slice(&out);
        ensure(record_body_next(&one, &key, &value) == 0 && one.len == 0);
        ensure(slice_equal(key, from) && slice_equal(value, to));
    }
    buf_deinit(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const unsigned statuses[] = {200, 400, 404, 412, 500};
    unsigned status = size == 0 ? 200 : statuses[data[0] % ARRAY_LEN(statuses)];
    struct slice in = size == 0 ? SLICE_NULL : slice_make(data + 1, size - 1);
    struct member_versions v;
    struct member_hash h;
    struct membership ms;
    check_members(in);
    check_records(in);
    if (member_versions_parse(in, &v) == 0) {
        ensure(strlen(v.server) < sizeof(v.server) && strlen(v.cluster) < sizeof(v.cluster));
    }
    if (member_hash_response_parse(status, in, &h) == 0) {
        ensure(h.rev > 0);
    }
    if (member_promote_response_parse(status, in, &ms) == 0) {
        membership_deinit(&ms);
    }
    return 0;
}
