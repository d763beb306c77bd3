/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the value of --join, and the request and response of /cairn/join.
 */
#include "autopilot/protocol.h"
#include "membership/initial_cluster.h"
#include "membership/join_list.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* An accepted list has one member per entry, unless the check of URLs rejects it. */
static void check_list(struct slice in)
{
    struct join_list list;
    struct initial_cluster cluster;
    struct buf out = BUF_INIT;
    char *text = mem_strndup(in.data, in.len);
    if (join_list_parse(text, &list, &out) == 0) {
        join_list_initial_cluster(&list, "http", &out);
        if (initial_cluster_parse(buf_cstr(&out), &cluster, NULL) == 0) {
            ensure(cluster.count == list.count && !initial_cluster_has_duplicate_url(&cluster));
            initial_cluster_deinit(&cluster);
        }
    }
    join_list_deinit(&list);
    buf_deinit(&out);
    mem_free(text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct net_response response = {
        .status = 200, .body = slice_make(data, size), .tls_error = ""};
    Cairnpb__JoinRequest request;
    Cairnpb__JoinResponse decoded;
    struct arena arena;
    arena_init(&arena, 0);
    check_list(response.body);
    if (autopilot_request_decode(response.body, &arena, &request) == 0) {
        ensure((request.member_id == 0) == (request.name[0] != '\0'));
    }
    autopilot_response_decode(&response, "http://a:1", &arena, &decoded);
    ensure(decoded.reason != NULL && decoded.leader_url != NULL);
    arena_deinit(&arena);
    return 0;
}
