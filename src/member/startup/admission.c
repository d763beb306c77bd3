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

/* ---- requests that block ---- */

struct call {
    struct startup *st;
    struct strv urls;
    struct net_response response; /* its strings point into the buffers below */
    struct buf body;
    struct buf tls_error;
    bool is_done;
};

static void on_response(void *arg, const struct net_response *response)
{
    struct call *c = arg;
    buf_append_slice(&c->body, response->body);
    buf_append_cstr(&c->tls_error, response->tls_error);
    c->response = *response;
    c->response.body = buf_slice(&c->body);
    c->response.tls_error = buf_cstr(&c->tls_error);
    c->is_done = true;
    startup_wake(c->st);
}

/* Initializes `c`, and returns the fields that every request to `url` has. */
static struct net_request call_init(struct call *c, struct startup *st, const char *url)
{
    const struct node_config *config = st->options.config;
    *c = (struct call){.st = st};
    strv_add(&c->urls, slice_cstr(url));
    return (struct net_request){
        .env = st->env,
        .tls = config->peer_dial_tls,
        .urls = &c->urls,
        .url_timeout_ms = config->service.request_timeout_ms + ADMISSION_EXTRA_MS,
        .on_response = on_response,
        .arg = c,
    };
}

static void call_wait(struct call *c)
{
    while (!c->is_done) {
        startup_wait(c->st);
    }
}

static void call_deinit(struct call *c)
{
    strv_deinit(&c->urls);
    buf_deinit(&c->body);
    buf_deinit(&c->tls_error);
}

/* ---- admission ---- */

/* Runs before the admission, so that no voter is removed for a machine that cannot start. */
static int version_check(struct startup *st, const char *url, struct semver *out,
                         struct buf *reason)
{
    struct call c;
    struct member_version_info info = {.is_known = true};
    struct net_request q = call_init(&c, st, url);
    q.method = "GET";
    q.path = "/version";
    (void)net_request_start(&q);
    call_wait(&c);
    int err = c.response.err;
    if (err != 0) {
        buf_printf(reason, "%s: ", url);
        autopilot_failure_describe(&c.response, reason);
    } else if (member_versions_parse(c.response.body, &info.versions) != 0 ||
               strcmp(info.versions.cluster, "not_decided") == 0) {
        buf_printf(reason, "%s " STARTUP_NEVER_SERVED, url);
        err = ERR_VERSION;
    } else if ((err = version_of_joined_cluster(&info, 1, out)) != 0) {
        buf_printf(reason, "the cluster version %s is not supported. Upgrade Cairn on this machine",
                   info.versions.cluster);
    } else {
        err = compat_pin_check(st->member->pin, *out, "the cluster", reason);
    }
    call_deinit(&c);
    return err;
}

/* The nonce is valid only during this call. A delayed earlier request therefore cannot make the
 * leader replace the ID that this one obtains (J2). */
static void admission_request(struct startup *st, const char *url, uint64_t cluster_id,
                              struct arena *arena, Cairnpb__JoinResponse *out)
{
    struct call c;
    struct net_request via = call_init(&c, st, url);
    Cairnpb__JoinRequest request = CAIRNPB__JOIN_REQUEST__INIT;
    request.name = wire_pb_string(arena, slice_cstr(st->member->name));
    request.peer_url = st->options.peer_urls->items[0];
    request.nonce = st->request_nonce = startup_random(st) | 1;
    request.max_learners = st->member->max_learners;
    via.cluster_id = cluster_id;
    (void)autopilot_request_start(&request, via);
    call_wait(&c);
    st->request_nonce = 0;
    autopilot_response_decode(&c.response, url, arena, out);
    call_deinit(&c);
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
    if (version_check(st, member->url, &version, &problem) != 0) {
        buf_append_slice(reason, reason->len == 0 ? buf_slice(&problem) : SLICE_NULL);
        buf_deinit(&problem);
        return false;
    }
    arena_init(&arena, 0);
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
