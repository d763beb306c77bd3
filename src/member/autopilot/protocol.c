/* SPDX-License-Identifier: Apache-2.0 */
#include "autopilot/protocol.h"

#include "base/err.h"
#include "base/url.h"
#include "peer/endpoints.h"

enum { TEXT_BYTES_MAX = 512, REASON_BYTES_MAX = 2048 };

/* A URL must be in its normal form, because members are found by its text. */
static bool is_peer_url(const char *text)
{
    struct buf normal = BUF_INIT;
    bool is_valid = strlen(text) <= TEXT_BYTES_MAX &&
                    url_check(slice_cstr(text), &normal, NULL) == 0 &&
                    strcmp(buf_cstr(&normal), text) == 0;
    buf_deinit(&normal);
    return is_valid;
}

int autopilot_request_decode(struct slice body, struct arena *arena, Cairnpb__JoinRequest *out)
{
    int err = wire_pb_unpack(&cairnpb__join_request__descriptor, body, arena, &out->base);
    if (err != 0) {
        return err;
    }
    bool is_valid = out->member_id != 0
                        ? out->name[0] == '\0' && out->peer_url[0] == '\0'
                        : out->name[0] != '\0' && strlen(out->name) <= TEXT_BYTES_MAX &&
                              out->nonce != 0 && is_peer_url(out->peer_url) &&
                              !url_is_unix(out->peer_url);
    return is_valid ? 0 : ERR_MALFORMED;
}

struct net_request autopilot_request_encode(const Cairnpb__JoinRequest *request,
                                            uint64_t cluster_id, struct buf *body)
{
    wire_pb_append(body, &request->base);
    return (struct net_request){.method = "POST",
                                .path = PEER_JOIN_PATH,
                                .content_type = "application/protobuf",
                                .body = buf_slice(body),
                                .cluster_id = cluster_id,
                                .accepts_any_status = true};
}

void autopilot_failure_describe(const struct net_response *response, struct buf *out)
{
    if (response->err != 0 && response->tls_error[0] != '\0') {
        buf_printf(out,
                   "TLS failed (%s); check that both machines use the same peer CA, and restart "
                   "the one whose CA you replace",
                   response->tls_error);
    } else if (response->err == ERR_NO_HOST) {
        buf_append_cstr(out, "the host name does not resolve; check DNS and the name in --join");
    } else if (response->err == ERR_TRUNCATED) {
        buf_append_cstr(out, "the connection was closed without a response; with TLS, search that "
                             "machine's log for 'rejected connection'");
    } else if (response->err != 0) {
        buf_append_cstr(out, err_text(response->err));
    } else if (response->status == 403) {
        buf_append_cstr(out, "the caller was not authenticated as a member; use peer TLS with "
                             "client certificates and a separate peer CA, or set "
                             "--peer-allow-insecure-extensions on all machines");
    } else if (response->status == 412) {
        buf_append_cstr(out, "it belongs to another cluster");
    } else {
        buf_printf(out, "HTTP status %d", response->status);
    }
}

void autopilot_response_decode(const struct net_response *response, const char *url,
                               struct arena *arena, Cairnpb__JoinResponse *out)
{
    struct buf reason = BUF_INIT;
    buf_printf(&reason, "%s: ", url);
    if (response->err == 0 && response->status == 404) {
        buf_append_cstr(
            &reason, "this member runs without --join, or is etcd or an older Cairn. The leader "
                     "needs --join: add it, or run `cairnctl move-leader` to a member that has it. "
                     "Without a leader, neither helps. " AUTOPILOT_NO_QUORUM_ADVICE);
    } else if (response->err != 0 || response->status != 200) {
        autopilot_failure_describe(response, &reason);
    } else if (wire_pb_unpack(&cairnpb__join_response__descriptor, response->body, arena,
                              &out->base) == 0 &&
               strlen(out->reason) <= REASON_BYTES_MAX &&
               (out->leader_url[0] == '\0' || is_peer_url(out->leader_url))) {
        buf_deinit(&reason);
        return;
    } else {
        buf_append_cstr(&reason, "the response is malformed");
    }
    cairnpb__join_response__init(out);
    out->reason = wire_pb_string(arena, buf_slice(&reason));
    buf_deinit(&reason);
}
