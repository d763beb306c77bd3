/* SPDX-License-Identifier: Apache-2.0
 *
 * Requests admission from the leader, for an empty machine with --join.
 *
 * Invariant J1 (docs/internals/join.md): the machine takes a member ID only from the response to
 * its own request, or from a plan that it has staged.
 */
#include "autopilot/protocol.h"
#include "startup/internal.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "membership/version.h"
#include "schema/compat_pin.h"

/* Beyond the request timeout, so that a failed step is reported. */
enum { ADMISSION_EXTRA_MS = 3000 };

/* Adds the fields that all requests share, and waits for the response. */
static struct net_response call(struct startup *st, struct net_request request, const char *url,
                                struct arena *arena)
{
    request.env = st->env;
    request.tls = st->options.config->peer_dial_tls;
    request.url_timeout_ms = st->options.config->service.request_timeout_ms + ADMISSION_EXTRA_MS;
    return net_request_run(request, url, st->options.wait, arena);
}

/* Runs before the admission, so that no voter is removed for a machine that cannot start. */
static int version_check(struct startup *st, const char *url, struct arena *arena,
                         struct semver *out, struct buf *reason)
{
    struct member_version_info info = {.is_known = true};
    const struct net_response response =
        call(st, (struct net_request){.method = "GET", .path = "/version"}, url, arena);
    int err = response.err;
    if (err != 0) {
        buf_printf(reason, "%s: ", url);
        autopilot_failure_describe(&response, reason);
    } else if (member_versions_parse(response.body, &info.versions) != 0 ||
               strcmp(info.versions.cluster, "not_decided") == 0) {
        buf_printf(reason, "%s " STARTUP_NEVER_SERVED, url);
        err = ERR_VERSION;
    } else if ((err = version_of_joined_cluster(&info, 1, out)) != 0) {
        buf_printf(reason, "the cluster version %s is not supported. Upgrade Cairn on this machine",
                   info.versions.cluster);
    } else {
        err = compat_pin_check(st->member->pin, *out, "the cluster", reason);
    }
    return err;
}

/* The nonce is valid only during this call. A delayed earlier request therefore cannot make the
 * leader replace the ID that this one obtains (J2). */
static void admission_request(struct startup *st, const char *url, uint64_t cluster_id,
                              struct arena *arena, Cairnpb__JoinResponse *out)
{
    struct buf body = BUF_INIT;
    Cairnpb__JoinRequest request = CAIRNPB__JOIN_REQUEST__INIT;
    request.name = wire_pb_string(arena, slice_cstr(st->member->name));
    request.peer_url = st->options.peer_urls->items[0];
    request.nonce = st->request_nonce = startup_random(st) | 1;
    request.max_learners = st->member->max_learners;
    const struct net_response response =
        call(st, autopilot_request_encode(&request, cluster_id, &body), url, arena);
    st->request_nonce = 0;
    autopilot_response_decode(&response, url, arena, out);
    buf_deinit(&body);
}

/* Requests admission from `member`, or from the leader that it names. Replaces `reason` if that
 * fails. Returns true if the leader was reached, so that no other member needs to be tried. */
static bool admission_try(struct startup *st, const struct startup_live_peer *member,
                          struct buf *reason)
{
    struct semver version;
    struct arena arena;
    Cairnpb__JoinResponse response;
    struct buf problem = BUF_INIT;
    arena_init(&arena, 0);
    if (version_check(st, member->url, &arena, &version, &problem) != 0) {
        buf_append_slice(reason, reason->len == 0 ? buf_slice(&problem) : SLICE_NULL);
        buf_deinit(&problem);
        arena_deinit(&arena);
        return false;
    }
    admission_request(st, member->url, member->cluster_id, &arena, &response);
    bool is_redirected = response.leader_url[0] != '\0';
    if (is_redirected) {
        admission_request(st, response.leader_url, member->cluster_id, &arena, &response);
    }
    buf_clear(reason);
    buf_append_cstr(reason, response.reason);
    if (response.member_id != 0) {
        struct driver_config *driver = &st->options.config->driver;
        driver->issued_member_id = response.member_id;
        driver->existing_cluster_id = member->cluster_id;
        driver->new_compat_version = compat_lowest(version);
    }
    arena_deinit(&arena);
    return is_redirected || st->member->issued_member_id != 0;
}

bool startup_admission_request(struct startup *st)
{
    bool is_done = false;
    for (size_t i = 0; !is_done && i < st->peer_count; i++) {
        is_done =
            st->peers[i].live.url != NULL && admission_try(st, &st->peers[i].live, &st->reason);
    }
    if (st->member->issued_member_id == 0) {
        if (st->live.added_settings != NULL && !st->live.is_learner) {
            buf_append_cstr(
                &st->reason,
                ". `member add` has added this machine as a voter; if the cluster has no "
                "quorum without it, start it once without --join, with the settings that "
                "the command printed");
        }
        return false;
    }
    log_info("the leader admitted this machine as a learner",
             LOG_HEX("local-member-id", st->member->issued_member_id),
             LOG_HEX("cluster-id", st->member->existing_cluster_id));
    FAILPOINT(joinAfterAdmission);
    return true;
}
