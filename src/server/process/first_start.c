/* SPDX-License-Identifier: Apache-2.0
 *
 * Queries the other members before a first start without --join, as etcd does. Sends the HTTP
 * requests of membership/cluster_query.h, one at a time.
 */
#include "os/os.h"
#include "net/http_request.h"
#include "schema/compat_pin.h"
#include "process/internal.h"
#include "process/run.h"

static void requests_run(struct cluster_query *query, const struct node_config *member)
{
    struct cluster_query_request next;
    while (cluster_query_next_request(query, &next)) {
        struct arena arena;
        arena_init(&arena, 0);
        const struct net_request request = {.env = member->env,
                                            .tls = member->peer_dial_tls,
                                            .method = "GET",
                                            .path = next.path,
                                            .url_timeout_ms = next.timeout_ms,
                                            .accepts_any_status = true};
        const struct net_response r =
            net_request_run(request, next.url, os_wait(member->env), &arena);
        int err = r.err == 0 && r.status != 200 ? ERR_NOT_FOUND : r.err;
        cluster_query_on_response(query,
                                  &(struct cluster_query_response){
                                      .err = err, .cluster_id = r.cluster_id, .body = r.body});
        arena_deinit(&arena);
    }
}

static int cluster_query_run(struct env *env, const struct config *config, bool is_etcd,
                             struct cluster_query_result *out, struct buf *error)
{
    const struct driver_config *dc = &config->server.member.driver;
    struct server_resolver resolver;
    server_resolver_init(&resolver, env);
    struct cluster_query_options opts = {
        .initial_cluster = dc->initial_cluster,
        .token = dc->initial_cluster_token,
        .name = dc->name,
        .advertised = &config->advertise_peer_urls,
        .resolver = &resolver.base,
        .is_existing = dc->is_existing_cluster,
        .has_discovery = config->discovery_endpoints.count > 0,
        .rejects_other_clusters = !is_etcd,
        .max_learners = dc->max_learners,
        .request_timeout_ms = (uint32_t)config->server.member.service.request_timeout_ms,
    };
    struct cluster_query *query;
    int err = cluster_query_create(&opts, &query, error);
    if (err == 0) {
        requests_run(query, &config->server.member);
        err = cluster_query_finish(query, out, error);
        cluster_query_destroy(query);
    }
    return err;
}

int server_first_start(struct server_run *r, struct buf *error)
{
    struct node_config *member = &r->config.server.member;
    struct driver_config *dc = &member->driver;
    bool is_alone = !dc->is_existing_cluster && strchr(dc->initial_cluster, ',') == NULL;
    member->has_initial_corrupt_check = false; /* a new member has no data to compare */
    if (is_alone || member->has_join_list) {
        return 0;
    }
    int err = cluster_query_run(r->env, &r->config, r->is_etcd, &r->queried, error);
    if (err != 0 || !dc->is_existing_cluster) {
        return err;
    }
    dc->existing = &r->queried.remotes;
    dc->existing_cluster_id = r->queried.cluster_id;
    dc->new_compat_version = r->queried.compat_version;
    return compat_pin_check(dc->pin, r->queried.cluster_version, "the cluster", error);
}
